"""One SSH connection to a server, with a root shell at its other end.

The login shell only has to start `sh`, which then reads our commands. A random mark ends the output of each command, so
a greeting does no harm. A shell may read ahead, so data for another program is sent only once that has begun.
"""

from __future__ import annotations

import contextlib
import getpass
import queue
import secrets
import shlex
import subprocess
import threading
from collections.abc import Callable

from . import Failure

# ssh takes the first value of an option, so the operator's own come before these.
DEFAULTS = ["-T", "-o", "ConnectTimeout=10", "-o", "ServerAliveInterval=10", "-o", "RemoteCommand=none"]
LOGIN_SECS = 60
# The longest silence of a command, such as a restart that waits for a handler.
SILENCE_SECS = 900
OUTPUT_MAX = 16 << 20
# It also tells this run from others.
MARK = f"picored-{secrets.token_hex(8)}"


class Lost(Failure):
    """The connection has ended, or never began."""


class Ssh:
    def __init__(self, options: list[str]) -> None:
        self.command = ["ssh", "-o", "BatchMode=yes", *options, *DEFAULTS]
        self.shells: list[Shell] = []
        self.passwords: list[str] = []
        self.asking = threading.Lock()

    def with_user(self, host: str) -> str:
        """root, unless ssh's settings name another user."""
        done = subprocess.run([*self.command, "-G", "--", host], stdin=subprocess.DEVNULL, capture_output=True)
        return f"root@{host}" if f"user {getpass.getuser()}".encode() in done.stdout.splitlines() else host

    def open(self, login: str) -> Shell:
        shell = Shell([*self.command, "--", login, "sh"])
        self.shells.append(shell)
        shell.send(f"exec 2>&1; printf '\\n{MARK} 0\\n'\n".encode())
        shell.receive(LOGIN_SECS)
        return shell

    def become_root(self, shell: Shell, login: str) -> None:
        # The next deploy knows this shell by its argument.
        root = "sh -c " + shlex.quote(f"printf '\\n{MARK} 0\\n'; exec sh -s picored-deploy")
        sudo = f"sudo -H -S -p '\n{MARK} 1\n'"
        shell.send(f'if [ "$(id -u)" = 0 ]; then exec {root}; else exec {sudo} {root}; fi\n'.encode())
        tried: list[str] = []
        while shell.receive(LOGIN_SECS)[0]:
            tried.append(self.password(login, tried))
            shell.send(f"{tried[-1]}\n".encode())

    def password(self, login: str, tried: list[str]) -> str:
        """Servers mostly share the password, so the newest one is tried before the operator is asked."""
        with self.asking:
            if not self.passwords or self.passwords[-1] in tried or len(tried) > 1:
                try:
                    open("/dev/tty").close()
                    self.passwords.append(getpass.getpass(f"sudo password for {login} (tried on all servers): "))
                except (OSError, EOFError):
                    raise Lost("sudo wants a password, and there is no terminal to ask for it") from None
            return self.passwords[-1]

    def close(self) -> None:
        """Each shell cleans up when its input ends."""
        if self.asking.locked():
            # Control-C at the prompt does not reach the thread that has turned the echo off.
            subprocess.run("stty echo </dev/tty", shell=True)
        for shell in self.shells:
            with contextlib.suppress(OSError):
                shell.input.close()
        for shell in self.shells:
            with contextlib.suppress(subprocess.TimeoutExpired):
                shell.process.wait(5)
            shell.process.kill()


class Shell:
    def __init__(self, command: list[str]) -> None:
        pipe = subprocess.PIPE
        self.process = subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT)
        assert self.process.stdin
        self.input = self.process.stdin
        self.lines: queue.Queue[bytes] = queue.Queue(10_000)
        threading.Thread(target=self.read, daemon=True).start()

    def run(
        self, command: str, data: bytes | None = None, show: Callable[[str], None] | None = None
    ) -> tuple[int, bytes]:
        """Returns the exit code and the output. With `show`, that gets the lines instead, and time has no limit."""
        end = f"printf '\\n{MARK} %s\\n' $?"
        if data is None:
            self.send(f"(set -eu; {command}) </dev/null; {end}\n".encode())
        else:
            # Data that a failed command leaves unread must not reach the shell.
            reader = f"head -c {len(data)} | ( (set -eu; {command}); code=$?; cat >/dev/null; exit $code)"
            self.send(f"head -c 1 /dev/null || exit; {end}; {reader}; {end}\n".encode())
            self.receive(SILENCE_SECS)
            self.send(data)
        return self.receive(None if show else SILENCE_SECS, show)

    def send(self, data: bytes) -> None:
        # `receive` reports a closed connection, together with ssh's reason.
        with contextlib.suppress(OSError, ValueError):
            self.input.write(data)
            self.input.flush()

    def receive(self, silence: int | None, show: Callable[[str], None] | None = None) -> tuple[int, bytes]:
        output = bytearray()
        with contextlib.suppress(queue.Empty):
            while len(output) < OUTPUT_MAX and (line := self.lines.get(timeout=silence)):
                if line.startswith(MARK.encode()):
                    return int(line.split()[1]), bytes(output[:-1])
                if not show:
                    output += line
                elif line.strip():
                    show(line.decode(errors="replace").rstrip())
        self.process.kill()
        with contextlib.suppress(queue.Full):
            self.lines.put_nowait(b"")
        raise Lost(" ".join(output[-500:].decode(errors="replace").split()) or "the connection was lost")

    def read(self) -> None:
        assert self.process.stdout
        while line := self.process.stdout.readline(1 << 16):
            self.lines.put(line)
        self.lines.put(b"")
