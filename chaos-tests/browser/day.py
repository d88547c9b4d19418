"""A day of a CA with 100,000 holders, in the two operators' consoles and in Japanese. `.ci/trials/browser` runs it.

It fails if an operator needs more than 20 clicks in the whole day, or more than one passphrase for a round of approvals.
Commands only play the doctors, the CA and the sites, and tell the script when a round can begin.

Usage: day.py WARIFU OUT [APPLICATIONS_AND_RENEWALS]
"""

import collections
import contextlib
import json
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from chromium import until
from japanese import SITTING, Guide
from week import step

CLICKS_MAX = 20
# The time for all of the day's keys, on two cores that all sites share.
KEYS_SECONDS = 4 * 3600
FIRST, SECOND = "operator-1", "operator-2"
APPLICANTS_FROM, HOLDERS_FROM = 2001, 3001
KANA = "あいうえおかきくけこさしすせそたちつてと"


def names(number: int) -> tuple[str, str]:
    """Returns names that no other number has, so that no doctor is taken for another."""
    digits = [int(digit) for digit in str(number)]
    return "試験 " + "".join(KANA[digit] for digit in digits), "Shiken " + "".join("AEIOUKSTNM"[d] for d in digits)


class Day(Guide):
    sites = 3
    count = 85

    def __init__(self, warifu: str, work: Path, out: Path, stack: contextlib.ExitStack) -> None:
        super().__init__(warifu, work, out, stack)
        self.clicks: collections.Counter[str] = collections.Counter()
        registrar = self.connection.index("--registrar")
        self.coordinator, self.registrar = self.connection[:registrar], self.connection[registrar:]
        self.desk = ["--genesis", str(self.cluster / "genesis.toml"), *self.coordinator]

    def signed_by(self, *officers: str) -> list[object]:
        keys = [self.cluster / f"officers/{officer}.key" for officer in officers]
        return ["--approve-with", *keys, "--passphrase-file", self.cluster / "officers/passphrase", "--yes", *self.desk]

    def enrol_earlier_holders(self) -> None:
        """Their keys are dealt, which is quicker than the years that have passed."""
        numbers = range(HOLDERS_FROM, HOLDERS_FROM + self.count)
        rows = [f"physician-{number},{names(number)[1]},{number},{names(number)[0]}" for number in numbers]
        holders, requests, issued = self.work / "holders.csv", self.work / "requests", self.work / "issued"
        holders.write_text("\n".join(["holder,common_name,serial_number,kanji", *rows]))
        with (self.cluster / "registrar/licences.csv").open("a") as register:
            register.writelines(f"physician,{n},{names(n)[0]},1975-04-12,2000-04-20,valid\n" for n in numbers)
        self.run("credential", "enrol", "--csv", holders, "--deal", *self.signed_by("security-1", "security-2"))
        self.run("credential", "csr", "--list", holders, "--out", requests, *self.desk)
        issued.mkdir()
        with ThreadPoolExecutor(2) as pool:
            for certificate in pool.map(self.certify, list(requests.iterdir())):
                certificate.rename(issued / certificate.name)
        self.run("credential", "install", "--from", issued, *self.signed_by(FIRST))

    def receive_applications(self) -> None:
        for number in range(APPLICANTS_FROM, APPLICANTS_FROM + self.count):
            self.play("apply", number, *names(number))

    def rows(self) -> list[dict[str, Any]]:
        listed = json.loads(self.run("work", "--all", "--json", *self.desk, *self.registrar))
        return [row for row in listed["rows"] if row["kind"] in ("application", "approval", "ca-request")]

    def await_rows(self, owed: dict[str, int]) -> None:
        def have_come() -> bool:
            found = collections.Counter(row["owed"] for row in self.rows())
            print(f"  {dict(found)}", flush=True)
            return found == collections.Counter(owed)

        until(f"the rows {owed}", have_come, seconds=KEYS_SECONDS, pause=15)

    def await_keys(self) -> None:
        def are_generated() -> bool:
            queued = self.run("credential", "find", "--state", "generating", "--json", *self.coordinator)
            next_keys = self.run("credential", "find", "--next-key", "queued", "--json", *self.coordinator)
            left = [json.loads(found)["total"] for found in (queued, next_keys)]
            print(f"  keys to generate: {left}", flush=True)
            return not any(left)

        until("the day's keys", are_generated, seconds=KEYS_SECONDS, pause=30)

    @contextlib.contextmanager
    def round_of(self, officer: str, name: str) -> Iterator[None]:
        self.browser.clicks = self.passphrases = 0
        with step(f"{officer}: {name}"):
            self.sit(officer)
            yield
        print(f"  {self.browser.clicks} clicks, {self.passphrases} passphrase(s)", flush=True)
        assert self.passphrases == 1
        self.clicks[officer] += self.browser.clicks

    def approve_all(self, officer: str, name: str, rows: int) -> None:
        with self.round_of(officer, name):
            self.photograph(f"{officer}-{name.replace(' ', '-')}")
            if self.browser.ask("return document.querySelector('[name=others]')"):
                self.browser.tab_to("このページにない")
                self.browser.keys(" ")
                self.browser.ask("document.querySelector('a').focus()")
            self.go(SITTING)
            self.sign("署名する")
            self.browser.expect(f"{rows} 件に署名しました。")

    def order_next_keys(self) -> None:
        with self.round_of(FIRST, "order the next keys"):
            self.go("一括処理")
            self.go("次の鍵の生成")
            self.browser.fill("表（CSV か Excel のブック）", str(self.work / "holders.csv"))
            self.review()

    def install_issued(self) -> None:
        with self.round_of(FIRST, "install the renewed certificates"):
            self.go("届いた証明書の登録")
            self.review()
            self.browser.expect(f"完了 {self.count}")

    def work_through(self) -> None:
        count = self.count
        self.approve_all(FIRST, "accept the applications", count)
        self.order_next_keys()
        self.approve_all(SECOND, "approve all keys", count + 1)
        with step("the sites generate the keys, and the CA certifies them"):
            self.await_keys()
            self.play("back-up")
            self.await_rows({"Approve the certificate and the card": count, "Install the issued certificate": count})
        self.install_issued()
        self.approve_all(FIRST, "approve certificates and cards", count)
        self.await_rows({"Approve the card": count})
        self.approve_all(SECOND, "approve the cards", count)
        self.await_rows({})

    def check_results(self) -> None:
        def found(*conditions: str) -> set[str]:
            page = json.loads(self.run("credential", "find", *conditions, "--limit", "1000", "--json", *self.coordinator))
            return {row["holder"] for row in page["holders"]}

        applicants = {f"physician-{APPLICANTS_FROM + place}" for place in range(self.count)}
        holders = {f"physician-{HOLDERS_FROM + place}" for place in range(self.count)}
        assert applicants <= found("--state", "active")
        assert applicants | holders <= found("--origin", "generated")


def main(warifu: str, out: Path, count: int) -> None:
    out.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as work, contextlib.ExitStack() as stack:
        day = Day(warifu, Path(work), out, stack)
        day.count = count
        for part in [day.enrol_earlier_holders, day.receive_applications, day.work_through, day.check_results]:
            with step(part.__name__.replace("_", " ")):
                part()
        print(f"clicks in the whole day: {dict(day.clicks)}")
        assert max(day.clicks.values()) <= CLICKS_MAX
        assert not day.album.flaws, "\n".join(day.album.flaws)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]).resolve(), int(sys.argv[3]) if sys.argv[3:] else Day.count)
