"""What a release consists of, and the ID that follows from it."""

from __future__ import annotations

import hashlib
import os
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
    """The release's ID. It is stored on the servers, so the same folder must always give the same one."""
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
