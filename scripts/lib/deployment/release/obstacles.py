"""What stops a release before it changes anything. Each function returns its obstacles as messages."""

from __future__ import annotations

import os
import posixpath

from .contents import has_private_name
from .ledger import TAKEN_BACK, Ledger
from .ownership import Listed
from .site_folder import SiteFolder
from .source import Source


def of_recipe(folder: SiteFolder, source: Source | None) -> list[str]:
    has_folders = any(path.endswith("/") for path in folder.recipe.shared + folder.recipe.caches)
    needs_user = has_folders or bool(source and source.closed_files())
    return folder.lines("obstacles", "yes" if needs_user else "")


def of_links(folder: SiteFolder, source: Source) -> list[str]:
    if not (links := source.outer_links()):
        return []

    missing = folder.call("missing_paths", data=os.fsencode("\n".join([*links.values(), ""]))).split("\n")
    return [
        f"the link {link} would lead nowhere, because there is no {target}. "
        'Replace it with a copy, or add it to "exclude"'
        for link, target in links.items()
        if target in missing
    ]


def of_lost_links(folder: SiteFolder, source: Source) -> list[str]:
    """The links that the new release would lose. git often ignores public/storage, so a fresh clone lacks it."""
    coming = {item.path for item in source.items}
    return [
        f"your folder lacks the link {link}, through which the site reaches its shared files. "
        'If a command makes it, or nobody needs it, add it to "exclude"'
        for link in folder.lines("recorded", f"{folder.current}/links")
        if link not in coming and not source.is_left_out(link, is_folder=False)
    ]


def of_databases(left_behind: list[Listed]) -> list[str]:
    return [
        f"the database current/{item.path} would stay behind. "
        'Give it a folder in "shared" or "caches" (see releases.md), or move it away'
        for item in left_behind
        if item.path.endswith((".sqlite", ".sqlite3", ".db"))
    ]


def of_settings(left_behind: list[Listed], source: Source) -> list[str]:
    """The settings that were changed on the server. The release could bring an old password back."""
    coming = {Listed(item.content, item.path) for item in source.items}
    closed = set(source.closed_files())
    paths = [item.path for item in left_behind if item not in coming]
    return [
        f'current/{path} was changed there, and this release would undo that. Add it to "shared" (see releases.md), '
        "or copy it into your folder"
        for path in paths
        if path in closed
        or posixpath.basename(path) == "wp-config.php"
        or (has_private_name(path) and not is_copy(path))
    ]


def is_copy(path: str) -> bool:
    return path.endswith(("~", ".bak", ".backup", ".old", ".orig", ".save", ".swp"))


def of_new_server(folder: SiteFolder, source: Source, ledger: Ledger) -> list[str]:
    if folder.current or source.id not in ledger.ids(TAKEN_BACK):
        return []
    return [
        "your folder has the release that you took back. "
        f"To give this server the one in use, write --publish {ledger.newest()}"
    ]
