"""visitor.py ADDRESS LABEL: sends five GETs and five POSTs a second to one server, until /tmp/stop exists.

It prints a line for each: the second at which it began, the method, the path, and the status or 0.
"""

import http.client
import itertools
import os
import socket
import ssl
import sys
import time
from concurrent.futures import ThreadPoolExecutor

PATIENCE_SECS = 10
address, label = sys.argv[1:]
context = ssl.create_default_context(cafile="/root/root.pem")


def visit(method, path):
    began, status = time.monotonic(), 0
    connection = http.client.HTTPSConnection("www.example.com")
    try:
        plain = socket.create_connection((address, 443), PATIENCE_SECS)
        connection.sock = context.wrap_socket(plain, server_hostname="www.example.com")
        connection.request(method, path, "a=1" if method == "POST" else None)
        status = connection.getresponse().status
    except (OSError, http.client.HTTPException):
        pass
    finally:
        connection.close()
    os.write(1, f"{began:.2f} {method} {path} {status}\n".encode())


with ThreadPoolExecutor(200) as pool:
    for number in itertools.takewhile(lambda _: not os.path.exists("/tmp/stop"), itertools.count()):
        pool.submit(visit, ("GET", "POST")[number % 2], f"/{label}/{number}")
        time.sleep(0.1)
