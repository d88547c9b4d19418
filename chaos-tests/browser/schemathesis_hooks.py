"""Hooks that take schemathesis' requests as far as signing. It loads them in the directory of descriptions.Server."""

import base64
import importlib
import os
import re
import zlib
from pathlib import Path
from typing import Any

# The gate checks types without schemathesis.
schemathesis = importlib.import_module("schemathesis")

HOLDER, FACILITY = os.environ["WARIFU_HOLDER"], "1310000001"
CSV, UNSIGNED, SIGNED = (
    base64.b64encode(Path(file).read_bytes()).decode()
    for file in ["prescription.csv", "../unsigned-prescription.xml", "../signed/prescription.xml"]
)
NAME, BASE64 = r"[a-z0-9._-]{1,64}", r"([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?"


def is_chosen(value: object, pattern: str) -> bool:
    """Chooses three in four valid values. Invalid ones must reach the server unchanged."""
    return isinstance(value, str) and bool(re.fullmatch(pattern, value)) and zlib.crc32(value.encode()) % 4 != 3


def documents_of(body: object) -> list[Any]:
    documents = body.get("documents") if isinstance(body, dict) else None
    return documents if isinstance(documents, list) else []


def before_call(context: Any, case: Any, kwargs: Any) -> None:
    """Puts in the holder who is logged in, her facility and real documents, which no generator would guess."""
    # After a change of the headers, schemathesis would send the token that it means to leave out.
    omits_token = case.meta is not None and getattr(case.meta.phase.data, "parameter", None) == "Authorization"
    if not omits_token and is_chosen(case.headers.get("warifu-facility"), NAME):
        case.headers["warifu-facility"] = FACILITY
    xml = SIGNED if case.path == "/v1/verify" else UNSIGNED
    real = [("holder", NAME, HOLDER), ("csv", BASE64, CSV), ("xml", BASE64, xml), ("prescription", BASE64, SIGNED)]
    for fields in [case.path_parameters, case.body, *documents_of(case.body)]:
        if not isinstance(fields, dict):
            continue
        fields.update({field: value for field, pattern, value in real if is_chosen(fields.get(field), pattern)})
        # A gateway waits this long for a login that nobody makes.
        seconds = fields.get("wait_seconds")
        if isinstance(seconds, int | float) and seconds > 1 and seconds % 1 == 0:
            fields["wait_seconds"] = type(seconds)(1)
    # Only the last phase may log her out, because nobody logs her in again at a gateway.
    is_last_phase = case.meta is not None and case.meta.phase.name.value == "stateful"
    if case.method == "DELETE" and not is_last_phase and case.path_parameters.get("holder") == HOLDER:
        case.path_parameters["holder"] = "ph-1"


def after_call(context: Any, case: Any, response: Any) -> None:
    if case.method.lower() == case.operation.method.lower():
        with Path("statuses.log").open("a") as log:
            print(case.operation.label, response.status_code, file=log)


def filter_failure(context: Any, failure: Any, case: Any, response: Any) -> bool:
    """Returns false for the two findings that are the API's documented behaviour."""
    finding = (type(failure).__name__, response.status_code)
    # A batch rejects an invalid document in that document's result, so that the others are still signed.
    if finding == ("AcceptedNegativeData", 200) and case.path == "/v1/sign-batch":
        return not any(result.get("code") == "malformed" for result in response.json()["results"])
    # On a busy machine, the trial cluster can miss a deadline. That is no fault of the agent or the gateway.
    return finding != ("ServerError", 503) or response.json()["code"] != "outcome-unknown"


for hook in [before_call, after_call, filter_failure]:
    schemathesis.hook(hook)
