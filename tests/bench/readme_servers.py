"""Three servers with picored as the README sets it up, for scripts/dev/bench. A fourth machine has BIND.

The installer and `picored init` write the files. Each server has its own host name, /etc, /run, /usr/local and /var.
"""

import json
import os
import pathlib
import re
import socket
import subprocess
from typing import Any

import costs
import peers
import services
import wire
from origin import ROOT

SERVERS = 3
SITE = f"www.{services.ZONE}"
BUNDLE = pathlib.Path("/etc/ssl/certs/ca-certificates.crt")
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
PAGE_BYTES = 20_000
# The chain that certbot gets by default: a P-256 key below two of P-384.
CERTIFICATES = f"""
new() {{
    name=$1 curve=$2 && shift 2
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:$curve -sha384 -nodes -days 90 -subj /CN=$name \\
        -keyout $name.key -out $name.pem "$@"
}}
new root P-384
new intermediate P-384 -CA root.pem -CAkey root.key
new site P-256 -CA intermediate.pem -CAkey intermediate.key -addext subjectAltName=DNS:{SITE} \\
    -addext basicConstraints=CA:FALSE
cat site.pem intermediate.pem >chain.pem
cat root.pem >>root{BUNDLE}
cp root.pem root{BUNDLE.parent}/$(openssl x509 -noout -hash -in root.pem).0
"""
INSTALL = """
mkdir -p "$0/release" "$0/root/usr/local/sbin"
cp -a /etc "$0/root/"
rm -rf "$0"/root/etc/picored*
scripts/lib/stage "$0/release"
scripts/lib/stage-programs "$0/release" "$1"
sh "$0/release/install" --destdir "$0/root"
"""
BOOT = """
hostname "$0"
mount --bind root/etc /etc
mount --bind root/usr/local /usr/local
for place in /run /var/lib /var/log; do mkdir -p "$0$place" && mount --bind "$0$place" $place; done
echo && exec cat
"""


def run(*argv: str | pathlib.Path, cwd: pathlib.Path = ROOT) -> str:
    done = subprocess.run(argv, cwd=cwd, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if done.returncode != 0:
        raise OSError(f"{argv[0]} failed: {done.stderr.strip() or done.stdout.strip()}")
    return done.stdout


def secret(path: pathlib.Path, text: str) -> None:
    path.touch(0o600)
    path.write_text(text)


class Server:
    def __init__(self, folder: pathlib.Path, name: str) -> None:
        """Call this within the server's network namespace."""
        self.log = folder / name / "var/log/picored.log"
        self.holder = subprocess.Popen(
            ["unshare", "--mount", "--uts", "sh", "-ec", BOOT, name],
            cwd=folder,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        assert self.holder.stdout
        if not self.holder.stdout.readline():
            raise OSError(f"cannot make the namespaces of {name}")

    def run(self, *argv: str) -> str:
        enter = ["nsenter", f"--target={self.holder.pid}", "--mount", "--uts", "--net"]
        return run(*enter, "env", "-i", f"PATH={PATH}", *argv)

    def is_well(self) -> bool:
        try:
            return f"{SERVERS} of {SERVERS}" in self.run("picored", "status")
        except OSError:
            return False

    def logged(self) -> str:
        return self.log.read_text() if self.log.exists() else ""


class Site:
    """The servers and their name server. With `script`, the check is etc/checks/https instead of picored-https."""

    def __init__(self, folder: pathlib.Path, number: int, program: str, group: costs.Group, script: bool) -> None:
        self.folder, self.group = folder, group
        self.wire = wire.Wire(number, SERVERS + 1)
        self.processes: list[subprocess.Popen[bytes]] = []
        self.servers: list[Server] = []
        run("sh", "-ec", INSTALL, folder, program)
        run("sh", "-ec", CERTIFICATES, cwd=folder)
        peers.script(folder / "root/usr/local/sbin/sendmail", "exec cat >/dev/null")
        self.start_name_server()
        self.configure(program, script)
        for i in range(1, SERVERS + 1):
            with self.wire.within(i):
                self.start_nginx(folder / f"nginx-{i}")
                self.servers.append(Server(folder, f"n{i}"))
                self.processes.append(self.servers[-1].holder)

    def start(self, argv: list[str]) -> None:
        self.processes.append(subprocess.Popen(argv, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))

    def start_name_server(self) -> None:
        """Its machine also has two more addresses, which stand in for the public witnesses."""
        address = self.wire.address(SERVERS + 1)
        argv, settings = services.named(services.find("named"), self.folder / "bind", address, 53, f"name {SITE}")
        key = pathlib.Path(settings["DNS_KEY_FILE"]).read_text().split('"')[3]
        secret(self.folder / "root/etc/picored/dns.env", f"DNS_TSIG=hmac-sha256:picored:{key}\n")
        self.witnesses = [self.wire.address(i) for i in (101, 102)]
        with self.wire.within(SERVERS + 1):
            wire.ip("".join(f"addr add {witness}/24 dev eth0\n" for witness in self.witnesses))
            self.listeners = [socket.create_server((witness, 53), backlog=1024) for witness in self.witnesses]
            self.start(argv)

    def start_nginx(self, folder: pathlib.Path) -> None:
        folder.mkdir()
        (folder / "index.html").write_text("x" * PAGE_BYTES)
        tls = (
            f"ssl_certificate {self.folder}/chain.pem; ssl_certificate_key {self.folder}/site.key; "
            "ssl_protocols TLSv1.2 TLSv1.3;"
        )
        self.start(services.nginx(services.find("nginx"), folder, "443 ssl", tls))

    def configure(self, program: str, script: bool) -> None:
        nodes = ",".join(f"n{i}={self.wire.address(i)}" for i in range(1, SERVERS + 1))
        dns = ["--dns", "nsupdate", "--dns-server", self.wire.address(SERVERS + 1)]
        config = json.loads(run(program, "init", SITE, *dns, "--mail", "you@example.com", "--nodes", nodes))
        # The first witness is the name server.
        config["safety"]["witness"][1:] = [f"tcp://{witness}:53" for witness in self.witnesses]
        if script:
            check = {"exec": ["/etc/picored/checks/https", f"https://{SITE}/"]}
            config["apps"]["web"] = {"checks": [check], "verify": "tcp://{addr}:443"}
        secret(self.folder / "root/etc/picored.json", json.dumps(config))

    def settings(self) -> dict[str, Any]:
        """The effective values, defaults included."""
        shown: dict[str, Any] = json.loads(self.servers[0].run("picored", "check-config", "--show"))
        return shown

    def cron(self) -> None:
        """Runs the installed cron line on each server. The first time, that starts the daemon."""
        table = (self.folder / "root/etc/cron.d/picored").read_text()
        line = re.findall(r"^\* \* \* \* \* root (.*)", table, re.MULTILINE)[0]
        for server in self.servers:
            server.run("sh", "-c", f'echo $$ >"$0" && {{ {line}; }}', str(self.group.members))

    def daemons(self) -> list[int]:
        """Their parent has ended, so they are children of the first process of the benchmark's namespace."""
        found = []
        for pid in self.group.pids():
            try:
                found += [pid] if int(costs.stat(pid)[1]) == os.getpid() else []
            except (FileNotFoundError, ProcessLookupError):
                pass
        return found

    def handler_runs(self) -> int:
        return sum(len(re.findall(r"event=handler-done .*handler=dns\b", server.logged())) for server in self.servers)

    def is_published(self) -> bool:
        with self.wire.within(1):
            said = peers.output("dig", "+short", "+time=1", "+tries=1", f"@{self.wire.address(SERVERS + 1)}", SITE)
        return sorted(said.split()) == [self.wire.address(i) for i in range(1, SERVERS + 1)]

    def close(self) -> None:
        for process in self.processes:
            process.kill()
            process.wait()
        for listener in self.listeners:
            listener.close()
        self.wire.close()
