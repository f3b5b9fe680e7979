"""A shell at the other end of one SSH connection.

The login shell only has to start `sh`, which then reads our commands. A random mark ends the output of each command, so
a greeting does no harm. A shell may read ahead, so data for another program is sent only once that has begun.
"""

from __future__ import annotations

import collections
import contextlib
import io
import os
import queue
import secrets
import subprocess
import threading
from collections.abc import Callable
from typing import IO

from .. import Failure

# The longest silence of a command, such as a restart that waits for a handler.
SILENCE_SECS = 900
OUTPUT_MAX = 16 << 20
# The mark that ends a command's output. It is random, so it also tells this run of deploy from others.
MARK = f"picored-{secrets.token_hex(8)}"
END = f"printf '\\n{MARK} %s\\n' $?"
HEARTBEAT_SECS = 0.5


class Lost(Failure):
    """The connection has ended, or never began."""

    # ssh's own messages, without the output of the command that was running.
    said_by_ssh = ""


class Shell:
    def __init__(self, command: list[str], environment: dict[str, str] | None = None) -> None:
        pipe = subprocess.PIPE
        self.process = subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, env=environment)
        assert self.process.stdin
        self.input = self.process.stdin
        self.lines: queue.Queue[bytes] = queue.Queue(10_000)
        self.has_spoken = threading.Event()
        # ssh's own messages can come at any time, and must not end up in a command's output.
        self.errors: collections.deque[bytes] = collections.deque(maxlen=10)
        self.error_reader = threading.Thread(target=self.read_errors, daemon=True)
        self.error_reader.start()
        threading.Thread(target=self.read, daemon=True).start()

    def run(
        self, command: str, data: bytes | IO[bytes] | None = None, sink: IO[bytes] | None = None
    ) -> tuple[int, bytes]:
        """Returns the exit code and the output. With a `sink`, the output goes there, and may have any length."""
        if data is None:
            self.send(f"(set -eu; {command}) </dev/null; {END}\n".encode())
        else:
            file = io.BytesIO(data) if isinstance(data, bytes) else data
            size = file.seek(0, os.SEEK_END)
            file.seek(0)
            # Data that a failed command leaves unread must not reach the shell.
            reader = f"head -c {size} | ( (set -eu; {command}); code=$?; cat >/dev/null; exit $code)"
            self.send(f"head -c 1 /dev/null || exit; {END}; {reader}; {END}\n".encode())
            self.receive(SILENCE_SECS)
            while block := file.read(1 << 20):
                self.send(block)
        return self.receive(SILENCE_SECS, sink=sink)

    def follow(self, command: str, show: Callable[[str], None]) -> int:
        """Runs a command without a time limit, and shows its output. Empty lines on its input are our heartbeat."""
        has_ended = threading.Event()

        def beat() -> None:
            while not has_ended.wait(HEARTBEAT_SECS):
                self.send(b"\n")

        self.send(f"(set -eu; {command}); {END}\n".encode())
        heart = threading.Thread(target=beat, daemon=True)
        heart.start()
        try:
            return self.receive(None, show)[0]
        finally:
            has_ended.set()
            heart.join(1)

    def end(self) -> None:
        """Ends the shell's input, and returns once the shell has cleaned up."""
        with contextlib.suppress(OSError, subprocess.TimeoutExpired):
            self.input.close()
            self.process.wait(SILENCE_SECS)

    def send(self, data: bytes) -> None:
        # `receive` reports a closed connection, together with ssh's reason.
        with contextlib.suppress(OSError, ValueError):
            self.input.write(data)
            self.input.flush()

    def receive(
        self, silence: int | None, show: Callable[[str], None] | None = None, sink: IO[bytes] | None = None
    ) -> tuple[int, bytes]:
        """Reads up to the next mark, and returns the exit code and the output. Raises `Lost` if no mark comes."""
        output = bytearray()
        with contextlib.suppress(queue.Empty):
            while len(output) < OUTPUT_MAX and (line := self.lines.get(timeout=silence)):
                if line.startswith(MARK.encode()):
                    if sink:
                        sink.truncate(sink.tell() - 1)
                    return int(line.split()[1]), bytes(output[:-1])
                if sink:
                    sink.write(line)
                elif not show:
                    output += line
                elif line.strip():
                    show(line.decode(errors="replace").rstrip())
        self.error_reader.join(1)
        self.process.kill()
        errors = b"".join(list(self.errors))
        with contextlib.suppress(queue.Full):
            self.lines.put_nowait(b"")
        lost = Lost(last_words(bytes(output) + errors) or "the connection was lost")
        lost.said_by_ssh = last_words(errors)
        raise lost

    def read(self) -> None:
        assert self.process.stdout
        while line := self.process.stdout.readline(1 << 16):
            self.has_spoken.set()
            self.lines.put(line)
        self.lines.put(b"")
        self.has_spoken.set()

    def read_errors(self) -> None:
        assert self.process.stderr
        while line := self.process.stderr.readline(1 << 16):
            if not line.startswith(b"debug"):
                self.errors.append(line)


def last_words(output: bytes) -> str:
    return " ".join(output[-500:].decode(errors="replace").split())
