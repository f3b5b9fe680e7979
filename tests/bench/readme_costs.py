"""The last part of scripts/dev/bench: what picored costs as the README sets it up, beside memberlist and Serf.

All clusters run at once. Their CPU time is counted first, and then picored's memory is watched.
"""

import contextlib
import pathlib
import re
import shutil
import time
from collections.abc import Callable, Mapping, Sequence

import costs
import origin
import peak
import peers
import record
import services
import wire
from readme_servers import BUNDLE, Pair, Site, Trio, TrioWithScript

NAME, BLOCK = "readme", "as the README sets it up"
PEAK_BYTES_MAX = 5_000_000
# Of memberlist's CPU time.
CPU_SHARE_MAX = 0.85
# The DNS handler and the tests of the hand-over run once in this time.
IDLE_SECS = 600
PEERS = 3
# Two checks on each server fall into this time.
WATCH_SECS = 21
# The first checks and the safety rules take about half a minute.
START_SECS_MAX = 90
# The handlers' daily dry runs first come within 15 s of the start. They and the gossip about the start must be over.
REST_SECS = 25
TITLES = {
    "picored": "The README's pair",
    "trio": "Three servers with `nsupdate`",
    "script": "The same with `checks/https`",
    "memberlist": "memberlist",
    "serf": "Serf",
}
SITES: dict[str, type[Site]] = {"picored": Pair, "trio": Trio, "script": TrioWithScript}
# (key, label, decimal places), in table order.
ROWS = [
    ("cpu", "**CPU time, ms per minute**", 1),
    ("cpu_daemon", "of that, the daemon", 1),
    ("cpu_children", "of that, checks, handlers and other children", 1),
    ("cpu_cron", "of that, the cron line", 1),
    ("between", "**Peak resident memory between runs of handlers, KiB**", 0),
    ("between_each", "the same, if a page that they share counts once for each process", 0),
    ("daemon", "the daemon at its own peak", 0),
    ("check", "a check at its own peak", 0),
    ("writer", "the writers of log and state at their own peak", 0),
    ("during", "Peak resident memory while the DNS handler runs, KiB", 0),
    ("cpu_handler", "CPU time of one run of the DNS handler, ms", 0),
]
# The settings that picored and memberlist have in common.
TIMING = [
    "probe_interval",
    "probe_timeout",
    "gossip_interval",
    "gossip_nodes",
    "push_pull_interval",
    "suspicion_mult",
    "indirect_checks",
]

# By column, then by row.
Figures = dict[str, dict[str, float]]


class TimedMemberlist(peers.Memberlist):
    source, built = "tests/bench/timed-memberlist.go", "timed-memberlist"
    timing: Sequence[str] = ()

    def argv(self, node: peers.Node, join: list[str], drill: bool) -> list[str]:
        return [self.program, f"-name={node.name}", f"-bind={node.address}", f"-key={peers.KEY}", *self.timing, *join]


class WanSerf(peers.Serf):
    """Serf has no settings for its timing. This profile is the nearest to picored's, and a little slower."""

    profile = "wan"


def missing(picored: peers.Picored) -> list[str]:
    programs = ("nginx", "cron", "named", "nsupdate", "dig", "openssl", "curl", "nsenter")
    files = [BUNDLE, pathlib.Path(picored.program or "picored")]
    absent = [program for program in programs if not shutil.which(program, path=services.PATH)]
    return absent + [str(file) for file in files if not file.exists()]


def expect(what: str, condition: Callable[[], bool]) -> None:
    end = time.monotonic() + START_SECS_MAX
    while not condition():
        if time.monotonic() > end:
            raise TimeoutError(f"not within {START_SECS_MAX} s: {what}")
        time.sleep(0.25)


def start_peers(
    kind: peers.Kind, net: wire.Wire, folder: pathlib.Path, group: costs.Group, listener: peers.Listener
) -> list[peers.Node]:
    nodes = [peers.Node(kind, net, i, folder, listener, drill=False) for i in net.spaces]
    for node in nodes:
        node.start([nodes[0].address] if node.place > 1 else [])
        group.add(node.pid)
        # Serf says that it starts before it listens.
        if not net.reaches(1, node.place, peers.PORT):
            raise TimeoutError(f"{kind.title} does not start: {' / '.join(node.log[-3:])}")
    expect(f"{kind.title}: they know each other", lambda: all(node.alive() == PEERS for node in nodes))
    return nodes


def idle(sites: Mapping[str, Site], groups: Mapping[str, costs.Group], seconds: float) -> Figures:
    """Counts the CPU time per node and minute. The cron line, which runs once a minute, is counted afterwards."""
    daemons = {name: site.daemons() for name, site in sites.items()}

    def counters() -> Figures:
        found = {name: {"cpu": group.cpu_ms()} for name, group in groups.items()}
        for name, pids in daemons.items():
            found[name]["cpu_daemon"] = sum(map(costs.own_cpu_ms, pids))
        return found

    before, began = counters(), time.monotonic()
    time.sleep(seconds)
    after, minutes = counters(), (time.monotonic() - began) / 60
    sizes = {name: sites[name].size if name in sites else PEERS for name in groups}
    return {
        name: {key: (value - before[name][key]) / minutes / sizes[name] for key, value in now.items()}
        for name, now in after.items()
    }


def sync(site: Site) -> None:
    """Has the DNS handler compare the records, as it does at every `resync`."""
    runs = site.handler_runs()
    site.servers[0].run("picored", "sync")
    expect("the DNS handler runs again", lambda: site.handler_runs() > runs)


def cpu_of(site: Site, action: Callable[[Site], None]) -> float:
    """Returns the children's CPU time for an action. It takes the median of three, as a check may fall into one."""
    samples, daemons = [], site.daemons()
    for _ in range(3):
        before = site.group.cpu_ms() - sum(map(costs.own_cpu_ms, daemons))
        action(site)
        samples.append(site.group.cpu_ms() - sum(map(costs.own_cpu_ms, daemons)) - before)
    return sorted(samples)[1]


def add_single_runs(own: dict[str, float], site: Site) -> None:
    own["cpu_children"] = own["cpu"] - own["cpu_daemon"]
    own["cpu_cron"] = cpu_of(site, Site.cron) / site.size
    own["cpu"] += own["cpu_cron"]
    own["cpu_handler"] = cpu_of(site, sync)


def add_peaks(figures: Figures, sites: Mapping[str, Site]) -> None:
    """Each figure is that of the server where it is highest."""
    watches = {name: peak.Watch(site.daemons()) for name, site in sites.items()}
    end = time.monotonic() + WATCH_SECS
    for site in sites.values():
        sync(site)
    time.sleep(max(0, end - time.monotonic()))
    for name, watch in watches.items():
        peaks = watch.end()
        for key in ("between", "between_each", "daemon", "check", "writer", "during"):
            figures[name][key] = max(each.get(key, 0) for each in peaks)
            if not figures[name][key]:
                raise OSError(f'{TITLES[name]}: no memory was seen for "{key}"')


def measure(folder: pathlib.Path, listener: peers.Listener, seconds: float) -> tuple[Figures, list[str]]:
    """Returns the figures and the versions of the other programs. Raises OSError if it cannot measure."""
    picored, memberlist = peers.Picored(origin.ROOT), TimedMemberlist(origin.ROOT)
    if absent := missing(picored):
        raise OSError(f"it needs {', '.join(absent)}")
    kinds = [kind for kind in (memberlist, WanSerf(origin.ROOT)) if not kind.missing()]
    with contextlib.ExitStack() as stack:
        groups, sites, nodes = {}, {}, {}
        for name in [*SITES, *(kind.name for kind in kinds)]:
            (folder / name).mkdir(parents=True)
            groups[name] = stack.enter_context(contextlib.closing(costs.Group(folder / name / "cgroup")))
        for number, (name, kind_of_site) in enumerate(SITES.items(), 21):
            sites[name] = kind_of_site(folder / name, number, picored.program, groups[name])
            stack.callback(sites[name].close)
            sites[name].cron()
        settings = sites["picored"].settings()
        memberlist.timing = [f"-{key}={settings[key]}" for key in TIMING]
        for number, kind in enumerate(kinds, 21 + len(SITES)):
            net = stack.enter_context(contextlib.closing(wire.Wire(number, PEERS)))
            nodes[kind.name] = start_peers(kind, net, folder / kind.name, groups[kind.name], listener)

        expect("all servers are in DNS", lambda: all(site.is_healthy() for site in sites.values()))
        pair = sites["picored"]
        assert isinstance(pair, Pair)
        pair.turn_hand_over_on()
        expect("the hand-over is on", pair.hands_over)
        time.sleep(REST_SECS)
        logs = [[server.logged() for server in site.servers] for site in sites.values()]
        figures = idle(sites, groups, seconds)
        for site, old in zip(sites.values(), logs, strict=True):
            new = "".join(server.logged()[len(text) :] for server, text in zip(site.servers, old, strict=True))
            if found := re.search(r".* (WARN|ERROR) .*", new):
                raise OSError(f"picored was not idle: {found[0]}")
        for name, cluster in nodes.items():
            if any(node.has_ended() or node.alive() < PEERS for node in cluster):
                raise OSError(f"a node of {TITLES[name]} has failed")
            figures[name]["between"] = max(costs.peak_kib(node.pid) for node in cluster)
        for name, site in sites.items():
            add_single_runs(figures[name], site)
        add_peaks(figures, sites)
    return figures, [f"{kind.title} {kind.version()}" for kind in kinds]


def table(figures: Figures) -> str:
    rows = [
        [label, *(f"{column[key]:,.{digits}f}" if key in column else "-" for column in figures.values())]
        for key, label, digits in ROWS
    ]
    return record.table(["One node", *(TITLES[name] for name in figures)], rows)


def targets(figures: Figures) -> str:
    cpu, peak_bytes = figures["picored"]["cpu"], figures["picored"]["between"] * 1024
    peer_cpu = figures.get("memberlist", {}).get("cpu")

    def verdict(met: bool) -> str:
        return "met" if met else "MISSED"

    about_cpu = "not known"
    if peer_cpu is not None:
        about_cpu = f"{verdict(cpu <= CPU_SHARE_MAX * peer_cpu)}, {cpu / peer_cpu:.2f} times"
    return (
        f"- Target for the pair, at most {CPU_SHARE_MAX} of memberlist's CPU time: {about_cpu}.\n"
        f"- Target for the pair, at most {PEAK_BYTES_MAX / 1e6:.0f} MB between runs of handlers: "
        f"{verdict(peak_bytes <= PEAK_BYTES_MAX)}, {peak_bytes / 1e6:.2f} MB."
    )


def section(figures: Figures, versions: Sequence[str]) -> str:
    about = f"Measured with `make bench KINDS={NAME}`. {origin.line()} Versions: {'; '.join(versions)}."
    return f"{record.paragraph(about)}{table(figures)}\n\n{targets(figures)}"
