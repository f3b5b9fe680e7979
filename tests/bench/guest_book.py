"""guest_book.py DATABASE PORT: an application that stores the number in each POST in SQLite."""

import contextlib
import http.server
import socketserver
import sqlite3
import sys


class GuestBook(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.answer("SELECT count(*) FROM entries")

    def do_POST(self) -> None:
        self.answer("INSERT INTO entries VALUES (?)", int(self.rfile.read(int(self.headers["Content-Length"]))))

    def answer(self, query: str, *values: int) -> None:
        with contextlib.closing(sqlite3.connect(sys.argv[1], isolation_level=None)) as database:
            database.execute("CREATE TABLE IF NOT EXISTS entries (number)")
            rows = database.execute(query, values).fetchall()
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(str(rows).encode())


socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer(("127.0.0.1", int(sys.argv[2])), GuestBook).serve_forever()
