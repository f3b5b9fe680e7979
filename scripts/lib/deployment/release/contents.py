"""What a release consists of, and the ID that follows from it."""

from __future__ import annotations

import hashlib
import os
import posixpath
import re
from collections.abc import Iterable
from typing import NamedTuple

VERSION_FILE = ".version"
FILE, PROGRAM, LINK, FOLDER = "file", "program", "link", "folder"
# The files that are private by their names, because a checkout gives them the same mode as all others.
# The Finder calls a copy ".env copy" or ".env 2". Composer's auth.json is at the top; deeper ones are translations.
PRIVATE_PATHS = re.compile(
    r"""auth\.json | config/master\.key | (.*/)? (?!.*\.(example|sample|dist|template)[^/]*$) (
        [^/]*\.env | \.env(rc|[-._~\ ][^/]*) | \.(htpasswd|netrc|npmrc|pypirc|yarnrc\.yml|git-credentials)
        | id_(rsa|ecdsa|ed25519)
    )""",
    re.VERBOSE,
)
# The folders of package managers. Their files are public, whatever their names and modes, and can be made again.
DEPENDENCIES = {"node_modules", "vendor", "site-packages", ".venv"}


class Item(NamedTuple):
    path: str
    kind: str
    # A file's SHA-256, or a link's target.
    content: str = ""
    size: int = 0

    def is_file(self) -> bool:
        return self.kind in (FILE, PROGRAM)

    def line(self) -> bytes:
        """The item's line, as `listing` in publish-here prints it. That leaves out a name with a line break."""
        path = "" if "\n" in self.path else self.path
        return os.fsencode(f"{self.content if self.is_file() else self.kind}  ./{path}\n")


def has_private_name(path: str) -> bool:
    return bool(PRIVATE_PATHS.fullmatch(path)) and not is_dependency(path)


def is_dependency(path: str) -> bool:
    return not DEPENDENCIES.isdisjoint(path.split("/")[:-1])


def is_script(path: str) -> bool:
    """Whether a request for the file may run it. Deploy makes no test request for such a file."""
    return bool(re.search(r"\.(php\d?|phtml|phar|cgi|fcgi|pl)$|(^|/)cgi-bin/", path))


def is_id(text: str) -> bool:
    return bool(re.fullmatch(r"[0-9a-f]{12}", text))


def id_of(items: Iterable[Item]) -> str:
    """The release's ID. It must stay what version 0.6 computes for the same folder."""
    digest = hashlib.sha256()
    for item in sorted(items, key=lambda item: item.path.split("/")):
        description = item.kind if item.kind == FOLDER else f"{item.kind} {item.content}"
        digest.update(os.fsencode(f"{item.path}\0{description}\0"))
    return digest.hexdigest()[:12]


def listing_of(items: list[Item], release: str) -> bytes:
    version = Item(VERSION_FILE, FILE, hashlib.sha256(f"{release}\n".encode()).hexdigest())
    return b"".join(item.line() for item in [*items, version])


def with_nuls(paths: Iterable[str]) -> bytes:
    return b"".join(os.fsencode(path) + b"\0" for path in paths)


def as_copied(release: str, lines: list[str]) -> list[Item] | None:
    """What version 0.6 has brought to a release, if its ID proves that. `lines` are its `listing` and `details`."""
    items: dict[str, Item] = {}
    late, link = set(), ""
    for line in lines:
        word, _, text = line.partition("  ")
        path = text[2:]
        if word == "late":
            late.add(path)
        elif word == "from":
            link = path
        elif word == "to":
            items[link] = Item(link, LINK, text)
        elif word == PROGRAM and path in items:
            items[path] = items[path]._replace(kind=PROGRAM)
        elif path not in ("", VERSION_FILE):
            items[path] = Item(path, word) if word in (FOLDER, LINK) else Item(path, FILE, word)

    # A later file also changes the time of its folder.
    for path in set(items) - late:
        while path := posixpath.dirname(path):
            late.discard(path)

    for candidate in list(items.values()), [item for item in items.values() if item.path not in late]:
        if id_of(candidate) == release:
            return candidate
    return None
