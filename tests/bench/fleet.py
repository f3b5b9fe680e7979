"""The clusters of scripts/dev/many: any number of sites on any number of servers, from one file with `nodes`."""

import collections
import contextlib
import json
import pathlib
import statistics
import subprocess
import threading
import time
from collections.abc import Callable, Mapping

import costs
import services
import sites
import wire
from sites import Trouble

PUBLISHED = 3
# The default interval. Push/pulls are regular after the first one, so all small clusters make equally many while idle.
PUSH_PULL_SECS = 60
IDLE_SECS = 2 * PUSH_PULL_SECS
# The cost of a failover is counted for this long from the death.
FAILOVER_SECS = 40
# The start is over when no server has logged anything for this long.
REST_SECS = 10
WAIT_SECS_MAX = 180

# Per node, by the keys of the table's rows.
Figures = dict[str, float]


class Picored(sites.Picored):
    """Gives each of the DNS names its own app, check and handler."""

    def __init__(self, world: sites.World, names: list[str], app: Mapping[str, object]) -> None:
        super().__init__(world.program, {}, app)
        self.world, self.names = world, {name.partition(".")[0]: name for name in names}

    def shared(self, join: list[str]) -> dict[str, object]:
        names = self.names.items()
        return {
            "nodes": {f"n{i}": {"publish": [address]} for i, address in enumerate(join, 1)},
            "apps": {app: dict(self.app, checks=[{"http": "http://127.0.0.1/", "host": name}]) for app, name in names},
            "handlers": {f"dns-{app}": dict(self.world.handler_for(name), apps=[app]) for app, name in names},
        }


class Fleet(sites.Cluster):
    """`records` has the addresses of each name. `left` has every address that has ever left a name."""

    network = wire.WideWire
    # One failover at a time, because the handlers of all clusters share this machine's cores.
    failing = threading.Lock()

    def __init__(self, world: sites.World, label: str, site_count: int, size: int, logs: pathlib.Path) -> None:
        self.label = label
        self.records: dict[str, set[str]] = {
            f"customer-{i:02}.{label}.{services.ZONE}": set() for i in range(site_count)
        }
        self.left: set[str] = set()
        self.logged_at = time.monotonic()
        app = {"publish_max": PUBLISHED} if size > PUBLISHED else {}
        super().__init__(world, label, size, app, False, logs / f"{label}.log")
        self.chain = f"bridge many b{self.wire.number}"
        nft(
            f"add table bridge many; add chain {self.chain} {{ type filter hook forward priority 0; }};"
            f'add rule {self.chain} iifname "v{self.wire.number}-*" ether type ip counter'
        )

    def _kind(self, app: Mapping[str, object]) -> Picored:
        return Picored(self.world, list(self.records), app)

    def _watch_dns(self) -> None:
        """Asks for all names only when the zone's serial has changed."""
        known = None
        while not self.closed:
            if (serial := sites.look_up(services.ZONE, sites.TYPE_SOA)) != known:
                known = serial
                for name, old in self.records.items():
                    if (new := sites.resolve(name)) is None:
                        known = None
                    elif new != old:
                        self.left |= old - new
                        self.records[name] = new
                        self.log("DNS", f"{name} {' '.join(sorted(new))}")
            time.sleep(sites.POLL)

    def log(self, source: str, text: str) -> float:
        self.logged_at = super().log(source, text)
        return self.logged_at

    def settle(self) -> None:
        time.sleep(PUSH_PULL_SECS)
        self._expect("all names are complete", lambda: all(len(it) == PUBLISHED for it in self.records.values()))
        self._expect("the logs are quiet", lambda: time.monotonic() > self.logged_at + REST_SECS)
        self._expect("all know each other", lambda: all(map(self._sees_all, self.servers)))
        self.left.clear()

    def idle(self) -> Figures:
        """CPU time is per minute, and traffic per second."""
        before = self._counters()
        time.sleep(IDLE_SECS)
        used = self._since(before)
        rates = {"cpu": (used["daemon"] + used["children"]) * 60 / IDLE_SECS, "sent": used["sent"] / IDLE_SECS}
        return {f"idle_{key}": value for key, value in (rates | self._memory()).items()}

    def failover(self, victim: int) -> Figures:
        address = self.wire.address(victim)
        with self.failing:
            began = self.power_off(victim)
            before = self._counters()
            self._expect(f"n{victim} leaves a name", lambda: address in self.left)
            first = time.monotonic() - began
            self._expect(f"n{victim} leaves all names", lambda: victim not in self.published())
            last = time.monotonic() - began
        time.sleep(max(0, began + FAILOVER_SECS - time.monotonic()))
        used = self._since(before)
        living = {node.address for node in self.picored.values() if node.process}
        if wrong := self.left & living:
            raise Trouble(f"{self.label}: healthy addresses were removed: {' '.join(sorted(wrong))}")
        for name, addresses in self.records.items():
            if addresses - living or len(addresses) != min(PUBLISHED, len(living)):
                raise Trouble(f"{self.label}: after the death of n{victim}, {name} has {sorted(addresses)}")
        return used | self._memory() | {"first": first, "last": last, "sent": used["sent"] / 1000}

    def published(self) -> list[int]:
        """The servers that are in any name."""
        addresses = set().union(*self.records.values())
        return [i for i, node in self.picored.items() if node.address in addresses]

    def victims(self) -> list[int]:
        """The published servers. The one that runs the most handlers comes first."""
        text = self.ask(self.published()[0], "status", "-v", "--json")
        try:
            runs = collections.Counter(handler["runner"] for handler in json.loads(text)["handlers"])
        except (ValueError, LookupError) as error:
            raise Trouble(f"{self.label}: picored status names no runners: {text[:200]}") from error
        return sorted(self.published(), key=lambda i: -runs[f"n{i}"])

    def _sees_all(self, i: int) -> bool:
        """Asks the daemon, because it drops log lines when the start of hundreds of nodes delays their reader."""
        with contextlib.suppress(ValueError, LookupError):
            return int(json.loads(self.ask(i, "status", "--json"))["members"]["alive"]) == len(self.servers)
        return False

    def _expect(self, what: str, condition: Callable[[], bool]) -> None:
        end = time.monotonic() + WAIT_SECS_MAX
        while not condition():
            self.check_running()
            if time.monotonic() > end:
                raise Trouble(f"{self.label}: not within {WAIT_SECS_MAX} s: {what}")
            time.sleep(sites.POLL)

    def _pids(self) -> list[int]:
        self.check_running()
        return [node.pid for node in self.picored.values() if node.process]

    def _counters(self) -> Figures:
        pids = self._pids()
        return {
            "daemon": statistics.mean(map(costs.own_cpu_ms, pids)),
            "children": statistics.mean(map(costs.children_cpu_ms, pids)),
            "sent": int(nft(f"list chain {self.chain}").partition(" bytes ")[2].split()[0]) / len(pids),
        }

    def _since(self, before: Figures) -> Figures:
        return {key: value - before[key] for key, value in self._counters().items()}

    def _memory(self) -> Figures:
        found = [costs.own_memory(pid) for pid in self._pids()]
        return {
            "resident": max(one["Rss"] for one in found),
            "anonymous": statistics.mean(one["Anonymous"] for one in found),
        }


def nft(command: str) -> str:
    return subprocess.run(["nft", command], stdout=subprocess.PIPE, text=True, check=True).stdout
