"""Uses each generated Python client, with the `setup.json` that vendor.py writes. The Java files take the same steps."""

# The generated packages exist only during the trial.
# mypy: disable-error-code="import-not-found"

import base64
import hashlib
import importlib
import json
import secrets
import ssl
import subprocess
import time
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ed25519, padding

SETUP = json.loads(Path("setup.json").read_text())
CLINIC, PHARMACY = SETUP["clinic"], SETUP["pharmacy"]
HOUR = 3_600_000


class Caller:
    """Calls the operations of a generated package, each of which is a module."""

    def __init__(self, package: str, client: Any) -> None:
        self.package, self.client = package, client
        self.models = importlib.import_module(f"{package}.models")

    def __call__(self, operation: str, *path: Any, **arguments: Any) -> Any:
        return importlib.import_module(f"{self.package}.api.{operation}").sync(*path, client=self.client, **arguments)


def with_token(package: str, url: str, token_file: str) -> Caller:
    tls, token = ssl.create_default_context(cafile=SETUP["gateway"]["ca"]), Path(token_file).read_text().strip()
    return Caller(package, importlib.import_module(package).AuthenticatedClient(url, token, verify_ssl=tls))


def with_certificate(package: str, name: str) -> Caller:
    tls, stem = ssl.create_default_context(cafile=SETUP[package]["ca"]), f"{SETUP['directory']}/cluster/clients/{name}"
    tls.load_cert_chain(f"{stem}.pem", f"{stem}.key")
    return Caller(package, importlib.import_module(package).Client(SETUP[package]["url"], verify_ssl=tls))


def encode(data: bytes) -> str:
    return base64.b64encode(data).decode()


def read(path: str) -> str:
    return encode(Path(path).read_bytes())


def now() -> int:
    return int(time.time()) * 1000


def stamp(xml: str, name: str) -> str:
    Path(f"{name}.xml").write_bytes(base64.b64decode(xml))
    command = ["trial-ca", "stamp", f"{name}.xml", "--dir", SETUP["timestamp_ca"], "--out", f"{name}-stamped.xml"]
    subprocess.run([SETUP["warifu"], *command], check=True, stdout=subprocess.DEVNULL)
    return read(f"{name}-stamped.xml")


def prescribe_and_dispense(clinic: Caller, pharmacy: Caller) -> None:
    models, doctor, name = clinic.models, CLINIC["holder"], f"python-{clinic.package}"
    assert clinic("signing.status").cluster.reachable
    session = clinic("signing.log_in", body=models.NewSession(holder=doctor, hours=8))
    assert session.not_after > now() and session.signer.credential == CLINIC["credential"], session

    assert clinic("signing.check_document", body=models.DataToCheck(csv=read(CLINIC["csv"]))).warnings == []
    good = models.DocumentRequest(holder=doctor, id=name, csv=read(CLINIC["csv"]))
    batch = models.BatchRequest([good, models.DocumentRequest(holder=doctor, csv="")])
    signed, refused = clinic("signing.sign_batch", body=batch).results
    assert not signed.code and b"rsa-sha256" in base64.b64decode(signed.xml), signed
    assert (refused.code, refused.retry) == ("csv-empty", models.Retry.NO) and not refused.xml, refused

    prescription = models.VerifyRequest(stamp(signed.xml, name))
    (signature,) = pharmacy("signing.verify_document", body=prescription).signatures
    assert signature.checks.revocation == signature.timestamps.signature == models.Check.PASSED, signature
    assert isinstance(signature.trust, models.TrustReportChained), signature

    record = models.DocumentRequest(
        PHARMACY["holder"], kind=models.DocumentKind.DISPENSING, csv=read(PHARMACY["csv"]), prescription=prescription.xml
    )
    report = pharmacy("signing.verify_document", body=models.VerifyRequest(pharmacy("signing.sign", body=record).xml))
    assert report.valid and len(report.signatures) == 2, report
    record.prescription = read(f"{SETUP['directory']}/pharmacy/revoked.xml")
    error = pharmacy("signing.sign", body=record)
    assert error.code == "prescription-unverified", error


def at_agent() -> None:
    prescribe_and_dispense(*[with_token("agent", at["agent"], at["token_file"]) for at in [CLINIC, PHARMACY]])


def at_gateway() -> None:
    url = SETUP["gateway"]["url"]
    prescribe_and_dispense(*[with_token("gateway", url, at["gateway_token_file"]) for at in [CLINIC, PHARMACY]])


def message(tag: str, value: object) -> bytes:
    return f"warifu-{tag}-v1\n{json.dumps(value, separators=(',', ':'))}".encode()


def log_in(clinic: Caller, key: Any) -> Any:
    models, pem = clinic.models, Path("card.pem").read_bytes()
    card: Any = serialization.load_pem_private_key(pem, Path(CLINIC["pin_file"]).read_bytes().strip())
    certificate = encode(x509.load_pem_x509_certificate(pem).public_bytes(serialization.Encoding.DER))
    terminal = json.loads(Path(CLINIC["terminal_key"]).read_text())
    terminal_key = ed25519.Ed25519PrivateKey.from_private_bytes(base64.b64decode(terminal["key"]["secret"]))
    statement = models.Statement(
        cluster=SETUP["cluster"],
        credential=clinic("platform.credential_by_card", body=models.CardShown(certificate)).credential,
        session_key="ed25519:" + key.public_key().public_bytes_raw().hex(),
        facility=CLINIC["facility"],
        terminal=terminal["terminal"],
        purpose=models.Purpose.E_PRESCRIPTION,
        not_before=now(),
        not_after=now() + HOUR,
        max_signatures=2,
        nonce=secrets.token_hex(32),
    )
    opening = models.SessionOpening(
        statement=statement,
        card_certificate=certificate,
        intermediates=[],
        card_signature=encode(card.sign(message("session", statement.to_dict()), padding.PKCS1v15(), hashes.SHA256())),
        terminal_signature=encode(terminal_key.sign(message("terminal", statement.to_dict()))),
        possession=encode(key.sign(message("possession", statement.to_dict()))),
    )
    session = clinic("platform.open_session", body=opening).session
    assert clinic("platform.read_session", session).session.statement == statement
    return session


def at_coordinator() -> None:
    clinic, operations = with_certificate("coordinator", "clinic"), with_certificate("coordinator", "operations")
    models, key = clinic.models, ed25519.Ed25519PrivateKey.generate()
    assert operations("status.status").cluster == SETUP["cluster"]
    assert operations("registry.credential", CLINIC["credential"]).credential.state == models.CredentialState.ACTIVE
    assert operations("registry.credential", "0" * 32).status == 404

    session, documents = log_in(clinic, key), []
    for seq, element in enumerate([SETUP["unsigned"]["element"], "another element"], 1):
        digest = hashlib.sha256(element.encode()).hexdigest()
        request = models.Request(session, seq, models.DocumentKind.PRESCRIPTION, f"python-{seq}", digest, now())
        signature = encode(key.sign(message("request", request.to_dict())))
        documents.append(models.SignDocument(SETUP["unsigned"]["xml"], models.SignedRequest(request, signature)))
    signed, refused = clinic("platform.sign", body=models.SignBody(documents)).results
    assert isinstance(signed, models.SignResultSigned) and "rsa-sha256" in signed.xml, signed
    assert isinstance(refused, models.SignResultFailed) and refused.problem.fault == models.Fault.REQUEST, refused
    closing = models.SessionClosing(session, encode(key.sign(message("close", session))))
    assert isinstance(clinic("platform.close_session", session, body=closing), models.OrderAnswer)


def at_registrar() -> None:
    portal, desk = with_certificate("registrar", "clinic"), with_certificate("registrar", "ca-desk")
    models = portal.models
    standing = portal("portal.submit", body=models.Submission(read("application.cms")))
    assert standing.stage == models.Stage.REVIEW and abs(standing.received_at - now()) < HOUR, standing
    assert desk("desk.dossier", standing.id).task == models.TaskAsString.NEW
    error = portal("portal.submit", body=models.Submission(encode(b"not CMS")))
    assert error.refusal.reason == models.Reason.CMS_MALFORMED, error


def sample_bodies() -> None:
    """The coordinator's sample bodies have every field and variant. Each must come back from its class unchanged."""
    models = importlib.import_module("coordinator.models")
    for line in Path(SETUP["bodies"]).read_text().splitlines():
        name, body = line.replace("CardDetails", "CardAnswer").split(" ", 1)
        value = json.loads(body)
        # A union has no class of its own.
        if isinstance(value, str):
            assert getattr(models, f"{name}AsString")(value) == value, line
        else:
            model = getattr(models, name, None) or getattr(models, f"{name}AsObject")
            assert model.from_dict(value).to_dict() == value, line


if __name__ == "__main__":
    for step in [sample_bodies, at_coordinator, at_registrar, at_agent, at_gateway]:
        step()
        print(f"Python: {step.__name__.replace('_', ' ')}: ok", flush=True)
