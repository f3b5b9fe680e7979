"""The application's container. It stores each POST, and finishes its requests when it is stopped."""

import http.server
import os
import signal
import socket
import threading
import time


class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        is_known = not self.path.startswith("/.")
        if is_known and self.command == "POST":
            with open("/data/writes", "a") as writes:
                print(self.path, file=writes)
        if self.path.startswith("/slow"):
            time.sleep(3)

        body = f"{os.environ['SERVER']} serves {self.headers['X-Forwarded-For']} </html>".encode()
        self.send_response(200 if is_known else 404)
        self.send_header("Content-Type", "text/html")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET

    def log_message(self, *_):
        pass


def take_requests(listener):
    while not stopping.is_set():
        take_one(listener)
    # Closing the socket would reset the connections in its queue.
    listener.setblocking(False)
    while take_one(listener):
        pass
    listener.close()


def take_one(listener):
    try:
        connection, client = listener.accept()
    except (TimeoutError, BlockingIOError):
        return False
    threading.Thread(target=answer, args=(connection, client)).start()
    return True


def answer(connection, client):
    with connection:
        Page(connection, client, None)


stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
# A real application takes a while to start.
time.sleep(2)
server = socket.create_server(("", 3000), backlog=128)
server.settimeout(0.05)
take_requests(server)
