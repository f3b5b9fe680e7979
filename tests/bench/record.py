"""Records measurements in tests/FIGURES.md, each between its markers `<!-- NAME -->` and `<!-- /NAME -->`.

Nothing is written unless FIGURES names the page. README=README.md is an older way to ask for the same.
Nor is anything written on a busy machine. Each script calls `require_idle` before it measures, and `put` afterwards.
"""

import fcntl
import os
import pathlib
import sys
import textwrap
import time
from collections.abc import Callable, Iterable, Sequence

import origin

# An idle machine's own services take a few hundredths of a core.
BUSY_CORES_MAX = 0.2
SAMPLE_SECS = 3
# A build or a measurement's own processes may still be ending during the first sample.
SAMPLES = 3


def page(argument: str | None = None) -> pathlib.Path | None:
    """The page to update, if any. A script's file argument takes precedence over the environment."""
    name = argument or os.environ.get("FIGURES") or os.environ.get("README")
    return locate(name) if name else None


def locate(name: str) -> pathlib.Path:
    """A checkout's README.md stands for its tests/FIGURES.md."""
    path = pathlib.Path(name)
    figures = path.parent / "tests/FIGURES.md"
    return figures if path.name == "README.md" and figures.exists() else path


def require_idle(path: pathlib.Path | None) -> None:
    """Exits if figures are to be recorded in `path`, and the machine is busy."""
    if not path:
        return
    for _ in range(SAMPLES):
        busy = busy_cores()
        if busy <= BUSY_CORES_MAX:
            return
    sys.exit(
        f"figures: nothing is recorded in {path}, because other programs keep {busy:.1f} cores of this machine busy. "
        "Stop them and measure again, or measure without FIGURES."
    )


def busy_cores() -> float:
    """The average over one sample. Time that the host has stolen from a virtual machine counts as busy."""
    before = busy_ticks()
    time.sleep(SAMPLE_SECS)
    return (busy_ticks() - before) / os.sysconf("SC_CLK_TCK") / SAMPLE_SECS


def busy_ticks() -> int:
    # proc_stat(5)
    columns = pathlib.Path("/proc/stat").read_text().split()[1:9]
    user, nice, system, _idle, _iowait, irq, softirq, steal = map(int, columns)
    return user + nice + system + irq + softirq + steal


def update(path: pathlib.Path, block: str, change: Callable[[str], str]) -> None:
    """Replaces the text of a block with `change(old text)`. A block that the page lacks is added at its end."""
    begin, end = f"<!-- {block} -->", f"<!-- /{block} -->"
    try:
        path.touch()
        with path.open("r+", encoding="utf-8") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            text = file.read()
            if begin not in text and end not in text:
                text += f"\n{begin}\n{end}\n"

            before, _, rest = text.partition(begin)
            old, found, after = rest.partition(end)
            if not found:
                sys.exit(f"figures: {path} needs both markers, first {begin} and then {end}")
            text = f"{before}{begin}\n{change(old.strip())}\n{end}{after}"
            file.seek(0)
            file.write(text)
            file.truncate()
    except OSError as error:
        sys.exit(f"figures: cannot update {path}: {error.strerror}")


def put(path: pathlib.Path | None, block: str, text: str, complete: bool = True) -> None:
    """Replaces a block. After an incomplete run it only reports that the old figures stay."""
    if path and complete:
        require_idle(path)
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
