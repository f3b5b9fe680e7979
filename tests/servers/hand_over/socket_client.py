"""Upgrades a connection to fra1, sends a line, and prints the answer."""

import socket
import ssl

context = ssl.create_default_context(cafile="ca.pem")
with context.wrap_socket(socket.create_connection(("203.0.113.10", 443), 20), server_hostname="app.example.com") as tls:
    tls.sendall(b"GET /chat HTTP/1.1\r\nHost: app.example.com\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
    lines = tls.makefile()
    while lines.readline().strip():
        pass
    tls.sendall(b"hello\n")
    print(lines.readline(), end="")
