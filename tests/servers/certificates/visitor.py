"""Requests the given names at every address that DNS has ever answered.

Each request is one line, and that of a failed request does not end in OK.
"""

import http.client
import pathlib
import socket
import ssl
import subprocess
import sys
import time

TLS = ssl.create_default_context(cafile=pathlib.Path.home() / "root.pem")


def get(name: str, address: str) -> str:
    connection = http.client.HTTPConnection(name)
    try:
        connection.sock = TLS.wrap_socket(socket.create_connection((address, 443), 20), server_hostname=name)
        connection.request("GET", "/")
        response = connection.getresponse()
        if name == "example.com" and response.getheader("Location") == "https://www.example.com/":
            return "OK"
        page = response.read().decode()
        if response.status == 200 and "\n" not in page:
            return page
        return f"{response.status} {page!r}"
    except (OSError, http.client.HTTPException) as error:
        return repr(error)
    finally:
        connection.close()


def look_up(name: str) -> list[str]:
    answer = subprocess.run(["dig", "+short", "@192.0.2.53", name], capture_output=True, text=True).stdout
    addresses = [line for line in answer.splitlines() if line[:1].isdigit()]
    if not addresses:
        print(name, "has no address", flush=True)
    return addresses


targets: set[tuple[str, str]] = set()
while True:
    targets |= {(name, address) for name in sys.argv[1:] for address in look_up(name)}
    for _ in range(5):
        for name, address in targets:
            print(time.strftime("%T"), name, address, get(name, address), flush=True)
        time.sleep(0.2)
