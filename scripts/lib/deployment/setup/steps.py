"""One deploy: survey, test, ask, act, and check the result. Each step can be repeated after an interruption."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any

from .. import Failure, Options, confirm, say, wait_for_none
from ..facts import Facts
from ..package import Package
from ..ssh.cluster import Cluster, at_once, begin_job, unreachable
from ..ssh.server import Server
from ..wanted import CONFIG, expanded, gossip_keys, page_folder, with_keys, word
from . import broken, hand_over, pages, plan, preflight, reach, sync, verdict
from .departures import Departures
from .relay import Relay
from .sites import apps_of

# For `settle`, the first checks, `hold_up` and a handler's run, or for a dead server to be declared failed.
PATIENCE_SECS = 150
# A handler that waits for its provider's rate limit was seen at most this long ago.
POSTPONED_SECS = 60


def deploy(cluster: Cluster, package: Package, options: Options) -> None:
    deployment = Deployment(cluster, package, options)
    reports = deployment.test()
    relay = deployment.relay
    is_growing = any(not deployment.facts[server.name].members for server in cluster.servers)
    waiting = relay.without_certificate(reports)
    preflight.show(preflight.blaming_certificates(reports, waiting))
    if preflight.failed_servers(reports):
        relay.write_ahead(options)
        relay.write_first_files(reports, options)
        raise preflight.failure(reports, relay.next_step(waiting))
    if is_growing:
        relay.write_ahead(options)
        relay.confirm_faults(options)
    departures = deployment.find_departures()
    advice = deployment.show_plan(reports, departures)
    if options.is_dry_run:
        if not is_growing:
            relay.warn()
        say("\nThis was a dry run: nothing was changed.")
        return
    if deployment.steps() or departures.runs:
        if not options.is_confirmed:
            confirm("Go live?")
        say()
        relay.write()
        deployment.act(departures)
    deployment.check_result(advice)
    relay.warn()


def send_test_mail(server: Server, handler: str) -> Any:
    """The daemon refuses a test while the handler is sending an alert."""
    deadline = time.monotonic() + PATIENCE_SECS
    while "succeeded" not in (result := server.ask("test-handler", handler, "--send")) and time.monotonic() < deadline:
        time.sleep(1)
    return result


class Deployment:
    def __init__(self, cluster: Cluster, package: Package, options: Options) -> None:
        self.cluster, self.package, self.options = cluster, package, options
        self.servers, self.wanted = cluster.servers, cluster.wanted
        self.addresses = {entry.address for entry in self.wanted.entries} - {""}
        begin_job(self.servers, gives_way=options.is_dry_run)
        self.facts = dict(at_once(self.survey, self.servers))
        self.postponed_until = 0.0
        self.former = plan.to_retire(self.wanted, self.facts)
        cluster.check_skipped({entry.name for entry in self.former})
        self.leaving, self.unreached = self.reach_former()
        found = [self.facts[server.name] for server in self.servers + self.leaving]
        self.rotation = plan.rotation(self.wanted, found, is_complete=not cluster.skipped)
        self.archives = {server.name: package.archive(self.facts[server.name].arch) for server in self.servers}
        self.kept_out = plan.to_keep_out(self.wanted, self.facts, self.unreached)
        self.work: dict[str, plan.Work] = {}
        self.relay = Relay(cluster)
        # By server, the apps that fail with both the old and the new file.
        self.down: dict[str, set[str]] = {}

    def survey(self, server: Server) -> tuple[str, Facts]:
        return server.name, server.survey(list(self.wanted.files[server.name]))

    def reach_former(self) -> tuple[list[Server], list[str]]:
        """Returns the servers on which picored must be stopped, and the names of those that cannot be reached."""
        is_renamed = {entry.name for entry in self.former for it in self.facts.values() if it.is_called(entry.name)}
        entries = [it for it in self.former if it.address not in self.addresses and it.name not in is_renamed]
        servers, lost = self.cluster.log_in(entries)
        if running := {name: lost[name] for name in lost if any(name in it.peers() for it in self.facts.values())}:
            raise unreachable(running)
        leaving = []
        for server in servers:
            facts = server.survey([])
            # The provider may have given the address to another of the operator's machines.
            if facts.is_called(server.name) and (facts.members or facts.files):
                server.begin(gives_way=self.options.is_dry_run)
                self.facts[server.name] = facts
                leaving.append(server)
        return leaving, [entry.name for entry in entries if entry.name in {*lost, *self.cluster.skipped}]

    # Before the question.

    def test(self) -> dict[str, list[preflight.Line]]:
        obstacles = dict(at_once(self.prepare, self.servers))
        if any(obstacles.values()):
            return {name: lines or [preflight.Line("note", "not tested")] for name, lines in obstacles.items()}
        self.relay.plan(self.leaving)
        # A server that has missed a change of the key cannot answer until it gets the new one.
        key = set(self.rotation.keys[:1])
        apart = {name for name, facts in self.facts.items() if facts.members and key - set(gossip_keys(facts.files))}
        reports = reach.judged(self.examine(self.cluster.skipped | apart), self.must_answer())

        if self.options.any_page:
            return {name: [line for line in lines if line.test != "newcomer"] for name, lines in reports.items()}
        # doctor has compared each newcomer over the network. This also works where a firewall admits only a CDN.
        if not preflight.failed_servers(reports):
            new_apps = {server.name: self.new_apps(server.name) for server in self.servers}
            for name, lines in pages.of_newcomers(self.servers, self.leaving, new_apps).items():
                reports[name] += lines
        return reports

    def new_apps(self, name: str) -> set[str]:
        return apps_of(self.wanted.files[name], name) - apps_of(self.facts[name].files, name)

    def must_answer(self) -> set[str]:
        """The servers that would be published for the first time. A running one is the business of `outside`."""
        apps = expanded(self.wanted.files[self.servers[0].name], "apps")
        if any(word(app, "outside") == "off" for app in apps.values()):
            return set()
        return {server.name for server in self.servers if not self.facts[server.name].members}

    def examine(self, excused: set[str]) -> dict[str, list[preflight.Line]]:
        silent, before = preflight.listen(self.servers), self.broken_apps()
        known = preflight.Circumstances(self.package.prefix or "", excused, self.unseen())
        reports = preflight.examine(self.servers, silent, known, before)

        # A site may have broken so recently that its daemon has not noticed.
        if any(broken.checks_with("fail", lines) for lines in reports.values()):
            wait_for_none(broken.NEXT_CHECK_SECS, lambda: self.health().unnoticed(reports))
            if (now := self.broken_apps()) != before:
                before = now
                reports = preflight.examine(self.servers, silent, known, before)

        self.down = {name: broken.checks_with("note", lines) & before[name] for name, lines in reports.items()}
        return reports

    def unseen(self) -> list[str]:
        """The skipped servers that no running one knows."""
        known = {member["name"] for facts in self.facts.values() for member in facts.members}
        return sorted(self.cluster.skipped & set(self.wanted.files) - known)

    def health(self) -> broken.Broken:
        statuses = at_once(lambda server: (server.name, server.ask("status", "-v")), self.servers + self.leaving)
        return broken.Broken(dict(statuses), {server.name for server in self.leaving})

    def broken_apps(self) -> dict[str, set[str]]:
        health = self.health()
        return {server.name: health.on(server.name) for server in self.servers}

    def find_departures(self) -> Departures:
        new = self.wanted.files[self.servers[0].name]
        return Departures(self.servers + self.leaving, self.facts, new, {entry.name for entry in self.former})

    def prepare(self, server: Server) -> tuple[str, list[preflight.Line]]:
        facts, archive = self.facts[server.name], self.archives[server.name]
        files = with_keys(self.wanted.copy_for(server.name, facts.host_name, self.kept_out), self.rotation.final)
        try:
            work = self.work[server.name] = plan.Work.of(facts, files, self.package, archive.digest)
        except Failure as error:
            return server.name, [preflight.Line("fail", str(error), "supervisor")]
        if folder := page_folder(files):
            code, said = server.attempt("test_page_folder", folder)
            if code:
                return server.name, [preflight.Line("fail", said.decode(errors="replace").strip(), "page")]
        if work.installs:
            files = preflight.unpack(server, archive, files)
            # The tests need the user. Without a configuration, an installed picored does nothing.
            if self.package.user and not facts.files.get(CONFIG) and not self.options.is_dry_run:
                say(self.install(server))
        server.stage(with_keys(files, self.rotation.keys))
        return server.name, []

    def steps(self) -> list[str]:
        alike: dict[str, list[str]] = {}
        for server in self.servers:
            alike.setdefault("; ".join(self.work[server.name].lines), []).append(server.name)
        steps = [f"{', '.join(names)}: {lines}" for lines, names in alike.items() if lines]
        for entry in self.former:
            how = "for good"
            if entry.name in self.unreached:
                how = "it cannot be reached" + ("" if self.rotation.keys else ", and is kept out if it comes back")
            steps.append(f"{entry.name}: retire it from DNS and from the cluster ({how})")
        if steps and (unseen := self.unseen()):
            steps.append(f"{', '.join(unseen)}: remove from DNS, unless it was a member and its site still answers")
        if self.rotation.keys and not self.rotation.final:
            steps.append("change the gossip key, in three rounds and without a split")
        return steps + self.relay.steps()

    def show_plan(self, reports: dict[str, list[preflight.Line]], departures: Departures) -> list[str]:
        """Returns the advice that it has given."""
        lines = [line for report in reports.values() for line in report]
        tested = {(line.name, line.app) for line in lines if line.verdict == "ok"}
        untested = {(line.name, line.app): line for line in lines if (line.name, line.app) not in tested}
        dry_runs = [*(line for line in lines if line.verdict == "ok"), *untested.values()]
        of_handlers = plan.unique([f"{line.name} {line.text}" for line in dry_runs if line.app])
        say("\nWhat would change:")
        for text in departures.lines():
            say(f"  {text}")
        for text in of_handlers or ["in DNS: unknown, because no handler has reported a dry run"]:
            say(f"  {text}")
        for text in self.steps() or ["on the servers: nothing"]:
            say(f"  {text}")
        records = self.servers[0].objects("records", f"{CONFIG}.new")
        advice = verdict.advice(records)
        advice += plan.unique([line.text for line in lines if line.test == "limit"])
        for text in advice + self.omissions():
            say(f"Note: {text}")
        if departures.changes or any(not self.facts[server.name].members for server in self.servers):
            self.relay.warn_of_unknown_client(records)
        self.warn_of_broken_sites()
        return advice

    def warn_of_broken_sites(self) -> None:
        statuses = self.health().statuses
        down = {name: apps | broken.old_copies(statuses[name]) for name, apps in self.down.items()}
        for text in broken.warnings(down):
            say(text)

    def omissions(self) -> list[str]:
        names = self.cluster.left_out()
        lines = [f"{names} left out. The next deploy without --skip brings all up to date."] if names else []
        if self.rotation.keys and self.kept_out:
            lines.append(
                f"With a new gossip key, nothing keeps the retired {', '.join(self.kept_out)} out: if it comes back, "
                "it can put itself into DNS. Revoke the DNS token that it has, or delete that machine."
            )
        return lines + ["The old gossip key stays in use until a deploy without --skip."] * bool(self.rotation.final)

    # After it.

    def act(self, departures: Departures) -> None:
        departures.save()
        # The running servers come first, so that they expect the new ones.
        busy = [server for server in self.servers if self.work[server.name].lines or self.rotation.keys]
        busy.sort(key=lambda server: not self.facts[server.name].members)
        newcomers, release = self.without_release()
        for server in busy:
            server.call("mark", "unfinished", "yes")
            if self.work[server.name].installs:
                say(self.install(server))
            if folder := page_folder(self.work[server.name].files):
                server.call("make_page_folder", folder)
            # systemd's ReadWritePaths covers only a folder that exists at the start.
            if survey := self.relay.sites.get(server.name):
                hand_over.make_marks(server, survey["plan"])
        for server in self.servers + self.leaving:
            self.accept_keys(server)
        for server in busy:
            work, facts = self.work[server.name], self.facts[server.name]
            files = with_keys(work.files, self.rotation.during)
            say(f"{server.name}: {server.apply(files, facts.files, work.supervisor)}")
            facts.files = files
            if release and server.name in newcomers:
                server.attempt("ask", "__release", str(release))
        # Until the dead are forgotten, the others may have no quorum. The running ones stay until the new ones serve.
        running = {server.name for server in self.leaving if self.facts[server.name].members}
        self.retire({entry.name for entry in self.former} - running)
        self.wait("the servers have the new file, but do not work together", self.membership_faults)
        self.retire(running)
        for server in busy:
            files, current = self.work[server.name].files, self.facts[server.name].files
            if files != current:
                server.apply(files, current)
                say(f"{server.name}: the old gossip key no longer works")
        failure = departures.finish()
        # A reload alone does not run a handler whose settings have changed.
        self.sync()
        if failure:
            raise failure
        at_once(lambda server: server.call("mark", "unfinished", ""), busy)

    def without_release(self) -> tuple[set[str], int]:
        """The servers that are new or run version 0.4, whose copies count as current, and the last release."""
        statuses = dict(at_once(lambda server: (server.name, server.ask("status")), self.servers))
        new = {name for name in statuses if CONFIG not in self.facts[name].files}
        old = {name for name, status in statuses.items() if status and "release" not in status}
        return new | old, max(status.get("release", 0) for status in statuses.values())

    def install(self, server: Server) -> str:
        supervisor, digest = self.work[server.name].supervisor, self.archives[server.name].digest
        said = server.call("install_release", digest, supervisor, *self.package.options())
        return said.replace(f"{self.facts[server.name].host_name}: ", f"{server.name}: ")

    def accept_keys(self, server: Server) -> None:
        """This also reloads a file that has the keys already, because an interrupted run may not have."""
        facts = self.facts[server.name]
        if facts.members and (self.rotation.keys or facts.unfinished):
            files = with_keys(facts.files, self.rotation.accepting(gossip_keys(facts.files)))
            if self.rotation.keys:
                server.apply(files, facts.files)
            else:
                server.attempt("ask", "reload")
            facts.files = files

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
        if self.dns_faults():
            self.sync()
            if faults := wait_for_none(self.dns_patience(), self.dns_faults, pause=3):
                raise Failure(f"{'; '.join(faults)}. See `picored why`, and where the domain is delegated to.")
        for server in self.servers:
            self.send_mail(server)
        self.wait("failover works, but the status page is missing", self.page_faults)
        tested = hand_over.test_all(self.servers, self.relay.sites)
        say("\n" + first.attempt("ask", "status")[1].decode(errors="replace"))
        records = self.records()
        for text in verdict.answers(records):
            say(text)
        if folder := page_folder(self.work[first.name].files):
            say(f"The status page is in {folder} on each server. Let your web server serve that folder.")
        for text in [it for it in verdict.advice(records) if it not in given] + self.omissions():
            say(f"Note: {text}")
        self.warn_of_broken_sites()
        hand_over.report(tested, self.relay.sites)

    def membership_faults(self, server: Server) -> list[str]:
        return verdict.of_membership(server.name, server.ask("status"), set(self.work), self.down[server.name])

    def faults(self, server: Server) -> list[str]:
        status = server.ask("status")
        if verdict.has_postponed_run(status):
            if not self.postponed_until:
                say("Waiting: the handlers keep within your DNS provider's rate limit. That can take some minutes.")
            self.postponed_until = time.monotonic() + POSTPONED_SECS
        faults = verdict.of_membership(server.name, status, set(self.work), self.down[server.name])
        return faults or verdict.of_handlers(status, server.ask("why"))

    def page_faults(self, server: Server) -> list[str]:
        folder = page_folder(self.work[server.name].files)
        if not folder or not server.attempt("has_page", folder)[0]:
            return []
        return server.ask("status").get("problems") or [f"picored has not written {folder}"]

    def dns_faults(self) -> list[str]:
        first = self.servers[0]
        if not (status := first.ask("status")):
            return [f"picored on {first.name} does not answer"]
        proxies = {name for name, run in plan.programs(self.work[first.name].files).items() if run[0] == "cloudflare"}
        retired = {entry.address for entry in self.former} - self.addresses
        return verdict.of_dns(self.records(), status, retired, proxies)

    def dns_patience(self) -> int:
        secs: int = max([PATIENCE_SECS, *(record.get("patience_secs", 0) for record in self.records())])
        if secs > PATIENCE_SECS:
            say(f"Your DNS provider can be slow to show a change. Waiting for up to {secs // 60} minutes.")
        return secs

    def records(self) -> list[Any]:
        return self.servers[0].objects("records", CONFIG)

    def send_mail(self, server: Server) -> None:
        """Only a real mail shows that the mail server takes it. Each server has a mailer of its own."""
        files = self.work[server.name].files
        if not plan.mailers(files) or self.facts[server.name].mailed == plan.mail_digest(files):
            return
        for name, run in plan.mailers(files).items():
            result = send_test_mail(server, name)
            if not result.get("succeeded"):
                why = result.get("output", f"try `picored test-handler {name} --send` there").strip()
                raise Failure(f"failover works, but {server.name} cannot send mail: {why}")
            say(f"{server.name}: sent a test mail to {', '.join(run[1:])}; check that it arrives")
        server.call("mark", "mailed", plan.mail_digest(files))

    def wait(self, otherwise: str, find: Callable[[Server], list[str]]) -> None:
        def of_all() -> list[str]:
            found = at_once(lambda server: [f"\n  {server.name}: {fault}" for fault in find(server)], self.servers)
            return plan.unique([fault for faults in found for fault in faults])

        # picored itself postpones a run for ten minutes at most.
        while faults := wait_for_none(PATIENCE_SECS, of_all):
            if time.monotonic() > self.postponed_until:
                raise Failure(f"{otherwise}:{''.join(faults)}")
            say("Still waiting for the rate limit.")
