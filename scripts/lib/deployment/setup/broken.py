"""Tells the operator which sites are down anyway. src/tools/setup/broken.rs decides which of them a deploy excuses."""

from __future__ import annotations

from typing import Any

from .preflight import Line

# The default interval and timeout of a check.
NEXT_CHECK_SECS = 15


def failing_apps(status: Any) -> set[str]:
    """The apps with a check whose last result was a failure, by `picored status -v`."""
    apps = status.get("apps", [])
    return {app["name"] for app in apps if any(check["last_passed"] is False for check in app["checks"])}


def checks_with(verdict: str, lines: list[Line]) -> set[str]:
    return {line.name for line in lines if (line.test, line.verdict) == ("check", verdict)}


def old_copies(status: Any) -> set[str]:
    """The apps that a server reports as down because it has missed a release."""
    return {app["name"] for app in status.get("apps", []) if app.get("copy") == "out"}


def warnings(down: dict[str, set[str]]) -> list[str]:
    """`down` has the apps by server."""
    alike: dict[str, list[str]] = {}
    for app in sorted({app for apps in down.values() for app in apps}):
        alike.setdefault(", ".join(server for server in down if app in down[server]), []).append(app)
    return [
        f"WARNING: down on {servers}, but not because of this deploy: {', '.join(apps)}. See `picored why`."
        for servers, apps in alike.items()
    ]
