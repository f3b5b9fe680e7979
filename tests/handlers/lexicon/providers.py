"""A stand-in for the APIs of twelve providers: providers.py PORT FOLDER

It answers the requests that the library's source makes, and is no proof of what the services do. README.md says where
the spellings and limits come from. All APIs share the zones example.test and other.test.

Every request reads FOLDER/state.json and writes it back:

    records  [name, type, content] of each record
    writes   the records after each write
    served   the records at OVH's last refresh
    ttl      the TTL of the last addition
    requests how many there were
    undone   whether a write has undone a change of shop.example.test
    fault    what goes wrong; see the uses of `fault` below
"""

import json
import sys
import threading
import xmlrpc.client
import zlib
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, unquote, urlsplit

ZONES = ["example.test", "other.test"]
SHOP = "shop.example.test"
STATE = Path(sys.argv[2], "state.json")
LOCK = threading.Lock()


class Refusal(Exception):
    """Has an HTTP status and a text."""


class Zone:
    def __init__(self, state, name, apex):
        if name not in ZONES:
            raise Refusal(404, "no such zone")
        self.state, self.name, self.apex, self.fault = state, name, apex, state.get("fault")

    def full(self, host):
        if host == self.apex:
            return self.name
        if host in ("", "@", None):
            raise Refusal(400, "invalid host name")
        return f"{host}.{self.name}"

    def rows(self):
        """Yields id, host, type and content."""
        for name, kind, content in self.state["records"]:
            if name.endswith(self.name):
                host = name.removesuffix(self.name).rstrip(".") or self.apex
                yield zlib.crc32(f"{name} {kind} {content}".encode()), host, kind, content

    def table(self, keys, spell=str, **more):
        return [dict(zip(keys.split(), (str(i), spell(h), *rest), strict=True), **more) for i, h, *rest in self.rows()]

    def add(self, host, kind, content, ttl=None, ttl_min=0):
        if ttl is not None and ttl < ttl_min:
            raise Refusal(400, "the TTL is too low")
        if self.fault == "refuses additions":
            raise Refusal(400, "the zone is full")
        self.state["ttl"] = ttl
        records, new = self.state["records"], [self.full(host), kind, content]
        if self.fault == "an addition replaces the set":
            records = [record for record in records if record[:2] != new[:2]]
        self.write(records if self.fault == "ignores additions" else [*records, new])

    def remove(self, identifier):
        (old,) = [[self.full(host), *rest] for its, host, *rest in self.rows() if its == int(identifier)]
        width = 2 if self.fault == "a removal takes the set" else 3
        self.write([record for record in self.state["records"] if record[:width] != old[:width]])

    def write(self, records):
        if any(record[0] == SHOP and record not in records for record in self.state["records"]):
            self.state["undone"] = True
        self.state["records"] = sorted(records)
        self.state["writes"].append(sorted(records))


def vultr(state, method, path, query, body):
    if len(path) == 2:
        return {"domains": [{"domain": name} for name in ZONES], "meta": {"links": {"next": ""}}}
    zone = Zone(state, path[2], "")
    if method == "POST":
        return zone.add(body["name"], body["type"], body["data"]) or {"record": {"id": 0}}
    if method == "DELETE":
        return zone.remove(path[4])
    rows = [dict(zip(("id", "name", "type", "data"), row, strict=True), ttl=3600) for row in zone.rows()]
    start = int(query.get("cursor", 0))
    return {"records": rows[start:][:3], "meta": {"links": {"next": str(start + 3) if rows[start + 3 :] else ""}}}


def ovh(state, method, path, query, body):
    if len(path) == 3:
        return ZONES if path[1] == "domain" else 1_800_000_000
    zone = Zone(state, path[3], "")
    if path[4] == "status":
        return {"isDeployed": True}
    if path[4] == "refresh":
        if zone.fault == "does not refresh":
            raise Refusal(500, "try again")
        return state.update(served=state["records"])
    if method == "POST":
        return zone.add(body["subDomain"], body["fieldType"], body["target"]) or {"id": 0}
    if method == "DELETE":
        return zone.remove(path[5])
    rows = [dict(zip(("id", "subDomain", "fieldType", "target"), row, strict=True), ttl=0) for row in zone.rows()]
    if len(path) == 6:
        return next(row for row in rows if row["id"] == int(path[5]))
    # The worst case: a search matches parts of a name, so the empty name of the zone itself matches all.
    return [
        row["id"] for row in rows if row["fieldType"] == query["fieldType"] and query["subDomain"] in row["subDomain"]
    ]


def porkbun(state, method, path, query, body):
    answer = {"status": "SUCCESS"}
    if path[3] == "ping":
        return answer
    zone = Zone(state, path[5], "")
    if path[4] == "create":
        zone.add(body["name"], body["type"], body["content"], body["ttl"], 600)
    elif path[4] == "delete":
        zone.remove(path[6])
    rows = [(str(its), zone.full(host), *rest) for its, host, *rest in zone.rows()]
    return answer | {
        "records": [dict(zip(("id", "name", "type", "content"), row, strict=True), ttl="3600") for row in rows]
    }


def godaddy(state, method, path, query, body):
    zone = Zone(state, path[2], "@")
    rows = [{"name": host, "type": kind, "data": content, "ttl": 3600} for _, host, kind, content in zone.rows()]
    chosen = [row for row in rows if [row["type"], row["name"]][: len(path[4:])] == path[4:]]
    if method == "DELETE" or body:  # a PUT of an empty list is ignored
        foreign = [record for record in state["records"] if not record[0].endswith(zone.name)]
        rows = [row for row in rows if row not in chosen] + (body or [])
        zone.write(foreign + [[zone.full(row["name"]), row["type"], row["data"]] for row in rows])
    return chosen if path[3:] else {"domainId": 1}


def netcup(state, method, path, query, body):
    answer, options = {"apisessionid": "session", "ttl": "3600"}, body["param"]
    try:
        if body["action"] != "login":
            zone = Zone(state, options["domainname"], "@")
            for record in options.get("dnsrecordset", {}).get("dnsrecords", []):
                if record.get("deleterecord"):
                    zone.remove(record["id"])
                else:
                    zone.add(record.get("hostname"), record["type"], record["destination"])
            keys = "id", "hostname", "type", "destination"
            answer["dnsrecords"] = [dict(zip(keys, row, strict=True), priority="0") for row in zone.rows()]
    except Refusal as refusal:
        return {"status": "error", "longmessage": refusal.args[1], "statuscode": 4013}
    return {"status": "success", "responsedata": answer}


def inwx(state, method, options):
    try:
        zone = Zone(state, options.get("domain", ZONES[0]), "")
        if method == "nameserver.createRecord":
            host = options["name"].removesuffix(zone.name).rstrip(".")
            zone.add(host, options["type"], options["content"], options["ttl"], 300)
        elif method == "nameserver.deleteRecord":
            zone.remove(options["id"])
    except Refusal as refusal:
        return {"code": 2303, "msg": refusal.args[1]}
    rows = [
        {"id": str(its), "name": zone.full(host), "type": t, "content": c, "ttl": 3600}
        for its, host, t, c in zone.rows()
    ]
    # The worst case: a search for 192.0.2.1 also finds 192.0.2.10.
    rows = [row for row in rows if options.get("content", "") in row["content"]]
    rows = [row for row in rows if all(row[key] == options.get(key) for key in ("name", "type"))]
    return {"code": 1000, "resData": {"record": rows}}


def scaleway(state, method, path, query, body):
    if path[3] not in ZONES:
        raise Refusal(403, "domain not found")
    zone = Zone(state, path[3], "")
    for change in body["changes"] if method == "PATCH" else []:
        if "delete" in change:
            zone.remove(change["delete"]["id"])
        for new in change.get("add", {}).get("records", []):
            zone.add(new["name"], new["type"], new["data"], new["ttl"], 60)
    rows = zone.table("id name type data", ttl=3600)
    return {"total_count": len(rows), "records": rows}


def linode(state, method, path, query, body):
    if len(path) == 2:  # the worst case: the filter is ignored
        return {"data": [{"id": number, "domain": name} for number, name in enumerate(ZONES)]}
    zone = Zone(state, ZONES[int(path[2])], "")
    if method == "POST":
        zone.add(body["name"], body["type"], body["target"], body["ttl_sec"])
    if method == "DELETE":
        zone.remove(path[4])
    return {"pages": 1, "data": zone.table("id name type target", ttl_sec=0)}


def luadns(state, method, path, query, body):
    if len(path) == 2:
        return [{"id": name, "name": name} for name in ZONES]
    zone = Zone(state, path[2], "")
    if method == "POST":
        zone.add(body["name"].removesuffix(f"{zone.name}.")[:-1], body["type"], body["content"], body["ttl"], 300)
    if method == "DELETE":
        zone.remove(path[4])
    return zone.table("id name type content", lambda host: f"{zone.full(host)}.", ttl=3600)


def ionos(state, method, path, query, body):
    if len(path) == 3:
        return [{"id": name, "name": name} for name in ZONES]
    zone = Zone(state, path[3], "")
    for new in body or []:
        zone.add(new["name"].removesuffix(zone.name)[:-1], new["type"], new["content"], new["ttl"], 300)
    if method == "DELETE":
        zone.remove(path[5])
    disabled = {"id": "0", "name": zone.name, "type": "A", "content": "192.0.2.10", "ttl": 3600, "disabled": True}
    return {"records": [disabled, *zone.table("id name type content", zone.full, ttl=3600, disabled=False)]}


def misaka(state, method, path, query, body):
    zone, sets = Zone(state, path[2], "@"), {}
    for _, host, kind, content in zone.rows():
        empty = {"name": host, "type": kind, "ttl": 3600, "filters": [], "records": []}
        sets.setdefault((host, kind), empty)["records"].append({"value": content})
    if len(path) == 4:
        return {"id": 1, "results": list(sets.values())}
    if method != "GET":
        key = [zone.full(path[4]), path[5]]
        new = [[*key, record["value"]] for record in body.get("records", [])]
        return zone.write([record for record in state["records"] if record[:2] != key] + new)
    if tuple(path[4:]) not in sets:
        raise Refusal(404, "no such set")
    return sets[tuple(path[4:])]


def namesilo(state, operation, query):
    try:
        zone = Zone(state, query["domain"], "")
        if operation == "dnsAddRecord":
            zone.add(query["rrhost"], query["rrtype"], query["rrvalue"], int(query["rrttl"]), 3600)
        if operation == "dnsDeleteRecord":
            zone.remove(query["rrid"])
    except Refusal as refusal:
        return f"<code>{200 if refusal.args[0] == 404 else 280}</code><detail>{refusal.args[1]}</detail>"
    spell = {"lists full names": zone.full, "lists an empty name": str}.get(zone.fault, lambda host: host or "@")
    rows = zone.table("record_id host type value", spell, ttl=3600)
    fields = ("".join(f"<{key}>{value}</{key}>" for key, value in row.items()) for row in rows)
    return "<code>300</code>" + "".join(f"<resource_record>{one}</resource_record>" for one in fields)


APIS = {
    "api.timeweb.cloud": lambda *_: {"domain": {"id": 1}},  # only the login
    "api.scaleway.com": scaleway,
    "api.linode.com": linode,
    "api.luadns.com": luadns,
    "api.hosting.ionos.com": ionos,
    "api.misaka.io": misaka,
    "api.vultr.com": vultr,
    "eu.api.ovh.com": ovh,
    "api.porkbun.com": porkbun,
    "api.godaddy.com": godaddy,
    "ccp.netcup.net": netcup,
}


class Api(BaseHTTPRequestHandler):
    def answer(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        with LOCK:
            state = json.loads(STATE.read_text())
            try:
                status, text = 200, self.respond(state, body)
            except Refusal as refusal:
                status, text = refusal.args
            STATE.with_suffix(".new").write_text(json.dumps(state))
            STATE.with_suffix(".new").rename(STATE)
        if status is None:
            self.rfile.read()  # until the client has gone
            return
        self.send_response(status)
        self.end_headers()
        self.wfile.write(text.encode())

    def respond(self, state, body):
        url, fault = urlsplit(self.path), state.get("fault")
        host, *path = unquote(url.path).strip("/").split("/")
        state["requests"] = state.get("requests", 0) + 1
        if fault == "shop.example.test changes all the time":
            others = [record for record in state["records"] if record[0] != SHOP]
            state["records"] = sorted([*others, [SHOP, "A", f"198.51.100.{state['requests']}"]])
        if fault == "the third request is too fast" and state["requests"] == 3:
            raise Refusal(503, "<html>")
        if fault == "other.test hangs" and "other.test" in path:
            raise Refusal(None, "")
        if fault == "www.example.test is busy" and "www.example.test" in path:
            raise Refusal(429, "slow down")
        if fault == "echoes the request":
            raise Refusal(401, f"who is {self.headers['Authorization']}? {body.decode()}")
        if fault == "shows a login page":
            return "<html>"
        if host == "inwx":
            (options,), method = xmlrpc.client.loads(body)
            return xmlrpc.client.dumps((inwx(state, method, options),), methodresponse=True)
        query = dict(parse_qsl(url.query, keep_blank_values=True))
        if host == "www.namesilo.com":
            return f"<namesilo><reply>{namesilo(state, path[1], query)}</reply></namesilo>"
        if host not in APIS:
            raise Refusal(403, "no API here")
        return json.dumps(APIS[host](state, self.command, path, query, json.loads(body or "null")))

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = answer

    def log_message(self, *_):
        pass


ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Api).serve_forever()
