"""The application behind each web server of scripts/dev/visitors: a second nginx, which is quick on a busy machine.

It answers with its server's name. On n1 it hangs up on /crash, and answers /error with 500.
"""

import pathlib
from typing import NamedTuple

import services

PORT = 3000


class Received(NamedTuple):
    path: str
    host: str
    forwarded_proto: str
    forwarded_for: str
    body: str


def command(folder: pathlib.Path, place: int) -> list[str]:
    folder.mkdir(parents=True, exist_ok=True)
    faults = "location /crash { return 444; } location /error { return 500; }" if place == 1 else ""
    # nginx reads a body only to pass it on, so /form is a proxy.
    http = f"""
        log_format received '$request_uri|$http_host|$http_x_forwarded_proto|$http_x_forwarded_for|$request_body';
        server {{
            listen 127.0.0.1:{PORT};
            access_log {folder}/received received if=$http_record;
            client_body_buffer_size 1m;
            location / {{ return 200 n{place}; }}
            location /form {{ proxy_set_header Record ""; proxy_pass http://127.0.0.1:{PORT}/; }}
            {faults}
        }}"""
    return services.nginx_with(services.find("nginx"), folder, http)


def received(folder: pathlib.Path) -> list[Received]:
    """The requests that had the header `Record`."""
    return [Received(*line.split("|")) for line in (folder / "received").read_text().splitlines()]
