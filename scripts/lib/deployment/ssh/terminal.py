"""Asks the operator for what ssh and sudo need. Many logins run at once, so their questions take turns."""

from __future__ import annotations

import collections
import contextlib
import getpass
import json
import os
import socket
import subprocess
import sys
import tempfile
import threading
import time

from .. import ROOT, printable, say

# The prompts whose answers can be used again (OpenSSH's sshconnect2.c). Any other may ask for a one-time code.
LASTING_SECRETS = ("Enter passphrase for key", "'s password:")
YES_OR_NO = ("(yes/no", "Please type 'yes'")


class Terminal:
    def __init__(self) -> None:
        self.asking = threading.RLock()
        self.is_waiting = False
        self.answered_at = 0.0
        self.secrets: dict[str, str] = {}
        try:
            open("/dev/tty").close()
            self.exists = True
        except OSError:
            self.exists = False

    def secret(self, name: str, prompt: str, tried: list[str]) -> str:
        """Tries the last answer under this `name` first. `tried` collects what one login has been given."""
        with self.asking:
            if name not in self.secrets or self.secrets[name] in tried or len(tried) > 1:
                self.secrets[name] = self.ask(prompt)
            tried.append(self.secrets[name])
            return self.secrets[name]

    def ask(self, prompt: str, is_hidden: bool = True) -> str:
        with self.asking:
            self.is_waiting = True
            try:
                if is_hidden:
                    return getpass.getpass(printable(prompt))
                with open("/dev/tty", "r+b", buffering=0) as tty:
                    tty.write(printable(prompt).encode())
                    return tty.readline().decode(errors="replace").strip()
            except EOFError:
                return ""
            finally:
                self.answered_at = time.monotonic()
                self.is_waiting = False

    def remark(self, text: str) -> None:
        """Prints a line of progress, unless it would bury a question that waits for its answer."""
        if self.asking.acquire(blocking=False):
            try:
                say(text)
            finally:
                self.asking.release()

    def has_asked_since(self, moment: float) -> bool:
        return self.is_waiting or self.answered_at > moment

    def close(self) -> None:
        # Control-C at a prompt does not reach the thread that has turned the echo off.
        if self.is_waiting:
            subprocess.run("stty echo </dev/tty", shell=True)


class Askpass:
    """Takes ssh's questions from scripts/lib/askpass, through a socket in a private folder."""

    def __init__(self, terminal: Terminal) -> None:
        self.terminal = terminal
        self.folder = tempfile.TemporaryDirectory(dir="/tmp")  # $TMPDIR may be too long for a socket
        self.path = os.path.join(self.folder.name, "askpass")
        self.tried: dict[tuple[int, str], list[str]] = collections.defaultdict(list)
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.bind(self.path)
        self.listener.listen()
        threading.Thread(target=self.serve, daemon=True).start()

    def environment(self) -> dict[str, str]:
        program = str(ROOT / "scripts/lib/askpass")
        return {**os.environ, "SSH_ASKPASS": program, "SSH_ASKPASS_REQUIRE": "force", "PICORED_ASKPASS": self.path}

    def serve(self) -> None:
        while True:
            connection, _ = self.listener.accept()
            with contextlib.suppress(OSError, ValueError), connection, connection.makefile() as lines:
                connection.sendall(self.answer(**json.loads(lines.readline())).encode())

    def answer(self, prompt: str, kind: str, ssh_process: int) -> str:
        if kind == "none":
            print(printable(prompt), file=sys.stderr)
            return ""
        # A server's own prompt begins with "(USER@HOST)", and must never get a stored secret.
        if any(words in prompt for words in LASTING_SECRETS) and not prompt.startswith("("):
            return self.terminal.secret(prompt, prompt, self.tried[ssh_process, prompt])
        is_question = kind == "confirm" or any(words in prompt for words in YES_OR_NO)
        return self.terminal.ask(prompt, is_hidden=not is_question)
