"""A cloud EHR: a page with a button, and a server that signs through a gateway.

Usage: python3 cloud_ehr.py GATEWAY_URL OWN_ORIGIN HOLDER, in a directory with ca.pem, ehr.token and prescription.csv.
"""

import base64
import html
import json
import ssl
import sys
import uuid
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlsplit

# A real EHR takes the holder from its own login, and the prescription and its id from its database.
GATEWAY, ORIGIN, HOLDER = sys.argv[1:]
CSV = base64.b64encode(Path("prescription.csv").read_bytes()).decode()
HEADERS = {"Authorization": "Bearer " + Path("ehr.token").read_text().strip(), "Content-Type": "application/json"}
TLS = ssl.create_default_context(cafile="ca.pem")


def sign(document_id: str) -> Any:
    gateway = HTTPSConnection(urlsplit(GATEWAY).netloc, context=TLS, timeout=60)
    gateway.request("POST", "/v1/sign", json.dumps({"holder": HOLDER, "id": document_id, "csv": CSV}), HEADERS)
    return json.load(gateway.getresponse())


class Ehr(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.page(f"A prescription is ready for {HOLDER} to sign.", urlsplit(self.path).path[1:] or uuid.uuid4().hex)

    def do_POST(self) -> None:
        if self.headers["Origin"] != ORIGIN:  # Another site's form must not sign.
            return self.send_error(403, f"Open {ORIGIN}/")
        document_id = self.path[1:]
        try:
            answer = sign(document_id)
        except OSError as error:  # The button keeps its id, so pressing it again is safe.
            return self.page(f"The gateway did not respond: {error}", document_id)
        if "login_url" in answer:  # After the login, the browser returns to this document.
            self.send_response(303)
            self.send_header("Location", answer["login_url"] + "&return=" + quote(ORIGIN + self.path, safe=""))
            self.end_headers()
        elif "code" in answer:
            self.page(f"{answer['ja']} {answer['en']} ({answer['code']})", document_id)
        else:
            Path(answer["id"] + ".xml").write_bytes(base64.b64decode(answer["xml"]))
            signed = f"{answer['signer'].get('common_name', HOLDER)} signed {answer['id']}.xml."
            self.page(" ".join([signed, *(warning["ja"] for warning in answer["warnings"])]), uuid.uuid4().hex)

    def page(self, text: str, next_id: str) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "text/html; charset=utf-8")
        self.end_headers()
        form = f'<form method="post" action="/{quote(next_id, safe="")}"><button>Sign</button></form>'
        self.wfile.write(f"<!doctype html><title>EHR</title><h1>EHR</h1><p>{html.escape(text)}</p>{form}".encode())


with ThreadingHTTPServer(("127.0.0.1", urlsplit(ORIGIN).port or 80), Ehr) as server:
    print(f"Open {ORIGIN}/", flush=True)
    server.serve_forever()
