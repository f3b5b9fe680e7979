"""A site of scripts/dev/visitors: two or three servers with one kind of failover, and their faults."""

import enum
import json
import pathlib
import re
import signal
import subprocess
import tempfile
import time
from typing import Literal, NamedTuple

import application
import peers
import services
import sites
from daemon import Daemon
from internet import GDNSD_PLACE, GDNSD_ZONE, Internet, shell
from sites import Trouble

# For how long a release stops the application.
RESTART_SECONDS = 3
# Outgoing packets are dropped too. Otherwise the kernel would close the connections of the killed programs.
SILENCE = """table inet dead {
    chain in { type filter hook prerouting priority -500; policy drop; }
    chain out { type filter hook output priority -500; policy drop; }
}"""
# With the line, each web server also is a plain proxy to n2 here, which keeps its connections.
PLAIN_PROXY_PORT = 8443
APACHE_MODULES = "mpm_event authz_core ssl rewrite headers proxy proxy_http remoteip".split()

WebServer = Literal["nginx", "caddy", "apache"]


class Setup(NamedTuple):
    title: str
    failover: Literal["picored", "gdnsd", None] = "picored"
    ttl: int = 60
    refuse: bool = False
    # This web server has picored's line. Otherwise it is nginx without it.
    hand_over: WebServer | None = None
    # Further names with the same addresses. The resolver caches each by itself.
    aliases: int = 0
    # gdnsd is tuned for speed, instead of having its default settings.
    tuned: bool = False
    tls_check: bool = True


class Fault(enum.Enum):
    APPLICATION = "502"
    WEB_SERVER = "Web server stops"
    DEATH = "Server dies"
    ERRORS = "500"
    HANG = "Hang"
    RELEASE = "Release"


class Website:
    """Starts and stops as a context manager. All its programs write to one log."""

    refused_ports: tuple[str, ...] = ("443",)

    def __init__(self, internet: Internet, label: str, setup: Setup, size: int) -> None:
        self.internet, self.setup, self.servers = internet, setup, range(1, size + 1)
        self.label = re.sub(r"\W+", "-", f"{label} {setup.title}").strip("-").lower()
        # Two parts may play the same trial.
        self.folder = pathlib.Path(tempfile.mkdtemp(dir=internet.folder))
        self.log_file = (internet.logs / f"{self.label}.log").open("a", buffering=1)
        self.processes: dict[tuple[str, int], subprocess.Popen[bytes]] = {}
        self.more_handlers: dict[str, object] = {}
        # The name of the primary, if the others are read-only standbys.
        self.only_writer: str | None = None

    def __enter__(self) -> "Website":
        has_gdnsd = self.setup.failover == "gdnsd"
        # One site at a time, so that the starts do not delay the sites that are being measured.
        with self.internet.starting:
            self.wire = self.internet.network(GDNSD_PLACE if has_gdnsd else len(self.servers))
            self.name = f"s{self.wire.number}.{GDNSD_ZONE if has_gdnsd else services.ZONE}"
            self.aliases = [f"a{n}-{self.name}" for n in range(self.setup.aliases)]
            self.addresses = [self.wire.address(i) for i in self.servers]
            for i in self.servers:
                self.start(i)
            time.sleep(0.5)
            if has_gdnsd:
                self.spawn("gdnsd", GDNSD_PLACE, self._gdnsd())
            else:
                for name in (self.name, *self.aliases):
                    self.internet.publish(name, self.setup.ttl, self.addresses)
        return self

    def __exit__(self, *_: object) -> None:
        for program, i in list(self.processes):
            self._kill(program, i)
        self.wire.close()
        self.log_file.close()

    def settle(self) -> None:
        time.sleep(sites.GRACE)
        # As deploy does, once all web servers have the line.
        for i in self.servers if self.setup.hand_over else ():
            self._daemon(i).ask("reload")
        self.check_running()
        if self.setup.failover == "picored":
            # The reload has only started the test of the hand-over.
            deadline = time.monotonic() + 10
            while (status := self._daemon(1).ask("status"))[0] != 0:
                if time.monotonic() > deadline:
                    raise Trouble(f"{self.label}: picored is not well after its start: {status[1]}")
                time.sleep(0.5)

    def check_running(self) -> None:
        for (program, i), process in self.processes.items():
            if process.poll() is not None:
                raise Trouble(f"{self.label}: {program} on n{i} has ended")

    def name_server(self) -> str:
        return self.wire.address(GDNSD_PLACE) if self.setup.failover == "gdnsd" else sites.DNS

    def is_published(self, i: int) -> bool:
        return self.wire.address(i) in shell(f"dig +short @{self.name_server()} {self.name}", self.folder).split()

    def start(self, i: int) -> None:
        """Starts the programs of server `i` that are not running."""
        (self.folder / f"n{i}").mkdir(parents=True, exist_ok=True)
        if self.setup.hand_over:
            self._prepare_hand_over(i)
        if ("application", i) not in self.processes:
            self.start_application(i)
        if ("web", i) not in self.processes:
            commands = {"nginx": self._nginx, "caddy": self._caddy, "apache": self._apache}
            self.spawn("web", i, commands[self.setup.hand_over or "nginx"](i))
        if self.setup.failover == "picored" and ("picored", i) not in self.processes:
            self.spawn("picored", i, self._picored(i))

    def start_application(self, i: int) -> None:
        self.spawn("application", i, application.command(self.folder / f"n{i}/application", i))

    def fail(self, i: int, fault: Fault) -> float:
        """Returns the time just before the fault."""
        began = time.monotonic()
        self.log(f"FAULT on n{i}: {fault.value}")
        if fault == Fault.RELEASE:
            return self.release(i, is_quick=bool(self.setup.hand_over))
        if fault == Fault.ERRORS:
            (self.folder / f"n{i}/application/broken").touch()
            return began
        if fault == Fault.HANG:
            self.processes["application", i].send_signal(signal.SIGSTOP)
            return began

        if fault == Fault.DEATH:
            self._nft(i, SILENCE)
            self._kill("picored", i)
        self._kill("application" if fault == Fault.APPLICATION else "web", i)
        return began

    def release(self, i: int, is_quick: bool) -> float:
        """Restarts the application, with picored in a turn. Returns when it was stopped."""
        if self.setup.failover != "picored":
            return self._restart_application(i)

        running = self.folder / f"n{i}/running"
        command = ["sh", "-c", f"touch {running}; while [ -e {running} ]; do sleep 0.1; done"]
        maint_run = [self.internet.program, "-c", f"{self.folder}/n{i}/picored.json", "maint", "run"]
        self.spawn("turn", i, [*maint_run, *(["--quick"] if is_quick else []), "--", *command])
        while not running.exists():
            self.check_running()
            time.sleep(0.1)

        began = self._restart_application(i)
        running.unlink()
        if self.processes.pop(("turn", i)).wait():
            raise Trouble(f"{self.label}: the turn of n{i} has failed")
        return began

    def _restart_application(self, i: int) -> float:
        began = self.fail(i, Fault.APPLICATION)
        time.sleep(RESTART_SECONDS)
        self.start_application(i)
        return began

    def mark(self, i: int) -> None:
        self._daemon(i).ask("maint", "on")
        deadline = time.monotonic() + 30
        while not (self.folder / f"n{i}/marks/sites/{self.name}/pass").exists():
            if time.monotonic() > deadline:
                raise Trouble(f"{self.label}: n{i} is not marked")
            time.sleep(0.1)

    def repair(self, i: int) -> None:
        self.log(f"REPAIR of n{i}")
        self._nft(i, "add table inet dead; delete table inet dead")
        self.start(i)

    def log(self, text: str) -> None:
        self.log_file.write(f"{time.strftime('%T')} {text}\n")

    def log_why(self, i: int) -> None:
        if ("picored", i) in self.processes:
            self.log(self._daemon(i).ask("why")[1])

    def lost_seconds(self, i: int) -> float:
        """What `picored uptime` says on server `i`."""
        text = self._daemon(i).ask("uptime", "--json")[1]
        self.log(text)
        return float(json.loads(text)["apps"][0]["periods"][0]["lost_ms"]) / 1000

    def _daemon(self, i: int) -> Daemon:
        return Daemon(self.internet.program, f"{self.folder}/n{i}/picored.json")

    def _nft(self, i: int, rules: str) -> None:
        with self.wire.within(i):
            subprocess.run(["nft", "-f", "-"], input=rules + "\n", text=True, check=True)

    def spawn(self, program: str, i: int, argv: list[str]) -> None:
        with self.wire.within(i):
            self.processes[program, i] = subprocess.Popen(argv, stdout=self.log_file, stderr=self.log_file)

    def _kill(self, program: str, i: int) -> None:
        if process := self.processes.pop((program, i), None):
            process.kill()
            process.wait()

    def nginx_certificate(self) -> str:
        return f"ssl_certificate {self.internet.folder}/site.pem; ssl_certificate_key {self.internet.folder}/site.key;"

    def _prepare_hand_over(self, i: int) -> None:
        """Writes the files as deploy does, but into this server's folder."""
        folder, marks = self.folder / f"n{i}/picored-web", self.folder / f"n{i}/marks"
        others = [{"node": f"n{j}", "addr": self.wire.address(j)} for j in [*self.servers[i:], *self.servers[: i - 1]]]
        site = {"app": "web", "addr": self.wire.address(i), "names": [self.name], "aliases": self.aliases}
        roles = {"has_primary": bool(self.only_writer), "only_writer": self.only_writer}
        plan = {
            "node": f"n{i}",
            "marks": str(marks),
            "peers": others,
            "sites": [site | roles | {"peers": list(range(len(others)))}],
            "nginx": {"trusted": [], "address_headers": ["x-real-ip"], "body_max": 1 << 20, "pages": {}, "resets": []},
            "caddy": {"version": [int(number) for number in re.findall(r"\d+", peers.debian("caddy"))], "headers": []},
        }
        survey = {
            "plan": plan,
            "answer": "picored-" + f"n{i}".encode().hex(),
            "servers": self.addresses,
            "fixed_senders": [other["addr"] for other in others],
            "local": "127.0.0.1",
            "trust": {"private": pathlib.Path(self.internet.ca).read_text(), "bundle": ""},
            "sources": [],
            "lines": [],
        }
        renewals = {"peers": [other["addr"] for other in others], "names": [self.name]}
        request = json.dumps({"sites": survey, "renewals": renewals, "folder": str(folder)}).encode()
        files = json.loads(subprocess.check_output([self.internet.program, "__web-files"], input=request))

        for path, content in (files | {f"{marks}/ready": ""}).items():
            pathlib.Path(path).parent.mkdir(exist_ok=True)
            pathlib.Path(path).write_text(content)

    # --- Each of these writes a program's configuration and returns its command. ---

    def _nginx(self, i: int) -> list[str]:
        """Port 80 is for gdnsd, whose check has no TLS, and for the light visitors of traffic.py."""
        line = f"include {self.folder}/n{i}/picored-web/nginx.conf;" if self.setup.hand_over else ""
        # A request that was handed over has no port. nginx would drop an empty header, and picored would warn of that.
        http = f"""ssl_protocols TLSv1.2 TLSv1.3; add_header Client-Port :$remote_port;
            server {{
                {line} listen 80; listen 443 ssl http2; {self.nginx_certificate()}
                location / {{ proxy_pass http://127.0.0.1:{application.PORT}; }}
            }}"""
        if self.setup.hand_over:
            http += f"""include {self.folder}/n{i}/picored-web/nginx-http.conf;
                upstream plain {{ server {self.addresses[1]}:443; keepalive 32; }}
                server {{
                    listen {PLAIN_PROXY_PORT} ssl http2; {self.nginx_certificate()}
                    location / {{ proxy_pass https://plain; proxy_http_version 1.1; proxy_set_header Connection ""; }}
                }}"""
        return services.nginx_with(services.find("nginx"), self.folder / f"n{i}", http, connections=512)

    def _caddy(self, i: int) -> list[str]:
        path = self.folder / f"n{i}/Caddyfile"
        path.write_text(f"""{" ".join([self.name, *self.aliases])} {{
            import {self.folder}/n{i}/picored-web/Caddyfile
            tls {self.internet.folder}/site.pem {self.internet.folder}/site.key
            reverse_proxy 127.0.0.1:{application.PORT} {{
                header_up X-Forwarded-For {{picored_visitor}}
            }}
        }}
        {self.name}:{PLAIN_PROXY_PORT} {{
            tls {self.internet.folder}/site.pem {self.internet.folder}/site.key
            reverse_proxy {self.addresses[1]}:443 {{
                header_up Host {self.name}
                transport http {{
                    tls_server_name {self.name}
                    tls_trusted_ca_certs {self.internet.ca}
                }}
            }}
        }}""")
        return ["caddy", "run", "--config", str(path)]

    def _apache(self, i: int) -> list[str]:
        """It is one process, and refuses to run as root."""
        folder = self.folder / f"n{i}"
        modules = "".join(
            f"LoadModule {name}_module /usr/lib/apache2/modules/mod_{name}.so\n" for name in APACHE_MODULES
        )
        (folder / "apache.conf").write_text(f"""{modules}
            ServerName {self.name}
            PidFile apache.pid
            DefaultRuntimeDir {folder}
            ErrorLog /dev/stderr
            MaxKeepAliveRequests 0
            Listen 0.0.0.0:443
            Listen 0.0.0.0:{PLAIN_PROXY_PORT}
            SSLCertificateFile {self.internet.folder}/site.pem
            SSLCertificateKeyFile {self.internet.folder}/site.key
            <VirtualHost *:443>
                Include {folder}/picored-web/apache.conf
                SSLEngine on
                ProxyPass / http://127.0.0.1:{application.PORT}/
            </VirtualHost>
            <VirtualHost *:{PLAIN_PROXY_PORT}>
                SSLEngine on
                SSLProxyEngine on
                ProxyPreserveHost on
                ProxyPass / https://{self.addresses[1]}/
            </VirtualHost>
        """)
        rights = "+dac_override,+net_bind_service"
        as_nobody = ["setpriv", "--reuid=nobody", f"--inh-caps={rights}", f"--ambient-caps={rights}"]
        return [*as_nobody, services.find("apache2"), "-X", "-d", str(folder), "-f", "apache.conf"]

    def _picored(self, i: int) -> list[str]:
        folder = self.folder / f"n{i}"
        web: dict[str, object] = {"checks": [{"https": f"https://{self.name}/health", "ca_file": self.internet.ca}]}
        if not self.setup.tls_check:
            web["checks"] = [{"http": "http://127.0.0.1/health"}]
        if self.only_writer:
            web |= {"publish_max": 1, "prefer": [self.only_writer], "standby": "read-only"}
        env = dict(self.internet.env, DNS_NAME=" ".join([self.name, *self.aliases]), DNS_TTL=str(self.setup.ttl))
        handlers: dict[str, object] = {"dns": {"run": [self.internet.handler], "mode": "sync", "env": env}}
        if self.setup.refuse:
            handlers["door"] = {"run": [self.internet.refuse, *self.refused_ports], "mode": "fence", "apps": ["web"]}
        config = {
            "node": f"n{i}",
            "bind": f"{self.wire.address(i)}:{peers.PORT}",
            "join": self.addresses,
            "publish": [self.wire.address(i)],
            "keys": [peers.KEY],
            "apps": {"web": web},
            "handlers": handlers | self.more_handlers,
            "safety": {"witness": [f"tcp://{sites.DNS}:53"]},
            "state": f"{folder}/state.json",
            "control": f"{folder}/sock",
        }
        path = folder / "picored.json"
        path.touch(0o600)
        path.write_text(json.dumps(config))
        return [self.internet.program, "-c", str(path), "run"]

    def _gdnsd(self) -> list[str]:
        if self.setup.tuned:
            ttl, pool = str(self.setup.ttl), "up_thresh => 0.1,"
            # Two seconds is the shortest interval, because the timeout must be a smaller whole number.
            timing = "interval => 2, timeout => 1, down_thresh => 2, ok_thresh => 2, up_thresh => 3"
        else:
            # Without a minimum, gdnsd varies the TTL.
            ttl, pool, timing = f"{self.setup.ttl}/{self.setup.ttl}", "", ""

        folder, address = self.folder / "gdnsd", self.wire.address(GDNSD_PLACE)
        (folder / "zones").mkdir(parents=True)
        (folder / "zones" / self.name).write_text(
            f"@ SOA ns root 1 3600 600 86400 60\n@ NS ns\nns A {address}\n@ {ttl} DYNA multifo!web\n"
        )
        (folder / "config").write_text(f"""
            options => {{ listen => {address}, run_dir => {folder}/run, state_dir => {folder}/state }}
            service_types => {{ health => {{ plugin => http_status, url_path => /health, {timing} }} }}
            plugins => {{ multifo => {{ service_types => health, {pool} web => [ {", ".join(self.addresses)} ] }} }}
        """)
        return ["gdnsd", "-c", str(folder), "start"]
