"""The operator's folder as a release: what belongs to it, and which of its files are private."""

from __future__ import annotations

import fnmatch
import hashlib
import io
import os
import posixpath
import re
import stat
import tarfile
import time
import unicodedata
from collections.abc import Callable
from typing import IO

from .. import Failure
from .contents import FILE, FOLDER, LINK, PROGRAM, VERSION_FILE, Item, has_private_name, id_of, is_dependency
from .recipe import Recipe

BLOCK = 1 << 20
READERS = stat.S_IRGRP | stat.S_IROTH
# git's folder, and the files that macOS leaves in any folder or archive. A `._NAME.php` would be loaded as code.
NEVER_PUBLISHED = re.compile(r"\.git|\.DS_Store|\._.*|__MACOSX")


class Source:
    def __init__(self, recipe: Recipe, is_own_secret: Callable[[str, bytes], bool]) -> None:
        self.recipe, self.folder, self.is_own_secret = recipe, recipe.source, is_own_secret
        self.shared = [path.rstrip("/") for path in recipe.shared]
        self.items: list[Item] = []
        self.secrets_left_out: list[str] = []
        self.links_made_relative: list[str] = []
        # For each file, the bits of READERS that it and all folders above it have.
        self.readers: dict[str, int] = {}

        if not os.path.isdir(self.folder):
            raise Failure(f"cannot publish {self.folder}: there is no such folder", 64)
        self.add_folder("", READERS)
        if not self.items:
            raise Failure(f"cannot publish {self.folder}: the folder is empty; nothing was changed", 64)
        self.id = id_of([*self.items, *(Item(path, "shared") for path in self.shared)])

    def add_folder(self, prefix: str, readers: int) -> None:
        for name in sorted(os.listdir(self.local(prefix))):
            path = prefix + name
            status = os.lstat(self.local(path))
            if self.is_left_out(path, stat.S_ISDIR(status.st_mode)):
                continue

            if stat.S_ISDIR(status.st_mode):
                self.items.append(Item(path, FOLDER))
                self.add_folder(f"{path}/", readers & status.st_mode)
            elif stat.S_ISLNK(status.st_mode):
                self.items.append(Item(path, LINK, self.target_of(path)))
            elif stat.S_ISREG(status.st_mode):
                self.add_file(path, status, readers & status.st_mode)

    def add_file(self, path: str, status: os.stat_result, readers: int) -> None:
        with open(self.local(path), "rb") as file:
            reader = HashingReader(file)
            if self.is_own_secret(self.local(path), reader.read(BLOCK)):
                self.secrets_left_out.append(path)
                return
            while reader.read(BLOCK):
                pass

        kind = PROGRAM if status.st_mode & stat.S_IXUSR else FILE
        self.items.append(Item(path, kind, reader.digest.hexdigest(), status.st_size))
        self.readers[path] = readers

    def target_of(self, link: str) -> str:
        """The link's target on the servers. One that reaches into the folder by its path here becomes relative."""
        target = os.readlink(self.local(link))
        if not leads_out(link, target):
            return target

        top = os.path.realpath(self.folder)
        inside = os.path.relpath(os.path.realpath(self.local(link)), top)
        if leads_out("", inside):
            return target

        self.links_made_relative.append(link)
        return posixpath.relpath(f"/{inside}", posixpath.dirname(f"/{link}"))

    def outer_links(self) -> dict[str, str]:
        """The links that lead out of the site's folder on a server, each with its target there."""
        targets = {}
        for item in self.items:
            if item.kind == LINK and leads_out(item.path, item.content):
                folder = posixpath.dirname(f"{self.recipe.to}/releases/{self.id}/{item.path}")
                targets[item.path] = posixpath.normpath(posixpath.join(folder, item.content))

        made_later = (f"{self.recipe.to}/shared/", f"{self.recipe.to}/current/")
        return {link: target for link, target in targets.items() if not target.startswith(made_later)}

    def links_into_shared(self) -> list[str]:
        shared = tuple(f"{path}/" for path in self.shared)
        links = [item for item in self.items if item.kind == LINK]
        return [link.path for link in links if f"{followed(link.path, link.content)}/".startswith(shared)]

    def closed_files(self) -> list[str]:
        """The private files that other users may not read here, and so may not on the servers."""
        return [path for path in self.private_files() if not self.readers.get(path, READERS) & stat.S_IROTH]

    def is_left_out(self, path: str, is_folder: bool) -> bool:
        if path == VERSION_FILE or path in self.shared or NEVER_PUBLISHED.fullmatch(os.path.basename(path)):
            return True
        # A framework may need the folders of its cache.
        if self.recipe.is_cached(path) and not is_folder:
            return True
        # pnpm and workspaces make links where others make folders.
        return any(matches(pattern, path, os.path.isdir(self.local(path))) for pattern in self.recipe.exclude)

    def private_files(self) -> list[str]:
        """The files with a private name, and those that fewer users may read than is usual in this folder. A strict
        umask closes most files, so a closed mode alone does not make one private.
        """
        usual = 0
        for reader in stat.S_IRGRP, stat.S_IROTH:
            count = sum(bool(readers & reader) for readers in self.readers.values())
            if 2 * count >= len(self.readers) or (count and os.stat(self.folder).st_mode & reader):
                usual = reader

        closed = {path for path, readers in self.readers.items() if usual and not readers & (usual | stat.S_IROTH)}
        paths = [item.path for item in self.items if item.kind != FOLDER and not is_dependency(item.path)]
        return [path for path in paths if path in closed or has_private_name(path)]

    def pack(self, items: list[Item], archive: IO[bytes]) -> None:
        with tarfile.open(fileobj=archive, mode="w:gz", compresslevel=3, format=tarfile.GNU_FORMAT) as tar:
            for item in items:
                self.pack_item(item, tar)

            version = tarfile.TarInfo(VERSION_FILE)
            version.size, version.mtime = len(self.id) + 1, int(time.time())
            tar.addfile(version, io.BytesIO(f"{self.id}\n".encode()))

    def pack_item(self, item: Item, tar: tarfile.TarFile) -> None:
        status, info = os.lstat(self.local(item.path)), tarfile.TarInfo(f"./{item.path}")
        # Web servers make a file's ETag from its time, so that must be the same on all.
        info.mtime = int(status.st_mtime)
        if not item.is_file():
            info.type = tarfile.DIRTYPE if item.kind == FOLDER else tarfile.SYMTYPE
            info.mode, info.linkname = 0o755, item.content
            tar.addfile(info)
            return

        info.size = status.st_size
        with open(self.local(item.path), "rb") as file:
            reader = HashingReader(file)
            tar.addfile(info, reader)  # type: ignore[arg-type]
        if reader.digest.hexdigest() != item.content:
            raise Failure(f"{self.local(item.path)} has changed during the copy.")

    def local(self, path: str) -> str:
        return os.path.join(self.folder, path)


class HashingReader:
    def __init__(self, file: IO[bytes]) -> None:
        self.file, self.digest = file, hashlib.sha256()

    def read(self, size: int) -> bytes:
        block = self.file.read(size)
        self.digest.update(block)
        return block


def followed(link: str, target: str) -> str:
    return posixpath.normpath(posixpath.join(posixpath.dirname(link), target))


def leads_out(link: str, target: str) -> bool:
    return followed(link, target).split("/")[0] in ("", "..")


def matches(pattern: str, path: str, is_folder: bool) -> bool:
    """Matches as .gitignore does: a slash at the end means a folder, and any other ties the pattern to the top."""
    if pattern.endswith("/") and not is_folder:
        return False

    # macOS stores é as two characters.
    pattern, path = (unicodedata.normalize("NFC", text) for text in (pattern.rstrip("/"), path))
    if "/" not in pattern.removeprefix("**/"):
        return fnmatch.fnmatchcase(os.path.basename(path), pattern.removeprefix("**/"))

    # `**/` may stand for no folder at all.
    tied = pattern.removeprefix("./").lstrip("/")
    return any(fnmatch.fnmatchcase(path, form) for form in (tied, tied.replace("**/", "")))
