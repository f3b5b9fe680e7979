"""The part `costs` of scripts/dev/visitors: what the hand-over's line costs, and how long a quick release takes."""

import pathlib
import re
import statistics
import time

import far_apart
import record
import services
from clients import Home, Visit, Visitor
from internet import Internet, shell
from sites import SERVERS, Trouble
from strain import Result
from website import Fault, Setup, WebServer, Website

# Many short rounds in turn, so that a change in the machine's speed hits both alike.
ROUNDS = 30
SHARE_MIN, RELEASE_SECONDS_MAX = 0.95, 90
# Beside a plain proxy.
RATIOS_MAX = far_apart.Cost(cpu=3, time=1.5)
WEB_SERVERS: dict[WebServer, str] = {"nginx": "nginx", "caddy": "Caddy", "apache": "Apache"}
PAGES = {
    "an empty PHP page": "<?php",
    "a PHP page with 1,000 rows": '<?php for ($i = 0; $i < 1000; $i++) echo "<tr><td>", md5($i), "</td></tr>";',
}


def measure(internet: Internet, homes: list[Home]) -> Result:
    with Website(internet, "costs", Setup("picored", ttl=3600, hand_over="nginx"), len(SERVERS)) as site:
        site.settle()
        seconds, failed, sent = release(site, homes)
        serve_php(site)
        shares = {title: share(site, page) for title, page in PAGES.items()}

    rows = [
        ["A quick release on three servers, TTL 1 h", f"{seconds:.0f} s", f"< {RELEASE_SECONDS_MAX} s"],
        ["Requests that failed meanwhile", f"{failed} of {sent}", "0"],
    ]
    is_met = [seconds < RELEASE_SECONDS_MAX, failed == 0]
    for title, value in shares.items():
        rows.append([f"Requests a second with the line, {title}", f"{100 * value:.1f} %", f"≥ {100 * SHARE_MIN:.0f} %"])
        is_met.append(value >= SHARE_MIN)

    for web, name in WEB_SERVERS.items():
        costs = zip(("CPU time", "time"), *far_apart.measure(internet, web), RATIOS_MAX, strict=True)
        for title, plain, handed, limit in costs:
            figure = f"{handed / plain:.1f} times ({handed:.1f} ms against {plain:.1f})"
            # Caddy first asks the peer whether it is ready. That takes a round trip, and avoids a dead peer.
            has_target = (web, title) != ("caddy", "time")
            rows.append([f"A marked GET through {name}, {title}", figure, f"≤ {limit} times" if has_target else ""])
            is_met.append(not has_target or handed <= limit * plain)

    problems = [f"{row[0]}: {row[1]}" for row, is_good in zip(rows, is_met, strict=True) if not is_good]
    return Result(record.table(["Figure", "Measured", "Target"], rows), problems)


def release(site: Website, homes: list[Home]) -> tuple[float, int, int]:
    """Returns the seconds, the failed requests and all requests."""
    visits = [Visit(Visitor(home), site, period=1) for home in homes]
    for visit in visits:
        visit.wait_until_in_place()

    began = time.monotonic()
    for i in SERVERS:
        site.fail(i, Fault.RELEASE)
    seconds = time.monotonic() - began

    for visit in visits:
        visit.end()
    requests = [request for visit in visits for request in visit.requests()]
    return seconds, sum(request.has_failed() for request in requests), len(requests)


def serve_php(site: Website) -> None:
    """n1 gets two equal server blocks, of which only the site's has the line."""
    folder = site.folder / "n1"
    (folder / "fpm.conf").write_text(
        f"[global]\nerror_log={folder}/fpm.log\n[www]\nuser=root\nlisten={folder}/php\npm=static\npm.max_children=2\n"
    )
    fpm = min(pathlib.Path("/usr/sbin").glob("php-fpm*"))
    site.spawn("php", 1, [str(fpm), "-FR", "-y", f"{folder}/fpm.conf", "-d", "opcache.file_update_protection=0"])

    rest = f"""listen 443 ssl; {site.nginx_certificate()} root {folder};
        location / {{ try_files $uri /index.php?$args; }}
        location ~ [.]php$ {{ include /etc/nginx/fastcgi.conf; fastcgi_pass unix:{folder}/php; }}"""
    http = f"server {{ include {folder}/picored-web/nginx.conf; {rest} }} server {{ server_name plain; {rest} }}"
    site.fail(1, Fault.WEB_SERVER)
    (folder / "index.php").touch()
    site.spawn("web", 1, services.nginx_with(services.find("nginx"), folder, http))


def share(site: Website, page: str) -> float:
    def rate(host: str) -> float:
        said = shell(f"wrk -t 1 -c 8 -d 1s -H 'Host: {host}' https://{site.addresses[0]}/page", site.folder)
        if "Non-2xx" in said:
            raise Trouble(f"wrk got errors: {said}")
        return float(re.findall(r"Requests/sec: *(\S+)", said)[0])

    (site.folder / "n1/index.php").write_text(page)
    # PHP looks for a changed file every 2 s.
    time.sleep(3)
    return statistics.median(rate(site.name) / rate("plain") for _ in range(ROUNDS))
