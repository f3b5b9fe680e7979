"""Which files of a release on a server are deploy's, and may be deleted with it. All others are the operator's."""

from __future__ import annotations

import os
import re
from dataclasses import dataclass, field
from typing import NamedTuple

from .contents import FOLDER, LINK, is_dependency
from .recipe import Recipe


class Listed(NamedTuple):
    """A line of `listing` in publish-here."""

    # A file's SHA-256, or LINK or FOLDER.
    content: str
    path: str

    @staticmethod
    def of(line: str) -> Listed:
        content, _, path = line.partition("  ")
        return Listed(content, path[2:])


@dataclass
class Command:
    """The files that a release had beyond its record, before and after one of the operator's commands."""

    before: set[Listed] = field(default_factory=set)
    after: set[Listed] = field(default_factory=set)
    # The paths that belong to other users than root. They are noted only if the release was in use.
    of_users: set[str] = field(default_factory=set)

    def made(self, brought: set[Listed]) -> set[Listed]:
        """The files that the command has made. The application may save an upload at the same time, so another user's
        files count only if they are in a new top folder.
        """
        ours = {item.path for item in brought}
        foreign = {item.path for item in self.before - brought}
        existed = ours | foreign
        foreign |= {path for path in self.of_users - ours if path.split("/")[0] in existed}
        return {item for item in self.after if item.path not in foreign}


class Ownership:
    def __init__(self, recipe: Recipe, brought: list[str], notes: list[str]) -> None:
        """`brought` and `notes` are the lines of a release's records `brought` and `commands`."""
        self.recipe = recipe
        self.brought = set(map(Listed.of, brought))
        # The files that commands have made since the release last proved itself here.
        self.made: set[Listed] = set()
        for command in commands_in(notes):
            self.made |= command.made(self.brought | self.made)

    def is_foreign(self, item: Listed) -> bool:
        return item.content != FOLDER and item not in self.made and not self.may_delete(item)

    def may_delete(self, item: Listed) -> bool:
        """Whether the file goes with its release. One that a failed release has made stays: it may be a backup."""
        if item.content == FOLDER:
            return False
        if item in self.brought or (item in self.made and is_dependency(item.path)):
            return True
        if item.content == LINK and {item.path, f"{item.path}/"} & set(self.recipe.shared):
            return True
        return item.path.startswith(tuple(self.recipe.caches)) or bool(
            re.search(r"(^|/)__pycache__/[^/]*\.pyc$", item.path)
        )

    def record(self) -> bytes:
        """The new `brought` of a release that has proved itself."""
        items = sorted(self.brought | self.made, key=lambda item: item.path)
        return os.fsencode("".join(f"{item.content}  ./{item.path}\n" for item in items))


def commands_in(notes: list[str]) -> list[Command]:
    commands = []
    for line in notes:
        label, _, text = line.partition(" ")
        if label == "command":
            commands.append(Command())
        elif label == "user":
            commands[-1].of_users.add(text[2:])
        elif label == "before":
            commands[-1].before.add(Listed.of(text))
        elif label == "after":
            commands[-1].after.add(Listed.of(text))
    return commands
