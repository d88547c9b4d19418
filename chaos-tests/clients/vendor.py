"""Starts a sandbox and a registrar in the current directory, and runs the clients that `.ci/trials/clients` has built.

Usage: vendor.py WARIFU
"""

import base64
import contextlib
import json
import os
import socket
import subprocess
import sys
import time
import tomllib
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
COORDINATOR = HERE.parents[1] / "coordinator"
WARIFU = sys.argv[1]
START_SECONDS = 60
JPKI_SIGNATURE_POLICY = "1.2.392.200149.8.5.1.1.20"
NAME, NUMBER, BORN, REGISTERED = "試験 花子", "900003", "1985-04-12", "2010-04-20"


def warifu(*words: str, **options: str | Path) -> None:
    flags = [f"--{name.replace('_', '-')}={value}" for name, value in options.items()]
    subprocess.run([WARIFU, *words, *flags], check=True, stdout=subprocess.DEVNULL)


def start(stack: contextlib.ExitStack, *words: str) -> "subprocess.Popen[bytes]":
    with open(f"{words[0]}.log", "wb") as log:
        process = stack.enter_context(subprocess.Popen([WARIFU, *words], stdout=subprocess.PIPE, stderr=log))
    stack.callback(process.terminate)
    return process


def start_sandbox(stack: contextlib.ExitStack) -> Any:
    printed = b""
    for line in start(stack, "sandbox", "--dir", "sandbox", "--free-ports", "--json").stdout or []:
        printed += line
        if line == b"}\n":
            return json.loads(printed)
    raise AssertionError(Path("sandbox.log").read_text())


def start_registrar(stack: contextlib.ExitStack, cluster: Path, setup: Any) -> dict[str, str]:
    """Starts a registrar with the settings of the quickstart's."""
    home = cluster / "registrar"
    warifu("trial-ca", "https", "127.0.0.1", dir=home)
    (home / "https.crt").rename(home / "https.pem")
    issuer = home / "trial-jpki-signature"
    warifu("trial-ca", "crl", kind="jpki-signature", dir=issuer, number="1", out=home / "signature.crl")
    (home / "licences.csv").write_text(
        f"資格,登録番号,氏名,生年月日,登録年月日,状態\n歯科医師,{NUMBER},{NAME},{BORN},{REGISTERED},有効\n"
    )
    clients = tomllib.loads((cluster / "coordinator/config.toml").read_text())["clients"]
    spki = {client["name"]: client["spki"] for client in clients}
    with socket.create_server(("127.0.0.1", 0)) as free:
        host, port = free.getsockname()
    template = (COORDINATOR / "trial/src/cluster/registrar.toml").read_text()
    settings = template.format(
        address=f"{host}:{port}",
        url=setup["coordinator"]["url"],
        ca='"../clients/ca.pem"',
        certificate='"../clients/ca-desk.pem"',
        key='"../clients/ca-desk.key"',
        portal=spki["clinic"],
        desk=spki["ca-desk"],
        policy=JPKI_SIGNATURE_POLICY,
        keys="at_sites = true",
        chain="",
        program=json.dumps(WARIFU),
    )
    (home / "registrar.toml").write_text(settings)
    process = start(stack, "registrar", "serve", "--config", str(home / "registrar.toml"))
    deadline = time.monotonic() + START_SECONDS
    while process.poll() is None and time.monotonic() < deadline:
        with contextlib.suppress(ConnectionRefusedError), socket.create_connection((host, port)):
            return {"url": f"https://{host}:{port}", "ca": str(home / "https-ca.pem")}
        time.sleep(0.1)
    raise AssertionError(Path("registrar.log").read_text())


def write_application(cluster: Path, setup: Any) -> None:
    """Has a dentist sign `application.cms`, for the clients to hand in."""
    pin, issuer = setup["clinic"]["pin_file"], cluster / "registrar/trial-jpki-signature"
    Path("password").write_text("TRIAL123")
    warifu("card", "new-trial", out="dentist.json", kind="mnc", trial_ca=cluster / "trial-jpki", pin_file=pin)
    person = {"name": NAME, "born": BORN, "password_file": "password"}
    warifu("card", "add-signature", "dentist.json", trial_ca=issuer, address="東京都千代田区試験1番", **person)
    person |= {"latin_name": "TRIAL Shikaishi", "licence": "dentist", "number": NUMBER, "registered": REGISTERED}
    warifu("apply", card="dentist.json", pin_file=pin, genesis=setup["genesis"], out="application.cms", **person)


def export_keys(cluster: Path, clinic: Any) -> None:
    """Writes the doctor's card as `card.pem`, and it and the TLS clients as PKCS#12 for Java."""
    warifu("card", "export", clinic["card"], pin_file=clinic["pin_file"], out="card.pem")
    export = ["openssl", "pkcs12", "-export", "-passin", f"file:{clinic['pin_file']}", "-passout", "pass:trial"]
    subprocess.run([*export, "-name", "card", "-in", "card.pem", "-out", "card.p12"], check=True)
    for name in ["clinic", "ca-desk", "operations"]:
        stem = cluster / "clients" / name
        subprocess.run([*export, "-in", f"{stem}.pem", "-inkey", f"{stem}.key", "-out", f"{name}.p12"], check=True)


def unsigned_prescription(clinic: Any) -> dict[str, str]:
    """Returns a document for the coordinator, and the canonical form of its signed element."""
    csv = base64.b64encode(Path(clinic["csv"]).read_bytes()).decode()
    element = f'<PrescriptionDocument id="PrescriptionDocument">{csv}</PrescriptionDocument>'
    management = '<PrescriptionManagement id="PrescriptionManagement"><Version Value="EPS1.0"/></PrescriptionManagement>'
    xml = f'<Document id="Document"><Prescription>{management}{element}<PrescriptionSign/></Prescription></Document>'
    return {"xml": xml, "element": element}


def run_examples(setup: Any) -> None:
    """Runs each program of `examples` at the clinic's agent and at the gateway."""
    clinic, ca = setup["clinic"], setup["gateway"]["ca"]
    servers = {
        "agent": [clinic["agent"], clinic["token_file"]],
        "gateway": [setup["gateway"]["url"], clinic["gateway_token_file"]],
    }
    for name, server in servers.items():
        commands = {
            "typescript-fetch": ["node", "prescribe.js"],
            "csharp": ["dotnet", "bin/Prescribe.dll"],
            "go": ["./prescribe"],
            "java": ["java", "-XX:TieredStopAtLevel=1", "Prescribe"],
            "python": [sys.executable, "-B", "prescribe.py"],
        }
        environment = os.environ | {"SSL_CERT_FILE": ca, "NODE_EXTRA_CA_CERTS": ca, "PYTHONPATH": "client"}
        for generator, command in commands.items():
            arguments = [*command, *server, clinic["holder"], clinic["csv"]]
            subprocess.run(arguments, cwd=f"defaults/{generator}/{name}", env=environment, check=True)
            print(f"-g {generator}: at {name}: ok", flush=True)


def main() -> None:
    os.umask(0o077)
    with contextlib.ExitStack() as stack:
        setup = start_sandbox(stack)
        cluster = Path(setup["directory"]) / "cluster"
        write_application(cluster, setup)
        export_keys(cluster, setup["clinic"])
        setup |= {
            "registrar": start_registrar(stack, cluster, setup),
            "unsigned": unsigned_prescription(setup["clinic"]),
            "bodies": str(COORDINATOR / "daemon/tests/api/support/bodies.txt"),
            "warifu": WARIFU,
        }
        Path("setup.json").write_text(json.dumps(setup))
        run_examples(setup)
        subprocess.run([sys.executable, "-B", HERE / "calls.py"], check=True)
        subprocess.run(["java", "-XX:TieredStopAtLevel=1", "Calls"], check=True)


if __name__ == "__main__":
    main()
