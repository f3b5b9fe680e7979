"""Drives a headless Chromium through its DevTools pipe."""

import itertools
import json
import os
import pathlib
import subprocess
import threading
from concurrent.futures import Future
from typing import Any

from sites import Trouble

FLAGS = """--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking --disable-sync
    --disable-component-update --disable-extensions --disable-background-timer-throttling --no-startup-window
    --disable-renderer-backgrounding --remote-debugging-pipe""".split()
# These would start more processes for each window.
FLAGS += ["--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,InitialWebUI,SpareRendererForSitePerProcess"]
ANSWER_SECONDS_MAX = 120


class Chromium:
    """Runs in the network namespace of the thread that creates it. Any thread may use it."""

    def __init__(self, profile: pathlib.Path, flags: list[str]) -> None:
        sandbox = ["--no-sandbox"] if os.geteuid() == 0 else []
        argv = ["chromium", *FLAGS, *sandbox, f"--user-data-dir={profile}", *flags]
        # Chromium reads commands from descriptor 3 and answers on 4.
        self.process = subprocess.Popen(
            ["sh", "-c", 'exec "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1', "sh", *argv],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        self.numbers = itertools.count(1)
        self.waiting: dict[int, Future[Any]] = {}
        threading.Thread(target=self._read, daemon=True).start()

    def call(self, method: str, session: str | None = None, **params: object) -> Any:
        assert self.process.stdin
        number = next(self.numbers)
        future = self.waiting[number] = Future()
        message = {"id": number, "method": method, "params": params, **({"sessionId": session} if session else {})}
        try:
            self.process.stdin.write(json.dumps(message).encode() + b"\0")
            self.process.stdin.flush()
            answer = future.result(ANSWER_SECONDS_MAX)
        except OSError as error:
            raise Trouble(f"Chromium does not answer {method}") from error
        if "error" in answer:
            raise Trouble(f"Chromium refuses {method}: {answer['error']}")
        return answer["result"]

    def _read(self) -> None:
        assert self.process.stdout
        rest = b""
        while data := os.read(self.process.stdout.fileno(), 65536):
            *messages, rest = (rest + data).split(b"\0")
            for message in map(json.loads, messages):
                if "id" in message:
                    self.waiting.pop(message["id"]).set_result(message)


class Tab:
    """Has its own connections and DNS cache, like a private window. It adds `headers` to each request."""

    def __init__(self, browser: Chromium, headers: dict[str, str]) -> None:
        self.browser = browser
        self.context = browser.call("Target.createBrowserContext")["browserContextId"]
        target = browser.call("Target.createTarget", url="about:blank", browserContextId=self.context)["targetId"]
        self.session = browser.call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
        if headers:
            browser.call("Network.enable", self.session)
            browser.call("Network.setExtraHTTPHeaders", self.session, headers=headers)

    def evaluate(self, script: str) -> Any:
        done = self.browser.call(
            "Runtime.evaluate", self.session, expression=script, awaitPromise=True, returnByValue=True
        )
        return done["result"]["value"]

    def close(self) -> None:
        self.browser.call("Target.disposeBrowserContext", browserContextId=self.context)
