"""A proxied application with the pages of index.php. It also echoes after an upgrade to WebSocket."""

import hashlib
import http.server
import socket
import time

FIELDS = "Connection: close\r\nContent-Type: text/plain\r\nSet-Cookie: a=b;Path=/\r\nAccess-Control-Allow-Origin: *\r\n"
# Longer than picored needs to find that a server is dead.
SLOW_SECS = 22


class Application(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        body, server = self.rfile.read(int(self.headers["Content-Length"] or 0)), socket.gethostname()
        self.close_connection = True
        with open("/tmp/requests", "a") as log:
            print(self.command, self.path, file=log)
        if f"crash={server}" in self.path:
            return

        if f"slow={server}" in self.path:
            time.sleep(SLOW_SECS)
        if self.path == "/events":
            self.wfile.write(f"HTTP/1.1 200 OK\r\n{FIELDS}X-Accel-Buffering: no\r\n\r\n{server} begins, ".encode())
            time.sleep(SLOW_SECS)
            self.wfile.write(b"and ends")
            return

        if self.headers["Upgrade"] == "websocket":
            self.wfile.write(b"HTTP/1.1 101 Switching\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n")
            self.wfile.write(f"{server} echoes ".encode() + self.rfile.readline())
            return

        digest = hashlib.md5(body).hexdigest()
        text = f"{server} {self.command} {self.path} {self.headers['X-Forwarded-For']} {digest}"
        head = f"HTTP/1.1 200 OK\r\n{FIELDS}Content-Length: {len(text)}\r\n\r\n"
        self.wfile.write((head if self.command == "HEAD" else head + text).encode())

    do_POST = do_HEAD = do_GET


http.server.ThreadingHTTPServer(("127.0.0.1", 3000), Application).serve_forever()
