"""Runs `picored doctor` with the new program, handlers and files, which all lie beside the ones in use."""

from __future__ import annotations

from dataclasses import asdict, dataclass
from typing import Any

from .. import Failure, say
from ..json_edit import with_strings
from ..package import Archive
from ..ssh.cluster import at_once
from ..ssh.server import Server
from ..wanted import CONFIG, Files, parsed
from . import phases

INSTALLED = "/etc/picored/"
# As in deploy-here.
UNPACKED = "/etc/picored/.deploy/release/"
# One fault may fail every site.
LISTED_MAX = 4


@dataclass
class Line:
    """One line of `picored doctor --json`."""

    verdict: str
    text: str
    test: str = ""
    name: str = ""
    app: str = ""
    advice: str = ""


def for_tests(files: Files, archive: Archive, edited: list[str]) -> Files:
    """Returns the files with the paths of the new handlers and checks, except those that the operator has edited."""
    scripts = [name for name in archive.names if name.startswith(("handlers/", "checks/")) and name not in edited]
    return {**files, CONFIG: with_strings(files[CONFIG], {INSTALLED + name: UNPACKED + name for name in scripts})}


def listen(servers: list[Server]) -> dict[str, bytes]:
    """Opens each gossip port. Returns the errors, by server."""
    listening = at_once(lambda server: server.attempt("listen"), servers)
    return {server.name: listening[at][1] for at, server in enumerate(servers) if listening[at][0]}


@dataclass
class Circumstances:
    """What doctor cannot know."""

    # The value of --prefix, or empty.
    prefix: str
    # The ports and sites of these servers need not answer.
    excused: set[str]
    # These will not be published.
    absent: list[str]


def examine(
    servers: list[Server], silent: dict[str, bytes], known: Circumstances, broken: dict[str, set[str]]
) -> dict[str, list[Line]]:
    """Each server's `broken` apps need not answer. src/tools/setup/plan/excuses.rs excuses what else is expected."""

    def examined(server: Server) -> Any:
        apps = sorted(broken[server.name])
        lines = read(*server.attempt("doctor", known.prefix, "\n".join(known.absent), *apps))
        return {
            "name": server.name,
            "findings": [asdict(line) for line in lines],
            "broken_apps": apps,
            "listen_error": silent[server.name].decode(errors="replace").strip() if server.name in silent else None,
        }

    judged = phases.run(servers[0], "excuse", {"servers": at_once(examined, servers), "absent": sorted(known.excused)})
    return {one["name"]: [Line(**line) for line in one["findings"]] for one in judged}


def has_failed(lines: list[Line], test: str) -> bool:
    return any((line.test, line.verdict) == (test, "fail") for line in lines)


def read(code: int, output: bytes) -> list[Line]:
    output = output.replace(UNPACKED.encode(), INSTALLED.encode())
    objects: list[Any] = [parsed(line, dict) for line in output.splitlines()]
    if not any("failed" in one for one in objects):
        # It has crashed.
        return [Line("fail" if code else "ok", "\n" + output.decode(errors="replace").strip(), "doctor")]
    return [Line(**{key: one[key] for key in Line.__annotations__}) for one in objects if "verdict" in one]


def show(reports: dict[str, list[Line]]) -> None:
    """Prints what has not passed. `picored doctor` on a server has the rest."""
    notes = {name: [summarized(line) for line in lines if line.verdict == "note"] for name, lines in reports.items()}
    show_alike("note", notes)
    show_alike("FAIL", {name: [line for line in lines if line.verdict == "fail"] for name, lines in reports.items()})

    if not failed_servers(reports):
        say(f"All tests have passed on {', '.join(reports)}.")


def blaming_certificates(reports: dict[str, list[Line]], servers: list[str]) -> dict[str, list[Line]]:
    """Replaces the failed checks of the `servers` that lack a certificate."""
    result = dict(reports)
    for name in servers:
        others = [line for line in reports[name] if (line.test, line.verdict) != ("check", "fail")]
        result[name] = [Line("fail", "no certificate for the site yet, so its check fails"), *others]
    return result


def summarized(line: Line) -> Line:
    """The plan shows what each handler has said."""
    return (
        Line("note", "some are not tested yet, to keep within the provider's rate limit", "handler")
        if line.app
        else line
    )


def show_alike(verdict: str, reports: dict[str, list[Line]]) -> None:
    """One row for each text, with its servers. The rows with the same advice get it once."""
    causes: dict[tuple[str, str], dict[str, list[str]]] = {}
    for server, lines in reports.items():
        for line in lines:
            text = f"{line.test} {line.name}".strip() + f": {line.text}" if line.test else line.text
            causes.setdefault((line.test, line.advice), {}).setdefault(text, []).append(server)

    for (_, advice), rows in causes.items():
        shown = list(rows)[:LISTED_MAX] if advice else rows
        for text in shown:
            say(f"  {verdict}  {', '.join(dict.fromkeys(rows[text]))}: {text}")
        if more := len(rows) - len(shown):
            say(f"        And {more} more like that.")
        if advice:
            say(f"        {advice}")


def failed_servers(reports: dict[str, list[Line]]) -> list[str]:
    return [name for name, lines in reports.items() if any(line.verdict == "fail" for line in lines)]


def failure(reports: dict[str, list[Line]], next_step: str) -> Failure:
    """`next_step` is empty if the lines with FAIL say what to do."""
    failed = failed_servers(reports)
    if not next_step:
        way = f" To change only the others, use --skip {','.join(failed)}." if len(failed) < len(reports) else ""
        next_step = f" fix what FAIL says, and deploy again.{way}"
    return Failure(f"a test failed on {' '.join(failed)}: DNS was not touched. Next:{next_step}")
