"""The members that a release does not reach: those of --skip, and those that the operator's file lacks."""

from __future__ import annotations

from typing import Any

from .. import say


class Absentees:
    def __init__(self, statuses: dict[str, Any], in_file: set[str], skipped: set[str]) -> None:
        apps = [app for status in statuses.values() for app in status.get("apps", [])]
        instances = [one for app in apps for one in app["instances"]]
        self.unlisted = {one["node"] for one in instances if one["member"] != "left"} - in_file
        self.names = self.unlisted | (skipped & in_file)

        running = [one for one in instances if one["node"] in self.names and one["member"] == "alive"]
        # These keep their visitors, because picored does not count a running server as an old copy.
        self.running = {one["node"] for one in running if one["state"] != "down"}

    def warn_of_unlisted(self) -> None:
        if names := ", ".join(sorted(self.unlisted)):
            say(f'WARNING: the cluster also has {names}, which this leaves out: your file lacks it in "nodes".')

    def explain(self, remedy: str) -> None:
        if names := ", ".join(sorted(self.running)):
            say(
                f"WARNING: {names} is running, and its visitors get the old version until you {remedy} with it. "
                "`picored maint on` there keeps it out of DNS."
            )
        if names := ", ".join(sorted(self.names - self.running)):
            say(f"Note: when {names} is back, {remedy}. picored keeps an old copy out of DNS until then.")
