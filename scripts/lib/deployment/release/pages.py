"""Compares home pages, which `picored __visit` grades on each server. `maint run` does that itself within a turn."""

from __future__ import annotations

from typing import NamedTuple

from ..ssh.server import Server
from ..wanted import CONFIG


class Page(NamedTuple):
    """`Line` in src/tools/visit/mod.rs."""

    grade: int
    fails: bool
    text: str
    is_cached: bool
    proves_release: bool


# The home pages, by app.
Pages = dict[str, Page]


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
