"""One deploy: survey, test, ask, act, and check the result. Each step can be repeated after an interruption."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import asdict
from typing import Any

from .. import Failure, Options, confirm, say, unique, wait_for_none
from ..package import Package
from ..ssh.cluster import Cluster, at_once, begin_job
from ..ssh.server import Server
from ..wanted import CONFIG, Files, gossip_keys, with_keys
from . import broken, hand_over, phases, preflight, sync
from .plan import Plan
from .relay import Relay

# For `settle`, the first checks, `hold_up` and a handler's run, or for a dead server to be declared failed.
PATIENCE_SECS = 150
# A handler that waits for its provider's rate limit was seen at most this long ago.
POSTPONED_SECS = 60


def deploy(cluster: Cluster, package: Package, options: Options) -> None:
    deployment = Deployment(cluster, package, options)
    reports = deployment.test()
    relay = deployment.relay
    is_growing = any(not deployment.surveys[server.name].is_running() for server in cluster.servers)
    waiting = relay.without_certificate(reports)
    preflight.show(preflight.blaming_certificates(reports, waiting))
    if preflight.failed_servers(reports):
        relay.write_ahead(options)
        relay.write_first_files(reports, options)
        raise preflight.failure(reports, relay.next_step(waiting))
    if is_growing:
        relay.write_ahead(options)
        relay.confirm_faults(options)
    advice = deployment.show_plan(reports)
    if options.is_dry_run:
        if not is_growing:
            relay.warn()
        say("\nThis was a dry run: nothing was changed.")
        return
    if deployment.steps() or deployment.with_last_runs():
        if not options.is_confirmed:
            confirm("Go live?")
        say()
        relay.write()
        deployment.act()
    # A key may have been removed by hand, or have changed in the last round.
    deployment.copy_data()
    deployment.check_result(advice)
    relay.warn()


class Deployment:
    def __init__(self, cluster: Cluster, package: Package, options: Options) -> None:
        self.cluster, self.package, self.options = cluster, package, options
        self.servers = cluster.servers
        begin_job(self.servers, gives_way=options.is_dry_run)
        self.plan = Plan(cluster, package, options)
        self.surveys, self.work = self.plan.surveys, self.plan.work
        self.leaving, self.rotation = self.plan.leaving, self.plan.rotation
        self.postponed_until = 0.0
        # An old file counts too, because its key must go.
        files = [*self.plan.files.values(), *(survey.files for survey in self.surveys.values())]
        self.has_copy = any(b'"copy"' in one.get(CONFIG, b"") for one in files)
        self.relay = Relay(cluster)
        # By server, the apps that fail with both the old and the new file.
        self.down: dict[str, set[str]] = {}

    # Before the question.

    def test(self) -> dict[str, list[preflight.Line]]:
        obstacles = dict(at_once(self.prepare, self.servers))
        if any(obstacles.values()):
            return {name: lines or [preflight.Line("note", "not tested")] for name, lines in obstacles.items()}
        self.relay.plan(self.leaving)
        # A server that has missed a change of the key cannot answer until it gets the new one.
        key = set(self.rotation.keys[:1])
        apart = {name for name, one in self.surveys.items() if one.is_running() and key - set(gossip_keys(one.files))}
        return self.judge(self.examine(self.cluster.skipped | apart))

    def judge(self, reports: dict[str, list[preflight.Line]]) -> dict[str, list[preflight.Line]]:
        """Lets picored judge the new servers by what all have found."""
        new_apps = unique([app for work in self.work.values() for app in work["new_apps"]])
        needs_visits = new_apps and not preflight.failed_servers(reports)

        def tested(server: Server) -> Any:
            work, found = self.work[server.name], reports.get(server.name, [])
            result = {key: work[key] for key in ("name", "must_answer", "new_apps")}
            if needs_visits:
                result["visits"] = self.visit(server, {"all": new_apps, "own": work["new_apps"]})
            return result | {"findings": [asdict(line) for line in found]}

        trial = {"servers": at_once(tested, self.servers + self.leaving), "admits_any_page": self.options.any_page}
        judged = {one["name"]: one for one in phases.run(self.servers[0], "judge", trial)}
        for name in reports:
            self.work[name]["awaits_admission"] = judged[name]["awaits_admission"]
        return {name: [preflight.Line(**line) for line in judged[name]["findings"]] for name in reports}

    def visit(self, server: Server, apps: Any) -> Any:
        """A server that leaves shows the site by its old file, if that is still valid."""
        if server not in self.leaving:
            return phases.run(server, "visit", apps)
        server.stage({CONFIG: self.surveys[server.name].files.get(CONFIG, b"")})
        try:
            return phases.run(server, "visit", apps)
        except phases.Refusal:
            return []

    def examine(self, excused: set[str]) -> dict[str, list[preflight.Line]]:
        silent, before = preflight.listen(self.servers), self.broken_apps()
        known = preflight.Circumstances(self.package.prefix or "", excused, self.unseen())
        reports = preflight.examine(self.servers, silent, known, before)

        # A site may have broken so recently that its daemon has not noticed.
        if any(broken.checks_with("fail", lines) for lines in reports.values()):
            wait_for_none(broken.NEXT_CHECK_SECS, lambda: self.unnoticed_failures(reports))
            if (now := self.broken_apps()) != before:
                before = now
                reports = preflight.examine(self.servers, silent, known, before)

        self.down = {name: broken.checks_with("note", lines) & before[name] for name, lines in reports.items()}
        return reports

    def unseen(self) -> list[str]:
        """The skipped servers that no running one knows."""
        known = {name for survey in self.surveys.values() for name in survey.members()}
        return sorted(self.cluster.skipped & set(self.cluster.wanted.files) - known)

    def find_broken(self, reports: dict[str, list[preflight.Line]]) -> Any:
        """`BrokenApps` in src/tools/setup/broken.rs, by server."""

        def before(server: Server) -> Any:
            return {
                "name": server.name,
                "is_leaving": server in self.leaving,
                "checks": phases.run(server, "check-results", None),
                "findings": [asdict(line) for line in reports.get(server.name, [])],
            }

        return phases.run(self.servers[0], "broken", at_once(before, self.servers + self.leaving))

    def broken_apps(self) -> dict[str, set[str]]:
        found = self.find_broken({})
        return {server.name: set(found[server.name]["excused"]) for server in self.servers}

    def unnoticed_failures(self, reports: dict[str, list[preflight.Line]]) -> list[str]:
        return [app for apps in self.find_broken(reports).values() for app in apps["unnoticed"]]

    def prepare(self, server: Server) -> tuple[str, list[preflight.Line]]:
        survey, work, files = self.surveys[server.name], self.work[server.name], self.plan.files[server.name]
        if work["obstacle"]:
            return server.name, [preflight.Line("fail", work["obstacle"])]
        if work["page_folder"]:
            code, said = server.attempt("test_page_folder", work["page_folder"])
            if code:
                return server.name, [preflight.Line("fail", said.decode(errors="replace").strip(), "page")]
        if work["installer"]:
            if survey.edited is None:
                survey.edited = server.call("unpack", data=survey.archive.content).split()
            files = preflight.for_tests(files, survey.archive, survey.edited)
            # The tests need the user. Without a configuration, an installed picored does nothing.
            if self.package.user and not survey.files.get(CONFIG) and not self.options.is_dry_run:
                self.install(server)
        server.stage(with_keys(files, self.rotation.keys))
        return server.name, []

    def with_last_runs(self) -> list[Server]:
        return [server for server in self.servers + self.leaving if self.work[server.name]["last_runs"]]

    def steps(self) -> list[str]:
        alike: dict[str, list[str]] = {}
        for work in (work for work in self.work.values() if work["lines"]):
            alike.setdefault("\n    ".join(["; ".join(work["lines"]), *work["settings"]]), []).append(work["name"])
        steps = [f"{', '.join(names)}: {lines}" for lines, names in alike.items()]
        for name in self.plan.former:
            how = "for good"
            if name in self.plan.kept_out:
                how = "it cannot be reached" + ("" if self.rotation.keys else ", and is kept out if it comes back")
            steps.append(f"{name}: retire it from DNS and from the cluster ({how})")
        if steps and (unseen := self.unseen()):
            steps.append(f"{', '.join(unseen)}: remove from DNS, unless it was a member and its site still answers")
        if self.rotation.keys and not self.rotation.final:
            steps.append("change the gossip key, in three rounds and without a split")
        return steps + self.relay.steps()

    def show_plan(self, reports: dict[str, list[preflight.Line]]) -> list[str]:
        """Returns the advice that it has given."""
        lines = [line for report in reports.values() for line in report]
        tested = {(line.name, line.app) for line in lines if line.verdict == "ok"}
        untested = {(line.name, line.app): line for line in lines if (line.name, line.app) not in tested}
        dry_runs = [*(line for line in lines if line.verdict == "ok"), *untested.values()]
        of_handlers = unique([f"{line.name} {line.text}" for line in dry_runs if line.app])
        say("\nWhat would change:")
        for text in self.plan.sites:
            say(f"  {text}")
        for text in of_handlers or ["in DNS: unknown, because no handler has reported a dry run"]:
            say(f"  {text}")
        for text in self.steps() or ["on the servers: nothing"]:
            say(f"  {text}")
        records = self.servers[0].objects("records", f"{CONFIG}.new")
        advice = advice_in(records)
        advice += unique([line.text for line in lines if line.test == "limit"])
        for text in advice + self.omissions():
            say(f"Note: {text}")
        if self.plan.sites or any(not self.surveys[server.name].is_running() for server in self.servers):
            self.relay.warn_of_unknown_client(records)
        self.warn_of_broken_sites()
        return advice

    def warn_of_broken_sites(self) -> None:
        statuses = dict(at_once(lambda server: (server.name, server.ask("status", "-v")), self.servers))
        down = {name: apps | broken.old_copies(statuses[name]) for name, apps in self.down.items()}
        for text in broken.warnings(down):
            say(text)

    def omissions(self) -> list[str]:
        names = self.cluster.left_out()
        lines = [f"{names} left out. The next deploy without --skip brings all up to date."] if names else []
        if (unlisted := ", ".join(self.plan.unlisted)) and self.steps():
            lines.append(f'This changes only the servers in "nodes". Apply it with `picored install` on {unlisted}.')
        if self.rotation.keys and (retired := ", ".join(self.plan.kept_out)):
            lines.append(
                f"With a new gossip key, nothing keeps the retired {retired} out: if it comes back, "
                "it can put itself into DNS. Revoke the DNS token that it has, or delete that machine."
            )
        return lines + ["The old gossip key stays in use until a deploy without --skip."] * bool(self.rotation.final)

    # After it.

    def act(self) -> None:
        for server in self.servers + self.leaving:
            self.run(server, "note")
        # The running servers come first, so that they expect the new ones.
        busy = [server for server in self.servers if self.work[server.name]["lines"] or self.rotation.keys]
        busy.sort(key=lambda server: not self.surveys[server.name].is_running())
        for server in busy:
            server.call("mark", "unfinished", "yes")
        for server in self.servers + self.leaving:
            self.accept_keys(server)
        for server in busy:
            self.change(server)

        # Until the dead are forgotten, the others may have no quorum. The running ones stay until the new ones serve.
        running = {server.name for server in self.leaving if self.surveys[server.name].is_running()}
        self.retire(set(self.plan.former) - running)
        self.copy_data()
        self.wait("the servers have the new file, but do not work together", self.membership_faults)
        self.retire(running)
        for server in busy:
            if self.plan.files[server.name] != self.surveys[server.name].files:
                self.change_keys(server, self.plan.files[server.name])
                say(f"{server.name}: the old gossip key no longer works")

        # A failure must not hold up the sites that stay.
        faults = [fault for server in self.with_last_runs() for fault in self.report(server, "finish-names")]
        # A reload alone does not run a handler whose settings have changed.
        self.sync()
        if faults:
            raise Failure("\n  ".join(["the servers have the new file, but:", *faults]))
        at_once(lambda server: server.call("mark", "unfinished", ""), busy)

    def copy_data(self) -> None:
        """Makes the standbys' first copies, and a promotion that the file asks for."""
        if not self.has_copy:
            return
        for step in ("authorize-copy", "copy-data"):
            if faults := [f"{server.name}: {fault}" for server in self.servers for fault in self.report(server, step)]:
                raise Failure("\n  ".join(["the servers have the new file, but:", *faults]))

    def change(self, server: Server) -> None:
        work, files = self.work[server.name], with_keys(self.plan.files[server.name], self.rotation.during)
        with server.changing(work["prefix"], files):
            if work["installer"]:
                self.install(server)
            server.call("make_page_folder", work["page_folder"])
            # systemd's ReadWritePaths covers only a folder that exists at the start.
            if survey := self.relay.sites.get(server.name):
                hand_over.make_marks(server, survey["plan"])
            say(f"{server.name}: {server.go_live(files, work['supervisor'])}")
        # This may restart picored, so it is done on one server at a time.
        if survey:
            server.call("widen_sandbox")
        self.surveys[server.name].files = files
        self.run(server, "number-release")

    def run(self, server: Server, step: str) -> Any:
        try:
            return phases.run(server, step, self.work[server.name])
        except phases.Refusal as error:
            raise Failure(f"{server.name}: {error}") from None

    def report(self, server: Server, step: str) -> list[str]:
        """Shows what the step has done, and returns its faults."""
        done = self.run(server, step)
        for line in done["lines"]:
            say(f"{server.name}: {line}")
        return list(done["faults"])

    def install(self, server: Server) -> None:
        said = server.call(*self.work[server.name]["installer"])
        say(said.replace(f"{self.surveys[server.name].facts['host_name']}: ", f"{server.name}: "))

    def accept_keys(self, server: Server) -> None:
        """This also reloads a file that has the keys already, because an interrupted run may not have."""
        survey = self.surveys[server.name]
        if survey.is_running() and self.rotation.keys:
            self.change_keys(server, with_keys(survey.files, self.rotation.accepting(gossip_keys(survey.files))))
        elif survey.is_running() and survey.facts["is_unfinished"]:
            server.attempt("ask", "reload")

    def change_keys(self, server: Server, files: Files) -> None:
        with server.changing(self.work[server.name]["prefix"], files):
            server.go_live(files)
        self.surveys[server.name].files = files

    def retire(self, names: set[str]) -> None:
        for server in (server for server in self.leaving if server.name in names):
            server.call("retire")
            say(f"{server.name}: retired. Its secrets stay until you uninstall picored with --purge")

        def forget(server: Server) -> list[str]:
            known = sorted(names & {member["name"] for member in server.ask("members").get("members", [])})
            refused = [name for name in known if server.attempt("ask", "forget", name)[0]]
            return [f"{name} is still a member" for name in refused if name not in self.cluster.skipped]

        self.wait("a retired server is still running", forget)

    def sync(self) -> None:
        statuses: dict[str, Any] = {}

        def missing_news() -> list[str]:
            statuses.update(at_once(lambda server: (server.name, server.ask("status")), self.servers))
            return sync.missing_news(statuses)

        if faults := wait_for_none(PATIENCE_SECS, missing_news):
            raise Failure(f"the servers have the new file, but {faults[0]}. Try `picored ping` there.")
        chosen = sync.handlers_to_run(statuses)
        at_once(lambda server: server.attempt("sync_handlers", *sorted(chosen[server.name])), self.servers)

    # The result.

    def check_result(self, given: list[str]) -> None:
        first = self.servers[0]
        self.wait("the servers have the file, but are not well", self.faults)
        answers = self.wait_for_dns()
        for server in self.servers:
            if faults := self.report(server, "test-alerts"):
                raise Failure(f"failover works, but on {server.name} {'; '.join(faults)}")
        self.wait("failover works, but the status page is missing", self.page_faults)
        about_hand_over = hand_over.test_all(self.servers, self.relay.sites)
        say("\n" + first.attempt("ask", "status")[1].decode(errors="replace"))
        for text in answers:
            say(text)
        if folder := self.work[first.name]["page_folder"]:
            say(f"The status page is in {folder} on each server. Let your web server serve that folder.")
        for text in [it for it in advice_in(first.objects("records", CONFIG)) if it not in given] + self.omissions():
            say(f"Note: {text}")
        self.warn_of_broken_sites()
        for text in about_hand_over:
            say(text)

    def verify(self, server: Server, what: str) -> Any:
        members, broken_apps = [one.name for one in self.servers], sorted(self.down[server.name])
        expected = {"node": server.name, "members": members, "broken": broken_apps, "retired": self.plan.retired}
        return phases.run(server, f"verify-{what}", expected)

    def membership_faults(self, server: Server) -> list[str]:
        return list(self.verify(server, "membership")["faults"])

    def faults(self, server: Server) -> list[str]:
        outlook = self.verify(server, "handlers")
        if outlook["is_postponed"]:
            if not self.postponed_until:
                say("Waiting: the handlers keep within your DNS provider's rate limit. That can take some minutes.")
            self.postponed_until = time.monotonic() + POSTPONED_SECS
        return list(outlook["faults"])

    def page_faults(self, server: Server) -> list[str]:
        folder = self.work[server.name]["page_folder"]
        if not folder or not server.attempt("has_page", folder)[0]:
            return []
        return server.ask("status").get("problems") or [f"picored has not written {folder}"]

    def wait_for_dns(self) -> list[str]:
        """Returns what the name servers have confirmed."""
        outlook: Any = {}

        def faults() -> list[str]:
            outlook.update(self.verify(self.servers[0], "dns"))
            return list(outlook["faults"])

        if faults():
            self.sync()
            secs = max(PATIENCE_SECS, outlook["patience_secs"])
            if secs > PATIENCE_SECS:
                say(f"Your DNS provider can be slow to show a change. Waiting for up to {secs // 60} minutes.")
            if left := wait_for_none(secs, faults, pause=3):
                raise Failure(f"{'; '.join(left)}. See `picored why`, and where the domain is delegated to.")
        return list(outlook["answers"])

    def wait(self, otherwise: str, find: Callable[[Server], list[str]]) -> None:
        def of_all() -> list[str]:
            found = at_once(lambda server: [f"\n  {server.name}: {fault}" for fault in find(server)], self.servers)
            return unique([fault for faults in found for fault in faults])

        # picored itself postpones a run for ten minutes at most.
        while faults := wait_for_none(PATIENCE_SECS, of_all):
            if time.monotonic() > self.postponed_until:
                raise Failure(f"{otherwise}:{''.join(faults)}")
            say("Still waiting for the rate limit.")


def advice_in(records: list[Any]) -> list[str]:
    """What will spoil a failover although picored works."""
    return [text for record in records for text in record.get("advice", [])]
