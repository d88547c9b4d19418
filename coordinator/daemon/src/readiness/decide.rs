//! Combines the findings about nodes, suites, CRLs and certificates.

use std::collections::{BTreeMap, BTreeSet};

use warifu_api::{ActiveCrl, SuiteReport};
use warifu_coordinator_core::readiness::{Findings, Signers, lag, log_reserve};
use warifu_https::Validity;
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::{CredentialId, NodeId, SpkiHash, UnixMillis};

use super::{ResponderFault, certificates, crls, ocsp, suites};

/// The latest that is known of the cluster.
pub(crate) struct Inputs<'a> {
    pub(crate) nodes: Findings<'a>,
    /// Why this coordinator reaches too few nodes, if it does.
    pub(crate) cut_off: Option<&'a str>,
    /// The active CRLs, if enough nodes have agreed on them.
    pub(crate) crls: Option<&'a [ActiveCrl]>,
    /// Keys whose shares recently made up no signature.
    pub(crate) faulty_keys: &'a [CredentialId],
    pub(crate) local: &'a Local,
    /// This coordinator's time of day.
    pub(crate) now: UnixMillis,
}

/// The state of this coordinator itself.
#[derive(Clone, Debug, Default)]
pub(crate) struct Local {
    pub(crate) is_stopping: bool,
    pub(crate) is_drained: bool,
    /// True until the orders about clients have been read once.
    pub(crate) lacks_clients: bool,
    /// The certificates that HTTPS clients check.
    pub(crate) https: Vec<Validity>,
    /// The OCSP responders that give no answers, by the key of their CA.
    pub(crate) responders: BTreeMap<SpkiHash, ResponderFault>,
}

impl Local {
    pub(crate) const fn why_leaving(&self) -> Option<&'static str> {
        match (self.is_stopping, self.is_drained) {
            (true, _) => Some("this coordinator is stopping; use another one"),
            (false, true) => Some("this coordinator is drained, until a restart or `drain --cancel`; use another one"),
            (false, false) => None,
        }
    }
}

/// The result.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Readiness {
    /// Nodes that can be counted on for signature shares, in new sessions too.
    pub(crate) signers: BTreeSet<NodeId>,
    /// The reasons why this coordinator is not ready; empty if documents can be signed.
    pub(crate) no_signature: Vec<String>,
    /// The reasons why nobody can log in; empty if holders can.
    pub(crate) no_login: Vec<String>,
    /// Further nodes that can fail while a majority still follows the leader.
    pub(crate) log_reserve: usize,
    /// Refusals that affect some holders while others are served.
    pub(crate) refused_to_some: Vec<String>,
    /// Conditions that refuse nobody yet.
    pub(crate) warnings: Vec<String>,
    /// RSA, then Ed25519.
    pub(crate) suites: Vec<SuiteReport>,
    /// Nodes whose clock is further off than the policy allows.
    pub(crate) wrong_clocks: BTreeSet<NodeId>,
    /// The expiry of each certificate that the service depends on, by kind and subject.
    pub(crate) expiries: BTreeMap<(&'static str, String), UnixMillis>,
    /// For the name of each CA of cards that goes by OCSP, true if its responder gives no answers.
    pub(crate) responders_failing: BTreeMap<String, bool>,
    /// True if a new CRL may change the result.
    pub(crate) lacks_crls: bool,
}

impl Readiness {
    pub(crate) fn of(inputs: &Inputs<'_>) -> Self {
        let nodes = &inputs.nodes;
        let [rsa, ed25519] = [KeyAlgorithm::Rsa, KeyAlgorithm::Ed25519].map(|of| Signers::of(nodes, of));
        let now = time_of_signers(inputs, &ed25519.giving);
        let mut readiness = Self { signers: ed25519.current.clone(), ..Self::default() };

        // First the causes that stop logins and every suite alike.
        readiness.no_signature.extend(inputs.local.why_leaving().into_iter().chain(inputs.cut_off).map(str::to_owned));
        certificates::judge_https(&inputs.local.https, nodes.clocks.time(inputs.now), &mut readiness);
        if let Some(crls) = inputs.crls {
            let crls::Refused { to_all, to_some } = crls::refused(nodes.cluster, crls, now);
            readiness.lacks_crls = !to_all.is_empty() || !to_some.is_empty();
            readiness.no_signature.extend(to_all);
            readiness.refused_to_some = to_some;
        }
        readiness.no_login = readiness.no_signature.clone();
        match log_reserve(nodes) {
            Ok(reserve) => readiness.log_reserve = reserve,
            Err(reason) => readiness.no_login.push(reason),
        }
        certificates::judge_anchors(nodes.cluster, now, &mut readiness);
        ocsp::judge(nodes.cluster, &inputs.local.responders, now, &mut readiness);

        if rsa.giving.union(&ed25519.giving).count() < nodes.threshold() {
            readiness.no_signature.push(ed25519.shortage(nodes, &nodes.cluster.node_ids()));
        }
        suites::judge(nodes, &rsa, &ed25519, &mut readiness);
        // Any other cause also explains this one.
        if inputs.local.lacks_clients && readiness.no_signature.is_empty() {
            let reason = "this coordinator is still reading the clients that orders have admitted";
            readiness.no_signature.push(reason.to_owned());
        }
        readiness.refused_to_some.extend(inputs.faulty_keys.iter().map(|credential| {
            format!("ALARM: the key shares of credential {credential} do not combine to a valid signature")
        }));
        for node in nodes.cluster.node_ids() {
            if nodes.clocks.why_wrong(node, None).is_some() {
                readiness.wrong_clocks.insert(node);
            }
            let clock = nodes.clocks.why_wrong(node, Some(KeyAlgorithm::Rsa));
            let troubles = clock.into_iter().chain(nodes.report(node).and_then(lag));
            readiness.warnings.extend(troubles.map(|trouble| format!("node {node} {trouble}")));
        }
        readiness
    }
}

/// A CRL counts as long as t nodes say that it is fresh, each by its own clock.
fn time_of_signers(inputs: &Inputs<'_>, signers: &BTreeSet<NodeId>) -> UnixMillis {
    let nodes = &inputs.nodes;
    let mut clocks: Vec<UnixMillis> =
        signers.iter().filter_map(|node| Some(nodes.report(*node)?.health.status.now)).collect();
    clocks.sort_unstable();
    clocks.get(nodes.threshold().saturating_sub(1)).or_else(|| clocks.last()).copied().unwrap_or(inputs.now)
}
