"""Advice about the records that picored does not update. A `record` is a line of `picored __records`.

Each sentence has the record's fields left to fill in, as in `verdict.warnings`. Version 0.4 reports only addresses.
"""

import contextlib
import ipaddress
from collections.abc import Iterable, Iterator
from typing import Any


def owner(record: Any) -> str:
    """The name that has the addresses, after any CNAME."""
    return str((record["answer"] or {}).get("alias") or record["name"])


def is_proxied(record: Any) -> bool:
    return bool((record["answer"] or {}).get("proxied"))


def warnings(record: Any, ours: set[str], updated: set[str]) -> Iterator[str]:
    """`ours` has the servers' addresses, and `updated` the names whose addresses the handlers write."""
    if not record["managed"]:
        yield from of_unlisted_name(record, ours, updated)
    if record["name"] in updated and not is_proxied(record):
        yield from of_other_family(record.get("other_family", []))
    if hints := ours & set(record.get("hints", [])):
        yield (
            f"The HTTPS record of {{name}} has {listed(hints)} as a hint, which gets no failover, so browsers may try "
            "a dead server. Remove its ipv4hint and ipv6hint."
        )
    for server in record.get("mail_servers", []):
        yield from of_mail_server(server, ours, updated)
    yield from of_spf(record.get("spf", ""), ours)


def of_unlisted_name(record: Any, ours: set[str], updated: set[str]) -> Iterator[str]:
    how = (
        'Add it to DNS_NAME in the handler {handler} or to its line in "sites", after a space, or give it to '
        "picored init as a further name."
    )
    if owner(record) in updated:
        if not record["name"].startswith("*"):
            yield f"{{name}} fails over too because of a CNAME, but the daemon does not watch its certificate. {how}"
    elif record["answer"] and ours & set(record["answer"]["addresses"]):
        yield f"{{name}} points to these servers too, but has no failover. {how}"


def of_other_family(addresses: list[str]) -> Iterator[str]:
    if not addresses:
        return
    kind, family = ("AAAA", "IPv6") if ":" in addresses[0] else ("A", "IPv4")
    yield (
        f"{{name}} also has {kind} {listed(addresses)}, which picored leaves alone, so visitors with {family} get no "
        f'failover. Delete that record, or list the servers\' {family} addresses in "nodes" and remove DNS_TYPES.'
    )


def of_mail_server(server: Any, ours: set[str], updated: set[str]) -> Iterator[str]:
    host = server["name"].replace("{", "{{").replace("}", "}}")
    if server["name"] in updated:
        yield (
            f"The MX record of {{name}} points to {host}, so its mail goes to any server that is published. Unless "
            "all of them take mail, give the mail server a name of its own."
        )
    elif shared := ours & set(server["addresses"]):
        yield f"The MX record of {{name}} points to {host} at {listed(shared)}, which gets no failover."


def of_spf(text: str, ours: set[str]) -> Iterator[str]:
    terms = [term.removeprefix("+") for term in text.lower().split()]
    allowed: set[str] = set()
    for term in terms:
        if term.startswith(("ip4:", "ip6:")):
            with contextlib.suppress(ValueError):
                network = ipaddress.ip_network(term[4:], strict=False)
                allowed |= {address for address in ours if ipaddress.ip_address(address) in network}

    if allowed and allowed != ours:
        yield (
            f"The SPF record of {{name}} lists {listed(allowed)}, but not {listed(ours - allowed)}. If the site sends "
            "mail, allow all servers there."
        )


def listed(addresses: Iterable[str]) -> str:
    return ", ".join(sorted(addresses)) or "no address"


def split_names(text: str) -> list[str]:
    """The DNS names in a setting such as DNS_NAME, in a form that can be compared."""
    return [name.rstrip(".").lower() for name in text.split()]
