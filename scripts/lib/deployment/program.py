"""Runs picored on the operator's file. If his machine cannot run a Linux program, one of the servers does."""

from __future__ import annotations

import argparse
import contextlib
import io
import os
import pathlib
import stat
import subprocess
import sys
import tarfile
from dataclasses import dataclass

from . import Failure, printable
from .package import Package, archive_of
from .ssh.client import Ssh
from .ssh.server import Server
from .ssh.shell import MARK, Lost
from .wanted import Entry, read_entries, unchecked_listing

# The name of the operator's file on the server. It is random, so that it can be replaced safely in messages.
COPY = f"{MARK}.json"
CHAT = "chat.env"


@dataclass
class Result:
    code: int
    output: str
    errors: str
    # The server's copy of the file afterwards.
    content: bytes = b""
    # What `init --chat` has written beside it.
    chat: bytes = b""


@dataclass
class Program:
    package: Package
    ssh: Ssh

    def list_file(self, file: pathlib.Path, skipped: set[str], is_installed: bool) -> str:
        """Has picored check the configuration, and list its servers and its files of secrets.

        A release does not install the file, and so needs no build of picored.
        """
        result = self.run_here(["__list", str(file)])
        if not result and not is_installed:
            return unchecked_listing(file)
        if not result:
            result = self.run_there(read_entries(file, skipped), ["__list", COPY], file)
        if result.code:
            raise Failure(result.errors.strip(), result.code)
        return result.output

    def init(self, words: list[str]) -> int:
        """`picored init`. Returns its exit code."""
        result = self.run_here(["init", *words]) or self.init_there(words)
        # The output has the gossip key.
        if result.output and stat.S_ISREG(os.fstat(sys.stdout.fileno()).st_mode):
            os.fchmod(sys.stdout.fileno(), 0o600)
        print(printable(result.output), end="", flush=True)
        print(printable(result.errors), end="", file=sys.stderr)
        return result.code

    def init_there(self, words: list[str]) -> Result:
        parser = argparse.ArgumentParser(prog="scripts/deploy init", add_help=False, allow_abbrev=False)
        parser.add_argument("--nodes", action="append", default=[])
        parser.add_argument("-o", "--output", type=pathlib.Path)
        known, others = parser.parse_known_args(words)

        entries = [entry_of(node) for nodes in known.nodes for node in nodes.split(",") if "=" in node]
        if not entries:
            raise Failure("init needs --nodes NAME=ADDRESS,... here, because one of those servers has to run it", 64)
        others += [f"--nodes={nodes}" for nodes in known.nodes]
        if known.output:
            others.append(f"--output={COPY}")

        result = self.run_there(entries, ["init", *others], known.output)
        if result.code == 0 and result.content and not result.output:
            replace(known.output, result.content)
            chat = known.output.with_name(CHAT)
            if result.chat and not (chat.exists() and result.chat in chat.read_bytes()):
                replace(chat, result.chat)
        return result

    def run_here(self, words: list[str], text: str = "") -> Result | None:
        for program in self.package.local_programs():
            with contextlib.suppress(OSError):
                done = subprocess.run(
                    [program, *words], input=text, capture_output=True, encoding="utf-8", errors="replace"
                )
                return Result(done.returncode, done.stdout, done.stderr)
        return None

    def run_there(self, entries: list[Entry], words: list[str], file: pathlib.Path | None) -> Result:
        server = self.first_server(entries)
        files = {"picored": self.package.program_for(server.call("uname", "-m"))}
        if file and file.exists():
            files[COPY] = file

        try:
            code, said = server.attempt("run_for_laptop", *words, data=archive_of(files).content)
        except Lost:
            # The error would quote a part of the file.
            raise Lost(f"{server.name}: the connection was lost") from None
        if code:
            raise Failure(f"{server.name} cannot run picored: {said[:300].decode(errors='replace').strip()}")

        with tarfile.open(fileobj=io.BytesIO(said)) as tar:
            results = {member.name: part.read() for member in tar if (part := tar.extractfile(member))}
        errors = results["stderr"].decode(errors="replace").replace(COPY, str(file))
        return Result(
            int(results["code"]), results["stdout"].decode(), errors, results.get(COPY, b""), results.get(CHAT, b"")
        )

    def first_server(self, entries: list[Entry]) -> Server:
        problems = ["picored does not run on this machine, and no server could be reached to run it."]
        for entry in entries:
            try:
                return Server(entry, self.ssh)
            except Lost as error:
                problems.append(str(error))
        raise Failure("\n".join(problems))


def entry_of(node: str) -> Entry:
    """Reads enough of `NAME=USER@ADDRESS+ADDRESS` to log in. As in src/tools/setup/init/nodes.rs."""
    left, right = node.split("=", 1)
    user_of_name, _, name = left.strip().rpartition("@")
    user, _, address = right.strip().split("+")[0].rpartition("@")
    user, address = user or user_of_name, address.strip("[]")
    return Entry(name, address, f"{user}@{address}" if user else "")


def replace(file: pathlib.Path, content: bytes) -> None:
    """Replaces the file, and keeps the earlier one as FILE.old, as `picored init` does."""
    new = pathlib.Path(f"{file}.new")
    new.unlink(missing_ok=True)
    new.touch(0o600, exist_ok=False)
    new.write_bytes(content)
    if file.exists() and file.stat().st_size:
        file.replace(f"{file}.old")
    new.replace(file)
