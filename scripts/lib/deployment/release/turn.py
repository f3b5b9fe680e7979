"""`picored maint run` on one server, up to its return. It outlasts a reboot and a lost connection."""

from __future__ import annotations

import secrets
import shlex
from typing import Any

from .. import say, wait_for_none
from ..setup.broken import old_copies
from ..ssh.client import Ssh
from ..ssh.server import Server
from ..ssh.shell import Lost
from . import readiness
from .journal import Job

# How long a server may take to return: a reboot, the checks and `hold_up`.
RETURN_SECS = 900
# `ufw limit ssh` allows five connections in 30 s, and a login may take two.
RECONNECT_SECS = 13
# A shell's exit codes for a command that SIGHUP, SIGKILL or SIGTERM has ended, as in a shutdown.
KILLED = (129, 137, 143)


def turns(status: Any) -> list[Any]:
    return [override for override in status.get("overrides", []) if override.get("turn")]


def broken_apps(status: Any) -> set[str]:
    """The apps that are down already, and so may still be down after a successful turn."""
    down = {app["name"] for app in status.get("apps", []) if app["state"] == "down"}
    return down | old_copies(status) | {turn["app"] for turn in turns(status) if turn.get("was_down")}


class Turn:
    def __init__(self, server: Server, ssh: Ssh, job: Job) -> None:
        self.server, self.ssh, self.job = server, ssh, job
        self.is_connected = True
        self.id = secrets.token_hex(8)
        self.boot = server.call("boot")
        self.broken = broken_apps(server.ask("status"))
        self.has_reported_success = False
        self.failure = ""

    def take(self, flags: list[str]) -> list[str]:
        """Runs the turn, waits for the server to return, and returns what has gone wrong."""
        name, job = self.server.name, self.job
        words = ["in_turn", self.id, str(job.number), job.command, *flags]
        if job.reboots:
            words.append("--reboot")
        try:
            code = self.server.follow(job.exports() + shlex.join(words))
            if code and code not in KILLED:
                return [f"`picored maint run` failed with exit code {code}"]
            self.has_reported_success = code == 0
        except Lost:
            say(f"{name}: the connection has ended")
            self.is_connected = False

        if faults := self.awaited():
            say(f"{name}: waiting for it to come back")
            faults = wait_for_none(RETURN_SECS, self.awaited, RECONNECT_SECS)
        return [self.failure] if self.failure else faults

    def awaited(self) -> list[str]:
        """What the server still lacks to be back. It is empty if it is back, or if `failure` is set."""
        try:
            if not self.is_connected:
                self.server.connect(self.ssh)
                self.is_connected = True
            return self.judge(self.server.ask("status"))
        except Lost as error:
            self.is_connected = False
            return [str(error)]

    def judge(self, status: Any) -> list[str]:
        """Sets `failure` if the turn has failed. Otherwise it returns what is still to be waited for."""
        if not status:
            return ["picored does not answer"]

        has_rebooted = self.server.call("boot") != self.boot
        failed = [turn["reason"] for turn in turns(status) if turn.get("failed")]
        stage = "done" if self.has_reported_success else self.stage()
        # A reboot may end the command before it can note its success.
        has_succeeded = stage == "done" or (stage == "begun" and has_rebooted and self.job.reboots)

        if failed and not (has_succeeded and self.job.reboots):
            self.failure = failed[0]
        elif turns(status):
            return [status["summary"]]
        elif not stage:
            self.failure = "the result of the command is unknown; see /var/lib/picored/maint-run-* there"
        elif stage == "waiting":
            self.failure = "the turn was cancelled, and the command was not run"
        elif not has_succeeded:
            self.failure = (
                "the command has failed or was cut short; if it reboots the server, repeat it with --run and --reboot"
            )
        if self.failure:
            return []

        if status.get("release", self.job.number) < self.job.number:
            self.server.call("ask", "__release", str(self.job.number))
        # An app that was broken before and still is has not been repaired, or has an old copy. Do not wait for it.
        status["apps"] = [app for app in status["apps"] if app["name"] not in self.broken or app["state"] == "up"]
        faults = readiness.of_membership(self.server.name, status)
        return faults or readiness.of_addresses(status, self.server.ask("why"))

    def stage(self) -> str:
        """This turn's last stage, as `in_turn` in deploy-here has noted it. It is empty if the disk was full."""
        return dict(stages(self.server)).get(self.id, "")


def stages(server: Server) -> list[tuple[str, str]]:
    """The latest stages that the server has noted, as pairs of the turn's ID and the stage."""
    return [line.partition(" ")[::2] for line in server.call("marked", "turn").splitlines()]


def last_stage(server: Server) -> str:
    """The stage of the last command that began there: "begun", "replay-failed" or "done". It is empty if none has."""
    begun = [stage for _, stage in stages(server) if stage != "waiting"]
    return begun[-1] if begun else ""
