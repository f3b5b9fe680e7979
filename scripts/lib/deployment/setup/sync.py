"""Decides when and where deploy runs `picored sync`. Both functions take each server's status, by its name.

That command publishes what one server knows, without waiting for news of the others. So they must agree first.
"""

from typing import Any


def missing_news(statuses: dict[str, Any]) -> list[str]:
    """Names each server that has not heard yet that an app is up on another one."""
    if silent := [name for name, status in statuses.items() if not status]:
        return [f"picored on {name} does not answer" for name in silent]

    known = {name: instances_up(status) for name, status in statuses.items()}
    up = {(app, node) for name in statuses for app, node in known[name] if node == name}
    return [
        f"{name} has not heard that {app} is up on {node}" for name in known for app, node in sorted(up - known[name])
    ]


def instances_up(status: Any) -> set[tuple[str, str]]:
    return {(app["name"], one["node"]) for app in status["apps"] for one in app["instances"] if one["state"] == "up"}


def handlers_to_run(statuses: dict[str, Any]) -> dict[str, set[str]]:
    """A shared handler runs on its runner, and wherever it has failed with its old settings."""
    chosen: dict[str, set[str]] = {name: set() for name in statuses}
    runners: dict[str, str] = {}
    for name, status in statuses.items():
        for handler in status["handlers"]:
            if handler["mode"] not in ("sync", "picored1"):
                continue
            if handler["where"] != "one" or handler["failures_in_a_row"]:
                chosen[name].add(handler["name"])
            else:
                runners.setdefault(handler["name"], handler["runner"] if handler["runner"] in statuses else name)

    for handler, runner in runners.items():
        chosen[runner].add(handler)
    return chosen
