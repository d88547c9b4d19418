"""A virtual My Number Card: its JPKI application, on a reader of vsmartcard's vpcd. See README.md."""

import argparse
import hmac
import socket
import struct
import subprocess
import sys
from dataclasses import dataclass
from enum import IntEnum
from pathlib import Path

ATR = bytes.fromhex("3be000ff8131fe4514")
JPKI_AID = bytes.fromhex("d392f000260100000001")
SELECT, READ_BINARY, VERIFY, SIGN = b"\x00\xa4", b"\x00\xb0", b"\x00\x20", b"\x80\x2a"
BY_FILE_ID, BY_NAME = 2, 4
FIRST_READER_PORT = 35963
GET_ATR = b"\x04"  # vpcd's other one-byte messages switch the power or reset the card.


class Status(IntEnum):
    OK = 0x9000
    TRIES_LEFT = 0x63C0
    WRONG_LENGTH = 0x6700
    PIN_NEEDED = 0x6982
    LOCKED = 0x6984
    WRONG_FILE = 0x6986
    NOT_FOUND = 0x6A82
    BEYOND_END = 0x6B00
    UNKNOWN_COMMAND = 0x6D00


def openssl(*arguments: str | Path, data: bytes = b"") -> bytes:
    return subprocess.check_output(["openssl", *arguments], input=data)


def response(status: int, data: bytes = b"") -> bytes:
    return data + struct.pack(">H", status)


@dataclass
class Pin:
    """A PIN file. Its counter is on disk, so that it outlasts the card's removal."""

    secret: bytes
    counter: Path
    tries_max: int
    is_verified: bool = False

    def verify(self, typed: bytes) -> bytes:
        tries = int(self.counter.read_text()) if self.counter.exists() else self.tries_max
        if not typed:  # Unlike most cards, this one gives the count even after a login.
            return response(Status.TRIES_LEFT | tries)
        if tries == 0:
            return response(Status.LOCKED)
        self.is_verified = hmac.compare_digest(typed, self.secret)
        tries = self.tries_max if self.is_verified else tries - 1
        self.counter.write_text(f"{tries}\n")
        return response(Status.OK if self.is_verified else Status.TRIES_LEFT | tries)


@dataclass
class Certificate:
    der: bytes
    pin: Pin | None = None

    def read(self, offset: int, length: int) -> bytes:
        if self.pin and not self.pin.is_verified:
            return response(Status.PIN_NEEDED)
        if offset >= len(self.der):
            return response(Status.BEYOND_END)
        return response(Status.OK, self.der[offset : offset + length])


@dataclass
class Key:
    file: Path
    pin: Pin

    def sign(self, digest_info: bytes) -> bytes:
        """Pads as PKCS #1 v1.5 and signs. The caller has hashed."""
        if not self.pin.is_verified:
            return response(Status.PIN_NEEDED)
        password = f"file:{self.file.with_suffix('.pin')}"
        return response(Status.OK, openssl("pkeyutl", "-sign", "-inkey", self.file, "-passin", password, data=digest_info))


File = Pin | Certificate | Key


def load_files(directory: Path) -> dict[int, File]:
    """Returns the application's files by their identifiers."""

    def pin(name: str, tries_max: int) -> Pin:
        return Pin((directory / f"{name}.pin").read_bytes().strip(), directory / f"{name}.tries", tries_max)

    def der(name: str) -> bytes:
        return openssl("x509", "-in", directory / f"{name}.pem", "-outform", "DER")

    auth, sign = pin("auth", 3), pin("sign", 5)
    return {
        0x01: Certificate(der("sign"), sign),
        0x02: Certificate(der("sign-ca")),
        0x0A: Certificate(der("auth")),
        0x0B: Certificate(der("auth-ca")),
        0x17: Key(directory / "auth.pem", auth),
        0x18: auth,
        0x1A: Key(directory / "sign.pem", sign),
        0x1B: sign,
    }


@dataclass
class Card:
    files: dict[int, File]
    is_in_application: bool = False
    selected: File | None = None

    def reset(self) -> None:
        self.is_in_application, self.selected = False, None
        for file in self.files.values():
            if isinstance(file, Pin):
                file.is_verified = False

    def select(self, how: int, name: bytes) -> bytes:
        file = self.files.get(int.from_bytes(name, "big"))
        if how == BY_NAME and name == JPKI_AID:
            self.reset()  # This is how OpenSC logs out.
            self.is_in_application = True
        elif how == BY_FILE_ID and self.is_in_application and file:
            self.selected = file
        else:
            return response(Status.NOT_FOUND)
        return response(Status.OK)

    def answer(self, apdu: bytes) -> bytes:
        """Answers a short APDU."""
        if len(apdu) < 4:
            return response(Status.WRONG_LENGTH)
        command, length = apdu[:2], int.from_bytes(apdu[4:5], "big")
        data = apdu[5 : 5 + length]
        if command == SELECT:
            return self.select(apdu[2], data)
        if command == READ_BINARY and isinstance(self.selected, Certificate):
            return self.selected.read(int.from_bytes(apdu[2:4], "big"), length or 256)
        if command == VERIFY and isinstance(self.selected, Pin):
            return self.selected.verify(data)
        if command == SIGN and isinstance(self.selected, Key):
            return self.selected.sign(data)
        return response(Status.WRONG_FILE if command in (READ_BINARY, VERIFY, SIGN) else Status.UNKNOWN_COMMAND)


def serve(card: Card, reader: socket.socket, pull_at_signature: bool) -> None:
    """Answers vpcd, whose messages each follow two bytes of length, until it hangs up."""
    while len(header := reader.recv(2, socket.MSG_WAITALL)) == 2:
        # vpcd writes length and message apart, so a delayed ACK would cost 40 ms for each APDU.
        reader.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)
        message = reader.recv(int.from_bytes(header, "big"), socket.MSG_WAITALL)
        if message == GET_ATR:
            reply = ATR
        elif len(message) == 1:
            card.reset()
            continue
        elif pull_at_signature and message.startswith(SIGN):
            return
        else:
            reply = card.answer(message)
            shown = message if message.startswith(SELECT) else message[:5]  # Never a PIN.
            print(shown.hex(), reply[-2:].hex(), file=sys.stderr)
        reader.sendall(struct.pack(">H", len(reply)) + reply)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=Path, help="the card's files, from new-card")
    parser.add_argument("--reader", type=int, choices=(0, 1), default=0)
    parser.add_argument("--pull-at-signature", action="store_true", help="leave the reader instead of signing")
    arguments = parser.parse_args()
    card = Card(load_files(arguments.directory))
    with socket.create_connection(("127.0.0.1", FIRST_READER_PORT + arguments.reader)) as reader:
        serve(card, reader, arguments.pull_at_signature)


if __name__ == "__main__":
    main()
