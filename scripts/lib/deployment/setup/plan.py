"""The difference between the file and the servers."""

from __future__ import annotations

import hashlib
import json
from dataclasses import dataclass, field

from .. import Failure
from ..facts import Facts
from ..package import Package
from ..wanted import CONFIG, Entry, Files, Wanted, entries_in, expanded, gossip_keys, settings
from .sites import dns_names


@dataclass
class Rotation:
    """Changes the gossip keys so that every server can read every other at all times.

    Each server first accepts all of `keys`. Then each gets `during`, and at last `final`. An empty list stands for the
    keys of the file.
    """

    keys: list[str] = field(default_factory=list)
    during: list[str] = field(default_factory=list)
    final: list[str] = field(default_factory=list)

    @staticmethod
    def between(running: list[list[str]], wanted: list[str], is_complete: bool) -> Rotation:
        """`running` has the keys of each running server. Without all servers, the old key stays in use."""
        if not wanted or not running:
            return Rotation()
        if not all(running):
            raise Failure(
                "the cluster runs without a gossip key, and cannot take one while it runs; stop picored first"
            )
        # A key that all accept comes first, because the tests before the change use it.
        in_use = sorted((keys[0] for keys in running), key=lambda key: sum(key not in keys for keys in running))
        if not is_complete and any(keys != wanted for keys in running):
            # The missing server may send with any key that the others accept.
            keys = unique(in_use + [key for keys in running for key in keys] + wanted)
            return Rotation(keys, during=keys, final=keys)
        if all(keys[0] in wanted and wanted[0] in keys for keys in running):
            return Rotation()
        return Rotation(unique(in_use + wanted), during=unique(wanted + in_use))

    def accepting(self, own: list[str]) -> list[str]:
        return own if set(self.keys) <= set(own) else unique(own[:1] + self.keys)


@dataclass
class Work:
    """What one server of the file needs."""

    files: Files
    installs: bool
    # The one to set up, if it has none.
    supervisor: str
    lines: list[str]

    @staticmethod
    def of(facts: Facts, files: Files, package: Package, digest: str) -> Work:
        supervisor = choose_supervisor(facts, package.no_cron)
        moves = package.prefix and facts.program != f"{package.prefix.rstrip('/')}/bin/picored"
        installs = bool(facts.release != digest or moves or package.user not in (None, facts.user))
        changed = [path for path, content in files.items() if facts.files.get(path) != content]
        lines = {
            "upgrade picored" if facts.program else "install picored": installs,
            f"write {', '.join(describe(path, facts.files, files) for path in changed)}": changed,
            f"let {supervisor} supervise picored": supervisor,
            "start picored": not facts.members,
            "finish an interrupted deploy": facts.unfinished,
            "send a test mail": mailers(files) and facts.mailed != mail_digest(files),
        }
        return Work(files, installs or supervisor == "cron", supervisor, [line for line in lines if lines[line]])


def choose_supervisor(facts: Facts, no_cron: bool) -> str:
    if facts.supervisor not in ("", "foreground") or (facts.supervisor and no_cron):
        return ""
    if facts.supervisor:
        raise Failure("picored runs in the foreground. If a supervisor of your own restarts it, use --no-cron")
    if offered := [kind for kind in facts.offered.split() if kind != "cron" or not no_cron]:
        return offered[0]
    if no_cron and not facts.members:
        # deploy does not start it, and so finds out whether anything else does.
        return ""
    raise Failure(
        "nothing would start picored after a crash or a reboot: cron is not running, nor is systemd, runit, s6 or "
        "OpenRC. Install and start cron"
    )


def describe(path: str, old: Files, new: Files) -> str:
    """Names the settings that differ, but never a value."""
    before, after = settings(old), settings(new)
    keys = [key for key in {**after, **before} if before.get(key) != after.get(key) and not key.startswith("//")]
    return f"{path} ({', '.join(keys)})" if path == CONFIG and before and keys else path


def to_retire(wanted: Wanted, found: dict[str, Facts]) -> list[Entry]:
    """The servers that the cluster has and the file has not."""
    refuse_strangers(wanted, found)
    refuse_other_sites(wanted, found)
    entries = {entry.name: entry for facts in found.values() for entry in entries_in(settings(facts.files))}
    for name, facts in found.items():
        # With "join", a file need not list all members. Serf agents have no version.
        lists_all = "join" not in settings(wanted.files[name])
        for member in facts.members:
            if member["name"] in entries or (lists_all and member["version"]):
                entry = entries.setdefault(member["name"], Entry(member["name"], ""))
                entry.address = entry.address or member["address"].rpartition(":")[0].strip("[]")
    return [entry for name, entry in sorted(entries.items()) if name not in wanted.files]


def refuse_strangers(wanted: Wanted, found: dict[str, Facts]) -> None:
    """A server that was moved here from another cluster must not get that whole cluster retired."""
    known = {name: {member["name"] for member in facts.members} for name, facts in found.items() if facts.members}
    for name, members in known.items():
        outside = {peer for peer in found[name].peers() - set(wanted.files) if not found[name].is_called(peer)}
        if outside and any(members.isdisjoint(others) for others in known.values()):
            raise Failure(f"{name} runs in another cluster, with {', '.join(sorted(outside))}. Retire it there first")


def refuse_other_sites(wanted: Wanted, found: dict[str, Facts]) -> None:
    """A file that keeps none of a server's DNS names, and only some of its peers, is that of another cluster."""
    for name, facts in found.items():
        # A secret that the operator does not have stays on the server, and may hold DNS_NAME.
        old, new = dns_names_in(facts.files), dns_names_in(facts.files | wanted.files[name])
        peers = {entry.name for entry in entries_in(settings(facts.files))} | facts.peers()
        missing = {peer for peer in peers - set(wanted.files) if not facts.is_called(peer)}

        if old and old.isdisjoint(new) and missing:
            raise Failure(
                f"{name} belongs to another cluster, which has {', '.join(sorted(missing))} and serves {min(old)}. "
                "Retire it there first; if it was retired while it was down, remove picored from it with "
                "`scripts/uninstall --purge`. To change both the servers and all sites of one cluster, deploy twice. "
                "Nothing was changed."
            )


def dns_names_in(files: Files) -> set[str]:
    return {name for handler in expanded(files, "handlers").values() for name in dns_names(handler, files)}


def to_keep_out(wanted: Wanted, found: dict[str, Facts], unreached: list[str]) -> list[str]:
    """The value of "safety.retired": the servers that were retired while their picored could not be stopped."""
    earlier = [name for facts in found.values() for name in settings(facts.files).get("safety", {}).get("retired", [])]
    return sorted({*earlier, *unreached} - set(wanted.files))


def rotation(wanted: Wanted, found: list[Facts], is_complete: bool) -> Rotation:
    running = [gossip_keys(facts.files) for facts in found if facts.members]
    return Rotation.between(running, gossip_keys(wanted.files[wanted.entries[0].name]), is_complete)


def programs(files: Files) -> dict[str, list[str]]:
    """Each handler's program, without its folder, and its arguments."""
    runs = {name: handler["run"] for name, handler in expanded(files, "handlers").items()}
    return {name: [run[0].rpartition("/")[2], *run[1:]] for name, run in runs.items()}


def mailers(files: Files) -> dict[str, list[str]]:
    return {name: run for name, run in programs(files).items() if run[0] == "mail"}


def mail_digest(files: Files) -> str:
    return hashlib.sha256(json.dumps(sorted(mailers(files).values())).encode()).hexdigest()


def unique(items: list[str]) -> list[str]:
    return list(dict.fromkeys(items))
