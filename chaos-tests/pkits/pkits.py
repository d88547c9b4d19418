"""Usage: pkits.py WARIFU PKITS_DATA. Compares the verdicts of `warifu verify` with those that NIST expects."""

import json
import subprocess
import sys
import tempfile
import tomllib
from collections import Counter
from pathlib import Path

from conversion import TIME, Converted, Converter

# All mails but the three with DSA keys, which HPKI does not have.
MAILS = 221
# The paths that are invalid although their names do not say so.
INVALID = {"MissingCRLTest1", *(f"DifferentPoliciesTest{number}" for number in (4, 5, 7, 8, 9, 12))}
TEST_POLICIES = "2.16.840.1.101.3.2.1.48"
# Whether a path is valid if the test policy of that number is required (PKITS sections 4.8 and 4.10).
WITH_POLICY = {
    "AllCertificatesSamePolicyTest1": {1: True, 2: False},
    "AllCertificatesNoPoliciesTest2": {1: False},
    "DifferentPoliciesTest3": {1: False, 2: False},
    "OverlappingPoliciesTest6": {1: True, 2: False},
    "AllCertificatesSamePoliciesTest10": {1: True, 2: True},
    "AllCertificatesAnyPolicyTest11": {1: True},
    "AllCertificatesSamePoliciesTest13": {1: True, 2: True, 3: True},
    "AnyPolicyTest14": {1: True, 2: False},
    "ValidPolicyMappingTest1": {1: True, 2: False},
    "ValidPolicyMappingTest3": {1: False, 2: True},
    "ValidPolicyMappingTest5": {1: True, 6: False},
    "ValidPolicyMappingTest6": {1: True, 6: False},
}


def verdict(warifu: str, test: Converted, policy: int | None) -> tuple[str, str]:
    """Returns `passed`, `not_checked` or `failed`, and the command's explanation."""
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "signed.xml").write_text(test.prescription)
        for kind, files in (("crt", test.cas), ("crl", test.crls)):
            Path(directory, kind).mkdir()
            for number, der in enumerate(files):
                Path(directory, kind, f"{number}.{kind}").write_bytes(der)
        command = [warifu, "verify", "signed.xml", "--json", "--trust", "crt", "--crl", "crl", "--at", TIME]
        command += ["--policy", f"{TEST_POLICIES}.{policy}"] if policy else []
        ended = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False, timeout=60)
    if ended.returncode not in (0, 1, 3):
        return f"exit code {ended.returncode}", ended.stderr
    [signature] = json.loads(ended.stdout)["signatures"]
    found = {0: "passed", 1: "failed", 3: "not_checked"}[ended.returncode]
    return found, f"{signature['problem'] or signature['note']} {ended.stderr}".strip()


def main(warifu: str, data: Path, scratch: Path) -> int:
    groups = tomllib.loads(Path(__file__).with_name("differences.toml").read_text())["difference"]
    stated = {name: (group["verdict"], group["reason"]) for group in groups for name in group["tests"]}
    mails = sorted(mail for mail in (data / "smime").iterdir() if "DSA" not in mail.name)
    faults = [] if len(mails) == MAILS else [f"the data has {len(mails)} tests instead of {MAILS}"]
    converter = Converter(data, scratch)
    counts = {True: Counter[str](), False: Counter[str]()}
    for mail in mails:
        name, test = mail.stem.removeprefix("Signed"), converter.convert(mail)
        by_default = (None, not name.startswith("Invalid") and name not in INVALID)
        for policy, is_valid in (by_default, *WITH_POLICY.get(name, {}).items()):
            title = f"{name} with policy {policy}" if policy else name
            expected, reason = stated.pop(title, ("passed" if is_valid else "failed", None))
            found, explanation = verdict(warifu, test, policy)
            counts[is_valid][found] += 1
            if found != expected:
                faults.append(f"{title}: {found} instead of {expected}: {explanation}")
            elif reason:
                print(f"{title}: {found}. {reason}")
    faults += [f"differences.toml names {title}, which is no test" for title in stated]
    if counts[False]["passed"]:
        faults.append("an invalid path passes every check")
    for is_valid, count in counts.items():
        verdicts = ", ".join(f"{number} {found}" for found, number in count.most_common())
        print(f"{count.total()} {'valid' if is_valid else 'invalid'} paths: {verdicts}", flush=True)
    for fault in faults:
        print(f"error: {fault}", file=sys.stderr)
    return 1 if faults else 0


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as keys:
        sys.exit(main(sys.argv[1], Path(sys.argv[2]), Path(keys)))
