"""--run and --catch-up: a turn on one server after the other."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from .. import Failure, Options, confirm, say, wait_for_none
from ..setup import broken, hand_over
from ..ssh.cluster import Cluster, at_once, begin_job
from ..ssh.server import Server
from ..ssh.shell import MARK
from . import pages, primaries
from .absentees import Absentees
from .journal import Job, Journal, ends_with_reboot, in_few_turns, only_reboots
from .turn import Turn, broken_apps, last_stage, turns

# How long to wait for the checks of an app that the last turn has repaired.
REPAIR_SECS = 45
# The ranks of the servers. The lowest has its turn first.
IN_TURN, OUT, SERVING = range(3)


@dataclass
class Rolling:
    """Gives the servers their turns, in an order that keeps the site up."""

    cluster: Cluster
    options: Options
    # The flags for `picored maint run`.
    flags: list[str]
    # The servers that take part. They are sorted into the order of their turns.
    servers: list[Server]
    # The apps that the release is for. None means all.
    apps: set[str] | None = None

    def __post_init__(self) -> None:
        self.statuses = dict(at_once(lambda server: (server.name, server.ask("status")), self.servers))
        if stopped := ",".join(name for name, status in self.statuses.items() if not status):
            raise Failure(f"picored does not run on {stopped}; make a plain deploy first, or add --skip {stopped}")

        self.absentees = Absentees(self.statuses, set(self.cluster.wanted.files), self.cluster.skipped)
        self.cluster.check_skipped(self.absentees.unlisted)
        # The servers on which a missed release has failed in this run.
        self.dropped: list[str] = []

        texts = at_once(lambda server: server.call("marked", "releases"), self.servers)
        self.journal = Journal.of(texts, self.statuses)
        self.primaries = primaries.find(self.servers, self.statuses, self.apps)
        self.servers = sorted(self.servers, key=lambda one: self.position(one.name))

    def look_for_absentees(self) -> None:
        """Finds the absentees again, because a server that had just died still counted as running at the start."""
        statuses = dict(at_once(lambda server: (server.name, server.ask("status")), self.servers))
        self.absentees = Absentees(statuses, set(self.cluster.wanted.files), self.cluster.skipped)

    def is_well(self, name: str) -> bool:
        """Whether all of the server's apps are healthy. Such a server gets no turn while the only other is impaired."""
        return own_verdicts(self.statuses[name]) <= {"well"}

    def rank(self, name: str) -> int:
        """A server that still has the turn comes first, because it blocks all others. Those that are out of DNS follow,
        since updating them costs no capacity.
        """
        status = self.statuses[name]
        if turns(status):
            return IN_TURN
        return OUT if is_out(status) or name in self.journal.behind() else SERVING

    def position(self, name: str) -> tuple[bool, bool, int, bool, bool]:
        """The key by which the turns are sorted. A primary comes right after a server that still has the turn, unless
        its standby has to be repaired first. Within a rank, impaired servers come before healthy ones.
        """
        rank, is_primary = self.rank(name), name in self.primaries.values()
        leads = is_primary and (is_out(self.statuses[name]) or self.has_relief(name))
        return rank != IN_TURN, not leads, rank, self.is_well(name), not is_primary

    def has_relief(self, name: str) -> bool:
        """Whether another server can take the visitors of this one, now or after the turn that it still has."""
        others = {other: status for other, status in self.statuses.items() if other != name}
        return any(turns(status) or (self.is_well(other) and not is_out(status)) for other, status in others.items())

    def announce(self, servers: list[Server], work: str) -> None:
        names = ", then ".join(server.name for server in servers)
        drain = "hand the visitors over" if "--quick" in self.flags else "leave DNS, wait for the last visitors"
        say(f"On {names}: {drain}, {work}, and return.")
        self.absentees.warn_of_unlisted()
        primaries.warn(self.primaries, [server.name for server in servers], set(self.statuses), self.absentees.running)

    def run(self, command: str, reboots: bool, is_release: bool, replays: bool) -> None:
        self.announce(self.servers, f"run `{command}`")
        for name, status in self.statuses.items():
            if earlier := turns(status):
                what = "has failed" if earlier[0].get("failed") else "has not ended"
                say(f"Note: an earlier turn on {name} {what}. This command must make up for what that did.")

        job = Job(command, reboots or ends_with_reboot(command))
        if not is_release or only_reboots(command):
            self.take_turns([(server, job) for server in self.servers])
            return

        if self.absentees.names:
            say(f"Note: {', '.join(sorted(self.absentees.names))} will have an old copy until you use --catch-up.")
            say("      If this command does not change the site, add --no-release.")
        release = self.journal.add(command, job.reboots)
        jobs = {server: self.turns_for(server, release) if replays else [release] for server in self.servers}
        self.take_turns([(server, job) for server in self.servers for job in jobs[server]])
        if self.absentees.names:
            self.look_for_absentees()
            self.absentees.explain("use --catch-up")

    def turns_for(self, server: Server, release: Job) -> list[Job]:
        """The server's jobs for a release. Missed ones come first, since the server counts as current afterwards."""
        name, status = server.name, self.statuses[server.name]
        # The new command is the repair of the last one, which may never succeed there.
        if turns(status) and not is_old_copy(status) and last_stage(server) != "replay-failed":
            return [release]

        try:
            missed = self.journal.missed_by(name)
        except Failure as error:
            say(f"Note: {error}. Until then it keeps its old copy.")
            return [Job(release.command, release.reboots)]

        if missed and missed[-1].command == release.command:
            missed.pop()
        for job in missed:
            say(f"On {name} first, because it has missed it: {job.title()}.")
        return in_few_turns(missed, release) if missed else [release]

    def catch_up(self) -> None:
        plan = []
        for server in self.servers:
            missed = self.journal.missed_by(server.name)
            for job in missed:
                say(f"On {server.name}: run {job.title()} while it is out of DNS.")
            plan += [(server, job) for job in in_few_turns(missed)]

        if plan:
            self.take_turns(plan)
        else:
            say(f"{', '.join(self.statuses)}: no release of --run is missing.")

    def take_turns(self, plan: list[tuple[Server, Job]]) -> None:
        if self.agree(plan):
            # Two releases at once could reach the servers in different orders.
            begin_job(self.servers)
            self.carry_out(plan)

    def agree(self, plan: list[tuple[Server, Job]]) -> bool:
        """Tests the plan, and asks. Returns False in a dry run."""
        names = [server.name for server, _ in plan]
        for position, name in enumerate(names):
            if faults := self.why_needed(self.statuses[name], set(names[:position])):
                raise Failure(f"nothing was changed: {faults[0]}")
            if faults := self.why_needed(self.statuses[name], set()):
                say(f"Note: this stops at {name}, unless an earlier turn repairs the site: {faults[0]}.")
        if "--quick" in self.flags:
            self.check_quick(plan)
        if self.options.is_dry_run:
            return False
        if not self.options.is_confirmed:
            confirm("Begin?")
        return True

    def carry_out(self, plan: list[tuple[Server, Job]], after_turn: Callable[[Server], None] | None = None) -> None:
        done: list[str] = []
        for position, (server, job) in enumerate(plan):
            later = [other.name for other, _ in plan[position + 1 :]]
            if server.name in self.dropped:
                continue
            if faults := self.wait_for_way(server):
                progress = self.progress(done, [server.name, *later])
                if done and (unrepaired := "; ".join(self.failing_apps())):
                    progress += f"\nThe checks still fail for {unrepaired}. Find out why before you use --force."
                raise Failure(f"stopped before {server.name}: {'; '.join(faults)}. {progress}")

            progress = self.progress(done, later)
            try:
                faults = self.take_turn(server, job)
            except KeyboardInterrupt:
                say(f"\n{server.name} finishes the command if that has begun. See --status for the result. {progress}")
                raise
            except Failure as error:
                raise Failure(f"{error} {progress}") from None

            if not faults:
                done.append(server.name)
                if after_turn:
                    after_turn(server)
            elif job.is_replay and self.may_blame_replay(server):
                say(f"Going on without {server.name}, which has not caught up with the earlier releases.")
                self.dropped.append(server.name)
            else:
                raise Failure(f"stopped at {server.name}: {'; '.join(faults)}. {progress}")

        if self.dropped:
            raise Failure(self.progress(done, []))
        left_out = ", ".join(sorted(self.absentees.names))
        say(f"Done on {', '.join(dict.fromkeys(done))}." + (f" Left out: {left_out}." if left_out else ""))
        if failing := wait_for_none(broken.NEXT_CHECK_SECS, self.failing_apps):
            say(f"WARNING: the checks still fail for {'; '.join(failing)}. See `picored why`.")

    def may_blame_replay(self, server: Server) -> bool:
        """Whether the other servers may go on after this one's turn has failed. They may if a repeated command has
        failed. If only the checks have, the cause is unknown, so they go on only if this server was an old copy anyway.
        """
        stage = last_stage(server)
        return stage == "replay-failed" or (stage == "done" and is_old_copy(self.statuses[server.name]))

    def progress(self, done: list[str], untouched: list[str]) -> str:
        done = [name for name in done if name not in self.dropped]
        first, rest = (", ".join(dict.fromkeys(names)) or "none" for names in (done, untouched))
        text = f"Done: {first}. Not touched: {rest}."
        if self.dropped:
            text += (
                f"\n{', '.join(self.dropped)} stays out, because a release that it had missed has failed. Repeat a "
                "--run with --no-replay if its command brings the whole site. Otherwise update that server by hand, "
                "and run `picored caught-up` and `picored maint off` there."
            )
        return text

    def failing_apps(self) -> list[str]:
        """The apps whose checks still fail. A turn succeeds despite an app that was down before it."""
        statuses = dict(at_once(lambda server: (server.name, server.ask("status", "-v")), self.servers))
        failing = {name: broken.failing_apps(status) for name, status in statuses.items()}
        return [f"{', '.join(sorted(apps))} on {name}" for name, apps in failing.items() if apps]

    def check_quick(self, plan: list[tuple[Server, Job]]) -> None:
        if any(job.reboots for _, job in plan):
            raise Failure("--quick needs a running web server, so it cannot be used for a reboot", 64)

        for name in dict.fromkeys(server.name for server, _ in plan):
            status = self.statuses[name]
            if any("hand_over" not in app for app in status["apps"]):
                raise Failure(f"picored on {name} is too old for --quick; make a plain deploy first, or use --drain 1s")
            if apps := ", ".join(hand_over.unprotected(status)):
                say(f"WARNING: {name} cannot hand over {apps}: its visitors get errors while the application is down.")

    def wait_for_way(self, server: Server) -> list[str]:
        if not (faults := self.obstacles(server.ask("status"))):
            return []
        say(f"{server.name}: waiting for up to {REPAIR_SECS} s: {faults[0]}")
        return wait_for_none(REPAIR_SECS, lambda: self.obstacles(server.ask("status")))

    def take_turn(self, server: Server, job: Job) -> list[str]:
        at_once(lambda other: other.call("is_still_mine", MARK), self.servers)
        if job.number:
            server.call("put_journal", data=self.journal.text())

        # A server that was out before may stay so.
        excused = {name for name, status in self.statuses.items() if broken_apps(status) or self.rank(name) == OUT}
        excused |= self.cluster.skipped | set(self.dropped)
        skip = ["--skip", ",".join(sorted(excused))] if excused else []
        any_page = ["--any-page"] if self.options.any_page else []

        # After a reboot there is no `maint run` to compare the pages.
        before = pages.visit(server) if job.reboots and not any_page else {}
        faults = Turn(server, self.cluster.ssh, job).take(self.flags + skip + any_page)
        if faults or not before:
            return faults
        faults = wait_for_none(REPAIR_SECS, lambda: list(pages.worse(pages.visit(server), [before]).values()))
        if faults and not server.attempt("ask", "maint", "on", "--reason", "its home page fails since the reboot")[0]:
            faults.append("it is in maintenance for a day, or until you run `picored maint off` there")
        return faults

    def obstacles(self, status: Any) -> list[str]:
        """The operator has agreed only to the losses that `check_quick` has named."""
        if "--quick" in self.flags and "--force" not in self.flags and status:
            known = hand_over.unprotected(self.statuses[status["node"]])
            if apps := ", ".join(app for app in hand_over.unprotected(status) if app not in known):
                return [f"it can no longer hand over {apps}; see `picored doctor` there, or leave out --quick"]
        return self.why_needed(status, set())

    def why_needed(self, status: Any, repaired: set[str]) -> list[str]:
        """`maint run` would wait for an hour."""
        if "--force" in self.flags or not (apps := served_only_by(status, repaired)):
            return []
        return [f"only {status['node']} serves {', '.join(apps)}; --force runs the command there while visitors come"]


def own_verdicts(status: Any) -> set[str]:
    instances = [one for app in status["apps"] for one in app["instances"] if one["node"] == status["node"]]
    return {one.get("verdict", "well") for one in instances}


def is_out(status: Any) -> bool:
    """A server that nobody reaches still passes its own checks."""
    return any(app["state"] in ("down", "maint") for app in status["apps"]) or "unreachable" in own_verdicts(status)


def is_old_copy(status: Any) -> bool:
    return any(app.get("copy") in ("out", "stands-in") for app in status["apps"])


def served_only_by(status: Any, repaired: set[str]) -> list[str]:
    """The published apps that no other server has, or will have after its turn or its maintenance."""

    def may_serve(other: Any) -> bool:
        return other["node"] in repaired or bool(other["relieves"])

    published = {handler["app"] for handler in status.get("handlers", [])}
    return [
        app["name"]
        for app in status.get("apps", [])
        if app["name"] in published
        and app["state"] == "up"
        and not any(other["node"] != status["node"] and may_serve(other) for other in app["instances"])
    ]
