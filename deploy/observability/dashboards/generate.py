"""Writes the Grafana dashboards next to this file. With --check, it only reports those that are out of date."""

import argparse
import json
import re
import sys
from pathlib import Path
from typing import Any

Json = dict[str, Any]
SOURCE = {"type": "prometheus", "uid": "${source}"}
# Grafana's grid has 24 columns.
COLUMNS = 24
SIZES = {"stat": (4, 4), "timeseries": (8, 8)}
METRICS = Path(__file__).resolve().parents[1] / "metrics.md"
MEANINGS = dict(re.findall(r"^\| `(\w+)` \|.*\|.*\| (.+) \|$", METRICS.read_text(), re.MULTILINE)) | {
    "ALERTS": "Alerts in Prometheus, before Alertmanager groups and inhibits them",
    "warifu:connections_closed_total": "Connections that a daemon closed, because its port was full or the client was too slow",
    "warifu:connections_used_percent": "Use of the connections that a daemon's port allows",
    "warifu:crl_fresh_seconds": "Time until a CA's first CRL goes stale, as the median of the nodes",
    "warifu:objective_budget:ratio": "Fraction of bad events that an objective allows",
    "warifu:objective_burn_rate:1h": "Rate of bad events in one hour, divided by the rate that the objective allows",
    "warifu:objective_burn_rate:6h": "Rate of bad events in six hours, divided by the rate that the objective allows",
    "warifu:objective_events:increase5m": "Documents or logins that count towards an objective",
    "warifu:objective_failures:increase5m": "Documents or logins that missed an objective",
    "warifu:roster_revision": "Revision of the roster at a node, coordinator or gateway",
}


def description(queries: dict[str, str]) -> str:
    """Returns the meaning of each metric in the queries."""
    series = re.findall(r"\b(?:ALERTS|(?:warifu|process)[_:][\w:]+)", " ".join(queries.values()))
    names = dict.fromkeys(name.removesuffix("_bucket") for name in series)
    return "\n\n".join(f"`{name}`: {MEANINGS[name]}." for name in names)


def panel(kind: str, title: str, unit: str, queries: dict[str, str]) -> Json:
    """Returns a panel with one query for each legend."""
    targets = [
        {"refId": chr(ord("A") + place), "expr": query, "legendFormat": legend, "instant": kind == "stat"}
        for place, (legend, query) in enumerate(queries.items())
    ]
    defaults = {"unit": unit}
    head = {"type": kind, "title": title, "description": description(queries)}
    return head | {"datasource": SOURCE, "fieldConfig": {"defaults": defaults}, "targets": targets}


def graph(title: str, unit: str, queries: dict[str, str]) -> Json:
    return panel("timeseries", title, unit, queries)


def stat(title: str, unit: str, queries: dict[str, str], good_from: float | None = None, text: str = "auto") -> Json:
    """Returns a panel of current values, which are red below `good_from`."""
    steps: list[Json] = [{"color": "text", "value": None}]
    if good_from is not None:
        steps = [{"color": "red", "value": None}, {"color": "green", "value": good_from}]
    made = panel("stat", title, unit, queries)
    made["fieldConfig"]["defaults"]["thresholds"] = {"mode": "absolute", "steps": steps}
    return made | {"options": {"textMode": text, "graphMode": "none"}}


def faults(title: str, unit: str, queries: dict[str, str]) -> Json:
    """Returns a panel of current counts, which are red unless they are 0."""
    made = stat(title, unit, queries)
    made["fieldConfig"]["defaults"]["thresholds"]["steps"] = [{"color": "green", "value": None}, {"color": "red", "value": 1}]
    return made


def age(title: str, queries: dict[str, str], days_max: int) -> Json:
    """Returns a panel of current ages, which are red from `days_max`. It shows -1 as a red "none"."""
    made = stat(title, "s", queries, 0)
    defaults = made["fieldConfig"]["defaults"]
    defaults["thresholds"]["steps"].append({"color": "red", "value": days_max * 86400})
    defaults["mappings"] = [{"type": "value", "options": {"-1": {"text": "none", "color": "red"}}}]
    return made


def recovery(legend: str, selector: str = "") -> list[Json]:
    """Returns one row of panels, whose limits are those of the alerts."""
    # A site that never had a backup has no age, and gets -1.
    backup = f"warifu_node_backup_age_seconds{selector} or 0 * warifu_node_backup_missing{selector} - 1"
    green = 'warifu_node_recoverable{state="yes"' + (selector.replace("{", ",", 1) or "}")
    return [
        age("Age of the last backup", {legend: backup}, 2),
        age("Age of the complete backup point", {legend: f"warifu_node_recovery_point_age_seconds{selector}"}, 2),
        stat("Ready for a recovery", "bool_yes_no", {
            "cluster": f"quantile(0.5, {green})",
            legend or "this site": f"warifu_node_recovery_point_stored{selector}",
        }, 1),
        faults("Journal failing", "bool_yes_no", {legend: f"warifu_node_journal_failing{selector}"}),
        age("Age of the last recovery drill", {legend: f"warifu_node_recovery_drill_age_seconds{selector}"}, 100),
        stat("Retired KEK generations", "none", {legend: f"warifu_node_kek_retired_generations{selector}"}),
    ]


def rate(counter: str, by: str) -> str:
    return f"sum by ({by}) (rate({counter}[$__rate_interval]))"


def percentiles(buckets: str, by: str = "") -> dict[str, str]:
    """Returns the queries for a histogram's median and 99th percentile."""
    legend, labels = (f"{{{{{by}}}}} ", f"le, {by}") if by else ("", "le")
    return {f"{legend}p{p}": f"histogram_quantile({p / 100}, {rate(buckets, labels)})" for p in (50, 99)}


def loss(lost: str, sent: str, by: str) -> str:
    return f"{rate(lost, by)} / {rate(sent, by)}"


CLUSTER = [
    stat("Coordinators that can sign", "none", {"": "sum(warifu_coordinator_signing_possible)"}, 1),
    stat("Nodes", "none", {
        "ready": "max(warifu_coordinator_signers_ready)",
        "t": "max(warifu_coordinator_cluster_threshold)",
        "n": "max(warifu_coordinator_cluster_nodes)",
    }),
    stat("Sites that may still be lost", "none", {
        "{{suite}}": "max by (suite) (warifu_coordinator_suite_reserve_sites)",
        "logins": "max(warifu_coordinator_login_reserve_sites)",
    }, 1),
    stat("Leader", "none", {"site {{site}}": "warifu_node_raft_leader == 1"}, text="name"),
    stat("Node versions", "none", {"{{site}}: {{version}} {{commit}}": "warifu_node_build_info"}, text="name"),
    stat("Coordinator versions", "none", {"{{coordinator}}: {{version}} {{commit}}": "warifu_coordinator_build_info"}, text="name"),
    stat("Nodes that a coordinator reaches", "none", {"{{coordinator}}": "warifu_coordinator_nodes_reached"}),
    faults("Probes failing", "bool_yes_no", {"site {{node}}": "max by (node) (warifu_coordinator_node_probe_failing)"}),
    faults("Clock doubted", "bool_yes_no", {"site {{site}}": "warifu_node_clock_doubted"}),
    faults("Log ahead of the clock", "s", {"site {{site}}": "warifu_node_log_ahead_seconds"}),
    faults("Drained", "bool_yes_no", {"site {{site}}": "warifu_node_draining", "{{coordinator}}": "warifu_coordinator_draining"}),
    stat("Roster revision", "none", {"lowest": "min(warifu:roster_revision)", "highest": "max(warifu:roster_revision)"}),
    *recovery("site {{site}}"),
    graph("Firing alerts, inhibited ones included", "none", {
        "{{alertname}}": 'count by (alertname) (ALERTS{alertstate="firing",alertname=~"Warifu.+"})',
    }),
    graph("Confirmed nodes", "none", {"site {{node}}": "max by (node) (warifu_coordinator_node_confirmed)"}),
    graph("Lag behind the Raft log", "s", {"site {{node}}": "max by (node) (warifu_coordinator_node_lag_seconds)"}),
    graph("Wait for a disk", "s", {"site {{site}} {{disk}}": "warifu_node_write_wait_seconds"}),
    graph("Connections in use", "percent", {"{{instance}} {{port}}": "warifu:connections_used_percent"}),
    graph("Connections closed", "ops", {
        reason: f'sum(rate(warifu:connections_closed_total{{reason="{reason}"}}[$__rate_interval])) or vector(0)'
        for reason in ("full", "silent", "half-request", "stalled-upload")
    }),
    graph("Round trip between sites", "s", {"{{site}} to {{peer}}": "warifu_node_link_round_trip_seconds"}),
    graph("Packet loss between sites", "percentunit", {
        "{{site}} to {{peer}}": loss("warifu_node_link_packets_lost_total", "warifu_node_link_packets_sent_total", "site, peer"),
    }),
    graph("Clock offset from the other sites", "s", {"site {{peer}}": "quantile by (peer) (0.5, warifu_node_link_clock_offset_seconds)"}),
    graph("Time until a CRL is stale", "s", {"{{issuer}}": "warifu:crl_fresh_seconds"}),
    graph("Time until a certificate expires", "s", {
        "{{kind}} {{subject}}": "min by (kind, subject) (warifu_coordinator_certificate_expiry_timestamp_seconds) - time()",
    }),
    graph("Raft term", "none", {"site {{site}}": "warifu_node_raft_term"}),
    graph("Refreshes", "short", {
        "keys due": "max(warifu_node_refreshes_due)",
        "RSA keys due": "max(warifu_node_rsa_refreshes_due)",
        "failed RSA attempts": "max(warifu_node_rsa_refresh_failures)",
    }),
    graph("Age of the last cosigned checkpoint", "s", {"site {{site}}": "warifu_node_checkpoint_age_seconds"}),
    graph("Free space on the fullest disk", "percentunit", {
        "site {{site}}": "min by (site) (warifu_node_disk_available_bytes / warifu_node_disk_size_bytes)",
    }),
]

FAILED = (
    "sum by (objective) (sum_over_time(warifu:objective_failures:increase5m[30d]))"
    " / sum by (objective) (sum_over_time(warifu:objective_events:increase5m[30d]))"
)
SIGNING = [
    stat("Good events in 30 days", "percentunit", {"{{objective}}": f"1 - {FAILED}"}),
    stat("Error budget left", "percentunit", {"{{objective}}": f"1 - {FAILED} / warifu:objective_budget:ratio"}, 0),
    stat("Documents signed in 24 hours", "short", {"": 'sum(increase(warifu_coordinator_platform_documents_total{outcome="signed"}[1d]))'}),
    stat("Logins in 24 hours", "short", {"": 'sum(increase(warifu_coordinator_logins_total{outcome="opened"}[1d]))'}),
    stat("Keys", "short", {"{{suite}}": "max by (suite) (warifu_coordinator_suite_keys)"}),
    faults("Keys that cannot sign", "short", {"{{suite}}": "min by (suite) (warifu_coordinator_suite_keys_unable)"}),
    graph("Customers' documents", "ops", {"{{coordinator}} {{outcome}}": rate("warifu_coordinator_platform_documents_total", "coordinator, outcome")}),
    graph("Signing time", "s", percentiles("warifu_coordinator_platform_document_seconds_bucket", "suite")),
    graph("Burn rate, without outages that paged", "none", {
        "{{objective}} 1 h": "warifu:objective_burn_rate:1h",
        "{{objective}} 6 h": "warifu:objective_burn_rate:6h",
    }),
    graph("Logins", "ops", {"{{coordinator}} {{outcome}}": rate("warifu_coordinator_logins_total", "coordinator, outcome")}),
    graph("Login time", "s", percentiles("warifu_coordinator_login_seconds_bucket")),
    graph("HTTP responses", "reqps", {"{{route}} {{status}}": rate("warifu_coordinator_requests_total", "route, status")}),
    graph("Answers of the nodes", "ops", {"site {{node}} {{result}}": rate("warifu_coordinator_node_answers_total", "node, result")}),
    graph("Refusals by the nodes", "ops", {"{{code}}": rate("warifu_node_items_refused_total", "code")}),
    graph("Further sets of signers", "ops", {
        "{{coordinator}}: one was slow": rate("warifu_coordinator_hedges_total", "coordinator"),
        "{{coordinator}}: one failed": rate("warifu_coordinator_retries_total", "coordinator"),
    }),
    graph("Round trip to the nodes", "s", {"{{coordinator}} to {{node}}": "warifu_coordinator_link_round_trip_seconds"}),
    graph("Packet loss to the nodes", "percentunit", {
        "{{coordinator}} to {{node}}": loss("warifu_coordinator_link_packets_lost_total", "warifu_coordinator_link_packets_sent_total", "coordinator, node"),
    }),
    graph("Signatures by purpose", "ops", {"{{purpose}}": rate("warifu_coordinator_signatures_total", "purpose")}),
    graph("Use of the coordinators' limits", "percent", {"{{coordinator}} {{limit}}": "warifu_coordinator_limit_used_percent"}),
    graph("Coordinators that are cut off", "none", {"{{coordinator}}": "warifu_coordinator_cut_off"}),
]

# A site's own Prometheus has only its node's metrics, so this dashboard uses no others.
HERE = '{job="warifu-node",site="$site"}'
SITE = [
    stat("Confirmed", "bool_yes_no", {"": f"warifu_node_confirmed{HERE}"}, 1),
    stat("Has a leader", "bool_yes_no", {"": f"warifu_node_raft_leader_known{HERE}"}, 1),
    stat("KEK unlocked", "bool_yes_no", {"": f"warifu_node_kek_unlocked{HERE}"}, 1),
    stat("Version", "none", {"{{version}} {{commit}}": f"warifu_node_build_info{HERE}"}, text="name"),
    stat("Shares", "short", {
        "stored": f"warifu_node_shares_stored{HERE}",
        "missing": f"warifu_node_shares_missing{HERE}",
        "damaged": f"warifu_node_shares_damaged{HERE}",
    }),
    stat("Time since", "s", {
        "start": f"time() - process_start_time_seconds{HERE}",
        "checkpoint": f"warifu_node_checkpoint_age_seconds{HERE}",
    }),
    *recovery("", HERE),
    graph("Signature shares", "ops", {"shares": rate(f"warifu_node_signature_shares_total{HERE}", "site")}),
    graph("Time to answer a batch", "s", percentiles(f"warifu_node_sign_batch_seconds_bucket{HERE}")),
    graph("Audit commit time", "s", percentiles(f"warifu_node_audit_commit_seconds_bucket{HERE}")),
    graph("Raft write time", "s", percentiles(f"warifu_node_raft_write_seconds_bucket{HERE}")),
    graph("Wait for a disk", "s", {"{{disk}}": f"warifu_node_write_wait_seconds{HERE}"}),
    graph("Clock doubted, or node drained", "none", {"doubted": f"warifu_node_clock_doubted{HERE}", "drained": f"warifu_node_draining{HERE}"}),
    graph("Log ahead of the clock", "s", {"ahead": f"warifu_node_log_ahead_seconds{HERE}"}),
    graph("Raft writes", "Bps", {"written": rate(f"warifu_node_raft_written_bytes_total{HERE}", "site")}),
    graph("Clock offset of the other sites", "s", {"site {{peer}}": f"warifu_node_link_clock_offset_seconds{HERE}"}),
    graph("Round trip", "s", {"to {{peer}}": f"warifu_node_link_round_trip_seconds{HERE}"}),
    graph("Packet loss", "percentunit", {
        "to {{peer}}": loss(f"warifu_node_link_packets_lost_total{HERE}", f"warifu_node_link_packets_sent_total{HERE}", "peer"),
    }),
    graph("Lag of the other sites", "s", {"site {{peer}}": f"warifu_node_link_lag_seconds{HERE}"}),
    graph("Disk", "bytes", {"free for {{directory}}": f"warifu_node_disk_available_bytes{HERE}", "{{store}} store": f"warifu_node_store_bytes{HERE}"}),
    graph("Memory", "bytes", {"resident": f"process_resident_memory_bytes{HERE}"}),
    graph("Processor cores in use", "none", {"cores": rate(f"process_cpu_seconds_total{HERE}", "site")}),
]
SITE_VARIABLE = {"name": "site", "type": "query", "datasource": SOURCE, "query": "label_values(warifu_node_confirmed, site)", "refresh": 2}


def dashboard(name: str, panels: list[Json], *variables: Json) -> str:
    """Lays the panels out in rows, and returns JSON with one line for each panel."""
    lines, x, y = [], 0, 0
    for number, one in enumerate(panels, 1):
        width, height = SIZES[one["type"]]
        lines.append(json.dumps({"id": number, **one, "gridPos": {"x": x, "y": y, "w": width, "h": height}}))
        x, y = (x + width, y) if x + width < COLUMNS else (0, y + height)
    head = {
        "uid": f"warifu-{name}",
        "title": f"Warifu {name}",
        "tags": ["warifu"],
        "schemaVersion": 39,
        "time": {"from": "now-6h", "to": "now"},
        "refresh": "1m",
        "graphTooltip": 1,
        "links": [{"type": "dashboards", "title": "Warifu", "tags": ["warifu"], "keepTime": True}],
        "templating": {"list": [{"name": "source", "type": "datasource", "query": "prometheus"}, *variables]},
    }
    return json.dumps(head).removesuffix("}") + ', "panels": [\n' + ",\n".join(lines) + "\n]}\n"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true")
    check = parser.parse_args().check
    for name, panels, variables in (("cluster", CLUSTER, []), ("signing", SIGNING, []), ("site", SITE, [SITE_VARIABLE])):
        path, text = Path(__file__).with_name(f"{name}.json"), dashboard(name, panels, *variables)
        if not check:
            path.write_text(text)
        elif path.read_text() != text:
            sys.exit(f"{path} is out of date: run python3 {__file__}")


if __name__ == "__main__":
    main()
