"""What the operator is told about a release, beside its steps."""

from __future__ import annotations

import difflib

from .. import date, say
from .contents import is_script
from .ledger import FAILING, PARTLY, TAKEN_BACK, WORKED, Ledger
from .ownership import Listed
from .site_folder import SiteFolder
from .source import Source

NAMED_MAX = 8
RESULTS = {
    WORKED: "worked",
    PARTLY: "worked, but left a server out",
    FAILING: "did not repair the site",
    TAKEN_BACK: "was taken back",
}
UNPROVED = (
    "Note: the health page does not name its release, so deploy cannot prove that the new code runs. PHP's opcache, or "
    "an application that was not restarted, may keep the old. Let that page print the file .version; see releases.md."
)
CACHED = (
    "Note: a cache answers the home page even with a new query, so deploy cannot see a release break that page. Let "
    "requests with a query pass the cache."
)


def of_first_release(root: str, roots: list[str]) -> None:
    """Notes a folder's first release. A folder that is none of the `roots` only gets a warning, because a new site is
    published before the file has it.
    """
    say(f"Note: {root} has no release yet. Visitors get this one only if the web server serves `current`.")
    if roots and root not in roots:
        nearest = difflib.get_close_matches(root, roots, n=1, cutoff=0)[0]
        say(f"WARNING: no site of picored is in that folder. Unless this is a new site, write --to {nearest}")


def of_exposures(exposures: dict[str, str]) -> None:
    """Warns of private files that visitors can download already. `exposures` has a text for each server."""
    for text in dict.fromkeys(filter(None, exposures.values())):
        names = ", ".join(name for name in exposures if exposures[name] == text)
        say(f"WARNING: already now, on {names}, {text}. Replace the secrets in them.")


def of_secrets(source: Source, is_tested: bool) -> None:
    if source.secrets_left_out:
        say(f"Left out, because they are picored's own: {', '.join(source.secrets_left_out)}")
    if not (private := source.private_files()):
        return

    if untested := ", ".join(path for path in private if is_script(path) or not is_tested):
        say(f"WARNING: deploy cannot test whether visitors can download or run these private files: {untested}")
    if closed := source.closed_files():
        say(f"Note: only root and the group of {source.recipe.user} can then read {few(closed)}.")
    if others := [path for path in private if path not in closed]:
        say(f"Note: all users of the servers can then read {few(others)}. Mode 600 here prevents that.")
    say('      Settings that differ on the servers belong in "shared"; see releases.md.')


def of_foreign_files(left_behind: dict[str, list[Listed]]) -> None:
    """Warns of files that were added or changed on the servers since their release."""
    alike: dict[str, list[str]] = {}
    for name, items in left_behind.items():
        if items:
            alike.setdefault(few([item.path for item in items]), []).append(name)

    for text, names in alike.items():
        say(f"WARNING: these were added or changed on {', '.join(names)}, and stay behind in the old release: {text}")
    if alike:
        say('      List uploads and settings in "shared", and caches in "caches"; see releases.md.')


def few(paths: list[str]) -> str:
    """A short list. It names folders in place of their files, so that a large cache does not hide one upload."""
    for depth in range(max(path.count("/") for path in paths) + 1, 0, -1):
        names = sorted({cut_at(path, depth) for path in paths})
        if len(names) <= NAMED_MAX:
            return ", ".join(names)
    return f"{', '.join(names[:NAMED_MAX])} and {len(names) - NAMED_MAX} more"


def cut_at(path: str, depth: int) -> str:
    """The first `depth` parts of a path. It ends with a slash if the path was longer."""
    parts = path.split("/")
    return path if len(parts) <= depth else "/".join(parts[:depth]) + "/"


def who_has_what(folders: list[SiteFolder]) -> str:
    alike: dict[str, list[str]] = {}
    for folder in folders:
        alike.setdefault(folder.current or "none", []).append(folder.name)
    return "In use: " + "; ".join(f"{release} on {', '.join(names)}" for release, names in alike.items()) + "."


def way_back(ledger: Ledger, folders: list[SiteFolder]) -> str:
    target = ledger.rollback_target()
    is_kept = any(target in folder.releases for folder in folders)
    has_gone_back = len(ledger.entries) > 1 and ledger.entries[1].result == TAKEN_BACK
    further = "further " if has_gone_back and not ledger.way_back else ""
    return f"\nTo go {further}back, use --rollback, or --publish {target}" if is_kept else ""


def table(ledger: Ledger, folders: list[SiteFolder]) -> list[str]:
    """One line for each release that a server has, the newest first."""
    times = {release: used for folder in folders for release, used in folder.releases.items()}
    entries = {entry.id: entry for entry in ledger.entries if entry.id in times}
    times |= {release: entry.time for release, entry in entries.items()}

    lines = []
    for release in sorted(times, key=lambda one: -times[one]):
        facts = [RESULTS.get(entries[release].result, "") if release in entries else "not known to have worked"]
        if names := ", ".join(folder.name for folder in folders if folder.current == release):
            facts.append(f"in use on {names}")
        if release == ledger.rollback_target():
            facts.append("--rollback leads here")
        lines.append(f"  {release}  {date(times[release])}  {'; '.join(facts)}")
    return lines
