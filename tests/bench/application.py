"""The application behind each web server of scripts/dev/visitors: a second nginx, which is quick on a busy machine."""

import pathlib

import services

PORT = 3000


def command(folder: pathlib.Path, place: int) -> list[str]:
    """It answers with its server's name, or with 500 while the file `broken` exists."""
    folder.mkdir(parents=True, exist_ok=True)
    http = f"server {{ listen 127.0.0.1:{PORT}; if (-f {folder}/broken) {{ return 500; }} return 200 n{place}; }}"
    return services.nginx_with(services.find("nginx"), folder, http)
