"""How the gossip key changes."""

from __future__ import annotations

from dataclasses import dataclass, field

from .. import Failure, unique


@dataclass
class Rotation:
    """Changes the gossip keys so that every server can read every other at all times.

    Each server first accepts all of `keys`. Then each gets `during`, and at last `final`. An empty list stands for the
    keys of the file.
    """

    keys: list[str] = field(default_factory=list)
    during: list[str] = field(default_factory=list)
    final: list[str] = field(default_factory=list)

    @staticmethod
    def between(running: list[list[str]], wanted: list[str], is_complete: bool) -> Rotation:
        """`running` has the keys of each running server. Without all servers, the old key stays in use."""
        if not wanted or not running:
            return Rotation()
        if not all(running):
            raise Failure(
                "the cluster runs without a gossip key, and cannot take one while it runs; stop picored first"
            )
        # A key that all accept comes first, because the tests before the change use it.
        in_use = sorted((keys[0] for keys in running), key=lambda key: sum(key not in keys for keys in running))
        if not is_complete and any(keys != wanted for keys in running):
            # The missing server may send with any key that the others accept.
            keys = unique(in_use + [key for keys in running for key in keys] + wanted)
            return Rotation(keys, during=keys, final=keys)
        if all(keys[0] in wanted and wanted[0] in keys for keys in running):
            return Rotation()
        return Rotation(unique(in_use + wanted), during=unique(wanted + in_use))

    def accepting(self, own: list[str]) -> list[str]:
        return own if set(self.keys) <= set(own) else unique(own[:1] + self.keys)
