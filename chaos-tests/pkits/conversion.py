"""Turns a signed mail of PKITS into a signed prescription with the same path.

The end entity needs a doctor's extensions, so its CA's published key certifies it again. Every other byte of
the certificates and CRLs stays as NIST made it.
"""

import base64
import email
import hashlib
import subprocess
from dataclasses import dataclass
from pathlib import Path

TIME = "2026-04-01T09:00:00+09:00"
OCTETS, OID, UTF8, SEQUENCE, SET, CONTEXT = 0x04, 0x06, 0x0C, 0x30, 0x31, 0xA0
BASIC_CONSTRAINTS = bytes.fromhex("0603551d13")
# Positions in a TBSCertificate.
SERIAL, ISSUER, PUBLIC_KEY = 1, 3, 6


def encode(tag: int, *parts: bytes) -> bytes:
    body = b"".join(parts)
    length = len(body).to_bytes(max(1, (len(body).bit_length() + 7) // 8))
    return bytes([tag] if len(body) < 0x80 else [tag, 0x80 | len(length)]) + length + body


def bounds(der: bytes) -> slice:
    """Returns the place of the first element's content."""
    if der[1] < 0x80:
        return slice(2, 2 + der[1])
    start = 2 + (der[1] & 0x7F)
    return slice(start, start + int.from_bytes(der[2:start]))


def content(der: bytes) -> bytes:
    return der[bounds(der)]


def children(der: bytes) -> list[bytes]:
    rest, found = content(der), []
    while rest:
        end = bounds(rest).stop
        found.append(rest[:end])
        rest = rest[end:]
    return found


def fields(certificate: bytes) -> list[bytes]:
    return children(children(certificate)[0])


def doctors_extensions() -> list[bytes]:
    """Returns a critical key usage of nonRepudiation, and the hcRole of ISO 17090."""
    key_usage, directory_attributes, hc_role, national_roles = (
        encode(OID, bytes.fromhex(oid)) for oid in ("551d0f", "551d09", "288185420001", "2a830886910f01060101")
    )
    role = encode(SET, encode(CONTEXT, national_roles), encode(CONTEXT + 2, encode(UTF8, b"Medical Doctor")))
    attribute = encode(SEQUENCE, hc_role, encode(SET, encode(SET, encode(SEQUENCE, encode(CONTEXT, role)))))
    return [
        encode(SEQUENCE, key_usage, b"\x01\x01\xff", encode(OCTETS, b"\x03\x02\x06\x40")),
        encode(SEQUENCE, directory_attributes, encode(OCTETS, encode(SEQUENCE, attribute))),
    ]


def is_signed_by(certificate: bytes, ca: bytes) -> bool:
    signed, _, signature = children(certificate)
    key = content(children(fields(ca)[PUBLIC_KEY])[1])[1:]
    modulus, exponent = (int.from_bytes(content(number)) for number in children(key))
    padded = pow(int.from_bytes(content(signature)), exponent, modulus)
    return padded.to_bytes(len(key)).endswith(hashlib.sha256(signed).digest())


def element(name: str, *parts: str, **attributes: str) -> str:
    """Writes an element in canonical form, if the attributes are in canonical order."""
    written = "".join(f' {key}="{value}"' for key, value in attributes.items())
    return f"<{name}{written}>{''.join(parts)}</{name}>"


def binary(name: str, data: bytes, **attributes: str) -> str:
    return element(name, base64.b64encode(data).decode(), **attributes)


@dataclass
class Converted:
    prescription: str
    cas: list[bytes]
    crls: list[bytes]


class Converter:
    def __init__(self, data: Path, scratch: Path) -> None:
        self.data, self.scratch = data, scratch
        self.names = {path.read_bytes(): path.stem for path in (data / "certs").iterdir()}
        self.root = (data / "certs/TrustAnchorRootCertificate.crt").read_bytes()

    def convert(self, mail: Path) -> Converted:
        *_, attachment = email.message_from_string(mail.read_text()).walk()
        signed_data = content(children(base64.b64decode(str(attachment.get_payload())))[1])
        *_, certificates, crls, signers = children(signed_data)
        by_id = {(fields(one)[ISSUER], fields(one)[SERIAL]): one for one in children(certificates)}
        issuer, serial = children(children(content(signers))[1])
        holder = by_id[issuer, serial]
        cas = sorted({self.root, *children(certificates)} - {holder})
        return Converted(self.prescription(holder, self.reissue(holder, cas)), cas, children(crls))

    def sign(self, certificate: bytes, message: bytes) -> bytes:
        key = self.scratch / f"{self.names[certificate]}.key"
        if not key.exists():
            store = self.data / "pkcs12" / f"{key.stem}.p12"
            options = ["-legacy", "-nocerts", "-noenc", "-password", "pass:password"]
            subprocess.check_call(["openssl", "pkcs12", *options, "-in", store, "-out", key])
        return subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", key], input=message)

    def reissue(self, holder: bytes, cas: list[bytes]) -> bytes:
        *unchanged, extensions = fields(holder)
        by_oid = {children(one)[0]: one for one in children(content(extensions)) + doctors_extensions()}
        # A CA cannot sign a prescription, which would hide the verdict on its path. Only a CRL's scope depends on it.
        if "onlyContains" not in self.names[holder]:
            by_oid.pop(BASIC_CONSTRAINTS, None)
        signed = encode(SEQUENCE, *unchanged, encode(CONTEXT + 3, encode(SEQUENCE, *by_oid.values())))
        _, algorithm, signature = children(holder)
        # A signature that no CA made stays, and so stays wrong.
        if issuers := [ca for ca in cas if is_signed_by(holder, ca)]:
            signature = encode(signature[0], b"\0", self.sign(issuers[0], signed))
        elif self.names[holder] != "InvalidEESignatureTest3EE":
            raise ValueError(f"no CA has signed {self.names[holder]}")
        return encode(SEQUENCE, signed, algorithm, signature)

    def prescription(self, holder: bytes, certificate: bytes) -> str:
        dsig, xades = "http://www.w3.org/2000/09/xmldsig#", "http://uri.etsi.org/01903/v1.3.2#"
        c14n = "http://www.w3.org/2001/10/xml-exc-c14n#"

        def refer(part: str, **attributes: str) -> str:
            transforms = element("Transforms", element("Transform", Algorithm=c14n))
            method = element("DigestMethod", Algorithm="http://www.w3.org/2001/04/xmlenc#sha256")
            value = binary("DigestValue", hashlib.sha256(part.encode()).digest())
            return element("Reference", transforms, method, value, **attributes)

        data = binary("PrescriptionDocument", b"SJ1\n51,20260401\n", id="PrescriptionDocument")
        key = element("KeyInfo", element("X509Data", binary("X509Certificate", certificate)), xmlns=dsig, Id="key")
        time = element("SignedSignatureProperties", element("SigningTime", TIME))
        properties = element("SignedProperties", time, xmlns=xades, Id="properties")
        signed = element(
            "SignedInfo",
            element("CanonicalizationMethod", Algorithm=c14n),
            element("SignatureMethod", Algorithm="http://www.w3.org/2001/04/xmldsig-more#rsa-sha256"),
            refer(data, URI="#PrescriptionDocument"),
            refer(key, URI="#key"),
            refer(properties, Type="http://uri.etsi.org/01903#SignedProperties", URI="#properties"),
            xmlns=dsig,
        )
        value = binary("SignatureValue", self.sign(holder, signed.encode()))
        wrapped = element("Object", element("QualifyingProperties", properties, xmlns=xades, Target="#PrescriptionSign"))
        signature = element("Signature", signed, value, key, wrapped, xmlns=dsig, Id="PrescriptionSign")
        management = element("PrescriptionManagement", element("Version", Value="EPS1.0"), id="PrescriptionManagement")
        parts = element("Prescription", management, data, element("PrescriptionSign", signature))
        return element("Document", parts, id="Document")
