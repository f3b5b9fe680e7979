"""Calls the functions of scripts/lib/deploy-here on one server."""

from __future__ import annotations

import contextlib
import shlex
import time
from collections.abc import Iterator
from typing import IO, Any

from .. import ROOT, Failure, say
from ..wanted import Entry, Files, parsed
from .client import Ssh
from .login import Login
from .shell import MARK, Lost

FUNCTIONS = b"".join(
    (ROOT / "scripts/lib" / name).read_bytes() for name in ("supervisor.sh", "deploy-here", "relay-here", "undo-here")
)
# The exit code of `begin` beside another job, and how long that is waited for.
BUSY = 75
OTHER_JOB_SECS = 1800


class Server:
    def __init__(self, entry: Entry, ssh: Ssh) -> None:
        self.entry, self.name = entry, entry.name
        self.connect(ssh)

    def connect(self, ssh: Ssh) -> None:
        self.shell = Login(self.entry, ssh).root_shell()
        self.shell.send(FUNCTIONS)

    def begin(self, job: str = "", gives_way: bool = False) -> None:
        """Ends an earlier run of the same job, and waits for that of another. A release's job is its site's folder."""
        words = ["begin", MARK, self.name, "give-way" if gives_way else "take-over", job]
        deadline = time.monotonic() + OTHER_JOB_SECS
        code, output = self.attempt(*words)
        if code == BUSY:
            say(f"{self.name}: waiting for up to {OTHER_JOB_SECS // 60} min: {output.decode(errors='replace').strip()}")
        while code == BUSY and time.monotonic() < deadline:
            time.sleep(1)
            code, output = self.attempt(*words)

        said = output.decode(errors="replace").strip()
        if code:
            raise Failure(f"{self.name}: {said}")
        if said:
            say(f"{self.name}: {said}")

    def read(self, paths: list[str]) -> Files:
        results = {path: self.attempt("cat", path) for path in paths}
        return {path: content for path, (code, content) in results.items() if code == 0}

    def stage(self, files: Files) -> None:
        for path, content in files.items():
            self.call("stage", path, data=content)

    @contextlib.contextmanager
    def changing(self, prefix: str, files: Files) -> Iterator[None]:
        """After a failure before `go_live` has ended, the server's shell puts the program and these files back."""
        try:
            self.call("remember", prefix, *files)
            yield
        except Lost:
            raise
        except Failure as error:
            say(str(error))
            self.shell.end()
            raise Failure(
                f"{self.name} keeps its old file and program, and so do the servers after it. "
                "Run deploy again to finish."
            ) from None

    def go_live(self, files: Files, supervisor: str = "") -> str:
        self.stage(files)
        return self.call("go_live", supervisor, *files)

    def ask(self, *command: str) -> Any:
        """The daemon's reply, which is empty if none answers."""
        return (self.objects("ask", *command, "--json") or [{}])[0]

    def objects(self, *words: str) -> list[Any]:
        return [value for line in self.attempt(*words)[1].splitlines() if (value := parsed(line, dict))]

    def call(self, *words: str, data: bytes | IO[bytes] | None = None) -> str:
        code, output = self.attempt(*words, data=data)
        said = output.decode(errors="replace").strip()
        if code:
            raise Failure(f"{self.name}: {said or f'the step {words[0]} failed with exit code {code}'}")
        return said

    def follow(self, command: str) -> int:
        return self.shell.follow(command, lambda line: say(f"{self.name}: {line}"))

    def attempt(
        self, *words: str, data: bytes | IO[bytes] | None = None, sink: IO[bytes] | None = None
    ) -> tuple[int, bytes]:
        try:
            return self.shell.run(shlex.join(words), data, sink)
        except Lost as error:
            # The command's output may be a part of a secret.
            cause = f" ({error.said_by_ssh})" if error.said_by_ssh else ""
            advice = "Unless another deploy has taken over, run this one again to finish."
            raise Lost(f"{self.name}: the connection was lost{cause}. {advice}") from None
