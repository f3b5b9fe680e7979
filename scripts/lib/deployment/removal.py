"""--uninstall: removes picored from all servers, and leaves the records of those that work."""

from __future__ import annotations

from typing import Any

from . import Failure, Options, confirm, say, wait_for_none
from .package import Package
from .setup import phases
from .ssh.cluster import Cluster, at_once, begin_job
from .ssh.server import Server

# How long to wait for a server that has just returned to be published.
SETTLE_SECS = 60


def uninstall(cluster: Cluster, package: Package, options: Options, purges: bool) -> None:
    servers = cluster.servers
    cluster.check_skipped(set())
    # The operator may still say no, and must not have ended another deploy by then.
    begin_job(servers, gives_way=options.is_dry_run or not options.is_confirmed)

    def unpack(server: Server) -> None:
        server.call("unpack", data=package.archive(server.call("uname", "-m")).content)

    at_once(unpack, servers)
    running = [server for server in servers if server.ask("status")]
    if running:
        phases.bring_planner(running[0])
        show_records(running[0])

    what = "with its file, secrets, history and log" if purges else "but keep its file, secrets, history and log"
    say(f"{', '.join(server.name for server in servers)}: remove picored, {what}.")
    if names := cluster.left_out():
        say(f"Note: picored stays on {names}, and may change DNS if it comes back. Revoke its DNS token.")
    if options.is_dry_run:
        return
    if not options.is_confirmed:
        confirm("Remove picored?")

    if running:
        wait_for_records(running[0])

    # All stop at once, so that none is left to remove the others from DNS.
    flags = ["--purge"] if purges else []
    for said in at_once(lambda server: server.call("uninstall", *flags), servers):
        if said:
            say(said)
    say("Done. The DNS records stay as they are, and get no more failover. You can revoke picored's DNS token.")


def show_records(server: Server) -> None:
    wait_for_records(server)
    for line in phases.run(server, "verify-dns", {})["answers"]:
        say(line)

    for app in server.ask("why").get("apps", []):
        for address in app["addresses"] if app["jobs"] else []:
            if not address["publish"]:
                say(f"Note: {address['node']} stays out of DNS for {app['name']}: {address['why']}")


def wait_for_records(server: Server) -> None:
    if faults := wait_for_none(SETTLE_SECS, lambda: unsettled(server), pause=2):
        raise Failure(
            f"the records would stay wrong: {'; '.join(faults)}. See `picored why`. Nothing was changed. To remove "
            "picored anyway, use scripts/uninstall."
        )


def unsettled(server: Server) -> list[str]:
    status: Any = server.ask("status")
    if not status:
        return []

    faults: list[str] = phases.run(server, "verify-dns", {})["faults"]
    for app in status["apps"]:
        for one in app["instances"]:
            if one.get("verdict") == "recovered" and not one["published"]:
                faults.append(f"{one['node']} is about to return for {app['name']}")
    return faults
