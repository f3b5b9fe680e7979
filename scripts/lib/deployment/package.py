"""The programs and scripts that deploy installs, and the options for their installer."""

from __future__ import annotations

import functools
import gzip
import hashlib
import io
import os
import pathlib
import platform
import subprocess
import tarfile
import tempfile
from dataclasses import dataclass

from . import ROOT, Failure

# The operator's archive has a finished folder for each architecture instead (scripts/dev/dist-deploy).
HAS_SOURCES = (ROOT / "scripts/lib/stage").exists()


@dataclass
class Archive:
    """The files to install, laid out as in the archive of `make dist`."""

    tar: bytes
    digest: str
    names: list[str]

    @functools.cached_property
    def content(self) -> bytes:
        """The compressed archive. It is made on demand, because most runs install nothing."""
        return gzip.compress(self.tar, 6)


@dataclass
class Package:
    program: str | None = None
    user: str | None = None
    prefix: str | None = None
    no_cron: bool = False

    def archive(self, arch: str) -> Archive:
        return pack(self.program_for(arch))

    def program_for(self, arch: str) -> pathlib.Path:
        arch = "aarch64" if arch == "arm64" else arch
        candidates = self.named() or built(arch)
        for program in candidates:
            if os.access(program, os.X_OK):
                return program
        if not HAS_SOURCES:
            raise Failure(f"a server is {arch}, and this archive has no program {candidates[0]}")
        raise Failure(f"a server is {arch}, and {candidates[0]} is not built: run make static ARCH={arch}")

    def local_programs(self) -> list[pathlib.Path]:
        """The programs that may run on the operator's machine."""
        return self.named() + built(platform.machine()) if platform.system() == "Linux" else []

    def named(self) -> list[pathlib.Path]:
        return [pathlib.Path(self.program).absolute()] if self.program else []

    def options(self) -> list[str]:
        return (["--user", self.user] if self.user else []) + (["--prefix", self.prefix] if self.prefix else [])


def built(arch: str) -> list[pathlib.Path]:
    if not HAS_SOURCES:
        return [ROOT / f"linux-{arch}/picored"]
    programs = [ROOT / f"target/static/picored-{arch}"]
    if arch == platform.machine():
        programs.append(ROOT / "target/release/picored")
    return programs


@functools.cache
def pack(program: pathlib.Path) -> Archive:
    if not HAS_SOURCES:
        if not program.with_name("install").exists():
            raise Failure(f"{program} is not in an unpacked archive of picored")
        return archive_of(files_in(program.parent))

    with tempfile.TemporaryDirectory() as folder:
        if subprocess.run(["scripts/lib/stage", folder, str(program)], cwd=ROOT).returncode:
            raise Failure(f"cannot collect the files in {folder}")
        return archive_of(files_in(pathlib.Path(folder)))


def files_in(folder: pathlib.Path) -> dict[str, pathlib.Path]:
    """The files by their relative paths, without the hidden ones that a Mac adds to the folders that it shows."""
    files = (path for path in sorted(folder.rglob("*")) if path.is_file() and not path.name.startswith("."))
    return {str(file.relative_to(folder)): file for file in files}


def archive_of(files: dict[str, pathlib.Path]) -> Archive:
    """Packs the files. The same files give the same bytes, so the digest tells whether a server has them."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for name, file in files.items():
            content, info = file.read_bytes(), tarfile.TarInfo(name)
            info.size, info.mode = len(content), 0o755 if file.stat().st_mode & 0o100 else 0o644
            tar.addfile(info, io.BytesIO(content))
        # The tests before the installation run the DNS handlers.
        link = tarfile.TarInfo("picored-dns")
        link.type, link.linkname, link.mode = tarfile.LNKTYPE, "picored", 0o755
        tar.addfile(link)
    return Archive(buffer.getvalue(), hashlib.sha256(buffer.getvalue()).hexdigest(), list(files))
