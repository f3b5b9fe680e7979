"""Releases in local folders: stories, and a random search. SEEDS and FIRST choose its seeds."""

import json
import os
import pathlib
import random
import shutil
import subprocess
import tempfile
import unittest

from local_site import LocalSite, put

from deployment import Failure
from deployment.release import recipe

BUSYBOX = pathlib.Path(__file__).resolve().parents[3] / "target/tools/busybox-static"
NAMES = ["a.php", "lib/b.php", "lib/deep/it's c", "-rf", "back\\slash", "Icon\r", "é  $(x)"]
BUILD = "mkdir -p vendor; cat index >vendor/built; cat index >classes"


def files_in(folder):
    paths = [pathlib.Path(top, name) for top, _, names in os.walk(folder) for name in names]
    return {str(path.relative_to(folder)): path.read_text() for path in paths if not path.is_symlink()}


def current(root):
    index = root / "current/index"
    return index.read_text() if (root / "current").is_symlink() else None


class Life:
    """One random history. It judges by the servers' files, and by what it has done itself."""

    def __init__(self, folder, seed):
        self.random = random.Random(seed)
        self.site = LocalSite(folder, (BUSYBOX, "sh") if seed % 4 == 3 and BUSYBOX.exists() else ("sh",))
        self.site.settings = {"caches": ["cache/"], "shared": ["uploads/"] * (seed % 2), "before": BUILD}
        self.site.add_server()
        self.site.add_server()
        # The files of each version, those that have gone live, and the texts that nobody may lose.
        self.versions, self.good, self.foreign = {}, [], []
        self.holders, self.has_failed = [], False

    def play(self, steps):
        self.release()
        actions = [self.release] * 4 + [self.fail, self.roll_back, self.add_server]
        for _ in range(steps):
            self.leave_files()
            self.random.choice(actions)()

    def build(self):
        version = f"v{len(self.versions)}"
        for name in self.random.sample(NAMES, 2):
            put(self.site.source / name, version, self.random.choice([0o644, 0o755]))
        (self.site.source / self.random.choice(NAMES)).unlink(missing_ok=True)
        put(self.site.source / "index", version)
        put(self.site.source / "classes", "from the laptop")
        self.versions[version] = files_in(self.site.source) | {"vendor/built": version, "classes": version}
        return version

    def leave_files(self):
        root, text = self.random.choice(self.site.roots), f"only copy {len(self.foreign)}"
        places = ["current/uploads/", "current/vendor/", "current/line\nbreak", "releases/202401011200/", "old/"]
        put(root / (self.random.choice(places) + text), text)
        put(root / "current/cache/page", "cached")
        self.foreign.append((root, text))

    def release(self):
        version = self.build()
        self.finish(version, None)
        self.good.append(version)

    def fail(self):
        self.build()
        where = self.random.choice(self.site.roots)
        command = f"{BUILD}; case $(pwd -P) in {where}/*) echo spoilt >classes; exit 1;; esac"
        before = current(where)
        key = self.random.choice(["before", "run"])
        assert not self.site.publish(**{key: command})
        assert f"`{key}` has failed with exit code 1" in self.site.said, self.site.said
        assert current(where) == before, self.site.said
        self.has_failed = True
        self.judge()

    def roll_back(self):
        if not self.has_failed:
            kept = {path.read_text() for root in self.site.roots for path in root.glob("releases/*/index")}
            if len(self.good) < 2 or (self.good[-2] not in kept and self.good[-1] != list(self.versions)[-1]):
                return
            self.good.pop()
            self.holders = []
        self.finish(self.good[-1], "")

    def add_server(self):
        if len(self.site.roots) < 4:
            self.site.add_server()
        self.release()

    def finish(self, version, what):
        """The line is interrupted up to twice, and then it has to finish the job."""
        for _ in range(self.random.randrange(3)):
            if self.random.random() < 0.5:
                self.site.calls_left = self.random.randrange(50 * len(self.site.roots))
            else:
                self.site.cut_power(self.random.choice(self.site.roots), self.random.randrange(50))
            if self.site.publish(what):
                break
            self.judge()
        else:
            assert self.site.publish(what), self.site.said

        self.holders, self.has_failed = [(root, version) for root in self.site.roots], False
        self.judge()
        for root in self.site.roots:
            assert current(root) == version, self.site.said
            assert len(list(root.glob("releases/*/.version"))) <= 6 and not list(root.glob("releases/*.*"))
            assert "cached" not in files_in(root / "kept").values()

    def judge(self):
        for root in self.site.roots:
            if current(root):
                assert self.is_whole(root / "current", current(root)), self.site.said
        for root, version in self.holders:
            assert any(self.is_whole(release, version) for release in root.glob("releases/" + "?" * 12))
        for root, text in self.foreign:
            assert text in files_in(root).values(), f"{text} is lost: {self.site.said}"

    def is_whole(self, folder, version):
        return self.versions[version].items() <= files_in(folder).items()


class Search(unittest.TestCase):
    def test_no_history_does_harm(self):
        first = int(os.environ.get("FIRST", 1))
        for seed in range(first, first + int(os.environ.get("SEEDS", 3))):
            with self.subTest(f"FIRST={seed} SEEDS=1"), tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
                Life(folder, seed).play(10)


class Stories(unittest.TestCase):
    shell = ("sh",)

    def setUp(self):
        self.site = LocalSite(self.enterContext(tempfile.TemporaryDirectory()), self.shell)
        self.root = self.site.add_server()

    def release(self, *versions, **commands):
        said = ""
        for version in versions:
            put(self.site.source / "index", str(version))
            self.assertTrue(self.site.publish(**commands), self.site.said)
            said += self.site.said
        return said

    def test_a_build_goes_with_its_release_but_not_an_upload_during_it_or_an_edit(self):
        put(self.site.source / "uploads/.keep", "")
        self.release(0, run=f"{BUILD}; echo signed >uploads/contract; chown -R www-data .")
        put(self.root / "current/index", "edited")

        self.assertIn("index, uploads/contract", self.release(1))
        self.assertIn("uploads/contract", self.release(2, 3, 4, 5))
        self.assertCountEqual(files_in(self.root / "kept").values(), ["edited", "signed\n"])

    def test_a_path_that_becomes_shared_keeps_the_servers_content_also_in_a_rollback(self):
        put(self.site.source / ".env", "laptop")
        self.release(0)
        put(self.root / "current/.env", "server")
        put(self.root / "current/uploads/first", "")

        self.site.settings = {"shared": [".env", "uploads/"]}
        self.release(1)
        put(self.root / "current/uploads/second", "")
        self.assertTrue(self.site.publish(""))
        self.assertEqual([current(self.root), (self.root / "current/.env").read_text()], ["0", "server"])
        self.assertCountEqual(os.listdir(self.root / "current/uploads"), ["first", "second"])
        self.assertEqual((self.root / "current/uploads").owner(), "www-data")

    def test_the_application_owns_what_a_command_makes_in_a_shared_folder(self):
        self.release(0)
        put(self.root / "current/db/old", "rows")
        os.chown(self.root / "current/db/old", 1234, 1234)
        self.site.settings = {"shared": ["db/"]}
        self.release(*range(1, 6), before="touch db/new")
        self.assertEqual((self.root / "shared/db/new").owner(), "www-data")
        self.assertEqual((self.root / "shared/db/old").stat().st_uid, 1234)
        self.assertEqual([files_in(self.root / "kept"), (self.root / "current/db/old").read_text()], [{}, "rows"])

    def test_a_later_server_gets_an_earlier_release_and_unchanged_files_do_not_travel(self):
        for name in NAMES:
            put(self.site.source / name, name)
        self.release(0)

        later = self.site.add_server()
        os.utime(self.site.source / "a.php", (7, 7))
        self.release(1)
        has_travelled = [(root / "current/a.php").stat().st_mtime == 7 for root in (self.root, later)]
        self.assertEqual(has_travelled, [False, True])

        self.assertTrue(self.site.publish(""), self.site.said)
        self.assertEqual([current(later), files_in(later / "current")], ["0", files_in(self.root / "current")])

    def test_going_back_restarts_the_earlier_release_and_leaves_its_files(self):
        self.release(0)
        put(self.site.source / "index", "1")
        put(self.root / "current/db", "old\n")
        command = f"cp index {self.root}/loaded; echo spoilt >index; echo new >>db; false"
        self.assertFalse(self.site.publish(run=command))
        self.assertEqual((self.root / "current/db").read_text(), "old\nnew\n")
        self.assertEqual([current(self.root), (self.root / "loaded").read_text()], ["0", "0"])
        self.assertEqual(len(os.listdir(self.root / "releases")), 1)

    def test_a_folder_without_a_record_is_never_pruned(self):
        folder = self.root / "releases/0123456789ab"
        put(folder / "a/b", "file")
        put(folder / ".version", "0123456789ab\n")
        self.release(*range(5))
        self.assertEqual(len(files_in(folder)), 2)

    def test_own_secrets_and_excluded_files_stay_at_home(self):
        self.site.config = self.site.source / "ops/cluster.json"
        self.site.settings = {"exclude": ["*.sql", "/tests/"]}
        for name in "ops/cluster.json", "ops/.dns.env.swp", "dns.env", "a/b.sql", "tests/x", "a/tests/x":
            put(self.site.source / name, "text")
        put(self.site.source / "backup.txt", "keys: gossip-key")
        self.release(0)
        self.assertCountEqual(files_in(self.root / "current"), ["index", ".version", "a/tests/x"])

    def test_a_strict_umask_makes_no_file_private(self):
        for name in "a", "b", ".env":
            put(self.site.source / name, "text", 0o600)
        self.assertIn("files: .env, a, b\n", self.release(0))
        self.site.source.chmod(0o700)
        self.assertIn("files: .env\n", self.release(1))

    def test_earlier_releases_make_room_unless_that_would_not_help(self):
        self.root.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=4m", "disk", self.root], check=True)
        self.addCleanup(subprocess.run, ["umount", self.root])
        put(self.site.source / "large", "x" * 1_000_000)
        self.release(*range(4))

        free = shutil.disk_usage(self.root).free
        put(self.site.source / "large", "x" * 3_000_000)
        self.assertFalse(self.site.publish())
        self.assertTrue("no room" in self.site.said and shutil.disk_usage(self.root).free == free)

    def assert_stops(self, words):
        before = [files_in(root) for root in self.site.roots]
        self.assertFalse(self.site.publish())
        self.assertIn(words, self.site.said)
        self.assertEqual([files_in(root) for root in self.site.roots], before)

    def test_a_password_that_was_changed_in_the_release_stays_in_use(self):
        put(self.site.source / ".env", "first")
        self.release(0)
        put(self.root / "current/.env", "second")
        put(self.site.source / "index", "1")
        self.assert_stops("current/.env was changed there")

        self.site.settings = {"shared": [".env"]}
        self.release(1)
        for password, step in ("third", {"run": "false"}), ("fourth", {}), ("fifth", {"what": ""}):
            subprocess.run(["sed", "-i", f"s/.*/{password}/", self.root / "current/.env"], check=True)
            put(self.site.source / "index", password)
            self.site.publish(**step)
            self.assertEqual([(self.root / at / ".env").read_text() for at in ("current", "shared")], [password] * 2)

        subprocess.run(["sed", "-i", "s/.*/older/", self.root / "current/.env"], check=True)
        os.utime(self.root / "current/.env", (7, 7))
        self.assert_stops("shared/.env is newer")

    def test_a_site_that_moves_in_brings_its_uploads_and_settings(self):
        self.site.settings = {"shared": ["uploads/", "storage/", ".env"]}
        for path in self.root / "uploads/old", self.root / ".env", self.site.source / "index":
            put(path, "text")
        put(self.root.parent / "html/storage/photo", "")
        put(self.root.parent / "nginx/site", f"server {{ root {self.root.parent}/html/public; }}")
        self.assert_stops("html/storage would stay behind")

        (self.root / "shared/storage").mkdir(parents=True)
        self.release(0)
        put(self.root / "uploads/from the old site", "")
        self.assertCountEqual(os.listdir(self.root / "current/uploads"), ["old", "from the old site"])
        self.assertEqual((self.root / "current/.env").read_text(), "text")

    def test_uploads_join_those_in_a_shared_folder(self):
        self.release(0)
        for name in [*NAMES, ".hidden"]:
            put(self.root / "current/uploads" / name, "release")
        put(self.root / "shared/uploads/lib/b.php", "mount")
        expected = files_in(self.root / "current/uploads") | {"lib/b.php": "mount"}

        self.site.settings = {"shared": ["uploads/"]}
        self.release(1)
        self.assertEqual(files_in(self.root / "shared/uploads"), expected)

    def test_each_failed_release_leaves_its_backup_but_not_its_packages(self):
        self.release(0)
        put(self.site.source / "index", "1")
        for rows in "whole", "half":
            self.assertFalse(self.site.publish(before=f"mkdir vendor; touch vendor/a; printf {rows} >db.sql; false"))
        self.assertCountEqual(files_in(self.root / "kept").values(), ["whole", "half"])

    def test_a_closed_file_stays_closed_also_on_a_later_server(self):
        put(self.site.source / "key", "secret", 0o600)
        put(self.site.source / "node_modules/a/.env", "public", 0o600)
        self.release(0, 1)
        later = self.site.add_server()
        self.assertTrue(self.site.publish(""))
        for folder in self.root / "current", later / "current":
            modes = [(folder / name).stat().st_mode & 0o777 for name in ("key", "node_modules/a/.env", ".")]
            self.assertEqual([*modes, (folder / "key").group()], [0o640, 0o644, 0o755, "www-data"])

    def test_a_link_works_on_the_server_or_stops_the_release(self):
        put(self.site.source / "files/a", "text")
        put(self.site.source / "public/index", "")
        for name, target in ("full", self.site.source / "files"), ("around", "../../laptop/files"), ("sh", "/bin/sh"):
            (self.site.source / "public" / name).symlink_to(target)
        self.release(0)
        targets = [os.readlink(self.root / "current/public" / name) for name in ("full", "around", "sh")]
        self.assertEqual(targets, ["../files", "../files", "/bin/sh"])

        (self.site.source / "ui").symlink_to("../n0")
        self.assert_stops("the link ui would lead nowhere")
        self.site.settings = {"exclude": ["ui/"]}
        self.release(1)

    def test_a_first_release_needs_settings_that_the_application_can_read(self):
        self.site.settings = {"shared": [".env", "uploads/"]}
        put(self.root / "shared/.env", "secret", 0o600)
        put(self.site.source / "index", "")
        self.assert_stops("www-data cannot read")
        shutil.chown(self.root / "shared/.env", "www-data")
        self.release(0)

    def test_a_rollback_drops_only_a_cache_that_is_older_than_the_settings(self):
        self.site.settings = {"shared": [".env"], "caches": ["cache/"], "before": "cat .env >cache/config"}
        put(self.root / "shared/.env", "secret")
        put(self.site.source / "cache/.htaccess", "deny")
        self.release(0, 1, 2)
        for changed, left in (7, [".htaccess", "config"]), (2**32, [".htaccess"]):
            os.utime(self.root / "shared/.env", (changed, changed))
            self.assertTrue(self.site.publish(""), self.site.said)
            self.assertCountEqual(os.listdir(self.root / "current/cache"), left)

    def test_neither_the_link_to_the_uploads_nor_a_database_is_lost(self):
        self.site.settings = {"shared": ["storage/"]}
        (self.site.source / "photos").symlink_to("storage/public")
        self.release(0)
        (self.site.source / "photos").unlink()
        self.assert_stops("lacks the link photos")

        self.site.settings["exclude"] = ["/photos"]
        put(self.root / "current/data/site.sqlite", "orders")
        self.assert_stops("data/site.sqlite would stay behind")
        self.site.settings["shared"].append("data/")
        self.release(1)
        self.assertEqual((self.root / "current/data/site.sqlite").read_text(), "orders")

    def test_a_new_server_does_not_bring_back_a_release_that_was_taken_back(self):
        self.release(0, 1)
        self.assertTrue(self.site.publish(""))
        self.site.add_server()
        in_use = (self.root / "current").resolve().name
        self.assert_stops(f"--publish {in_use}")
        self.assertTrue(self.site.publish(in_use))
        self.assertEqual(list(map(current, self.site.roots)), ["0", "0"])

    def test_names_are_read_as_macos_and_package_managers_write_them(self):
        self.site.settings = {"exclude": ["entw\u00fcrfe/", "**/tests/data/", "a/**/*.map"]}
        left_out = ["entwu\u0308rfe/a", "b/tests/data/c", "a/x.map", "a/.DS_Store", "a/._b.php", "__MACOSX/a"]
        private = [".env copy", ".npmrc", "auth.json", "prod.env"]
        public = [".env.local.example", "lang/auth.json", "vendor/a/tests/id_rsa", ".environment"]
        for name in left_out + private + public:
            put(self.site.source / name, "text")
        self.assertIn(f"files: {', '.join(private)}\n", self.release(0))
        self.assertCountEqual(files_in(self.root / "current"), ["index", ".version", *private, *public])

    def test_a_faulty_recipe_is_refused(self):
        file = self.site.folder / "recipe"
        for entry, words in [
            ({"share": []}, 'did you mean "shared"'),
            ({"caches": ["../x"]}, "within the site"),
            ({"caches": "x"}, "must be a list"),
            ({"shared": ["a/b/"], "caches": ["a"]}, "overlaps"),
            ({"to": "/"}, "name a folder"),
        ]:
            put(file, json.dumps({"web": {"to": "/srv/site"} | entry}))
            self.assertRaisesRegex(Failure, words, recipe.read, file)


@unittest.skipUnless(BUSYBOX.exists(), "scripts/dev/setup test fetches it")
class StoriesWithBusyBox(Stories):
    shell = (BUSYBOX, "sh")


unittest.main(warnings="ignore")
