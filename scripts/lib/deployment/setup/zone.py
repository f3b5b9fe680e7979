"""Reads DNS names, and the lines of `picored __records`."""

from collections.abc import Iterable
from typing import Any


def owner(record: Any) -> str:
    """The name that has the addresses, after any CNAME."""
    return str((record["answer"] or {}).get("alias") or record["name"])


def is_proxied(record: Any) -> bool:
    return bool((record["answer"] or {}).get("proxied"))


def listed(addresses: Iterable[str]) -> str:
    return ", ".join(sorted(addresses)) or "no address"


def split_names(text: str) -> list[str]:
    """The DNS names in a setting such as DNS_NAME, in a form that can be compared."""
    return [name.rstrip(".").lower() for name in text.split()]
