"""scripts/dev/bench --self-test: tests the log parsers, the statistics, the table, and the recording of figures."""

import contextlib
import fcntl
import io
import os
import pathlib
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from unittest import mock

import costs
import figures
import origin
import peak
import peers
import readme_costs
import record

problems: list[str] = []


def same(what: str, found: object, expected: object) -> None:
    if found != expected:
        problems.append(f"{what}: {found!r}, not {expected!r}")


def timed(samples: Sequence[float | None]) -> figures.Figure:
    figure = figures.of_samples(samples, 30)
    assert figure
    return figure


def logs() -> None:
    said = peers.Picored.said
    line = "2026-01-01T00:00:00.000Z"
    same(
        "started", said(f"{line} INFO event=started node=n1 addr=10.77.1.1:7946 apps=1: picored runs"), ("n1", "ready")
    )
    same("joined", said(f"{line} INFO event=node-joined node=n12 addr=10.77.1.2: n12 joined"), ("n12", "alive"))
    same("failed", said(f"{line} WARN event=node-failed node=n2 from=n3: n2 failed"), ("n2", "failed"))
    same("suspected", said(f"{line} INFO event=node-suspect node=n2 from=n3: suspected"), None)
    said = peers.Serf.said
    same("Serf, failed", said("2026/01/01 00:00:00 [INFO] serf: EventMemberFailed: n2 10.77.1.2"), ("n2", "failed"))
    same("Serf, joined", said("2026/01/01 00:00:00 [INFO] serf: EventMemberJoin: n2 10.77.1.2"), ("n2", "alive"))
    same("Serf, updated", said("2026/01/01 00:00:00 [INFO] serf: EventMemberUpdate: n2"), None)
    said = peers.Memberlist.said
    same("memberlist, failed", said('{"addr":"a","event":"leave","name":"n2","node":"n1","t":1}'), ("n2", "failed"))
    same("memberlist, else", said('{"event":"done","command":"join","node":"n1"}'), None)


def reckoning() -> None:
    same("percentile", [figures.percentile(list(range(1, 21)), p) for p in (50, 95, 100)], [10, 19, 20])
    same("of one", figures.percentile([7], 95), 7)
    times = timed([5.0, 7.0, None, 6.0, 4.0])
    same("never is more than any", (times["value"], times["p95"], times["repeats"]), (6.0, None, 5))
    same("mostly never", timed([5.0, None, None])["value"], None)
    same("no samples", figures.of_samples([]), None)
    same(
        "ratios", [figures.ratio(value, 4) for value in (5, 10, 100, 0)], [" · 1.25×", " · 2.5×", " · 25×", " · 0.00×"]
    )
    same("no ratio", [figures.ratio(5, 0), figures.ratio(None, 4), figures.ratio(5, None)], ["", "", ""])
    used = costs.Used
    before, after = [used(100, 10, 10, 5), used(0, 0, 0, 0)], [used(300, 40, 20, 65), used(100, 0, 0, 60)]
    same("rates", costs.rates(before, after, 30), (300.0, 225.0, 75.0, 2.0))
    same("perf", costs.counted_by_perf("20,,raw_syscalls:sys_enter,926372,100.00,,\n"), 20)
    same("perf without", costs.counted_by_perf("<not counted>,,raw_syscalls:sys_enter,0,100.00,,\n"), None)
    same("strace", costs.counted_by_strace("100.00    0.000465          11        40           total\n"), 40)
    same("strace, errors", costs.counted_by_strace("100.00    0.000465          11        40         3 total\n"), 40)


RESULT: figures.Comparison = {
    "kinds": ["picored", "serf"],
    "titles": {"picored": "picored", "serf": "Serf"},
    "figures": {
        "rss_kib": {"picored": figures.figure(880), "serf": figures.figure(22000)},
        "join_s": {"picored": timed([0.5, 0.25, 0.75]), "serf": timed([None, None])},
        "handler_sync_s": {"picored": timed([17])},
        "wrong_loss_10": {"picored": figures.figure(0), "serf": figures.figure(3)},
    },
}
TABLE = """\
| | picored | Serf |
| --- | ---: | ---: |
| Resident memory, KiB | 880 | 22,000 · 25× |
| All nodes see a new node, s | 0.500 (0.750) | > 30 |
| kill -9: sync handler has run, s | 17.00 (17.00) | - |
| False failures at 10 % packet loss | 0 | 3 |"""


def tables() -> None:
    same("table", figures.table(RESULT), TABLE)
    text = f"before\n{figures.BEGIN}\n{TABLE}\n{figures.END}\nafter"
    same("check", figures.check(text), [])
    for what, changed in {
        "another ratio": text.replace("25×", "26×"),
        "another row": text.replace("Resident memory, KiB", "Resident memory, MiB"),
        "another order": text.replace("| Resident memory, KiB | 880 | 22,000 · 25× |\n", "").replace(
            "| 0 | 3 |", "| 0 | 3 |\n| Resident memory, KiB | 880 | 22,000 · 25× |"
        ),
        "another first": text.replace("| picored | Serf |", "| Serf | picored |"),
        "a cell less": text.replace(" | > 30 |", " |"),
        "no markers": TABLE,
    }.items():
        if not figures.check(changed):
            problems.append(f"a table with {what} passes")


def targets() -> None:
    def verdicts(cpu: float, kib: int) -> list[bool]:
        found = {"picored": {"cpu": cpu, "between": kib}, "memberlist": {"cpu": 100.0}}
        return ["MISSED" not in line for line in readme_costs.targets(found).splitlines()]

    same("at the limits", verdicts(85.0, 4882), [True, True])
    same("too much CPU time", verdicts(85.1, 4882), [False, True])
    same("too much memory", verdicts(85.0, 4883), [True, False])


def ended_children() -> None:
    """Two children end after they were listed, and only one of them is reaped."""
    with subprocess.Popen(["true"]) as reaped, subprocess.Popen(["true"]) as zombie:
        reaped.wait()
        os.waitid(os.P_PID, zombie.pid, os.WEXITED | os.WNOWAIT)
        with mock.patch.object(costs, "family", lambda pid: [reaped.pid, zombie.pid, pid]):
            for read in (costs.memory, costs.used):
                same(f"{read.__name__} beside ended children", read(os.getpid())[0] > 0, True)
                with contextlib.suppress(FileNotFoundError):
                    problems.append(f"{read.__name__} of an ended process is {read(reaped.pid)}")


def peaks() -> None:
    """A child holds 50 MB for a moment, and gives them back before it ends."""
    # Other users may trace only their descendants.
    if os.geteuid() != 0:
        return
    script = 'echo; read -r _; "$0" -c "len(b\'x\' * 50_000_000)"; echo; read -r _'
    with subprocess.Popen(["sh", "-c", script, sys.executable], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as shell:
        assert shell.stdin and shell.stdout
        shell.stdout.readline()
        watch = peak.Watch([shell.pid])
        os.write(shell.stdin.fileno(), b"\n")
        shell.stdout.readline()
        (found,) = watch.end()
    same(f"the peak in {found} is the child's and the shell's", 50_000 < found["between"] < 90_000, True)
    same("the sum has both", found["between"] > found["writer"], True)
    commands = ["picored\0__exec\0--check\0--\0x\0", "picored\0__exec\0--\0x\0", "picored\0__store\0log\0"]
    same("roles", [peak.role(command) for command in commands], ["check", "handler", "writer"])


def recording() -> None:
    form = "<!-- a -->\n{}\n<!-- /a -->\ntext\n<!-- b -->\n{}\n<!-- /b -->\n"
    idle = mock.patch.object(record, "busy_cores", return_value=0.0)
    with tempfile.TemporaryDirectory() as folder, contextlib.redirect_stderr(io.StringIO()), idle:
        page = pathlib.Path(folder, "tests/FIGURES.md")
        page.parent.mkdir()
        page.write_text(form.format("old figures", 0))
        record.put(record.page(f"{folder}/README.md"), "a", "0")
        same("README.md stands for the page", page.read_text(), form.format(0, 0))
        record.put(page, "a", "1", complete=False)
        same("an incomplete run changes nothing", page.read_text(), form.format(0, 0))

        other = pathlib.Path(folder, "other.md")
        record.put(other, "c", "1")
        same("a new block is added", other.read_text(), "\n<!-- c -->\n1\n<!-- /c -->\n")
        other.write_text("<!-- c -->\ntext\n")
        with contextlib.suppress(SystemExit):
            record.put(other, "c", "1")
            problems.append("a block without an end is accepted")
        same("a refused write changes nothing", other.read_text(), "<!-- c -->\ntext\n")

        def try_to_lock(_old: str) -> str:
            with page.open() as reader, contextlib.suppress(BlockingIOError):
                fcntl.flock(reader, fcntl.LOCK_SH | fcntl.LOCK_NB)
                return "unlocked"
            return "locked"

        record.update(page, "b", try_to_lock)
        same("a writer locks others out", page.read_text(), form.format(0, "locked"))


def busy_machine() -> None:
    old = "<!-- a -->\nold figures\n<!-- /a -->\n"
    short_samples = mock.patch.object(record, "SAMPLE_SECS", 0.3)
    spin = ["timeout", "60", "sh", "-c", "echo; while :; do :; done"]
    with tempfile.TemporaryDirectory() as folder, short_samples, subprocess.Popen(spin, stdout=subprocess.PIPE) as load:
        assert load.stdout
        load.stdout.readline()
        page = pathlib.Path(folder, "FIGURES.md")
        page.write_text(old)
        try:
            record.put(page, "a", "new figures")
            problems.append("recording goes on, although the machine is busy")
        except SystemExit as stop:
            same("the refusal says why", "busy" in str(stop), True)
        finally:
            load.terminate()
        same("a busy machine records nothing", page.read_text(), old)

    for script in (origin.ROOT / "scripts/dev").iterdir():
        text = script.read_text() if script.is_file() else ""
        if "\nimport record\n" in text and "record.require_idle(" not in text:
            problems.append(f"{script.name} does not call record.require_idle before it measures")


def run(paths: list[str]) -> None:
    for part in (logs, reckoning, tables, targets, ended_children, peaks, recording, busy_machine):
        part()
    for path in paths:
        problems.extend(f"{path}: {why}" for why in figures.check(record.locate(path).read_text()))
    if problems:
        sys.exit("\n".join(f"bench: {problem}" for problem in problems))
