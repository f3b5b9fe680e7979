"""The modules of scripts/deploy. They need Python 3.9 and its standard library, on the operator's machine only.

README.md says what each does.
"""

import pathlib
import re
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass

ROOT = pathlib.Path(__file__).resolve().parents[3]


@dataclass
class Options:
    """--yes, --dry-run and --any-page."""

    is_confirmed: bool = False
    is_dry_run: bool = False
    any_page: bool = False


class Failure(Exception):
    """Ends the run with this message."""

    def __init__(self, text: str, code: int = 1) -> None:
        super().__init__(printable(text))
        self.code = code


def printable(text: str) -> str:
    """The text without control characters, so that what a server says cannot control the operator's terminal."""
    return re.sub(r"\x1b\[[0-9;]*[A-Za-z]|[\x00-\x08\x0b-\x1f\x7f-\x9f\ud800-\udfff]", "", text)


def say(text: str = "") -> None:
    # One write, because several threads may speak.
    print(printable(text) + "\n", end="", flush=True)


def unique(items: list[str]) -> list[str]:
    return list(dict.fromkeys(items))


def date(unix_secs: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(unix_secs))


def confirm(question: str) -> None:
    print(f"{question} [y/N] ", end="", flush=True)
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise Failure("DNS was not touched. Every server keeps its old file.")


def wait_for_none(seconds: float, find: Callable[[], list[str]], pause: float = 1) -> list[str]:
    """Calls `find` until it finds no fault. Returns the faults that are left if the time runs out."""
    deadline = time.monotonic() + seconds
    while (faults := find()) and time.monotonic() < deadline:
        time.sleep(pause)
    return faults
