"""Takes retired addresses out of the DNS names that leave the file in the same deploy.

No daemon knows those names afterwards, so deploy runs their old handlers once more. Before anything changes, a server
gets a note of those runs with its old file. After an interruption, the next deploy finds that note.
"""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from typing import Any

from .. import Failure, say, wait_for_none
from ..facts import Facts
from ..ssh.cluster import at_once
from ..ssh.server import Server
from ..wanted import CONFIG, Files, parsed
from . import sites, zone
from .sites import Departure, Name

NOTE = "/etc/picored/.deployed/departures"
EARLIER = "/etc/picored/.deploy/earlier.json"
RETRY_SECS = 15


@dataclass
class LastRun:
    departure: Departure
    server: Server
    # The text of that server's old file.
    config: str


class Departures:
    def __init__(self, servers: list[Server], facts: dict[str, Facts], new: Files, former: set[str]) -> None:
        """`servers` are those that stay, and then those that leave. `former` has the names of all that are retired."""
        self.facts, self.former = facts, former
        self.found: dict[str, Departure] = {}
        self.runs: list[LastRun] = []

        # A secret that the operator does not have stays as it is on the servers, and may hold DNS_NAME.
        secrets = {path: text for server in servers for path, text in facts[server.name].files.items()}
        self.staying = sites.names_in({**secrets, **new})
        self.changes = sites.changes([facts[server.name].files for server in servers], {**secrets, **new})
        self.addresses = set(sites.addresses_in(new))
        self.gone = {address for one in facts.values() for address in sites.addresses_in(one.files)} - self.addresses

        notes = at_once(lambda server: (server, server.read([NOTE]).get(NOTE)), servers)
        self.noted = {server: note for server, note in notes if note}
        for server, note in self.noted.items():
            self.resume(server, note)
        for server in servers:
            self.find(server)

    def resume(self, server: Server, note: bytes) -> None:
        for entry in parsed(note, list):
            name = Name(**entry["name"])
            kept = {address: node for address, node in entry["kept"].items() if address not in self.gone}
            if str(name) not in self.staying:
                self.found[str(name)] = Departure(name, kept, entry["removed"])
                self.runs.append(LastRun(self.found[str(name)], server, entry["config"]))

    def find(self, server: Server) -> None:
        files = self.facts[server.name].files
        known = {*self.staying, *self.found}
        if not (names := [name for text, name in sites.names_in(files).items() if text not in known]):
            return

        status, records = server.ask("status"), look_up(server, CONFIG)
        retired = [one for app in status.get("apps", []) for one in app["instances"] if one["node"] in self.former]
        self.gone |= {address for one in retired for address in one["addrs"]} - self.addresses
        # It keeps the old file until it stops, and may still add itself. Up to version 0.4 it also removes the others.
        is_contested = any(one["member"] == "alive" for one in retired)

        for name in names:
            record = records.get(name.dns, {})
            if record and zone.owner(record) in self.staying:
                self.changes.append(f"{name} leaves the file, but still follows {zone.owner(record)} by its CNAME")
                continue
            departure = self.found[str(name)] = Departure.of(name, record, status, self.gone)
            if departure.removed or (is_contested and self.addresses & set(departure.kept)):
                self.runs.append(LastRun(departure, server, files[CONFIG].decode()))

    def lines(self) -> list[str]:
        return list(dict.fromkeys(self.changes)) + [str(departure) for departure in self.found.values()]

    def save(self) -> None:
        for server in {*self.noted, *(run.server for run in self.runs)}:
            entries = [{**asdict(run.departure), "config": run.config} for run in self.runs if run.server is server]
            self.noted[server] = json.dumps(entries).encode()
            if entries:
                server.call("keep_private", NOTE, data=self.noted[server])
            else:
                server.call("rm", "-f", NOTE)

    def finish(self) -> Failure | None:
        """A failure is returned, so that it does not hold up the sites that stay."""
        faults = wait_for_none(RETRY_SECS, self.try_all, pause=RETRY_SECS / 2)
        self.save()
        if faults:
            servers = ", ".join(sorted({run.server.name for run in self.runs}))
            return Failure(
                f"the servers have the new file, but:{''.join(faults)}\nRun deploy again. Or correct those records "
                f"yourself, and delete {NOTE} on {servers}."
            )
        return None

    def try_all(self) -> list[str]:
        faults = []
        for run in list(self.runs):
            if why := perform(run):
                faults.append(f"\n  {run.departure.name} should keep only {zone.listed(run.departure.kept)}: {why}")
            else:
                say(str(run.departure))
                self.runs.remove(run)
        return faults


def perform(run: LastRun) -> str:
    """Returns why it has failed, or nothing."""
    name, kept = run.departure.name, run.departure.kept
    request = {"handler": name.handler, "app": name.app, "names": name.dns, "addresses": list(kept.items())}
    run.server.stage({EARLIER: run.config.encode()})
    code, said = run.server.attempt("last_run", f"{EARLIER}.new", data=json.dumps(request).encode())
    if code == 0:
        return ""

    # The name may be right already, or deleted, while the new token has no right to it.
    answer = look_up(run.server, f"{EARLIER}.new").get(name.dns, {}).get("answer")
    if answer and set(answer["addresses"]) in (set(kept), set()):
        return ""
    return said.decode(errors="replace").strip() or f"exit {code}"


def look_up(server: Server, config: str) -> dict[str, Any]:
    return {record["name"]: record for record in server.objects("records", config)}
