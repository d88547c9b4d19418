"""Schemathesis against the OpenAPI description of an agent or a gateway."""

import collections
import os
import subprocess
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).resolve().parent
OPERATIONS = 8
# The timeout that the guide asks of clients.
TIMEOUT_SECONDS = "60"


class Server(NamedTuple):
    """A running agent or gateway, at which `holder` is logged in. `directory` has ehr.token and prescription.csv."""

    url: str
    ca: Path
    holder: str
    directory: Path

    def run(self, *command: str, **variables: str) -> None:
        environment = os.environ | {"no_proxy": "*", "PYTHONDONTWRITEBYTECODE": "1"} | variables
        subprocess.run(command, check=True, cwd=self.directory, env=environment)

    def run_schemathesis(self) -> None:
        """Runs all checks, and fails unless each operation also succeeded. The holder may be logged out afterwards."""
        token, log = (self.directory / "ehr.token").read_text(), self.directory / "statuses.log"
        log.write_text("")
        command = ["schemathesis", "--config-file", str(HERE / "schemathesis.toml"), "run", f"{self.url}/openapi.json"]
        command += ["--url", self.url, "--tls-verify", str(self.ca), "--checks", "all"]
        command += ["--request-timeout", TIMEOUT_SECONDS, "--max-response-time", TIMEOUT_SECONDS]
        hooks = str(HERE / "schemathesis_hooks.py")
        self.run(*command, SCHEMATHESIS_HOOKS=hooks, WARIFU_TOKEN=token, WARIFU_HOLDER=self.holder)
        statuses: dict[str, collections.Counter[str]] = collections.defaultdict(collections.Counter)
        for line in log.read_text().splitlines():
            operation, status = line.rsplit(" ", 1)
            statuses[operation][status] += 1
        assert len(statuses) == OPERATIONS, statuses
        for operation, counts in sorted(statuses.items()):
            print(f"{operation}: {dict(sorted(counts.items()))}", flush=True)
            assert counts["200"] or counts["204"], f"{operation} never succeeded"
