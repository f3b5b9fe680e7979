"""The programs that scripts/dev/bench compares: how to start each one, and how to read its log."""

from __future__ import annotations

import abc
import json
import os
import pathlib
import re
import selectors
import shutil
import subprocess
import threading
import time
from collections.abc import Callable

from wire import Wire

PORT = 7946
KEY = "cGljb3JlZCBtZWFzdXJlcyBpdHMgb3duIG1lbW9yeSE="
PROFILE = "lan"
ALIVE, FAILED, READY = "alive", "failed", "ready"


def output(*argv: str) -> str:
    try:
        done = subprocess.run(
            argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, stdin=subprocess.DEVNULL
        )
    except OSError:
        return ""
    return done.stdout.strip()


def script(path: pathlib.Path, *lines: str) -> str:
    path.write_text("\n".join(["#!/bin/sh", *lines]) + "\n")
    path.chmod(0o755)
    return str(path)


class Kind(abc.ABC):
    """A program to compare. Each handler run appends "TIME HANDLER ABOUT" to the node's file `told`."""

    name: str
    title: str
    package: str
    handlers: tuple[str, ...] = ()

    def __init__(self, root: pathlib.Path) -> None:
        self.root = root
        self.program = self.find() or ""

    def find(self) -> str | None:
        return shutil.which(self.name)

    def missing(self) -> str | None:
        return None if self.program else f"the program {self.name} (Debian: {self.package})"

    @abc.abstractmethod
    def version(self) -> str: ...

    @abc.abstractmethod
    def argv(self, node: Node, join: list[str], drill: bool) -> list[str]: ...

    @staticmethod
    def said(line: str) -> tuple[str, str] | None:
        """The member and the state that a log line reports, if any."""
        return None


class Picored(Kind):
    name = title = "picored"
    handlers = ("event", "sync")

    def find(self) -> str | None:
        program = self.root / f"target/static/picored-{os.uname().machine}"
        return str(program) if program.exists() else None

    def missing(self) -> str | None:
        return None if self.program else "target/static/picored (make static)"

    def version(self) -> str:
        return output(self.program, "--version")

    def argv(self, node: Node, join: list[str], drill: bool) -> list[str]:
        """The failure tests add an event handler, which corresponds to Serf's handlers."""
        write = f">>{node.folder}/told"
        sync = script(node.folder / "sync", f'echo "$(date +%s.%N) sync $PICORED_UP_ADDRS" {write}')
        event = script(node.folder / "event", f'echo "$(date +%s.%N) event $PICORED_NODE" {write}')
        handlers = {"dns": {"mode": "sync", "run": [sync]}}
        if drill:
            handlers["told"] = {"mode": "event", "run": [event], "events": ["node-failed"]}
        config = {
            "node": node.name,
            "bind": f"{node.address}:{PORT}",
            "advertise": f"{node.address}:{PORT}",
            "join": [f"{address}:{PORT}" for address in join],
            "keys": [KEY],
            "profile": PROFILE,
            "apps": {"web": {"checks": [{"http": "http://127.0.0.1:80/"}]}},
            "handlers": handlers,
            "state": f"{node.folder}/state.json",
            "control": f"{node.folder}/picored.sock",
            "log": {"level": "info"},
        }
        path = node.folder / "picored.json"
        path.write_text(json.dumps(config))
        path.chmod(0o600)
        return [self.program, "-c", str(path), "run"]

    @staticmethod
    def said(line: str) -> tuple[str, str] | None:
        found = re.search(r" event=(started|node-[a-z-]+) node=([\w.-]+)", line)
        if not found:
            return None
        states = {
            "started": READY,
            "node-joined": ALIVE,
            "node-failed": FAILED,
            "node-failed-before": FAILED,
            "node-left": "left",
            "node-forgotten": "left",
        }
        return (found[2], states[found[1]]) if found[1] in states else None


class Serf(Kind):
    name, title, package = "serf", "Serf", "serf"
    profile = PROFILE
    handlers = ("event",)

    def version(self) -> str:
        return f"Debian {debian('serf')}"

    def argv(self, node: Node, join: list[str], drill: bool) -> list[str]:
        event = script(
            node.folder / "event",
            "while read -r name rest; do",
            f'echo "$(date +%s.%N) event $name" >>{node.folder}/told',
            "done",
        )
        return [
            self.program,
            "agent",
            f"-node={node.name}",
            f"-bind={node.address}:{PORT}",
            f"-profile={self.profile}",
            f"-encrypt={KEY}",
            f"-event-handler=member-failed={event}",
            "-rpc-addr=127.0.0.1:7373",
            *(f"-join={address}:{PORT}" for address in join),
        ]

    @staticmethod
    def said(line: str) -> tuple[str, str] | None:
        if "agent: Serf agent starting" in line:
            return "", READY
        found = re.search(r" serf: EventMember(Join|Failed|Leave|Reap): (\S+)", line)
        return (found[2], {"Join": ALIVE, "Failed": FAILED}.get(found[1], "left")) if found else None


class Memberlist(Kind):
    """The program of the interop tests: the library and nothing else."""

    name, title = "memberlist", "memberlist"
    source, built = "tests/support/namespaces/memberlist/main.go", "peer"

    def find(self) -> str | None:
        if not shutil.which("go"):
            return None
        program = self.root / "target/bench" / self.built
        program.parent.mkdir(parents=True, exist_ok=True)
        env = dict(
            os.environ,
            GO111MODULE="off",
            GOPATH="/usr/share/gocode",
            GOFLAGS="",
            GOCACHE=str(self.root / "target/tmp/go-cache"),
        )
        done = subprocess.run(["go", "build", "-o", program, self.root / self.source], env=env)
        return str(program) if done.returncode == 0 else None

    def missing(self) -> str | None:
        return None if self.program else "memberlist (Debian: golang-go, golang-github-hashicorp-memberlist-dev)"

    def version(self) -> str:
        return f"Debian {debian('golang-github-hashicorp-memberlist-dev')}, {output('go', 'version')}"

    def argv(self, node: Node, join: list[str], drill: bool) -> list[str]:
        node.commands = [f"join {address}:{PORT}" for address in join]
        return [self.program, f"-name={node.name}", f"-bind={node.address}", f"-profile={PROFILE}", f"-keys={KEY}"]

    @staticmethod
    def said(line: str) -> tuple[str, str] | None:
        found = re.match(r'\{.*"event":"(ready|join|leave)"', line)
        if not found:
            return None
        # memberlist reports leaving and failing alike, and no node leaves here.
        return json.loads(line).get("name", ""), {"ready": READY, "join": ALIVE, "leave": FAILED}[found[1]]


class Keepalived(Kind):
    """Moves addresses between servers on one network with VRRP. Compared for memory and CPU time only."""

    name = title = package = "keepalived"

    def version(self) -> str:
        return output(self.program, "--version").split("\n")[0].removeprefix("Keepalived ")

    def argv(self, node: Node, join: list[str], drill: bool) -> list[str]:
        notify = script(node.folder / "notify", "exit 0")
        config = node.folder / "keepalived.conf"
        config.write_text(f"""
            global_defs {{ router_id {node.name}
                script_user root
                enable_script_security }}
            vrrp_script web {{
                script "/usr/bin/curl --silent --fail --output /dev/null http://127.0.0.1/"
                interval 10
                rise 2
                fall 3 }}
            vrrp_instance web {{
                state BACKUP
                interface eth0
                virtual_router_id 7
                priority {100 + node.place}
                advert_int 1
                notify {notify}
                virtual_ipaddress {{ 10.77.{node.wire.number}.200/32 }}
                track_script {{ web }} }}
        """)
        return [
            self.program,
            "--dont-fork",
            "--vrrp",
            f"--use-file={config}",
            "--log-console",
            f"--pid={node.folder}/pid",
            f"--vrrp_pid={node.folder}/vrrp.pid",
        ]


class Monit(Kind):
    """Checks the application and pings the other servers. Compared for memory and CPU time only."""

    name = title = package = "monit"

    def version(self) -> str:
        return output(self.program, "--version").split("\n")[0].removeprefix("This is Monit version ")

    def argv(self, node: Node, join: list[str], drill: bool) -> list[str]:
        act = script(node.folder / "act", "exit 0")
        others = [i for i in range(1, node.wire.count + 1) if i != node.place]
        config = node.folder / "monitrc"
        config.write_text(
            "\n".join(
                [
                    "set daemon 10",
                    f"set idfile {node.folder}/id",
                    f"set statefile {node.folder}/state",
                    "check host web with address 127.0.0.1",
                    f'  if failed port 80 protocol http request / for 3 cycles then exec "{act}"',
                    *(
                        f"check host n{i} with address {node.wire.address(i)}\n"
                        f'  if failed ping for 2 cycles then exec "{act}"'
                        for i in others
                    ),
                ]
            )
            + "\n"
        )
        config.chmod(0o600)
        return [self.program, "-I", "-c", str(config), "-p", f"{node.folder}/pid"]


def debian(package: str) -> str:
    return output("dpkg-query", "--show", "--showformat=${Version}", package) or "unknown"


class Listener:
    """Reads what all nodes write, and when."""

    def __init__(self) -> None:
        self.selector = selectors.DefaultSelector()
        self.news = threading.Condition()
        threading.Thread(target=self._listen, daemon=True).start()

    def add(self, node: Node, process: subprocess.Popen[bytes]) -> None:
        assert process.stdout
        os.set_blocking(process.stdout.fileno(), False)
        self.selector.register(process.stdout, selectors.EVENT_READ, [node, process, b""])

    def wait(self, condition: Callable[[], bool], seconds: float) -> bool:
        """Returns whether the condition came true. It is checked after each log line."""
        with self.news:
            return self.news.wait_for(condition, seconds)

    def _listen(self) -> None:
        while True:
            for key, _ in self.selector.select(0.2):
                node, process, rest = key.data
                data = process.stdout.read(65536)
                if data is None:
                    continue
                now = time.monotonic()
                *lines, key.data[2] = (rest + data).split(b"\n")
                with self.news:
                    for line in lines:
                        node.heard(process, line.decode(errors="replace"), now)
                    self.news.notify_all()
                if not data:
                    self.selector.unregister(key.fileobj)
                    process.stdout.close()


class Node:
    """One running program. `view` has its members' current states, and `said` every (time, name, state) that it
    logged."""

    def __init__(
        self, kind: Kind, wire: Wire, place: int, folder: pathlib.Path, listener: Listener, drill: bool
    ) -> None:
        self.kind, self.wire, self.place, self.listener, self.drill = kind, wire, place, listener, drill
        self.name, self.address = f"n{place}", wire.address(place)
        self.folder = folder / f"{wire.number}-{place}"
        self.folder.mkdir()
        self.process: subprocess.Popen[bytes] | None = None
        self.commands: list[str] = []
        self.view: dict[str, str] = {}
        self.said: list[tuple[float, str, str]] = []
        self.log: list[str] = []

    def start(self, join: list[str]) -> None:
        self.commands = []
        argv = self.kind.argv(self, join, self.drill)
        with self.wire.within(self.place):
            self.view = {self.name: ALIVE}
            process = subprocess.Popen(
                argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, cwd=self.folder
            )
        self.process, self.pid, self.ready = process, process.pid, False
        self.listener.add(self, process)

    def heard(self, process: subprocess.Popen[bytes], line: str, now: float) -> None:
        self.log = [*self.log[-20:], line]
        if process is not self.process or not (said := self.kind.said(line)):
            return
        name, state = said
        if state == READY:
            self.ready = True
            assert process.stdin
            for command in self.commands:
                process.stdin.write(f"{command}\n".encode())
                process.stdin.flush()
        elif name != self.name:
            self.view[name] = state
            self.said.append((now, name, state))

    def has_ended(self) -> bool:
        return self.process is None or self.process.poll() is not None

    def alive(self) -> int:
        return list(self.view.values()).count(ALIVE)

    def said_since(self, since: float, state: str) -> list[tuple[float, str]]:
        return [(at, name) for at, name, what in self.said if at >= since and what == state]

    def runs(self) -> list[tuple[float, str, str]]:
        """Returns (time of day, handler, subject) for each run."""
        path = self.folder / "told"
        lines = path.read_text().splitlines() if path.exists() else []
        return [(float(at), handler, about) for at, handler, about in (f"{line} ".split(" ", 2) for line in lines)]

    def signal(self, number: int) -> None:
        os.kill(self.pid, number)

    def kill(self) -> None:
        if self.process:
            process, self.process = self.process, None
            process.kill()
            process.wait()
            assert process.stdin
            process.stdin.close()
