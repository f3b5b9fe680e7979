"""Tests that the search for a login does not make sshd block the laptop.

Debian 12's sshd has no PerSourcePenalties, so the server is a model in virtual time.
A real ssh reads the configuration.
"""

import os
import pathlib
import shutil
import socket
import sys
import tempfile
import unittest
from unittest import mock

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "scripts/lib"))
from deployment.ssh.client import Denied, Ssh
from deployment.ssh.login import Login
from deployment.ssh.shell import Lost
from deployment.wanted import Entry

ADDRESS = "203.0.113.10"
ALIAS = f"Host frankfurt\nHostName {ADDRESS}\n"
OWN_KEYS = f"{ALIAS}IdentityFile /b\nHost fra1\nIdentityFile /a\nHost *\nIdentityFile /common\n"


@unittest.skipUnless(shutil.which("ssh"), "needs ssh")
class Penalties(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)
        self.now, self.penalty_end, self.waited = 1e9, 0, 0
        self.hosts = {"fra1": ADDRESS, ADDRESS: ADDRESS}
        for patch in (
            mock.patch.dict(os.environ, XDG_CACHE_HOME=folder.name, SSH_ASKPASS_REQUIRE="force"),
            mock.patch("time.time", lambda: self.now),
            mock.patch("time.sleep", self.sleep),
            mock.patch("getpass.getuser", lambda: "me"),
            mock.patch("socket.getaddrinfo", self.resolve),
        ):
            patch.start()
            self.addCleanup(patch.stop)

    def sleep(self, seconds):
        self.now += seconds
        self.waited += seconds

    def resolve(self, host, _port):
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (self.hosts[host], 0))]

    def deploy(self, config, accepted, needs_password=False):
        """Returns the logins that were tried."""
        tried = []

        def sshd(login, may_use_password):
            tried.append(login)
            if login == accepted and (may_use_password or not needs_password):
                return mock.Mock(run=lambda _: (0, ADDRESS.encode()))
            self.penalty_end = max(self.penalty_end, self.now) + 5
            self.assertLessEqual(self.penalty_end - self.now, 15, f"blocked after {tried}")
            raise Denied("Permission denied (publickey,password).")

        (self.folder / "config").write_text(f"{config}\nHost *\nUser me\n")
        ssh = Ssh(["-F", str(self.folder / "config")])
        ssh.open, ssh.become_root = sshd, mock.Mock()
        Login(Entry("fra1", ADDRESS), ssh).root_shell()
        return tried

    def test_three_names_for_one_server_are_tried_as_one(self):
        self.assertEqual(self.deploy(ALIAS, "me@fra1", needs_password=True), ["root@fra1", "me@fra1"] * 2)

    def test_one_refusal_causes_no_wait(self):
        self.deploy(ALIAS, "me@fra1")
        self.assertEqual(self.waited, 0)

    def test_deploys_in_a_row_stay_below_the_limit(self):
        for needs_password in [False] * 5 + [True] * 5:
            self.deploy(ALIAS, "me@fra1", needs_password)

    def test_failed_searches_stay_below_the_limit(self):
        for _ in range(2):
            self.assertRaisesRegex(Lost, "Permission denied", self.deploy, OWN_KEYS, None)

    def test_a_login_that_may_differ_is_still_tried(self):
        for config in OWN_KEYS, "Host fra1\nPort 2222", "IdentityFile /%h", "IdentityFile /%n", "ProxyJump gate":
            with self.subTest(config):
                self.deploy(config, f"me@{ADDRESS}")

    def test_the_address_is_tried_if_the_name_means_another_machine(self):
        self.hosts["fra1"] = "192.0.2.5"
        self.deploy("", f"root@{ADDRESS}")

    def test_a_search_needs_no_writable_cache(self):
        (self.folder / "picored").touch()
        self.deploy(OWN_KEYS, f"me@{ADDRESS}")

    def test_a_damaged_file_or_a_wrong_clock_causes_no_long_wait(self):
        self.deploy("", "me@fra1")
        for text in "", "nan", "2e9":
            self.waited = 0
            (self.folder / "picored/ssh-penalties" / ADDRESS).write_text(text)
            self.deploy("", "root@fra1")
            self.assertLessEqual(self.waited, 5)


if __name__ == "__main__":
    unittest.main()
