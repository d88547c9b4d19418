//! `warifu status`: the health of the cluster.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use warifu_api::ApiClient;
use warifu_api::{NodeReport, RsaKeysAtSites, StatusAnswer};
use warifu_client::connection::ConnectionError;
use warifu_client::error::chain;
use warifu_core::{coordinator_reserve, officer_reserve};
use warifu_desk::facts::{Assessment, Sites};
use warifu_desk::generation::QueueNote;
use warifu_desk::renewal::{CountNote, counts_to_show};
use warifu_protocol::ConsentRule;
use warifu_protocol::generation::{GenerationStatus, WaitingKeys};
use warifu_protocol::health::{LAG_MILLIS_MAX, RefreshProgress};
use warifu_protocol::key_directory::KeyCounts;
use warifu_protocol::recovery_light::RecoveryLight;

use crate::args::{ConnectionArgs, TrustArgs};
use crate::console::{Console, table};

/// The most node messages that are shown, so that the output fits on one screen.
const REMARKS_MAX: usize = 8;

/// The JSON output.
#[derive(serde::Serialize)]
struct Output<'a> {
    #[serde(flatten)]
    status: &'a StatusAnswer,
    #[serde(skip_serializing_if = "Option::is_none")]
    consent_rule: Option<&'a ConsentRule>,
    /// Absent until the sites are first asked for an RSA key.
    #[serde(skip_serializing_if = "Option::is_none")]
    generation: Option<&'a GenerationStatus>,
    /// Absent unless the sites show keys that wait for a new approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    waiting_keys: Option<WaitingKeys>,
    /// Absent unless this machine has verified it.
    #[serde(skip_serializing_if = "Option::is_none")]
    strict: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    roster_refused: Option<&'a str>,
    recovery: &'a RecoveryLight,
    /// Absent if the cluster does not tell this client.
    #[serde(skip_serializing_if = "Option::is_none")]
    keys: Option<&'a KeyCounts>,
}

/// Prints the status that a coordinator reports. Returns true if signing is possible.
pub(crate) async fn run(
    trust: &TrustArgs,
    connection: &ConnectionArgs,
    console: Console,
) -> Result<bool, ConnectionError> {
    let plain = connection.client()?;
    // The exit code says only whether the cluster signs, so a bad genesis or roster file is a warning.
    let sites = trust.sites(connection).inspect_err(|error| console.warn(chain(error))).ok();
    let client = sites.as_ref().map_or(&plain, Sites::client);
    let first = client.url().to_owned();
    let is_able = print(client, sites.as_ref(), console).await?;
    if client.url() != first {
        console.warn(format!("the coordinator at {first} failed, so another one was asked"));
    }
    warn_of_reserve(client, console).await;
    Ok(is_able)
}

async fn print(client: &ApiClient, sites: Option<&Sites>, console: Console) -> Result<bool, ConnectionError> {
    // The nodes are shown even while they answer no reads.
    let (status, consent_rule) = (client.status().await?, client.consent_rule().await.ok().flatten());
    let consent_rule = consent_rule.as_ref();
    let generation = client.generation().await.ok().flatten();
    let generation =
        generation.as_ref().filter(|queue| queue.queued > 0 || queue.generated > 0 || queue.abandoned.is_some());
    let line = |note: QueueNote| {
        if note.is_warning() {
            format!("\nWARNING: {note}; see the runbook key-generation")
        } else {
            format!("\n{note}")
        }
    };
    let roster = match sites {
        Some(sites) => sites.assess(status.cluster).await,
        None => Assessment::default(),
    };
    let keys = counts_to_show(client).await;
    let counts: String = keys.iter().flat_map(CountNote::all_of).map(|note| count_line(&note)).collect();
    let queue: String = QueueNote::of_cluster(&status, generation, roster.waiting_keys).into_iter().map(line).collect();
    let output = Output {
        status: &status,
        consent_rule,
        generation,
        waiting_keys: roster.waiting_keys.filter(|keys| keys.count > 0),
        strict: roster.is_strict,
        roster_refused: roster.refusal.as_deref(),
        recovery: &roster.recovery,
        keys: keys.as_ref(),
    };
    console.data(&output, || text(&status, consent_rule, &roster) + &counts + &queue);
    roster.coordinators.and_then(coordinator_reserve::warning).iter().for_each(|warning| console.warn(warning));
    Ok(can_sign(&status, &roster))
}

const fn can_sign(status: &StatusAnswer, roster: &Assessment) -> bool {
    status.reasons.is_empty() && !roster.is_retired
}

fn text(status: &StatusAnswer, rule: Option<&ConsentRule>, roster: &Assessment) -> String {
    let header = [
        "node",
        "state",
        "leader",
        "term",
        "applied",
        "clock",
        "audit entries",
        "shares given",
        "unused nonces",
        "latency",
        "version",
    ];
    let mut lines = vec![
        format!("cluster {}, as reported by coordinator {} ({})", status.cluster, status.coordinator, status.version),
        table(header, status.nodes.iter().map(row)),
    ];
    lines.extend(remarks(&status.nodes));
    if status.nodes.iter().any(|node| node.unreachable.is_some()) {
        lines.push("no RSA key can be enrolled, imported or refreshed until every node responds".to_owned());
    }
    lines.extend(roster.refusal.iter().map(|reason| format!("THE ROSTER IS REFUSED: {reason}")));
    if roster.is_retired {
        lines.push("the table shows the nodes before they were shown the plan".to_owned());
        return lines.join("\n");
    }
    lines.extend(roster.unchecked.iter().map(|reason| format!("the current roster was not checked: {reason}")));
    lines.push(roster.line().en);
    lines.extend(roster.conversion_steps().into_iter().map(|step| format!("the conversion still needs: {}", step.en)));
    let holds = if roster.is_strict == Some(true) { Some(true) } else { rule.map(|rule| rule.holds) };
    lines.push(consent_rule(holds, status.threshold));
    lines.extend(roster.recovery.lines(warifu_client::clock::now()).into_iter().map(|line| line.en));
    lines.push(match status.reasons.as_slice() {
        [] if status.signers_ready < u64::from(status.threshold) => format!(
            "signing is possible in sessions that are already open; for new sessions, {} nodes are ready and {} are \
             needed",
            status.signers_ready, status.threshold
        ),
        [] => format!("signing is possible: {} nodes are ready, {} are needed", status.signers_ready, status.threshold),
        reasons => format!("SIGNING IS NOT POSSIBLE: {}", reasons.join("; ")),
    });
    lines.push(match status.login_reasons.as_slice() {
        [] => "logins are possible".to_owned(),
        reasons if *reasons == status.reasons => "LOGINS ARE NOT POSSIBLE, for the same reason".to_owned(),
        reasons => format!("LOGINS ARE NOT POSSIBLE: {}", reasons.join("; ")),
    });
    lines.extend(status.suites.iter().map(ToString::to_string));
    lines.extend(status.warnings.iter().map(|text| format!("WARNING: {text}")));
    lines.extend(status.refused_to_some.iter().map(|text| format!("SOME HOLDERS ARE REFUSED: {text}")));
    lines.extend(status.rsa_keys.iter().flatten().map(|at| rsa_keys(*at, status.threshold)));
    lines.extend(status.refresh.iter().flat_map(refresh));
    lines.join("\n")
}

fn count_line(note: &CountNote) -> String {
    match note {
        CountNote::Past2030 { .. } => format!("\nWARNING: {note}; see `warifu credential find --past-2030`"),
        CountNote::Revocations { .. } => format!("\nWARNING: {note}; see `warifu credential revocations`"),
        CountNote::Suites { .. } | CountNote::Next { .. } => format!("\n{note}"),
    }
}

fn consent_rule(holds: Option<bool>, threshold: u8) -> String {
    match holds {
        Some(true) => format!("replacing a store needs the consent of {threshold} sites"),
        Some(false) => "STORES CAN BE REPLACED WITHOUT CONSENT, so two security officers can collect every key: every \
            site must upgrade its node"
            .to_owned(),
        None => "NOT KNOWN whether replacing a store needs consent".to_owned(),
    }
}

fn refresh(RefreshProgress { due, rsa_due, waits_for }: &RefreshProgress) -> Vec<String> {
    let mut lines = Vec::new();
    if *due > 0 {
        lines.push(format!("keys due for a refresh: {due} (RSA: {rsa_due})"));
    }
    if !waits_for.is_empty() {
        let sites: Vec<String> = waits_for.iter().map(ToString::to_string).collect();
        let sites = sites.join(", ");
        lines.push(format!("THE REFRESH OF RSA KEYS WAITS FOR node {sites}: see the runbook rsa-refresh-stalled"));
    }
    lines
}

fn rsa_keys(at: RsaKeysAtSites, threshold: u8) -> String {
    let RsaKeysAtSites { sites, keys } = at;
    let few = match sites.cmp(&threshold) {
        Ordering::Less => ": TOO FEW, these keys cannot sign",
        Ordering::Equal => ": no further node may be lost",
        Ordering::Greater => "",
    };
    format!("{keys} RSA keys are held by {sites} nodes, {threshold} are needed to sign{few}")
}

/// Lists each distinct health message once, with the nodes that report it.
fn remarks(nodes: &[NodeReport]) -> Vec<String> {
    let mut sites = BTreeMap::<&str, Vec<String>>::new();
    for (report, status) in nodes.iter().filter_map(|report| Some((report, report.status.as_ref()?))) {
        for reason in &status.reasons {
            sites.entry(reason).or_default().push(report.node.to_string());
        }
    }
    let more = sites.len().saturating_sub(REMARKS_MAX);
    let mut remarks: Vec<String> =
        sites.iter().take(REMARKS_MAX).map(|(reason, sites)| format!("node {}: {reason}", sites.join(", "))).collect();
    if more > 0 {
        remarks.push(format!("and {more} more messages: see the nodes' `/readyz`, or pass `--json`"));
    }
    remarks
}

fn row(report: &NodeReport) -> [String; 11] {
    let latency =
        report.latency_micros.map_or_else(|| "-".to_owned(), |micros| format!("{:.1} ms", micros as f64 / 1000.0));
    let Some(node) = &report.status else {
        let why = report.unreachable.as_deref().unwrap_or("no response");
        let none = || "-".to_owned();
        let state = format!("UNREACHABLE: {why}");
        return [
            report.node.to_string(),
            state,
            none(),
            none(),
            none(),
            none(),
            none(),
            none(),
            report.commitments.to_string(),
            latency,
            none(),
        ];
    };
    let state = match (report.excluded, node.confirmed, report.usable) {
        (true, _, _) => "EXCLUDED: invalid signature share or missing proof",
        _ if report.clock_wrong == Some(true) => "WRONG CLOCK",
        _ if report.lag_millis.is_some_and(|lag| lag >= LAG_MILLIS_MAX) => "LAGS BEHIND THE LOG",
        (false, true, true) => "ready",
        (false, true, false) => "confirmed, but not signing now",
        (false, false, _) => "NOT CONFIRMED",
    };
    [
        report.node.to_string(),
        state.to_owned(),
        node.leader.map_or_else(|| "none".to_owned(), |leader| leader.to_string()),
        node.term.to_string(),
        node.applied.to_string(),
        node.now.to_string(),
        node.audit.size.to_string(),
        node.shares_given.to_string(),
        report.commitments.to_string(),
        latency,
        node.version.clone(),
    ]
}

/// Warns of a role without a spare officer. Prints nothing if the officers cannot be read, as with a platform's
/// certificate.
async fn warn_of_reserve(client: &ApiClient, console: Console) {
    if let Ok(answer) = client.officers().await {
        officer_reserve::warnings(&answer.policy, &answer.officers).iter().for_each(|warning| console.warn(warning));
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use warifu_protocol::wire::NodeStatus;
    use warifu_protocol::{ClusterId, NodeId};

    use super::*;

    fn text(status: &StatusAnswer) -> String {
        super::text(status, None, &Assessment::default())
    }

    pub(crate) fn answer(reasons: &[&str], stale: usize) -> StatusAnswer {
        let nodes = (1..=5).filter_map(NodeId::new).map(|node| {
            let reason =
                |number| format!("the CRL of CN=City {number} is stale; sessions with its certificates are refused");
            let status = NodeStatus { reasons: (0..stale).map(reason).collect(), ..warifu_testkit::node_status(node) };
            NodeReport {
                node,
                status: Some(status),
                unreachable: None,
                usable: true,
                excluded: false,
                commitments: 16,
                latency_micros: None,
                clock_wrong: None,
                lag_millis: None,
                missed_stops: None,
            }
        });
        StatusAnswer {
            cluster: ClusterId::new([1; 32]),
            coordinator: "coordinator-1".parse().expect("a name"),
            version: "0.1.0".to_owned(),
            threshold: 3,
            signers_ready: 5,
            reasons: reasons.iter().map(|&reason| reason.to_owned()).collect(),
            login_reasons: Vec::new(),
            refused_to_some: Vec::new(),
            rsa_keys: None,
            tree_signatures: true,
            suites: Vec::new(),
            refresh: None,
            warnings: Vec::new(),
            nodes: nodes.collect(),
        }
    }

    #[test]
    fn the_summary_follows_the_table() {
        let mut status = answer(&[], 0);
        assert!(
            text(&status).ends_with("signing is possible: 5 nodes are ready, 3 are needed\nlogins are possible"),
            "{}",
            text(&status)
        );
        status.login_reasons = vec!["no leader".to_owned()];
        status.refused_to_some = vec!["cards of one city".to_owned()];
        let said = text(&status);
        assert!(said.contains("signing is possible") && said.contains("LOGINS ARE NOT POSSIBLE: no leader"), "{said}");
        assert!(said.ends_with("SOME HOLDERS ARE REFUSED: cards of one city"), "{said}");
        status.reasons = vec!["no leader".to_owned()];
        let said = text(&status);
        assert!(
            said.contains("SIGNING IS NOT POSSIBLE: no leader") && said.contains("NOT POSSIBLE, for the same reason"),
            "{said}"
        );
    }

    #[test]
    fn reports_keys_due_for_a_refresh_and_the_nodes_it_waits_for() {
        let said = |due, waits_for| {
            text(&StatusAnswer {
                refresh: Some(RefreshProgress { due, rsa_due: due / 2, waits_for }),
                ..answer(&[], 0)
            })
        };
        assert!(!said(0, Vec::new()).to_lowercase().contains("refresh"));
        assert!(said(8, Vec::new()).ends_with("keys due for a refresh: 8 (RSA: 4)"));
        assert!(said(8, Vec::from_iter(NodeId::new(5))).contains("THE REFRESH OF RSA KEYS WAITS FOR node 5:"));
    }

    #[test]
    fn reports_the_nodes_that_hold_rsa_keys_and_warns_when_none_may_be_lost() {
        let rests = |sites| {
            let status = StatusAnswer { rsa_keys: Some(vec![RsaKeysAtSites { sites, keys: 1_000 }]), ..answer(&[], 0) };
            text(&status).lines().last().unwrap_or_default().to_owned()
        };
        assert_eq!(rests(4), "1000 RSA keys are held by 4 nodes, 3 are needed to sign");
        assert_eq!(rests(3), "1000 RSA keys are held by 3 nodes, 3 are needed to sign: no further node may be lost");
        assert!(rests(2).ends_with("TOO FEW, these keys cannot sign"), "{}", rests(2));
    }

    #[test]
    fn each_suite_has_a_line_and_a_site_that_lags_or_has_a_wrong_clock_is_not_called_ready() {
        let suite = |suite: &str, keys_unable, reserve, reasons: &[&str]| warifu_api::SuiteReport {
            suite: suite.to_owned(),
            keys: Some(9),
            keys_unable,
            reserve,
            reasons: reasons.iter().map(|&reason| reason.to_owned()).collect(),
        };
        let table = [
            (suite("rsa", 9, 0, &["too few"]), "RSA keys (9 in use): CANNOT SIGN"),
            (suite("rsa", 4, 0, &[]), "RSA keys (9 in use): 4 CANNOT SIGN"),
            (suite("rsa", 0, 0, &[]), "RSA keys (9 in use): can sign; NO RESERVE, no further node may be lost"),
            (suite("ed25519", 0, 2, &[]), "Ed25519 keys (9 in use): can sign; 2 more nodes can be lost"),
        ];
        for (suite, line) in table {
            let said = text(&StatusAnswer { suites: vec![suite], ..answer(&[], 0) });
            assert!(said.lines().any(|said| said == line), "{said}");
        }
        let mut status = answer(&[], 0);
        (status.nodes[0].clock_wrong, status.nodes[1].lag_millis) = (Some(true), Some(LAG_MILLIS_MAX));
        let states = status.nodes.iter().take(3).map(|report| row(report)[1].clone());
        assert_eq!(Vec::from_iter(states), ["WRONG CLOCK", "LAGS BEHIND THE LOG", "ready"]);
        let now = warifu_testkit::NOW.plus(1_000);
        status.nodes.iter_mut().take(3).for_each(|report| {
            report.clock_wrong = Some(true);
            report.status.iter_mut().for_each(|status| status.now = now.plus(120_000));
        });
        assert_eq!(
            warifu_client::terminal::clock_ahead(&status, now),
            Some(1_000),
            "a terminal goes by the other sites"
        );
    }

    #[test]
    fn says_whether_replacements_are_known_to_need_consent() {
        for (holds, words) in
            [(Some(true), "needs the consent of 3 sites"), (Some(false), "WITHOUT CONSENT"), (None, "NOT KNOWN")]
        {
            let consent_rule = holds.map(|holds| ConsentRule { holds, demanded_by: Vec::from_iter(NodeId::new(2)) });
            let said = super::text(&answer(&[], 0), consent_rule.as_ref(), &Assessment::default());
            assert!(said.contains(words), "{said}");
            assert_eq!(said.contains("two security officers can collect every key"), holds == Some(false), "{said}");
        }
    }

    #[test]
    fn lists_the_steps_that_a_conversion_still_needs() {
        use warifu_protocol::facts::ConversionStage::{Applied, Done, NeedsBackup, Possible};

        for (stage, count, first) in
            [(NeedsBackup, 3, "backup point"), (Possible, 2, "make-strict"), (Applied, 1, "backs up"), (Done, 0, "")]
        {
            let said =
                super::text(&answer(&[], 0), None, &Assessment { conversion: Some(stage), ..Assessment::default() });
            let steps = Vec::from_iter(said.lines().filter(|line| line.starts_with("the conversion still needs")));
            assert!(steps.len() == count && steps.iter().take(1).all(|step| step.contains(first)), "{said}");
        }
    }

    #[test]
    fn calls_a_cluster_strict_only_if_that_was_verified() {
        let rule = ConsentRule { holds: true, demanded_by: Vec::new() };
        for is_strict in [Some(true), Some(false), None] {
            let said = super::text(&answer(&[], 0), Some(&rule), &Assessment { is_strict, ..Assessment::default() });
            let found = ["strict cluster", "legacy cluster", "NOT VERIFIED"].map(|words| said.contains(words));
            assert_eq!(found, [Some(true), Some(false), None].map(|kind| kind == is_strict), "{said}");
        }
    }

    #[test]
    fn does_not_say_that_a_retired_cluster_can_sign() {
        for is_retired in [true, false] {
            let roster = Assessment { is_retired, ..Assessment::default() };
            assert_eq!(can_sign(&answer(&[], 0), &roster), !is_retired);
            let said = super::text(&answer(&[], 0), None, &roster);
            assert_eq!(said.contains("signing is possible"), !is_retired, "{said}");
        }
    }

    #[test]
    fn hundreds_of_stale_crls_fit_on_a_screen() {
        let said = text(&answer(&["all are stale"], 300));
        assert!(said.lines().count() <= 24, "{} lines:\n{said}", said.lines().count());
        assert!(
            said.contains("node 1, 2, 3, 4, 5: the CRL of CN=City 0 is stale")
                && said.contains("and 292 more messages"),
            "{said}"
        );
    }
}
