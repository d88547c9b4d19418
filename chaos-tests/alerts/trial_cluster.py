"""The cluster of `warifu setup --trial`, with the means to break and repair it."""

import json
import os
import signal
import subprocess
import time
from pathlib import Path

from line import HOST, Line
from machine import Machine, build_library
from processes import responds, run, start, until

SITES = (1, 2, 3, 4, 5)
# The ports of the default set-up file. A site's number is added to the first two.
QUIC_PORT, NODE_METRICS_PORT = 7400, 7500
COORDINATORS = {"coordinator-1": (8443, 9401), "coordinator-2": (8444, 9402)}
# All traffic of this site passes the line, whose other ports begin here.
FAR_SITE, LINE_PORT = 4, 7600
# The namespace's own file system in memory. A slow or full disk of this machine would raise alerts, and rightly so.
STORES = "/dev/shm"
LONG_LIFE_SECONDS = 90 * 86400
OPENSSL_CONFIGURATION = """
[ca]
default_ca = trial
[trial]
database = index
serial = serial
crlnumber = crl-number
new_certs_dir = .
default_md = sha256
unique_subject = no
policy = names
x509_extensions = server
crl_extensions = list
[names]
commonName = supplied
[server]
subjectAltName = IP:127.0.0.1
extendedKeyUsage = serverAuth
[list]
authorityKeyIdentifier = keyid
"""


class Cluster:
    def __init__(self, directory: Path) -> None:
        """Founds and starts the cluster, enrols a doctor with an RSA key, and backs up every site."""
        self.directory, self.program = directory, os.environ["WARIFU"]
        self.daemons: dict[str, subprocess.Popen[bytes]] = {}
        self.warifu("setup", "--trial", "--out", ".")
        self.line = self.lay_line()
        self.openssl_directory = self.create_https_ca()
        library = build_library(directory)
        self.machines = {site: Machine(library, directory / f"machine-{site}") for site in SITES}
        # Rules that drop datagrams must come before the one that delivers them.
        run(directory, "ip", "rule", "add", "pref", "100", "lookup", "local")
        run(directory, "ip", "rule", "del", "pref", "0")
        for site in SITES:
            path = directory / f"site-{site}/node.toml"
            path.write_text(path.read_text().replace('data = "data"', f'data = "{STORES}/site-{site}"'))
            self.warifu("__node", "found", "--config", str(path))
        self.start_sites(*SITES)
        for name in COORDINATORS:
            self.daemons[name] = start(directory, name, self.program, "__coordinator", "--config", f"{name}/coordinator.toml")
        self.sample = json.loads(self.warifu("setup", "sign-sample", ".", "--wait", "600", "--json"))
        self.wait_until_ready()
        for site in SITES:
            home = f"site-{site}"
            targets = ["--to", f"{home}/trial-backup", "--keys-to", f"{home}/trial-backup-keys"]
            self.warifu("__node", "backup", "--config", f"{home}/node.toml", *targets)

    def warifu(self, *arguments: str) -> str:
        return run(self.directory, self.program, *arguments)

    def openssl(self, *arguments: str) -> None:
        run(self.openssl_directory, "openssl", *arguments)

    def lay_line(self) -> Line:
        peers = [site for site in SITES if site != FAR_SITE]
        path = self.directory / f"site-{FAR_SITE}/node.toml"
        moved = path.read_text().replace(f":{QUIC_PORT + FAR_SITE}", f":{LINE_PORT + FAR_SITE}")
        path.write_text(moved + "\n[peers]\n" + "".join(f'{site} = "{HOST}:{LINE_PORT + site}"\n' for site in peers))
        return Line({QUIC_PORT + FAR_SITE: LINE_PORT + FAR_SITE} | {LINE_PORT + site: QUIC_PORT + site for site in peers})

    def create_https_ca(self) -> Path:
        """Adds a CA to those that clients trust, because the trial's own keeps no key to issue more certificates."""
        home = self.directory / "openssl"
        home.mkdir()
        for name, content in {"ca.cnf": OPENSSL_CONFIGURATION, "index": "", "serial": "01\n"}.items():
            (home / name).write_text(content)
        run(home, "openssl", "req", "-x509", "-newkey", "ed25519", "-noenc", "-subj", "/CN=drill", "-keyout", "ca.key", "-out", "ca.crt")
        with (self.directory / "https-ca.pem").open("a") as trusted:
            trusted.write((home / "ca.crt").read_text())
        return home

    def pages(self) -> list[str]:
        """Returns the address of each daemon's /metrics and /readyz."""
        ports = [NODE_METRICS_PORT + site for site in SITES] + [port for _, port in COORDINATORS.values()]
        return [f"http://{HOST}:{port}" for port in ports]

    def wait_until_ready(self) -> None:
        until("every daemon to be ready", lambda: all(responds(f"{page}/readyz") for page in self.pages()))

    def start_sites(self, *sites: int) -> None:
        for site in sites:
            name, environment = f"site-{site}", self.machines[site].environment
            self.daemons[name] = start(self.directory, name, self.program, "__node", "--config", f"{name}/node.toml", **environment)

    def kill_sites(self, *sites: int) -> None:
        for site in sites:
            self.daemons[f"site-{site}"].kill()
        for site in sites:
            self.daemons[f"site-{site}"].wait()

    def set_clocks(self, offset_seconds: int, *sites: int) -> None:
        for site in sites:
            self.machines[site].set_clock(offset_seconds)

    def stall(self, site: int, store: str, millis: int) -> None:
        """Stalls the journal, or a file in the data directory."""
        if store == "journal":
            self.machines[site].stall(self.directory / f"site-{site}/journal", millis)
            # Neither documents nor logins are journalled, but the number of a new CRL is.
            self.load_crl(LONG_LIFE_SECONDS)
        else:
            self.machines[site].stall(Path(f"{STORES}/site-{site}/{store}"), millis)

    def deafen(self, name: str) -> None:
        """Drops every datagram to this daemon, which can still send."""
        sockets = run(self.directory, "ss", "--udp", "--all", "--numeric", "--processes").splitlines()
        # It opens a new socket for each attempt to connect, so the rules name the sockets of all others.
        for line in (line for line in sockets[1:] if f"pid={self.daemons[name].pid}," not in line):
            port = line.split()[3].rpartition(":")[2]
            run(self.directory, "ip", "rule", "add", "pref", "9", "ipproto", "udp", "dport", port, "lookup", "local")
        run(self.directory, "ip", "rule", "add", "pref", "10", "ipproto", "udp", "blackhole")

    def mend_links(self) -> None:
        run(self.directory, "ip", "rule", "flush", "pref", "10")
        run(self.directory, "ip", "rule", "flush", "pref", "9")

    def set_round_trip(self, seconds: float) -> None:
        self.line.round_trip_seconds = seconds

    def load_crl(self, seconds: int) -> float:
        """Loads a CRL of the cards' CA whose nextUpdate is so far away, and returns that time."""
        now = time.time()
        (self.openssl_directory / "crl-number").write_text(f"{int(now * 1000):012x}\n")
        self.openssl("ca", "-config", "ca.cnf", "-gencrl", "-crlsec", str(seconds), "-out", "cards.crl",
                     "-cert", "../trial-jpki/ca.crt", "-keyfile", "../trial-jpki/ca.key")
        urls = ",".join(f"https://{HOST}:{port}" for port, _ in COORDINATORS.values())
        self.warifu("crl", "update", "openssl/cards.crl", "--genesis", "genesis.toml", "--yes",
                    "--approve-with", "op-1/op-1.key", "--passphrase-file", "passphrase",
                    "--api", urls, "--ca", "https-ca.pem", "--cert", "ca-desk/ca-desk.pem", "--key", "ca-desk/ca-desk.key")
        return now + seconds

    def load_certificates(self, seconds: int) -> float:
        """Gives every coordinator an HTTPS certificate that expires so much later, and returns that time."""
        end = time.time() + seconds
        for name in COORDINATORS:
            self.openssl("req", "-new", "-key", f"../{name}/https.key", "-subj", f"/CN={name}", "-out", "request")
            self.openssl("ca", "-config", "ca.cnf", "-batch", "-notext", "-cert", "ca.crt", "-keyfile", "ca.key", "-in", "request",
                         "-enddate", time.strftime("%y%m%d%H%M%SZ", time.gmtime(end)), "-out", f"../{name}/https.crt")
        for name in COORDINATORS:
            self.daemons[name].send_signal(signal.SIGHUP)
        return end
