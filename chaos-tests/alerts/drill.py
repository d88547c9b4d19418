"""Causes one fault after the other, and checks that each is exactly one notification, the right one."""

import argparse
import os
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

from customer import Customer
from machine import FOR_EVER
from monitoring import Monitoring
from processes import Failure, until
from readings import check_dashboards, check_first_counts, check_series
from trial_cluster import FAR_SITE, LONG_LIFE_SECONDS, Cluster

# These two are divided by the speed. A fault lasts until its consequences with a `for` of five minutes would have been
# sent. After the repair, the trial waits for what the end of an inhibition or the delayed burn rates might send.
FAULT_SECONDS, AFTERMATH_SECONDS = 7 * 60, 4 * 60
# The life of the CRL and the certificates that expire. They must be loaded within it.
SHORT_LIFE_SECONDS = 30
# The time for which the doctor keeps her session after a fault has begun.
SESSION_KEPT_SECONDS = 5


class Fault(NamedTuple):
    # Returns the time at which the fault begins, if that is later.
    cause: Callable[[Cluster], float | None]
    repair: Callable[[Cluster], object]
    notification: str
    # Words of the alert's summary.
    summary: str
    # Whether documents and logins must fail, and count against their objectives.
    is_outage: bool = False


def sites_down(sites: tuple[int, ...], notification: str) -> Fault:
    summary = " ".join(f"Site {site} is down or not confirmed." for site in sites) if len(sites) > 1 else "is not responding"
    return Fault(lambda cluster: cluster.kill_sites(*sites), lambda cluster: cluster.start_sites(*sites), notification, summary)


def disk_stalls(site: int, store: str, millis: int, alert: str, summary: str) -> Fault:
    return Fault(
        lambda cluster: cluster.stall(site, store, millis), lambda cluster: cluster.stall(site, store, 0),
        f"pager: {alert}, site {site}", summary,
    )


FAULTS = {
    "site-down": sites_down((5,), "pager: WarifuNodeDown, site 5"),
    "two-down": sites_down((1, 3), "pager: WarifuSignersNoReserve"),
    "three-down": sites_down((3, 4, 5), "pager: WarifuSignersTooFew")._replace(is_outage=True),
    "slow-link": Fault(
        lambda cluster: cluster.set_round_trip(0.5), lambda cluster: cluster.set_round_trip(0),
        f"tickets: WarifuLinkDegraded, site {FAR_SITE}", "to most other sites",
    ),
    "wrong-clock": Fault(
        lambda cluster: cluster.set_clocks(-120, 2), lambda cluster: cluster.set_clocks(0, 2),
        "pager: WarifuClockDoubted, site 2", "has jumped",
    ),
    "three-clocks-jump": Fault(
        lambda cluster: cluster.set_clocks(365 * 86400, 1, 2, 3), lambda cluster: cluster.set_clocks(0, 1, 2, 3),
        "pager: WarifuSignersTooFew", "The clock at site 3 has jumped", is_outage=True,
    ),
    "state-hangs": disk_stalls(1, "state.redb", FOR_EVER, "WarifuDiskStalled", "The state disk"),
    "audit-log-crawls": disk_stalls(3, "local.redb", 4_000, "WarifuDiskStalled", "The audit-log disk"),
    "journal-hangs": disk_stalls(5, "journal", FOR_EVER, "WarifuJournalStalled", "The journal's disk"),
    "deaf-coordinator": Fault(
        lambda cluster: cluster.deafen("coordinator-1"), Cluster.mend_links, "pager: WarifuCoordinatorCutOff", "coordinator-1",
    ),
    "deaf-site": Fault(lambda cluster: cluster.deafen("site-5"), Cluster.mend_links, "tickets: WarifuNodeCutOff, site 5", "link between sites has failed"),
    "stale-list": Fault(
        lambda cluster: cluster.load_crl(SHORT_LIFE_SECONDS), lambda cluster: cluster.load_crl(LONG_LIFE_SECONDS),
        "pager: WarifuCrlStale", "is stale", is_outage=True,
    ),
    "ended-certificate": Fault(
        lambda cluster: cluster.load_certificates(SHORT_LIFE_SECONDS), lambda cluster: cluster.load_certificates(LONG_LIFE_SECONDS),
        "pager: WarifuHttpsCertificateExpired", "has expired",
    ),
}
HEALTHY = "none"


class Drill:
    def __init__(self, cluster: Cluster, speed: int) -> None:
        self.cluster, self.speed = cluster, speed
        self.customer = Customer(cluster)
        self.monitoring = Monitoring(cluster.directory, speed)
        self.table = ["| fault | notifications | after | inhibited | documents signed / failed |", "|---|---|---|---|---|"]
        self.judged = 0

    def recover(self) -> None:
        self.cluster.wait_until_ready()
        signed, aftermath = self.customer.signed, time.monotonic() + AFTERMATH_SECONDS / self.speed
        until("a signed document", lambda: self.customer.signed > signed)
        until("the receiver to be told that all alerts are resolved", lambda: time.monotonic() > aftermath and not self.monitoring.unresolved)

    def try_fault(self, name: str) -> Iterator[str]:
        """Judges all notifications since the previous fault's, so that none goes unnoticed."""
        fault, customer, monitoring = FAULTS.get(name), self.customer, self.monitoring
        began, signed, failed = time.time(), customer.signed, customer.failed
        if fault:
            customer.stay_logged_in()
            began = fault.cause(self.cluster) or time.time()
            customer.stays_until = began + SESSION_KEPT_SECONDS
            time.sleep(max(0, began + FAULT_SECONDS / self.speed - time.time()))
            yield from monitoring.broken_rules()
            fault.repair(self.cluster)
        try:
            self.recover()
        except Failure as failure:
            raise Failure(f"{failure}; the receiver got {', '.join(map(str, monitoring.notifications[self.judged :]))}") from None
        got = monitoring.notifications[self.judged :]
        self.judged += len(got)
        for one in got:
            print(f"{one} after {one.time - began:.0f} s: {one.summary}")
        names, expected = [str(one) for one in got], [fault.notification] if fault else []
        if names != expected:
            yield f"{name}: the receiver got {names}, and should have got {expected}"
        elif fault and fault.summary not in got[0].summary:
            yield f"{name}: the summary lacks '{fault.summary}'"
        for objective in ("signing", "logins") if fault and fault.is_outage else ():
            failures = f'warifu:objective_failures:increase5m{{objective="{objective}"}}'
            if not monitoring.query(f"max_over_time({failures}[{int(time.time() - began)}s]) > 0"):
                yield f"{name}: no failure counts against the objective {objective}"
        inhibited = sorted(monitoring.fired_since(began) - {one.name for one in got})
        delays = ", ".join(f"{one.time - began:.0f} s" for one in got)
        self.table.append(f"| {name} | {'; '.join(names)} | {delays} | {', '.join(inhibited)} | {customer.signed - signed} / {customer.failed - failed} |")


def problems(directory: Path, faults: list[str], speed: int) -> Iterator[str]:
    started = time.monotonic()

    def step(title: str) -> None:
        print(f"\n== {title} ({time.monotonic() - started:.0f}s)")

    step(f"five sites and two coordinators in {directory}")
    cluster = Cluster(directory)
    print(f"The doctor's key is {cluster.sample['suite']}.")
    yield from check_first_counts(cluster)
    drill = Drill(cluster, speed)
    for name in [HEALTHY, *(faults or FAULTS)]:
        step(f"fault: {name}")
        yield from drill.try_fault(name)
    # Some panels show only what a fault has caused.
    if not faults:
        step("the dashboards' queries, with each figure's current value and each graph's peak")
        yield from check_dashboards(drill.monitoring, speed)
    step("the metrics")
    yield from check_series(cluster, drill.monitoring)
    step(f"faults and alerts, with all durations divided by {speed}")
    print("\n".join(drill.table))


def main() -> None:
    parser = argparse.ArgumentParser(prog=".ci/trials/alerts", description=__doc__)
    parser.add_argument("--only", action="append", choices=FAULTS, default=[], help="cause only this fault, and skip the dashboards (repeatable)")
    parser.add_argument("--speed", type=int, choices=range(1, 6), default=5, help="divide the durations of the rules and routes by this (default: 5)")
    options = parser.parse_args()
    # The first process of a namespace gets no signal that it does not handle.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    directory = Path(tempfile.mkdtemp(prefix="warifu-alerts-", dir=os.environ.get("SCRATCH", "/var/tmp")))
    found: dict[str, None] = {}
    try:
        for problem in problems(directory, options.only, options.speed):
            found[problem] = None
    except Failure as failure:
        found[str(failure)] = None
    if found:
        sys.exit("".join(f"\nFAILED: {problem}" for problem in found) + f"\nThe logs and Prometheus' data are in {directory}.")
    shutil.rmtree(directory, ignore_errors=True)
    print("\nEach fault was one notification, the right one.")


if __name__ == "__main__":
    main()
