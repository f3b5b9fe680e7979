"""Writes the files for the nginx and the BIND of the demo and the benchmarks. It starts nothing."""

import base64
import os
import pathlib
import shutil

from origin import ROOT

ZONE = "example.test"
PATH = f"{os.environ.get('PATH', '')}:/usr/sbin:/sbin"


def find(program: str) -> str:
    return shutil.which(program, path=PATH) or program


def nginx(program: str, folder: pathlib.Path, listen: str, more: str = "") -> list[str]:
    """Returns the command for a single nginx process that serves `folder`. `more` goes into its server block."""
    server = f"server {{ listen {listen}; default_type text/plain; root {folder}; {more} }}"
    # Three servers may each check 64 sites at once.
    return nginx_with(program, folder, server, connections=256)


def nginx_with(program: str, folder: pathlib.Path, http: str, connections: int = 64) -> list[str]:
    """Returns the command for a single nginx process with this text in its http block."""
    temporary = "".join(
        f"{kind}_temp_path {folder}/tmp;\n" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    )
    (folder / "nginx.conf").write_text(
        f"""{"user root;" if os.geteuid() == 0 else ""} daemon off; master_process off;
        pid {folder}/nginx.pid; error_log stderr warn; events {{ worker_connections {connections}; }}
        http {{ access_log off; {temporary} {http} }}\n"""
    )
    return [program, "-e", "stderr", "-p", str(folder), "-c", str(folder / "nginx.conf")]


def named(program: str, folder: pathlib.Path, address: str, port: int, names: str) -> tuple[list[str], dict[str, str]]:
    """Returns the command for a BIND that serves ZONE, and the nsupdate handler's settings except for DNS_NAME.
    One TSIG key may change the addresses of `names`, which is written as in BIND's update-policy."""
    folder.mkdir()
    key, secret = folder / "tsig.key", base64.b64encode(os.urandom(32)).decode()
    key.touch(0o600)
    key.write_text(f'key "picored" {{ algorithm hmac-sha256; secret "{secret}"; }};\n')
    (folder / "zone").write_text(f"$TTL 60\n@ SOA ns hostmaster 1 3600 600 86400 60\n@ NS ns\nns A {address}\n")
    (folder / "named.conf").write_text(
        f"""
        options {{ directory "{folder}"; listen-on port {port} {{ {address}; }};
          listen-on-v6 {{ none; }}; pid-file none; lock-file none; session-keyfile "{folder}/session.key";
          recursion no; notify no; dnssec-validation no; }};
        controls {{ }};
        include "{key}";
        zone "{ZONE}" {{ type primary; file "{folder}/zone";
          update-policy {{ grant picored {names} A AAAA; }}; }};\n"""
    )
    # Debian confines /usr/sbin/named to its own folders by its path (AppArmor); a copy may read these.
    copy = shutil.copy(program, folder / "named")
    argv = [str(copy), "-g", "-4", "-n", "1", "-U", "1", "-c", str(folder / "named.conf")]
    return argv, {"DNS_SERVER": address, "DNS_PORT": str(port), "DNS_ZONE": ZONE, "DNS_KEY_FILE": str(key)}


def install_handler(name: str, files: pathlib.Path) -> str:
    """Makes a copy, because as root picored refuses a program that other users can write."""
    folder = files / "handlers"
    folder.mkdir(mode=0o755, exist_ok=True)
    shipped = ROOT / "etc" / "handlers"
    for file in [shipped / name, *shipped.glob("*.sh")]:
        os.chmod(shutil.copy(file, folder), 0o755)
    return str(folder / name)
