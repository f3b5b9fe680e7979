"""The commands of the last releases, from which --catch-up repeats those that a server has missed.

Each daemon knows the number of its last release, and each release names the one before it. A release that has
succeeded nowhere is not in that chain, and so is never repeated.
"""

from __future__ import annotations

import json
import re
import shlex
import time
from dataclasses import dataclass, field
from typing import Any

from .. import Failure, date
from ..wanted import parsed

RELEASES_MAX = 100
STORED = ("command", "reboots", "number", "after")
# `in_turn` in deploy-here sets this variable to a command that notes a failed replay.
AFTER_FAILED_REPLAY = 'eval "$PICORED_REPLAY_FAILED"'


@dataclass(frozen=True)
class Job:
    """One command for one turn."""

    command: str
    reboots: bool
    # The release's number, or 0 if the command is no release.
    number: int = 0
    # The newest release of the cluster when this one began.
    after: int = 0
    # The journal has only the fields above.
    is_replay: bool = False
    variables: dict[str, str] = field(default_factory=dict)

    def exports(self) -> str:
        return "".join(f"export {name}={shlex.quote(value)}; " for name, value in self.variables.items())

    def title(self) -> str:
        """Names the job by its date. The command may have a password, which must not reach the log of a later job."""
        return f"the command of {date(self.number)}"


@dataclass
class Journal:
    jobs: dict[int, Job]
    # The number of each server's last release.
    numbers: dict[str, int]

    @staticmethod
    def of(texts: list[str], statuses: dict[str, Any]) -> Journal:
        jobs = [Job(**entry) for text in texts for entry in parsed(text.encode(), list)]
        numbers = {name: status["release"] for name, status in statuses.items() if "release" in status}
        return Journal({job.number: job for job in jobs}, numbers)

    def newest(self) -> int:
        return max(self.numbers.values(), default=0)

    def behind(self) -> list[str]:
        return [name for name, number in self.numbers.items() if number < self.newest()]

    def add(self, command: str, reboots: bool) -> Job:
        """Adds a release. Its number is the time, which keeps two releases apart that reach no common server."""
        number = max(int(time.time()), max([self.newest(), *self.jobs]) + 1)
        self.jobs[number] = Job(command, reboots, number, after=self.newest())
        return self.jobs[number]

    def missed_by(self, name: str) -> list[Job]:
        """The releases that the server has missed, the oldest first. Of equal commands in a row, the last is enough."""
        missed: list[Job] = []
        number = self.newest()
        while number > self.numbers.get(name, number):
            if not (job := self.jobs.get(number)):
                raise Failure(
                    f"{name} has missed a release whose command is no longer known; update it by hand, and run "
                    "`picored caught-up` there"
                )
            if not missed or missed[0].command != job.command:
                missed.insert(0, job)
            number = min(job.after, number - 1)
        return missed

    def text(self) -> bytes:
        jobs = [self.jobs[number] for number in sorted(self.jobs)[-RELEASES_MAX:]]
        return json.dumps([{key: vars(job)[key] for key in STORED} for job in jobs]).encode()


def in_few_turns(missed: list[Job], *new: Job) -> list[Job]:
    """Joins the jobs into one turn, which only a reboot splits. That way the checks do not judge a bad release that a
    later one has undone.
    """
    jobs, turns, commands = [*missed, *new], [], []
    for job in jobs:
        command = shlex.join(["sh", "-c", job.command])
        commands.append(
            command if job in new else f"{{ {command} || {{ code=$?; {AFTER_FAILED_REPLAY}; exit $code; }}; }}"
        )
        if job.reboots or job is jobs[-1]:
            turns.append(Job(" && ".join(commands), job.reboots, job.number, is_replay=True))
            commands = []
    return turns


def ends_with_reboot(command: str) -> bool:
    """As `is_reboot` in src/tools/release/options.rs."""
    return re.split("[ /;&]", command.rstrip())[-1] == "reboot"


def only_reboots(command: str) -> bool:
    return bool(
        re.fullmatch(r"(sudo +)?([\w/]*/)?(reboot|systemctl +reboot|shutdown +-r( +[\w+:]+)?)", command.strip())
    )
