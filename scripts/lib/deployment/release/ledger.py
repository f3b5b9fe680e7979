"""The releases of one site that have reached its servers. Every server has a copy, and the latest one counts."""

from __future__ import annotations

import json
import time
from dataclasses import asdict, dataclass, field

from ..wanted import parsed

# How many releases a server keeps.
KEPT = 5
ENTRIES_MAX = 20
# The results of a release.
# PARTLY: it worked, but a running server was left out. FAILING: the site was broken before, and still is.
WORKED, PARTLY, FAILING, TAKEN_BACK = "worked", "partly", "failing", "taken-back"


@dataclass
class LedgerEntry:
    id: str
    # When it went live, in seconds since 1970.
    time: int
    result: str


@dataclass
class Ledger:
    serial: int = 0
    # The newest comes first.
    entries: list[LedgerEntry] = field(default_factory=list)
    # Where --rollback leads while a release or a rollback is unfinished.
    way_back: str = ""
    # Whether the last release had a recipe in picored.releases.json.
    has_recipe: bool = False

    @staticmethod
    def latest(texts: list[bytes]) -> Ledger:
        stored = max((parsed(text, dict) for text in texts or [b""]), key=lambda one: int(one.get("serial", 0)))
        entries = [LedgerEntry(one["id"], one["time"], one["result"]) for one in stored.get("entries", [])]
        return Ledger(stored.get("serial", 0), entries, stored.get("way_back", ""), stored.get("has_recipe", False))

    def next_text(self) -> bytes:
        """Raises the serial, and returns the ledger's text. The serial follows the time, so that it also orders two
        ledgers that have reached no common server.
        """
        self.serial = max(self.serial + 1, int(time.time()))
        return json.dumps(asdict(self)).encode()

    def ids(self, *results: str) -> list[str]:
        """The releases with one of these results, or all of them, the newest first."""
        return [entry.id for entry in self.entries if entry.result in results or not results]

    def newest(self) -> str:
        return first(self.ids())

    def last_good(self) -> str:
        return first(self.ids(WORKED))

    def rollback_target(self) -> str:
        earlier = [one for one in self.ids(WORKED, PARTLY) + self.ids(FAILING) if one != self.newest()]
        return self.way_back or first(earlier)

    def begin(self, release: str, is_rollback: bool) -> None:
        if is_rollback:
            self.way_back = release
        elif release != self.newest():
            self.way_back = first(self.ids(WORKED, PARTLY) + self.ids(FAILING))

    def add(self, release: str, when: int, result: str) -> None:
        """Makes this release the newest. Returning to an earlier release takes back all that came after it."""
        if release in self.ids(WORKED, PARTLY, FAILING):
            position = self.ids().index(release)
            for later in self.entries[:position]:
                later.result = TAKEN_BACK
            known = self.entries[position]
            when = known.time if position == 0 else when
            result = WORKED if known.result == WORKED else result

        good = self.last_good()
        others = [entry for entry in self.entries if entry.id != release]
        others = [entry for count, entry in enumerate(others, 1) if count < ENTRIES_MAX or entry.id == good]
        self.entries = [LedgerEntry(release, when, result), *others]

    def by_worth(self, times: dict[str, int]) -> list[str]:
        """Sorts a server's releases, which come with the time of their last use. The last is pruned first."""
        order = [self.newest(), self.rollback_target(), *self.ids(), *sorted(times, key=lambda one: -times[one])]
        return [release for release in dict.fromkeys(order) if release in times]


def first(releases: list[str]) -> str:
    """The first release, or an empty text if there is none."""
    return releases[0] if releases else ""
