"""Signs and verifies a prescription with the client of OpenAPI Generator's `python`.

Usage: prescribe.py URL TOKEN_FILE HOLDER CSV_FILE. SSL_CERT_FILE names a gateway's private CA.
"""

# The generated package exists only during the trial.
# mypy: disable-error-code="import-not-found"

import base64
import sys
from pathlib import Path

import openapi_client as warifu


def main(url: str, token_file: str, holder: str, csv_file: str) -> None:
    token = Path(token_file).read_text().strip()
    api = warifu.SigningApi(warifu.ApiClient(warifu.Configuration(host=url, access_token=token)))
    csv = base64.b64encode(Path(csv_file).read_bytes()).decode()

    status = api.status()
    assert status.cluster.reachable, status

    session = api.log_in(warifu.NewSession(holder=holder, hours=8))
    assert session.remaining > 0, session

    accepted = api.check_document(warifu.DataToCheck(csv=csv))
    assert not accepted.warnings, accepted

    signed = api.sign(warifu.DocumentRequest(holder=holder, id="python-1", csv=csv))
    report = api.verify_document(warifu.VerifyRequest(xml=signed.xml))
    assert report.verdict == warifu.Verdict.VALID, report

    # A batch succeeds even if a document is refused. Such a result has a code.
    good = warifu.DocumentRequest(holder=holder, id="python-2", csv=csv)
    empty = warifu.DocumentRequest(holder=holder, csv="")
    results = api.sign_batch(warifu.BatchRequest(documents=[good, empty])).results
    assert results[0].code is None and results[0].xml, results
    assert results[1].code == "csv-empty", results

    try:
        raise AssertionError(api.sign(empty))
    except warifu.ApiException as thrown:
        error = thrown.data
        assert error.code == "csv-empty" and error.retry == warifu.Retry.NO, error


if __name__ == "__main__":
    main(*sys.argv[1:])
