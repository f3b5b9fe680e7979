"""The network of scripts/dev/visitors: a router, a root zone, a caching resolver and three machines for visitors.

Everything here needs the namespaces of `wire.alone`, which have no route out.
"""

import contextlib
import os
import pathlib
import subprocess
import time

import peers
import services
import sites
import wire

ROOT_SERVER, RESOLVER = "10.77.0.52", "10.77.0.54"
# Each name below this one is delegated to the gdnsd of one site, which has this place on the site's network.
GDNSD_ZONE, GDNSD_PLACE = "gdnsd.test", 4
CERTIFICATES = f"""
new() {{
    name=$1 && shift
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout $name.key -out $name.pem \\
        -subj /CN=$name "$@"
}}
new ca
new site -CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE \\
    -addext 'subjectAltName=DNS:*.{services.ZONE},DNS:*.{GDNSD_ZONE}'
openssl pkey -in site.key -pubout -outform der | openssl sha256 -binary | base64
"""


class Internet(sites.World):
    """The resolver lists a site's server I first for the visitors' machine I, as long as that server is in the answer.
    Each server thus has the same number of visitors, and chance does not decide whether a fault hits any."""

    def __init__(self, folder: pathlib.Path, program: pathlib.Path, logs: pathlib.Path) -> None:
        # Other work on this machine must not fail a request, so the files are in memory and the processes get priority.
        subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=700", "none", folder], check=True)
        super().__init__(folder, str(program))
        with contextlib.suppress(OSError):
            os.nice(-8)
            pathlib.Path("/proc/self/autogroup").write_text("-10")
        self.logs, self.ca = logs, str(folder / "ca.pem")
        self.refuse = services.install_handler("refuse", folder)
        self.mail = services.install_handler("mail", folder)
        self.key_hash = shell(CERTIFICATES, folder).strip()
        for name in [name for name in os.environ if name.lower().endswith("_proxy") or name.startswith("XDG_")]:
            del os.environ[name]
        os.environ.update(HOME=str(folder), TMPDIR=str(folder))
        pathlib.Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        self.homes = self.network(len(sites.SERVERS))
        self._start_root_server()
        self._start_resolver()
        self._wait_for_dns()

    def network(self, machines: int) -> wire.Wire:
        """No number is used twice, so no cache knows a new site."""
        made = wire.Wire(self.free.pop(0), machines)
        wire.ip(f"addr add {made.address(254)}/24 dev b{made.number}\n")
        for i in made.spaces:
            with made.within(i):
                wire.ip(f"route add default via {made.address(254)}\n")
        return made

    def publish(self, name: str, ttl: int, addresses: list[str]) -> None:
        records = "".join(f"add {name} {ttl} A {address}\n" for address in addresses)
        update = f"server {sites.DNS}\nzone {services.ZONE}\n{records}send\n"
        subprocess.run(["nsupdate", "-k", self.env["DNS_KEY_FILE"]], input=update, text=True, check=True)

    def _wait_for_dns(self) -> None:
        deadline = time.monotonic() + 60
        while peers.output("dig", "+short", f"@{RESOLVER}", f"ns.{services.ZONE}") != sites.DNS:
            if time.monotonic() > deadline:
                raise sites.Trouble(f"the resolver does not work; see {self.logs}")
            time.sleep(1)

    def _start_root_server(self) -> None:
        zones = {services.ZONE: sites.DNS} | {f"s{n}.{GDNSD_ZONE}": f"10.77.{n}.{GDNSD_PLACE}" for n in self.free}
        delegations = "".join(f"{zone}. NS ns.{zone}.\nns.{zone}. A {address}\n" for zone, address in zones.items())
        self._start_named(ROOT_SERVER, "recursion no;", "primary", f". SOA ns. root. 1 60 60 600 600\n{delegations}")

    def _start_resolver(self) -> None:
        groups = ["{" + "".join(f"10.77.{n}.{i};" for n in self.free) + "};" for i in sites.SERVERS]
        orders = "".join(
            f"{{ {self.homes.address(i + 1)}; {{ {''.join(groups[i:] + groups[:i])} }}; }};" for i in range(len(groups))
        )
        self._start_named(RESOLVER, f"allow-recursion {{ any; }}; sortlist {{ {orders} }};", "hint", "")
        shell(f"echo nameserver {RESOLVER} >resolv.conf; mount --bind resolv.conf /etc/resolv.conf", self.folder)

    def _start_named(self, address: str, options: str, root_type: str, records: str) -> None:
        wire.ip(f"addr add {address}/32 dev lo\n")
        folder = self.folder / address
        folder.mkdir()
        (folder / "root").write_text(f"$TTL 86400\n{records}. NS ns.\nns. A {ROOT_SERVER}\n")
        (folder / "named.conf").write_text(f"""
            options {{ directory "{folder}"; listen-on {{ {address}; }}; pid-file none; session-keyfile none;
                notify no; dnssec-validation no; {options} }};
            controls {{ }};
            zone "." {{ type {root_type}; file "root"; }};
        """)
        with (self.logs / f"named-{address}.log").open("w") as log:
            subprocess.Popen([self.folder / "dns/named", "-g", "-4", "-n1", "-c", folder / "named.conf"], stderr=log)


def shell(script: str, folder: pathlib.Path) -> str:
    done = subprocess.run(["sh", "-ec", script], cwd=folder, capture_output=True, text=True)
    if done.returncode != 0:
        raise sites.Trouble(done.stderr)
    return done.stdout
