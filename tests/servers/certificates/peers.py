"""Writes a relay with the most peers, and plays them. Only the last has a token. Prints each request that they get."""

import http.server
import json
import pathlib
import socket
import subprocess
import sys
import threading
import time

REFUSING, HANGING, HOLDER = "10.0.0.1", "10.0.0.2", "2001:db8::7"
STATUS = {"10.0.0.3": 404, "10.0.0.4": 502, "10.0.0.5": 403, "10.0.0.6": 404}


class Peer(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        address = self.connection.getsockname()[0].removeprefix("::ffff:")
        print(address, *(self.headers[name] for name in ("Host", "Picored-Relay", "Cookie")), flush=True)
        if address == HANGING:
            threading.Event().wait()
        token = self.path.removeprefix("/.well-known/acme-challenge/")
        if (address, token) == (HOLDER, "slow"):
            time.sleep(2.5)
        self.send_response(STATUS.get(address, 200 if token in ("far", "slow") else 404))
        self.end_headers()
        self.wfile.write(address.encode())


class Peers(http.server.ThreadingHTTPServer):
    address_family = socket.AF_INET6


def write_relay() -> None:
    peers = [REFUSING, HANGING, *STATUS, HOLDER]
    own = {"peers": peers, "names": ["example.com", "other.test"], "token": "picored-00", "is_needed": True}
    sources = ["/srv/acme/.well-known/acme-challenge", "/etc", "port-80", "/a; b/.well-known/acme-challenge"]
    other = {"renewals": [{"client": "certbot", "name": "bad {", "source": source} for source in sources]}
    plan = {"node": "web", "marks": "/var/lib/picored-web", "peers": [], "sites": []}
    webroots = {"example.com": "/srv/own", "other.test": "/srv/other"}
    trust = {"bundle": "/etc/ssl/certs/ca-certificates.crt"}
    sites = {
        "plan": plan,
        "trust": trust,
        "answer": "",
        "local": "127.0.0.1",
        "servers": [],
        "sources": [],
        "lines": [],
        "challenges": {"folders": [], "has_rules": False, "webroots": webroots},
    }
    request = json.dumps({"renewals": own, "sites": sites, "all_renewals": [own, other]}).encode()
    for path, content in json.loads(subprocess.check_output(["/srv/program", "__web-files"], input=request)).items():
        pathlib.Path(path).parent.mkdir(parents=True, exist_ok=True)
        pathlib.Path(path).write_text(content)
    # This makes the marks. The peers are new servers, so they have leases.
    subprocess.run(["/srv/program", "__setup", "web-apply"], input=b"{}", check=True)


if sys.argv[1] == "write":
    write_relay()
else:
    Peers(("::", 80), Peer).serve_forever()
