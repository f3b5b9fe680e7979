"""Tests the hand-over after a deploy, and tells the operator which sites lack it."""

from __future__ import annotations

import time
from dataclasses import dataclass, fields
from textwrap import indent
from typing import Any

from .. import say, unique, wait_for_none
from ..ssh.cluster import at_once
from ..ssh.server import Server
from ..wanted import CONFIG

# For the daemon's own test, which follows a reload. It also gets time in proportion to ours.
TEST_SECS = 20
FAULTS_SHOWN_MAX = 6
WORKING = ("on", "partly")


@dataclass
class Proof:
    """As in src/tools/web/hand_over/proof.rs. Older versions lack the fields that have a default."""

    app: str
    protection: str
    faults: list[str]
    lacks_line: bool
    needs_mark: bool = False
    about_writes: str | None = None

    @staticmethod
    def of(line: dict[str, Any]) -> Proof:
        return Proof(**{field.name: line[field.name] for field in fields(Proof) if field.name in line})


def test_all(servers: list[Server], surveys: dict[str, Any]) -> dict[str, list[Proof]]:
    servers = [server for server in servers if server.name in surveys]
    at_once(lambda server: make_marks(server, surveys[server.name]["plan"]), servers)
    return dict(at_once(lambda server: (server.name, test(server, surveys[server.name]["plan"])), servers))


def make_marks(server: Server, plan: Any) -> None:
    server.call("make_marks", *(plan[key] for key in ("marks", "marks_in_memory") if key in plan))
    if "container" in plan:
        server.call("widen_sandbox")


def report(results: dict[str, list[Proof]], surveys: dict[str, Any]) -> None:
    in_use = {site.app for sites in results.values() for site in sites if site.protection != "off"}
    faults = [
        f"{name}: {fault}"
        for name, sites in results.items()
        for site in sites
        for fault in site.faults
        if site.app in in_use
    ]
    if faults:
        say("\nWARNING: not every visitor of a failed application would be handed over. See hand-over.md.")
        for fault in unique(faults)[:FAULTS_SHOWN_MAX]:
            say(f"  {fault}")
    elif in_use and any(site.needs_mark for sites in results.values() for site in sites):
        say("The hand-over works once picored has noticed a failure. Until then, Apache's visitors get errors.")
    elif in_use:
        say("The hand-over works: if an application fails, its visitors are served by another server.")

    for notice in unique([site.about_writes for sites in results.values() for site in sites if site.about_writes]):
        say(notice)

    for name in results:
        if preparations := surveys[name].get("preparations"):
            say("\n  ".join([f"\nOn {name}:", *preparations]))

    lacking = [name for name, sites in results.items() if any(site.lacks_line for site in sites)]
    if lines := unique([line for name in lacking for line in surveys[name]["lines"]]):
        say(f"\nTo lose no request when an application fails, add picored's line on {', '.join(lacking)}.")
        say("Then reload the web server, and deploy again.")
        for line in lines:
            say(indent(line, "  "))


def test(server: Server, plan: Any) -> list[Proof]:
    """Only the daemon's own test has an effect. Without a reload, that may be ten minutes away."""
    known: dict[str, Any] = {}

    def disputed() -> list[str]:
        known.update({app["name"]: app.get("hand_over") for app in server.ask("status").get("apps", [])})
        return [site.app for site in sites if known.get(site.app) != site.protection]

    began = time.monotonic()
    sites = [Proof.of(line) for line in server.objects("hand_over", "test", CONFIG)]
    patience = TEST_SECS + int(3 * (time.monotonic() - began))

    # The operator is told about these now, so a line that he has removed is no alarm.
    off = [site.app for site in sites if site.protection == "off"]
    forgotten = off and server.call("forget_hand_over", plan["marks"], *off)
    if not forgotten and len(off) == len(sites) and not disputed():
        return sites

    server.attempt("ask", "reload")
    apps = wait_for_none(patience, disputed, pause=0.3)
    for site in sites:
        if site.app in apps and not site.faults:
            found = known.get(site.app) or "nothing"
            site.faults.append(f"{site.app}: picored itself reports `{found}`; see `picored doctor` and its log")
    return sites


def unprotected(status: Any) -> list[str]:
    """The published apps whose visitors this server cannot hand over."""
    published = {handler["app"] for handler in status.get("handlers", [])}
    apps = [app for app in status["apps"] if any(one["node"] == status["node"] for one in app["instances"])]
    return [app["name"] for app in apps if app["name"] in published and app.get("hand_over") not in WORKING]
