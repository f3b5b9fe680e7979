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


@dataclass
class Archive:
    """It is laid out as the one from `make dist`."""

    content: bytes
    digest: str
    names: list[str]


@dataclass
class Release:
    program: str | None = None
    user: str | None = None
    prefix: str | None = None
    no_cron: bool = False

    def list_file(self, file: pathlib.Path) -> str:
        """Has picored check the configuration, and list its servers and its files of secrets."""
        for reader in self.named() + built(platform.machine()):
            try:
                done = subprocess.run([reader, "__list", file], capture_output=True, text=True)
            except OSError:
                continue
            if done.returncode:
                raise Failure(done.stderr.strip(), done.returncode)
            return done.stdout
        raise Failure("picored is not built for this machine: run make static")

    def archive(self, arch: str) -> Archive:
        arch = "aarch64" if arch == "arm64" else arch
        candidates = self.named() or built(arch)
        for program in candidates:
            if os.access(program, os.X_OK):
                return pack(program)
        raise Failure(f"a server is {arch}, and {candidates[0]} is not built: run make static ARCH={arch}")

    def named(self) -> list[pathlib.Path]:
        """Version 0.3 looked for a relative path in the sources, so that is the second choice."""
        return [folder / self.program for folder in (pathlib.Path.cwd(), ROOT)] if self.program else []

    def options(self) -> list[str]:
        return (["--user", self.user] if self.user else []) + (["--prefix", self.prefix] if self.prefix else [])


def built(arch: str) -> list[pathlib.Path]:
    return [ROOT / f"target/static/picored-{arch}"] + [ROOT / "target/release/picored"] * (arch == platform.machine())


@functools.cache
def pack(program: pathlib.Path) -> Archive:
    """The same files give the same bytes, so the digest tells whether a server has them."""
    buffer = io.BytesIO()
    with tempfile.TemporaryDirectory() as folder, tarfile.open(fileobj=buffer, mode="w") as tar:
        for command in ["scripts/lib/stage", folder], ["scripts/lib/stage-programs", folder, str(program)]:
            if subprocess.run(command, cwd=ROOT).returncode:
                raise Failure(f"cannot collect the files in {folder}")
        for file in sorted(path for path in pathlib.Path(folder).rglob("*") if path.is_file()):
            content, info = file.read_bytes(), tarfile.TarInfo(str(file.relative_to(folder)))
            info.size, info.mode = len(content), 0o755 if file.stat().st_mode & 0o100 else 0o644
            tar.addfile(info, io.BytesIO(content))
        names = tar.getnames()
    return Archive(gzip.compress(buffer.getvalue(), 6), hashlib.sha256(buffer.getvalue()).hexdigest(), names)
