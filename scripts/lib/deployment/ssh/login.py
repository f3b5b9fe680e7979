"""Finds the login that leads to a server."""

from __future__ import annotations

import contextlib
import os
import pathlib
import time
import urllib.parse

from ..wanted import Entry
from .client import DENIALS, Denied, Ssh, addresses_of
from .shell import Lost, Shell

# The defaults of PerSourcePenalties in sshd_config(5): "authfail", and "min" less a second for rounding.
REFUSAL_SECS = 5
PENALTY_SECS_MAX = 14


class Login:
    def __init__(self, entry: Entry, ssh: Ssh) -> None:
        self.entry, self.ssh = entry, ssh
        self.problems: dict[str, str] = {}
        self.denied: list[str] = []
        self.penalty = Penalty(entry.address or entry.name)

    def root_shell(self) -> Shell:
        if self.entry.login:
            shell = self.attempt(self.entry.login, may_use_password=True)
        else:
            shell = self.with_key() or self.with_password()
        if shell:
            return shell

        lines = [f"{login}: {problem}" for login, problem in self.problems.items()]
        if self.denied and not self.ssh.can_ask:
            lines.append("Without a terminal, a key with a passphrase must be in an agent: use ssh-add.")
        raise Lost(f"{self.entry.name}: cannot log in." + "".join(f"\n    {line}" for line in lines))

    def with_key(self) -> Shell | None:
        """Tries the server's name, its aliases in ssh's configuration, and last its address."""
        name, address = self.entry.name, self.entry.address
        for host in dict.fromkeys([name, *self.ssh.aliases_of(address), address] if address else [name]):
            for login in self.ssh.logins_at(host):
                if self.repeats_a_denial(login):
                    continue
                if shell := self.attempt(login, may_use_password=False):
                    return shell
                if login not in self.denied:
                    break
        return None

    def repeats_a_denial(self, login: str) -> bool:
        return any(self.ssh.effective(login) == self.ssh.effective(denied) for denied in self.denied)

    def with_password(self) -> Shell | None:
        """Retries the denied logins. Passwords come last, because a server asks for root's even if it accepts none."""
        # ssh lists the methods that the server offers.
        offered = [login for login in self.denied if "password" in self.problems[login]]
        for login in offered if self.ssh.can_ask else []:
            if shell := self.attempt(login, may_use_password=True):
                return shell
        return None

    def attempt(self, login: str, may_use_password: bool) -> Shell | None:
        self.penalty.wait_for_room()
        try:
            shell = self.ssh.open(login, may_use_password)
            if not self.entry.login and not self.is_meant(shell, login):
                raise Lost(f'it seems to be another machine; if not, add "ssh": "{login}" to its entry in "nodes"')
            self.ssh.become_root(shell, login)
        except Lost as error:
            self.problems[login] = str(error)
            if isinstance(error, Denied):
                self.denied.append(login)
            if any(words in str(error) for words in DENIALS):
                self.penalty.add_refusal()
            return None
        return shell

    def is_meant(self, shell: Shell, login: str) -> bool:
        """Whether the login has led to the machine at the entry's address, or to one with its name as host name."""
        address = self.entry.address
        if address in ("", login.rpartition("@")[2]):
            return True

        _, said = shell.run('uname -n; echo "${SSH_CONNECTION-}"; PATH=$PATH:/sbin; ip address || true')
        words = said.decode(errors="replace").replace("/", " ").split()
        if address in words or self.entry.has_host_name(words[0]):
            return True

        return address in addresses_of(self.ssh.settings(login)["hostname"])


class Penalty:
    """Keeps the penalty that one server's sshd has for this machine below the limit.

    Since OpenSSH 9.8, each refused login adds to a penalty that runs down with the clock (srclimit.c). Above the limit,
    sshd drops all connections from the address. The penalty outlasts a short deploy, so a file holds its end.
    """

    def __init__(self, server: str) -> None:
        cache = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
        self.file = pathlib.Path(cache, "picored/ssh-penalties", urllib.parse.quote(server, safe=""))
        self.ends_at = 0.0
        with contextlib.suppress(OSError, ValueError):
            self.ends_at = float(self.file.read_text())

    def wait_for_room(self) -> None:
        """Waits until one more refusal would stay within the limit."""
        # The clock may have been set back.
        self.ends_at = min(time.time() + PENALTY_SECS_MAX, self.ends_at)
        time.sleep(max(0, self.ends_at - time.time() + REFUSAL_SECS - PENALTY_SECS_MAX))

    def add_refusal(self) -> None:
        self.ends_at = max(time.time(), self.ends_at) + REFUSAL_SECS
        with contextlib.suppress(OSError):
            self.file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            self.file.write_text(f"{self.ends_at}\n")
