"""A site's folder on one server. It calls the functions of scripts/lib/publish-here."""

from __future__ import annotations

import io
import os
import shlex
from typing import IO

from . import ROOT, Failure, contents, say
from .recipe import Recipe
from .server import Server

FUNCTIONS = (ROOT / "scripts/lib/publish-here").read_text()
# A turn gets them in this variable.
VARIABLE = "PICORED_FUNCTIONS"


class SiteFolder:
    def __init__(self, server: Server, recipe: Recipe) -> None:
        self.server, self.name, self.root = server, server.name, recipe.to
        paths = {"shared": "\n".join(recipe.shared), "caches": "\n".join(recipe.caches)}
        values = {"root": recipe.to, "user": recipe.user, **paths}
        self.functions = "".join(f"{name}={shlex.quote(value)}\n" for name, value in values.items()) + FUNCTIONS
        self.look()

    def look(self) -> None:
        lines = [line.split() for line in self.call("look").splitlines()]
        links = {words[0]: "".join(words[1:]) for words in lines}
        # Each of these is an ID, "other" for a folder that deploy has not made, or empty.
        self.current = links.get("current", "")
        self.next = links.get("next", "")
        # Set until the last switch has been proved or undone.
        self.fallback = links.get("fallback", "")
        # Each with the time of its last use.
        self.releases = {words[1]: int(words[2]) for words in lines if words[0] == "release"}
        self.recorded = {words[1] for words in lines if words[0] == "recorded"}

    def in_use(self) -> set[str]:
        return {self.current, self.fallback, self.next} if self.fallback else {self.current}

    def foreign_files(self) -> list[str]:
        """Those in the current release that deploy has not brought."""
        return [path[2:] for path in self.lines("foreign", self.current)] if self.current in self.releases else []

    def adopt(self, release: str) -> bool:
        """Gives a release of version 0.6 its record, if its content proves its ID. Returns whether it has one."""
        if release in self.recorded:
            return True
        lines = self.lines("listing", f"releases/{release}") + self.lines("details", release)
        if (items := contents.as_copied(release, lines)) is None:
            return False

        self.call("prepare", release)
        private = [item.path for item in items if contents.has_private_name(item.path)]
        self.write(f"{release}/private", contents.with_nuls(private))
        self.write(f"{release}/brought", contents.listing_of(items, release))
        self.recorded.add(release)
        return True

    def prune(self, releases: list[str]) -> None:
        known = [release for release in releases if self.adopt(release)]
        for line in self.call("prune", *known).splitlines():
            say(f"{self.name}: {line}")
        if others := ", ".join(f"{self.root}/releases/{one}" for one in releases if one not in known):
            say(f"{self.name}: kept {others}, which may have your files in it. Save those, and delete the rest.")
        self.look()

    def read(self, record: str) -> bytes:
        return self.output("recorded", record)

    def write(self, record: str, content: bytes) -> None:
        self.call("record", record, data=content)

    def lines(self, *words: str) -> list[str]:
        return os.fsdecode(self.output(*words)).split("\n")[:-1]

    def output(self, *words: str) -> bytes:
        buffer = io.BytesIO()
        self.download(buffer, *words)
        return buffer.getvalue()

    def download(self, file: IO[bytes], *words: str) -> None:
        if code := self.server.attempt("eval", self.functions + shlex.join(words), sink=file)[0]:
            raise Failure(f"{self.name}: cannot read {self.root}: `{shlex.join(words)}` failed with exit code {code}.")

    def call(self, *words: str, data: bytes | IO[bytes] | None = None) -> str:
        return self.server.call("eval", self.functions + shlex.join(words), data=data)


def in_own_shell(*words: str) -> str:
    """The command that calls a function where VARIABLE is set. Its last word is never `reboot`."""
    return f'eval "${VARIABLE}"; {shlex.join(words)}; exit'
