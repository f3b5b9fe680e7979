"""Judges together what the servers have found at each other's web port, with doctor's test of `verify`."""

from __future__ import annotations

from .preflight import Line

OPEN_IT = (
    "Visitors would fail there. Open that port in the server's firewall, and in its provider's. If the firewall is to "
    'admit only a CDN, write "outside": "off" in the app.'
)
CLOSED_TO_ALL = (
    "no server reaches another's web port. That is fine if the firewalls admit only a CDN, but a server then leaves "
    "DNS while its picored is down."
)


def judged(reports: dict[str, list[Line]], must_answer: set[str]) -> dict[str, list[Line]]:
    """Returns the reports with one line about each server that nobody reaches, in place of each observer's.

    That is a failure for those that `must_answer`, unless no server is reached at all.
    """
    attempts = [line for lines in reports.values() for line in lines if line.test == "verify"]
    reached = {line.name for line in attempts if line.verdict == "ok"}
    closed = {line.name: line for line in attempts if line.name not in reached and line.name in reports}

    result = {
        name: [line for line in lines if line.test != "verify" or line.name not in closed]
        for name, lines in reports.items()
    }
    for name, line in closed.items():
        text = f"no other server reaches it: {line.text}"
        if not reached and len(closed) > 1:
            result[name].append(Line("note", CLOSED_TO_ALL, "verify"))
        elif reached and name in must_answer:
            result[name].append(Line("fail", text, "verify", advice=OPEN_IT))
        else:
            result[name].append(Line("note", text, "verify", advice=line.advice))
    return result
