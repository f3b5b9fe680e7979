"""Runs `picored doctor` with the new program, handlers and files, which all lie beside the ones in use."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from . import Failure, say
from .cluster import at_once
from .json_edit import with_strings
from .release import Archive
from .server import Server
from .wanted import CONFIG, Files, parsed

INSTALLED = "/etc/picored/"
# As in deploy-here.
UNPACKED = "/etc/picored/.deploy/release/"
LISTED_MAX = 8


@dataclass
class Line:
    """One line of `picored doctor --json`."""

    verdict: str
    text: str
    test: str = ""
    name: str = ""
    app: str = ""
    advice: str = ""


def unpack(server: Server, archive: Archive, files: Files) -> Files:
    """Returns the files with the paths of the new handlers and checks, except those that the operator has edited."""
    edited = server.call("unpack", data=archive.content).split()
    scripts = [name for name in archive.names if name.startswith(("handlers/", "checks/")) and name not in edited]
    return {**files, CONFIG: with_strings(files[CONFIG], {INSTALLED + name: UNPACKED + name for name in scripts})}


def listen(servers: list[Server]) -> dict[str, bytes]:
    """Opens each gossip port. Returns the errors, by server."""
    listening = at_once(lambda server: server.attempt("listen"), servers)
    return {server.name: listening[at][1] for at, server in enumerate(servers) if listening[at][0]}


def examine(
    servers: list[Server], silent: dict[str, bytes], excused: set[str], broken: dict[str, set[str]]
) -> dict[str, list[Line]]:
    """The ports and sites of the `excused` servers need not answer, nor need each server's `broken` apps."""

    def report(server: Server) -> tuple[str, list[Line]]:
        lines = read(*server.attempt("doctor", *sorted(broken[server.name])))
        lines = [line for line in lines if line.test != "verify" or not broken.get(line.name)]
        lines = [line for line in lines if line.test not in ("port", "verify") or line.name not in {*excused, *silent}]
        if server.name in silent and all(line.verdict != "fail" for line in lines):
            lines.append(Line("fail", silent[server.name].decode(errors="replace").strip(), "port"))
        # The plan says which supervisor a server without one gets.
        return server.name, [line for line in lines if (line.test, line.verdict) != ("supervisor", "note")]

    return dict(at_once(report, servers))


def read(code: int, output: bytes) -> list[Line]:
    output = output.replace(UNPACKED.encode(), INSTALLED.encode())
    objects: list[Any] = [parsed(line, dict) for line in output.splitlines()]
    if not any("failed" in one for one in objects):
        # It has crashed, or it is version 0.3, which prints only text.
        return [Line("fail" if code else "ok", "\n" + output.decode(errors="replace").strip(), "doctor")]
    return [Line(**{key: one[key] for key in Line.__annotations__}) for one in objects if "verdict" in one]


def show(reports: dict[str, list[Line]]) -> None:
    """Ends the run if a test has failed."""
    for name, lines in reports.items():
        say(f"\n{name}:")
        # With many servers, these lines would hide the others.
        routine = [line for line in lines if line.verdict == "ok" and line.test in ("port", "verify")]
        # So would these with many sites. The plan shows what each handler has said.
        passed = [line for line in lines if line.verdict == "ok" and (line.test in ("check", "name") or line.app)]
        counted = passed if len(passed) > LISTED_MAX else []
        untested = [line for line in lines if line.verdict == "note" and line.app]
        for line in lines:
            if line not in counted + routine + untested:
                row(line.verdict.replace("fail", "FAIL"), f"{line.test} {line.name}", line.text)
            if line.advice:
                row("", "", line.advice)
        for test in "check", "name", "handler":
            if count := sum(line.test == test for line in counted):
                row("ok", test, f"{count} passed")
        if untested:
            row("note", "handler", f"{len(untested)} not tested yet, to keep within the provider's rate limit")
        for test in "port", "verify":
            if names := [line.name for line in routine if line.test == test]:
                row("ok", test, f"reaches {', '.join(dict.fromkeys(names))}")
    if failed := [name for name, lines in reports.items() if any(line.verdict == "fail" for line in lines)]:
        way = f" To change only the others, use --skip {','.join(failed)}." if len(failed) < len(reports) else ""
        raise Failure(
            f"a test failed on {' '.join(failed)}: see FAIL above. DNS was not touched. Every server keeps its old "
            f"file.{way}"
        )


def row(verdict: str, what: str, text: str) -> None:
    say(f"  {verdict:4}  {what:12}  {text}")
