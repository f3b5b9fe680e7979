"""Requests the test site for at most ten minutes, and prints a line for each request.

Every address that DNS has answered is used until its TTL is over, as by the unluckiest client that tries only one.
"""

import http.client
import subprocess
import time

cached = {}
end = time.monotonic() + 600
while time.monotonic() < end:
    asked = time.monotonic()
    answer = subprocess.check_output(["dig", "+noall", "+answer", "@192.0.2.53", "www.example.com"], text=True)
    cached |= {words[4]: asked + int(words[1]) for words in map(str.split, answer.splitlines())}
    for step in range(5):
        addresses = [address for address, expires in cached.items() if expires > time.monotonic()]
        for address in addresses:
            connection = http.client.HTTPConnection(address, 8080, timeout=10)
            connection.request("GET", "/")
            print(address, connection.getresponse().read().decode(), flush=True)
        if step == 0:
            curl = ["curl", "-sS", "--resolve", f"www.example.com:8080:{','.join(addresses)}", "www.example.com:8080"]
            print("curl", subprocess.check_output(curl, text=True), flush=True)
        time.sleep(0.2)
