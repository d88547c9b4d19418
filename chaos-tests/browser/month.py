"""The main steps of a registration authority's month, in the officers' consoles. `.ci/trials/browser` runs it.

Usage: month.py WARIFU OUT
"""

import contextlib
import json
import re
import sys
import tempfile
from pathlib import Path

from chromium import until
from week import Week, step

APPROVE = "Approve the ticked rows"


class Month(Week):
    def apply(self, card: str, name: str, latin_name: str, number: int, *more: object) -> str:
        """Enters a physician in the register, and applies with her card, which may be new."""
        registrar, file = self.cluster / "registrar", self.work / f"{card}.json"
        pin, password = self.work / "pin", self.work / "password"
        for path, secret in [(pin, "1234"), (password, "SIGN1234")]:
            path.touch(0o600)
            path.write_text(secret)
        if not file.exists():
            issuer = ["--kind", "mnc", "--trial-ca", self.cluster / "trial-jpki"]
            self.run("card", "new-trial", *issuer, "--pin-file", pin, "--out", file)
            person = ["--name", name, "--born", "1985-04-12", "--address", "試験市1番", "--password-file", password]
            self.run("card", "add-signature", file, "--trial-ca", registrar / "trial-jpki-signature", *person)
        self.register(number, name, "valid")
        stated = ["--name", name, "--latin-name", latin_name, "--licence", "physician", "--number", str(number)]
        stated += ["--registered", "2010-04-20", "--genesis", str(self.cluster / "genesis.toml")]
        held = ["--card", file, "--pin-file", pin, "--password-file", password]
        return str(json.loads(self.run("apply", *stated, *held, *more, *self.connection, "--json"))["id"])

    def register(self, number: int, name: str, status: str) -> None:
        file = next((self.cluster / "registrar").glob("*.csv"))
        others = re.sub(f"physician,{number},.*\n", "", file.read_text())
        file.write_text(f"{others}physician,{number},{name},1985-04-12,2010-04-20,{status}\n")

    def read(self, officer: str, application: str) -> str:
        self.browser.open(f"{self.consoles[officer]}/applications/{application}")
        return self.browser.text()

    def await_choice(self, officer: str) -> None:
        def has_row() -> bool:
            self.sit(officer)
            return APPROVE in self.browser.text()

        until(f"a row for {officer}", has_row, pause=3)

    def go_on(self, *officers: str) -> None:
        for officer in officers:
            self.await_choice(officer)
            self.tick()
            self.browser.go(APPROVE)
            self.sign("Sign")

    def accept_and_refuse(self) -> None:
        browser = self.browser
        first = self.apply("a", "佐藤 花子", "Hanako Sato", 1, "--kana", "さとう はなこ")
        impostor = self.apply("b", "田中 一郎", "Ichiro Tanaka", 2)
        self.apply("c", "山本 二郎", "Jiro Yamamoto", 3)
        self.sit("security-1", APPROVE)
        self.register(3, "山本 二郎", "withdrawn")
        self.sign("Sign")
        browser.expect("left out", "山本 二郎")
        self.album.add("left-out")
        self.go_on("security-2")
        for application in (first, impostor):
            self.wait_for(application, "waiting for installation")
        self.go_on("operator-1")

        self.read("security-1", impostor)
        browser.fill("Reason for refusing", "なりすましの疑い")
        browser.go("Refuse")
        self.sign("Sign")
        browser.expect("a refusal is unfinished", "its key must be destroyed")
        self.album.add("refusal-unfinished")
        self.sit("operator-2")
        browser.fill("Find a holder", "サトウ")
        browser.go("Search")
        self.album.add("search-orders")
        browser.go(browser.ask("return document.querySelector('td a[href*=inbox]').innerText"))
        browser.expect("Applications behind these orders", "its refusal is unfinished")
        self.album.add("inbox-applications")
        self.sign()
        self.wait_for(first, "ready to sign")
        self.go_on("operator-2", "security-2")
        self.wait_for(impostor, "unfinished: the CA must revoke")

    def wait_for(self, application: str, text: str) -> None:
        until(text, lambda: text in self.read("operator-1", application))

    def marry(self) -> None:
        browser, approver = self.browser, ["--bound-card", self.work / "a.json", "--bound-pin-file", self.work / "pin"]
        application = self.apply("d", "鈴木 花子", "Hanako Suzuki", 1, *approver)
        self.sit("operator-1")
        browser.fill("Find a holder", "花子")
        browser.go("Search")
        self.album.add("applications-search")
        browser.go("鈴木 花子")
        browser.expect("RENAMES", "佐藤 花子")
        browser.fill("What you checked", "戸籍抄本で確認")
        browser.go("Accept")
        self.sign("Sign")
        self.go_on("operator-2")
        self.wait_for(application, "waiting for installation")
        self.go_on("operator-1", "operator-2", "security-1", "security-2")
        self.await_next_certificate()
        self.go_on("operator-1")
        self.wait_for(application, "ready to sign")
        browser.go("physician-1")
        browser.expect("鈴木 花子", "Hanako Suzuki", "until 20")
        self.album.add("holder-cards")
        self.sit("operator-1", "Lists", "Cards to renew")
        self.album.add("cards-to-renew")

    def tell_namesakes_apart(self) -> None:
        browser = self.browser
        self.sit("security-1", "Holders", "Enrol one holder")
        self.album.add("enrol-one")
        person = {"Name in Japanese": "佐藤 博", "Latin name": "Hiroshi Sato", "Number": "300101", "Identifier": "dr-7"}
        for field, text in {**person, "Who generates": "This machine"}.items():
            browser.fill(field, text)
        browser.go("Review")
        self.sign()
        self.sit("security-2", "Enrol with new RSA keys")
        self.sign()
        self.sit("security-1", "Enrol with new RSA keys")
        self.sign("Generate and deal")
        self.sit("operator-1", "Holders", "佐藤 博")
        browser.press("Install a certificate")
        browser.fill("2. The certificate", str(self.certify(browser.save("1. Save the request", "dr-7.csr"))))
        browser.go("Review")
        self.sign()

        self.read("operator-1", self.apply("e", "佐藤 弘", "Hiroshi Sato", 300101))
        browser.expect("needs a person", "佐藤 博")
        self.album.add("two-people")
        browser.go("The holder is another person")
        self.sign("Sign")
        assert "new key" in self.read("operator-1", self.apply("e", "佐藤 弘", "Hiroshi Sato", 300101))

        self.sit("operator-1", "Holders", "佐藤 博")
        browser.press("Rename")
        browser.fill("Latin name", "Hiroshi Kato")
        browser.go("Review")
        self.album.add("rename-review")
        self.sign()
        self.sit("operator-2", "Rename")
        self.sign()
        self.sit("operator-1", "Holders")
        browser.expect("Hiroshi Kato")


def main(warifu: str, out: Path) -> None:
    out.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as work, contextlib.ExitStack() as stack:
        month = Month(warifu, Path(work), out, stack)
        for part in [month.accept_and_refuse, month.marry, month.tell_namesakes_apart]:
            with step(part.__name__.replace("_", " ")):
                part()
        print(f"{len(month.album.names)} pages on {month.album.write_sheets()} sheets in {out}")
        assert not month.album.flaws, "\n".join(month.album.flaws)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]).resolve())
