//! What a document and a login would meet now, told from what the nodes said last. A function of its arguments.
//!
//! Nodes sign while t of them can, without a leader; a session is opened by the log, which needs a leader that most
//! nodes follow. Both are refused where the CA of the certificate or of the card has no fresh CRL, so that one stale
//! list may stop everybody or only some.

use std::collections::{BTreeMap, BTreeSet};

use warifu_coordinator_core::NodeView;
use warifu_pki::Certificate;
use warifu_protocol::wire::{CrlView, NodeStatus};
use warifu_protocol::{AnchorKind, ClusterRecord, NodeId, UnixMillis};

use super::fleet::Probe;

/// CAs that one text names; the rest is counted.
const NAMED_MAX: usize = 4;

/// How a confirmed node begins the reasons for which it refuses every share: it cannot write its audit log, or its
/// clock is behind the log.
const REFUSING: [&str; 2] = ["the local store has failed", "this machine's clock is behind the log"];

/// How a node begins the reasons for which it does not follow the log any more, as when its disk is full. It may give
/// shares in sessions that it knows, and is lost for every later one.
const LEFT_BEHIND: [&str; 3] = ["the state store has failed", "the raft log has failed", "consensus has stopped"];

/// What the nodes said last.
pub(crate) struct Told<'a> {
    /// The cluster as it stands.
    pub(crate) cluster: &'a ClusterRecord,
    /// What each node said of itself.
    pub(crate) probes: &'a BTreeMap<NodeId, Probe>,
    /// What its other answers say of it.
    pub(crate) views: &'a BTreeMap<NodeId, NodeView>,
    /// The active CRLs, if enough nodes have agreed on them.
    pub(crate) crls: Option<&'a [CrlView]>,
    /// The time of day here, for when no node says it.
    pub(crate) now: UnixMillis,
}

/// What would happen now.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Outlook {
    /// Nodes that can be counted on for signature shares.
    pub(crate) signers: BTreeSet<NodeId>,
    /// Why no document is signed; empty if documents are.
    pub(crate) no_signature: Vec<String>,
    /// Why nobody can log in; empty if holders can.
    pub(crate) no_login: Vec<String>,
    /// What is refused to some holders while others are served.
    pub(crate) refused_to_some: Vec<String>,
    /// Whether a CRL that was brought in may change something of this.
    pub(crate) lacks_crls: bool,
}

impl Outlook {
    pub(crate) fn of(told: &Told<'_>) -> Self {
        let mut outlook = Self::default();
        let (mut giving, mut absent) = (BTreeSet::new(), Vec::new());
        for node in told.cluster.node_ids() {
            match why_absent(told.probes.get(&node), told.views.get(&node)) {
                None => drop(giving.insert(node)),
                Some(why) => absent.push(format!("node {node} {why}")),
            }
        }
        let follows = |node: &&NodeId| {
            let status = told.probes.get(node).and_then(Probe::status);
            status.is_none_or(|status| says_any(status, &LEFT_BEHIND).is_none())
        };
        outlook.signers = giving.iter().filter(follows).copied().collect();
        let (ready, threshold) = (giving.len(), usize::from(told.cluster.threshold.0));
        if ready < threshold {
            outlook.no_signature.push(format!(
                "{ready} nodes answer, are confirmed and have given commitments; a signature needs {threshold}: {}",
                absent.join(", ")
            ));
        }
        outlook.no_login.extend(why_no_leader(told));
        if let Some(crls) = told.crls {
            let Refused { to_all, to_some } = refused(told.cluster, crls, time_of_signers(told, &giving));
            outlook.lacks_crls = !to_all.is_empty() || !to_some.is_empty();
            outlook.no_signature.extend(to_all.iter().cloned());
            outlook.no_login.extend(to_all);
            outlook.refused_to_some = to_some;
        }
        outlook
    }
}

/// Why a node would give no signature share; `None` if it would.
fn why_absent(probe: Option<&Probe>, view: Option<&NodeView>) -> Option<String> {
    let status = match probe {
        None => return Some("has not been asked yet".to_owned()),
        Some(Probe::Failed(_)) => return Some("does not answer".to_owned()),
        Some(Probe::Answered(status)) => status,
    };
    if !status.confirmed {
        return Some("is not confirmed".to_owned());
    }
    if let Some(reason) = says_any(status, &REFUSING) {
        return Some(format!("says: {reason}"));
    }
    match view {
        Some(view) if view.excluded => Some("gave a false signature share".to_owned()),
        Some(view) if view.usable && view.answering => None,
        Some(_) | None => Some("has given no commitments".to_owned()),
    }
}

/// The first of a node's reasons that begins like this.
fn says_any<'a>(status: &'a NodeStatus, starts: &[&str]) -> Option<&'a str> {
    status.reasons.iter().map(String::as_str).find(|reason| starts.iter().any(|start| reason.starts_with(start)))
}

/// A leader leads if most nodes say that they follow it; its own word is worth nothing when it is cut off.
fn why_no_leader(told: &Told<'_>) -> Option<String> {
    let mut followers = BTreeMap::<NodeId, usize>::new();
    for leader in told.probes.values().filter_map(|probe| probe.status()?.leader) {
        *followers.entry(leader).or_default() += 1;
    }
    let (nodes, most) = (told.cluster.nodes.len(), followers.into_values().max().unwrap_or(0));
    let needed = nodes / 2 + 1;
    (most < needed).then(|| {
        format!(
            "{most} of {nodes} nodes follow one leader and {needed} must: nobody can log in and nothing can be ordered until more nodes reach each \
             other; open sessions are not affected"
        )
    })
}

/// A list counts as long as t nodes say that it is fresh, each by its own clock.
fn time_of_signers(told: &Told<'_>, signers: &BTreeSet<NodeId>) -> UnixMillis {
    let mut clocks: Vec<UnixMillis> =
        signers.iter().filter_map(|node| Some(told.probes.get(node)?.status()?.now)).collect();
    clocks.sort_unstable();
    let last_needed = usize::from(told.cluster.threshold.0).saturating_sub(1);
    clocks.get(last_needed).or_else(|| clocks.last()).copied().unwrap_or(told.now)
}

/// What is refused for want of fresh lists.
struct Refused {
    to_all: Vec<String>,
    to_some: Vec<String>,
}

/// What a pinned CA's certificates are for. Each signature rests on one of each.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Use {
    Signing,
    Cards,
}

fn refused(cluster: &ClusterRecord, crls: &[CrlView], now: UnixMillis) -> Refused {
    let mut times = BTreeMap::<&str, Vec<(UnixMillis, UnixMillis)>>::new();
    for crl in crls {
        times.entry(&crl.issuer).or_default().push((crl.this_update, crl.next_update));
    }
    let lists: BTreeMap<&str, Vec<UnixMillis>> =
        times.into_iter().map(|(issuer, times)| (issuer, cluster.policy.crls_fresh_until(times, now))).collect();
    let mut pinned = BTreeMap::<Use, BTreeSet<String>>::new();
    for anchor in &cluster.anchors {
        let purpose = match anchor.kind {
            AnchorKind::HpkiSigning => Use::Signing,
            AnchorKind::HpkiAuthentication | AnchorKind::JpkiUserAuthentication => Use::Cards,
        };
        // Every node has parsed it before it was pinned.
        if let Ok(certificate) = Certificate::parse(anchor.certificate.as_slice()) {
            pinned.entry(purpose).or_default().insert(certificate.subject().to_string());
        }
    }

    let why_stale = |issuer: &str| why_stale(issuer, lists.get(issuer), now);
    let (mut to_all, mut to_some) = (BTreeSet::new(), BTreeSet::new());
    for issuers in pinned.values() {
        let stale: Vec<String> = issuers.iter().filter_map(|issuer| why_stale(issuer)).collect();
        let refused = if stale.len() == issuers.len() { &mut to_all } else { &mut to_some };
        refused.extend(stale);
    }
    // A CA below a pinned one certifies a part of the holders or of the cards.
    let is_pinned = |issuer: &str| pinned.values().any(|issuers| issuers.contains(issuer));
    to_some.extend(lists.keys().filter(|issuer| !is_pinned(issuer)).filter_map(|issuer| why_stale(issuer)));
    for (issuer, until) in &lists {
        let stale = until.iter().filter(|until| **until < now).count();
        if (1..until.len()).contains(&stale) {
            to_some.insert(format!(
                "{stale} of {} CRLs of {issuer} are stale: logins with cards that they cover are refused (`warifu crl list --stale`)",
                until.len()
            ));
        }
    }
    to_some.retain(|text| !to_all.contains(text));
    Refused { to_all: shortened(to_all), to_some: shortened(to_some) }
}

/// Why nothing that rests on this CA's certificates is accepted, if that is so.
fn why_stale(issuer: &str, lists: Option<&Vec<UnixMillis>>, now: UnixMillis) -> Option<String> {
    let refused = "documents and logins that rest on its certificates are refused until the CA's desk brings in a new one (`warifu crl fetch`)";
    match lists.and_then(|lists| lists.iter().max()) {
        None => Some(format!("there is no CRL of {issuer}: {refused}")),
        Some(until) if *until < now => Some(format!("the CRL of {issuer} is stale since {until}: {refused}")),
        Some(_) => None,
    }
}

fn shortened(texts: BTreeSet<String>) -> Vec<String> {
    let more = texts.len().saturating_sub(NAMED_MAX);
    let mut texts: Vec<String> = texts.into_iter().take(NAMED_MAX).collect();
    if more > 0 {
        texts.push(format!("and the same of {more} more CAs (`warifu crl list`)"));
    }
    texts
}

#[cfg(test)]
mod tests {
    use warifu_protocol::{BootId, Checkpoint, ClusterId, Policy, Sha256};
    use warifu_testkit::{Ca, HOUR, cluster_record, node};

    use super::*;

    const NOW: UnixMillis = UnixMillis(1_800_000_000_000);

    fn cluster() -> ClusterRecord {
        let anchors = vec![
            Ca::named(AnchorKind::HpkiSigning, "Doctors").anchor(),
            Ca::named(AnchorKind::HpkiAuthentication, "Old cards").anchor(),
            Ca::named(AnchorKind::JpkiUserAuthentication, "Cards").anchor(),
        ];
        ClusterRecord { anchors, ..cluster_record(ClusterId::new([1; 32])) }
    }

    fn status(number: u8) -> NodeStatus {
        NodeStatus {
            node: node(number),
            cluster: ClusterId::new([1; 32]),
            boot: BootId::new([1; 16]),
            confirmed: true,
            reasons: Vec::new(),
            leader: Some(node(2)),
            term: 1,
            applied: 9,
            last_log: 9,
            now: NOW,
            audit: Checkpoint { size: 0, root: Sha256::new([0; 32]) },
            shares_given: 0,
            version: "test".to_owned(),
        }
    }

    fn crl(issuer: &str, next_update: UnixMillis) -> CrlView {
        CrlView {
            issuer: format!("CN={issuer}"),
            number: "1".to_owned(),
            this_update: NOW.minus(HOUR),
            next_update,
            revoked: 0,
        }
    }

    /// Five nodes that are well, with fresh lists, but for what `change` does.
    fn outlook(
        change: impl Fn(&mut BTreeMap<NodeId, Probe>, &mut BTreeMap<NodeId, NodeView>, &mut Vec<CrlView>),
    ) -> Outlook {
        let view = NodeView { answering: true, usable: true, excluded: false, commitments: 16, latency_micros: None };
        let mut probes: BTreeMap<_, _> =
            (1..=5).map(|number| (node(number), Probe::Answered(Box::new(status(number))))).collect();
        let mut views: BTreeMap<_, _> = (1..=5).map(|number| (node(number), view.clone())).collect();
        let mut crls = ["Doctors", "Old cards", "Cards"].map(|issuer| crl(issuer, NOW.plus(HOUR))).to_vec();
        change(&mut probes, &mut views, &mut crls);
        Outlook::of(&Told { cluster: &cluster(), probes: &probes, views: &views, crls: Some(&crls), now: NOW })
    }

    fn edit(probes: &mut BTreeMap<NodeId, Probe>, numbers: &[u8], change: impl Fn(&mut NodeStatus)) {
        for number in numbers {
            let mut status = status(*number);
            change(&mut status);
            probes.insert(node(*number), Probe::Answered(Box::new(status)));
        }
    }

    #[test]
    fn five_nodes_that_are_well_sign_and_let_holders_log_in() {
        let well = outlook(|_, _, _| {});
        assert_eq!(well, Outlook { signers: (1..=5).map(node).collect(), ..Outlook::default() });
    }

    #[test]
    fn signing_ends_when_fewer_than_the_threshold_would_give_a_share_and_each_absent_node_has_its_reason() {
        let failed = || Probe::Failed("timed out".to_owned());
        let two_left = outlook(|probes, _, _| drop([3, 4, 5].map(|number| probes.insert(node(number), failed()))));
        let [reason] = two_left.no_signature.as_slice() else { panic!("{two_left:?}") };
        assert!(
            reason.starts_with("2 nodes") && reason.contains("needs 3") && reason.contains("node 4 does not answer"),
            "{reason}"
        );
        assert!(two_left.no_login[0].contains("2 of 5 nodes"), "{two_left:?}");

        type Change = fn(&mut BTreeMap<NodeId, Probe>, &mut BTreeMap<NodeId, NodeView>, &mut Vec<CrlView>);
        let table: [(Change, &str); 5] = [
            (|probes, _, _| edit(probes, &[1, 2, 3], |status| status.confirmed = false), "node 2 is not confirmed"),
            (
                |probes, _, _| {
                    edit(probes, &[1, 2, 3], |status| {
                        status.reasons.push("the local store has failed (full); free it".to_owned())
                    })
                },
                "node 2 says: the local store has failed (full)",
            ),
            (|_, views, _| views.retain(|node, _| node.get() > 3), "node 2 has given no commitments"),
            (
                |_, views, _| views.values_mut().for_each(|view| view.excluded = true),
                "node 2 gave a false signature share",
            ),
            (|probes, _, _| probes.clear(), "node 2 has not been asked yet"),
        ];
        for (change, wanted) in table {
            let outlook = outlook(change);
            assert!(outlook.no_signature.iter().any(|reason| reason.contains(wanted)), "{wanted}: {outlook:?}");
        }
    }

    #[test]
    fn a_node_whose_disk_is_full_is_no_signer_to_count_on_though_open_sessions_may_go_on() {
        for (reason, would_sign) in [
            ("the raft log has failed (No space left on device); free it", true),
            ("the state store has failed (No space left on device); free it", true),
            ("the local store has failed (No space left on device); free it", false),
        ] {
            let outlook =
                outlook(|probes, _, _| edit(probes, &[1, 2, 3], |status| status.reasons.push(reason.to_owned())));
            assert_eq!(outlook.signers, [4, 5].map(node).into(), "{reason}");
            assert_eq!(outlook.no_signature.is_empty(), would_sign, "{reason}: {outlook:?}");
        }
    }

    /// Reasons are texts, so that what is understood here must be what nodes say.
    #[test]
    fn nodes_say_what_is_taken_for_a_refusal() {
        let mut directories = vec![std::path::PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../node/src"))];
        let mut said = String::new();
        while let Some(directory) = directories.pop() {
            for entry in std::fs::read_dir(directory).expect("the node's source") {
                let path = entry.expect("an entry").path();
                if path.is_dir() {
                    directories.push(path);
                } else {
                    said += &std::fs::read_to_string(path).expect("a text");
                }
            }
        }
        for reason in REFUSING.iter().chain(&LEFT_BEHIND) {
            assert!(said.contains(&format!("\"{reason}")), "no node says `{reason}` any more");
        }
    }

    #[test]
    fn logins_end_and_signing_goes_on_when_most_nodes_follow_no_leader_whatever_the_leader_says() {
        let cut_off = outlook(|probes, _, _| edit(probes, &[1, 4, 5], |status| status.leader = None));
        assert_eq!((cut_off.no_signature.len(), cut_off.no_login.len()), (0, 1), "{cut_off:?}");
        let followed = outlook(|probes, _, _| edit(probes, &[4, 5], |status| status.leader = None));
        assert_eq!(followed.no_login, Vec::<String>::new());
    }

    #[test]
    fn a_stale_or_missing_list_stops_everybody_where_no_other_ca_serves_the_purpose() {
        let table = [
            ("Doctors", Some(NOW.minus(1)), (1, 1, 0)),
            ("Doctors", None, (1, 1, 0)),
            ("Doctors", Some(NOW), (0, 0, 0)),
            ("Cards", Some(NOW.minus(1)), (0, 0, 1)),
            ("Cards", None, (0, 0, 1)),
        ];
        for (issuer, next_update, counts) in table {
            let outlook = outlook(|_, _, crls| {
                crls.retain(|crl| crl.issuer != format!("CN={issuer}"));
                crls.extend(next_update.map(|at| crl(issuer, at)));
            });
            let found = (outlook.no_signature.len(), outlook.no_login.len(), outlook.refused_to_some.len());
            assert_eq!(found, counts, "{issuer} until {next_update:?}: {outlook:?}");
            let texts = [outlook.no_signature, outlook.refused_to_some].concat();
            assert!(texts.iter().all(|text| text.contains(&format!("CN={issuer}"))), "{texts:?}");
        }
        let by_age = outlook(|_, _, crls| crls[0].this_update = NOW.minus(Policy::default().crl_age_millis_max + 1));
        assert!(by_age.no_signature[0].contains("CN=Doctors is stale since"), "{by_age:?}");
    }

    #[test]
    fn some_stale_lists_of_a_ca_with_many_are_counted_and_many_cas_are_not_all_named() {
        let some = outlook(|_, _, crls| {
            crls.extend((0..1_740).map(|number| crl("Cards", if number < 30 { NOW.minus(1) } else { NOW.plus(1) })))
        });
        assert_eq!((some.no_signature.len(), some.refused_to_some.len()), (0, 1), "{some:?}");
        assert!(some.refused_to_some[0].starts_with("30 of 1741 CRLs of CN=Cards"), "{some:?}");
        let below =
            outlook(|_, _, crls| crls.extend((0..40).map(|number| crl(&format!("Below {number}"), NOW.minus(1)))));
        assert_eq!((below.no_signature.len(), below.refused_to_some.len()), (0, NAMED_MAX + 1), "{below:?}");
        assert!(below.refused_to_some[NAMED_MAX].contains("36 more"), "{below:?}");
    }

    #[test]
    fn a_list_is_fresh_while_as_many_nodes_as_sign_say_so_by_their_clocks() {
        let fast = |numbers: &'static [u8]| {
            outlook(move |probes, _, _| edit(probes, numbers, |status| status.now = NOW.plus(2 * HOUR)))
                .no_signature
                .is_empty()
        };
        assert_eq!((fast(&[1, 2]), fast(&[1, 2, 3])), (true, false));
    }
}
