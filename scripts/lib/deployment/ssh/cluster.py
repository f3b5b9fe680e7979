"""The connections to all servers of the file."""

from __future__ import annotations

import threading
from collections.abc import Callable, Sequence
from concurrent.futures import Future, wait
from typing import TypeVar

from .. import Failure, say
from ..wanted import Entry, Wanted
from .client import Ssh
from .server import Server
from .shell import Lost

Item = TypeVar("Item")
Result = TypeVar("Result")
# sshd drops connections while more than 10 are logging in (MaxStartups), and all may pass through one jump host.
LOGINS = threading.Semaphore(10)
SILENCE_SECS = 8


class Cluster:
    def __init__(self, wanted: Wanted, ssh: Ssh, skipped: set[str]) -> None:
        self.wanted, self.ssh, self.skipped = wanted, ssh, skipped
        self.servers, lost = self.log_in(wanted.entries)
        if lost:
            raise unreachable(lost)
        if not self.servers:
            raise Failure("--skip leaves no server")

    def log_in(self, entries: list[Entry]) -> tuple[list[Server], dict[str, Lost]]:
        return log_in([entry for entry in entries if entry.name not in self.skipped], self.ssh)

    def check_skipped(self, others: set[str]) -> None:
        if unknown := self.skipped - set(self.wanted.files) - others:
            raise Failure(f"--skip: there is no server {', '.join(sorted(unknown))}; nothing was changed", 64)

    def left_out(self) -> str:
        return ", ".join(sorted(self.skipped & set(self.wanted.files)))


def begin_job(servers: list[Server], job: str = "", gives_way: bool = False) -> None:
    """Claims the servers for a job. Every job claims the same server first, so that two never wait for each other."""
    first, *others = sorted(servers, key=lambda server: server.name)
    first.begin(job, gives_way)
    at_once(lambda server: server.begin(job, gives_way), others)


def log_in(entries: list[Entry], ssh: Ssh) -> tuple[list[Server], dict[str, Lost]]:
    lost = {}

    def attempt(entry: Entry) -> Server | None:
        notice = threading.Timer(SILENCE_SECS, ssh.terminal.remark, [f"{entry.name}: still trying to log in"])
        notice.daemon = True
        try:
            with LOGINS:
                notice.start()
                return Server(entry, ssh)
        except Lost as error:
            lost[entry.name] = error
            return None
        finally:
            notice.cancel()

    servers = at_once(attempt, entries)
    return [server for server in servers if server], dict(sorted(lost.items()))


def unreachable(lost: dict[str, Lost]) -> Failure:
    for error in lost.values():
        say(str(error))
    return Failure(
        f"nothing was changed. To go on without a server that is dead, use --skip {','.join(lost)}. Where root may not "
        'log in, name a user with sudo: "ssh": "admin@HOST" in the server\'s entry in "nodes".'
    )


def at_once(function: Callable[[Item], Result], items: Sequence[Item]) -> list[Result]:
    """Calls the function for all items in parallel. It uses no pool, which would hold up the exit after Control-C."""

    def work(item: Item, future: Future[Result]) -> None:
        try:
            future.set_result(function(item))
        except Exception as error:
            future.set_exception(error)

    futures: list[Future[Result]] = []
    for item in items:
        futures.append(Future())
        threading.Thread(target=work, args=(item, futures[-1]), daemon=True).start()
    # Wait for all even after a failure, because the caller may go on to use the connections.
    wait(futures)
    return [future.result() for future in futures]
