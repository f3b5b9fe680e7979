"""Surveys the servers of the file and the former ones, and lets picored make the plan."""

from __future__ import annotations

from typing import Any

from .. import Failure, Options, pool
from ..package import Package
from ..ssh.cluster import Cluster, at_once, unreachable
from ..ssh.server import Server
from ..wanted import CONFIG, Entry, Files, gossip_keys, settings, with_keys
from . import phases
from .keys import Rotation
from .phases import Survey


class Plan:
    def __init__(self, cluster: Cluster, package: Package, options: Options) -> None:
        self.cluster, self.package = cluster, package
        wanted = {server.name: cluster.wanted.files[server.name] for server in cluster.servers}
        surveys = at_once(lambda server: Survey.take(server, package, wanted[server.name]), cluster.servers)
        self.surveys = {survey.server.name: survey for survey in surveys}
        # The former servers on which picored must be stopped, and those whose address leads to another machine.
        self.leaving: list[Server] = []
        self.gone: list[str] = []

        former = self.ask("former", wanted)
        self.former: list[str] = [one["name"] for one in former]
        self.retired: list[str] = [one["address"] for one in former if not one["is_replaced"]]
        cluster.check_skipped(set(self.former))
        self.reach([Entry(it["name"], it["address"], it["login"]) for it in former if not it["is_replaced"]], options)

        members = [member for survey in surveys for member in survey.facts["members"]]
        # The members of a pool that this deploy does not reach.
        self.unlisted: list[str] = [member["name"] for member in pool.unlisted(cluster.wanted, members)]

        running = [gossip_keys(survey.files) for survey in self.surveys.values() if survey.is_running()]
        keys = gossip_keys(cluster.wanted.files[cluster.wanted.entries[0].name])
        self.rotation = Rotation.between(running, keys, is_complete=not cluster.skipped)
        if self.rotation.keys and self.unlisted:
            raise Failure(
                f"this change of the gossip key would cut {', '.join(self.unlisted)} off. In a pool, change the key in "
                "three steps, as install.md says. Nothing was changed."
            )
        wanted = {name: with_keys(files, self.rotation.final) for name, files in wanted.items()}

        plan = self.ask("plan", wanted)
        self.kept_out: list[str] = plan["kept_out"]
        self.sites: list[str] = plan["sites"]
        # `Work` in src/tools/setup/plan/work.rs, by server.
        self.work: dict[str, Any] = {work["name"]: work for work in plan["work"]}
        # The plan has not seen the secrets.
        self.files = {name: wanted[name] | {CONFIG: self.work[name].pop("files")[CONFIG].encode()} for name in wanted}

    def ask(self, step: str, wanted: dict[str, Files]) -> Any:
        package = self.package
        request = {
            "servers": [self.surveys[name].for_plan(files) for name, files in wanted.items()],
            "leaving": [self.surveys[server.name].for_plan({}) for server in self.leaving],
            "gone": self.gone,
            "options": {"no_cron": package.no_cron, "prefix": package.prefix, "user": package.user, "is_for_all": True},
        }
        try:
            return phases.run(self.cluster.servers[0], step, request)
        except phases.Refusal as error:
            raise Failure(f"{error}. Nothing was changed.") from None

    def reach(self, former: list[Entry], options: Options) -> None:
        servers, lost = self.cluster.log_in(former)
        members = {name for survey in self.surveys.values() for name in survey.members("alive", "suspect")}
        if running := {name: error for name, error in lost.items() if name in members}:
            raise unreachable(running)

        wanted = self.cluster.wanted.files[self.cluster.servers[0].name]
        for server in servers:
            if has_its_picored(server):
                server.begin(gives_way=options.is_dry_run)
                self.surveys[server.name] = Survey.take(server, self.package, {CONFIG: wanted[CONFIG]}, leaves=True)
                self.leaving.append(server)
            else:
                self.gone.append(server.name)


def has_its_picored(server: Server) -> bool:
    """The provider may have given the address to another of the operator's machines, which deploy must not touch."""
    files = server.read([CONFIG])
    if name := server.ask("status").get("node") or settings(files).get("node"):
        return bool(name == server.name)
    return bool(files) and server.entry.has_host_name(server.call("uname", "-n"))
