"""A site's folder on one server. It calls the functions of scripts/lib/publish-here."""

from __future__ import annotations

import contextlib
import io
import os
import shlex
from typing import IO

from .. import ROOT, Failure, say
from ..ssh.server import Server
from . import contents
from .ownership import Listed, Ownership
from .recipe import Recipe

FUNCTIONS = (ROOT / "scripts/lib/publish-here").read_text()
# The variable in which a turn's command gets those functions.
VARIABLE = "PICORED_FUNCTIONS"


class SiteFolder:
    def __init__(self, server: Server, recipe: Recipe) -> None:
        self.server, self.name, self.root = server, server.name, recipe.to
        self.recipe = recipe
        paths = {"shared": "\n".join(recipe.shared), "caches": "\n".join(recipe.caches)}
        values = {"root": recipe.to, "user": recipe.user, **paths}
        self.functions = "".join(f"{name}={shlex.quote(value)}\n" for name, value in values.items()) + FUNCTIONS
        self.look()

    def look(self) -> None:
        """Reads which releases the folder has, and where its links lead."""
        lines = [line.split() for line in self.call("look").splitlines()]
        links = {words[0]: "".join(words[1:]) for words in lines}
        # `current`, `next` and `fallback` are each an ID, "other" for a folder that deploy has not made,
        # or empty.
        self.current = links.get("current", "")
        self.next = links.get("next", "")
        # The release to go back to. It is set until the last switch has been proved or undone.
        self.fallback = links.get("fallback", "")
        # The releases, each with the time of its last use.
        self.releases = {words[1]: int(words[2]) for words in lines if words[0] == "release"}

    def in_use(self) -> set[str]:
        return {self.current, self.fallback, self.next} if self.fallback else {self.current}

    def listing(self, name: str) -> list[Listed]:
        return [Listed.of(line) for line in self.lines("listing", f"releases/{name}")]

    def ownership(self, release: str) -> Ownership:
        brought, notes = (self.lines("recorded", f"{release}/{name}") for name in ("brought", "commands"))
        return Ownership(self.recipe, brought, notes)

    def left_behind(self) -> list[Listed]:
        """The files of the current release that deploy has not brought, and that a switch would not take along."""
        if self.current not in self.releases:
            return []
        foreign = filter(self.ownership(self.current).is_foreign, self.listing(self.current))
        staying = tuple(path.rstrip("/") + "/" for path in self.recipe.shared + self.recipe.caches)
        return [item for item in foreign if not f"{item.path}/".startswith(staying)]

    def settle(self, release: str, command: str) -> None:
        """Notes that the release has proved itself. From now on, the files that its commands have made belong to it."""
        if self.read(f"{release}/commands"):
            # A full disk must not hold up a rollback.
            with contextlib.suppress(Failure):
                self.write(f"{release}/brought", self.ownership(release).record())
                self.write(f"{release}/commands", b"")
        self.call("settle", release, command)

    def drop_stale_caches(self, release: str) -> None:
        """Empties an earlier release's caches if the settings have changed since. They may have an old password."""
        if self.recipe.caches and release != self.current and self.call("changed_settings", release):
            paths = [item.path for item in self.listing(release) if item.content != contents.FOLDER]
            cached = filter(self.recipe.is_cached, paths)
            self.call("delete_in", release, data=contents.with_nuls(f"./{path}" for path in cached))

    def prune(self, releases: list[str]) -> None:
        """Deletes these releases, except for the operator's own files in them."""
        for name in self.call("set_aside", *releases).split():
            release = name.removesuffix(".pruned")
            files = filter(self.ownership(release).may_delete, self.listing(name))
            if said := self.call("prune", release, data=contents.with_nuls(f"./{item.path}" for item in files)):
                say(f"{self.name}: {said}")
        self.call("forget_pruned")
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
    """A command that calls a function of VARIABLE. It ends with `exit`, so that it never looks like a reboot."""
    return f'eval "${VARIABLE}"; {shlex.join(words)}; exit'
