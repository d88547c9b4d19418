"""A doctor's day at a hospital with a gateway, and schemathesis against its API. `.ci/trials/gateway` runs it.

Usage: hospital.py WARIFU OUT
"""

import base64
import contextlib
import json
import re
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import tomllib
from http.client import HTTPSConnection
from pathlib import Path
from typing import Any, NamedTuple

import descriptions
from album import Album
from chromium import Chromium, until

DOCTOR, FACILITY = "trial-doctor", "1310000001"
WIDTH = 400
LOGINS_MAX = 3

AGENT = """listen = "127.0.0.1:{port}"
genesis = "{genesis}"
cards = ["card.json"]

[[gateways]]
url = "{url}"
ca = "../hospital/ca.pem"
facilities = ["{facility}"]
label = "見本病院"
"""

CERTIFICATES = """new() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 2 "$@"; }
new -subj /CN=hospital -addext keyUsage=keyCertSign -keyout ca.key -out ca.pem
new -subj /CN=gateway -addext subjectAltName=DNS:localhost -addext basicConstraints=CA:FALSE \\
    -CA ca.pem -CAkey ca.key -keyout https.key -out https.pem
"""


class Words(NamedTuple):
    """A browser's language, and what the pages say in it."""

    language: str
    pin: str
    log_in: str
    pin_wrong: str
    log_out: str
    logged_out: str


ENGLISH = Words("en", "Card PIN", "Log in", "The PIN is wrong", "Log out", "You are logged out")
JAPANESE = Words("ja", "カードの暗証番号", "ログイン", "暗証番号が違います", "ログアウト", "ログアウトしました")


def free_ports(count: int) -> list[int]:
    with contextlib.ExitStack() as stack:
        servers = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [server.getsockname()[1] for server in servers]


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def start_quickstart(warifu: str, directory: Path, stack: contextlib.ExitStack) -> str:
    """Runs the quickstart until `stack` closes, and returns what it printed."""
    command = [warifu, "quickstart", "--keep", "--nodes", "3", "--dir", str(directory)]
    # Linux shares the processors among sessions, so on a busy machine Chromium cannot starve the nodes.
    process = subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, start_new_session=True
    )
    stack.enter_context(process)
    stack.callback(process.send_signal, signal.SIGINT)
    printed = ""
    for line in process.stdout or []:
        printed += line
        if line.startswith("Work as an officer"):
            return printed
    raise AssertionError(f"the quickstart ended:\n{printed}")


class Hospital:
    """A second gateway beside the quickstart's, an EHR, and rooms that each have an agent and a browser.

    The EHR, the gateway and the agent have different host names, so the browser treats their cookies as it does in use.
    All rooms' agents have the same port, so only one room is on at a time.
    """

    def __init__(
        self, warifu: str, cluster: Path, printed: str, work: Path, out: Path, stack: contextlib.ExitStack
    ) -> None:
        self.warifu, self.cluster, self.printed = warifu, cluster, printed
        self.work, self.out, self.stack, self.server, self.words = work, out, stack, work / "hospital", ENGLISH
        self.pin = (cluster / "doctor/pin").read_text().strip()
        self.card = Path(shutil.copy(cluster / "doctor/card.json", work))
        self.port, metrics, self.agent_port, self.ehr_port = free_ports(4)
        self.url, self.ehr = f"https://localhost:{self.port}", f"http://ehr.test:{self.ehr_port}"

        # The quickstart's settings, with other addresses, state and keys.
        first = cluster / "gateway"
        self.server.mkdir()
        subprocess.run(["sh", "-ec", CERTIFICATES], cwd=self.server, check=True, capture_output=True)
        text = (first / "gateway.toml").read_text()
        settings = tomllib.loads(text)
        self.first_gateway, self.first_ehr = settings["url"], settings["applications"][0]["origins"][0]
        for old, new in [
            (self.first_gateway, self.url),
            (settings["https"]["listen"], f"127.0.0.1:{self.port}"),
            (settings["metrics"], f"127.0.0.1:{metrics}"),
            (self.first_ehr, self.ehr),
            (f"agent_port = {settings['agent_port']}", f"agent_port = {self.agent_port}"),
            (settings["state"], "state"),
            (str(first / "https."), "https."),
            (str(first / "terminal.key"), str(cluster / "doctor/terminal.key")),
        ]:
            assert old in text, f"{old} is not in:\n{text}"
            text = text.replace(old, new)
        (self.server / "gateway.toml").write_text(text)
        self.gateway = self.start_gateway()
        for file in [self.server / "state/tokens/ehr.token", first / "cloud_ehr.py", first / "prescription.csv"]:
            shutil.copy(file, self.server)
        self.start("ehr", self.server, self.ehr_port, sys.executable, "cloud_ehr.py", self.url, self.ehr, DOCTOR)

    def start(self, name: str, directory: Path, port: int, *command: str) -> "subprocess.Popen[bytes]":
        """Starts a server, and waits until it listens."""
        log = self.out / f"{name}.log"
        with log.open("ab") as output:
            process = self.stack.enter_context(subprocess.Popen(command, cwd=directory, stdout=output, stderr=output))
        self.stack.callback(process.kill)
        until(f"port {port}", lambda: listens(port) or process.poll() is not None)
        assert process.poll() is None, log.read_text()
        return process

    def start_gateway(self) -> "subprocess.Popen[bytes]":
        command = [self.warifu, "gateway", "serve", "--config", "gateway.toml"]
        return self.start("gateway", self.server, self.port, *command)

    def open_browser(self, stack: contextlib.ExitStack, trusts_gateway: bool = True) -> Chromium:
        switches = [
            "--host-resolver-rules=MAP ehr.test 127.0.0.1, MAP localhost 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
            # Chromium restricts what sites on the internet may ask of this machine.
            f"--ip-address-space-overrides=127.0.0.1:{self.port}=public,127.0.0.1:{self.ehr_port}=public",
        ]
        browser = stack.enter_context(contextlib.closing(Chromium(self.work, *switches, language=self.words.language)))
        if trusts_gateway:
            browser.devtools("Security.setIgnoreCertificateErrors", ignore=True)
        browser.emulate(WIDTH, "light", 300)
        return browser

    def switch_on(self, name: str, stack: contextlib.ExitStack) -> Chromium:
        """Starts a room's agent and its browser, until `stack` closes. All rooms have the same settings."""
        room, genesis = self.work / name, self.cluster / "genesis.toml"
        room.mkdir(exist_ok=True)
        settings = AGENT.format(port=self.agent_port, genesis=genesis, url=self.url, facility=FACILITY)
        (room / "agent.toml").write_text(settings)
        agent = self.start(name, room, self.agent_port, self.warifu, "terminal", "serve", "--config", "agent.toml")
        stack.callback(agent.wait)
        stack.callback(agent.kill)
        return self.open_browser(stack)

    def put_card(self, place: str) -> None:
        """Moves the doctor's one card to a room's reader, or with "." into her pocket."""
        self.card = self.card.rename(self.work / place / "card.json")

    def sign_at_server(self, document_id: str) -> Any:
        csv = base64.b64encode((self.server / "prescription.csv").read_bytes()).decode()
        tls = ssl.create_default_context(cafile=self.server / "ca.pem")
        headers = {"Authorization": "Bearer " + (self.server / "ehr.token").read_text()}
        with contextlib.closing(HTTPSConnection("localhost", self.port, context=tls)) as gateway:
            gateway.request("POST", "/v1/sign", json.dumps({"holder": DOCTOR, "id": document_id, "csv": csv}), headers)
            return json.load(gateway.getresponse())

    def verify(self, document: Path) -> None:
        assert "rsa-sha256" in document.read_text()
        command = [self.warifu, "verify", str(document), "--trust", str(self.cluster / "signed/trial-hpki-ca.pem")]
        command += ["--crl", str(self.cluster / "signed/trial-hpki-ca.crl"), "--policy", "1.2.392.100495.1.5.1.1.0.1"]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)

    def picture(self, name: str) -> Path:
        return self.out / f"{name}-{self.words.language}.png"

    def photograph(self, browser: Chromium, name: str, width: int = WIDTH, scheme: str = "light") -> None:
        """Photographs a page of the agent or the gateway without loading it again, and fails on a flaw."""
        assert browser.ask("return document.documentElement.lang") == self.words.language, browser.text()
        album = Album(browser, self.out)
        browser.emulate(width, scheme, 200)
        album.take(self.picture(name), width, scheme)
        browser.emulate(WIDTH, "light", 300)
        assert not album.flaws, album.flaws

    def type_pin(self, browser: Chromium, pin: str, button: str) -> None:
        until("the focus in the PIN field", lambda: browser.ask("return document.activeElement.id === 'pin'"))
        browser.fill(self.words.pin, pin)
        browser.go(button)

    def log_in_and_sign(self, browser: Chromium, document: str, directory: Path) -> None:
        """Types the PIN, returns to the document's page, and signs. A busy cluster may need another login."""
        for _ in range(LOGINS_MAX):
            self.type_pin(browser, self.pin, self.words.log_in)
            if "outcome-unknown" in browser.text():
                print("the cluster did not confirm the login in time", flush=True)
                browser.go("Go back" if self.words == ENGLISH else "戻る")
            assert browser.url() == document, browser.text()
            browser.go("Sign")
            if browser.url() == document:
                break
        self.expect_signed(browser, directory)

    def expect_signed(self, browser: Chromium, directory: Path) -> None:
        """Verifies the document that the EHR's server has saved."""
        signed = re.search(r"TRIAL Ishi signed (\w+\.xml)", browser.text())
        assert signed, browser.text()
        self.verify(directory / signed[1])

    def expect_refusal(self, browser: Chromium, code: str, name: str) -> None:
        browser.expect(code)
        assert not browser.ask("return document.querySelector('#pin')"), "a refusal asks for the PIN"
        self.photograph(browser, name)

    def follow_the_quickstart(self) -> None:
        """The example runs as the quickstart says. The doctor accepts the trial certificate, logs in and signs."""
        command = re.findall(r"\((cd \S+ && )(python3 .*)\)", self.printed)[0]
        self.start("example", self.work, int(self.first_ehr.split(":")[-1]), "sh", "-c", "exec ".join(command))
        with contextlib.ExitStack() as stack:
            browser = self.open_browser(stack, trusts_gateway=False)
            browser.emulate(900, "light")
            browser.open(self.first_ehr)
            document = browser.ask("return document.forms[0].action")
            browser.leave("Sign")
            browser.press("Advanced")
            browser.go("Proceed to")
            self.log_in_and_sign(browser, document, self.cluster / "gateway")

    def log_in_in_room_1(self) -> None:
        """The hospital's gateway is a second one, so it asks for her PIN again. She mistypes it once, then signs."""
        with contextlib.ExitStack() as stack:
            browser = self.switch_on("room-1", stack)
            browser.open(self.ehr)
            browser.photograph(self.picture("01-ehr"))
            document = browser.ask("return document.forms[0].action")
            self.put_card("room-1")
            browser.go("Sign")
            assert browser.url().startswith(f"http://127.0.0.1:{self.agent_port}/"), browser.url()
            browser.expect("TRIAL Ishi", "見本病院", FACILITY, self.url)
            self.photograph(browser, "02-pin")
            self.photograph(browser, "03-pin-wide", 720, "dark")
            for switch in ["日本語", "English"] if self.words == ENGLISH else ["English", "日本語"]:
                browser.go(switch)
            self.type_pin(browser, f"{(int(self.pin) + 1) % 10_000:04}", self.words.log_in)
            browser.expect(self.words.pin_wrong)
            self.photograph(browser, "04-pin-wrong")
            self.log_in_and_sign(browser, document, self.server)
            browser.photograph(self.picture("05-signed-in-room-1"))
            self.put_card(".")

    def sign_while_the_room_is_off(self) -> None:
        """The server signs while no agent runs. A killed gateway keeps the session and the answer."""
        assert not listens(self.agent_port)
        answer = self.sign_at_server("room-is-off")
        (self.server / "room-is-off.xml").write_bytes(base64.b64decode(answer["xml"]))
        self.verify(self.server / "room-is-off.xml")
        self.gateway.kill()
        self.gateway.wait()
        self.gateway = self.start_gateway()
        again = self.sign_at_server("room-is-off")
        assert (again["xml"], again["signing_time"]) == (answer["xml"], answer["signing_time"])

    def go_on_and_log_out_in_room_2(self) -> None:
        """She signs in another room without card or PIN. Then her card ends the session there."""
        with contextlib.ExitStack() as stack:
            browser = self.switch_on("room-2", stack)
            browser.open(self.ehr)
            browser.go("Sign")
            self.expect_signed(browser, self.server)
            browser.photograph(self.picture("06-signed-in-room-2"))
            self.put_card("room-2")
            browser.open(f"http://127.0.0.1:{self.agent_port}/")
            self.photograph(browser, "07-agent")
            browser.go("Log out" if self.words == ENGLISH else "カードでログアウト")
            self.photograph(browser, "08-logout")
            self.type_pin(browser, self.pin, self.words.log_out)
            browser.expect(self.words.logged_out)
            self.photograph(browser, "09-logged-out")
        assert self.sign_at_server("after-logout")["code"] == "login-needed"

    def refuse_other_logins(self) -> None:
        """A pasted link, another site's link, another browser, no card and a colleague's card get no PIN field."""
        with contextlib.ExitStack() as stack:
            browser = self.switch_on("room-3", stack)
            self.put_card("room-3")
            browser.open(self.sign_at_server("pasted")["login_url"])
            self.expect_refusal(browser, "browser-refused", "10-pasted-link")
            browser.open(f"http://127.0.0.1:{self.ehr_port}/")
            browser.ask(f"document.body.innerHTML = '<a href=\"{self.sign_at_server('linked')['login_url']}\">Go</a>'")
            browser.go("Go")
            self.expect_refusal(browser, "browser-refused", "11-link-on-another-site")
            browser.open(self.ehr)
            browser.go("Sign")
            browser.expect(self.words.pin)
            other = self.open_browser(stack)
            other.open(browser.url())
            self.expect_refusal(other, "browser-refused", "12-another-browser")
            self.put_card(".")
            browser.open(self.ehr)
            browser.go("Sign")
            self.expect_refusal(browser, "card-absent", "13-no-card")
            shutil.copy(self.cluster / "pharmacist/card.json", self.work / "room-3")
            browser.go("Try again" if self.words == ENGLISH else "もう一度試す")
            self.expect_refusal(browser, "card-refused", "14-another-card")
        assert self.sign_at_server("after-refusals")["code"] == "login-needed"

    def use_the_descriptions(self) -> None:
        """Schemathesis finds nothing in the quickstart's agent and gateway."""
        agent = re.findall(r"the agent +(http://[\d.:]+)", self.printed)[0]
        # She is still logged in at the first gateway, so changing back costs no PIN.
        for name, url, holder in [("agent", agent, "dr-1"), ("gateway", self.first_gateway, DOCTOR)]:
            server = descriptions.Server(url, self.cluster / "gateway/ca.pem", holder, self.cluster / name)
            server.run_schemathesis()


def main(warifu: str, out: Path) -> None:
    with tempfile.TemporaryDirectory() as work, contextlib.ExitStack() as stack:
        cluster = Path(work) / "cluster"
        hospital = Hospital(warifu, cluster, start_quickstart(warifu, cluster, stack), Path(work), out, stack)
        day = [
            hospital.log_in_in_room_1,
            hospital.sign_while_the_room_is_off,
            hospital.go_on_and_log_out_in_room_2,
            hospital.refuse_other_logins,
        ]
        for words, steps in [
            (ENGLISH, [hospital.follow_the_quickstart, *day, hospital.use_the_descriptions]),
            (JAPANESE, day),
        ]:
            hospital.words = words
            for step in steps:
                print(f"{words.language}: {step.__doc__}", flush=True)
                step()
    print(f"passed; the screenshots and logs are in {out}")


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]).resolve())
