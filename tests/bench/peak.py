"""Finds the peak of the resident memory of a daemon and its descendants, however short-lived they are.

  python3 peak.py PID...    prints an empty line once it watches; at SIGTERM it prints the peaks of each PID as JSON

Sampling would miss a process that lives for 5 ms. A process gives memory back only by a few system calls or by ending,
so the sum peaks just before one of those. This program stops the processes there with ptrace, and adds up their pages.
That slows them down, so CPU time must be measured at another time.
"""

import contextlib
import ctypes
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
from collections.abc import Iterable, Sequence

LIBC = ctypes.CDLL(None, use_errno=True)
LIBC.ptrace.argtypes = [ctypes.c_long] * 4
SYSCALL, GET_EVENT_MESSAGE, SEIZE, INTERRUPT, GET_SYSCALL_INFO = 24, 0x4201, 0x4206, 0x4207, 0x420E
FORK, VFORK, CLONE, EXEC, EXIT = 1, 2, 3, 4, 6
# Bit 0 marks the stops at system calls.
OPTIONS = sum(1 << bit for bit in (0, FORK, VFORK, CLONE, EXEC, EXIT))
THREADS_TOO = 0x40000000
# munmap, brk, mremap, madvise and execve.
RELEASING = {"x86_64": {11, 12, 25, 28, 59}, "aarch64": {215, 214, 216, 233, 221}}
# One mapping in smaps: its offset, device and inode, and its size, resident pages and anonymous pages.
MAPPING = re.compile(r"^\w+-\w+ \S+ (\w+ \S+ \d+).*?^Size: +(\d+).*?^Rss: +(\d+).*?^Anonymous: +(\d+)", re.M | re.S)

# KiB. "between" and "during" are all processes, between and during runs of handlers. With "_each", shared pages
# count once for each process. The other keys are roles.
Peaks = dict[str, int]


def role(command: str) -> str:
    """Says what a child of the daemon is for. Its descendants have the same role."""
    return "check" if "\0--check\0" in command else "handler" if "\0__exec\0" in command else "writer"


def resident(pids: Iterable[int]) -> tuple[int, int]:
    """Returns the resident memory in KiB: with shared pages counted once, and once for each process.

    The first is an upper bound. It takes the pages that two processes have of one file to differ, as far as they can.
    """
    anonymous = 0
    # The size and the resident pages of each mapped part of a file.
    parts: dict[str, tuple[int, int]] = {}
    for pid in pids:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            for part, *sizes in MAPPING.findall(pathlib.Path(f"/proc/{pid}/smaps").read_text(errors="replace")):
                size, pages, own = map(int, sizes)
                anonymous += own
                parts[f"{part} {size}"] = size, parts.get(f"{part} {size}", (0, 0))[1] + pages - own
    return anonymous + sum(min(both) for both in parts.values()), anonymous + sum(pages for _, pages in parts.values())


class Family:
    """A daemon and its descendants."""

    def __init__(self, daemon: int) -> None:
        # A thread has no entry, and neither has a child of vfork before its exec: both use their parent's memory.
        self.roles = {daemon: "daemon"}
        self.peaks: Peaks = {}

    def measure(self) -> None:
        names = set(self.roles.values())
        sums = {name: resident(pid for pid, its in self.roles.items() if its == name)[0] for name in names}
        phase = "during" if "handler" in names else "between"
        sums[phase], sums[f"{phase}_each"] = resident(self.roles)
        for name, size in sums.items():
            self.peaks[name] = max(size, self.peaks.get(name, 0))


class Tracer:
    def __init__(self, daemons: Sequence[int]) -> None:
        self.families = {pid: Family(pid) for pid in daemons}
        # The family and the role of each traced thread.
        self.traced = {pid: (family, "daemon") for pid, family in self.families.items()}
        # A child may stop before its parent has reported it.
        self.early: set[int] = set()
        self.releasing = RELEASING[os.uname().machine]
        for pid in daemons:
            if LIBC.ptrace(SEIZE, pid, 0, OPTIONS) or LIBC.ptrace(INTERRUPT, pid, 0, 0):
                raise OSError(ctypes.get_errno(), f"cannot trace process {pid}")

    def step(self) -> None:
        pid, status = os.waitpid(-1, THREADS_TOO)
        if not os.WIFSTOPPED(status):
            if pid in self.traced:
                self.traced.pop(pid)[0].roles.pop(pid, None)
            return
        if pid not in self.traced:
            self.early.add(pid)
            return
        family, name = self.traced[pid]
        event, number = status >> 16, os.WSTOPSIG(status)
        at_call = number == signal.SIGTRAP | 0x80
        if event in (FORK, VFORK, CLONE):
            self.adopt(pid, has_own_memory=event == FORK)
        elif event == EXEC:
            if name == "daemon" and pid not in self.families:
                name = role(pathlib.Path(f"/proc/{pid}/cmdline").read_text(errors="replace"))
            family.roles[pid], self.traced[pid] = name, (family, name)
        elif event == EXIT or at_call and self.is_about_to_release(pid):
            family.measure()
        LIBC.ptrace(SYSCALL, pid, 0, 0 if event or at_call else number)

    def adopt(self, parent: int, has_own_memory: bool) -> None:
        child = ctypes.c_ulong()
        LIBC.ptrace(GET_EVENT_MESSAGE, parent, 0, ctypes.addressof(child))
        family, name = self.traced[child.value] = self.traced[parent]
        if has_own_memory:
            family.roles[child.value] = name
        if child.value in self.early:
            self.early.remove(child.value)
            LIBC.ptrace(SYSCALL, child.value, 0, 0)

    def is_about_to_release(self, pid: int) -> bool:
        # struct ptrace_syscall_info: the first byte is 1 at the entry of a call, and the fourth word is its number.
        info = (ctypes.c_uint64 * 4)()
        LIBC.ptrace(GET_SYSCALL_INFO, pid, ctypes.sizeof(info), ctypes.addressof(info))
        return info[0] & 0xFF == 1 and info[3] in self.releasing


class Watch:
    """Runs this file as a process of its own, because a tracer has to wait for any child."""

    def __init__(self, daemons: Sequence[int]) -> None:
        argv = [sys.executable, "-B", __file__, *map(str, daemons)]
        self.process = subprocess.Popen(argv, stdout=subprocess.PIPE, text=True)
        assert self.process.stdout
        if not self.process.stdout.readline():
            raise OSError("cannot watch the memory with ptrace")

    def end(self) -> list[Peaks]:
        self.process.terminate()
        peaks: list[Peaks] = json.loads(self.process.communicate()[0])
        return peaks


def main(daemons: Sequence[int]) -> None:
    tracer = Tracer(daemons)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with contextlib.suppress(KeyboardInterrupt):
        print(flush=True)
        while True:
            tracer.step()
    for family in tracer.families.values():
        family.measure()
    print(json.dumps([family.peaks for family in tracer.families.values()]))


if __name__ == "__main__":
    main([int(word) for word in sys.argv[1:]])
