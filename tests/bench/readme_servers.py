"""Servers with picored as the README sets it up, for scripts/dev/bench.

The installer and `picored init` write the files. Each server has its own host name, /etc, /run, /usr/local and /var.
"""

import abc
import json
import os
import pathlib
import re
import socket
import subprocess
from typing import Any

import costs
import peers
import provider_apis
import provider_dns
import services
import wire
from origin import ROOT

SITE = f"www.{services.ZONE}"
NAMES = [SITE, services.ZONE]
CHAT_HOST = "ntfy.example"
BUNDLE = pathlib.Path("/etc/ssl/certs/ca-certificates.crt")
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
PAGE_END = "</html>"
INCLUDE = "include /etc/picored-web/nginx.conf;"
NGINX_CONF = """user root;
pid /run/nginx.pid;
error_log /var/log/nginx/error.log;
events {{ }}
http {{
    access_log off;
    include /etc/nginx/conf.d/*.conf;
    server {{
        listen 80; listen 443 ssl; server_name {names};
        default_type text/html; root {root}; {tls}
    }}
}}
"""
HOSTS = ",".join(f"DNS:{name}" for name in [*NAMES, CHAT_HOST, provider_dns.API_HOST])
# The chain that certbot gets by default: a P-256 key below two of P-384.
CERTIFICATES = f"""
new() {{
    name=$1 curve=$2 && shift 2
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:$curve -sha384 -nodes -days 90 -subj /CN=$name \\
        -keyout $name.key -out $name.pem "$@"
}}
new root P-384
new intermediate P-384 -CA root.pem -CAkey root.key
new site P-256 -CA intermediate.pem -CAkey intermediate.key -addext subjectAltName={HOSTS} \\
    -addext basicConstraints=CA:FALSE
cat site.pem intermediate.pem >chain.pem
cat root.pem >>root{BUNDLE}
cp root.pem root{BUNDLE.parent}/$(openssl x509 -noout -hash -in root.pem).0
"""
INSTALL = """
mkdir -p "$0/release" "$0/root/usr/local/sbin"
cp -a /etc "$0/root/"
rm -rf "$0"/root/etc/picored* "$0"/root/etc/nginx/conf.d/* "$0"/root/etc/cron.d/*
scripts/lib/stage "$0/release" "$1"
sh "$0/release/install" --destdir "$0/root"
"""
BOOT = """
hostname "$0"
cp -a root "$0"
for place in /etc /usr/local /run /var/lib /var/log; do mkdir -p "$0$place" && mount --bind "$0$place" $place; done
mount -t tmpfs none /dev/shm
mkdir /var/lib/nginx /var/log/nginx
echo && exec cat
"""
# The command insists on a running cron. The benchmark does not keep it, because it runs the cron line itself.
# Exit code 2 means that nginx still lacks the line.
PICORED_INSTALL = """
cron -f >/dev/null 2>&1 &
trap "kill $!" EXIT
echo $$ >"$0"
picored install --yes >&2 || [ $? = 2 ]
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

    def install(self, group: costs.Group) -> None:
        """It runs in the group, because it may restart the daemon."""
        self.run("sh", "-ec", PICORED_INSTALL, str(group.members))

    def status(self) -> str:
        """It is empty unless the status is OK."""
        try:
            return self.run("picored", "status")
        except OSError:
            return ""

    def logged(self) -> str:
        return self.log.read_text() if self.log.exists() else ""


class Site(abc.ABC):
    """The servers, and one more machine for the services that they use."""

    size: int
    page_bytes: int

    def __init__(self, folder: pathlib.Path, number: int, program: str, group: costs.Group) -> None:
        self.folder, self.program, self.group = folder, program, group
        self.wire = wire.Wire(number, self.size + 1)
        self.addresses = [self.wire.address(i) for i in range(1, self.size + 1)]
        self.services_address = self.wire.address(self.size + 1)
        # They stand in for the public witnesses.
        self.witnesses = [self.wire.address(i) for i in (101, 102)]
        self.processes: list[subprocess.Popen[bytes]] = []
        self.servers: list[Server] = []

        run("sh", "-ec", INSTALL, folder, program)
        run("sh", "-ec", CERTIFICATES, cwd=folder)
        with self.wire.within(self.size + 1):
            self.add_addresses(self.witnesses)
            self.listeners = [socket.create_server((witness, 53), backlog=1024) for witness in self.witnesses]
            self.start_services()
        self.write_nginx_conf()
        secret(folder / "root/etc/picored.json", json.dumps(self.configuration()))

        for i in range(1, self.size + 1):
            with self.wire.within(i):
                self.servers.append(Server(folder, f"n{i}"))
            self.processes.append(self.servers[-1].holder)
            self.servers[-1].run("nginx")

    @abc.abstractmethod
    def start_services(self) -> None:
        """Runs within the network namespace of the services' machine."""

    @abc.abstractmethod
    def configuration(self) -> dict[str, Any]: ...

    @abc.abstractmethod
    def published(self) -> list[str]: ...

    def is_healthy(self) -> bool:
        expected = f"{self.size} of {self.size}"
        return sorted(self.published()) == self.addresses and all(expected in one.status() for one in self.servers)

    def start(self, argv: list[str]) -> None:
        self.processes.append(subprocess.Popen(argv, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))

    def add_addresses(self, addresses: list[str]) -> None:
        wire.ip("".join(f"addr add {address}/24 dev eth0\n" for address in addresses))

    def tls_settings(self) -> str:
        return (
            f"ssl_certificate {self.folder}/chain.pem; ssl_certificate_key {self.folder}/site.key; "
            "ssl_protocols TLSv1.2 TLSv1.3;"
        )

    def write_nginx_conf(self) -> None:
        (self.folder / "www").mkdir()
        (self.folder / "www/index.html").write_text(PAGE_END.rjust(self.page_bytes, "x"))
        (self.folder / "root/etc/nginx/nginx.conf").write_text(
            NGINX_CONF.format(names=" ".join(NAMES), root=self.folder / "www", tls=self.tls_settings())
        )

    def init(self, *options: str) -> dict[str, Any]:
        nodes = ",".join(f"n{i}={address}" for i, address in enumerate(self.addresses, 1))
        config: dict[str, Any] = json.loads(run(self.program, "init", *options, "--nodes", nodes))
        config["safety"]["witness"][-2:] = [f"tcp://{witness}:53" for witness in self.witnesses]
        return config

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

    def close(self) -> None:
        for server in self.servers:
            server.run("nginx", "-s", "stop")
        for process in self.processes:
            process.kill()
            process.wait()
        for listener in self.listeners:
            listener.close()
        self.wire.close()


class Pair(Site):
    """The README's two servers, with imitations of Cloudflare and of a chat."""

    size, page_bytes = 2, 100_000

    def start_services(self) -> None:
        self.account = provider_apis.Cloudflare([services.ZONE], self.addresses, lambda _: None)
        name_servers = [provider_dns.RESOLVER, *provider_dns.NAME_SERVERS.values()]
        self.add_addresses([provider_dns.API_ADDRESS, *name_servers])
        for address in name_servers:
            provider_dns.NameServer(self.account, address)
        provider_apis.Server(
            self.account, provider_dns.API_ADDRESS, f"{self.folder}/chain.pem", f"{self.folder}/site.key"
        )

        chat = self.folder / "chat"
        chat.mkdir()
        listen = f"{self.services_address}:443 ssl"
        self.start(services.nginx(services.find("nginx"), chat, listen, f"{self.tls_settings()} return 200;"))

        for i in range(1, self.size + 1):
            with self.wire.within(i):
                wire.ip(f"route add default via {self.services_address}\n")

    def configuration(self) -> dict[str, Any]:
        etc, chat_url = self.folder / "root/etc", f"https://{CHAT_HOST}/alerts"
        (etc / "resolv.conf").unlink(missing_ok=True)
        (etc / "resolv.conf").write_text(f"nameserver {provider_dns.RESOLVER}\n")
        (etc / "hosts").write_text(f"127.0.0.1 localhost\n{self.services_address} {CHAT_HOST}\n")
        secret(etc / "picored/dns.env", f"CLOUDFLARE_URL=https://{provider_dns.API_HOST}\nCLOUDFLARE_API_TOKEN=token\n")
        secret(etc / "picored/chat.env", f"WEBHOOK_URL={chat_url}\n")

        config = self.init(*NAMES, "--dns", "cloudflare", "--chat", chat_url)
        config["apps"]["web"]["checks"][0]["body_contains"] = PAGE_END
        return config

    def published(self) -> list[str]:
        return self.account.addresses(SITE)

    def turn_hand_over_on(self) -> None:
        """Follows the steps of etc/docs/hand-over.md."""
        for server in self.servers:
            server.install(self.group)
        for server in self.servers:
            server.run("sed", "-i", f"s|server {{|& {INCLUDE}|", "/etc/nginx/nginx.conf")
            server.run("nginx", "-s", "reload")
        for server in self.servers:
            server.install(self.group)

    def hands_over(self) -> bool:
        return all("hand-over: web on" in server.status() for server in self.servers)


class Trio(Site):
    """Three servers with BIND and mail, and without the hand-over."""

    size, page_bytes = 3, 20_000

    def start_services(self) -> None:
        named, folder = services.find("named"), self.folder / "bind"
        argv, settings = services.named(named, folder, self.services_address, 53, f"name {SITE}")
        key = pathlib.Path(settings["DNS_KEY_FILE"]).read_text().split('"')[3]
        secret(self.folder / "root/etc/picored/dns.env", f"DNS_TSIG=hmac-sha256:picored:{key}\n")
        peers.script(self.folder / "root/usr/local/sbin/sendmail", "exec cat >/dev/null")
        self.start(argv)

    def configuration(self) -> dict[str, Any]:
        return self.init(SITE, "--dns", "nsupdate", "--dns-server", self.services_address, "--mail", "you@example.com")

    def published(self) -> list[str]:
        with self.wire.within(1):
            return peers.output("dig", "+short", "+time=1", "+tries=1", f"@{self.services_address}", SITE).split()


class TrioWithScript(Trio):
    """The check is etc/checks/https instead of picored's own."""

    def configuration(self) -> dict[str, Any]:
        config = super().configuration()
        check = {"exec": ["/etc/picored/checks/https", f"https://{SITE}/"]}
        config["apps"]["web"] = {"checks": [check], "verify": "tcp://{addr}:443"}
        return config
