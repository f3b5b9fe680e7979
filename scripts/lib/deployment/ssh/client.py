"""Logs in with the operator's own ssh and its configuration, and becomes root."""

from __future__ import annotations

import contextlib
import getpass
import glob
import os
import pathlib
import re
import shlex
import socket
import subprocess
import time
from collections.abc import Iterator

from .shell import MARK, Lost, Shell
from .terminal import Askpass, Terminal

# The options that scp turns off too. They are meant for an interactive session, and some would clash between
# two connections.
OVERRIDES = ["RemoteCommand=none", "ClearAllForwardings=yes", "PermitLocalCommand=no", "ControlMaster=no"]
PROXIES = {"proxyjump", "proxycommand"}
LOGIN_SECS = 60
# How ssh says that a server was reached, and has turned the user away.
DENIALS = ("Permission denied", "Too many authentication failures")
SSH_FAILED = 255
# The first version of OpenSSH in which a server's prompt can be told from ssh's own.
ASKPASS_SINCE = (8, 5)
INCLUDE_DEPTH_MAX = 4


class Denied(Lost):
    """The server answers, so another user or a password may work."""


class Ssh:
    def __init__(self, options: list[str]) -> None:
        # ssh takes the first value of an option, so the operator's own come first.
        self.command = ["ssh", *options, "-T", *(f"-o{option}" for option in OVERRIDES)]
        self.config_file = dict(zip(options[::2], options[1::2])).get("-F", os.path.expanduser("~/.ssh/config"))
        self.shells: list[Shell] = []
        self.terminal = Terminal()

        wants_own_askpass = os.environ.get("SSH_ASKPASS_REQUIRE") in ("force", "prefer")
        asks_for_ssh = self.terminal.exists and not wants_own_askpass and version() >= ASKPASS_SINCE
        self.askpass = Askpass(self.terminal) if asks_for_ssh else None
        self.can_ask = self.terminal.exists or wants_own_askpass or "SSH_ASKPASS" in os.environ

    def settings(self, login: str) -> dict[str, str]:
        """ssh's configuration for `login`, with keys in lower case. A repeated key has a line for each value."""
        done = subprocess.run([*self.command, "-G", "--", login], stdin=subprocess.DEVNULL, capture_output=True)
        settings: dict[str, str] = {}
        for line in done.stdout.decode(errors="replace").splitlines():
            key, _, value = line.partition(" ")
            settings[key] = f"{settings[key]}\n{value}" if key in settings else value
        return settings

    def effective(self, login: str) -> dict[str, str]:
        """Settings that are equal for two logins only if they bring the same user and keys to the same server."""
        settings = self.settings(login)
        # ssh prints some tokens unexpanded, as in "IdentityFile ~/.ssh/%h". The host's spelling then matters.
        tokens = set(re.findall("%.", " ".join(settings.values())))
        settings["host"] = login if tokens & {"%n", "%k"} else ""

        # A proxy may resolve the name differently.
        if not tokens & {"%h", "%C"} and not PROXIES & set(settings):
            name = settings.get("hostname", login)
            settings["hostname"] = " ".join(addresses_of(name)) or name
        return settings

    def logins_at(self, host: str) -> list[str]:
        """The logins to try: the user that ssh's configuration names, or else root and then the operator's name."""
        user = self.settings(host).get("user")
        if user != getpass.getuser():
            return [host]
        return [f"{name}@{host}" for name in dict.fromkeys(["root", user])]

    def aliases_of(self, address: str) -> list[str]:
        """The hosts in ssh's configuration that have this HostName."""
        aliases: list[str] = []
        hosts: list[str] = []
        for keyword, words in config_lines(self.config_file):
            if keyword == "host":
                hosts = [word for word in words if not set(word) & set("*?!")]
            elif keyword == "match":
                hosts = []
            elif keyword == "hostname" and words == [address]:
                aliases += hosts[:1]
        return aliases

    def open(self, login: str, may_use_password: bool) -> Shell:
        options = self.defaults(login) + ([] if may_use_password else ["-oPasswordAuthentication=no"])
        environment = self.askpass.environment() if self.askpass else None
        shell = Shell([*self.command, *options, "--", login, "sh"], environment)
        self.shells.append(shell)
        shell.send(f"exec 2>&1; printf '\\n{MARK} 0\\n'\n".encode())

        # The time that the operator takes to answer does not count.
        while not shell.has_spoken.wait(LOGIN_SECS) and self.terminal.has_asked_since(time.monotonic() - LOGIN_SECS):
            pass
        try:
            shell.receive(LOGIN_SECS if shell.has_spoken.is_set() else 0)
        except Lost as error:
            # A cloud image runs a command for root that names the right user.
            if any(words in str(error) for words in DENIALS) or 0 <= shell.process.wait() < SSH_FAILED:
                raise Denied(str(error)) from None
            raise
        return shell

    def defaults(self, login: str) -> list[str]:
        settings = self.settings(login)
        options = [] if self.can_ask else ["-oBatchMode=yes"]
        # No timeout with a proxy: it would include the login at the jump host, with its questions.
        if settings.get("connecttimeout") == "none" and not PROXIES & set(settings):
            options.append("-oConnectTimeout=10")
        if settings.get("serveraliveinterval") == "0":
            options.append("-oServerAliveInterval=10")
        return options

    def become_root(self, shell: Shell, login: str) -> None:
        # The next deploy knows this shell by its argument.
        root = "sh -c " + shlex.quote(f"printf '\\n{MARK} 0\\n'; exec sh -s picored-deploy")
        sudo = f"sudo -H -S -p '\n{MARK} 1\n'"
        shell.send(f'if [ "$(id -u)" = 0 ]; then exec {root}; else exec {sudo} {root}; fi\n'.encode())
        tried: list[str] = []
        while shell.receive(LOGIN_SECS)[0]:
            if not self.terminal.exists:
                raise Lost("sudo wants a password, and there is no terminal to ask for it")
            password = self.terminal.secret("sudo", f"sudo password for {login} (tried on all servers): ", tried)
            shell.send(f"{password}\n".encode())

    def close(self) -> None:
        """Ends all connections. Each shell cleans up when its input ends."""
        self.terminal.close()
        for shell in self.shells:
            with contextlib.suppress(OSError):
                shell.input.close()
        for shell in self.shells:
            with contextlib.suppress(subprocess.TimeoutExpired):
                shell.process.wait(5)
            shell.process.kill()


def addresses_of(host: str) -> list[str]:
    try:
        return sorted({str(found[4][0]) for found in socket.getaddrinfo(host, None)})
    except (OSError, UnicodeError):
        return []


def version() -> tuple[int, int]:
    found = re.search(rb"OpenSSH_(\d+)\.(\d+)", subprocess.run(["ssh", "-V"], capture_output=True).stderr)
    return (int(found[1]), int(found[2])) if found else (0, 0)


def config_lines(path: str, depth: int = 0) -> Iterator[tuple[str, list[str]]]:
    """Each keyword of an ssh_config(5) and of the files that it includes, in lower case and with its arguments."""
    try:
        lines = pathlib.Path(path).read_text(errors="replace").splitlines()
    except OSError:
        return
    for line in lines:
        try:
            keyword, *words = shlex.split(line.replace("=", " ", 1), comments=True)
        except ValueError:
            continue
        yield keyword.lower(), words
        if keyword.lower() == "include" and depth < INCLUDE_DEPTH_MAX:
            for pattern in words:
                for file in sorted(glob.glob(os.path.join(os.path.expanduser("~/.ssh"), os.path.expanduser(pattern)))):
                    yield from config_lines(file, depth + 1)
