"""Checks that alerts, cases, runbooks, inhibitions, dashboards and metrics refer to each other correctly."""

import re
import sys
from collections.abc import Iterator

from shipped import OBSERVABILITY, ROOT, RULE_FILES, documented_metrics, queries, text


def alert_problems(name: str, rule: str, cases: str) -> Iterator[str]:
    if not re.search(r"severity: (page|ticket)\b", rule):
        yield "has no severity"
    runbook = re.search(r'runbook: "(.+)"', rule)
    for page in (runbook[1] if runbook else "its runbook", "deploy/runbooks/README.md"):
        if not (ROOT / page).is_file() or not re.search(rf"\b{name}\b", (ROOT / page).read_text()):
            yield f"is not described in {page}"
    if not re.search(rf"alertname: {name}\s+exp_alerts:\s+- ", cases):
        yield "has no case in which it fires"
    if f"alertname: {name} }}" not in cases:
        yield "has no case in which it does not fire"


def named_alerts(configuration: str) -> Iterator[str]:
    """Yields the alerts in matchers such as `alertname =~ "Warifu(NodeDown|NoLeader)"`."""
    for names in re.findall(r'alertname *=~? *"([^"]+)"', configuration):
        prefix, _, rest = names.removesuffix(")").rpartition("(")
        yield from (prefix + name for name in rest.split("|"))


def problems() -> Iterator[str]:
    rules = "".join(text(name) for name in RULE_FILES)
    cases = "".join(path.read_text() for path in OBSERVABILITY.glob("tests/*.yml"))
    alerts = dict(re.findall(r"- alert: (\w+)\n((?: {8}.*\n)+)", rules))
    if len(alerts) != rules.count("alert:"):
        yield "an alert is defined twice, or is not laid out like the others"
    for name, rule in alerts.items():
        yield from (f"{name} {problem}" for problem in alert_problems(name, rule, cases))
    for name in sorted(set(named_alerts(rules + text("alertmanager.yml"))) - set(alerts)):
        yield f"a matcher names the alert {name}, which does not exist"
    chart = (ROOT / "deploy/helm/warifu/templates/monitoring.yaml").read_text()
    known = set(documented_metrics()) | set(re.findall(r'record: "?([\w:]+)', rules + chart))
    expressions = "\n".join([rules, *(query.expression for query in queries())])
    for name in sorted(set(re.findall(r"\b(?:warifu[_:]|process_)[\w:]+", expressions)) - known):
        yield f"a rule or a dashboard uses {name}, which is neither in metrics.md nor recorded"


if __name__ == "__main__":
    sys.exit("\n".join(f"error: {problem}" for problem in problems()) or None)
