//! `warifu genesis show`: the summary that an officer reads before signing.

use jiff::SignedDuration;
use warifu_pki::Certificate;
use warifu_protocol::{CommandClass, GenesisBody, GenesisDocument, KeyRule, OfficerRole};
use warifu_report::facts::CaKey;

use crate::commands::anchors::key_table;
use crate::console::table;

/// Describes the contents of a genesis, and which officers have signed it.
#[must_use]
pub(super) fn describe(document: &GenesisDocument) -> String {
    let body = &document.genesis;
    let mut text = format!(
        "Cluster {} ({})\ncreated {}\nthreshold: {} of {} nodes; acknowledgements tolerate {} faulty node(s){}\n",
        body.name,
        body.cluster(),
        body.created,
        body.threshold.0,
        body.nodes.len(),
        body.liars,
        if body.minority_threshold {
            "\nTHE THRESHOLD IS LESS THAN A MAJORITY: disjoint groups of nodes can sign"
        } else {
            ""
        },
    );
    let kind = if body.is_strict() {
        "strict cluster: replacing a store needs the consent of t sites from the start"
    } else {
        "LEGACY CLUSTER: it begins without the sites' consent to replaced stores"
    };
    push(&mut text, kind);
    let nodes = body
        .nodes
        .iter()
        .map(|node| [node.id.to_string(), node.address.clone(), node.tls_spki.to_string(), node.identity.to_string()]);
    push(&mut text, &table(["node", "address", "TLS key (SPKI SHA-256)", "identity key"], nodes));
    let coordinators = body
        .coordinators
        .iter()
        .map(|entry| [entry.id.to_string(), entry.tls_spki.to_string(), entry.identity.to_string()]);
    push(&mut text, &table(["coordinator", "TLS key (SPKI SHA-256)", "identity key"], coordinators));
    let officers = body.officers.iter().map(|officer| {
        let signed = document.signatures.iter().any(|signature| signature.officer == officer.id);
        [
            officer.id.to_string(),
            officer.role.to_string(),
            officer.key.to_string(),
            if signed { "signed" } else { "NOT SIGNED" }.to_owned(),
        ]
    });
    push(&mut text, &table(["officer", "role", "key", "genesis"], officers));
    let anchors = body.anchors.iter().map(|anchor| {
        let subject = Certificate::parse(anchor.certificate.as_slice())
            .map_or_else(|_| "UNREADABLE".to_owned(), |ca| ca.subject().to_string());
        [format!("{:?}", anchor.kind), subject, anchor.policies.join(" ")]
    });
    push(&mut text, &table(["trusted for", "CA", "policies"], anchors));
    push(&mut text, &key_table(&CaKey::all_of(&body.anchors, &body.status_sources)));
    push(&mut text, &table(["policy setting", "value"], policy_rows(document)));
    if let Some(rules) = body.key_rules {
        let row =
            |rule: KeyRule| [rule.to_string(), if rules.allows(rule) { "allowed" } else { "forbidden" }.to_owned()];
        let size = ["rsa_bits".to_owned(), rules.rsa_bits.to_string()];
        push(&mut text, &table(["rule on keys", "value"], KeyRule::ALL.map(row).into_iter().chain([size])));
    }
    let rules = CommandClass::ALL.map(|class| [format!("{class:?}"), approvals(body, class)]);
    push(&mut text, &table(["command", "approvals"], rules));
    text.trim_end().to_owned()
}

fn approvals(body: &GenesisBody, class: CommandClass) -> String {
    let policy = body.effective_policy();
    let rules: Vec<_> = policy.rules_for(class).iter().map(|rule| format!("{} x {}", rule.count, rule.role)).collect();
    let more = match class {
        CommandClass::UpdateCrl if body.is_strict() && policy.approvals_for(class).role == OfficerRole::Operator => {
            " or administrator"
        }
        _ if class.needs_consent() || (body.is_strict() && class == CommandClass::Repair) => ", consent at t sites",
        _ => "",
    };
    rules.join(" and ") + more
}

fn policy_rows(document: &GenesisDocument) -> Vec<[String; 2]> {
    let policy = &document.genesis.policy;
    let duration =
        |millis: u64| format!("{:#}", SignedDuration::from_millis(i64::try_from(millis).unwrap_or(i64::MAX)));
    let destruction = match policy.destroy_after_revocation_millis {
        None => "only by a separate order".to_owned(),
        Some(0) => "immediately".to_owned(),
        Some(millis) => format!("{} later", duration(millis)),
    };
    vec![
        ["maximum session lifetime".to_owned(), duration(policy.session_millis_max)],
        ["maximum signatures per session".to_owned(), policy.session_signatures_max.to_string()],
        ["maximum CRL age".to_owned(), duration(policy.crl_age_millis_max)],
        ["maximum clock skew".to_owned(), duration(policy.clock_skew_millis_max)],
        ["ceremony deadline".to_owned(), duration(policy.ceremony_millis_max)],
        ["maximum order lifetime".to_owned(), duration(policy.order_millis_max)],
        ["binding delay without a bound card's approval".to_owned(), duration(policy.binding_delay_millis)],
        ["destruction after a revocation".to_owned(), destruction],
    ]
}

fn push(text: &mut String, table: &str) {
    text.push_str(table);
    text.push('\n');
}
