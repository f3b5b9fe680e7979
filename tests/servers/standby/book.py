"""book.py sqlite|postgresql: a guest book that keeps its connection.

A POST to /entry-N stores that name as a row and a file.
"""

import http.server
import pathlib
import socketserver
import sqlite3
import subprocess
import sys

if sys.argv[1] == "sqlite":
    book = sqlite3.connect("/srv/data/site.db", isolation_level=None, timeout=30)

    def query(statement):
        return [text for (text,) in book.execute(statement)]
else:
    psql = subprocess.Popen(["psql", "-XqAt", "site"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def query(statement):
        print(f"{statement};\n\\echo end :ERROR", file=psql.stdin, flush=True)
        rows = []
        while not (line := psql.stdout.readline().strip()).startswith("end "):
            rows.append(line)
        if line != "end false":
            raise sqlite3.Error(statement)
        return rows


class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            status, texts = 200, query("SELECT text FROM entries")
        except sqlite3.Error:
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
