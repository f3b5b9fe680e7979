"""Prints what one HTTPS check of this server's WordPress costs. It makes the daemon's request."""

import pathlib
import resource
import subprocess

RUNS = 20
SHORT = pathlib.Path("/var/www/wp-content/short.html")
COMMAND = ["/usr/local/bin/picored", "__exec", "--", "picored-https"]


def checks_ms():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return 1000 * (usage.ru_utime + usage.ru_stime)


def php_ms():
    names = [name for name in pathlib.Path("/proc").glob("[0-9]*/comm") if name.read_text().startswith("php-fpm")]
    return sum(int(name.with_name("schedstat").read_text().split()[0]) for name in names) / 1e6


def check(request, *wrapper):
    return subprocess.run([*wrapper, *COMMAND], input=request, capture_output=True, text=True, check=True)


SHORT.write_text("x" * 20_000 + "</html>")
SHORT.chmod(0o644)

peaks = []
for path in ("/wp-content/short.html", "/"):
    url = ["--resolve", "www.example.com:443:127.0.0.1", f"https://www.example.com{path}"]
    size = len(subprocess.check_output(["curl", "-sf", *url]))
    request = f"addr=127.0.0.1:443\0host=www.example.com\0path={path}\0body_contains=</html>\0timeout_ms=30000\0"
    request = (
        "".join(f"trusted={line[8:]}\0" for line in check(request).stdout.splitlines() if "trusted" in line) + request
    )

    own, php = checks_ms(), php_ms()
    for _ in range(RUNS):
        assert check(request).stdout.startswith("pass")
    own, php = (checks_ms() - own) / RUNS, (php_ms() - php) / RUNS
    print(f"check of {path}, {size // 1000} kB: {own:.1f} ms of CPU time; PHP: {php:.1f} ms")
    # Only the ratio counts, because some versions of BusyBox print four times the peak.
    peaks.append(int(check(request, "busybox", "time", "-f", "%M").stderr))

print(f"peak memory with the long page: {peaks[1] / peaks[0]:.2f} times that with the short one")
