#!/usr/bin/env python3
"""Prints the copyright notices and licences of the libraries that are linked into packages of this workspace."""

import argparse
import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
LICENCE_FILE = re.compile(r"(?!.*\.rs$)(licen[cs]e|copying|copyright|notice|unlicense)", re.IGNORECASE)
# What these directories hold is not linked, and SQLCipher is an unused alternative to SQLite.
UNLINKED = {"tests", "examples", "benches", "sqlcipher"}
BSD_2_CLAUSE = """\
Redistribution and use in source and binary forms, with or without modification, are permitted provided that the
following conditions are met:

1. Redistributions of source code must retain the above copyright notice, this list of conditions and the following
   disclaimer.
2. Redistributions in binary form must reproduce the above copyright notice, this list of conditions and the following
   disclaimer in the documentation and/or other materials provided with the distribution.

THIS SOFTWARE IS PROVIDED BY THE COPYRIGHT HOLDERS AND CONTRIBUTORS "AS IS" AND ANY EXPRESS OR IMPLIED WARRANTIES,
INCLUDING, BUT NOT LIMITED TO, THE IMPLIED WARRANTIES OF MERCHANTABILITY AND FITNESS FOR A PARTICULAR PURPOSE ARE
DISCLAIMED. IN NO EVENT SHALL THE COPYRIGHT HOLDER OR CONTRIBUTORS BE LIABLE FOR ANY DIRECT, INDIRECT, INCIDENTAL,
SPECIAL, EXEMPLARY, OR CONSEQUENTIAL DAMAGES (INCLUDING, BUT NOT LIMITED TO, PROCUREMENT OF SUBSTITUTE GOODS OR
SERVICES; LOSS OF USE, DATA, OR PROFITS; OR BUSINESS INTERRUPTION) HOWEVER CAUSED AND ON ANY THEORY OF LIABILITY,
WHETHER IN CONTRACT, STRICT LIABILITY, OR TORT (INCLUDING NEGLIGENCE OR OTHERWISE) ARISING IN ANY WAY OUT OF THE USE OF
THIS SOFTWARE, EVEN IF ADVISED OF THE POSSIBILITY OF SUCH DAMAGE."""
RULE = "=" * 100


def cargo(*arguments: str) -> str:
    return subprocess.run(
        ["cargo", *arguments, "--locked"], cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True
    ).stdout


def read(path: Path) -> str:
    return path.read_text(encoding="utf-8", errors="replace").strip()


def texts(crate: dict[str, Any]) -> list[str]:
    """Returns a crate's licence files, with those of the C libraries in it."""
    directory = Path(crate["manifest_path"]).parent
    found = [
        read(path)
        for path in sorted(directory.rglob("*"))
        if path.is_file() and LICENCE_FILE.match(path.name) and UNLINKED.isdisjoint(path.relative_to(directory).parts)
    ]
    if found:
        return found
    # Some crates are published without their licence files.
    choices = re.split(r" OR |/", crate["license"] or "")
    if "Apache-2.0" in choices:
        return [read(ROOT / "LICENSE-APACHE")]
    authors = ", ".join(crate["authors"]) or f"The authors of {crate['name']}"
    terms = {
        "MIT": "Permission is" + read(ROOT / "LICENSE-MIT").split("Permission is")[1],
        "BSD-2-Clause": BSD_2_CLAUSE,
    }
    for choice in choices:
        if choice in terms:
            return [f"Copyright (c) {authors}\n\n{terms[choice]}"]
    sys.exit(
        f"error: {crate['name']} has no file for its licence ({crate['license']}); add that text to .ci/lib/notices.py"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--target", help="the target triple (default: this machine's)")
    parser.add_argument("--no-default-features", action="store_true", help="as for cargo build")
    parser.add_argument("packages", nargs="+", metavar="PACKAGE")
    arguments = parser.parse_args()
    options = [f"--package={package}" for package in arguments.packages]
    options += [f"--target={arguments.target}"] if arguments.target else []
    options += ["--no-default-features"] if arguments.no_default_features else []
    tree = cargo("tree", "--edges=normal,no-proc-macro", "--prefix=none", *options)
    linked = {tuple(line.split()[:2]) for line in tree.splitlines()}
    crates = json.loads(cargo("metadata", "--format-version=1"))["packages"]

    users = {read(ROOT / "LICENSE-APACHE"): ["The Rust standard library (MIT OR Apache-2.0)"]}
    for crate in crates:
        if crate["source"] and (crate["name"], f"v{crate['version']}") in linked:
            for text in dict.fromkeys(texts(crate)):
                users.setdefault(text, []).append(f"{crate['name']} {crate['version']} ({crate['license']})")
    sections = ["Warifu's programs contain the libraries below. Each list is followed by a text that applies to it."]
    sections += ["\n".join([RULE, *names, RULE, "", text]) for text, names in users.items()]
    sys.stdout.buffer.write(("\n\n".join(sections) + "\n").encode())


if __name__ == "__main__":
    main()
