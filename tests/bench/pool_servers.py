"""The servers of scripts/dev/pool. Each is a machine of tests/servers/machine, with cron, nginx and an application."""

import contextlib
import enum
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import time

import services
import wire
from origin import ROOT
from readme_servers import BUNDLE, PATH, SITE, run, secret
from sites import Trouble

PUBLISHED = 3
APPLICATION_PORT = 8080
# nginx has the same application at this port, without picored's line.
PLAIN_PORT = 8000
NGINX_CONF = f"""pid /run/nginx.pid;
error_log /var/log/nginx/error.log notice;
events {{ }}
http {{
    access_log off;
    include /etc/nginx/conf.d/*.conf;
    server {{
        listen 443 ssl;
        server_name {SITE};
        ssl_certificate chain.pem;
        ssl_certificate_key site.key;
        location / {{ proxy_pass http://127.0.0.1:{APPLICATION_PORT}; }}
    }}
    server {{
        listen {PLAIN_PORT};
        location / {{ proxy_pass http://127.0.0.1:{APPLICATION_PORT}; }}
    }}
}}
"""
FURNISH = f"""
mount -t tmpfs none /dev/shm
ip route add default dev eth0
rm -f /etc/nginx/conf.d/*
mkdir -p /etc/nginx/conf.d /var/log/nginx /var/lib/nginx
cat /etc/nginx/root.pem >>{BUNDLE}
"""
# Without crond.reboot, cron runs its lines for a boot.
BOOT = "rm -rf /run/picored* /run/crond.* /dev/shm/*; nginx; cron"
INSTALL_SECS_MAX = 600


class Fault(enum.Enum):
    POWER = "the server is off"
    LINE = "its line is down"
    WEB_SERVER = "nginx is stopped"
    APPLICATION = "the application is stopped"


class PublicWire(wire.Wire):
    """Has addresses that picored takes for public ones. The name server and the visitors are at the bridge's."""

    def address(self, i: int) -> str:
        return f"203.0.113.{i}"


class Network:
    """The link, BIND, and the operator's folder. The first `listed` places are those in `nodes`."""

    def __init__(self, folder: pathlib.Path, program: str, places: int, listed: int) -> None:
        self.folder, self.wire, self.applications = folder, PublicWire(1, places), wire.Web()
        # A copy, so that a build during the run changes nothing.
        self.program = str(shutil.copy(program, folder / "picored"))
        self.dns = self.wire.address(self.wire.router)
        self.wire.fix_neighbours()
        wire.ip(f"link set lo up\naddr add {self.dns}/24 dev b1\n")

        argv, settings = services.named(services.find("named"), folder / "bind", self.dns, 53, f"name {SITE}")
        subprocess.Popen(argv, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        key = pathlib.Path(settings["DNS_KEY_FILE"]).read_text().split('"')[3]

        self.setup = folder / "picored-setup"
        self.setup.mkdir(0o700)
        secret(self.setup / "dns.env", f"DNS_TSIG=hmac-sha256:picored:{key}\n")
        secret(self.setup / "picored.json", self._configuration(listed))

    def _configuration(self, listed: int) -> str:
        nodes = ",".join(f"web{i}={self.wire.address(i)}" for i in range(1, listed + 1))
        options = ["--dns", "nsupdate", "--dns-server", self.dns, "--nodes", nodes]
        config = json.loads(run(self.program, "init", SITE, *options))
        config["pool"] = True
        config["apps"]["web"]["publish_max"] = PUBLISHED
        config["safety"]["witness"] = [f"tcp://{self.dns}:53"]
        return json.dumps(config, indent=2)


class Server:
    """A running machine with the site, the program and the operator's folder. All have the same host name."""

    def __init__(self, network: Network, place: int) -> None:
        self.network, self.place, self.address = network, place, network.wire.address(place)
        self.application: socket.socket | None = None
        # The reloads of nginx by this server's own `install` and `uninstall`.
        self.own_reloads = 0
        # What `install` and `uninstall` have printed.
        self.screen = network.folder / f"screen-{place}"

        mount_point = network.folder / f"machine-{place}"
        mount_point.mkdir()
        unshare = ["unshare", "--mount", "--pid", "--uts", "--ipc", "--fork", "--kill-child"]
        with network.wire.within(place):
            self.holder = subprocess.Popen(
                [*unshare, ROOT / "tests/servers/machine", "vps", "", mount_point], stdin=subprocess.PIPE
            )
        self.first, self.keeper = self._wait_until_up()
        self.root = pathlib.Path(f"/proc/{self.first}/root")

        for name in ("root.pem", "chain.pem", "site.key"):
            shutil.copy(network.folder / name, self.root / "etc/nginx")
        (self.root / "etc/nginx/nginx.conf").write_text(NGINX_CONF)
        shutil.copy(network.program, self.root / "root/picored")
        shutil.copytree(network.setup, self.root / "root/picored-setup")
        self._run(FURNISH)
        self.repair(Fault.POWER)

    def install(self) -> bool:
        """Agrees to picored's line, if that is asked, and to going live."""
        return self._set_up("./picored install")

    def uninstall(self) -> bool:
        return self._set_up("picored uninstall --leave")

    def unasked_reloads(self) -> int:
        return self._reloads() - self.own_reloads

    def fail(self, fault: Fault) -> None:
        if fault in (Fault.POWER, Fault.LINE):
            wire.ip(f"link set v1-{self.place} nomaster\n")
        if fault == Fault.POWER:
            self._kill_programs()
        if fault == Fault.WEB_SERVER:
            self._run("nginx -s stop")
        if fault in (Fault.POWER, Fault.APPLICATION) and self.application:
            self.network.applications.gone(self.application)
            self.application = None

    def repair(self, fault: Fault) -> None:
        if fault in (Fault.POWER, Fault.LINE):
            wire.ip(f"link set v1-{self.place} master b1\n")
        if fault in (Fault.POWER, Fault.APPLICATION):
            self.application = self.network.applications.serve_at(self.network.wire, self.place, APPLICATION_PORT)
        if fault == Fault.POWER:
            self._run(BOOT)
        if fault == Fault.WEB_SERVER:
            self._run("nginx")

    def log(self) -> str:
        paths = [self.root / "var/log" / name for name in ("picored.log.1", "picored.log")]
        return "".join(path.read_text(errors="replace") for path in paths if path.exists())

    def _set_up(self, command: str) -> bool:
        before = self._reloads()
        has_succeeded = self._converse(command, b"y\ny\n")
        self.own_reloads += self._reloads() - before
        return has_succeeded

    def _reloads(self) -> int:
        return (self.root / "var/log/nginx/error.log").read_text(errors="replace").count(": reconfiguring")

    def _wait_until_up(self) -> tuple[int, int]:
        """Returns the machine's first process, and the `cat` that keeps it running."""
        while self.holder.poll() is None:
            for first in children(self.holder.pid):
                if os.path.exists(f"/proc/{first}/root/run/machine-is-up") and (keepers := children(first)):
                    return first, keepers[0]
            time.sleep(0.1)
        raise Trouble(f"the machine at {self.address} did not start")

    def _command(self, script: str) -> list[str]:
        enter = ["nsenter", f"--target={self.first}", "--mount", "--pid", "--net", "--uts", "--ipc", "--root", "--wd"]
        return [*enter, "env", "-i", f"PATH={PATH}", "HOME=/root", "sh", "-ec", f"cd; {script}"]

    def _run(self, script: str) -> None:
        run(*self._command(script))

    def _converse(self, script: str, answers: bytes) -> bool:
        keyboard, terminal = os.openpty()
        try:
            os.write(keyboard, answers)
            with self.screen.open("a") as screen:
                print(f"$ {script}", file=screen, flush=True)
                done = subprocess.run(
                    self._command(script), stdin=terminal, stdout=screen, stderr=screen, timeout=INSTALL_SECS_MAX
                )
            return done.returncode == 0
        except subprocess.TimeoutExpired:
            return False
        finally:
            os.close(keyboard)
            os.close(terminal)

    def _kill_programs(self) -> None:
        """The children of a killed process pass to the machine's first one, and are found in the next round."""
        while programs := [pid for pid in children(self.first) if pid != self.keeper]:
            for pid in programs:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            time.sleep(0.02)


def children(pid: int) -> list[int]:
    return [int(child) for child in pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]
