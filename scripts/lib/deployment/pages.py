"""Compares home pages, which `picored __visit` grades on each server. `maint run` does that itself within a turn."""

from __future__ import annotations

from typing import Any

from .cluster import at_once
from .preflight import Line
from .server import Server
from .wanted import CONFIG

# By app.
Pages = dict[str, Any]
ADVICE = "If that is intended, add --any-page"


def can_visit(server: Server) -> bool:
    """Version 0.6 cannot."""
    return not server.attempt("ask", "__visit")[0]


def visit(server: Server, config: str = CONFIG, *folder: str) -> Pages:
    return {page["app"]: page for page in server.objects("visit", config, *folder)}


def worse(pages: Pages, others: list[Pages]) -> dict[str, str]:
    """Describes each page that is worse than the best of the `others`."""
    faults = {}
    for app, page in pages.items():
        best = max((other[app] for other in others if app in other), key=lambda one: int(one["grade"]), default=page)
        if page["grade"] < best["grade"]:
            faults[app] = f"{page['text']} at the home page of {app}, instead of {best['text']}"
    return faults


def of_newcomers(servers: list[Server], leaving: list[Server], new_apps: dict[str, set[str]]) -> dict[str, list[Line]]:
    """Tests the apps that each server would be published for, for the first time."""
    if not any(new_apps.values()):
        return {}

    def with_its_file(server: Server) -> Pages:
        return visit(server, CONFIG if server in leaving else f"{CONFIG}.new")

    everywhere = at_once(with_its_file, servers + leaving)
    reports = {}
    for server, pages in zip(servers, everywhere):
        # The first visit may have met an application that was still starting.
        if apps := new_apps[server.name] & set(worse(pages, everywhere)):
            faults = worse(with_its_file(server), everywhere)
            advice = f"Another server does better, so repair the site here. {ADVICE}."
            reports[server.name] = [Line("fail", faults[app], "page", advice=advice) for app in apps & set(faults)]
    return reports
