"""Records measurements in tests/FIGURES.md, each between its markers `<!-- NAME -->` and `<!-- /NAME -->`.

Nothing is written unless FIGURES names the page. README=README.md is an older way to ask for the same.
"""

import fcntl
import os
import pathlib
import sys
import textwrap
from collections.abc import Callable, Iterable, Sequence

import origin


def page(argument: str | None = None) -> pathlib.Path | None:
    """The page to update, if any. A script's file argument takes precedence over the environment."""
    name = argument or os.environ.get("FIGURES") or os.environ.get("README")
    return locate(name) if name else None


def locate(name: str) -> pathlib.Path:
    """A checkout's README.md stands for its tests/FIGURES.md."""
    path = pathlib.Path(name)
    figures = path.parent / "tests/FIGURES.md"
    return figures if path.name == "README.md" and figures.exists() else path


def update(path: pathlib.Path, block: str, change: Callable[[str], str]) -> None:
    """Replaces the text of a block with `change(old text)`."""
    begin, end = f"<!-- {block} -->", f"<!-- /{block} -->"
    try:
        with path.open("r+", encoding="utf-8") as file:
            # scripts/dev/test runs interop and acceptance at the same time.
            fcntl.flock(file, fcntl.LOCK_EX)
            before, _, rest = file.read().partition(begin)
            old, found, after = rest.partition(end)
            if not found:
                sys.exit(f"figures: {path} lacks the markers {begin} and {end}")
            text = f"{before}{begin}\n{change(old.strip())}\n{end}{after}"
            file.seek(0)
            file.write(text)
            file.truncate()
    except OSError as error:
        sys.exit(f"figures: cannot update {path}: {error.strerror}")


def put(path: pathlib.Path | None, block: str, text: str, complete: bool = True) -> None:
    """Replaces a block. After an incomplete run it only reports that the old figures stay."""
    if path and complete:
        update(path, block, lambda _: text)
        print(f'figures: updated "{block}" in {path}', file=sys.stderr)
    elif path:
        print(f'figures: "{block}" in {path} is unchanged: only a full, passing run is recorded', file=sys.stderr)


def caption(command: str, *variables: str) -> str:
    """The start of a block: the command with those of `variables` that are set, the commit and the machine."""
    settings = "".join(f"{name}={os.environ[name]} " for name in variables if os.environ.get(name))
    return paragraph(f"Measured with `{settings}{command}`. {origin.line()}")


def paragraph(text: str) -> str:
    return textwrap.fill(text, 120, break_on_hyphens=False) + "\n\n"


def table(heads: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    return "\n".join("| " + " | ".join(cells) + " |" for cells in [heads, ["---"] * len(heads), *rows])
