"""Headless Chromium, driven by keyboard through the WebDriver protocol."""

import base64
import json
import re
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

TAB, ENTER = "\ue004", "\ue007"
# Longer than a dealing or a stop takes on a busy machine.
DEADLINE_SECONDS = 240
# More than any page has controls before the one that is wanted.
TABS_MAX = 200

# The label or text of the control that has the focus.
FOCUSED = """const it = document.activeElement;
return it === document.body ? '' : (it.labels?.[0] ?? it).innerText.trim().split('\\n')[0]"""


class DriverError(Exception):
    """Chromium refused a command, for example while a page was being replaced."""


def until(what: str, condition: Callable[[], Any], seconds: float = DEADLINE_SECONDS, pause: float = 0.3) -> Any:
    """Waits until the condition returns something true, and returns that."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        try:
            if value := condition():
                return value
        except DriverError:
            pass
        time.sleep(pause)
    raise TimeoutError(f"waited in vain for {what}")


class Chromium:
    """One browser. Unless `switches` say otherwise, it resolves no host name, so it reaches only 127.0.0.1."""

    def __init__(self, downloads: Path, *switches: str, language: str = "en") -> None:
        self.downloads = downloads
        # A mouse would take one click for each link, button and field.
        self.clicks = 0
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        self.driver = subprocess.Popen(["chromedriver", "--port=0"], stdout=subprocess.PIPE, text=True)
        assert self.driver.stdout is not None
        found = (re.search(r"successfully on port (\d+)", line) for line in self.driver.stdout)
        self.base = f"http://127.0.0.1:{next(match for match in found if match)[1]}/session"
        arguments = [
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--hide-scrollbars",
            "--no-proxy-server",
            "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
            *switches,
        ]
        preferences = {"download.default_directory": str(downloads), "intl.accept_languages": language}
        options = {"goog:chromeOptions": {"args": arguments, "prefs": preferences}}
        self.base += "/" + self.call("", {"capabilities": {"alwaysMatch": options}})["sessionId"]

    def close(self) -> None:
        try:
            self.call("", method="DELETE")
        finally:
            self.driver.terminate()

    def call(self, path: str, body: object = None, method: str | None = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        try:
            with self.opener.open(urllib.request.Request(self.base + path, data, method=method)) as response:
                return json.load(response)["value"]
        except urllib.error.HTTPError as error:
            raise DriverError(json.load(error)["value"]["message"]) from None

    def devtools(self, command: str, **parameters: object) -> Any:
        return self.call("/goog/cdp/execute", {"cmd": command, "params": parameters})

    def ask(self, script: str) -> Any:
        return self.call("/execute/sync", {"script": script, "args": []})

    def open(self, url: str) -> None:
        self.call("/url", {"url": url})

    def url(self) -> str:
        return str(self.call("/url"))

    def text(self) -> str:
        return str(self.ask("return document.body.innerText"))

    def keys(self, keys: str) -> None:
        actions = [{"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]
        self.call("/actions", {"actions": [{"type": "key", "id": "keyboard", "actions": actions}]})

    def tab_to(self, label: str) -> None:
        """Presses Tab until the focus is on the control whose label begins so."""
        self.clicks += 1
        for _ in range(TABS_MAX):
            if self.ask(FOCUSED).startswith(label):
                return
            self.keys(TAB)
        raise AssertionError(f"the keyboard does not reach {label!r} on this page:\n{self.text()}")

    def press(self, label: str) -> None:
        self.tab_to(label)
        self.keys(ENTER)

    def go(self, label: str) -> None:
        """Presses a link or a button, and waits for the next page that is not a progress page."""
        self.leave(label)
        self.settle()

    def leave(self, label: str) -> None:
        self.ask("window.isOld = true")
        self.press(label)
        until("the next page", lambda: self.ask("return !window.isOld && document.readyState === 'complete'"))

    def settle(self) -> None:
        is_over = "return document.readyState === 'complete' && !document.querySelector('meta[http-equiv]')"
        until("the end of the job", lambda: self.ask(is_over))

    def fill(self, label: str, value: str) -> None:
        """Types into a field, or chooses its files, one path a line."""
        self.tab_to(label)
        element = next(iter(self.call("/element/active").values()))
        self.call(f"/element/{element}/value", {"text": value})

    def save(self, label: str, name: str) -> Path:
        path = self.downloads / name
        path.unlink(missing_ok=True)
        self.press(label)
        until(f"the download of {name}", path.exists)
        return path

    def expect(self, *texts: str) -> None:
        page = self.text()
        for text in texts:
            assert text in page, f"{text!r} is not on {self.url()}:\n{page[:3000]}"

    def emulate(self, width: int, scheme: str, height: int = 760) -> None:
        self.devtools(
            "Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False
        )
        self.devtools("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def photograph(self, path: Path) -> None:
        path.write_bytes(base64.b64decode(self.devtools("Page.captureScreenshot", optimizeForSpeed=True)["data"]))
