"""Identifies the commit and the machine of a measurement."""

import os
import pathlib
import platform
import re
import subprocess
from typing import TypedDict

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent


class Machine(TypedDict):
    processor: str
    cores: int | None
    kernel: str
    load_at_start: float


def git(*words: str) -> str:
    done = subprocess.run(["git", "-C", ROOT, *words], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
    return done.stdout.strip()


def commit() -> str:
    changed = git("status", "--porcelain", "--untracked-files=no", "--", "src", "Cargo.lock")
    return (git("rev-parse", "--short=12", "HEAD") or "unknown") + (" and changes" if changed else "")


def machine() -> Machine:
    text = pathlib.Path("/proc/cpuinfo").read_text()
    found = re.search(r"^model name\s*: (.*)", text, re.MULTILINE)
    return {
        "processor": found[1] if found else platform.machine(),
        "cores": os.cpu_count(),
        "kernel": platform.release(),
        "load_at_start": os.getloadavg()[0],
    }


def line() -> str:
    about = machine()
    return f"Commit {commit()}, {about['processor']}, {about['cores']} cores, Linux {about['kernel']}."
