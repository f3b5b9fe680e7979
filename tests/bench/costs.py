"""Reads the kernel's counters for a process: memory, CPU time, wake-ups and system calls."""

import collections
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import time
from collections.abc import Sequence
from typing import NamedTuple

TICKS = os.sysconf("SC_CLK_TCK")
# What /proc raises for a process or thread that has ended.
ENDED = (FileNotFoundError, ProcessLookupError)


class Used(NamedTuple):
    cpu_ms: float
    user_ms: float
    system_ms: float
    woken: float


class Group:
    """A control group. It counts the CPU time of its processes in microseconds, including those that have ended.
    /proc counts ended children only in steps of 10 ms."""

    def __init__(self, mount_point: pathlib.Path) -> None:
        mount_point.mkdir()
        if subprocess.run(["mount", "-t", "cgroup2", "none", mount_point]).returncode != 0:
            raise OSError("cannot mount the control groups")
        parent = mount_point / pathlib.Path("/proc/self/cgroup").read_text().rpartition("0::/")[2].strip()
        # A benchmark that was killed leaves its groups behind, empty.
        for old in parent.glob("picored-bench-*"):
            with contextlib.suppress(OSError):
                if time.time() - old.stat().st_mtime > 600:
                    old.rmdir()
        self.path = pathlib.Path(tempfile.mkdtemp(prefix="picored-bench-", dir=parent))
        self.members = self.path / "cgroup.procs"

    def add(self, pid: int) -> None:
        self.members.write_text(str(pid))

    def pids(self) -> list[int]:
        # A process of another PID namespace would be listed as 0.
        return [int(word) for word in self.members.read_text().split() if word != "0"]

    def cpu_ms(self) -> float:
        return int((self.path / "cpu.stat").read_text().partition("usage_usec")[2].split()[0]) / 1000

    def close(self) -> None:
        """Kills the processes and removes the group."""
        while pids := self.pids():
            for pid in pids:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            time.sleep(0.05)
        with contextlib.suppress(OSError):
            self.path.rmdir()


def own_cpu_ms(pid: int) -> float:
    """The CPU time of a process with one thread, without its children."""
    return int(pathlib.Path(f"/proc/{pid}/schedstat").read_text().split()[0]) / 1e6


def children_cpu_ms(pid: int) -> float:
    """The CPU time of the children that have ended, in steps of 10 ms."""
    return sum(map(int, stat(pid)[13:15])) * 1000 / TICKS


def own_memory(pid: int) -> dict[str, int]:
    """The kinds of memory of one process in KiB, such as Rss and Anonymous."""
    lines = pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()[1:]
    return {line.split(":")[0]: int(line.split()[1]) for line in lines}


def peak_kib(pid: int) -> int:
    """The most resident memory that one process has had."""
    return int(pathlib.Path(f"/proc/{pid}/status").read_text().partition("VmHWM:")[2].split()[0])


def stat(pid: int | str) -> list[str]:
    """Returns the fields of /proc/PID/stat after the name, which may contain any character."""
    return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()


def family(pid: int) -> list[int]:
    """The process and its descendants."""
    parents = collections.defaultdict(list)
    for entry in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(*ENDED):
            parents[int(stat(entry)[1])].append(int(entry))
    found = [pid]
    for one in found:
        found.extend(parents[one])
    return found


def skip_if_ended(one: int, measured: int) -> contextlib.AbstractContextManager[None]:
    """Children and threads may end while they are read. The end of the measured process stays an error."""
    return contextlib.nullcontext() if one == measured else contextlib.suppress(*ENDED)


def memory(pid: int) -> tuple[int, int, int]:
    """Returns (resident, proportional, anonymous) memory in KiB for a process and its descendants."""
    sums: collections.Counter[str] = collections.Counter()
    for one in family(pid):
        with skip_if_ended(one, pid):
            sums.update(own_memory(one))
    return sums["Rss"], sums["Pss"], sums["Anonymous"]


def used(pid: int) -> Used:
    """Returns the usage of a process and its descendants, including those that exited. The total is exact, but the
    kernel samples the split into user and system time."""
    cpu = user = system = woken = 0.0
    for one in family(pid):
        with skip_if_ended(one, pid):
            fields = stat(one)
            user += int(fields[11]) + int(fields[13])
            system += int(fields[12]) + int(fields[14])
            cpu += (int(fields[13]) + int(fields[14])) * 1000 / TICKS
            for task in pathlib.Path(f"/proc/{one}/task").iterdir():
                with skip_if_ended(int(task.name), pid):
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
