"""A week at the CA's desk, in the officers' consoles. `.ci/trials/browser` runs it.

Usage: week.py WARIFU OUT
"""

import contextlib
import functools
import http.server
import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
import zipfile
from collections.abc import Iterator
from pathlib import Path

from album import Album
from chromium import TAB, Chromium, until

DOCTORS, REVOKED = 20, 15
CONSOLE = Path(__file__).resolve().parents[2] / "coordinator/ca/console"
STYLE, PRACTICE = CONSOLE / "src/style.css", CONSOLE / "practice"
# The search for a key's primes has no upper bound.
KEY_SECONDS = 1200


class Week:
    """A trial cluster with its consoles, and a browser."""

    sites = 5

    def __init__(self, warifu: str, work: Path, out: Path, stack: contextlib.ExitStack) -> None:
        self.warifu, self.work, self.out, self.stack = warifu, work, out, stack
        self.cluster = work / "cluster"
        os.environ["XDG_STATE_HOME"] = str(work / "state")
        self.consoles: dict[str, str] = {}
        self.browser = stack.enter_context(contextlib.closing(Chromium(work)))
        self.album = Album(self.browser, out)
        printed = self.start("quickstart", "--keep", "--nodes", str(self.sites), "--dir", str(self.cluster))
        self.passphrase = (self.cluster / "officers/passphrase").read_text()
        api = re.findall(r"coordinator +(https://\S+)", printed)[0]
        clients = self.cluster / "clients"
        self.connection = ["--api", api, "--ca", re.findall(r" --ca (\S+)", printed)[0], "--proxy", "none"]
        self.connection += ["--cert", f"{clients}/ca-desk.pem", "--key", f"{clients}/ca-desk.key"]
        self.allow_dealers()
        listen = re.findall(r'listen = "(\S+)"', (self.cluster / "registrar/registrar.toml").read_text())[0]
        self.connection += ["--registrar", f"https://{listen}"]
        self.connection += ["--registrar-ca", str(self.cluster / "registrar/https-ca.pem")]
        self.start_console(self.cluster / "officers/security-2.key")

    def start(self, *arguments: str) -> str:
        """Starts a command that serves consoles, opens their one-time addresses, and returns what it printed."""
        process = subprocess.Popen(
            [self.warifu, *arguments], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True
        )
        self.stack.callback(process.wait)
        self.stack.callback(process.send_signal, signal.SIGINT)
        assert process.stdout is not None
        printed = ""
        for line in process.stdout:
            printed += line
            if line.startswith("An address works once"):
                break
        addresses = re.findall(r"console of (\S+): ((http://[\d.:]+/\w+)/enter/\S+)", printed)
        assert addresses, printed
        for officer, address, root in addresses:
            self.browser.open(address)
            self.browser.expect("Overview", officer)
            self.consoles[officer] = root
        return printed

    def allow_dealers(self) -> None:
        """Saves the time that the sites would take to generate twenty keys."""
        order, officers = self.work / "dealers.json", self.cluster / "officers"
        genesis = ["--genesis", self.cluster / "genesis.toml"]
        self.run("policy", "keys", "--allow", "dealers", "--order-out", order, *genesis, *self.connection)
        for officer in ("security-1", "security-2"):
            key = ["--key", officers / f"{officer}.key", "--passphrase-file", officers / "passphrase"]
            self.run("officer", "approve", "--order", order, *key, *genesis, "--yes")
        self.at_three_sites("consent", "--order", order, "--yes")
        self.run("officer", "submit", "--order", order, *genesis, *self.connection)

    def at_three_sites(self, *arguments: object) -> None:
        for node in (1, 2, 3):
            socket = next((self.cluster / f"node-{node}").rglob("*.sock"))
            self.run("__node", "admin", "--socket", socket, *arguments)

    def start_console(self, key: Path) -> None:
        self.start("console", "--officer", str(key), "--genesis", str(self.cluster / "genesis.toml"), *self.connection)

    def run(self, *arguments: object) -> str:
        command = [self.warifu, *map(str, arguments)]
        result = subprocess.run(command, check=False, capture_output=True, text=True)
        assert result.returncode == 0, f"{command}: {result.stderr}"
        return result.stdout

    def sit(self, officer: str, *path: str) -> None:
        """Goes to an officer's console, and follows links."""
        self.browser.open(self.consoles[officer] + "/")
        for label in path:
            self.browser.go(label)

    def sign(self, button: str = "Approve") -> None:
        self.browser.fill("Passphrase", self.passphrase)
        self.browser.go(button)

    def tick(self, text: str = "") -> None:
        """Ticks the officer's rows with this text that the work list has left unticked."""
        rows = "[...document.querySelectorAll('tr:has([type=checkbox]:not(:checked))')]"
        texts = "it => [it.querySelector('label').innerText, it.innerText]"
        for name, row in self.browser.ask(f"return {rows}.map({texts})"):
            if text in row:
                self.browser.tab_to(name.strip())
                self.browser.keys(" " + TAB)

    def upload(self, name: str, lines: list[str]) -> None:
        """Chooses a list as Japanese Excel saves it."""
        (self.work / name).write_bytes("".join(line + "\r\n" for line in lines).encode("cp932"))
        self.browser.fill("List (CSV or Excel workbook)", str(self.work / name))

    def certify(self, csr: Path) -> Path:
        """Does the CA's own work."""
        issuing = ["--dir", self.cluster / "trial-hpki", "--role", "Medical Doctor", "--chain"]
        self.run("trial-ca", "certify", *issuing, "--csr", csr, "--out", csr.with_suffix(".pem"))
        return csr.with_suffix(".pem")

    def play(self, *arguments: object) -> None:
        """Has the guide's script act as a doctor, the CA or the sites."""
        command = [str(word) for word in (PRACTICE, self.cluster, *arguments)]
        environment = os.environ | {"WARIFU": self.warifu}
        result = subprocess.run(command, check=False, capture_output=True, text=True, env=environment)
        assert result.returncode == 0, f"{command}: {result.stderr}"

    def await_next_certificate(self) -> None:
        """The CA certifies an application's next key once the sites have generated it and backed it up."""

        def is_issued() -> bool:
            self.play("back-up")
            work = self.run("work", "--json", "--genesis", self.cluster / "genesis.toml", *self.connection)
            return "Approve the certificate" in work

        until("the next key's certificate", is_issued, seconds=KEY_SECONDS, pause=10)

    def look_around(self) -> None:
        self.sit("security-1")
        self.album.add("work")
        self.browser.go("Overview")
        self.album.add("overview-locked")
        for label in ["Batches", "Lists", "Officers", "Audit"]:
            self.browser.go(label)
            self.album.add(label.lower())
        self.sit("security-1", "Done", "Applications")
        self.album.add("applications")
        self.browser.go(self.browser.ask("return document.querySelector('td a').innerText"))
        self.album.add("application")
        self.sit("security-1", "Overview", "Runbook")
        self.album.add("runbook")
        self.album.add_views(self.out / "views", STYLE)

    def enrol_doctors(self) -> None:
        browser, header = self.browser, "holder,common_name,serial_number,kanji"
        names = [("Hanako Takahashi", "髙橋 花子"), ("Taro Iryo", "医療 太郎"), ("Sakura Sasaki", "佐々木 さくら")]
        rows = [f"dr-{n:02},{names[n % 3][0]},{510000 + n},{names[n % 3][1]}" for n in range(1000)]
        self.sit("security-1", "Batches", "Enrol holders")
        self.album.add("enrol-form")
        self.upload("wrong.csv", [header, *rows[:998], rows[0], "dr-x,<b>山田</b>,1,"])
        browser.go("Review")
        browser.expect("Nothing was done")
        self.album.add("enrol-invalid")

        self.sit("security-1", "Batches", "Enrol holders")
        self.upload("doctors.csv", [header, *rows[:DOCTORS]])
        browser.fill("Who generates the RSA keys", "This machine")
        browser.go("Review")
        self.album.add("enrol-review")
        digests = browser.ask("return [...document.querySelectorAll('.digest')].map(it => it.textContent)")
        browser.fill("Passphrase", "not the passphrase")
        browser.go("Approve")
        browser.expect("Nothing was signed")
        self.sign()
        browser.expect("wait", "in the inbox")

        self.sit("security-2", "Approvals")
        browser.expect("Your work (1)", f"{DOCTORS} holders")
        self.album.add("work-approvals")
        browser.go("Enrol with new RSA keys")
        browser.ask("document.querySelectorAll('details').forEach(it => it.open = true)")
        browser.expect(*digests)
        self.sign()
        browser.expect("security-1 generates and deals")

        self.sit("security-1", "Enrol with new RSA keys")
        self.sign("Generate and deal")
        browser.expect("The cluster has applied it")

    def certify_doctors(self) -> None:
        browser = self.browser
        self.sit("operator-1", "Batches", "Export certificate requests", "Export")
        browser.expect("Every line is done")
        zipfile.ZipFile(browser.save("Save requests.zip", "requests.zip")).extractall(self.work / "requests")
        requests = sorted((self.work / "requests").iterdir())
        assert len(requests) == DOCTORS, requests
        self.sit("operator-1", "Batches", "Install certificates")
        browser.fill("Files", "\n".join(str(self.certify(csr)) for csr in requests))
        browser.go("Review")
        self.sign()
        browser.expect("Every line is done", f"Done {DOCTORS}")
        self.album.add("certificates-done")

        self.sit("operator-1", "Holders")
        browser.fill("Name, identifier", "高橋　花")
        browser.go("Search")
        browser.expect("7 found", "髙橋 花子", "No card")
        self.album.add("search")

    def revoke_doctors(self) -> None:
        browser = self.browser
        self.sit("operator-1", "Batches", "Revoke holders")
        self.upload("leavers.csv", ["holder,reason", *(f"dr-{n:02},退職" for n in range(REVOKED))])
        browser.go("Review")
        browser.expect("cannot be undone")
        self.album.add("revoke-review")
        browser.fill("Passphrase", self.passphrase)
        browser.leave("Approve")
        self.album.add("revoke-running")
        browser.settle()
        browser.expect(f"Suspended, not revoked {REVOKED}")
        self.album.add("revoke-suspended")
        self.confirm_revocation()
        browser.open(self.consoles["operator-2"] + "/holders?state=revoked")
        browser.expect(f"{REVOKED} found")
        self.sit("operator-1", "Certificates to revoke")
        self.album.add("work-revocations")
        assert browser.save("Save the list for the CA", "revocations.csv").read_text().count("revoked key") == REVOKED

    def confirm_revocation(self) -> None:
        self.sit("operator-2", "Revoke")
        self.sign()
        self.browser.expect("The cluster has applied")

    def look_after_a_doctor(self) -> None:
        """The actions on a holder's page."""
        browser, holder = self.browser, f"dr-{DOCTORS - 1}"

        def choose(action: str) -> None:
            browser.open(f"{self.consoles['operator-1']}/holders/{holder}")
            browser.press(action)

        def write(action: str, field: str, text: str) -> None:
            choose(action)
            browser.fill(field, text)
            browser.go("Review")
            self.sign()

        write("Add a note", "Note", "<b>産休</b> =1+1")
        write("Suspend", "Note (kept", "休職")
        choose("Resume")
        browser.expect("Suspended", "<b>産休</b> =1+1", "休職")
        browser.go("Review")
        self.sign()
        self.sit("operator-2", "Resume")
        self.album.add("resume-review")
        self.sign()
        browser.expect("the resumption was applied", "she has no usable card")

        choose("Renew the certificate of the present key")
        browser.fill("2. The certificate", str(self.certify(browser.save("1. Save the request", f"{holder}.csr"))))
        browser.go("Review")
        self.sign()
        browser.expect("It is done")
        choose("Renew the certificate of the present key")
        browser.fill("2. The certificate", str(self.work / "requests" / f"dr-{DOCTORS - 2}.pem"))
        browser.go("Review")
        browser.expect(f"another holder, dr-{DOCTORS - 2}")
        write("Revoke", "Note (kept", "退職")
        browser.expect("Suspended, not revoked")
        self.confirm_revocation()
        choose("Add a note")
        browser.expect("Revoked", "退職", "operator-1, operator-2")
        assert browser.text().count("Certificate installed") == 2, browser.text()
        self.album.add("holder-revoked")

    def keep_the_lists(self) -> None:
        browser = self.browser
        self.sit("operator-1", "Batches", "Enrol facilities")
        self.upload("facilities.csv", ["facility,name", "sakura-1,さくら内科"])
        browser.go("Review")
        self.sign()
        self.sit("operator-1", "Lists", "Facilities")
        browser.fill("Filter by", "サクラ")
        browser.keys(TAB)
        browser.go("Filter")
        assert "さくら内科" in browser.save("Save as CSV", "facilities.csv").read_text()
        browser.go("End")
        self.sign()
        self.sit("operator-1", "Lists", "Facilities")
        browser.expect("Ended")
        self.sit("operator-1", "Lists", "Terminals", "Retire")
        self.sign()
        self.sit("operator-1", "Lists", "Terminals")
        browser.expect("Retired")
        self.sit("operator-1", "Lists", "Close")
        self.sign()
        browser.expect("The cluster has applied it")

    def replace_officer(self) -> None:
        browser, key = self.browser, self.work / "operator-3.key"
        secret = ["--passphrase-file", self.cluster / "officers/passphrase"]
        entry = self.run("officer", "new-key", "--id", "operator-3", "--role", "operator", "--out", key, *secret)
        self.sit("security-1", "Officers")
        browser.fill("Officer who leaves", "operator-2")
        browser.fill("New officer's identifier", "operator-3")
        browser.fill("Public key", re.findall(r'key = "(\S+)"', entry)[0])
        browser.go("Review")
        self.sign()
        self.sit("security-2", "Change roster")
        self.album.add("inbox-order")
        self.sign()
        self.at_three_sites("inbox", "consent", self.reference(), "--yes")

        def is_replaced() -> bool:
            browser.open(self.consoles["operator-2"] + "/officers")
            return "does not list your key" in browser.text()

        until("the new roster", is_replaced)
        self.start_console(key)

    def reference(self) -> str:
        self.browser.go("Show the order")
        return str(self.browser.ask("return document.querySelector('#reference').innerText"))

    def lose_a_card(self) -> None:
        """The new operator takes part, and declines the first request."""
        browser = self.browser
        self.sit("operator-1", "Holders", "TRIAL Yakuzaishi", "Report lost")
        self.sign()
        browser.go("Show the holder")
        browser.go("Found: resume")
        self.sign()
        self.sit("operator-3", "Resume card")
        browser.press("Decline this order")
        browser.fill("Reason", "<b>本人に未確認</b>")
        browser.go("Review")
        self.sign("Decline")
        self.sit("operator-1", "Holders", "TRIAL Yakuzaishi", "Found: resume")
        self.sign()
        self.sit("operator-3", "Resume card")
        self.sign()
        browser.expect("The cluster has applied it")
        self.sit("operator-1", "Done")
        browser.expect("Declined")
        self.album.add("done")

    def audit(self) -> None:
        browser = self.browser
        self.sit("auditor", "Overview", "Unlock for one hour")
        self.album.add("unlock")
        self.sign("Unlock")
        browser.go("Hour")
        assert browser.ask("return document.querySelectorAll('.plot rect title').length"), "the plot has no bar"
        self.album.add("overview")
        self.sit("auditor", "Holders", "TRIAL Ishi")
        browser.expect("prescription")
        self.album.add("holder")
        self.sit("auditor", "Audit")
        browser.fill("Kind", "Revoke")
        browser.go("Search")
        browser.expect("operator-1", "operator-2", "with proofs from 5 logs")
        self.album.add("audit-search")
        # Several nodes may propose one stop, and the logs also have the repeats that were refused.
        assert browser.save("Save as CSV", "audit.csv").read_text().count("approved by operator-1") == REVOKED
        browser.go("Evidence")
        self.album.add("evidence-form")
        document = self.cluster / "signed/prescription.xml"
        browser.fill("Signed document", str(document))
        browser.go("Collect")
        self.expect_verdict("Proved")
        self.album.add("evidence")
        evidence, changed = browser.save("Save signature.evidence", "signature.evidence"), self.work / "changed.xml"
        changed.write_bytes(document.read_bytes().replace(b"</xs:SignatureValue>", b"AAAA</xs:SignatureValue>"))
        for signed, verdict in [(document, "Proved"), (changed, "Refuted")]:
            self.sit("auditor", "Audit", "Evidence")
            browser.fill("Evidence or report file", str(evidence))
            browser.fill("Signed document (XML), for", str(signed))
            browser.go("Verify")
            self.expect_verdict(verdict)
        self.sit("auditor", "Audit", "Report")
        self.album.add("report-form")
        browser.go("Prepare the report")
        report = browser.save("Save report.html", "report.html")
        self.album.add("report")
        self.sit("auditor", "Audit", "Evidence")
        browser.fill("Evidence or report file", str(report))
        browser.go("Verify")
        # Nobody has signed the report yet.
        self.expect_verdict("Incomplete")

    def expect_verdict(self, verdict: str) -> None:
        assert self.browser.ask("return document.querySelector('#result')?.innerText") == verdict, self.browser.text()

    def visit_another_page(self) -> None:
        """A page on another port is the same site to the browser, so its form carries the console's cookie."""
        browser, console, site = self.browser, self.consoles["operator-1"], self.work / "site"
        self.sit("operator-1")
        token = browser.ask("return document.querySelector('[name=token]').value")
        site.mkdir()
        form = f'<form method=post action="{console}/leave"><button name=token value={token}>Send</button></form>'
        (site / "index.html").write_text(form)
        handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=str(site))
        with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
            threading.Thread(target=server.serve_forever, daemon=True).start()
            browser.open(f"http://127.0.0.1:{server.server_port}/")
            browser.go("Send")
            server.shutdown()
        browser.expect("The console is locked")
        self.sit("operator-1", "Sign out")
        self.album.add("locked")


@contextlib.contextmanager
def step(name: str) -> Iterator[None]:
    start = time.monotonic()
    yield
    print(f"{name}: {time.monotonic() - start:.0f} s", flush=True)


def main(warifu: str, out: Path) -> None:
    with tempfile.TemporaryDirectory() as work, contextlib.ExitStack() as stack:
        with step("start"):
            week = Week(warifu, Path(work), out, stack)
        days = [week.look_around, week.enrol_doctors, week.certify_doctors, week.revoke_doctors, week.audit]
        days += [week.look_after_a_doctor, week.replace_officer, week.lose_a_card, week.keep_the_lists]
        days += [week.visit_another_page]
        try:
            for day in days:
                with step(day.__name__.replace("_", " ")):
                    day()
        finally:
            print(f"{len(week.album.names)} pages on {week.album.write_sheets()} sheets in {out}")
        assert not week.album.flaws, "\n".join(week.album.flaws)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]).resolve())
