"""A clinic's software for .ci/trials/kubernetes: it makes load at an agent, and logs in and signs at a gateway."""

import base64
import json
import re
import ssl
import sys
import time
import tomllib
import urllib.error
import urllib.parse
import urllib.request
import uuid
from concurrent.futures import ThreadPoolExecutor
from html import unescape
from pathlib import Path
from typing import Any

AGENT = "http://127.0.0.1:18750"
HOLDER = "dr-1"
CLIENTS = 2
PAUSE_SECONDS = 0.25
DEADLINE_SECONDS = 120


class Signer:
    """An agent or a gateway. No request is repeated, so every failure counts."""

    def __init__(self, url: str, token: Path, ca: Path | None = None) -> None:
        self.url = url
        self.token = token.read_text().strip()
        https = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=ca))
        self.opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor(), https
        )

    def post(self, path: str, body: dict[str, str]) -> Any:
        headers = {"Authorization": f"Bearer {self.token}"}
        request = urllib.request.Request(self.url + path, json.dumps(body).encode(), headers)
        try:
            return json.load(self.opener.open(request, timeout=DEADLINE_SECONDS))
        except urllib.error.HTTPError as refusal:
            return json.load(refusal)

    def sign(self, doctor: Path, name: str) -> bytes:
        csv = base64.b64encode((doctor / "prescription.csv").read_bytes()).decode()
        answer = self.post("/v1/sign", {"holder": HOLDER, "id": name, "csv": csv})
        if "xml" not in answer:
            raise OSError(f"{name} was not signed: {answer}")
        return base64.b64decode(answer["xml"])

    def page(self, url: str, form: dict[str, str] | None = None) -> str:
        data, headers = (urllib.parse.urlencode(form).encode(), {"Origin": AGENT}) if form else (None, {})
        with self.opener.open(urllib.request.Request(url, data, headers), timeout=DEADLINE_SECONDS) as response:
            return str(response.read().decode())


def load(doctor: Path, last: Path, stop: Path) -> None:
    """Signs until `stop` exists, keeps the last document, and fails if any document did."""
    agent = Signer(AGENT, doctor / "state/tokens/ehr.token")
    agent.post("/v1/sessions", {"holder": HOLDER})
    seconds: list[float] = []
    failures: list[str] = []

    def client(number: int) -> None:
        while not stop.exists():
            began = time.monotonic()
            try:
                xml = agent.sign(doctor, uuid.uuid4().hex)
                seconds.append(time.monotonic() - began)
                if number == 0:
                    last.write_bytes(xml)
            except OSError as error:
                failures.append(str(error))
                print(error, file=sys.stderr)
            time.sleep(PAUSE_SECONDS)

    with ThreadPoolExecutor() as pool:
        list(pool.map(client, range(CLIENTS)))
    print(f"{len(seconds)} documents were signed and {len(failures)} failed; the slowest took {max(seconds):.1f} s.")
    sys.exit(1 if failures else 0)


def gateway(directory: Path) -> Signer:
    url = tomllib.loads((directory / "gateway.toml").read_text())["url"]
    return Signer(url, directory / "files/ehr.token", directory / "https/https-ca.pem")


def log_in(signer: Signer, doctor: Path) -> None:
    """Follows the login's pages as a browser does."""
    page = signer.page(signer.post("/v1/sessions", {"holder": HOLDER})["login_url"])
    form = {name: unescape(value) for name, value in re.findall(r'name="(\w+)" value="([^"]*)"', page)}
    page = signer.page(f"{AGENT}/gateway/pin", form | {"pin": (doctor / "pin").read_text().strip()})
    signer.page(unescape(re.findall(r'href="([^"]*/login/finish[^"]*)"', page)[0]))


def main() -> None:
    match sys.argv[1:]:
        case ["load", doctor, last, stop]:
            load(Path(doctor), Path(last), Path(stop))
        case ["log-in", directory, doctor]:
            log_in(gateway(Path(directory)), Path(doctor))
        case ["sign", directory, doctor, name]:
            sys.stdout.buffer.write(gateway(Path(directory)).sign(Path(doctor), name))
        case _:
            sys.exit("usage: clinic.py load DOCTOR LAST STOP | log-in GATEWAY DOCTOR | sign GATEWAY DOCTOR ID")


if __name__ == "__main__":
    main()
