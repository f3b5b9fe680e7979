"""Deploy's releases on servers that are local folders, each with a shell of its own and without picored."""

import contextlib
import io
import os
import pathlib
import shutil
import subprocess
import sys
from types import SimpleNamespace

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "scripts/lib"))
from deployment import Failure, Options
from deployment.release.publish import Order, Publication
from deployment.release.recipe import Recipe
from deployment.ssh.server import FUNCTIONS, Server
from deployment.ssh.shell import Lost, Shell
from deployment.wanted import CONFIG, Wanted

TO = "/srv/the-site"
# Stands in for a program that changes the disk. When the fuse has burnt down, the server loses its power.
FUSED = """#!/bin/sh
read -r left <"$FUSE"
[ "$left" != 0 ] || kill -9 0
[ -z "$left" ] || echo $((left - 1)) >"$FUSE"
exec {program} "$@"
"""


class LocalShell(Shell):
    def __init__(self, home, site):
        super().__init__(["setsid", *site.shell], {**os.environ, "FUSE": str(home / "fuse")})
        self.home, self.site = home, site
        self.send(self.moved(f"exec 2>&1\n{FUNCTIONS.decode()}\nPATH={home}/bin:{site.folder}/tools:$PATH\n").encode())

    def moved(self, text):
        text = text.replace("/etc/nginx", f"{self.home}/nginx")
        return text.replace(TO, f"{self.home}/site").replace("/etc/picored", f"{self.home}/picored")

    def run(self, command, *rest):
        self.site.calls_left -= 1
        if self.site.calls_left < 0:
            raise Lost("interrupted")
        return super().run(self.moved(command), *rest)

    def follow(self, command, show):
        return super().follow(self.moved(command), show)


class LocalSite:
    def __init__(self, folder, shell=("sh",)):
        self.folder, self.shell = pathlib.Path(folder), shell
        self.source, self.config = self.folder / "laptop", self.folder / "picored.json"
        self.source.mkdir()
        if shell != ("sh",):
            (self.folder / "tools").mkdir()
            for name in subprocess.check_output([shell[0], "--list"], text=True).split():
                (self.folder / "tools" / name).symlink_to(shell[0])
        self.roots, self.settings, self.calls_left = [], {}, float("inf")

    def add_server(self):
        self.roots.append(self.folder / f"n{len(self.roots)}/site")
        self.roots[-1].parent.mkdir()
        return self.roots[-1]

    def cut_power(self, root, after):
        """During the next run, after so many changes to its disk."""
        put(root.parent / "fuse", f"{after}\n")
        for name in "mv", "ln", "rm", "tar", "mkdir", "cp", "rmdir":
            put(root.parent / "bin" / name, FUSED.format(program=shutil.which(name)), 0o755)

    def publish(self, what=None, **commands):
        """`what` is an ID, or empty for --rollback. Returns whether it has succeeded. `said` has the output."""
        servers = [Server.__new__(Server) for _ in self.roots]
        for server, root in zip(servers, self.roots, strict=True):
            server.name, server.shell = root.parent.name, LocalShell(root.parent, self)
        wanted = Wanted([], {server.name: {CONFIG: b'{"keys": ["gossip-key"]}'} for server in servers})
        cluster = SimpleNamespace(servers=servers, wanted=wanted, skipped=set(), check_skipped=lambda _: None)
        recipe = Recipe(TO, str(self.source) if what is None else what, **self.settings)

        output = io.StringIO()
        try:
            with contextlib.redirect_stdout(output):
                Publication(cluster, Options(is_confirmed=True), Order(self.config, recipe, [], **commands)).run()
            return True
        except Failure as error:
            output.write(repr(error))
            return False
        finally:
            self.said, self.calls_left = output.getvalue(), float("inf")
            for server in servers:
                with contextlib.suppress(OSError):
                    server.shell.input.close()
                server.shell.process.wait()
                # All runs of this process have one name, which a server would take for a second login.
                (server.shell.home / "picored/.deploy/run").unlink(missing_ok=True)
                shutil.rmtree(server.shell.home / "bin", ignore_errors=True)


def put(path, text, mode=0o644):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(mode)
