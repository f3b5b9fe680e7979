"""The clusters of scripts/dev/failover: servers with nginx and picored, and perhaps one with HAProxy and keepalived.

All clusters update one BIND, each under its own name. Everything here needs the namespaces of `wire.alone`.
"""

import contextlib
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Mapping

import peers
import services
import wire
from daemon import Daemon
from origin import ROOT
from peers import ALIVE, FAILED

SERVERS = (1, 2, 3)
BALANCER = 4
DNS = "10.77.0.53"
# RFC 6891: a record that allows an answer of 1,232 bytes, enough for 64 addresses.
EDNS = b"\0\0\x29\x04\xd0\0\0\0\0\0\0"
TYPE_A, TYPE_SOA = 1, 6
POLL = 0.1
# picored ignores failed checks for 30 s after its start.
GRACE = 32

# (time, server's name, ALIVE or FAILED), oldest first.
Verdicts = list[tuple[float, str, str]]


class Trouble(Exception):
    """A cluster did not get to the point of its measurement, or picored said something wrong."""


class Picored(peers.Picored):
    """Has default settings, apart from those in `app`. A pair has BIND as its witness."""

    def __init__(self, program: str, handler: Mapping[str, object], app: Mapping[str, object]) -> None:
        self.program, self.handler, self.app = program, handler, app

    def shared(self, join: list[str]) -> dict[str, object]:
        """The settings that all servers have in common."""
        web: dict[str, object] = {"checks": [{"http": "http://127.0.0.1:80/"}]}
        return {
            "join": join[:3],
            "apps": {"web": {**web, **self.app}},
            "handlers": {"dns": self.handler},
            "safety": {"witness": [f"tcp://{DNS}:53"] if len(join) == 2 else []},
        }

    def argv(self, node: peers.Node, join: list[str], drill: bool) -> list[str]:
        config = self.shared(join) | {
            "node": node.name,
            "bind": f"{node.address}:{peers.PORT}",
            "keys": [peers.KEY],
            "state": f"{node.folder}/state.json",
            "control": f"{node.folder}/picored.sock",
        }
        path = node.folder / "picored.json"
        path.touch(0o600)
        path.write_text(json.dumps(config))
        return [self.program, "-c", str(path), "run"]


class Nginx(peers.Kind):
    name = title = package = "nginx"

    def version(self) -> str:
        return peers.output(self.program, "-v").rpartition("/")[2]

    def argv(self, node: peers.Node, join: list[str], drill: bool) -> list[str]:
        (node.folder / "index.html").write_text("OK\n")
        return services.nginx(self.program, node.folder, "80")


class Haproxy(peers.Kind):
    """Checks the servers by HTTP with its default timing: inter 2s, fall 3, rise 2."""

    name, title, package = "haproxy", "HAProxy", "haproxy"

    def version(self) -> str:
        return peers.output(self.program, "-v").split()[2]

    def argv(self, node: peers.Node, join: list[str], drill: bool) -> list[str]:
        servers = "".join(f"server n{i} {address}:80 check\n" for i, address in enumerate(join, 1))
        config = node.folder / "haproxy.cfg"
        config.write_text(f"""
            global
                maxconn 16
            listen web
                bind 127.0.0.1:80
                mode http
                timeout connect 5s
                timeout client 50s
                timeout server 50s
                option httpchk GET /
                {servers}""")
        return [self.program, "-db", "-f", str(config)]

    @staticmethod
    def said(line: str) -> tuple[str, str] | None:
        found = re.search(r"Server web/(\w+) is (UP|DOWN)", line)
        return (found[1], ALIVE if found[2] == "UP" else FAILED) if found else None


class Keepalived(peers.Keepalived):
    """Checks the servers with track scripts and their default timing: interval 1, timeout 1, fall 1, rise 1.
    Its own HTTP_GET check needs IPVS, which some kernels lack."""

    # curl would take too much CPU time, at a hundred checks a second.
    CHECK = r"""#!/bin/bash
        exec 3<>"/dev/tcp/$1/80" && printf 'GET / HTTP/1.0\r\n\r\n' >&3 && read -r _ code _ <&3 && ((code == 200))
    """

    def argv(self, node: peers.Node, join: list[str], drill: bool) -> list[str]:
        argv = super().argv(node, join, drill)
        check = node.folder / "check"
        check.write_text(self.CHECK)
        check.chmod(0o755)
        scripts = "".join(f'vrrp_script n{i} {{\nscript "{check} {to}"\n}}\n' for i, to in enumerate(join, 1))
        tracked = "".join(f"n{i}\n" for i in SERVERS)
        (node.folder / "keepalived.conf").write_text(f"""
            global_defs {{
                script_user root
            }}
            {scripts}
            vrrp_instance web {{
                interface eth0
                virtual_router_id 7
                virtual_ipaddress {{
                    {node.wire.address(200)}
                }}
                track_script {{
                    {tracked}
                }}
            }}
        """)
        return [*argv, "--no-syslog"]

    @staticmethod
    def said(line: str) -> tuple[str, str] | None:
        found = re.search(r"VRRP_Script\((\w+)\) (succeeded|failed|timed_out)", line)
        return (found[1], ALIVE if found[2] == "succeeded" else FAILED) if found else None


OTHERS = (Haproxy, Keepalived)


class World:
    """What the clusters share: BIND, the programs, and the free network numbers."""

    def __init__(self, folder: pathlib.Path, program: str) -> None:
        # If the calling shell ends while a server is suspended, the kernel sends SIGHUP to its whole process group.
        os.setsid()
        self.folder, self.listener = folder, peers.Listener()
        # A copy, so that a build during the run changes nothing.
        self.program = str(shutil.copy(program, folder / "picored"))
        (folder / "picored-dns").symlink_to("picored")
        self.handler = services.install_handler("nsupdate", folder)
        self.free = list(range(1, 255))
        self.starting = threading.Lock()
        wire.ip(f"link set lo up\naddr add {DNS}/32 dev lo\n")
        argv, self.env = services.named(shutil.which("named") or "named", folder / "dns", DNS, 53, "zonesub")
        subprocess.Popen(argv, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def handler_for(self, name: str) -> dict[str, object]:
        return {"mode": "sync", "run": [self.handler], "env": dict(self.env, DNS_NAME=name)}


def look_up(name: str, kind: int, server: str = DNS) -> tuple[int, bytes] | None:
    """Returns the number of answers and their bytes, or None without a reply. dig is too slow to poll with."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    query = b"\0\0\0\0\0\1\0\0\0\0\0\1" + labels + bytes([0, 0, kind, 0, 1])
    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        udp.settimeout(1)
        try:
            udp.sendto(query + EDNS, (server, 53))
            reply = udp.recv(1232)
        except OSError:
            return None
    # RFC 1035, 4.1: the answers follow the question.
    return int.from_bytes(reply[6:8]), reply[len(query) :]


def resolve(name: str, server: str = DNS) -> set[str] | None:
    """Returns the name's IPv4 addresses, or None without a reply."""
    if not (found := look_up(name, TYPE_A, server)):
        return None
    count, answers = found
    # With a compressed name each answer has 16 bytes, the address last.
    return {socket.inet_ntoa(answers[16 * i + 12 : 16 * i + 16]) for i in range(count)}


def wait_for_free_core() -> None:
    """Each start is news to all other nodes. On shared cores they would fall behind, suspect each other, and so get
    still more work."""
    free, end = 0, time.monotonic() + 10
    while free < 3 and time.monotonic() < end:
        time.sleep(0.05)
        # The fourth field begins with the number of runnable tasks, including this one.
        runnable = int(pathlib.Path("/proc/loadavg").read_text().split()[3].partition("/")[0])
        free += runnable <= (os.cpu_count() or 1)


class Process(peers.Node):
    """A program whose output goes to its cluster's log."""

    def __init__(self, cluster: "Cluster", kind: peers.Kind, place: int) -> None:
        folder = cluster.folder / kind.name
        folder.mkdir(parents=True, exist_ok=True)
        super().__init__(kind, cluster.wire, place, folder, cluster.world.listener, drill=False)
        self.cluster = cluster
        self.has_run = threading.Event()

    def heard(self, process: subprocess.Popen[bytes], line: str, now: float) -> None:
        super().heard(process, line, now)
        if "event=handler-done" in line:
            self.has_run.set()
        if self.place in self.cluster.servers or self.kind.said(line):
            self.cluster.log(f"{self.kind.name} {self.name}", line)


class Cluster:
    """`verdicts` has what each program said about the servers. For picored, those are the changes in DNS."""

    network = wire.Wire

    def __init__(
        self, world: World, name: str, size: int, app: Mapping[str, object], compared: bool, log: pathlib.Path
    ) -> None:
        self.world, self.folder, self.name = world, world.folder / name, f"{name}.{services.ZONE}"
        self.log_file, self.began, self.closed = log, time.monotonic(), False
        self.servers = range(1, size + 1)
        # One cluster at a time, so that the starts do not delay the clusters that are being measured.
        with world.starting:
            self.wire = self.network(world.free.pop(0), BALANCER if compared else size)
            if size > BALANCER:
                self.wire.fix_neighbours()
            self._route_to_dns()
            self.addresses = [self.wire.address(i) for i in self.servers]
            self.web = {i: Process(self, Nginx(ROOT), i) for i in self.servers}
            self.picored = {i: Process(self, self._kind(app), i) for i in self.servers}
            self.others = [Process(self, kind(ROOT), BALANCER) for kind in OTHERS if compared]
            self.processes = [*self.web.values(), *self.picored.values(), *self.others]
            for process in self.processes:
                process.start(self.addresses)
                if size > BALANCER and isinstance(process.kind, Picored):
                    wait_for_free_core()
            time.sleep(0.2)
        self.verdicts: dict[str, Verdicts] = {"picored": [], **{one.kind.title: one.said for one in self.others}}
        self.watcher = threading.Thread(target=self._watch_dns, daemon=True)
        self.watcher.start()

    def _kind(self, app: Mapping[str, object]) -> Picored:
        return Picored(self.world.program, self.world.handler_for(self.name), app)

    def _route_to_dns(self) -> None:
        gateway = self.wire.address(self.wire.router)
        wire.ip(f"addr add {gateway}/{self.wire.prefix} dev b{self.wire.number}\n")
        for i in self.servers:
            with self.wire.within(i):
                wire.ip(f"route add {DNS} via {gateway}\n")

    def _watch_dns(self) -> None:
        known: set[str] = set()
        while not self.closed:
            if (found := resolve(self.name)) is not None and found != known:
                for i in self.servers:
                    if (address := self.wire.address(i)) in found ^ known:
                        state = ALIVE if address in found else FAILED
                        self.verdicts["picored"].append((time.monotonic(), f"n{i}", state))
                self.log("DNS", " ".join(sorted(found)))
                known = found
            time.sleep(POLL)

    def settle(self) -> None:
        """Waits until picored's `grace` is over and all servers are in DNS."""
        time.sleep(GRACE)
        self.check_running()
        for i in self.servers:
            if self.wait(i, ALIVE, 0, time.monotonic() + 30, ["picored"])["picored"] is None:
                raise Trouble(f"n{i} is not in DNS after the start")

    def check_running(self) -> None:
        for process in self.processes:
            if process.process and process.has_ended():
                raise Trouble(f"{process.kind.title} on {process.name} has ended: {' '.join(process.log[-2:])}")

    # --- faults. Each returns the time at which it took effect. ---

    def stop_web(self, i: int) -> float:
        self.web[i].kill()
        return self.log("FAULT", f"nginx on n{i} stops")

    def start_web(self, i: int) -> float:
        self.web[i].start([])
        return self.log("FAULT", f"nginx on n{i} starts")

    def kill_picored(self, i: int) -> float:
        self.picored[i].kill()
        return self.log("FAULT", f"picored on n{i} is killed")

    def stop_picored(self, i: int) -> float:
        """Sends TERM, as a shutdown does, and returns when picored has ended."""
        process, began = self.picored[i].process, self.log("FAULT", f"picored on n{i} is stopped")
        assert process
        process.terminate()
        process.wait()
        self.picored[i].kill()
        return began

    def drop(self, i: int, packets: str | None) -> float:
        self.wire.drop(i, packets)
        return self.log("FAULT", f"n{i} drops incoming packets: {packets or 'none'}")

    def power_off(self, i: int) -> float:
        """Keeps the link up. Otherwise ARP would fail, and the others would get errors instead of silence."""
        began = self.drop(i, "ip saddr 0.0.0.0/0")
        self.kill_picored(i)
        self.stop_web(i)
        return began

    def power_on(self, i: int) -> float:
        self.drop(i, None)
        self.picored[i].start(self.addresses)
        return self.start_web(i)

    def cut(self, i: int, seconds: float) -> None:
        """Cuts a server off from the others. It still reaches BIND. The rules expire by themselves, so that a busy
        machine does not prolong the cut."""
        self.log("FAULT", f"n{i} is cut off for {seconds:.1f} s")
        self.wire.isolate(i, seconds)
        time.sleep(seconds)

    def restart_web(self, i: int, seconds: float) -> None:
        self.stop_web(i)
        time.sleep(seconds)
        self.start_web(i)

    def stall(self, i: int, seconds: float) -> None:
        for number, pause in ((signal.SIGSTOP, seconds), (signal.SIGCONT, 0)):
            self.picored[i].signal(number)
            self.web[i].signal(number)
            self.log("FAULT", f"n{i} gets {number.name}")
            time.sleep(pause)

    # --- observations ---

    def wait(self, i: int, state: str, since: float, until: float, programs: list[str]) -> dict[str, float | None]:
        """Returns the seconds from `since` until each program reported this state of server `i`, or None."""

        def took(verdicts: Verdicts) -> float | None:
            return next((at - since for at, *said in verdicts if at >= since and said == [f"n{i}", state]), None)

        while True:
            times = {program: took(self.verdicts[program]) for program in programs}
            if None not in times.values() or time.monotonic() > until:
                return times
            time.sleep(POLL)

    def removals(self, program: str, since: float) -> int:
        """Counts how often the program took any server out. keepalived repeats itself when the reason changes."""
        states = (
            [state for at, name, state in self.verdicts[program] if at >= since and name == f"n{i}"]
            for i in self.servers
        )
        return sum(state == FAILED for of_one in states for state, _ in itertools.groupby(of_one))

    def ask(self, i: int, *words: str) -> str:
        """Runs a command of picored on server `i`, and logs its output."""
        text = Daemon(self.world.program, str(self.picored[i].folder / "picored.json")).ask(*words)[1]
        if "--json" not in words:
            self.log(f"n{i}$", f"picored {' '.join(words)}\n{text}")
        return text

    def runner(self) -> int:
        """The server that runs the handler."""
        with contextlib.suppress(ValueError, LookupError, TypeError):
            return int(json.loads(self.ask(1, "status", "--json"))["handlers"][0]["runner"][1:])
        raise Trouble("picored status names no runner")

    def log(self, source: str, text: str) -> float:
        now = time.monotonic()
        with self.log_file.open("a") as file:
            file.write(f"{now - self.began:6.1f} {source}: {text}\n")
        return now

    def close(self) -> None:
        self.closed = True
        self.watcher.join()
        for process in self.processes:
            process.kill()
        self.wire.close()
        self.world.free.append(self.wire.number)
