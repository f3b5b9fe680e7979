"""Keeps the files that web servers include current, and tells the operator if renewals would fail.

`picored __renewals` finds a server's ACME clients, and tests the relay with real requests. `picored __web-files` makes
the files. src/tools/web/update/ finds out what changes, and puts that into effect.
"""

from __future__ import annotations

import contextlib
import json
from dataclasses import asdict, dataclass, replace
from textwrap import indent
from typing import Any

from .. import Failure, Options, confirm, say, unique, wait_for_none
from ..ssh.cluster import Cluster, at_once
from ..ssh.server import Server
from ..wanted import CONFIG, Files
from . import phases
from .preflight import Line, has_failed

STAGED = f"{CONFIG}.new"
# Some web servers finish a reload after the command has returned.
RELOAD_SECS = 3
# The survey of a server that shares no name.
ALONE: Any = {"renewals": [], "names": [], "peers": [], "token": ""}
WEB_FOLDER = "/etc/picored-web"


@dataclass
class Update:
    server: Server
    # The files that change.
    files: Files
    # `WebUpdate` in src/tools/web/update/.
    planned: Any
    # The line for the operator. It is `None` if nothing changes.
    step: str | None

    def apply(self) -> list[str]:
        """Returns the failure, if any. A broken web server must not hold up a change to failover."""
        for path, content in self.files.items():
            self.server.call("stage_relay", path, data=content)
        try:
            applied = phases.run(self.server, "web-apply", self.planned)
        except phases.Refusal as error:
            return [f"{self.server.name}: {error}"]

        for note in applied["notes"]:
            say(f"{self.server.name}: {note}")
        return [f"{self.server.name}: {applied['failure']}"] if applied["failure"] else []


class Relay:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        # By server. Empty if no certificate depends on the relay.
        self.surveys: dict[str, Any] = {}
        # The same, whether or not one does.
        self.sharing: dict[str, Any] = {}
        # The surveys for the hand-over.
        self.sites: dict[str, Any] = {}
        self.updates: list[Update] = []
        self.failures: list[str] = []
        # False after a dry run, or a "no".
        self.is_written = True

    def plan(self, leaving: list[Server]) -> None:
        """Needs the staged files, and changes nothing."""
        self.survey()
        self.sites = ask_all(self.cluster.servers, "hand_over", "survey", STAGED)
        updates = at_once(self.update_for, self.cluster.servers) + at_once(self.last_update_for, leaving)
        self.updates = [update for update in updates if update.step]

    def survey(self) -> None:
        self.sharing = ask_all(self.cluster.servers, "renewals", STAGED)
        self.surveys = self.sharing if any(survey["is_needed"] for survey in self.sharing.values()) else {}

    def update_for(self, server: Server) -> Update:
        return self.difference(server, self.sharing.get(server.name, ALONE), self.sites.get(server.name))

    def last_update_for(self, server: Server) -> Update:
        """A server that leaves stays in DNS until its successor has a certificate."""
        own = ask_all([server], "renewals", CONFIG).get(server.name, ALONE)
        peers = unique([peer for survey in self.sharing.values() for peer in survey["peers"]])
        sites = ask_all([server], "hand_over", "survey", CONFIG).get(server.name)
        return self.difference(server, own | {"peers": peers}, sites)

    def difference(self, server: Server, renewals: Any, sites: Any) -> Update:
        wanted = self.render(server, renewals, sites)
        reply = phases.run(server, "web-plan", {"files": wanted, "sites": sites, "token": renewals["token"]})
        changed = {path: wanted[path].encode() for path in reply["update"]["paths"]}
        return Update(server, changed, reply["update"], reply["step"])

    def render(self, server: Server, renewals: Any, sites: Any) -> dict[str, str]:
        if not sites and not self.surveys:
            return {}
        everywhere = {"all_renewals": list(self.sharing.values()), "all_sites": list(self.sites.values())}
        request = json.dumps({"renewals": renewals, "sites": sites, **everywhere})

        code, said = server.attempt("web_files", data=request.encode())
        if code:
            raise Failure(f"{server.name}: {said.decode(errors='replace').strip()}")
        return dict(json.loads(said))

    def steps(self) -> list[str]:
        alike: dict[str, list[str]] = {}
        for update in self.updates:
            alike.setdefault(str(update.step), []).append(update.server.name)
        return [f"{', '.join(names)}: {line}" for line, names in alike.items()]

    def write_ahead(self, options: Options) -> None:
        """A new server needs the relay to get a certificate, and the certificate to pass its tests."""
        if not self.surveys:
            return
        self.is_written = not self.updates or self.offer(options)
        if self.is_written:
            self.write()
        self.updates = []

    def write_first_files(self, reports: dict[str, list[Line]], options: Options) -> None:
        """A new server fails its check until its web server has the site, and that includes these files."""
        if options.is_dry_run:
            return
        pending = [
            {
                "name": update.server.name,
                "update": update.planned,
                "findings": [asdict(line) for line in reports.get(update.server.name, [])],
            }
            for update in self.updates
        ]
        due = phases.run(self.cluster.servers[0], "web-ahead", pending)
        first = [replace(one, planned=due[one.server.name]) for one in self.updates if one.server.name in due]
        if not first:
            return

        with contextlib.suppress(Failure):
            if not options.is_confirmed:
                confirm(f"Write {WEB_FOLDER}, so that the web servers can include it?")
            at_once(Update.apply, first)
            say(f"{', '.join(update.server.name for update in first)}: wrote {WEB_FOLDER}")

    def without_certificate(self, reports: dict[str, list[Line]]) -> list[str]:
        """The servers whose checks fail, and that have yet to get the certificate that another one renews."""
        renewed = {name: {renewal["name"] for renewal in survey["renewals"]} for name, survey in self.surveys.items()}
        anywhere = {name for names in renewed.values() for name in names}
        return [name for name in renewed if anywhere and not renewed[name] and has_failed(reports[name], "check")]

    def next_step(self, waiting: list[str]) -> str:
        """After a failed test. It is empty unless a certificate is missing."""
        if not waiting:
            return ""
        if not self.is_written:
            return f" deploy again, and let it write the relay, which {', '.join(waiting)} need to get a certificate."

        steps = []
        faults = [fault for survey in self.surveys.values() for fault in survey["faults"]]
        if lacking := unique([fault["server"] for fault in faults if fault["lacks_include"]]):
            lines = unique([line for survey in self.sites.values() for line in survey["lines"]])
            steps.append(
                f"On {', '.join(lacking)}, add picored's line to the web server, and reload it:"
                + "".join("\n" + indent(line, " " * 7) for line in lines or self.includes())
            )
        steps += self.failures + unique(
            [f"{one['server']}: {one['text']}" for one in faults if not one["lacks_include"]]
        )
        steps.append(f"Get the certificate on {', '.join(waiting)}, as you did on the first server (certificates.md).")
        return "".join(f"\n  {number}. {step}" for number, step in enumerate([*steps, "Deploy again."], 1))

    def includes(self) -> list[str]:
        return unique([line for survey in self.surveys.values() for line in survey["includes"]])

    def offer(self, options: Options) -> bool:
        say("\nCertificates are renewed over HTTP, so each server must pass the CA's requests on to the others.")
        for step in self.steps():
            say(f"  {step}")
        if options.is_dry_run or options.is_confirmed:
            return not options.is_dry_run

        try:
            confirm("Write the relay?")
        except Failure:
            return False
        return True

    def warn_of_unknown_client(self, records: list[Any]) -> None:
        """A client may not be found, and its renewals break as soon as the name has a second server."""
        renewed = {renewal["name"] for survey in self.sharing.values() for renewal in survey["renewals"]}
        answers = {record["name"]: record["answer"]["addresses"] for record in records if record.get("answer")}
        growing = [
            name
            for survey in self.sites.values()
            for site in survey["plan"]["sites"]
            for name in site["names"]
            if any(survey["plan"]["peers"][peer]["addr"] not in answers.get(name, []) for peer in site["peers"])
        ]
        if not self.surveys and (names := sorted(set(growing) - renewed)):
            more = " and others" if names[1:] else ""
            say(f"Note: more servers will answer for {names[0]}{more}, and no ACME client for HTTP-01 was found.")
            say("      If you have one, as in a container, its renewals will fail: see certificates.md.")

    def confirm_faults(self, options: Options) -> None:
        for name, survey in self.sites.items():
            if warnings := survey.get("warnings"):
                say("\n  ".join([f"\nWARNING for {name}:", *warnings, *survey["preparations"]]))
        if self.surveys:
            self.warn()
        if self.faults() and not options.is_confirmed and not options.is_dry_run:
            confirm("Go on although renewals would fail?")

    def write(self) -> None:
        def test_again() -> list[str]:
            self.survey()
            return self.faults()

        if not self.updates:
            return
        has_reloads = any(update.planned["reloads"] for update in self.updates)
        self.failures = [failure for failures in at_once(Update.apply, self.updates) for failure in failures]
        self.updates = []
        if self.surveys:
            wait_for_none(RELOAD_SECS if has_reloads else 0, test_again)

    def faults(self) -> list[str]:
        faults = [fault for survey in self.surveys.values() for fault in survey["faults"]]
        faults = [fault for fault in faults if fault["server"] not in self.cluster.skipped]
        lines = self.failures + [f"{fault['server']}: {fault['text']}" for fault in faults]
        for fault in faults:
            if fault["lacks_include"] and fault["server"] in self.surveys:
                lines += [f"Add this line and reload {line}" for line in self.surveys[fault["server"]]["includes"]]
        return unique(lines)

    def warn(self) -> None:
        if self.surveys and (names := self.cluster.left_out()):
            say(f"Note: deploy to {names} soon. While its relay is out of date, a newer server's renewals can fail.")
        if not (faults := self.faults()):
            return
        if not self.surveys:
            say("\nWARNING: the hand-over is out of date. Repair that web server, and deploy again.")
            say("\n".join(f"  {fault}" for fault in faults))
            return
        say("\nWARNING: with several servers in DNS, certificates will fail to renew, and then expire.")
        for fault in faults:
            say(f"  {fault}")
        if self.failures:
            say("  Repair that web server, and deploy again.")
        else:
            say("  Once that is fixed, get any missing certificate, and deploy again. See certificates.md.")


def ask_all(servers: list[Server], *words: str) -> dict[str, Any]:
    answers = at_once(lambda server: (server.name, server.objects(*words)), servers)
    return {name: objects[0] for name, objects in answers if objects}
