"""The modules of scripts/deploy. They need Python 3.9 and its standard library, on the operator's machine only.

Decisions, without SSH:  wanted (the file), json_edit, second_site (copies the first), facts (a server as it is),
                         plan (the difference), sync, sites (which come or go), broken (which were down before),
                         reach (closed web ports), verdict (is it done?), zone (advice), journal (releases),
                         template, snippets and hand_over_files (what web servers include)
Access:                  terminal (questions), shell (one connection), ssh, login, server (calls deploy-here),
                         release (what is installed), program (runs picored here or on a server)
The order of the work:   cluster (logs in), preflight (doctor), relay (writes those files), hand_over (tests it),
                         steps (a deploy), departures (names that leave), rolling (--run), turn (on one server),
                         publish (--publish), removal (--uninstall), status (--status)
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
    """--yes and --dry-run."""

    is_confirmed: bool = False
    is_dry_run: bool = False


class Failure(Exception):
    """Ends the run with this message."""

    def __init__(self, text: str, code: int = 1) -> None:
        super().__init__(printable(text))
        self.code = code


def printable(text: str) -> str:
    """What a server says must not control the operator's terminal."""
    return re.sub(r"\x1b\[[0-9;]*[A-Za-z]|[\x00-\x08\x0b-\x1f\x7f-\x9f]", "", text)


def say(text: str = "") -> None:
    print(printable(text), flush=True)


def confirm(question: str) -> None:
    print(f"{question} [y/N] ", end="", flush=True)
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise Failure("DNS was not touched. Every server keeps its old file.")


def wait_for_none(seconds: float, find: Callable[[], list[str]], pause: float = 1) -> list[str]:
    """Returns the faults that are left when the time is over."""
    deadline = time.monotonic() + seconds
    while (faults := find()) and time.monotonic() < deadline:
        time.sleep(pause)
    return faults
