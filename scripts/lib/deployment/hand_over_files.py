"""The hand-over, as configuration for nginx, Apache and Caddy. src/tools/hand_over/README.md explains it."""

from __future__ import annotations

import ipaddress
import json
import re
import textwrap
from collections.abc import Iterable
from typing import Any

from .snippets import TIMEOUT_SECS, Snippets, in_url
from .template import HEADING, render, rows
from .wanted import Files

FOLDER = "/etc/picored-web"
# Also in src/tools/hand_over/trust.rs.
HASHED_FOLDER = "/etc/ssl/certs"
# nginx connects to itself from this address. A tunnel on the same machine brings visitors from 127.0.0.1.
HOP = "127.112.105.99"
# An address for documentation, which no server has.
TEST_VISITOR = "192.0.2.255"
# The last digit of half of all addresses.
ODD, EVEN = "[13579bdf]", "[^13579bdf]"
# For nginx, a visitor comes by HTTPS to port 443 without a client certificate, and is neither a check nor a server. A
# tunnel on a server sends X-Forwarded-For.
VISITOR_FACTS = "$https $server_port $ssl_client_verify $realip_remote_addr $http_x_forwarded_for|$http_user_agent"
VISITOR_PATTERN = r"on\s443\sNONE\s(?!(?:{servers})\s\|)[^|]*\|(?!picored)"
NGINX_FILES = ("nginx-proxy.conf", "nginx-http.conf", "nginx.conf")
CADDY_PARTS = ("caddy-proxy", "caddy-ask", "caddy-pass", "caddy-requests", "caddy-errors")
# Kept connections for one name and one peer, and in all. nginx counts them against `worker_connections`, often 768.
KEPT_MAX, ALL_KEPT_MAX = 32, 256
IDLE_SECS = 10
# Caddy needs rules for each name to keep its connections, and every site has them all.
CADDY_KEPT_NAMES_MAX = 2


def files(own: Any, surveys: list[Any], relay: Snippets, folder: str = FOLDER) -> Files:
    """`own` is what `picored __hand-over survey` has printed on this server, and `surveys` the same on all."""
    values = common_values(own, surveys, folder)
    for_nginx = nginx_values(own, values) | {"relay": relay.text("nginx-relay.conf", "picored_web")}
    if own["trust"]["unhashed"]:
        for_nginx |= {"ca_file": f"{folder}/unhashed.pem", "hashed_folders": rows("hashed_folder", [HASHED_FOLDER])}
    for_nginx |= {"captures": relay.capture_rows()}
    for_apache = {
        "relays": rows("relay", [relay.text("apache-relay.conf")] if relay.is_in_line else []),
        "hosts_pattern": one_of(peer["host"] for peer in values["peers"]),
        "own_header": [] if own["plan"]["apache_header"] else [{}],
        "apache_header": own["plan"]["apache_header"] or "Picored-Visitor",
    }

    texts = {
        **{name: HEADING + render(name, values | for_nginx) for name in NGINX_FILES},
        **caddy_texts(own, values, relay),
        "apache.conf": HEADING + render("apache.conf", values | for_apache),
        "answer": own["answer"],
        "plan.json": json.dumps(own["plan"], indent=2) + "\n",
    }
    texts |= {f"{kind}.pem": own["trust"][kind] for kind in ("private", "unhashed") if own["trust"][kind]}
    return {f"{folder}/{name}": text.encode() for name, text in texts.items()}


def common_values(own: Any, surveys: list[Any], folder: str) -> dict[str, Any]:
    # What one server says must not add a directive to another's web server.
    sources = {str(ipaddress.ip_address(source)).split("%")[0] for survey in surveys for source in survey["sources"]}
    senders = sorted({*own["servers"], *sources} - {"127.0.0.1", "::1"}) or [HOP]
    servers = ["127.0.0.1", "::1", *senders]
    peers = [
        {"number": number, "address": peer["addr"], "host": in_url(peer["addr"])}
        for number, peer in enumerate(own["plan"]["peers"], 1)
    ]
    return {
        "folder": folder,
        "marks": own["plan"]["marks"],
        "answer": own["answer"],
        "ca_file": f"{folder}/private.pem" if own["trust"]["private"] else own["trust"]["bundle"],
        "senders": " ".join(senders),
        "servers": " ".join(servers),
        "servers_pattern": one_of(servers),
        "peers": peers,
        "attempts": attempts(peers),
        "test_visitor": TEST_VISITOR,
        "timeout": TIMEOUT_SECS,
    }


def attempts(peers: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """The order in which the peers are tried. Half of the visitors begin with the second."""
    order = [(peer, ".") for peer in peers]
    if len(peers) > 1:
        order[:2] = [(peers[1], ODD), order[0], (peers[1], EVEN)]
    return [peer | {"attempt": number, "visitors": visitors} for number, (peer, visitors) in enumerate(order, 1)]


def nginx_values(own: Any, common: dict[str, Any]) -> dict[str, Any]:
    copied = own["plan"]["nginx"]
    pools = [
        common["peers"][position] | {"name": name}
        for site in own["plan"]["sites"]
        for name in site["names"] + site["aliases"]
        for position in site["peers"]
    ]
    return {
        "pools": pools,
        "kept": max(1, min(KEPT_MAX, ALL_KEPT_MAX // max(1, len(pools)))),
        "idle": IDLE_SECS,
        "all_peers": "".join(f"{peer['number']}={peer['host']} " for peer in common["peers"]),
        "hop": HOP,
        "hop_pattern": one_of([HOP]),
        "local": own["local"],
        "odd": ODD,
        "visitor_facts": VISITOR_FACTS,
        "visitor_pattern": VISITOR_PATTERN.format(servers=common["servers_pattern"]),
        "trusted": rows("network", [HOP, *common["senders"].split(), *copied["trusted"]]),
        "address_headers": rows("header", copied["address_headers"]),
        "resets": rows("directive", copied["resets"]),
        "hashed_folders": [],
        "body_max": copied["body_max"],
        "pages": [{"page": page, "names_pattern": one_of(names)} for page, names in copied["pages"].items()],
        "pages_pattern": one_of(name for names in copied["pages"].values() for name in names),
    }


def caddy_texts(own: Any, common: dict[str, Any], relay: Snippets) -> dict[str, str]:
    relays = [textwrap.indent(relay.text("caddy-relay.conf"), "\t\t").strip()] if relay.is_in_line else []
    values = common | {
        "relays": rows("relay", relays),
        "own_paths": "[.]picored-web/" + ("|[.]well-known/acme-challenge/[A-Za-z0-9_-]+$" if relays else ""),
        "private_ca": [{}] if own["trust"]["private"] else [],
        "caddy_2_10": [{}] if own["caddy_version"] >= [2, 10] else [],
        "transports": caddy_transports([name for site in own["plan"]["sites"] for name in site["names"]]),
        "kept": KEPT_MAX,
    }

    texts = {name: HEADING + render(f"{name}.conf", values) for name in CADDY_PARTS}
    if own["caddy_version"] < [2, 7]:
        texts = {name: re.sub(r"{args\[(\d)\]}", r"{args.\1}", text) for name, text in texts.items()}
    return texts | {"Caddyfile": HEADING + render("caddy.conf", values)}


def caddy_transports(names: list[str]) -> list[dict[str, str]]:
    """One that keeps its connections for each name, and one for all other requests."""
    names = names if len(names) <= CADDY_KEPT_NAMES_MAX else []
    kept = [
        {
            "transport": name,
            "server_name": name,
            "keepalive": f"{IDLE_SECS}s",
            "names": f"host {name}",
            "requests": f"host {name}\n\tmethod GET HEAD",
        }
        for name in names
    ]
    others = f"not host {' '.join(names)}" if names else ""
    return [*kept, {"transport": "new", "server_name": "{host}", "keepalive": "off", "names": others, "requests": ""}]


def one_of(texts: Iterable[str]) -> str:
    """A regular expression, which matches nothing if there is no text."""
    patterns = [re.escape(text) for text in texts]
    return "|".join(patterns) if patterns else "(?!)"
