"""Judges the JSON of `picored status`, `picored why` and `picored __records`. Each function returns sentences."""

from collections.abc import Collection
from typing import Any

from . import zone
from .broken import old_copies
from .zone import listed


def of_membership(name: str, status: Any, expected: set[str], broken: Collection[str] = ()) -> list[str]:
    """Whether the server is a working part of the cluster. The `broken` apps may be down."""
    if not status:
        return ["picored does not answer"]
    if status["node"] != name:
        return [f"picored runs as {status['node']}"]
    alive = {server["node"] for server in status["servers"] if server["state"] == "alive"}
    faults = [f"it does not see {other}" for other in sorted(expected - alive)]
    faults += [f"it makes no changes: {status['waiting']}"] if status["waiting"] else []
    failing = [app for app in status["apps"] if app["state"] in ("down", "unknown") and not app["forced"]]
    failing = [app for app in failing if app["name"] not in {*broken, *old_copies(status)}]
    return faults + [f"{app['name']} is {app['state']}: {app['summary']}" for app in failing]


def of_handlers(status: Any, why: Any) -> list[str]:
    """Whether the server has nothing left to publish, and could take over."""
    # A site that is down is critical everywhere, and so is a server without a working app. `of_membership` judges both.
    served = {app["state"] for app in status["apps"]} - {"none"}
    is_explained = status["overrides"] or served == {"down"} or any(app.get("site") == "down" for app in status["apps"])
    faults = [status["summary"]] if status["code"] > 1 and not is_explained else []
    for handler in status["handlers"]:
        is_busy = handler["mode"] in ("sync", "picored1") and handler["phase"] != "idle"
        if (is_busy and handler["app"] not in never_served(status)) or handler["failing"] or handler["gave_up"]:
            faults.append(f"the handler {handler['name']} is not done: {handler['waits'] or handler['said']}")
    for server in status["servers"]:
        if server["node"] == status["node"] and server["takes_over"] is False:
            faults.append(f"it could not take over: {server['obstacle']}")
    return faults + of_addresses(status, why)


def has_postponed_run(status: Any) -> bool:
    """Whether a handler waits for its provider's rate limit, which does not count as a failure."""
    return any(one["phase"] == "backoff" and not one["failures_in_a_row"] for one in status.get("handlers", []))


def never_served(status: Any) -> set[str]:
    """The sites that are down and have no published set to keep. Their handlers do not run."""
    return {app["name"] for app in status["apps"] if app.get("site") == "down" and app["publish"] is None}


def of_addresses(status: Any, why: Any) -> list[str]:
    """Whether the server is published for each app that is up there."""
    up = set()
    for app in status["apps"]:
        is_withdrawn = any(one["node"] == status["node"] and one["withdrawn_by"] for one in app["instances"])
        up |= {app["name"]} if app["state"] == "up" and not is_withdrawn else set()
    published = [app for app in why.get("apps", []) if app["name"] in up and app["jobs"]]
    own = [address for app in published for address in app["addresses"] if address["node"] == status["node"]]
    # Version 0.3 has no flags, so any address that it does not want may be a backup.
    due = [address for address in own if address["publish"] or "backup" not in address.get("flags", ["backup"])]
    due = [address for address in due if "unreachable" not in address.get("flags", [])]
    return [f"{address['address']} is not published: {address['why']}" for address in due if not address["shown"]]


def of_dns(records: list[Any], status: Any, retired: set[str], proxies: set[str]) -> list[str]:
    """`retired` has addresses. `proxies` has the handlers whose provider may answer with addresses of its own."""
    sets = {app["name"]: set(app["publish"] or []) for app in status["apps"]}
    ours = retired | {address for app in status["apps"] for one in app["instances"] for address in one["addrs"]}
    faults = [f"{address} is retired, but stays published" for its in sets.values() for address in its & retired]
    for record in records:
        apps = [handler["app"] for handler in status["handlers"] if handler["name"] == record["handler"]]
        if not record["managed"] or not record["answer"] or set(apps) <= never_served(status):
            continue
        answered = set(record["answer"]["addresses"])
        wanted = [of_types(record, sets[app]) for app in apps]
        is_proxied = record["handler"] in proxies and answered and not answered & ours
        if answered not in wanted and not is_proxied:
            faults.append(f"DNS answers {listed(answered)} for {record['name']}, instead of {listed(wanted[0])}")
    return faults


def answers(records: list[Any]) -> list[str]:
    """What the name servers have confirmed, and what they have not."""
    alike: dict[str, list[str]] = {}
    for record in records:
        if not record["managed"]:
            continue
        if not record["answer"]:
            text = "DNS is not confirmed: no name server answered for {}. Check where the domain is delegated to."
        elif zone.is_proxied(record):
            text = "Cloudflare's proxy answers for {}, so only its API has confirmed the servers behind it."
        else:
            text = f"DNS answers {listed(set(record['answer']['addresses']))} for {{}}."
        alike.setdefault(text, []).append(record["name"])

    lines = [text.format(", ".join(names)) for text, names in alike.items()]
    return lines or ["DNS is not confirmed: deploy has found no DNS_NAME to look up."]


def advice(records: list[Any]) -> list[str]:
    """What will spoil a failover although picored works."""
    return [text for record in records for text in record.get("advice", [])]


def of_types(record: Any, addresses: set[str]) -> set[str]:
    types = (record["types"] or "A AAAA").split()
    return {address for address in addresses if ("AAAA" if ":" in address else "A") in types}
