"""Compares home pages, which `picored __visit` grades on each server. `maint run` does that itself within a turn."""

from __future__ import annotations

from typing import NamedTuple

from ..ssh.cluster import at_once
from ..ssh.server import Server
from ..wanted import CONFIG
from .preflight import Line

# The grade of a 5xx, which nobody intends.
ERROR = 0


class Page(NamedTuple):
    """`Line` in src/tools/release/visit/mod.rs."""

    grade: int
    fails: bool
    text: str
    is_cached: bool
    proves_release: bool


# By app.
Pages = dict[str, Page]


def can_visit(server: Server) -> bool:
    """Version 0.6 cannot."""
    return not server.attempt("ask", "__visit")[0]


def visit(server: Server, config: str = CONFIG, *folder: str) -> Pages:
    lines = server.objects("visit", config, *folder)
    return {line["app"]: Page(*(line[name] for name in Page._fields)) for line in lines}


def worse(pages: Pages, others: list[Pages]) -> dict[str, str]:
    """Describes each page that is worse than the best of the `others`."""
    faults = {}
    for app, page in pages.items():
        best = max((other[app] for other in others if app in other), key=lambda one: one.grade, default=page)
        if page.grade < best.grade:
            faults[app] = f"{page.text} at the home page of {app}, instead of {best.text}"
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
            again = with_its_file(server)
            faults = worse(again, everywhere)
            reports[server.name] = [
                Line("fail", faults[app], "page", advice=advice(again[app])) for app in apps & set(faults)
            ]
    return reports


def advice(page: Page) -> str:
    way_out = "" if page.grade == ERROR else " If that is intended, add --any-page."
    return f"Another server does better, so repair the site here.{way_out}"
