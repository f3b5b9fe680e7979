"""Configures the demo's picored nodes and reads the JSON that their commands print."""

import json
import pathlib
import queue
import subprocess
import threading
from collections.abc import Iterator, Mapping
from typing import IO

from places import Place

# For each node: its member state, and the state of its app "web".
Members = dict[str, tuple[str, str]]


def configuration(node: str, place: Place, files: pathlib.Path, handler: Mapping[str, object]) -> dict[str, object]:
    """Returns a configuration that is fast enough to watch: a check every second, and memberlist's timing for local
    networks."""
    address, port = place.addresses[node], place.gossip_port
    others = [name for name in ("fra1", "par1", "nyc1") if name != node]
    return {
        "node": node,
        "bind": f"{address}:{port}",
        "advertise": f"{address}:{port}",
        "join": [f"{place.addresses[other]}:{port}" for other in others],
        "keys_file": f"{files}/picored.keys",
        "profile": "local",
        "apps": {
            "web": {
                "interval": "1s",
                "timeout": "1s",
                "rise": 2,
                "fall": 3,
                "grace": "2s",
                "hold_up": "2s",
                "checks": [{"http": f"http://{address}:{place.web_port}/health", "body_contains": "OK"}],
                "min_up": 1,
                "all_down": "keep",
            }
        },
        "handlers": {"dns": dict(handler, mode="sync", apps=["web"], timeout="20s", debounce="3s", min_interval="1s")},
        "safety": {"settle": "3s", "node_down_after": "1s", "half_delay": "3s"},
        "state": f"{files}/{node}/state.json",
        "control": f"{files}/{node}/picored.sock",
        "log": {"level": "info"},
    }


class Daemon:
    """One node's picored, asked through its own command line."""

    def __init__(self, program: str, config: str) -> None:
        self.program, self.config = program, config

    def argv(self, *words: str) -> list[str]:
        return [self.program, "-c", self.config, *words]

    def ask(self, *words: str) -> tuple[int, str]:
        """Returns (exit code, output). A timeout counts as a failure."""
        try:
            done = subprocess.run(self.argv(*words), capture_output=True, text=True, timeout=5)
        except subprocess.TimeoutExpired:
            return 124, f"picored {' '.join(words)}: no answer within 5 s"
        return done.returncode, done.stdout + done.stderr

    def members(self) -> Members:
        """{node: (member state, state of the app "web")}, empty if there is no answer."""
        code, text = self.ask("members", "--json")
        try:
            members = json.loads(text)["members"] if code == 0 else []
            return {member["name"]: (member["state"], app_state(member["apps"])) for member in members}
        except (ValueError, KeyError, TypeError):
            return {}


def app_state(apps: list[dict[str, str]]) -> str:
    """The state of the app "web" among a member's apps, or `none`."""
    return next((app["state"] for app in apps if app["name"] == "web"), "none")


# Every node raises these events at about the same time, so only the first is shown.
OWN_BUSINESS = {"config", "started", "settled", "join", "join-failed", "publish", "guard-over"}


class Events:
    """Follows `picored events -f --json` of any number of nodes."""

    def __init__(self) -> None:
        self.queue: queue.SimpleQueue[tuple[str, str]] = queue.SimpleQueue()
        self.seen: set[tuple[object, ...]] = set()
        self.followers: list[subprocess.Popen[str]] = []
        self.step = 0
        self.running: set[str] = set()  # nodes whose handler runs

    def follow(self, node: str, argv: list[str]) -> None:
        process = subprocess.Popen(
            argv, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True, start_new_session=True
        )
        self.followers.append(process)
        threading.Thread(target=self._read, args=(node, process.stdout), daemon=True).start()

    def _read(self, node: str, output: IO[str]) -> None:
        for line in output:
            self.queue.put((node, line))

    def new(self) -> Iterator[tuple[str, str]]:
        """Yields (node, text) for new events. A member or app event is shown once, from its subject or from fra1.
        Of the other events, only safety holds and the runner's actions are shown."""
        while not self.queue.empty():
            sayer, line = self.queue.get()
            try:
                event = json.loads(line)
            except ValueError:
                continue
            name, about, app = (event.get(key) or "" for key in ("event", "node", "app"))
            if name == "handler-started":
                self.running.add(sayer)
            elif name in ("handler-done", "handler-failed", "handler-timeout"):
                self.running.discard(sayer)
            shared = name.startswith(("app-", "node-"))
            if (
                name in OWN_BUSINESS
                or (shared and sayer not in (about, "fra1"))
                or (name in ("guard", "site-state") and sayer != "fra1")
            ):
                continue
            key = (self.step, name, about, app) if shared else (sayer, line)
            if key in self.seen:
                continue
            self.seen.add(key)
            yield sayer, event.get("message", name)

    def close(self) -> None:
        for process in self.followers:
            process.kill()
            process.wait()
