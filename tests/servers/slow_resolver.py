"""A resolver at 127.0.0.2 that passes each question on to BIND, and takes 300 ms for it."""

import socket
import socketserver
import time


class Question(socketserver.BaseRequestHandler):
    def handle(self):
        question, listener = self.request
        time.sleep(0.3)
        with socket.socket(type=socket.SOCK_DGRAM) as upstream:
            upstream.sendto(question, ("192.0.2.53", 53))
            listener.sendto(upstream.recv(4096), self.client_address)


socketserver.ThreadingUDPServer(("127.0.0.2", 53), Question).serve_forever()
