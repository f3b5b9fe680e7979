"""A site under load, for scripts/dev/visitors: applications of limited capacity, many light visitors, and a mailbox.

The applications and visitors of all sites share one event loop, because thousands of requests may wait at once.
"""

import asyncio
import bisect
import contextlib
import email
import email.policy
import random
import socket
import ssl
import threading
import time
from collections.abc import Coroutine
from concurrent.futures import Future
from typing import NamedTuple

import application
import sites
from clients import PATIENCE
from internet import Internet
from sites import SERVERS, Trouble
from website import Setup, Website

# Requests per second and server. It is small to save CPU time; only the ratio of load to capacity matters.
CAPACITY = 3
# A full queue takes longer than a check waits, but not longer than a visitor does.
QUEUE_SECONDS = 8
# A longer delay by the machine would make the visitors in a full queue give up.
LATE_MAX = PATIENCE - QUEUE_SECONDS
DNS_POLL = 1
# All applications answer at multiples of this many seconds, which saves wake-ups.
ANSWER_TICK = 0.25
SENDMAIL = '#!/bin/sh\ncat >"$0.$$" && mv "$0.$$" "$0.$$.eml"\n'


class EventLoop:
    """Runs the coroutines of other threads."""

    def __init__(self) -> None:
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def submit(self, coroutine: Coroutine[None, None, None]) -> Future[None]:
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop)


class LimitedApplication:
    """Serves one request at a time. It hangs up if its queue is full, and nginx then answers 502."""

    def __init__(self, seed: str) -> None:
        # It also hangs up on this share of all requests, at random.
        self.failure_share = 0.0
        self.chance = random.Random(seed)
        self.busy_until = 0.0

    def enqueue(self, now: float, is_check: bool) -> float | None:
        """Returns the seconds until the answer, or None if the request fails."""
        wait = max(0, self.busy_until - now) + 1 / CAPACITY
        if wait > QUEUE_SECONDS or self.chance.random() < self.failure_share:
            return None

        # Checks would take several percent of this small capacity, and next to nothing of a real one.
        if not is_check:
            self.busy_until = now + wait
        return wait

    async def serve(self, listener: socket.socket) -> None:
        """Runs until it is cancelled. asyncio's streams would take much more CPU time."""
        loop = asyncio.get_running_loop()
        # The kernel reports a connection only once its request is there.
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_DEFER_ACCEPT, PATIENCE)
        loop.add_reader(listener, self._accept, listener, loop)
        try:
            await loop.create_future()
        finally:
            loop.remove_reader(listener)
            listener.close()

    def _accept(self, listener: socket.socket, loop: asyncio.AbstractEventLoop) -> None:
        connection, _ = listener.accept()
        request, now = connection.recv(4096), loop.time()

        wait = self.enqueue(now, is_check=not request.startswith(b"GET / "))
        if wait is None:
            connection.close()
        else:
            loop.call_at(round((now + wait) / ANSWER_TICK) * ANSWER_TICK, send_page, connection)


def send_page(connection: socket.socket) -> None:
    with connection, contextlib.suppress(OSError):
        connection.send(b"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n")


class Mail(NamedTuple):
    second: float
    subject: str


class LimitedWebsite(Website):
    """Three servers with a `LimitedApplication` each. picored has the mail handler, as `picored init` sets it up."""

    refused_ports = ("80", "443")

    def __init__(self, internet: Internet, label: str, setup: Setup, events: EventLoop, seed: str) -> None:
        super().__init__(internet, label, setup, len(SERVERS))
        self.events = events
        self.applications = {i: LimitedApplication(f"{seed} {i}") for i in SERVERS}
        self.serving: list[Future[None]] = []

        self.mailbox = self.folder / "mail"
        self.mailbox.mkdir(parents=True)
        (self.mailbox / "sendmail").write_text(SENDMAIL)
        (self.mailbox / "sendmail").chmod(0o755)
        self.more_handlers["mail"] = {
            "run": [internet.mail, "root"],
            "mode": "event",
            "quorum": "off",
            "group": "20s",
            "remind": "1d",
            "env": {"PATH": f"{self.mailbox}:/usr/bin:/bin"},
        }

    def __exit__(self, *_: object) -> None:
        super().__exit__()
        for task in self.serving:
            task.cancel()

    def start_application(self, i: int) -> None:
        with self.wire.within(i):
            listener = socket.create_server(("127.0.0.1", application.PORT))
        self.serving.append(self.events.submit(self.applications[i].serve(listener)))

    def mails(self, since: float) -> list[Mail]:
        """The mails after this Unix time, oldest first."""
        mails = []
        for path in self.mailbox.glob("*.eml"):
            message = email.message_from_bytes(path.read_bytes(), policy=email.policy.default)
            mails.append(Mail(path.stat().st_mtime - since, str(message["Subject"])))
        return sorted(mail for mail in mails if mail.second >= 0)


class Phase(NamedTuple):
    seconds: int
    # A share of the capacity of all servers.
    load: float


class Records(NamedTuple):
    """What the name server answers from this second on."""

    second: float
    addresses: list[str]


class Response(NamedTuple):
    # When the request began, and for how many seconds of the site's traffic it stands.
    second: float
    weight: float
    has_failed: bool


class Traffic:
    """Visitors who arrive at random, and send one request each. The same seed brings the same visitors to each site."""

    def __init__(self, site: LimitedWebsite, seed: str) -> None:
        self.site, self.chance = site, random.Random(seed)
        self.began, self.late = time.monotonic(), 0.0
        self.records = [Records(0, site.addresses)]
        self.responses: list[Response] = []
        self.tls = ssl.create_default_context(cafile=site.internet.ca)

    def run(self, phases: list[Phase]) -> None:
        if sites.resolve(self.site.name, self.site.name_server()) != set(self.site.addresses):
            raise Trouble(f"{self.site.label}: not all servers are in DNS at the start")

        visits = self.site.events.submit(self._send_visitors(phases))
        while not visits.done():
            self._poll_dns()
            time.sleep(DNS_POLL)
        visits.result()

        if self.late > LATE_MAX:
            raise Trouble(f"{self.site.label}: the machine is too busy; a request began {self.late:.1f} s late")

    def _now(self) -> float:
        return time.monotonic() - self.began

    def _poll_dns(self) -> None:
        found = sites.resolve(self.site.name, self.site.name_server())
        if found is not None and sorted(found) != self.records[-1].addresses:
            self.records.append(Records(self._now(), sorted(found)))
            self.site.log(f"DNS after {self._now():.0f} s: {' '.join(sorted(found))}")

    async def _send_visitors(self, phases: list[Phase]) -> None:
        start = 0
        async with asyncio.TaskGroup() as visits:
            for phase in phases:
                self.site.log(f"LOAD of {100 * phase.load:.0f} %")
                count = round(phase.seconds * phase.load * CAPACITY * len(SERVERS))
                for due in sorted(start + self.chance.uniform(0, phase.seconds) for _ in range(count)):
                    await asyncio.sleep(due - self._now())
                    self.late = max(self.late, self._now() - due)
                    visits.create_task(self._visit(self._cached_addresses(due), due, phase.seconds / count))
                start += phase.seconds

    def _cached_addresses(self, now: float) -> list[str]:
        """The answer of a cache of any age up to the TTL, in random order."""
        cached_at = max(0, now - self.chance.uniform(0, self.site.setup.ttl))
        cached = self.records[bisect.bisect(self.records, cached_at, key=lambda records: records.second) - 1]
        # All servers are shuffled, so that each visitor draws the same random numbers, whatever is in DNS.
        order = self.chance.sample(self.site.addresses, len(SERVERS))
        return [address for address in order if address in cached.addresses]

    async def _visit(self, addresses: list[str], second: float, weight: float) -> None:
        get = self._get_over_tls if self.site.setup.hand_over else get_page
        is_served = False
        with contextlib.suppress(OSError):
            async with asyncio.timeout(PATIENCE):
                is_served = await get(addresses)
        self.responses.append(Response(second, weight, not is_served))

    async def _get_over_tls(self, addresses: list[str]) -> bool:
        """Only HTTPS is handed over."""
        reader, writer = await asyncio.open_connection(addresses[0], 443, ssl=self.tls, server_hostname=self.site.name)
        try:
            writer.write(f"GET / HTTP/1.0\r\nHost: {self.site.name}\r\n\r\n".encode())
            return (await reader.readline()).startswith(b"HTTP/1.1 200 ")
        finally:
            writer.transport.abort()


async def get_page(addresses: list[str]) -> bool:
    """Returns whether the status is 200. Like a browser, it tries the next address if it cannot connect."""
    loop = asyncio.get_running_loop()
    for address in addresses:
        with socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as tcp:
            try:
                await loop.sock_connect(tcp, (address, 80))
            except ConnectionRefusedError:
                continue
            await loop.sock_sendall(tcp, b"GET / HTTP/1.0\r\n\r\n")
            return (await loop.sock_recv(tcp, 4096)).startswith(b"HTTP/1.1 200 ")
    return False
