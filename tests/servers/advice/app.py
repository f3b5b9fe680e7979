"""An application that keeps its connections, and that the page /crash ends."""

import http.server
import os
import socket


class Application(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def do_GET(self):
        if self.path == "/crash":
            server.socket.shutdown(socket.SHUT_RDWR)
            os._exit(1)
        text = f"{socket.gethostname()} serves {self.headers['X-Forwarded-For']}".encode()
        self.send_response(200 if self.path == "/" else 404)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)


socket.getfqdn = str
server = http.server.ThreadingHTTPServer(("127.0.0.1", 3000), Application)
server.serve_forever()
