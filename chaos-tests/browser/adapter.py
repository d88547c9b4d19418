"""Follows the guide for software that calls the national adapter. `.ci/trials/adapter` runs it, in namespaces of its own.

Usage: adapter.py WARIFU
"""

import base64
import contextlib
import functools
import http.server
import json
import re
import shutil
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

from chromium import ENTER, Chromium, until

HERE = Path(__file__).resolve().parent
WARIFU = sys.argv[1]
HOST = "hpkicardless-clientadapter-server"
CLINIC = Path("warifu-sandbox/clinic")
PREPARE = [WARIFU, "terminal", "prepare-adapter", "--config", str(CLINIC / "agent.toml")]
# The sandbox lists the first origin.
OWN_PORT, OTHER_PORT = 18753, 18754


def run(*words: str | Path, code: int = 0) -> str:
    done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    assert done.returncode == code, done
    return done.stdout + done.stderr


@contextlib.contextmanager
def sandbox() -> Iterator[None]:
    with subprocess.Popen([WARIFU, "sandbox"], stdout=subprocess.PIPE, text=True) as process:
        try:
            assert any("The sandbox is ready" in line for line in process.stdout or []), "the sandbox has not started"
            yield
        finally:
            process.terminate()


def machine() -> list[bytes]:
    return [Path(file).read_bytes() for file in ["/etc/hosts", "/etc/ssl/certs/ca-certificates.crt"]]


def prepare() -> None:
    settings = CLINIC / "agent.toml"
    with_pin_page = re.sub(r"trial_pin_file = .*\n", "", settings.read_text())
    settings.write_text(with_pin_page + '\n[adapter]\nholders = { main = "dr-1" }\n')
    before = machine()
    assert "/etc/hosts" in run(*PREPARE, code=1) and machine() == before, "it changes nothing unasked"
    Path("/etc/hosts").write_bytes(before[0] + f"192.0.2.7 {HOST}\n".encode())
    assert "another address" in run(*PREPARE, "--yes", code=1) and not (CLINIC / "adapter.key").exists()
    Path("/etc/hosts").write_bytes(before[0])
    run(*PREPARE, "--yes")
    print(run(*PREPARE, "--yes"))
    assert Path("/etc/hosts").read_text().count(HOST) == 1
    # Chromium on Linux has its own list of CAs.
    Path(".pki/nssdb").mkdir(parents=True)
    run("certutil", "-d", "sql:.pki/nssdb", "-N", "--empty-password")
    run("certutil", "-d", "sql:.pki/nssdb", "-A", "-t", "C,,", "-n", "adapter", "-i", CLINIC / "adapter-ca.pem")


def serve_pages() -> None:
    Path("pages").mkdir()
    shutil.copy(HERE / "adapter.html", "pages/index.html")
    shutil.copy(CLINIC / "prescription.csv", "pages")
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory="pages")
    for port in OWN_PORT, OTHER_PORT:
        server = http.server.ThreadingHTTPServer(("127.0.0.1", port), handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()


def press_sign(browser: Chromium, port: int) -> str:
    browser.open(f"http://127.0.0.1:{port}/")
    browser.press("Sign")
    return str(until("the page's result", lambda: browser.ask("return document.getElementById('result').value")))


def log_in(browser: Chromium) -> None:
    page = browser.call("/window")
    opened = until("the login's window", lambda: set(browser.call("/window/handles")) - {page})
    browser.call("/window", {"handle": opened.pop()})
    until("the PIN page", lambda: browser.ask("return document.activeElement.name === 'pin'"))
    browser.keys((CLINIC / "dr-1/pin").read_text().strip() + ENTER)
    until("the login", lambda: "logged in" in browser.text().lower() or browser.url().endswith("/?lang=en"))
    browser.call("/window", {"handle": page})


def sign_in_browser() -> None:
    bearer = "Authorization: Bearer " + (CLINIC / "ehr.token").read_text()
    run("curl", "-fsS", "--noproxy", "*", "-X", "DELETE", "-H", bearer, "http://127.0.0.1:18750/v1/sessions/dr-1")
    # curl finds the name and the CA where the command has put them.
    answer = json.loads(run("curl", "-sS", "--noproxy", "*", f"https://{HOST}:3000/token?secondarycert-id=main"))
    assert answer["result"] is False, answer
    rules = f"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE {HOST}"
    with contextlib.closing(Chromium(Path.cwd(), rules)) as browser:
        assert press_sign(browser, OWN_PORT) == "login"
        log_in(browser)
        signed = press_sign(browser, OWN_PORT)
        assert press_sign(browser, OWN_PORT) == signed, "a second click gives the same document"
        assert press_sign(browser, OTHER_PORT) == "no answer"
    Path("signed.xml").write_bytes(base64.b64decode(signed))
    verdict = run("java", HERE.parents[1] / "coordinator/cli/tests/jdk/VerifyXmlSignature.java", "signed.xml")
    assert "signed.xml valid 1" in verdict, verdict


def main() -> None:
    # The first start writes the settings.
    with sandbox():
        before = machine()
    prepare()
    with sandbox():
        serve_pages()
        sign_in_browser()
    run(*PREPARE, "--undo", "--yes")
    assert machine()[0] == before[0] and not list(CLINIC.glob("adapter*"))
    assert not Path("/usr/local/share/ca-certificates/warifu-adapter.crt").exists()
    print("passed: the JDK accepts the page's prescription, and a page of another origin gets no answer")


if __name__ == "__main__":
    main()
