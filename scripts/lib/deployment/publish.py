"""--publish: copies a folder to the servers with rsync, and switches one after the other to it.

ROOT/releases/ID is one release, and the link ROOT/current leads to the one in use. ID is a hash of the content. It is
also in the release's file .version, from which picored knows a server that has missed it.
"""

from __future__ import annotations

import difflib
import hashlib
import os
import pathlib
import re
import shlex
import shutil
import stat
from collections import Counter

from . import Failure, Options, say
from .cluster import Cluster, at_once
from .journal import Job
from .plan import expanded
from .rolling import Rolling
from .server import Server
from .turn import turns
from .wanted import CONFIG

VERSION_FILE = ".version"
IN_CURRENT = f"/current/{VERSION_FILE}"
# This is left out in all folders.
GIT = ".git"
# A checkout gives all files the same new time, so only their content can be compared. The web server must read them.
RSYNC = ["rsync", "-rlptz", "--checksum", "--delete", "--chmod=u+rwX,go+rX,go-w"]


class Publication:
    def __init__(self, cluster: Cluster, options: Options, source: str, root: str) -> None:
        if not re.fullmatch(r"(/[\w-][\w.-]*){2,}/?", root, re.ASCII):
            raise Failure(f"--to {root}: name a folder on the servers, such as /var/www/www.example.com", 64)
        if os.path.basename(root.rstrip("/")) in ("current", "releases"):
            raise Failure(f"--to {root}: name the folder above it, in which deploy makes current and releases", 64)
        self.cluster, self.options, self.root = cluster, options, root.rstrip("/")

        self.folder = None if is_id(source) and not os.path.exists(source) else pathlib.Path(source)
        self.id = release_id(self.folder) if self.folder else source
        self.release = f"{self.root}/releases/{self.id}"

        cluster.check_skipped(set())
        self.current = dict(at_once(lambda server: (server.name, self.look(server)), cluster.servers))
        self.lacking = [server for server in cluster.servers if server.attempt("test", "-d", self.release)[0]]
        self.check_copying()

    def look(self, server: Server) -> str:
        """The ID of the release in use. It is empty without one, and "other" if deploy has not made it."""
        return server.call("current_release", self.root)

    def check_copying(self) -> None:
        if not self.lacking:
            return
        if not self.folder:
            names = ", ".join(server.name for server in self.lacking)
            kept = filter(is_id, self.lacking[0].attempt("ls", "-t", f"{self.root}/releases")[1].decode().split())
            raise Failure(
                f"there is no folder {self.id} here, and no such release on {names}; nothing was changed. "
                f"{self.lacking[0].name} has: {', '.join(kept) or 'none'}"
            )
        if not shutil.which("rsync"):
            raise Failure("install rsync on this machine; nothing was changed")
        if names := ", ".join(server.name for server in self.lacking if server.attempt("command", "-v", "rsync")[0]):
            raise Failure(f"install rsync on {names}; nothing was changed")

    def run(self, flags: list[str], command: str | None) -> None:
        """`command` runs after each switch."""
        if self.folder and self.lacking:
            names = ", ".join(server.name for server in self.lacking)
            say(f"Copy {self.folder} to {self.release} on {names}.")
            if private := private_files(self.folder):
                say(f"Note: all users of the servers can then read private files, such as {private[0]}.")
        if not any(self.current.values()):
            say(f"Note: {self.root} has no release yet. Visitors get this one only if the web server serves `current`.")
            self.warn_of_other_folders()

        switch = switch_command(self.root, self.id)
        job = Job(f"{switch} && {shlex.join(['sh', '-c', command])}" if command else switch, reboots=False)
        fresh = [one for one in self.cluster.servers if not self.current[one.name] or not one.read([CONFIG])]
        earlier = [one for one, _ in Counter(self.current.values()).most_common() if is_id(one) and one != self.id]
        try:
            self.switch(job, fresh, flags)
        except Failure as error:
            is_in_use = self.id not in self.current.values() and self.is_in_use()
            raise Failure(f"{error}{way_back(earlier) if is_in_use else ''}", error.code) from None

        if self.options.is_dry_run:
            return
        at_once(lambda server: server.call("prune_releases", self.root), self.cluster.servers)
        say(f"{self.root}/current is release {self.id}.{way_back(earlier)}")
        if names := self.cluster.left_out():
            say(f"Note: when {names} is back, publish again. picored keeps an old copy out of DNS until then.")

    def warn_of_other_folders(self) -> None:
        """A new site is published before the file has it, so this is no error."""
        versions = versions_on(self.cluster.servers[0])
        roots = [path.removesuffix(IN_CURRENT) for path in versions if path.endswith(IN_CURRENT)]
        if roots and self.root not in roots:
            nearest = difflib.get_close_matches(self.root, roots, n=1, cutoff=0)[0]
            say(f"WARNING: no site of picored is in that folder. Unless this is a new site, write --to {nearest}")

    def is_in_use(self) -> bool:
        for server in self.cluster.servers:
            try:
                if self.look(server) == self.id:
                    return True
            except Failure:
                continue
        return False

    def switch(self, job: Job, fresh: list[Server], flags: list[str]) -> None:
        """The `fresh` servers have no picored or no release yet, and so take no turn."""
        running = [server for server in self.cluster.servers if server not in fresh]
        at_once(self.check_version, running)
        rolling = Rolling(self.cluster, self.options, flags, running)
        # A turn that has failed ends only with another.
        due = [one for one in rolling.servers if self.current[one.name] != self.id or turns(rolling.statuses[one.name])]
        fresh = [server for server in fresh if self.current[server.name] != self.id]
        if not due and not fresh:
            return

        if fresh:
            say(f"On {', '.join(server.name for server in fresh)}: switch to release {self.id} at once.")
        if due:
            rolling.announce(due, f"switch to release {self.id}")
        plan = [(server, job) for server in due]
        if not rolling.begin(plan):
            return

        at_once(self.copy, self.lacking)
        for server in fresh:
            server.call("sh", "-c", job.command)
        if due:
            rolling.carry_out(plan)

    def check_version(self, server: Server) -> None:
        path = self.root + IN_CURRENT
        if path not in versions_on(server):
            raise Failure(
                f'a server that misses this release would go unnoticed. Add "version": "{path}" to the site\'s app, '
                "and deploy first; nothing was changed"
            )

    def copy(self, server: Server) -> None:
        """An interrupted copy is never taken for a release, and the next one continues it."""
        assert self.folder
        part = f"{self.release}.part"
        server.call("mkdir", "-p", part)

        options = [f"--exclude={GIT}", f"--exclude=/{VERSION_FILE}"]
        if is_id(self.current[server.name]):
            options.append(f"--link-dest={self.root}/releases/{self.current[server.name]}")
        code = self.cluster.ssh.rsync(server.shell, [*RSYNC, *options, f"{self.folder.absolute()}/"], f"{part}/")
        if code:
            raise Failure(f"rsync to {server.name} has failed with exit code {code}; every server keeps its release.")
        if release_id(self.folder) != self.id:
            raise Failure(f"{self.folder} has changed during the copy; every server keeps its release.")
        server.call("finish_release", self.root, self.id)


def versions_on(server: Server) -> list[str]:
    return [app["version"] for app in expanded(server.read([CONFIG]), "apps").values() if "version" in app]


def is_id(text: str) -> bool:
    return bool(re.fullmatch(r"[0-9a-f]{12}", text))


def switch_command(root: str, release: str) -> str:
    """Renaming a link is atomic. The time of a release is that of its last use."""
    return (
        f"cd {root} && touch -c releases/{release} && test -d releases/{release} && "
        f"ln -sfn releases/{release} current.new && mv -T current.new current && cd current"
    )


def way_back(earlier: list[str]) -> str:
    return f"\nTo go back, repeat this command with --publish {earlier[0]}" if earlier else ""


def release_id(folder: pathlib.Path) -> str:
    if not folder.is_dir():
        raise Failure(f"--publish {folder}: there is no such folder", 64)
    if not (paths := [path for path in paths_in(folder) if path != folder / VERSION_FILE]):
        raise Failure(f"--publish {folder}: the folder is empty; nothing was changed", 64)

    digest = hashlib.sha256()
    for path in paths:
        digest.update(os.fsencode(path.relative_to(folder)) + b"\0" + description(path) + b"\0")
    return digest.hexdigest()[:12]


def paths_in(folder: pathlib.Path) -> list[pathlib.Path]:
    paths = []
    for path in sorted(folder.iterdir()):
        if path.name != GIT:
            paths += [path, *(paths_in(path) if path.is_dir() and not path.is_symlink() else [])]
    return paths


def private_files(folder: pathlib.Path) -> list[pathlib.Path]:
    return [path.relative_to(folder) for path in paths_in(folder) if not path.lstat().st_mode & stat.S_IROTH]


def description(path: pathlib.Path) -> bytes:
    if path.is_symlink():
        return b"link " + os.fsencode(os.readlink(path))
    if not path.is_file():
        return b"folder"

    digest = hashlib.sha256()
    with path.open("rb") as file:
        while block := file.read(1 << 20):
            digest.update(block)
    return (b"program " if path.stat().st_mode & stat.S_IXUSR else b"file ") + digest.hexdigest().encode()
