"""Brings a release to the servers that lack it, over deploy's own connections. Only changed files travel."""

from __future__ import annotations

import os
import tempfile
import threading
from dataclasses import dataclass
from typing import IO

from .. import Failure
from .contents import PROGRAM, listing_of, with_nuls
from .site_folder import SiteFolder
from .source import Source

# The most free space that a copy must leave. It leaves as much as it takes, up to a tenth of the disk and up to this.
RESERVE_MAX = 512 << 20
# The size of an item's line in the records, without its path.
LINE_BYTES = 70


@dataclass
class Room:
    size: int
    inodes: int

    def holds(self, other: Room) -> bool:
        return self.size >= other.size and self.inodes >= other.inodes


class Transfer:
    def __init__(self, release: str, origin: Source | SiteFolder) -> None:
        """`origin` is the operator's folder, or a server that has the release."""
        self.id, self.origin = release, origin
        self.part = f"{release}.{os.getpid()}.part"
        # The threads share the connection to the origin, which does one thing at a time.
        self.origin_in_use = threading.Lock()

    def to_prune_for_room(self, folder: SiteFolder, spare: list[str]) -> list[str]:
        """The fewest of the `spare` releases, from the end, that have to go."""
        block, blocks, free_blocks, inodes, free_inodes = map(int, folder.call("room").split())
        need = self.size(block)
        need.size += min(need.size, block * blocks // 10, RESERVE_MAX)
        # Btrfs has no limit, and reports 0.
        need.inodes = need.inodes + min(need.inodes, inodes // 10) if inodes else 0

        for position in range(len(spare), -1, -1):
            gained = usage(folder, spare[position:])
            room = Room(block * free_blocks + gained.size, free_inodes + gained.inodes)
            if room.holds(need) or not blocks:
                return spare[position:]

        lack = f"{need.size / 1e6:.1f} MB, and has {room.size / 1e6:.1f}"
        if room.size >= need.size:
            lack = f"{need.inodes} inodes, and has {room.inodes}"
        raise Failure(
            f"{folder.name} has no room for the release in {folder.root}: with a reserve for the running site, it "
            f"needs {lack} once the spare releases are deleted. Make room there, or leave files out."
        )

    def size(self, block: int) -> Room:
        if isinstance(self.origin, SiteFolder):
            with self.origin_in_use:
                return usage(self.origin, [self.id])

        # A network file system or ZFS reports its largest block, which small files do not take.
        block = min(block, 4096)
        items = self.origin.items
        records = 3 * sum(LINE_BYTES + len(item.path) for item in items)
        return Room(records + sum((item.size // block + 1) * block for item in items), len(items))

    def copy(self, folder: SiteFolder) -> None:
        folder.call("prepare", self.id)
        folder.server.call("note_part", f"{folder.root}/releases/{self.part}")
        with tempfile.TemporaryFile() as archive:
            if isinstance(self.origin, Source):
                self.upload(self.origin, folder, archive)
            else:
                self.pass_on(self.origin, folder, archive)
        folder.call("finish_part", self.id, self.part)

    def upload(self, source: Source, folder: SiteFolder, archive: IO[bytes]) -> None:
        missing = set(folder.call("begin_part", self.id, self.part, data=listing_of(source.items, self.id)).split())
        source.pack([item for number, item in enumerate(source.items, 1) if str(number) in missing], archive)
        folder.call("fill_part", self.part, data=archive)

        programs = (f"./{item.path}" for item in source.items if item.kind == PROGRAM)
        folder.call("set_modes", self.part, data=with_nuls(programs))
        if closed := source.closed_files():
            folder.call("close_files", self.part, data=with_nuls(f"./{path}" for path in closed))

    def pass_on(self, holder: SiteFolder, folder: SiteFolder, archive: IO[bytes]) -> None:
        with self.origin_in_use:
            holder.download(archive, "pack", self.id)
            records = {name: holder.read(f"{self.id}/{name}") for name in ("private", "run", "brought")}

        folder.call("fill_part", self.part, data=archive)
        for name, content in records.items():
            if content:
                folder.write(f"{self.id}/{name}", content)


def usage(folder: SiteFolder, releases: list[str]) -> Room:
    kib, inodes = map(int, folder.call("usage", *releases).split()[-2:])
    return Room(kib << 10, inodes)
