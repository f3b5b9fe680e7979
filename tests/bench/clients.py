"""The clients of scripts/dev/visitors, and the record of their requests."""

import enum
import http.client
import itertools
import random
import socket
import ssl
import subprocess
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor
from typing import NamedTuple

from chromium import Chromium, Tab
from internet import Internet
from sites import Trouble
from website import Website

# A request fails unless it gets status 200 within this many seconds.
PATIENCE = 10
FETCH = """fetch("https://%s/", {cache: "no-store", signal: AbortSignal.timeout(%d)})
    .then(async answer => [answer.status, await answer.text(), answer.headers.get("Client-Port")])
    .catch(error => [0, error.name])"""


class Client(enum.Enum):
    KEPT_ALIVE = "Chromium, kept alive"
    RECONNECTING = "Chromium, new connections"
    CURL = "curl"
    FIRST_ADDRESS = "First address only"


class Answer(NamedTuple):
    """Without a response, the status is 0 and the text is the error. Only nginx reports the client's port."""

    status: int
    text: str
    port: str | None = None


class Request(NamedTuple):
    client: Client
    began: float
    # How long the busy machine delayed the start.
    late: float
    answer: Answer
    # The broken server had left DNS when it began.
    is_after_removal: bool = False

    def has_failed(self) -> bool:
        return self.answer.status != 200


class Home:
    """A machine for visitors, with two browsers. Its clients try server `place` of each site first."""

    def __init__(self, internet: Internet, place: int) -> None:
        self.internet, self.place = internet, place
        self.tls = ssl.create_default_context(cafile=internet.ca)
        # One empty page reads the answers of all sites, which the same-origin policy would forbid.
        flags = [f"--ignore-certificate-errors-spki-list={internet.key_hash}", "--disable-web-security"]
        with internet.homes.within(place):
            self.http2 = Chromium(internet.folder / f"http2-{place}", flags)
            self.http1 = Chromium(internet.folder / f"http1-{place}", [*flags, "--disable-http2"])

    def curl(self, *words: str) -> Answer:
        """Does not use --max-time, which would make curl give up on a silent address sooner than by default."""
        argv = ["curl", "-q", "-sS", "--cacert", self.internet.ca, "-w", "%{http_code}", *words]
        try:
            with self.internet.homes.within(self.place):
                done = subprocess.run(argv, capture_output=True, text=True, timeout=PATIENCE)
        except subprocess.TimeoutExpired:
            return Answer(0, "timeout")
        return Answer(0, done.stderr) if done.returncode else Answer(int(done.stdout[-3:]), done.stdout[:-3])

    def ask_first_address(self, name: str) -> Answer:
        try:
            with (
                self.internet.homes.within(self.place),
                socket.create_connection((socket.gethostbyname(name), 443), PATIENCE) as tcp,
                self.tls.wrap_socket(tcp, server_hostname=name) as tls,
                http.client.HTTPResponse(tls) as response,
            ):
                tls.sendall(f"GET / HTTP/1.0\r\nHost: {name}\r\n\r\n".encode())
                response.begin()
                return Answer(response.status, response.read().decode())
        except (OSError, http.client.HTTPException) as error:
            return Answer(0, str(error))


class Visitor:
    """One client of each kind, starting with no connections and empty caches. It can visit many sites at once."""

    def __init__(self, home: Home) -> None:
        self.home = home
        self.tabs = {
            Client.KEPT_ALIVE: Tab(home.http2, {}),
            Client.RECONNECTING: Tab(home.http1, {"Connection": "close"}),
        }

    def ask(self, client: Client, name: str) -> Answer:
        if client == Client.CURL:
            return self.home.curl(f"https://{name}/")
        if client == Client.FIRST_ADDRESS:
            return self.home.ask_first_address(name)
        return Answer(*self.tabs[client].evaluate(FETCH % (name, PATIENCE * 1000)))

    def close(self) -> None:
        for tab in self.tabs.values():
            tab.close()


class Visit:
    """Each client begins a request every `period` seconds, even if its last one still waits. Otherwise a dead server
    would get fewer requests than a healthy one."""

    def __init__(self, visitor: Visitor, site: Website, period: float) -> None:
        self.visitor, self.site, self.period = visitor, site, period
        self.futures: list[Future[Request]] = []
        self.ended = threading.Event()
        self.thread = threading.Thread(target=self._run, daemon=True)
        self.thread.start()

    def end(self) -> None:
        self.ended.set()

    def requests(self) -> list[Request]:
        """Waits for the end of the visit and for the last answers."""
        self.thread.join()
        return [future.result() for future in self.futures]

    def misplaced(self) -> list[Client]:
        """The clients whose last two answers were not from their server, or not over their kind of connection."""
        done = [future.result() for future in self.futures if future.done()]

        def is_in_place(client: Client) -> bool:
            last = [request.answer for request in done if request.client == client][-2:]
            if [answer.text for answer in last] != [f"n{self.visitor.home.place}"] * 2:
                return False
            return not last[0].port or (last[0].port == last[1].port) == (client == Client.KEPT_ALIVE)

        return [client for client in Client if not is_in_place(client)]

    def wait_until_in_place(self) -> None:
        """Normally returns at once. On a busy machine, the first answers may be late."""
        deadline = time.monotonic() + 2 * PATIENCE
        while misplaced := self.misplaced():
            if time.monotonic() > deadline:
                raise Trouble(f"{self.site.label}: not on the server that is to fail: {misplaced[0].value}")
            time.sleep(1)

    def _run(self) -> None:
        # The random start spreads the load of the visits.
        due = time.monotonic() + random.uniform(0, self.period)
        aliases = itertools.cycle(self.site.aliases or [self.site.name])
        with ThreadPoolExecutor(64) as pool:
            while not self.ended.wait(due - time.monotonic()):
                alias = next(aliases)
                self.futures += [pool.submit(self._request, client, alias, due) for client in Client]
                due += self.period

    def _request(self, client: Client, alias: str, due: float) -> Request:
        """The clients without a cache of their own take the aliases in turn, and so meet answers of all ages."""
        began = time.monotonic()
        answer = self.visitor.ask(client, self.site.name if client in self.visitor.tabs else alias)
        took = time.monotonic() - began
        self.site.log(f"visitor {self.visitor.home.place}, {client.value}: {took:.1f} s, {str(tuple(answer))[:80]}")
        return Request(client, began, began - due, answer)


class Crowd:
    """Clients that try one address, at each home and for each alias of a site. They first ask for the aliases at
    different times, so a fault finds cached answers of all ages, as it does among real visitors."""

    def __init__(self, homes: list[Home], site: Website, period: float) -> None:
        self.period, self.ended = period, threading.Event()
        self.pool = ThreadPoolExecutor(4 * len(homes) * len(site.aliases))
        self.answers: list[Future[Answer]] = []
        step = site.setup.ttl / len(site.aliases)
        self.threads = [
            threading.Thread(target=self._run, args=(home, name, n * step + place * period / len(homes)), daemon=True)
            for place, home in enumerate(homes)
            for n, name in enumerate(site.aliases)
        ]
        for thread in self.threads:
            thread.start()

    def lost_seconds(self) -> float:
        """Ends the visits, and returns for how long the average client has failed."""
        self.ended.set()
        for thread in self.threads:
            thread.join()
        self.pool.shutdown()
        return sum(answer.result().status != 200 for answer in self.answers) * self.period / len(self.threads)

    def _run(self, home: Home, name: str, delay: float) -> None:
        due = time.monotonic() + delay
        while not self.ended.wait(due - time.monotonic()):
            self.answers.append(self.pool.submit(home.ask_first_address, name))
            due += self.period
