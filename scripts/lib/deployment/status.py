"""--status: `picored status` of all servers. It works beside a deploy, and while servers are dead."""

import pathlib
from typing import Any

from . import Failure, say
from .release import publish_notes
from .release.journal import Journal
from .release.ledger import Ledger
from .release.recipe import Recipe, file_beside, read, roots_in
from .release.site_folder import SiteFolder
from .second_site import with_templates
from .ssh.client import Ssh
from .ssh.cluster import at_once, log_in
from .ssh.server import Server
from .wanted import CONFIG, Files, read_entries, settings

# The exit codes of a Nagios plugin.
WARNING = 1
UNKNOWN = 3


def show(file: pathlib.Path, skipped: set[str], ssh: Ssh) -> int:
    """Prints the worst status in full, and the first line of the others. Returns the exit code."""
    entries = read_entries(file, skipped)
    servers, lost = log_in(entries, ssh)
    statuses = dict(at_once(lambda server: (server, server.ask("status")), servers))
    codes = {server: int(status["code"]) for server, status in statuses.items() if status}

    without_release = Journal.of([], {server.name: status for server, status in statuses.items()}).behind()

    if codes:
        worst = max(codes, key=lambda server: codes[server])
        say(f"{worst.name}: " + worst.attempt("ask", "status")[1].decode(errors="replace"))
        del statuses[worst]
    for server, status in statuses.items():
        say(f"{server.name}: {status['summary'] if status else 'picored does not answer'}")
    for error in lost.values():
        say(str(error))

    wanted = as_written({CONFIG: own_copy(file)})
    behind = [line for line in at_once(lambda server: why_behind(server, wanted), servers) if line]
    behind += [
        f"{name}: it lacks the last release. Unless that is under way, use --catch-up." for name in without_release
    ]
    roots = [*roots_in({CONFIG: own_copy(file)}).values(), *(one.to for one in read(file_beside(file)).values())]
    for root in dict.fromkeys(roots):
        behind += show_releases(servers, root)
    for line in behind:
        say(line)

    code = max(codes.values(), default=UNKNOWN)
    return code if len(codes) == len(entries) and not behind else max(code, WARNING)


def show_releases(servers: list[Server], root: str) -> list[str]:
    """Prints the releases in `root`. Returns a warning if the servers use different ones."""
    try:
        folders = at_once(lambda server: SiteFolder(server, Recipe(root)), servers)
    except Failure:
        # The operator's own tools may keep a folder of that name.
        return []

    ledger = Ledger.latest(at_once(lambda folder: folder.read("ledger"), folders))
    if lines := publish_notes.table(ledger, folders):
        say("\n".join([f"\nReleases in {root}:", *lines]))
    if len({folder.current for folder in folders} - {""}) > 1:
        return [f"The servers differ in {root}. Unless a release is under way, repeat it, or use --rollback."]
    return []


def own_copy(file: pathlib.Path) -> bytes:
    """The file as deploy would install it. A faulty one stays as it is, since it differs from the servers' anyway."""
    try:
        return with_templates(file.read_bytes())
    except (Failure, LookupError, TypeError, AttributeError):
        return file.read_bytes()


def why_behind(server: Server, wanted: Any) -> str:
    if server.call("marked", "unfinished"):
        return f"{server.name}: a deploy has not finished. Unless it is still running, run it again."
    if as_written(server.read([CONFIG])) != wanted:
        return f"{server.name}: its file differs from yours. Deploy to bring it up to date."
    return ""


def as_written(files: Files) -> Any:
    """The settings without those that deploy adds to a server's copy."""
    config = settings(files)
    config.pop("node", None)
    if isinstance(config.setdefault("safety", {}), dict):
        config["safety"].pop("retired", None)
    return config
