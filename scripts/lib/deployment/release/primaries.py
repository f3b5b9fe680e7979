"""The primaries whose data is copied to standbys. They get a release first, so that no copy undoes a migration."""

from __future__ import annotations

from typing import Any

from .. import say
from ..ssh.cluster import at_once
from ..ssh.server import Server


def find(servers: list[Server], statuses: dict[str, Any], apps: set[str] | None) -> dict[str, str]:
    """The current primary of each app with `copy`, which the file may not name. `apps` is None for all apps."""
    copied = {
        app["name"]
        for status in statuses.values()
        for app in status["apps"]
        if any(one.get("copy_age_secs") is not None for one in app["instances"])
    }
    wanted = copied if apps is None else copied & apps
    if not wanted:
        return {}

    replies: list[Any] = at_once(lambda server: server.ask("why"), servers)
    answers = [app for reply in replies for app in reply.get("apps", [])]
    return {app["name"]: app["primary"] for app in answers if app["name"] in wanted and app.get("primary")}


def warn(primaries: dict[str, str], order: list[str], members: set[str], left_out: set[str]) -> None:
    """Names each primary that does not come first. `members` take part, and `left_out` run without taking part."""
    for app, primary in sorted(primaries.items()):
        if primary in left_out:
            say(
                f"WARNING: this leaves out {primary}, the primary of {app}. A copy will undo any database migration "
                "on its standbys."
            )
        elif primary not in members:
            say(f"Note: {primary}, the primary of {app}, is out. Copies from it resume once it has every release.")
        elif primary in order and (earlier := ", ".join(order[: order.index(primary)])):
            say(
                f"Note: {earlier} must come before {primary}, the primary of {app}. Copies pause for up to three "
                f"minutes. After that, they undo any migration on the standbys until {primary} has had its turn."
            )
