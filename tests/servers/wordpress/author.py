"""Logs in to WordPress, and then reads and uploads at both servers in turn, whatever DNS says. Any loss ends him."""

import http.client
import itertools
import json
import re
import socket
import ssl
import time

NAME = "www.example.com"
PAIR = ["203.0.113.10", "198.51.100.7"]
TLS = ssl.create_default_context(cafile="ca.pem")
cookies = {"wordpress_test_cookie=1"}


def ask(address, url, status=200, body=None, **headers):
    connection = http.client.HTTPConnection(NAME)
    connection.sock = TLS.wrap_socket(socket.create_connection((address, 443), 30), server_hostname=NAME)
    headers = {name.replace("_", "-"): value for name, value in headers.items()} | {"Cookie": "; ".join(cookies)}
    connection.request("POST" if body else "GET", url.removeprefix(f"https://{NAME}"), body, headers)

    answer = connection.getresponse()
    text = answer.read().decode()
    connection.close()
    assert answer.status == status, f"{answer.status} for {url} at {address}: {text[-300:]}"
    cookies.update(cookie.split(";")[0] for cookie in answer.headers.get_all("Set-Cookie", []))
    return text


ask(PAIR[0], "/wp-login.php", 302, "log=author&pwd=secret", Content_Type="application/x-www-form-urlencoded")
nonce = ask(PAIR[1], "/wp-admin/admin-ajax.php?action=rest-nonce")
uploads = []
for number, (address, other) in enumerate(itertools.cycle([PAIR, PAIR[::-1]])):
    page = ask(address, "/")
    assert "wp-admin-bar-logout" in page, "logged out"
    time.sleep(0.7)
    for sheet in re.findall(r"rel='stylesheet'[^>]* href='([^']*)'", page):
        ask(other, sheet)

    headers = {"X_WP_Nonce": nonce, "Content_Type": "text/plain", "Content_Disposition": "attachment; filename=a.txt"}
    upload = json.loads(ask(address, "/?rest_route=/wp/v2/media", 201, f"text {number}", **headers))
    uploads.append(upload["source_url"])
    for earlier in 0, number // 2, number:
        assert ask(other, uploads[earlier]) == f"text {earlier}"
    print(address, re.search(r"mu-plugins/(\w+)\.css", page)[1])
