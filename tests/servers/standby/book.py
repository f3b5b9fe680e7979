"""book.py sqlite|mariadb|postgresql: a guest book that keeps its connection.

A POST to /entry-N stores that name as a row and a file.
"""

import http.server
import pathlib
import socketserver
import sys

from connection import connect

query = connect(sys.argv[1])


class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            status, texts = 200, [text for (text,) in query("SELECT text FROM entries")]
        except Exception:
            status, texts = 500, []
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(" ".join(["<html>", *texts, "</html>"]).encode())

    def do_POST(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if (name := self.path.rpartition("=")[2]).startswith("entry-"):
            pathlib.Path("/srv/data/uploads", name).write_text(name)
            query(f"INSERT INTO entries (text) VALUES ('{name}')")
        self.do_GET()


socketserver.TCPServer.allow_reuse_address = True
socketserver.TCPServer(("127.0.0.1", 3000), Page).serve_forever()
