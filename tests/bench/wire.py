"""The networks of the benchmarks: one network namespace per node, joined by a bridge.

The benchmark runs in its own network, mount and process namespaces (see `alone`). The kernel therefore removes all
of its networks and processes when it ends.
"""

import contextlib
import ctypes
import json
import os
import pathlib
import selectors
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator

LIBC = ctypes.CDLL(None, use_errno=True)
NEW_NETWORK = 0x40000000
INSIDE = "PICORED_BENCH_FOLDER"


def alone() -> pathlib.Path:
    """Runs this program again in new namespaces, and exits with its exit code. Inside them, returns the directory
    for its files."""
    if INSIDE in os.environ:
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
        names = pathlib.Path("/run/netns")
        names.mkdir(exist_ok=True)
        subprocess.run(["mount", "-t", "tmpfs", "none", names], check=True)
        return pathlib.Path(os.environ[INSIDE])
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    with tempfile.TemporaryDirectory(prefix="picored-bench-") as folder:
        argv = [
            "setpriv",
            "--pdeathsig",
            "KILL",
            "unshare",
            "--mount",
            "--net",
            "--pid",
            "--fork",
            "--kill-child",
            "--mount-proc",
        ]
        child = subprocess.Popen([*argv, sys.executable, *sys.argv], env=dict(os.environ, **{INSIDE: folder}))
        try:
            code = child.wait()
        except KeyboardInterrupt:
            code = 130
        finally:
            child.kill()
            child.wait()
    sys.exit(code)


def ip(batch: str) -> None:
    subprocess.run(["ip", "-batch", "-"], input=batch, text=True, check=True)


def enter(namespace: int) -> None:
    if LIBC.setns(namespace, NEW_NETWORK) != 0:
        raise OSError(ctypes.get_errno(), "cannot enter a network namespace")


class Wire:
    """Nodes 1 to `count` at 10.77.NUMBER.I on one bridge."""

    home = 0  # descriptor of the original network namespace, once it is open
    prefix = 24
    router = 254  # the place that is kept for the bridge

    def __init__(self, number: int, count: int) -> None:
        self.number, self.count = number, count
        Wire.home = Wire.home or os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        nodes = range(1, count + 1)
        pathlib.Path("/proc/sys/net/ipv6/conf/default/disable_ipv6").write_text("1")
        ip(
            "".join(
                [f"link add b{number} type bridge\nlink set b{number} up\n"]
                + [
                    f"netns add {number}-{i}\n"
                    f"link add v{number}-{i} master b{number} type veth peer name eth0 netns {number}-{i}\n"
                    f"link set v{number}-{i} up\n"
                    for i in nodes
                ]
            )
        )
        self.spaces = {i: os.open(f"/run/netns/{number}-{i}", os.O_RDONLY) for i in nodes}
        for i in nodes:
            with self.within(i):
                pathlib.Path("/proc/sys/net/ipv6/conf/all/disable_ipv6").write_text("1")
                ip(f"link set lo up\nlink set eth0 up\naddr add {self.address(i)}/{self.prefix} dev eth0\n")

    def address(self, i: int) -> str:
        return f"10.77.{self.number}.{i}"

    @contextlib.contextmanager
    def within(self, i: int) -> Iterator[None]:
        """Enters the network namespace of node `i` for this thread."""
        enter(self.spaces[i])
        try:
            yield
        finally:
            enter(self.home)

    def cut(self, i: int) -> None:
        ip(f"link set v{self.number}-{i} down\n")

    def mend(self, i: int) -> None:
        ip(f"link set v{self.number}-{i} up\n")

    def reaches(self, one: int, other: int, port: int) -> bool:
        """Whether TCP connects. A new link may drop packets for a second."""
        for _ in range(20):
            with self.within(one), contextlib.suppress(OSError):
                socket.create_connection((self.address(other), port), 0.5).close()
                return True
            time.sleep(0.1)
        return False

    def lose(self, percent: int) -> None:
        """Makes each node drop this percentage of its incoming packets."""
        for i in self.spaces:
            self.drop(i, f"numgen random mod 100 < {percent}")

    def drop(self, i: int, packets: str | None) -> None:
        """Makes node `i` drop the incoming packets that match this nftables expression, and no others."""
        rules = (
            "add table ip bench\n"
            "add chain ip bench in { type filter hook input priority 0; }\n"
            "flush chain ip bench in\n"
        )
        if packets:
            rules += f"add rule ip bench in iif eth0 {packets} drop\n"
        with self.within(i):
            subprocess.run(["nft", "-f", "-"], input=rules, text=True, check=True)

    def isolate(self, i: int, seconds: float) -> None:
        """Makes the bridge drop what node `i` exchanges with the other nodes, for this long."""
        port = f'"v{self.number}-{i}"'
        rules = (
            "add table bridge bench\n"
            "add set bridge bench cut { type ifname; flags timeout; }\n"
            "add chain bridge bench forward { type filter hook forward priority 0; }\n"
            "flush chain bridge bench forward\n"
            "add rule bridge bench forward iifname @cut drop\n"
            "add rule bridge bench forward oifname @cut drop\n"
            f"add element bridge bench cut {{ {port} timeout {round(seconds * 1000)}ms }}\n"
        )
        subprocess.run(["nft", "-f", "-"], input=rules, text=True, check=True)

    def fix_neighbours(self) -> None:
        """Replaces ARP. All namespaces share a limit of 1,024 learned entries, and 64 nodes need four times as many."""
        macs = {i: f"02:00:00:{self.number:02x}:{i // 256:02x}:{i % 256:02x}" for i in self.spaces}
        for i in self.spaces:
            entries = (f"neigh add {self.address(j)} lladdr {macs[j]} dev eth0 nud permanent\n" for j in macs if j != i)
            with self.within(i):
                ip(f"link set eth0 address {macs[i]}\n{''.join(entries)}")

    def sent(self) -> tuple[int, ...]:
        """Bytes and packets that all nodes sent, by the counters of the bridge's ports."""
        done = subprocess.run(["ip", "-json", "-stats", "link"], capture_output=True, text=True, check=True)
        ports = [link for link in json.loads(done.stdout) if link["ifname"].startswith(f"v{self.number}-")]
        assert len(ports) == self.count
        return tuple(sum(port["stats64"]["rx"][what] for port in ports) for what in ("bytes", "packets"))

    def close(self) -> None:
        for space in self.spaces.values():
            os.close(space)
        # Delete the links explicitly, because the kernel removes an unnamed namespace only later.
        ip(
            "".join(f"link del v{self.number}-{i}\nnetns del {self.number}-{i}\n" for i in self.spaces)
            + f"link del b{self.number}\n"
        )


class WideWire(Wire):
    """Has room for the 1,023 ports of a bridge, in 10.NUMBER.0.0/16. NUMBER must not be 77."""

    prefix, router = 16, 1024

    def address(self, i: int) -> str:
        return f"10.{self.number}.{i // 50}.{100 + i % 50}"


class Web:
    """The checked application. It answers every request at 127.0.0.1 of each node."""

    ANSWER = b"HTTP/1.0 200 OK\r\nContent-Length: 3\r\n\r\nOK\n"

    def __init__(self) -> None:
        self.selector = selectors.DefaultSelector()
        threading.Thread(target=self._serve, daemon=True).start()

    def serve_at(self, wire: Wire, i: int, port: int = 80) -> socket.socket:
        with wire.within(i):
            listener = socket.create_server(("127.0.0.1", port), backlog=16)
        self.selector.register(listener, selectors.EVENT_READ, listener)
        return listener

    def gone(self, listener: socket.socket) -> None:
        self.selector.unregister(listener)
        listener.close()

    def _serve(self) -> None:
        while True:
            for key, _ in self.selector.select(0.5):
                with contextlib.suppress(OSError):
                    connection, _ = key.data.accept()
                    with connection:
                        connection.settimeout(1)
                        connection.recv(4096)
                        connection.sendall(self.ANSWER)
