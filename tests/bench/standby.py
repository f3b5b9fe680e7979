"""The part `standby` of scripts/dev/visitors: what a primary and a read-only standby do to numbered writes."""

import contextlib
import http.client
import itertools
import pathlib
import socket
import sqlite3
import ssl
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import NamedTuple

import application
import record
from internet import Internet
from sites import Trouble, resolve
from strain import Result
from website import Fault, Setup, Website

PICORED = Setup("picored", hand_over="nginx")
ALONE = Setup("Without picored", failover=None)
COPY_EVERY, PATIENCE = 60, 5
# After a fault: for `hold_up`, the TTL and the last mail.
AFTERMATH = 90
# How many more writes than without picored may be refused. There is one in each second.
EXCESS_MAX = 15


class Outcome(NamedTuple):
    lost: int
    refused: int
    failed_reads: int
    dns_changes: int
    mails: int


class Pair(Website):
    """One visitor follows DNS with its TTL, and writes. Another reads at each address whose web server runs."""

    def __init__(self, internet: Internet, label: str, setup: Setup) -> None:
        super().__init__(internet, label, setup, 2 if setup.failover else 1)
        self.tls = ssl.create_default_context(cafile=internet.ca)
        self.primary = 1
        self.only_writer = "n1"
        self.is_over = threading.Event()
        self.copying = threading.Lock()
        self.writes: list[Future[bool]] = []
        self.reads: list[Future[bool]] = []
        self.answers: list[str] = []

        self.mailbox = self.folder / "mailbox"
        self.mailbox.touch()
        note = ["/bin/sh", "-c", f'echo "$PICORED_SUMMARY" >>{self.mailbox}']
        self.more_handlers["mail"] = {"run": note, "mode": "event", "quorum": "off", "group": "20s"}

    def start_application(self, i: int) -> None:
        program = pathlib.Path(__file__).with_name("guest_book.py")
        self.spawn("application", i, [sys.executable, "-S", str(program), self.database(i), str(application.PORT)])

    def database(self, i: int) -> str:
        return f"{self.folder}/n{i}/site.db"

    def play(self, story: Callable[["Pair"], None]) -> Outcome:
        with self, ThreadPoolExecutor(32) as pool:
            self.settle()
            visits = pool.submit(self.visit, pool)
            try:
                # Half-way between two requests. One that a dying application has received is lost in any set-up.
                time.sleep(10.5)
                story(self)
                time.sleep(AFTERMATH)
            finally:
                self.is_over.set()
            visits.result()
            pool.shutdown()
            self.copy()
            self.log(self.mailbox.read_text())
            return self.outcome()

    def visit(self, pool: ThreadPoolExecutor) -> None:
        began = time.monotonic()
        for second in itertools.count():
            if self.is_over.wait(began + second - time.monotonic()):
                return
            self.answers.append(min(resolve(self.name) or self.answers[-1:]))
            cached = self.answers[second - second % self.setup.ttl]

            self.writes.append(pool.submit(self.ask, cached, "POST", str(second)))
            for i in self.servers:
                if ("web", i) in self.processes:
                    self.reads.append(pool.submit(self.ask, self.wire.address(i), "GET", None))
            if second % COPY_EVERY == 0:
                self.copy()

    def ask(self, address: str, method: str, body: str | None) -> bool:
        with contextlib.closing(http.client.HTTPConnection(self.name)) as web:
            try:
                web.sock = socket.create_connection((address, 443), PATIENCE)
                web.sock = self.tls.wrap_socket(web.sock, server_hostname=self.name)
                web.request(method, "/", body)
                result = str(web.getresponse().status)
            except (OSError, http.client.HTTPException) as error:
                result = repr(error)
        if result != "200":
            self.log(f"{method} at {address}: {result}")
        return result == "200"

    def copy(self) -> None:
        with self.copying, contextlib.closing(sqlite3.connect(self.database(self.primary))) as source:
            for i in set(self.servers) - {self.primary}:
                with contextlib.closing(sqlite3.connect(self.database(i))) as target:
                    source.backup(target)

    def outcome(self) -> Outcome:
        acknowledged = {number for number, write in enumerate(self.writes) if write.result()}
        with contextlib.closing(sqlite3.connect(self.database(self.servers[-1]))) as database:
            stored = {number for (number,) in database.execute("SELECT number FROM entries")}
        return Outcome(
            lost=len(acknowledged - stored),
            refused=len(self.writes) - len(acknowledged),
            failed_reads=sum(not read.result() for read in self.reads),
            dns_changes=sum(one != other for one, other in itertools.pairwise(self.answers)),
            mails=len(self.mailbox.read_text().splitlines()),
        )

    def outage(self, fault: Fault, seconds: int) -> None:
        self.fail(1, fault)
        time.sleep(seconds)
        self.repair(1)

    def cut(self) -> None:
        for i, other in itertools.permutations(self.servers, 2):
            rule = f"type filter hook input priority 0; ip saddr {self.wire.address(other)} drop;"
            self._nft(i, f"table inet dead {{ chain in {{ {rule} }}; }}")
        time.sleep(180)
        for i in self.servers:
            self.repair(i)

    def release_all(self, is_quick: bool) -> None:
        for i in self.servers:
            self.release(i, is_quick)

    def promote(self) -> None:
        """As the manual says."""
        if not self.setup.failover:
            return
        self.mark(1)
        self.copy()
        self.primary = 2
        self.only_writer = "n2"
        for i in self.servers:
            self._picored(i)
            self._daemon(i).ask("reload")
        self._daemon(1).ask("maint", "off")


CUT = "The link is cut for 3 minutes"
QUICK_RELEASE = "A release with `--quick`"
STORIES: dict[str, Callable[[Pair], None]] = {
    "The application restarts for 3 s": lambda pair: pair.outage(Fault.APPLICATION, 3),
    "It stops for 2 minutes": lambda pair: pair.outage(Fault.APPLICATION, 120),
    "The primary is dead for 2 minutes": lambda pair: pair.outage(Fault.DEATH, 120),
    CUT: Pair.cut,
    "A release": lambda pair: pair.release_all(is_quick=False),
    QUICK_RELEASE: lambda pair: pair.release_all(is_quick=True),
    "A promotion": Pair.promote,
}


def measure(internet: Internet) -> Result:
    with ThreadPoolExecutor(2 * len(STORIES)) as pool:
        trials = {
            title: [pool.submit(Pair(internet, title, setup).play, story) for setup in (PICORED, ALONE)]
            for title, story in STORIES.items()
        }

    rows, problems = [], []
    for title, futures in trials.items():
        try:
            ours, alone = (future.result() for future in futures)
        except Trouble as trouble:
            problems.append(str(trouble))
            continue

        compared = [f"{one} ({other})" for one, other in zip(ours[:3], alone[:3], strict=True)]
        rows.append([title, *compared, str(ours.dns_changes), str(ours.mails)])
        refuses_too_many = title != CUT and ours.refused > alone.refused + EXCESS_MAX
        if ours.lost or ours.failed_reads or refuses_too_many or (title == QUICK_RELEASE and ours.dns_changes):
            problems.append(f"{title}: {ours}")

    heads = ["Fault", "Acknowledged writes lost", "Writes refused", "Reads failed", "DNS changes", "Mails"]
    return Result(record.table(heads, rows), problems)
