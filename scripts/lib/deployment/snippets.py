"""The relay for ACME challenges, as configuration for nginx, Apache and Caddy.

A web server serves a token from its own folders, or else asks each peer in turn. Its requests carry the header
Picored-Relay, and a request with that header is never passed on.
"""

from __future__ import annotations

from dataclasses import dataclass

from .template import HEADING, render, rows
from .wanted import Files

# These two are also in src/tools/commands/doctor/renewals.rs.
FOLDER = "/etc/picored-acme"
TOKEN_CONTENT = "relayed by picored\n"
CHALLENGES = "/.well-known/acme-challenge"
OWN_TOKENS = f"{FOLDER}/webroot{CHALLENGES}"
# Each peer takes an internal redirect. nginx allows ten, and the relay needs three more.
PEERS_MAX = 7
# What a dead peer costs. It leaves time to repeat one lost SYN.
TIMEOUT_SECS = 2
# For a peer that has taken the connection. A small server is busy while it makes its keys.
ANSWER_SECS = 5
LONGEST_NAME = "picored." * 30 + "relay.invalid"


@dataclass
class Snippets:
    """One server's relay."""

    # Addresses as in a URL.
    peers: list[str]
    # Where ACME clients put their tokens.
    folders: list[str]
    names: list[str]
    # The one that doctor asks for.
    token: str
    # See `captures` in src/tools/hand_over/plan.rs.
    captures: int = 0
    # For `certbot --nginx`, the relay has a location that hides the site's own.
    has_location: bool = False
    # In Apache and Caddy, the relay hides the site's own rules. So the hand-over's line may leave it out.
    is_in_line: bool = True

    def files(self) -> Files:
        texts = {
            f"{OWN_TOKENS}/{self.token}": TOKEN_CONTENT,
            f"{FOLDER}/nginx.conf": HEADING + self.text("nginx-relay-alone.conf"),
            f"{FOLDER}/apache.conf": HEADING + self.text("apache-relay.conf"),
            f"{FOLDER}/Caddyfile": HEADING + self.text("caddy-relay-site.conf"),
        }
        return {path: text.encode() for path, text in texts.items()}

    def text(self, template: str, label: str = "picored") -> str:
        """Relays with different labels can stand in one server block."""
        values = {
            "label": label,
            "peers": [{"host": host, "number": n, "next": n + 1} for n, host in enumerate(self.peers, 1)],
            "hosts": " ".join(self.peers),
            "certbot": [{}] if self.has_location else [],
            "captures": self.capture_rows(),
            "folders": rows("folder", sorted({OWN_TOKENS, *self.folders})),
            "names": rows("name", self.names),
            "longest_name": LONGEST_NAME,
            "timeout": TIMEOUT_SECS,
            "answer_timeout": ANSWER_SECS,
            "total_timeout": ANSWER_SECS * (len(self.peers) + 1),
        }
        return render(template, values)

    def capture_rows(self) -> list[dict[str, str]]:
        numbers = range(1, self.captures + 1)
        row = {"saved": " ".join(f"${number}" for number in numbers), "pattern": " ".join("(.*)" for _ in numbers)}
        return [row] if numbers else []


def in_url(address: str) -> str:
    return f"[{address}]" if ":" in address else address
