"""Has each server test its hand-over after a deploy. src/tools/web/report/ words the result."""

from __future__ import annotations

from typing import Any

from ..ssh.cluster import at_once
from ..ssh.server import Server
from . import phases

WORKING = ("on", "partly")


def test_all(servers: list[Server], surveys: dict[str, Any]) -> list[str]:
    """Returns the lines for the operator."""

    def test(server: Server) -> Any:
        make_marks(server, surveys[server.name]["plan"])
        server.call("widen_sandbox")
        return phases.run(server, "web-test", {"node": server.name, "advice": surveys[server.name]})

    servers = [server for server in servers if server.name in surveys]
    return list(phases.run(servers[0], "web-report", at_once(test, servers))) if servers else []


def make_marks(server: Server, plan: Any) -> None:
    server.call("make_marks", *(plan[key] for key in ("marks", "marks_in_memory") if key in plan))


def unprotected(status: Any) -> list[str]:
    """The published apps whose visitors this server cannot hand over."""
    published = {handler["app"] for handler in status.get("handlers", [])}
    apps = [app for app in status["apps"] if any(one["node"] == status["node"] for one in app["instances"])]
    return [app["name"] for app in apps if app["name"] in published and app.get("hand_over") not in WORKING]
