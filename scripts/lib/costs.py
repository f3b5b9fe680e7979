"""Reads the kernel's counters for a process: memory, CPU time, wake-ups and system calls."""

import collections
import os
import pathlib
import re
import subprocess
from collections.abc import Sequence
from typing import NamedTuple

TICKS = os.sysconf("SC_CLK_TCK")


class Used(NamedTuple):
    cpu_ms: float
    user_ms: float
    system_ms: float
    woken: float


def stat(pid: int | str) -> list[str]:
    """Returns the fields of /proc/PID/stat after the name, which may contain any character."""
    return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()


def family(pid: int) -> list[int]:
    """The process and its descendants."""
    parents = collections.defaultdict(list)
    for entry in filter(str.isdigit, os.listdir("/proc")):
        try:
            parents[int(stat(entry)[1])].append(int(entry))
        except (FileNotFoundError, ProcessLookupError):
            pass
    found = [pid]
    for one in found:
        found.extend(parents[one])
    return found


def memory(pid: int) -> tuple[int, int, int]:
    """Returns (resident, proportional, anonymous) memory in KiB for a process and its descendants."""
    sums: collections.Counter[str] = collections.Counter()
    for one in family(pid):
        for line in pathlib.Path(f"/proc/{one}/smaps_rollup").read_text().splitlines()[1:]:
            sums[line.split(":")[0]] += int(line.split()[1])
    return sums["Rss"], sums["Pss"], sums["Anonymous"]


def used(pid: int) -> Used:
    """Returns the usage of a process and its descendants, including those that exited. The total is exact, but the
    kernel samples the split into user and system time."""
    cpu = user = system = woken = 0.0
    for one in family(pid):
        fields = stat(one)
        user += int(fields[11]) + int(fields[13])
        system += int(fields[12]) + int(fields[14])
        cpu += (int(fields[13]) + int(fields[14])) * 1000 / TICKS
        for task in pathlib.Path(f"/proc/{one}/task").iterdir():
            cpu += int((task / "schedstat").read_text().split()[0]) / 1e6
            text = (task / "status").read_text()
            woken += int(re.findall(r"^voluntary_ctxt_switches:\s*(\d+)", text, re.MULTILINE)[0])
    return Used(cpu, user * 1000 / TICKS, system * 1000 / TICKS, woken)


def rates(before: Sequence[Used], after: Sequence[Used], seconds: float) -> tuple[float, float, float, float]:
    """Returns (total, user and system ms a minute, wake-ups a second) per process."""
    total = [sum(used[i] for used in after) - sum(used[i] for used in before) for i in range(4)]
    cpu, user, system, woken = (figure / len(after) / seconds for figure in total)
    share = user / (user + system) if user + system else 0.5
    return cpu * 60, cpu * 60 * share, cpu * 60 * (1 - share), woken


def calls(pids: Sequence[int], seconds: float) -> tuple[float | None, str]:
    """Returns (system calls a second per process, the tool used), or (None, the missing tool)."""
    listed = ",".join(map(str, pids))
    for program, count in (("perf", perf), ("strace", strace)):
        try:
            if (number := count(listed, seconds)) is not None:
                return number / seconds / len(pids), program
        except FileNotFoundError:
            pass
    return None, "needs perf or strace"


def perf(pids: str, seconds: float) -> int | None:
    done = subprocess.run(
        ["perf", "stat", "-x,", "-e", "raw_syscalls:sys_enter", "-p", pids, "--", "sleep", str(seconds)],
        capture_output=True,
        text=True,
    )
    return counted_by_perf(done.stderr)


def counted_by_perf(said: str) -> int | None:
    found = re.search(r"^(\d+),[^,]*,raw_syscalls:sys_enter", said, re.MULTILINE)
    return int(found.group(1)) if found else None


def strace(pids: str, seconds: float) -> int | None:
    """Tracing slows the process down, but does not change its system calls."""
    done = subprocess.run(
        ["timeout", "--signal=INT", str(seconds), "strace", "-f", "-c", "-p", pids], capture_output=True, text=True
    )
    return counted_by_strace(done.stderr)


def counted_by_strace(said: str) -> int | None:
    found = re.search(r"^100\.00\s+[\d.]+\s+(?:\d+\s+)?(\d+)\s+(?:\d+\s+)?total$", said, re.MULTILINE)
    return int(found.group(1)) if found else None
