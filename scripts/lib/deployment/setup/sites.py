"""The sites and DNS names that come or go with the new file, and what their records will be."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Any

from .. import Failure
from ..wanted import Files, expanded, settings, word
from .zone import is_proxied, listed, split_names


@dataclass(frozen=True)
class Name:
    """What a shared `sync` handler writes for one app."""

    app: str
    handler: str
    # Empty if the handler has no DNS_NAME.
    dns: str

    def __str__(self) -> str:
        return self.dns or f"the set of the handler {self.handler} for {self.app}"


@dataclass
class Departure:
    """A name that leaves the file. Nothing updates its records afterwards."""

    name: Name
    # The addresses that it keeps, each with the name of its server.
    kept: dict[str, str]
    removed: list[str]

    @staticmethod
    def of(name: Name, record: Any, status: Any, gone: set[str]) -> Departure:
        """`record` is its line of `picored __records`. `gone` has the addresses that leave the file."""
        app: Any = next((app for app in status.get("apps", []) if app["name"] == name.app), {})
        owners = {address: one for one in app.get("instances", []) for address in one["addrs"]}
        is_visible = record.get("answer") and not is_proxied(record)
        current = set(record["answer"]["addresses"] if is_visible else app.get("publish") or [])

        kept = current
        if current & gone:
            staying = set(owners) - gone
            healthy = {address for address in staying if is_healthy(owners[address])}
            failing = staying - healthy
            # A backup takes the retired server's place. A failing server is still better than a stranger's.
            kept = current - gone - failing or healthy or current - gone or staying
            if not kept:
                raise Failure(
                    f"{name} leaves the file, and would keep only {listed(current)}, which leaves too. Change the "
                    "servers and the sites in two deploys, or delete that record first. Nothing was changed."
                )

        servers = {address: owners.get(address, {}).get("node", address) for address in sorted(kept)}
        return Departure(name, servers, sorted(current - kept))

    def __str__(self) -> str:
        loses = f", and loses {listed(self.removed)}" if self.removed else ""
        return f"{self.name} gets no more failover: it keeps {listed(self.kept) if self.kept else 'its records'}{loses}"


def is_healthy(instance: Any) -> bool:
    """The state is unknown on a server that has the new file already."""
    return instance["member"] == "alive" and instance["state"] in ("up", "unknown")


def names_in(files: Files) -> dict[str, Name]:
    """By their text, which stays the same if a site is renamed."""
    names = []
    for name, handler in expanded(files, "handlers").items():
        if (word(handler, "mode", "sync"), word(handler, "where", "one")) != ("sync", "one"):
            continue
        for app in as_list(handler.get("apps")) or expanded(files, "apps"):
            names += [Name(app, name, dns) for dns in dns_names(handler, files) or [""]]
    return {str(name): name for name in names}


def dns_names(handler: Any, files: Files) -> list[str]:
    secrets = files.get(handler.get("env_file"), b"").decode(errors="replace")
    in_secrets = re.search(r"""(?m)^\s*(?:export\s+)?DNS_NAME\s*=\s*["']?([^"'#\n]*)""", secrets)
    text = in_secrets[1] if in_secrets else handler.get("env", {}).get("DNS_NAME", "")
    return split_names(text)


def addresses_in(files: Files, app: str = "") -> dict[str, str]:
    """The addresses in "nodes" with their servers: all, or those that serve `app`."""
    addresses = {}
    for name, node in expanded(files, "nodes").items():
        if not app or app in as_list(node.get("apps", app)):
            addresses.update(dict.fromkeys(as_list(node.get("publish")), name))
    return addresses


def apps_of(files: Files, server: str) -> set[str]:
    node = expanded(files, "nodes").get(server, {})
    return {app for app in expanded(files, "apps") if app in as_list(node.get("apps", app))}


def changes(old: list[Files], new: Files) -> list[str]:
    """The plan's lines about sites, and about the names that come. `old` has each server's files."""
    old = [files for files in old if settings(files)]
    before = {app for files in old for app in expanded(files, "apps")}
    after = expanded(new, "apps")
    lines = [f"add the site {app}" for app in after if app not in before]
    lines += [f"remove the site {app}" for app in sorted(before - set(after))]

    earlier = {text: name for files in old for text, name in names_in(files).items()}
    alike: dict[str, list[str]] = {}
    for text, name in names_in(new).items():
        if text not in earlier:
            limit = after.get(name.app, {}).get("publish_max")
            servers = f"at most {limit} of the healthy servers" if limit else "the healthy servers"
            addresses = addresses_in(new, name.app)
            alike.setdefault(f"{servers} among {listed(addresses)}" if addresses else servers, []).append(text)
        elif earlier[text].app != name.app:
            lines.append(f"{text} keeps its failover, and moves from the site {earlier[text].app} to {name.app}")
    return lines + [f"{', '.join(names)} will point to {servers}" for servers, names in alike.items()]


def as_list(value: Any) -> list[str]:
    return [value] if isinstance(value, str) else list(value or [])
