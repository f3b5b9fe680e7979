"""Which sites were broken before the deploy. They block no other change, and deploy does not wait for them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from .preflight import Line

# The default interval and timeout of a check.
NEXT_CHECK_SECS = 15


@dataclass
class Broken:
    # `picored status -v` with the old file, by server. It is empty where no daemon answers.
    statuses: dict[str, Any]
    # The servers that this deploy retires.
    leaving: set[str]

    def on(self, server: str) -> set[str]:
        """The apps whose checks may fail there. A new server is excused only from those that work nowhere."""
        failing = {name: self.apps(name, passed=False) for name in self.statuses}
        working = {name: self.apps(name, passed=True) - failing[name] for name in self.statuses}
        works_on_leaving = {app for name in self.leaving for app in working[name]}
        works_on_staying = {app for name in set(working) - self.leaving for app in working[name]}

        if self.statuses[server]:
            # A deploy that retires a site's last working server does break that site.
            return failing[server] - (works_on_leaving - works_on_staying)
        return {app for apps in failing.values() for app in apps} - works_on_leaving - works_on_staying

    def apps(self, server: str, passed: bool) -> set[str]:
        """The apps that have a check with this last result."""
        apps = self.statuses[server].get("apps", [])
        return {app["name"] for app in apps if any(check["last_passed"] is passed for check in app["checks"])}

    def unnoticed(self, reports: dict[str, list[Line]]) -> list[str]:
        """The failed tests of apps that pass with the old file. The daemon's next check may still fail too."""
        found = []
        for server, lines in reports.items():
            passing = self.apps(server, passed=True) - self.apps(server, passed=False)
            found += sorted(checks_with("fail", lines) & passing)
        return found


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
