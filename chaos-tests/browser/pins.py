"""An impatient doctor at every PIN form, with a slow card whose tries are counted. `.ci/trials/pins` runs it.

Usage: pins.py WARIFU OUT
"""

import contextlib
import fcntl
import json
import re
import shutil
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

from chromium import Chromium, until
from hospital import JAPANESE, Hospital, free_ports, start_quickstart

# An agent waits 10 s for a trial card.
CARD_SECONDS = 3
TRIES = 3
WRONG, REPEATED, HELD_BACK = "暗証番号が違います", "最初の送信の結果", "今回の入力はカードに送っていません"
APPLICANT = "見本 一郎"

# WebDriver waits while a page loads, so the page itself does what the doctor does meanwhile.
CLICK = "document.querySelector('form[method=post] button').click()"
DOUBLE_CLICK = f"setTimeout(() => {CLICK}, 400); {CLICK}"
CLICK_AND_RELOAD = f"setTimeout(() => location.reload(), 1000); {CLICK}"


class Form(NamedTuple):
    """A form, and the secret in it that the doctor mistypes."""

    name: str
    open: Callable[[], None]
    card: Path
    right: dict[str, str]
    wrong: dict[str, str]


class Doctor:
    """Each habit sends one wrong PIN, which must cost exactly one try."""

    def __init__(self, hospital: Hospital, browser: Chromium) -> None:
        self.hospital = hospital
        self.browser = browser

    def enter(self, fields: dict[str, str]) -> None:
        for name, value in fields.items():
            self.browser.ask(f"document.getElementsByName('{name}')[0].value = {json.dumps(value)}")
        self.browser.ask("window.isOld = true")

    def wait_for_page(self) -> None:
        is_new = "return !window.isOld && document.readyState === 'complete'"
        until("the next page", lambda: self.browser.ask(is_new))

    def send(self, fields: dict[str, str], script: str = CLICK) -> None:
        self.enter(fields)
        self.browser.ask(f"setTimeout(() => {{ {script} }})")
        self.wait_for_page()

    def reload(self) -> None:
        self.browser.call("/refresh", {})

    def expect_tries(self, form: Form, tries: int) -> None:
        assert tries_of(form.card) == tries, f"the card has {tries_of(form.card)} tries:\n{self.browser.text()}"
        self.browser.expect(f"残りの入力回数：{tries} 回")

    def clicks_twice(self, form: Form) -> None:
        with slow(form.card):
            self.send(form.wrong, DOUBLE_CLICK)
        self.browser.expect(WRONG, REPEATED)
        self.hospital.photograph(self.browser, form.name)

    def reloads(self, form: Form) -> None:
        self.send(form.wrong)
        for _ in range(TRIES):
            self.reload()
            self.browser.expect(WRONG, REPEATED)

    def goes_back(self, form: Form) -> None:
        self.send(form.wrong)
        for direction in ["/back", "/forward"]:
            self.browser.call(direction, {})
            # Chromium asks for a reload before it sends a form again.
            self.reload()
            self.expect_tries(form, TRIES - 1)
        self.browser.expect(WRONG)

    def reloads_while_the_card_works(self, form: Form) -> None:
        with slow(form.card):
            self.send(form.wrong, CLICK_AND_RELOAD)
        until("the card's answer", lambda: tries_of(form.card) < TRIES)
        if f"{TRIES - 1} 回" not in self.browser.text():
            self.send(form.wrong)
            self.browser.expect(HELD_BACK)

    def sends_two_tabs(self, form: Form) -> None:
        browser = self.browser
        first = browser.call("/window")
        address = browser.url()
        self.enter(form.wrong)
        browser.ask(f"(window.tabs = new BroadcastChannel('tabs')).onmessage = () => {CLICK}")
        browser.call("/window", {"handle": browser.call("/window/new", {})["handle"]})
        if address.endswith("/apply"):
            form.open()
        else:
            browser.open(address)
        with slow(form.card):
            self.send(form.wrong, f"new BroadcastChannel('tabs').postMessage(''); {CLICK}")
        self.expect_tries(form, TRIES - 1)
        both = browser.text()
        browser.call("/window", method="DELETE")
        browser.call("/window", {"handle": first})
        self.wait_for_page()
        both += browser.text()
        assert WRONG in both and HELD_BACK in both, both

    def mistypes(self, form: Form) -> None:
        fresh = form.card.read_bytes()
        for habit in [
            self.clicks_twice,
            self.reloads,
            self.goes_back,
            self.reloads_while_the_card_works,
            self.sends_two_tabs,
        ]:
            form.open()
            self.expect_tries(form, TRIES)
            habit(form)
            self.expect_tries(form, TRIES - 1)
            print(f"{form.name}: {habit.__name__}: {TRIES - tries_of(form.card)} try used", flush=True)
            form.card.write_bytes(fresh)

    def uses(self, form: Form, success: str) -> None:
        """After all her mistakes she types the right PIN, and a double click does not lose the result."""
        self.mistypes(form)
        form.open()
        with slow(form.card):
            self.send(form.right, DOUBLE_CLICK)
        # A login leads on at once, and an application's page refreshes for ever.
        if "login" in form.name:
            until("the page after the login", lambda: success in self.browser.text())
        self.browser.expect(success)
        assert tries_of(form.card) == TRIES
        print(f"{form.name}: a double click with the right PIN succeeds", flush=True)

    def pin_form(self, name: str, open_form: Callable[[], None], card: Path) -> Form:
        pin = self.hospital.pin
        return Form(name, open_form, card, {"pin": pin}, {"pin": f"{(int(pin) + 1) % 10_000:04}"})

    def hands_over(self, name: str, agent: str, card: Path) -> None:
        self.uses(self.pin_form(name, lambda: self.browser.open(f"{agent}/handover"), card), "一度しか表示されません")
        self.reload()
        self.browser.expect("再表示することはできません")

    def works_at_a_gateway(self) -> None:
        def begin_login() -> None:
            self.browser.open(self.hospital.ehr)
            self.browser.go("Sign")

        card = self.hospital.card
        agent = f"http://127.0.0.1:{self.hospital.agent_port}"
        self.uses(self.pin_form("gateway-login", begin_login, card), "Sign")
        self.hands_over("gateway-handover", agent, card)
        logout = self.pin_form("gateway-logout", lambda: self.browser.open(f"{agent}/gateway/logout"), card)
        self.uses(logout, JAPANESE.logged_out)

    def works_at_a_terminal(self, agent: str, card: Path) -> None:
        shutil.copy(self.hospital.card, card)
        self.uses(self.pin_form("login", lambda: self.browser.open(f"{agent}/login"), card), "ログイン中")
        self.hands_over("handover", agent, card)

    def applies(self, agent: str, card: Path) -> None:
        def review() -> None:
            self.browser.open(f"{agent}/apply")
            names = {"name": APPLICANT, "latin_name": "Ichiro Mihon"}
            self.send(names | {"licence": "physician", "number": "100001", "registered": "H22.4.20"})

        password = {"password": equip_applicant(self.hospital, card)}
        review()
        self.browser.go("修正する")
        self.hospital.photograph(self.browser, "application-facts")
        self.browser.go("内容を確認する")
        self.browser.expect(APPLICANT, "2010-04-20", "住所")
        form = self.pin_form("application-pin", review, card)
        right = form.right | password
        self.mistypes(form._replace(wrong=form.wrong | password))
        wrong = right | {"password": "WRONG123"}
        self.uses(Form("application-password", review, card.with_suffix(".signature.json"), right, wrong), "受付済み")
        (receipt,) = re.findall(r"\d{4}-\d{4}-\d{5}", self.browser.text())
        self.hospital.photograph(self.browser, "application-received")
        self.browser.call("/back", {})
        self.reload()
        self.browser.expect(receipt)


def tries_of(card: Path) -> int:
    return int(json.loads(card.read_text())["tries_left"])


@contextlib.contextmanager
def slow(card: Path) -> Iterator[None]:
    """Delays a trial card's answer to a PIN, by holding its lock."""
    with card.with_name(f".{card.name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        release = threading.Timer(CARD_SECONDS, lock.close)
        release.start()
        yield
        release.join()


def start_terminal(hospital: Hospital, card: Path) -> str:
    """Starts an agent like the quickstart's, which takes any card and has no PIN file. Returns its URL."""
    (port,) = free_ports(1)
    settings = (hospital.cluster / "agent/agent.toml").read_text().split("\n[[")[0]
    settings = re.sub(r"(?m)^(listen|state|cards) = .*", "", settings)
    own = f'listen = "127.0.0.1:{port}"\nstate = "state"\ncards = ["{card}"]\nholders_by_card = true\n'
    card.parent.mkdir()
    card.with_name("agent.toml").write_text(own + settings)
    hospital.start("terminal", card.parent, port, hospital.warifu, "terminal", "serve", "--config", "agent.toml")
    return f"http://127.0.0.1:{port}"


def equip_applicant(hospital: Hospital, card: Path) -> str:
    """Replaces the card with that of a newly licensed physician, and returns its signature password."""

    def run(*arguments: str) -> None:
        subprocess.run([hospital.warifu, "card", *arguments], cwd=hospital.cluster, check=True, capture_output=True)

    card.unlink()
    run("new-trial", f"--out={card}", "--kind=mnc", "--trial-ca=trial-jpki", "--pin-file=doctor/pin")
    owner = [f"--name={APPLICANT}", "--born=1980-05-05", "--address=東京都試験区1番"]
    files = ["--trial-ca=registrar/trial-jpki-signature", "--password-file=dentist/password"]
    run("add-signature", str(card), *owner, *files)
    with (hospital.cluster / "registrar/licences.csv").open("a") as register:
        register.write(f"医師,100001,{APPLICANT},1980/5/5,2010/4/20,有効\n")
    return (hospital.cluster / "dentist/password").read_text().strip()


def main(warifu: str, out: Path) -> None:
    with tempfile.TemporaryDirectory() as work, contextlib.ExitStack() as stack:
        cluster = Path(work) / "cluster"
        hospital = Hospital(warifu, cluster, start_quickstart(warifu, cluster, stack), Path(work), out, stack)
        hospital.words = JAPANESE
        doctor = Doctor(hospital, hospital.switch_on("room", stack))
        hospital.put_card("room")
        doctor.works_at_a_gateway()
        card = Path(work) / "terminal/card.json"
        agent = start_terminal(hospital, card)
        doctor.works_at_a_terminal(agent, card)
        doctor.applies(agent, card)
    print(f"passed; the screenshots and logs are in {out}")


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]).resolve())
