"""The members of a pool that "nodes" does not list. Only the running daemons know them."""

from __future__ import annotations

import ipaddress
import re
from typing import Any

from . import say
from .ssh.cluster import Cluster, at_once, unreachable
from .ssh.server import Server
from .wanted import CONFIG, Entry, Wanted, settings

# A member's name comes from gossip, and ssh must not take it for an option.
PLAIN_NAME = re.compile(r"[A-Za-z0-9][\w.-]*")


def is_pool(wanted: Wanted) -> bool:
    return settings(wanted.files[wanted.entries[0].name]).get("pool") is True


def unlisted(wanted: Wanted, members: list[Any]) -> list[Any]:
    """Those of the `members` that belong to the pool without an entry. There are none unless the file is a pool's."""
    if not is_pool(wanted):
        return []

    retired = settings(wanted.files[wanted.entries[0].name]).get("safety", {}).get("retired", [])
    known = {entry.name for entry in wanted.entries} | set(retired)
    # A member without a version is a Serf agent.
    found = {one["name"]: one for one in members if one["version"] and one["state"] != "left"}
    return [found[name] for name in sorted(found.keys() - known)]


def add_members(cluster: Cluster) -> None:
    """Logs in to the running members too, so that a release or a removal reaches the whole pool."""
    if not is_pool(cluster.wanted):
        return
    replies: list[Any] = at_once(lambda server: server.ask("members"), cluster.servers)
    members = unlisted(cluster.wanted, [member for reply in replies for member in reply.get("members", [])])

    # The user is that of the first server.
    user = cluster.servers[0].entry.login.rpartition("@")[0]
    running = [one for one in members if one["state"] == "alive" and PLAIN_NAME.fullmatch(one["name"])]
    entries = [entry_of(member, user) for member in running]
    servers, lost = cluster.log_in(entries)
    if lost:
        raise unreachable(lost)

    for server in servers:
        if is_member(server):
            cluster.servers.append(server)
        else:
            say(f"Note: {server.name} is left out, because SSH leads to another machine at {server.entry.address}.")
    # From here on, the members count as servers of the file, and those without a login as skipped.
    for member in members:
        cluster.wanted.files[member["name"]] = {CONFIG: cluster.wanted.files[cluster.servers[0].name][CONFIG]}
    cluster.skipped |= {member["name"] for member in members} - {server.name for server in cluster.servers}


def entry_of(member: Any, user: str) -> Entry:
    address = str(ipaddress.ip_address(member["address"].rpartition(":")[0].strip("[]")))
    return Entry(member["name"], address, f"{user}@{address}" if user else "")


def is_member(server: Server) -> bool:
    """A NAT router may answer SSH itself."""
    return bool(server.ask("status").get("node") == server.name)
