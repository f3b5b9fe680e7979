"""The visitors of scripts/dev/pool. Each has its own DNS cache, and the caches expire at different times."""

import contextlib
import http.client
import random
import socket
import ssl
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import NamedTuple

from readme_servers import SITE

VISITORS = 60
PERIOD_SECS = 6
TTL_SECS = 60
# A client gives an address up if it gets no connection in the first time, or no answer in the second.
CONNECT_SECS, ANSWER_SECS = 2, 8


class Request(NamedTuple):
    # Whether it has failed for a client that tries one address, and for one that tries the next without a connection.
    failed_at_first: bool
    failed_at_all: bool


class Crowd:
    """Sends requests until `end`. `look_up` gives the site's addresses, or None if the name server does not answer."""

    def __init__(self, look_up: Callable[[], set[str] | None], port: int, tls: ssl.SSLContext | None) -> None:
        self.look_up, self.port, self.tls = look_up, port, tls
        self.ended = threading.Event()
        # A request begins on time even while earlier ones wait. Otherwise a dead server would get fewer.
        self.pool = ThreadPoolExecutor(4 * VISITORS)
        self.requests: list[Future[Request]] = []
        self.threads = [threading.Thread(target=self._visit, args=(i,), daemon=True) for i in range(VISITORS)]
        for thread in self.threads:
            thread.start()

    def end(self) -> list[Request]:
        self.ended.set()
        for thread in self.threads:
            thread.join()
        return [request.result() for request in self.requests]

    def _visit(self, number: int) -> None:
        due = time.monotonic() + PERIOD_SECS * number / VISITORS
        addresses, expires = self._shuffled_answer(), time.monotonic() + TTL_SECS * number / VISITORS

        while not self.ended.wait(due - time.monotonic()):
            if due >= expires or not addresses:
                addresses, expires = self._shuffled_answer(), due + TTL_SECS
            self.requests.append(self.pool.submit(self._request, addresses))
            due += PERIOD_SECS

    def _shuffled_answer(self) -> list[str]:
        addresses = list(self.look_up() or [])
        random.shuffle(addresses)
        return addresses

    def _request(self, addresses: list[str]) -> Request:
        for position, address in enumerate(addresses):
            try:
                connection = socket.create_connection((address, self.port), CONNECT_SECS)
            except OSError:
                continue
            has_failed = not self._gets_page(connection)
            return Request(failed_at_first=has_failed or position > 0, failed_at_all=has_failed)
        return Request(failed_at_first=True, failed_at_all=True)

    def _gets_page(self, connection: socket.socket) -> bool:
        connection.settimeout(ANSWER_SECS)
        with (
            contextlib.suppress(OSError, http.client.HTTPException),
            connection,
            self.tls.wrap_socket(connection, server_hostname=SITE) if self.tls else connection as stream,
            http.client.HTTPResponse(stream) as response,
        ):
            stream.sendall(f"GET / HTTP/1.0\r\nHost: {SITE}\r\n\r\n".encode())
            response.begin()
            return response.status == 200
        return False
