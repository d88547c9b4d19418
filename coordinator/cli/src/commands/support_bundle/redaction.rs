//! What the bundle keeps of the status, the readiness and the metrics.

use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde_json::Value;
use warifu_protocol::printable;

pub(super) const LEFT_OUT: &str = "(left out)";

/// The fields of `warifu status --json` that are kept.
const STATUS_FIELDS: [&str; 20] = [
    "cluster",
    "consent_rule",
    "coordinator",
    "coordinators",
    "findings",
    "keys",
    "login_reasons",
    "nodes",
    "reasons",
    "recovery",
    "refresh",
    "refused_to_some",
    "roster_refused",
    "rsa_keys",
    "signers_ready",
    "strict",
    "suites",
    "threshold",
    "version",
    "warnings",
];
/// The fields whose hashes stay, because they identify the cluster or a node's start.
const PUBLIC_IDS: [&str; 3] = ["boot", "chain", "cluster"];
/// The labels of metrics whose values are kept. `issuer` and `subject` name CAs and servers.
const LABELS: [&str; 27] = [
    "application",
    "cause",
    "code",
    "coordinator",
    "directory",
    "disk",
    "facility",
    "fault",
    "issuer",
    "kind",
    "limit",
    "node",
    "outcome",
    "peer",
    "purpose",
    "reason",
    "result",
    "route",
    "sites",
    "stage",
    "state",
    "status",
    "store",
    "subject",
    "suite",
    "version",
    "within",
];

/// Credentials, sessions and cards have hexadecimal ids, and documents have UUIDs.
static ID: LazyLock<Regex> =
    LazyLock::new(|| regex("[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}|[0-9a-fA-F]{16,}"));
static USER_IN_URL: LazyLock<Regex> = LazyLock::new(|| regex("://[^ ]*@"));
static LABEL: LazyLock<Regex> = LazyLock::new(|| regex(r#"([a-zA-Z0-9_]+)="((?:[^"\\]|\\.)*)""#));

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the pattern is valid")
}

/// Removes ids, and the user and password of a URL. An alarm may name a credential, and an error a proxy.
pub(super) fn text(text: &str) -> String {
    let text = USER_IN_URL.replace_all(text, format!("://{LEFT_OUT}@"));
    printable::lines(&ID.replace_all(&text, LEFT_OUT))
}

pub(super) fn status(mut status: Value) -> String {
    if let Value::Object(fields) = &mut status {
        fields.retain(|name, _| STATUS_FIELDS.contains(&name.as_str()));
    }
    redact_texts(&mut status);
    format!("{status:#}\n")
}

fn redact_texts(value: &mut Value) {
    match value {
        Value::String(content) => *content = text(content),
        Value::Array(items) => items.iter_mut().for_each(redact_texts),
        Value::Object(fields) => {
            let private = fields.iter_mut().filter(|(name, _)| !PUBLIC_IDS.contains(&name.as_str()));
            private.for_each(|(_, field)| redact_texts(field));
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

pub(super) fn metrics(page: &str) -> String {
    let label = |found: &Captures<'_>| {
        let (name, value) = (&found[1], &found[2]);
        let value = match name {
            // A bucket's bound and a commit's hash can look like ids.
            "le" | "commit" => value.to_owned(),
            _ if LABELS.contains(&name) => text(value),
            _ => LEFT_OUT.to_owned(),
        };
        format!("{name}=\"{value}\"")
    };
    printable::lines(&LABEL.replace_all(page, label))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const CREDENTIAL: &str = "0123456789abcdef0123456789abcdef";

    #[test]
    fn bundled_status_keeps_only_known_safe_fields() {
        let reason = format!("credential {CREDENTIAL} fails through http://user:p@ss@proxy:8080");
        let cluster = "c".repeat(64);
        let given =
            json!({ "cluster": cluster, "nodes": [{ "reasons": [reason] }], "generation": { "holder": "sato" } });
        let reason = "credential (left out) fails through http://(left out)@proxy:8080";
        let kept: Value = serde_json::from_str(&status(given)).expect("JSON");
        assert_eq!(kept, json!({ "cluster": cluster, "nodes": [{ "reasons": [reason] }] }));
    }

    #[test]
    fn bundled_metrics_keep_the_values_of_known_labels_only() {
        let page = format!(r#"warifu_x{{node="1",holder="sa\"to",reason="{CREDENTIAL}"}} 0.30000000000000004"#);
        assert_eq!(metrics(&page), r#"warifu_x{node="1",holder="(left out)",reason="(left out)"} 0.30000000000000004"#);
    }
}
