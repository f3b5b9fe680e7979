"""delay.py HOST MILLISECONDS: a ProxyCommand for ssh that adds this much to each round trip."""

import os
import queue
import socket
import sys
import threading
import time

connection = socket.create_connection((sys.argv[1], 22))
connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
waiting = queue.SimpleQueue()


def upward():
    while data := os.read(0, 1 << 16):
        connection.sendall(data)
    os._exit(0)


def downward():
    while True:
        data = connection.recv(1 << 16)
        waiting.put((time.monotonic() + int(sys.argv[2]) / 1000, data))
        if not data:
            return


for direction in upward, downward:
    threading.Thread(target=direction, daemon=True).start()
while (arrived := waiting.get())[1]:
    time.sleep(max(0, arrived[0] - time.monotonic()))
    sys.stdout.buffer.write(arrived[1])
    sys.stdout.buffer.flush()
