"""Whether a server is back after its turn. A release needs no build of picored, so this reads `status` and `why`."""

from typing import Any

from ..setup.broken import old_copies


def of_membership(name: str, status: Any) -> list[str]:
    """What keeps the server from working as a member: a silent daemon, a rule that it waits for, or a failing app."""
    if not status:
        return ["picored does not answer"]
    if status["node"] != name:
        return [f"picored runs as {status['node']}"]
    faults = [f"it makes no changes: {status['waiting']}"] if status["waiting"] else []
    failing = [app for app in status["apps"] if app["state"] in ("down", "unknown") and not app["forced"]]
    failing = [app for app in failing if app["name"] not in old_copies(status)]
    return faults + [f"{app['name']} is {app['state']}: {app['summary']}" for app in failing]


def of_addresses(status: Any, why: Any) -> list[str]:
    """The server's addresses that are not published yet, for the apps that are up there."""
    up = set()
    for app in status["apps"]:
        is_withdrawn = any(one["node"] == status["node"] and one["withdrawn_by"] for one in app["instances"])
        if app["state"] == "up" and not is_withdrawn:
            up.add(app["name"])

    published = [app for app in why.get("apps", []) if app["name"] in up and app["jobs"]]
    own = [address for app in published for address in app["addresses"] if address["node"] == status["node"]]
    due = [address for address in own if address["publish"] or "backup" not in address.get("flags", [])]
    due = [address for address in due if "unreachable" not in address.get("flags", [])]
    return [f"{address['address']} is not published: {address['why']}" for address in due if not address["shown"]]
