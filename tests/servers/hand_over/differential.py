"""differential.py SCHEME NAME...: prints one line for each answer of fra1, without what the manual allows to differ."""

import gzip
import http.client
import re
import socket
import ssl
import sys

REQUESTS = [
    ("GET", "/", {}),
    ("HEAD", "/", {}),
    ("POST", "/cart/a%20b?c=%26+d", {}),
    ("GET", "/cart/caf%C3%A9?x[]=1", {"Accept-Encoding": "gzip", "Cookie": "a=" + "b" * 6000}),
    ("GET", "/style.css", {"Accept-Encoding": "gzip"}),
    ("GET", "/style.css", {"Range": "bytes=5-9"}),
    ("GET", "/style.css", {"If-Modified-Since": "Wed, 01 Jan 2020 00:00:00 GMT"}),
    ("GET", "/missing.png", {}),
    ("GET", "/servers", {}),
    ("GET", "/cart/.picored-web/x", {}),
]
TOKENS = {"panel": ["any"], "blog": ["token", "unknown"]}
OF_THE_CONNECTION = {"date", "connection", "keep-alive", "transfer-encoding", "content-length", "server", "via"}


def ask(scheme, name, method, path, headers):
    connection = http.client.HTTPConnection(name)
    connection.sock = socket.create_connection(("203.0.113.10", socket.getservbyname(scheme)), 20)
    if scheme == "https":
        connection.sock = ssl.create_default_context(cafile="ca.pem").wrap_socket(connection.sock, server_hostname=name)
    connection.request(method, path, b"a=1" if method == "POST" else None, headers)

    answer = connection.getresponse()
    body = gzip.decompress(answer.read()) if answer.headers["Content-Encoding"] else answer.read()
    fields = {(field.lower(), value) for field, value in answer.getheaders() if field.lower() not in OF_THE_CONNECTION}
    return answer.status, sorted(fields), re.sub(b"fra1|par1|nyc1", b"SERVER", body)


scheme, *names = sys.argv[1:]
for name in names:
    challenges = [("GET", f"/.well-known/acme-challenge/{token}", {}) for token in TOKENS.get(name, [])]
    for request in REQUESTS + challenges:
        print(name, *request[:2], *ask(scheme, f"{name}.example.com", *request))
