"""What a request costs that a marked server hands over, beside a plain proxy of the same web server."""

import contextlib
import fcntl
import os
import pathlib
import select
import socket
import statistics
import struct
import threading
import time
from collections import deque
from collections.abc import Iterator
from typing import NamedTuple

import wire
from internet import Internet, shell
from sites import SERVERS, Trouble
from website import PLAIN_PROXY_PORT, Setup, WebServer, Website

ROUND_TRIP = 0.080
# The two kinds take turns, so that a change in the machine's speed hits both alike.
ROUNDS, REQUESTS_NEAR, REQUESTS_FAR = 5, 200, 5
# From linux/if_tun.h.
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000


class Cost(NamedTuple):
    """Of one request, in milliseconds."""

    cpu: float
    time: float


def measure(internet: Internet, web: WebServer) -> tuple[Cost, Cost]:
    """Returns the costs with the plain proxy and with the hand-over. The CPU time is measured without the delay."""
    with Website(internet, "far", Setup(web, hand_over=web), len(SERVERS)) as site:
        site.settle()
        site.mark(1)
        near = medians(site, REQUESTS_NEAR)
        with moved_apart(site):
            far = medians(site, REQUESTS_FAR)
    return Cost(near[0].cpu, far[0].time), Cost(near[1].cpu, far[1].time)


def medians(site: Website, count: int) -> list[Cost]:
    rounds = [[ask(site, port, count) for port in (PLAIN_PROXY_PORT, 443)] for _ in range(ROUNDS)]
    return [
        Cost(statistics.median(cost.cpu for cost in costs), statistics.median(cost.time for cost in costs))
        for costs in zip(*rounds, strict=True)
    ]


def ask(site: Website, port: int, count: int) -> Cost:
    """One visitor asks n1 over one connection."""
    before = cpu_milliseconds(site)
    said = shell(
        f"curl -sSk -w ' %{{time_total}}\\n' --connect-to ::{site.addresses[0]}:{port} "
        f"'https://{site.name}/?[1-{count}]'",
        site.folder,
    )
    cpu = cpu_milliseconds(site) - before

    if not all(line.startswith(("n2 ", "n3 ")) for line in said.splitlines()):
        raise Trouble(f"{site.label}: port {port} has not passed every request on: {said[:300]}")
    return Cost(cpu / count, 1000 * statistics.median(float(line.split()[1]) for line in said.splitlines()))


def cpu_milliseconds(site: Website) -> float:
    """Of all web servers together."""
    folders = [pathlib.Path(f"/proc/{site.processes['web', i].pid}/task") for i in site.servers]
    return sum(int(path.read_text().split()[0]) for folder in folders for path in folder.glob("*/schedstat")) / 1e6


@contextlib.contextmanager
def moved_apart(site: Website) -> Iterator[None]:
    """Routes the packets between the servers through a thread that delays them, because not every kernel has netem."""
    devices = {}
    for i in site.servers:
        own = site.wire.address(i)
        with site.wire.within(i):
            device = devices[socket.inet_aton(own)] = os.open("/dev/net/tun", os.O_RDWR)
            fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"delay", IFF_TUN | IFF_NO_PI))
            routes = [f"route add {other} dev delay src {own}\n" for other in site.addresses if other != own]
            wire.ip("link set delay up\n" + "".join(routes))

    is_over = threading.Event()
    thread = threading.Thread(target=forward, args=(devices, is_over))
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()
        for device in devices.values():
            os.close(device)


def forward(devices: dict[bytes, int], is_over: threading.Event) -> None:
    under_way: deque[tuple[float, bytes]] = deque()
    while not is_over.is_set():
        wait = max(0, under_way[0][0] - time.monotonic()) if under_way else ROUND_TRIP
        for device in select.select(devices.values(), [], [], wait)[0]:
            under_way.append((time.monotonic() + ROUND_TRIP / 2, os.read(device, 1 << 16)))

        while under_way and under_way[0][0] <= time.monotonic():
            packet = under_way.popleft()[1]
            if destination := devices.get(packet[16:20]):
                os.write(destination, packet)
