"""Runs picored nodes on 127.0.0.0/8, and the fake members of tests/bounds/crowd, for rss and scale."""

import http.server
import json
import os
import pathlib
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from typing import IO, Any

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
PROFILE = os.environ.get("PROFILE") or "lan"
PORT = 7946
CROWD_PORT = 7956
KEY = "cGljb3JlZCBtZWFzdXJlcyBpdHMgb3duIG1lbW9yeSE="  # tests/bounds/crowd has it, too
# Seconds to wait before measuring, so that the gossip about the start has died down.
REST = 10


def address(i: int) -> str:
    return f"127.0.77.{i + 1}"


class Web(http.server.BaseHTTPRequestHandler):
    """The application that is checked."""

    healthy = True

    def do_GET(self) -> None:
        self.send_response(200 if Web.healthy else 503)
        self.end_headers()
        self.wfile.write(b"OK\n")

    def log_message(self, *_: object) -> None:
        pass


class Daemon:
    def __init__(self, program: str, folder: pathlib.Path, i: int, web_port: int, **extra: object) -> None:
        self.program, self.folder = program, folder / f"n{i}"
        self.folder.mkdir()
        handler = self.folder / "handler"
        handler.write_text(f"#!/bin/sh\necho run >{self.folder}/runs\n")
        handler.chmod(0o755)
        config: dict[str, object] = {
            "node": f"n{i}",
            "bind": f"{address(i)}:{PORT}",
            "advertise": f"{address(i)}:{PORT}",
            "keys": [KEY],
            "profile": PROFILE,
            "apps": {"web": {"checks": [{"http": f"http://127.0.0.1:{web_port}/"}]}},
            "handlers": {"dns": {"mode": "sync", "run": [str(handler)]}},
            "state": f"{self.folder}/state.json",
            "control": f"{self.folder}/picored.sock",
            "log": {"level": "info", "file": f"{self.folder}/log"},
            **extra,
        }
        self.config = self.folder / "picored.json"
        self.config.write_text(json.dumps(config))
        self.config.chmod(0o600)
        self.process = subprocess.Popen([program, "-c", self.config, "run"], stdin=subprocess.DEVNULL)
        self.pid = self.process.pid

    def ask(self, *words: str) -> dict[str, Any]:
        argv = [self.program, "-c", str(self.config), *words, "--json"]
        done = subprocess.run(argv, capture_output=True, text=True)
        try:
            return dict(json.loads(done.stdout))
        except ValueError:
            return {}

    def members(self) -> int:
        return [member["state"] for member in self.ask("members").get("members", [])].count("alive")

    def has_run(self) -> bool:
        return (self.folder / "runs").exists()

    def status(self, field: str) -> int:
        lines = pathlib.Path(f"/proc/{self.pid}/status").read_text().splitlines()
        return next(int(line.split()[1]) for line in lines if line.startswith(field + ":"))

    def resident(self) -> int:
        return self.status("VmRSS")

    def own(self) -> int:
        return self.status("RssAnon")

    def cpu_ms(self) -> float:
        return int(pathlib.Path(f"/proc/{self.pid}/schedstat").read_text().split()[0]) / 1e6

    def stop(self) -> None:
        self.process.send_signal(signal.SIGTERM)
        try:
            self.process.wait(10)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()


def wait_for(what: str, condition: Callable[[], bool], seconds: float = 90) -> None:
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            sys.exit(f"not within {seconds} s: {what}")
        time.sleep(0.2)


def crowd_program() -> str:
    done = subprocess.run(
        ["cargo", "build", "--locked", "--test", "crowd", "--message-format=json"],
        cwd=ROOT,
        stdout=subprocess.PIPE,
        text=True,
        check=True,
    )
    found = [json.loads(line) for line in done.stdout.splitlines() if line.startswith("{")]
    return next(str(m["executable"]) for m in found if m.get("executable") and m["target"]["name"] == "crowd")


def crowd(program: str, count: int, rate: int, stdout: int | IO[str]) -> subprocess.Popen[str]:
    """Starts `count` members, `rate` times as busy as real ones. They print the duration of each push/pull."""
    argv = [program, f"{address(0)}:{PORT}", str(CROWD_PORT), str(count), str(rate)]
    return subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=stdout, text=True)
