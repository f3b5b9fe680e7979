"""--release, --publish and --rollback: prepare all servers, then switch one after the other. See README.md."""

from __future__ import annotations

import contextlib
import os
import pathlib
import shlex
import time
from dataclasses import dataclass

from .. import Failure, Options, say
from ..ssh.cluster import Cluster, at_once, begin_job
from ..ssh.server import Server
from ..ssh.shell import MARK, Lost
from ..wanted import CONFIG, secret_paths
from . import obstacles, pages, publish_notes
from .contents import has_private_name, is_id, is_script, with_nuls
from .journal import Job, ends_with_reboot
from .ledger import FAILING, KEPT, PARTLY, TAKEN_BACK, WORKED, Ledger
from .own_secrets import OwnSecrets
from .recipe import IN_CURRENT, Recipe, file_beside, roots_in
from .rolling import Rolling
from .site_folder import VARIABLE, SiteFolder, in_own_shell
from .source import Source
from .transfer import Transfer
from .turn import turns


@dataclass
class Order:
    """What the command line asks for."""

    config: pathlib.Path
    # The recipe's source is a folder, the ID of a release, or empty for --rollback.
    recipe: Recipe
    # The flags for `picored maint run`.
    flags: list[str]
    # These commands replace the recipe's, and run even where the release is in use already.
    before: str = ""
    run: str = ""


class Publication:
    """One release, or one rollback, of one site on all servers."""

    def __init__(self, cluster: Cluster, options: Options, order: Order) -> None:
        self.cluster, self.options, self.order = cluster, options, order
        self.recipe, self.root = order.recipe, order.recipe.to
        self.folders = at_once(lambda server: SiteFolder(server, self.recipe), cluster.servers)
        self.configs = dict(at_once(lambda server: (server.name, server.read([CONFIG])), cluster.servers))
        # The servers whose picored can ask the site for its pages.
        self.testers = [one for one, can in zip(self.folders, at_once(self.can_test, self.folders)) if can]
        self.exposures = dict(at_once(lambda folder: (folder.name, self.exposure(folder)), self.testers))
        self.survey()

        self.source = self.read_source()
        self.id = self.source.id if self.source else self.recipe.source or self.ledger.rollback_target()
        self.transfer = Transfer(self.id, self.source or self.holder())
        switching = [folder for folder in self.folders if folder.current != self.id]
        self.left_behind = dict(at_once(lambda folder: (folder.name, folder.left_behind()), switching))
        # The recipe's `before` is only for a new release, because an earlier one has had its migrations.
        self.before = order.before or (self.recipe.before if self.source else "")
        self.command = order.run or self.recipe.run
        if not self.command and not self.recipe.source:
            self.command = self.command_of(self.holder())

    def can_test(self, folder: SiteFolder) -> bool:
        is_checked = self.root in roots_in(self.configs[folder.name]).values()
        return is_checked and not folder.server.attempt("installed")[0]

    def exposure(self, folder: SiteFolder) -> str:
        """Names the private files that visitors get from the release in use."""
        code, said = folder.server.attempt("ask", "__visit", "private", CONFIG, self.root)
        return said.decode(errors="replace").strip().removeprefix("picored: ") if code else ""

    def survey(self) -> None:
        """Reads which servers take a turn, and the ledger."""
        # A server without picored or without a release takes no turn.
        configured = [folder.server for folder in self.folders if folder.current and self.configs[folder.name]]
        # The file alone does not show that picored is installed, because --uninstall leaves it.
        running = [server for server in configured if not server.attempt("installed")[0]]
        apps = {app for files in self.configs.values() for app, root in roots_in(files).items() if root == self.root}
        self.rolling = Rolling(self.cluster, self.options, self.order.flags, running, apps)
        self.ledger = Ledger.latest(at_once(lambda folder: folder.read("ledger"), self.folders))

        # An interrupted run or the operator may have brought all servers to one release.
        in_use = {one.current: one.releases.get(one.current) for one in self.folders if one.current}
        if len(in_use) == 1 and not any(map(self.is_unproved, self.folders)):
            [(release, used)] = in_use.items()
            if used and release != self.ledger.newest():
                self.ledger.add(release, used, self.result(self.visit()))

    def is_unproved(self, folder: SiteFolder) -> bool:
        """Whether the server's last switch has neither passed its tests nor been undone."""
        status = self.rolling.statuses.get(folder.name)
        return bool(turns(status) if status else folder.fallback)

    def read_source(self) -> Source | None:
        """The operator's folder, or None if the order names a release that the servers have."""
        given = self.recipe.source
        if not given or (is_id(given) and not os.path.exists(given)):
            return None
        secrets = at_once(lambda one: one.read([CONFIG, *secret_paths(self.configs[one.name])]), self.cluster.servers)
        source = Source(self.recipe, OwnSecrets(self.order.config, self.cluster.wanted, secrets).include)
        for link in source.links_made_relative:
            say(f"Note: the link {link} names your folder by its path here. The servers get a relative link.")
        return source

    def holder(self) -> SiteFolder:
        """A server that has the release already."""
        for folder in self.folders:
            if self.id in folder.releases:
                return folder

        problem = "the servers have no earlier release that is known to have worked"
        if self.recipe.source:
            problem = f"there is no folder {self.id} here, and no such release on the servers"
        table = "".join(f"\n{line}" for line in publish_notes.table(self.ledger, self.folders)) or " none"
        raise Failure(f"{problem}; nothing was changed. For --publish ID, they have:{table}")

    def command_of(self, folder: SiteFolder) -> str:
        return os.fsdecode(folder.read(f"{self.id}/run"))

    def run(self) -> None:
        self.check()
        due = self.due()
        self.announce(due)
        if (due and not self.rolling.agree(self.turns_of(due))) or self.options.is_dry_run:
            return

        # Another deploy may have been at work until now.
        begin_job(self.cluster.servers, self.root)
        at_once(SiteFolder.look, self.folders)
        self.survey()
        try:
            self.prepare()
            self.switch(self.due())
        except Failure as error:
            raise Failure(f"{error}{self.clean_up()}", error.code) from None
        self.finish()

    # The steps before the operator is asked. They change nothing.

    def check(self) -> None:
        if self.source and self.ledger.has_recipe and not file_beside(self.order.config).exists():
            raise Failure(
                f"{file_beside(self.order.config)} is missing, but the last release had one. Copy it here, or write "
                "{} into it to do without; nothing was changed"
            )
        for server in self.rolling.servers:
            if self.root not in roots_in(self.configs[server.name]).values():
                raise Failure(
                    f'a server that misses this release would go unnoticed. Add "version": "{self.root}{IN_CURRENT}" '
                    "to the site's app, and deploy first; nothing was changed"
                )

        found = at_once(lambda one: [f"\n  {one.name}: {line}" for line in self.obstacles_on(one)], self.folders)
        if text := "".join(line for lines in found for line in lines):
            raise Failure(f"nothing was changed:{text}")

    def obstacles_on(self, folder: SiteFolder) -> list[str]:
        found = obstacles.of_recipe(folder, self.source)
        if self.source:
            found += obstacles.of_links(folder, self.source)
            found += obstacles.of_settings(self.left_behind.get(folder.name, []), self.source)
            found += obstacles.of_databases(self.left_behind.get(folder.name, []))
            found += obstacles.of_lost_links(folder, self.source)
            found += obstacles.of_new_server(folder, self.source, self.ledger)
        return found

    def due(self) -> list[SiteFolder]:
        """The servers that must switch or run a command."""

        def is_due(folder: SiteFolder) -> bool:
            if self.order.run or self.order.before or folder.current != self.id or self.is_unproved(folder):
                return True
            return self.command not in ("", self.command_of(folder))

        return [folder for folder in self.folders if is_due(folder)]

    def lacking(self) -> list[SiteFolder]:
        """The servers that need a copy of the release."""
        return [folder for folder in self.folders if self.id not in folder.releases]

    def spare(self, folder: SiteFolder, kept: int) -> list[str]:
        """The releases that the server may delete, if it is to keep the `kept` most useful."""
        needed = {self.id, self.ledger.last_good(), self.ledger.way_back, *folder.in_use()}
        return [release for release in self.ledger.by_worth(folder.releases)[kept:] if release not in needed]

    def in_the_way(self, folder: SiteFolder) -> list[str]:
        """The releases that must go to make room for the new one."""
        return self.transfer.to_prune_for_room(folder, self.spare(folder, kept=1))

    def announce(self, due: list[SiteFolder]) -> None:
        for folder, releases in zip(self.lacking(), at_once(self.in_the_way, self.lacking())):
            if releases:
                say(f"Note: to make room on {folder.name}, this deletes the earlier releases {', '.join(releases)}.")
        if names := ", ".join(folder.name for folder in self.lacking()):
            origin = self.source.folder if self.source else f"the release from {self.holder().name}"
            say(f"Copy {origin} to {self.root}/releases/{self.id} on {names}.")

        publish_notes.of_exposures(self.exposures)
        if self.source:
            publish_notes.of_secrets(self.source, is_tested=all(folder in self.testers for folder in due))
        if not any(folder.current for folder in self.folders):
            publish_notes.of_first_release(self.root, list(roots_in(self.configs[self.folders[0].name]).values()))
        publish_notes.of_foreign_files(self.left_behind)
        if self.id in self.ledger.ids(TAKEN_BACK):
            say(f"WARNING: you took release {self.id} back before.")

        work = f"switch to release {self.id}"
        commands = {"`before`": self.before, "`run`": self.command}
        if names := " and ".join(name for name, command in commands.items() if command):
            work += f" with {names}"
        if in_turn := [server for server, _ in self.turns_of(due)]:
            self.rolling.announce(in_turn, work)
        if names := ", ".join(folder.name for folder in due if folder.server not in in_turn):
            say(f"On {names}, without a turn: {work}.")

    def turns_of(self, due: list[SiteFolder]) -> list[tuple[Server, Job]]:
        jobs = {folder.server: self.job(folder) for folder in due}
        return [(server, jobs[server]) for server in self.rolling.servers if server in jobs]

    def job(self, folder: SiteFolder) -> Job:
        """The command that switches this server to the release, with its undo."""
        undo = in_own_shell("go_back", self.id, self.command)
        variables = {VARIABLE: folder.functions, "PICORED_TURN_FOLDER": self.root, "PICORED_TURN_UNDO": undo}

        test = ""
        # A rollback is not held up by a fault that is there already.
        if folder in self.testers and (self.source or not self.exposures[folder.name]):
            test = shlex.join([folder.server.call("installed"), "__visit", "private", CONFIG, self.root])
        if test and folder.server in self.rolling.servers:
            # The turn tests again, and warns then of what it could not test.
            variables["PICORED_TURN_PRIVATE"] = "1"
            test += " >/dev/null"

        switch = in_own_shell("switch", self.id, self.before, self.command, test)
        return Job(switch, ends_with_reboot(self.command), variables=variables)

    # The steps after the operator has agreed.

    def prepare(self) -> None:
        at_once(self.tidy, self.folders)
        at_once(self.bring, self.lacking())
        self.ledger.begin(self.id, is_rollback=not self.recipe.source)
        self.save_ledger()
        at_once(self.make_ready, self.folders)

    def tidy(self, folder: SiteFolder) -> None:
        folder.call("prepare", "")
        if not self.is_unproved(folder):
            folder.settle(folder.current, "")
        folder.prune([])

    def bring(self, folder: SiteFolder) -> None:
        if releases := self.in_the_way(folder):
            folder.prune(releases)
            # Pruning keeps the operator's files, so test again that there is room.
            self.transfer.to_prune_for_room(folder, [])
        self.transfer.copy(folder)
        folder.look()

    def make_ready(self, folder: SiteFolder) -> None:
        folder.call("prepare", self.id)
        if self.source:
            private = self.source.private_files() + [path for path in self.recipe.shared if has_private_name(path)]
            private += folder.lines("private_shared")
            folder.write(f"{self.id}/private", with_nuls(path for path in sorted(set(private)) if not is_script(path)))
            if links := self.source.links_into_shared():
                folder.write(f"{self.id}/links", os.fsencode("\n".join([*links, ""])))
        folder.drop_stale_caches(self.id)
        folder.call("relink", f"releases/{self.id}", "current.next")

    def switch(self, due: list[SiteFolder]) -> None:
        """Switches each server. Those with a turn come first, because their checks prove the release."""
        folders = {folder.server: folder for folder in due}

        def settle(server: Server) -> None:
            folders.pop(server).settle(self.id, self.command)

        if plan := self.turns_of(due):
            self.rolling.carry_out(plan, after_turn=settle)
        for folder in list(folders.values()):
            job = self.job(folder)
            words = shlex.join(["without_turn", job.command])
            if code := folder.server.follow(job.exports() + words):
                raise Failure(f"stopped at {folder.name}: the release failed with exit code {code}.")
            settle(folder.server)

    def clean_up(self) -> str:
        """Removes a new release that no server uses. Returns what the operator needs to know now."""
        with contextlib.suppress(Failure):
            at_once(lambda server: server.call("is_still_mine", MARK), self.cluster.servers)
            at_once(SiteFolder.look, self.folders)
            is_in_use = any(self.id in folder.in_use() for folder in self.folders)
            is_waste = self.source and not is_in_use and self.id not in self.ledger.ids()
            at_once(lambda one: one.prune([self.id] if is_waste and self.id in one.releases else []), self.folders)

            has_way = is_in_use and self.id not in (self.ledger.newest(), self.ledger.rollback_target())
            way = publish_notes.way_back(self.ledger, self.folders) if has_way else ""
            return f"\n{publish_notes.who_has_what(self.folders)}{way}"
        return "\nSee --status for each server's release."

    def finish(self) -> None:
        visits = self.visit()
        self.rolling.look_for_absentees()
        was_in_use = all(folder.current == self.id for folder in self.folders)
        self.ledger.add(self.id, int(time.time()), self.result(visits))
        if self.source:
            self.ledger.has_recipe = bool(self.recipe.site)
        at_once(SiteFolder.look, self.folders)
        at_once(lambda folder: folder.prune(self.spare(folder, KEPT)), self.folders)
        self.ledger.way_back = ""
        self.save_ledger()

        if failing := ", ".join(name for name, page in visits if page.fails):
            say(f"WARNING: the home page or a check fails on {failing}.")
        elif not all(page.proves_release for _, page in visits) and self.has_application():
            say(publish_notes.UNPROVED)
        if any(page.is_cached for _, page in visits):
            say(publish_notes.CACHED)
        if behind := ", ".join(self.rolling.journal.behind()):
            say(f"Note: {behind} has also missed a command of --run. Use --catch-up.")
        self.rolling.absentees.explain("publish again")

        state = "was already" if was_in_use else "is"
        say(f"{self.root}/current {state} release {self.id}.{publish_notes.way_back(self.ledger, self.folders)}")

    def has_application(self) -> bool:
        items = self.source.items if self.source else []
        return bool(self.command) or any(item.path.endswith((".php", ".py", ".rb", "package.json")) for item in items)

    def visit(self) -> list[tuple[str, pages.Page]]:
        found = at_once(lambda folder: pages.visit(folder.server, CONFIG, self.root), self.testers)
        return [(folder.name, page) for folder, its in zip(self.testers, found) for page in its.values()]

    def result(self, visits: list[tuple[str, pages.Page]]) -> str:
        failing = [page.fails for _, page in visits]
        if failing and all(failing):
            return FAILING
        return PARTLY if any(failing) or self.rolling.absentees.running else WORKED

    def save_ledger(self) -> None:
        """Writes the ledger to every server. A failure is only a warning, so that a full disk holds up no rollback."""
        text = self.ledger.next_text()
        errors = []

        def save(folder: SiteFolder) -> None:
            try:
                folder.write("ledger", text)
            except Failure as error:
                errors.append(error)

        at_once(save, self.folders)
        if sum(isinstance(error, Lost) for error in errors) == len(self.folders):
            raise errors[0]
        for error in errors:
            say(f"WARNING: the list of releases was not saved on {error}")
