"""Runs the phases of src/tools/setup on a server. They decide, and deploy only carries their JSON."""

from __future__ import annotations

import gzip
import hashlib
import json
import re
from dataclasses import dataclass
from typing import Any

from .. import Failure
from ..package import Archive, Package
from ..ssh.server import Server
from ..ssh.shell import MARK
from ..wanted import CONFIG, Files, settings

# As in src/tools/setup/phases.rs.
PROTOCOL = b"2"


@dataclass
class Survey:
    server: Server
    archive: Archive
    # `Facts` in src/tools/setup/facts.rs.
    facts: Any
    # The installed file and its secrets, also after a change.
    files: Files
    # The handlers and checks that the operator has edited. `None` until the archive is unpacked.
    edited: list[str] | None

    @staticmethod
    def take(server: Server, package: Package, wanted: Files, leaves: bool = False) -> Survey:
        lines = server.call("facts")
        values = dict(line.split("=", 1) for line in lines.splitlines())
        archive = package.archive(values["arch"])

        is_due = not leaves and values.get("release") != archive.digest
        edited = server.call("unpack", data=archive.content).split() if is_due else None
        bring_planner(server)

        facts = run(server, "survey", {"lines": lines, "files": as_texts(wanted)})
        return Survey(server, archive, facts, {path: text.encode() for path, text in facts["files"].items()}, edited)

    def for_plan(self, wanted: Files) -> Any:
        """One server makes the plan, and must not learn the secrets of another."""
        facts = self.facts | {"files": without_secrets(self.files)}
        files = without_secrets(wanted)
        return {"name": self.server.name, "files": files, "facts": facts, "digest": self.archive.digest}

    def is_running(self) -> bool:
        return bool(self.facts["members"])

    def members(self, *states: str) -> set[str]:
        return {member["name"] for member in self.facts["members"] if not states or member["state"] in states}


def run(server: Server, step: str, request: Any) -> Any:
    code, said = server.attempt("setup", step, data=json.dumps(request).encode())
    if code:
        raise Refusal(said.decode(errors="replace").strip().removeprefix("picored: ") or f"the step {step} has failed")
    return json.loads(said)


class Refusal(Failure):
    """A step has said no, or has failed."""


def bring_planner(server: Server) -> None:
    """A server that leaves may run another version, and --program may name one."""
    code, said = server.attempt("setup")
    if code or said.strip() != PROTOCOL:
        program = Package().program_for(server.call("uname", "-m"))
        server.call("put_planner", data=gzip.compress(program.read_bytes(), 6))


def as_texts(files: Files) -> dict[str, str]:
    return {path: content.decode("utf-8-sig", errors="replace") for path, content in files.items()}


def without_secrets(files: Files) -> dict[str, str]:
    """A file of secrets keeps only its DNS_NAME, and a digest that tells whether it has changed."""
    texts = as_texts(files)
    for path in set(texts) - {CONFIG, settings(files).get("keys_file")}:
        names = re.findall(r"(?m)^[ \t]*(?:export[ \t]+)?DNS_NAME[ \t]*=.*", texts[path])
        digest = hashlib.sha256((MARK + texts[path]).encode()).hexdigest()
        texts[path] = "\n".join([*names, f"SECRETS_DIGEST={digest}", ""])
    return texts
