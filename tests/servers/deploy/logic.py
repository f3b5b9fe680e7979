"""Tests the decisions of scripts/deploy."""

import itertools
import json
import os
import pathlib
import subprocess
import sys
import threading
import unittest
from types import SimpleNamespace
from unittest import mock

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "scripts/lib"))
from deployment import Failure, json_edit
from deployment.release.journal import Job, Journal, in_few_turns
from deployment.release.rolling import Rolling, is_out
from deployment.release.turn import Turn
from deployment.second_site import with_templates
from deployment.setup import phases, sync
from deployment.setup.keys import Rotation
from deployment.setup.relay import Relay
from deployment.ssh.shell import Shell
from deployment.ssh.terminal import Terminal
from deployment.wanted import CONFIG, expanded, gossip_keys, settings, with_keys


def files(names, **more):
    return {CONFIG: json.dumps({"nodes": {name: {} for name in names}, **more}).encode()}


def rounds(rings, keys, is_complete=True):
    """Yields the servers' keys after each reload."""
    rings, rotation = list(rings), Rotation.between(rings, keys, is_complete)
    for change in rotation.accepting, lambda _: rotation.during or keys, lambda _: rotation.final or keys:
        for index, ring in enumerate(rings):
            rings[index] = change(ring)
            yield list(rings)


class Keys(unittest.TestCase):
    def assert_no_split(self, rings):
        self.assertTrue(all(sender[0] in reader for sender in rings for reader in rings), rings)

    def test_a_change_may_stop_anywhere_and_go_on_with_any_keys(self):
        choices = [list(keys) for count in (1, 2) for keys in itertools.permutations("abc", count)]
        for first, second in itertools.product(choices, repeat=2):
            for interrupted in rounds([["a"]] * 3, first):
                self.assert_no_split(interrupted)
                for rings in rounds(interrupted, second):
                    self.assert_no_split(rings)
                self.assertEqual(rings, [second] * 3)

    def test_a_skipped_server_stays_in_the_cluster(self):
        for rings in rounds([["a"]] * 2, ["b"], is_complete=False):
            self.assert_no_split([*rings, ["a"]])
        self.assertEqual(list(rounds([*rings, ["a"]], ["b"]))[-1], [["b"]] * 3)

    def test_keys_are_replaced_wherever_they_are_kept(self):
        inline = files("a", keys=["x"], **{"// keys": 'as in "keys": ["1"]'})
        for old in inline, {**files("a", keys_file="/k"), "/k": b'["x"]'}:
            new = with_keys(old, ["y", "x"])
            self.assertEqual((gossip_keys(old), gossip_keys(new)), (["x"], ["y", "x"]))
            self.assertEqual({**settings(old), "keys": 0}, {**settings(new), "keys": 0})


class Edits(unittest.TestCase):
    def test_only_the_outermost_key_changes(self):
        text = '\ufeff{\r\n "// ü": {"keys": ["]"]},\r\n "k\\u0065ys" : %s, "z": "}"\r\n}'
        self.assertEqual(json_edit.with_member((text % '[\n"x"]').encode(), "keys", ["y"]), (text % '["y"]').encode())

    def test_a_new_key_moves_no_line(self):
        self.assertEqual(json_edit.with_member(b'{\n"a": 1}', "node", "n"), b'{ "node": "n",\n"a": 1}')
        self.assertEqual(json_edit.with_member(b"{}", "node", "n"), b'{ "node": "n"}')

    def test_a_string_is_found_however_it_is_escaped(self):
        self.assertEqual(json_edit.with_strings(rb'["\/a", "x \"/a", "/a"]', {"/a": "b"}), rb'["b", "x \"/a", "b"]')


class Plans(unittest.TestCase):
    def test_the_server_that_plans_gets_no_secret_of_another_but_sees_each_change(self):
        def sent(token):
            secrets = {"/dns.env": f"TOKEN={token}\nexport DNS_NAME=www.a.test\n".encode(), "/keys": b'["shared"]'}
            return phases.without_secrets(files("a", keys_file="/keys") | secrets)

        self.assertNotIn("sesame", json.dumps(sent("sesame")))
        self.assertIn("export DNS_NAME=www.a.test\n", sent("sesame")["/dns.env"])
        self.assertEqual((sent("sesame"), sent("sesame")["/keys"]), (sent("sesame"), '["shared"]'))
        self.assertNotEqual(sent("sesame"), sent("other"))


class Syncs(unittest.TestCase):
    def test_none_runs_before_all_know_what_is_up(self):
        def sees(**states):
            return {"apps": [{"name": "web", "instances": [{"node": n, "state": states[n]} for n in states]}]}

        both = sees(a="up", b="up")
        for behind in sees(a="up", b="unknown"), sees(a="up"):
            self.assertEqual(sync.missing_news({"a": behind, "b": both}), ["a has not heard that web is up on b"])
        self.assertTrue(sync.missing_news({"a": {}, "b": both}))
        self.assertEqual(sync.missing_news({"a": sees(a="up", b="up", skipped="up"), "b": both}), [])

    def test_a_shared_handler_runs_once(self):
        def places(runner, where="one", mode="sync", failed=""):
            handler = {"name": "dns", "mode": mode, "where": where, "runner": runner}
            statuses = {name: {"handlers": [{**handler, "failures_in_a_row": name in failed}]} for name in "abc"}
            return "".join(name for name, handlers in sync.handlers_to_run(statuses).items() if handlers)

        self.assertEqual([places("b"), places(None), places("skipped")], ["b", "a", "a"])
        self.assertEqual([places("b", failed="c"), places(None, "all"), places("b", mode="event")], ["bc", "abc", ""])


class SecondSites(unittest.TestCase):
    def test_it_agrees_with_picored_install(self):
        for claim, case in json.loads(pathlib.Path(__file__).with_name("second_sites.json").read_text()).items():
            file = case["file"]
            text = json.dumps(file).encode()
            if "refusal" in case:
                self.assertRaisesRegex(Failure, case["refusal"], with_templates, text)
                continue
            file["apps"]["{site}"] = case["app"]
            file["handlers"]["dns-{site}"] = case["handler"]
            made = with_templates(text)
            self.assertEqual((json.loads(made), with_templates(made)), (file, made), claim)
            self.assertEqual(expanded({CONFIG: made}, "handlers")["dns-b"]["env"], {"DNS_NAME": file["sites"]["b"]})


class Ports(unittest.TestCase):
    def test_a_release_does_not_wait_for_a_server_that_nobody_reaches(self):
        instances = [{"node": "a", "verdict": "well"}, {"node": "b", "verdict": "unreachable"}]
        apps = [{"state": "up", "instances": instances}]
        self.assertEqual([is_out({"node": name, "apps": apps}) for name in "ab"], [False, True])


class Relays(unittest.TestCase):
    def test_a_server_that_leaves_relays_to_its_successor_although_no_client_was_found(self):
        def attempt(function, *_, data):
            if function == "setup":
                return 0, json.dumps({"step": "write", "update": {"paths": list(json.loads(data)["files"])}}).encode()
            return 0, subprocess.check_output([os.environ["PICORED"], "__web-files"], input=data)

        def machine(name, peer):
            nginx = {"trusted": [], "address_headers": [], "body_max": 1, "pages": {}, "resets": []}
            answers = {
                "renewals": {"is_needed": False, "renewals": [], "names": ["a.test"], "peers": [peer], "token": "t"},
                "hand_over": {
                    "plan": {"node": name, "marks": "/marks", "peers": [], "sites": [], "nginx": nginx},
                    "trust": {"private": "pem", "bundle": ""},
                    **dict.fromkeys(["servers", "sources", "lines"], []),
                    **dict.fromkeys(["answer", "local"], "127.0.0.1"),
                },
            }
            return SimpleNamespace(name=name, attempt=attempt, objects=lambda what, *_: [answers[what]])

        relay = Relay(SimpleNamespace(servers=[machine("stays", "192.0.2.3"), machine("new", "192.0.2.1")]))
        relay.plan([machine("leaves", "192.0.2.1")])
        files = {update.server.name: update.files for update in relay.updates}
        self.assertIn(b"192.0.2.3", files["leaves"]["/etc/picored-web/plan.json"])


class Shells(unittest.TestCase):
    def test_data_arrives_whole_and_is_never_executed(self):
        shell = Shell(["sh"])
        self.addCleanup(shell.input.close)
        for data in b"", b"\n", bytes(range(256)) * 999:
            self.assertEqual(shell.run("cat", data), (0, data))
        self.assertEqual(shell.run("false; cat", b"exit\n" * 99_999), (1, b""))
        self.assertEqual(shell.run("echo here"), (0, b"here\n"))


class Releases(unittest.TestCase):
    def missed(self, *commands):
        """b is away. The command `false` succeeds nowhere."""
        journal = Journal({}, {"a": 0, "b": 0})
        for command in commands:
            job = journal.add(command, reboots="reboot" in command)
            if command != "false":
                journal.numbers["a"] = job.number
        return in_few_turns(journal.missed_by("b"))

    def test_a_bad_release_and_its_undoing_share_one_turn(self):
        [turn] = self.missed("echo bad # it's", "false", "echo undone", "echo undone")
        self.assertEqual(subprocess.check_output(["sh", "-c", turn.command]), b"bad\nundone\n")

    def test_a_reboot_ends_a_turn(self):
        self.assertEqual([turn.reboots for turn in self.missed("one", "two; reboot", "three")], [True, False])

    def after_reboot_in_failed_turn(self, job):
        status = {"overrides": [{"turn": True, "failed": True, "reason": "cut short"}], "summary": "out"}
        answers = {"boot": "first"}
        turn = Turn(SimpleNamespace(call=lambda name, *_: answers[name], ask=lambda _: status), None, job)
        answers.update(boot="second", marked=f"{turn.id} begun")
        return turn.awaited(), turn.failure

    def test_after_a_reboot_deploy_waits_only_for_a_repair_that_was_to_reboot(self):
        self.assertEqual(self.after_reboot_in_failed_turn(Job("pull", reboots=False)), ([], "cut short"))
        self.assertEqual(self.after_reboot_in_failed_turn(Job("pull; reboot", reboots=True)), (["out"], ""))

    def test_a_quick_release_stops_if_the_hand_over_has_broken_since_the_question(self):
        def status(hand_over):
            app = {"name": "web", "state": "down", "hand_over": hand_over, "instances": [{"node": "a"}]}
            return {"node": "a", "apps": [app], "handlers": [{"app": "web"}]}

        def stops(before, now):
            rolling = Rolling.__new__(Rolling)
            rolling.flags, rolling.statuses = ["--quick"], {"a": status(before)}
            return bool(rolling.obstacles(status(now)))

        self.assertEqual([stops("on", "broken"), stops("on", "partly"), stops("off", "off")], [True, False, False])

    def test_a_site_that_a_release_has_not_repaired_is_named(self):
        def machine(name, passes):
            status = {"apps": [{"name": "web", "checks": [{"last_passed": passes}]}]}
            return SimpleNamespace(name=name, ask=lambda *_: status)

        rolling = Rolling.__new__(Rolling)
        rolling.servers = [machine("a", True), machine("b", False)]
        self.assertEqual(rolling.failing_apps(), ["web on b"])

    def test_a_release_comes_after_those_that_the_server_has_missed(self):
        def commands(missed="echo missed", copy=None, has_failed=False, stage="begun"):
            server = SimpleNamespace(name="b", call=lambda *_: f"1 {stage}\n2 waiting")
            rolling = Rolling.__new__(Rolling)
            rolling.statuses = {"b": {"apps": [{"copy": copy}], "overrides": [{"turn": True}] * has_failed}}
            rolling.journal = Journal({}, {"a": 0, "b": 0})
            rolling.journal.numbers["a"] = rolling.journal.add(missed, reboots=False).number
            [turn] = rolling.turns_for(server, rolling.journal.add("echo new", reboots=False))
            return subprocess.check_output(["sh", "-c", turn.command], text=True).split()

        self.assertEqual([commands(), commands(copy="out", has_failed=True)], [["missed", "new"]] * 2)
        self.assertEqual([commands("echo new"), commands(has_failed=True)], [["new"]] * 2)
        self.assertEqual(commands(has_failed=True, stage="replay-failed"), ["missed", "new"])

    def order(self, primaries, apps=None, **troubles):
        """Each of the servers a, b and c is "down", "slow", in a "turn", or healthy."""

        def server(name):
            trouble = troubles.get(name)
            own = {"node": name, "member": "alive", "verdict": "slow" if trouble == "slow" else "well"}
            app = {"state": "down" if trouble == "down" else "up", "instances": [own | {"copy_age_secs": 0}]}
            answers = {
                "status": {
                    "node": name,
                    "apps": [app | {"name": one} for one in primaries],
                    "overrides": [{"turn": trouble == "turn"}],
                },
                "why": {"apps": [{"name": one, "primary": primary} for one, primary in primaries.items()]},
            }
            return SimpleNamespace(name=name, ask=answers.get, call=lambda *_: "")

        cluster = mock.Mock(wanted=SimpleNamespace(files="abc"), skipped=set())
        return "".join(one.name for one in Rolling(cluster, None, [], list(map(server, "abc")), apps).servers)

    def test_the_primary_comes_first_unless_it_could_not_get_the_turn(self):
        self.assertEqual(self.order({"web": "c"}), "cab")
        self.assertEqual(self.order({"web": "c"}, b="down"), "cba")
        self.assertEqual(self.order({"web": "c"}, a="down", b="down", c="down"), "cab")
        self.assertEqual(self.order({"web": "c"}, a="down", b="turn"), "bca")
        self.assertEqual(self.order({"web": "a"}, b="slow", c="down"), "cba")

    def test_only_the_primary_of_the_published_site_comes_first(self):
        self.assertEqual(self.order({"web": "b", "shop": "c"}, {"shop"}), "cab")

    def test_a_forgotten_release_is_refused(self):
        self.assertRaises(Failure, Journal({}, {"a": 7, "b": 0}).missed_by, "b")


class Questions(unittest.TestCase):
    def test_a_line_of_progress_does_not_bury_a_question(self):
        terminal = Terminal()

        def answer_slowly(_prompt):
            other_login = threading.Thread(target=terminal.remark, args=["during"])
            other_login.start()
            other_login.join()
            return "secret"

        with mock.patch("getpass.getpass", answer_slowly), mock.patch("deployment.ssh.terminal.say") as say:
            terminal.ask("Password: ")
            terminal.remark("after")
        self.assertEqual(say.call_args_list, [mock.call("after")])


unittest.main()
