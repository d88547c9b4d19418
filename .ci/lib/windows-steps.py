"""Installs, upgrades, uses and removes the Windows package under Wine. `.ci/trials/windows` runs it.

Usage: windows-steps.py ZIP WARIFU, with WINEPREFIX set. WARIFU is the program for this machine.
Wine registers a scheduled task but never starts or ends it, so this script does that with the command in task.xml.
"""

import base64
import html
import json
import os
import re
import shlex
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import time
import tomllib
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager
from http.client import HTTPConnection, HTTPSConnection
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode, urlsplit
from xml.etree import ElementTree

DRIVE = Path(os.environ["WINEPREFIX"], "drive_c")
INSTALLED = DRIVE / "Program Files/Warifu"
TASK = DRIVE / "windows/system32/tasks/Warifu agent"
HOSTS = DRIVE / "windows/system32/drivers/etc/hosts"
ADAPTER = "hpkicardless-clientadapter-server"
ENTRY = r"HKLM\Software\Microsoft\Windows\CurrentVersion\Uninstall\Warifu"
# Long enough for any step on a busy machine. A step that takes longer fails the run.
DEADLINE_SECONDS = 900


def expect(condition: object, what: str, detail: object = "") -> None:
    if not condition:
        sys.exit(f"FAILED: {what}\n{detail}")
    print(f"ok: {what}", flush=True)


def for_wine(path: Path) -> str:
    inside = path.is_relative_to(DRIVE)
    return (f"C:/{path.relative_to(DRIVE)}" if inside else f"Z:{path}").replace("/", "\\")


def run(*command: str | Path) -> tuple[int, str]:
    """Returns a command's exit code and output. It gets no input, so it cannot ask a question."""
    # Wine's background processes would keep a pipe open.
    with tempfile.TemporaryFile() as output:
        code = subprocess.call(
            command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, timeout=DEADLINE_SECONDS
        )
        output.seek(0)
        return code, output.read().decode(errors="replace")


def script(path: Path, code: int, words: str, what: str, *arguments: str) -> None:
    result = run("wine", for_wine(path), *arguments)
    expect(result[0] == code and words in result[1], f"{what} (exit code {code})", result)


@contextmanager
def running(ready: str, *command: str | Path) -> Iterator[None]:
    """Runs a command, from when it has printed `ready` until the block ends."""
    with tempfile.NamedTemporaryFile() as log:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        try:
            end = time.monotonic() + DEADLINE_SECONDS
            while ready not in (output := Path(log.name).read_text(errors="replace")):
                if process.poll() is not None or time.monotonic() > end:
                    sys.exit(f"FAILED: {command} did not start\n{output}")
                time.sleep(0.5)
            yield
        finally:
            process.send_signal(signal.SIGTERM)
            process.wait(DEADLINE_SECONDS)


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


def task_command(package: Path) -> list[str]:
    task = ElementTree.parse(package / "task.xml")
    line = f'"{task.findtext(".//{*}Command")}" {task.findtext(".//{*}Arguments")}'
    return [
        "wine",
        *(word.strip('"').replace("%ProgramFiles%", r"C:\Program Files") for word in shlex.split(line, posix=False)),
    ]


def installed_files() -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in INSTALLED.rglob("*") if path.is_file()}


def is_registered() -> bool:
    return TASK.exists() or run("wine", "reg", "query", ENTRY)[0] != 1


def is_absent() -> bool:
    return not INSTALLED.exists() and not is_registered()


class Hospital:
    """The EHR's server, and a browser on the Windows machine."""

    def __init__(self, cluster: Path) -> None:
        self.cluster = cluster
        self.gateway = tomllib.loads((cluster / "gateway/gateway.toml").read_text())
        self.origin = self.gateway["applications"][0]["origins"][0]
        self.port = free_port()
        self.cookies: dict[str, str] = {}

    def write_settings(self, folder: Path, label: str) -> str:
        """Fills in the package's sample, and saves it as Notepad does."""
        for name, source in [
            ("genesis.toml",) * 2,
            ("gateway-ca.pem", "gateway/ca.pem"),
            ("card.json", "doctor/card.json"),
        ]:
            shutil.copyfile(self.cluster / source, folder / name)
        text = (folder / "agent.toml").read_text(encoding="utf-8-sig")
        values = {
            "listen": f"127.0.0.1:{self.port}",
            "cards": ["card.json"],
            "url": self.gateway["url"],
            "facilities": [self.gateway["facilities"][0]["id"]],
            "label": label,
        }
        for key, value in values.items():
            text = re.sub(f"(?m)^{key} = .*$", f"{key} = {json.dumps(value, ensure_ascii=False)}", text)
        (folder / "agent.toml").write_text(text, encoding="utf-8-sig", newline="\r\n")
        return text

    def request(self, url: str, headers: dict[str, str], body: str | None = None) -> tuple[str, str]:
        """Follows redirects until a page or the EHR is reached, and returns the last URL and its content."""
        while not url.startswith(self.origin + "/"):
            parts = urlsplit(url)
            connection: HTTPConnection
            if url.startswith(self.gateway["url"] + "/"):
                tls = ssl.create_default_context(cafile=self.cluster / "gateway/ca.pem")
                connection = HTTPSConnection(parts.netloc, context=tls, timeout=DEADLINE_SECONDS)
            else:
                # The quickstart's own agent has the port to which the gateway leads.
                connection = HTTPConnection("127.0.0.1", self.port, timeout=DEADLINE_SECONDS)
            cookie = {"Cookie": self.cookies[parts.scheme]} if parts.scheme in self.cookies else {}
            path = parts._replace(scheme="", netloc="").geturl()
            connection.request("GET" if body is None else "POST", path, body, headers | cookie)
            response = connection.getresponse()
            if response.headers["Set-Cookie"]:
                self.cookies[parts.scheme] = response.headers["Set-Cookie"].split(";")[0]
            if not response.headers["Location"]:
                return url, response.read().decode()
            url, body = response.headers["Location"], None
        return url, ""

    def sign(self, document_id: str) -> Any:
        token = (self.cluster / "gateway/ehr.token").read_text().strip()
        csv = base64.b64encode((self.cluster / "gateway/prescription.csv").read_bytes()).decode()
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        body = json.dumps({"holder": "trial-doctor", "id": document_id, "csv": csv})
        return json.loads(self.request(self.gateway["url"] + "/v1/sign", headers, body)[1])

    def log_in(self, login_url: str, label: str) -> None:
        back = self.origin + "/back"
        url, page = self.request(f"{login_url}&return={quote(back, safe='')}", {"Referer": self.origin + "/"})
        expect(
            label in page and 'name="pin"' in page, "the installed agent asks for the PIN, with the new settings", page
        )
        form = {
            name: html.unescape(value)
            for name, value in re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', page)
        }
        form["pin"] = (self.cluster / "doctor/pin").read_text().strip()
        headers = {"Content-Type": "application/x-www-form-urlencoded", "Origin": f"http://127.0.0.1:{self.port}"}
        page = self.request(url.split("?")[0], headers, urlencode(form))[1]
        link = re.search(r'id="next" href="([^"]*)"', page)
        url, page = self.request(html.unescape(link[1]), {}) if link else ("", page)
        expect(url == back, "the login leads back to the EHR", page)


def check_package(package: Path) -> None:
    for path in package.glob("*.cmd"):
        content = path.read_bytes()
        expect(content.isascii() and content.count(b"\n") == content.count(b"\r\n"), f"{path.name} is ASCII with CRLF")
    notices = (package / "THIRD-PARTY-NOTICES.txt").read_text(encoding="utf-8")
    expect(all(name in notices for name in ["aws-lc-sys", "cryptoki", "mingw-w64"]), "the notices name the libraries")
    expect("no symbols" in run("x86_64-w64-mingw32-nm", package / "warifu.exe")[1], "warifu.exe is stripped")


def install(package: Path, hospital: Hospital) -> None:
    command, settings = package / "install.cmd", package / "settings"
    script(command, 2, "takes no arguments", "an argument is refused", "/quiet")
    script(command, 1, "genesis.toml", "the sample without its files is refused")
    expect(is_absent(), "nothing is installed after a refusal")
    good = hospital.write_settings(settings, "旧病院")
    (settings / "obsolete.pem").touch()
    # Wine has no access control, so a file blocks the folder.
    INSTALLED.touch()
    script(command, 3, "as an administrator", "a folder that cannot be written is reported")
    INSTALLED.unlink()
    task = (package / "task.xml").read_bytes()
    (package / "task.xml").write_text("no task")
    script(command, 5, "incomplete", "a task that cannot be registered is reported")
    (package / "task.xml").write_bytes(task)
    script(command, 0, "Installed the Warifu agent", "the agent is installed")
    version = run("wine", for_wine(INSTALLED / "warifu.exe"), "--version")[1].split()[-1]
    entry = run("wine", "reg", "query", ENTRY)[1]
    expect(f'"{for_wine(INSTALLED / "uninstall.cmd")}"' in entry and version in entry, "Windows lists it", entry)

    before = installed_files()
    shutil.copyfile(settings / "genesis.toml", package / "genesis.toml")
    for text, words, what in [
        ((hospital.cluster / "agent/agent.toml").read_text(), "every user could read", "settings with a terminal key"),
        (good.replace("https://", "http://"), "did not accept", "settings with a gateway without TLS"),
        (good.replace('"genesis.toml"', '"../genesis.toml"'), "outside their folder", "settings with a file elsewhere"),
    ]:
        (settings / "agent.toml").write_text(text, encoding="utf-8")
        script(command, 1, words, f"{what} are refused")
    (settings / "agent.toml").write_text(good, encoding="utf-8")
    (settings / "clinic.key").touch()
    script(command, 1, "every user could read", "a key beside the settings is refused")
    (settings / "clinic.key").unlink()
    expect(installed_files() == before and TASK.exists(), "the refusals left the installation as it was")


def upgrade(package: Path, hospital: Hospital, label: str) -> None:
    before = installed_files()
    hospital.write_settings(package / "settings", label)
    (package / "settings/obsolete.pem").unlink()
    # Windows ignores what follows a program's last section.
    with (package / "warifu.exe").open("ab") as program:
        program.write(b"another build")
    with running("The agent is at", *task_command(package)):
        script(package / "install.cmd", 4, "still in use", "an agent that does not end is not upgraded")
        script(package / "uninstall.cmd", 4, "still in use", "an agent that does not end is not removed")
        expect(installed_files() == before and TASK.exists(), "the installation is as it was")
    script(package / "install.cmd", 0, "Installed the Warifu agent", "the agent is upgraded")
    is_new = (INSTALLED / "warifu.exe").read_bytes() == (package / "warifu.exe").read_bytes()
    expect(is_new and not (INSTALLED / "settings/obsolete.pem").exists(), "the program and the settings are replaced")


def verify(signed: Path, cluster: Path, package: Path, native: Path) -> None:
    trust = cluster / "signed"
    options = ("--policy", "1.2.392.100495.1.5.1.1.0.1", "--waive", "revocation")
    here = run(native, "verify", signed, "--trust", trust, *options)
    there = run("wine", package / "warifu.exe", "verify", for_wine(signed), "--trust", for_wine(trust), *options)
    is_rsa = "xmldsig-more#rsa-sha256" in signed.read_text(encoding="utf-8")
    expect(
        is_rsa and here[0] == there[0] == 0,
        f"{signed.name} has an RSA signature that both programs accept",
        (here, there),
    )


def sign_at_gateway(package: Path, hospital: Hospital, label: str, signed: Path) -> None:
    refusal = hospital.sign("visit-1")
    expect(refusal.get("code") == "login-needed", "the gateway asks for a login", refusal)
    with running("The agent is at", *task_command(package)):
        hospital.log_in(hospital.sign("visit-1")["login_url"], label)
    answer = hospital.sign("visit-1")
    expect("xml" in answer, "the gateway signs while the agent is stopped", answer)
    signed.write_bytes(base64.b64decode(answer["xml"]))


def uninstall(package: Path) -> None:
    script(INSTALLED / "uninstall.cmd", 0, "Removed", "the installed uninstall.cmd removes the agent")
    # Unlike Windows, Wine keeps a running script open, so the empty folder stays.
    expect(not installed_files() and not is_registered(), "no file, task or registry entry remains")
    script(package / "uninstall.cmd", 0, "Removed", "removing it again succeeds")
    expect(is_absent(), "the folder is gone")


def sign_at_clinic(package: Path, cluster: Path, signed: Path) -> None:
    """Signs with an agent that is a terminal itself: the quickstart's, with a state and a port of its own."""
    text = (cluster / "agent/agent.toml").read_text(encoding="utf-8")
    text = re.sub(r'"(/[^"]*)"', lambda found: f"'{for_wine(Path(found[1]))}'", text)
    port = free_port()
    text = re.sub(r"(?m)^listen = .*$", f'listen = "127.0.0.1:{port}"', text)
    text = re.sub(r"(?m)^state = .*$", 'state = "state"', text)
    token_port = free_port()
    text += f'[adapter]\nholders = {{ main = "dr-1" }}\ntoken_port = {token_port}\nsign_port = 0\n'
    (package / "agent.toml").write_text(text, encoding="utf-8", newline="\r\n")
    terminal, config = ["wine", str(package / "warifu.exe"), "terminal"], for_wine(package / "agent.toml")
    result = run(*terminal, "prepare-adapter", "--config", config, "--yes")
    expect(result[0] == 0 and ADAPTER in HOSTS.read_text(), "the machine is prepared for the adapter's calls", result)
    with running("The agent is at", *terminal, "serve", "--config", config):
        token = (package / "state/tokens/ehr.token").read_text()
        agent = HTTPConnection("127.0.0.1", port, timeout=DEADLINE_SECONDS)
        agent.request("POST", "/v1/sessions", '{"holder":"dr-1"}', {"Authorization": f"Bearer {token}"})
        response = agent.getresponse()
        expect(response.status == 200, "a holder logs in at a clinic's agent", response.read())
        data = for_wine(cluster / "agent/prescription.csv")
        result = run(*terminal, "sign", data, for_wine(signed), "--holder", "dr-1", "--agent", config)
        expect(result[0] == 0, "the clinic's agent signs", result)
        answer = adapters_token(token_port, package / "adapter-ca.pem")
        expect(answer["result"], "it answers the adapter's call for a token", answer)
    result = run(*terminal, "prepare-adapter", "--config", config, "--undo", "--yes")
    expect(result[0] == 0 and ADAPTER not in HOSTS.read_text(), "those changes are taken back", result)


def adapters_token(port: int, ca: Path) -> Any:
    adapter = HTTPConnection(ADAPTER, port)
    plain = socket.create_connection(("127.0.0.1", port), DEADLINE_SECONDS)
    adapter.sock = ssl.create_default_context(cafile=ca).wrap_socket(plain, server_hostname=ADAPTER)
    adapter.request("GET", "/token?secondarycert-id=main")
    return json.load(adapter.getresponse())


def main() -> None:
    archive, native = map(Path, sys.argv[1:])
    with tempfile.TemporaryDirectory() as name:
        scratch = Path(name)
        # Windows names a second download like this.
        package, cluster = scratch / "Downloads (2)/warifu-windows", scratch / "cluster"
        with zipfile.ZipFile(archive) as packed:
            packed.extractall(package.parent)
        check_package(package)
        script(package / "uninstall.cmd", 0, "Removed", "anything from an earlier run is removed")
        with running("everything lies in", native, "quickstart", "--nodes", "3", "--keep", "--dir", cluster):
            hospital, label = Hospital(cluster), "見本病院"
            install(package, hospital)
            upgrade(package, hospital, label)
            sign_at_gateway(package, hospital, label, scratch / "by-gateway.xml")
            verify(scratch / "by-gateway.xml", cluster, package, native)
            uninstall(package)
            sign_at_clinic(package, cluster, scratch / "by-agent.xml")
            verify(scratch / "by-agent.xml", cluster, package, native)


if __name__ == "__main__":
    main()
