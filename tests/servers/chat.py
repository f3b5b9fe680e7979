"""Opens a WebSocket to fra1, sends the next line that arrives at /tmp/say, and prints all that fra1 says."""

import pathlib
import socket
import ssl

context = ssl.create_default_context()
context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
with context.wrap_socket(socket.create_connection(("203.0.113.10", 443), 20), server_hostname="www.example.com") as tls:
    tls.sendall(b"GET /chat HTTP/1.1\r\nHost: www.example.com\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
    lines = tls.makefile()
    while line := lines.readline().strip():
        print(line)
    tls.sendall(pathlib.Path("/tmp/say").read_bytes())
    print(lines.readline())
