"""Somebody else's web server. It answers every request, and prints its address, path and header Picored-Step."""

import http.server
import ssl
import threading


class Stranger(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        print(self.connection.getsockname()[0], self.path, self.headers["Picored-Step"], flush=True)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"<html>stranger</html>")

    do_POST = do_GET


tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("/tmp/cert", "/tmp/key")
secure = http.server.ThreadingHTTPServer(("", 443), Stranger)
secure.socket = tls.wrap_socket(secure.socket, server_side=True, do_handshake_on_connect=False)
threading.Thread(target=secure.serve_forever).start()
http.server.ThreadingHTTPServer(("", 80), Stranger).serve_forever()
