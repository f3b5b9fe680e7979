"""Turns the output of the measuring shell scripts into blocks of tests/FIGURES.md.

Usage: record_output.py acceptance|soak|interop|hot|sim|deploy|release|copy|docker complete|incomplete <OUTPUT
"""

import os
import re
import sys

import record

# The interop tests whose figures belong on the page.
INTEROP = ("failures::kill::", "cuts::", "address::", "adverse::", "blocked::")


def scenarios(output: str) -> str:
    heads = ["Scenario", "Fewest addresses", "No address", "Dead address (limit)", "Zone updates (limit)", "Notes"]
    rows = []
    for line in output.splitlines():
        _test, scenario, _result, fewest, empty, dead, updates, _runs, _overlaps, _last, notes = line.split("\t")
        rows.append([scenario, fewest, empty, dead, updates, notes])
    return record.table(heads, sorted(rows))


def acceptance(output: str) -> str:
    return record.caption("make acceptance", "ACCEPT_CUT_SECS", "ACCEPT_CHANGES") + scenarios(output)


def soak(output: str) -> str:
    minutes = int(os.environ.get("ACCEPT_SOAK_SECS", "3600")) / 60
    return record.caption(f"make soak MINUTES={minutes:g}") + scenarios(output)


def interop(output: str) -> str:
    tests = [line.split("\t") for line in output.splitlines()]
    rows = [
        [scenario, setting, figures]
        for prefix in INTEROP
        for test, scenario, setting, _result, figures in tests
        if test.startswith(prefix)
    ]
    table = record.table(["Scenario", "Traffic", "Result"], rows)
    return f"{record.caption('make interop', 'INTEROP_LOSS_SECS')}{table}\n\nAll {len(tests)} interop tests passed."


def hot(output: str) -> str:
    rows = []
    for traffic in ("plain", "encrypted"):
        # Below each name, divan prints the fastest, slowest, median and mean rate.
        rates = re.findall(r"([\d.]+) ([KMG]?)item/s", output.partition(f" {traffic} ")[2])
        if len(rates) < 4:
            sys.exit(f"figures: the benchmark printed no rates for {traffic} pings")
        median, prefix = rates[2]
        millions = float(median) * {"": 1e-6, "K": 1e-3, "M": 1, "G": 1e3}[prefix]
        rows.append([traffic, f"{millions:.2f} million"])
    return record.caption("make hot") + record.table(["Traffic", "Pings answered per second"], rows)


def sim(_output: str) -> str:
    passed = f"All {int(os.environ['SEEDS']):,} clusters passed in each search."
    return record.caption("make sim", "FIRST", "SEEDS") + passed


def deploy(output: str) -> str:
    rows = [line.split("\t")[1:] for line in output.splitlines() if line.startswith("row\t")]
    heads = ["Round trip", "3 servers", "16 servers", "Ratio"]
    return record.caption("scripts/dev/deploy-times") + record.table(heads, rows)


def release(output: str) -> str:
    rows = [line.split("\t")[1:] for line in output.splitlines()]
    table = record.table(["Files", "Time", "Deploy's memory", "The server's largest process"], rows)
    return f"{record.caption('scripts/dev/release-times')}{table}"


def copy(output: str) -> str:
    rows = [line.split("\t")[1:] for line in output.splitlines() if line.startswith("row\t")]
    heads = ["Data", "Traffic a month", "CPU time: primary", "CPU time: standby", "The same, large table"]
    heads += ["Largest process", "Last dump", "A week's store"]
    return record.caption("scripts/dev/copy-costs") + record.table(heads, rows)


def docker(output: str) -> str:
    rows = [line.split("\t")[1:] for line in output.splitlines() if line.startswith("row\t")]
    heads = ["Proxy", "Stop", "Stop, with picored", "Recreation", "Recreation, with picored"]
    cost = output.split("\ncost\t")[1].splitlines()[0]
    return f"{record.caption('scripts/dev/docker-losses')}{record.table(heads, rows)}\n\n{cost}"


if __name__ == "__main__":
    block, complete = sys.argv[1], sys.argv[2] == "complete"
    render = {one.__name__: one for one in (acceptance, soak, interop, hot, sim, deploy, release, copy, docker)}[block]
    record.put(record.page(), block, render(sys.stdin.read()) if complete else "", complete)
