"""Statistics for scripts/dev/bench: medians, ratios, the comparison table, and a check of that table."""

import json
import math
import pathlib
import re
import statistics
from collections.abc import Mapping, Sequence
from typing import NotRequired, TypedDict

import origin
import record

BEGIN, END = "<!-- bench -->", "<!-- /bench -->"
OWN = "picored"

# (JSON key, table label, decimal places), in table order.
ROWS = [
    ("rss_kib", "Resident memory, KiB", 0),
    ("pss_kib", "Proportional memory (PSS), KiB", 0),
    ("anonymous_kib", "Anonymous memory, KiB", 0),
    ("cpu_ms_per_minute", "CPU time, ms per minute", 1),
    ("user_ms_per_minute", "User CPU time, ms per minute", 1),
    ("system_ms_per_minute", "System CPU time, ms per minute", 1),
    ("wakeups_per_second", "Wake-ups per second", 2),
    ("calls_per_second", "System calls per second", 1),
    ("sent_bytes_per_second", "Bytes sent per second", 0),
    ("sent_packets_per_second", "Packets sent per second", 2),
    ("join_s", "All nodes see a new node, s", 3),
    ("rejoin_s", "All nodes see a restarted node, s", 3),
    ("kill_first_s", "kill -9: first node detects it, s", 2),
    ("kill_last_s", "kill -9: last node detects it, s", 2),
    ("cut_first_s", "Link cut: first node detects it, s", 2),
    ("cut_last_s", "Link cut: last node detects it, s", 2),
    ("handler_event_s", "kill -9: event handler has run, s", 2),
    ("handler_sync_s", "kill -9: sync handler has run, s", 2),
    ("heal_s", "Link restored: all nodes see each other, s", 2),
    ("wrong_loss_10", "False failures at 10 % packet loss", 0),
    ("wrong_loss_30", "False failures at 30 % packet loss", 0),
    ("wrong_never_stopped", "Suspensions: healthy nodes reported failed", 0),
    ("wrong_stopped", "Suspensions: suspended nodes reported failed", 0),
]


class Figure(TypedDict):
    """A single value, or the median of several samples. None means "not within `limit` seconds"."""

    value: float | None
    p95: NotRequired[float | None]
    repeats: NotRequired[int]
    limit: NotRequired[int | None]
    samples: NotRequired[Sequence[float | None]]


class Comparison(TypedDict):
    kinds: list[str]
    titles: dict[str, str]
    figures: dict[str, dict[str, Figure]]  # by row, then by kind


class Result(Comparison):
    """The contents of target/bench/result.json."""

    commit: str
    date: str
    took_s: int
    quick: bool
    machine: origin.Machine
    versions: dict[str, str]
    settings: dict[str, int | str | None]
    remarks: list[str]


def figure(value: float) -> Figure:
    return {"value": value}


def of_samples(samples: Sequence[float | None], limit: int | None = None) -> Figure | None:
    """Median and 95th percentile. A sample of None did not happen within `limit` seconds and counts as infinite."""
    if not samples:
        return None
    values = sorted(math.inf if sample is None else sample for sample in samples)
    # The mean is infinite if either sample is.
    median = statistics.median(values)
    middle, high = (None if math.isinf(value) else value for value in (median, percentile(values, 95)))
    return {"value": middle, "p95": high, "repeats": len(values), "limit": limit, "samples": samples}


def percentile(values: Sequence[float], percent: int) -> float:
    """Returns the percentile by the nearest-rank method."""
    return values[max(0, math.ceil(len(values) * percent / 100) - 1)]


def number(value: float, digits: int) -> str:
    return f"{value:,.{digits}f}"


def ratio(value: float | None, own: float | None) -> str:
    """Returns the ratio to picored's figure, or nothing if it is meaningless."""
    if not own or value is None:
        return ""
    times = value / own
    return f" · {times:.0f}×" if times >= 10 else f" · {times:.1f}×" if times >= 2 else f" · {times:.2f}×"


def cell(kind: str, figures: Mapping[str, Figure], digits: int) -> str:
    mine, own = figures.get(kind), figures.get(OWN)
    if mine is None:
        return "-"
    if mine["value"] is None:
        return f"> {mine['limit']}"
    if "limit" not in mine:
        text = number(mine["value"], digits)
    else:
        p95 = f"> {mine['limit']}" if mine["p95"] is None else number(mine["p95"], digits)
        text = f"{number(mine['value'], digits)} ({p95})"
    return text if kind == OWN else text + ratio(mine["value"], own["value"] if own else None)


def table(result: Comparison) -> str:
    kinds, figures = result["kinds"], result["figures"]
    titles = [result["titles"][kind] for kind in kinds]
    lines = ["| | " + " | ".join(titles) + " |", "| --- |" + " ---: |" * len(kinds)]
    for key, words, digits in ROWS:
        if key in figures:
            lines.append(f"| {words} | " + " | ".join(cell(kind, figures[key], digits) for kind in kinds) + " |")
    return "\n".join(lines)


def section(result: Result) -> str:
    """Returns the text between the markers: the caption and the table."""
    machine, repeats = result["machine"], result["settings"]
    versions = "; ".join(
        f"{result['titles'][kind]} {version}" for kind, version in result["versions"].items() if kind != OWN
    )
    about = (
        f"Measured with `make bench{' QUICK=1' if result['quick'] else ''}`. Commit {result['commit']}, "
        f"{machine['processor']}, {machine['cores']} cores, Linux {machine['kernel']}. Versions: {versions}. "
        f"Each cluster has {repeats['nodes']} nodes. The times come from {repeats['kills']} failures (the last ten for "
        f"the sync handler) and {repeats['heals']} link cuts of {repeats['cut_s']} s. False failures were counted for "
        f"{repeats['adverse_s']} s, in {repeats['lossy']} clusters per loss rate and {repeats['starved']} clusters "
        "with suspensions."
    )
    return record.paragraph(about) + table(result)


def check(text: str) -> list[str]:
    """Lists the problems of the table between the markers: unknown rows, and ratios that do not match the figures."""
    found = text.partition(BEGIN)[2].partition(END)[0]
    rows = [
        [part.strip() for part in line.strip().strip("|").split("|")]
        for line in found.splitlines()
        if line.startswith("|")
    ]
    if len(rows) < 3:
        return ["there is no table"]
    problems, kinds, rows = [], rows[0][1:], rows[2:]
    if kinds[:1] != [OWN]:
        problems.append(f"the first kind is {kinds[:1]}, not {OWN}")
    names = [row[0] for row in rows]
    known = [words for _, words, _ in ROWS]
    if names != [name for name in known if name in names]:
        problems.append(f"rows that the script does not write, or in another order: {names}")
    digits = {words: digits for _, words, digits in ROWS}
    for name, own, *others in rows:
        if len(others) + 1 != len(kinds):
            problems.append(f"{name}: {len(others) + 1} cells for {len(kinds)} kinds")
        for shown in others:
            problems.extend(f"{name}: {why}" for why in wrong_ratio(own, shown, digits.get(name, 0)))
    return problems


def wrong_ratio(own_cell: str, shown: str, digits: int) -> list[str]:
    times = shown.partition(" · ")[2]
    own_match, value_match = (re.match(r"[\d,.]+", text) for text in (own_cell, shown))
    if not (times and own_match and value_match):
        return []
    own, value = (float(match[0].replace(",", "")) for match in (own_match, value_match))
    half = 0.5 / 10**digits
    least, most = (value - half) / (own + half), (value + half) / max(own - half, half / 100)
    said = float(times.rstrip("×"))
    step = 0.005 if said < 2 else 0.05 if said < 10 else 0.5
    return [] if least - step <= said <= most + step else [f"{shown} is not so many times {own}"]


def load(path: str) -> Result:
    result: Result = json.loads(pathlib.Path(path).read_text())
    return result
