//! Dealing of RSA keys. Each key is split into shares here, the shares are sealed for the nodes' one-time keys, and
//! they are delivered until the key has produced a signature.
//!
//! Keys and packets exist only in this process's memory. An interrupted run leaves keys that are not in use; the
//! cluster abandons them, and they must be dealt again.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use futures::{FutureExt as _, StreamExt as _, stream};
use rand_core::OsRng;
use warifu_api::{ApiClient, ApiError, DealKeyBody, OrderAnswer, ProblemCode};
use warifu_pages::{Text, text};
use warifu_protocol::limits::DEALING_MILLIS_MAX;
use warifu_protocol::{
    Blob, ClusterRecord, CredentialId, DealingView, KeyPacket, KeyToDeal, NodeId, OrderBody, OrderCommand, seal_packet,
};
use warifu_threshold::rsa::refresh::weight;
use warifu_threshold::rsa::{Members, SecretKey, SiteSet};

use super::error::{AttachmentKind, OrderError, joined};
use super::faults::{DealingFault, OneTimeKeyFault, RequestFault};
use super::file::OrderFile;
use super::send::send_order;
use crate::facts::Sites;
use crate::progress::{Activity, Progress};
use crate::rsa_keys::{KeysInMemory, in_parallel};

/// Submits an order that deals keys, and deals them. May be repeated as long as the cluster waits for them.
///
/// # Errors
/// [`OrderError::KeysMissing`] when a key of the order was not provided, [`OrderError::KeysNotDealt`] for keys that
/// did not become usable, and [`OrderError::Api`] for a refusal.
pub(super) async fn submit_dealing(
    sites: &Sites,
    order: &OrderFile,
    keys: &KeysInMemory,
    cluster: &ClusterRecord,
    progress: &dyn Progress,
) -> Result<OrderAnswer, OrderError> {
    let (client, body) = (sites.client(), &order.0.body);
    let wanted = keys_of(order, keys)?;
    check_roster(order, cluster)?;
    check_recipients(sites, cluster).await?;
    let submitted = send_order(client, order).await.map_err(|error| match error {
        ApiError::Problem(problem) if problem.is(ProblemCode::ObjectVersionMoved) => {
            OrderError::RosterOutdated { written: cluster.roster_version }
        }
        other => other.into(),
    })?;
    let activity =
        Activity::start(progress, &text!("拠点が受け取りの準備をしています", "the nodes are generating one-time keys"));
    let until = Instant::now() + Duration::from_millis(DEALING_MILLIS_MAX);
    let recipients = Recipients::await_all(client, body, cluster, until, progress).await?;
    let bodies = in_parallel(&wanted, |(to_deal, key)| recipients.split(to_deal.enrolment.credential, key));
    let calls = wanted.iter().zip(bodies).map(|((KeyToDeal { enrolment, .. }, _), body)| {
        recipients.deal(client, enrolment.credential, body, until).map(|outcome| (enrolment.holder.clone(), outcome))
    });
    let heaviest = wanted.iter().map(|(_, key)| weight(key.public_key().size(), recipients.members)).fold(1, u32::max);
    let at_once = (WEIGHT_AT_ONCE / heaviest).clamp(*AT_ONCE.start(), *AT_ONCE.end());
    let mut dealt = stream::iter(Vec::from_iter(calls)).buffer_unordered(at_once as usize);
    let (mut done, mut faults) = (0, Vec::new());
    while let Some((holder, outcome)) = dealt.next().await {
        match outcome {
            Ok(()) => done += 1,
            Err(error) => faults.push(DealingFault::Key { holder, error }),
        }
        activity.update(&Text::new(
            format!("鍵を配布しています（{done} 本済み）"),
            format!("{done} of {} keys are dealt", wanted.len()),
        ));
    }
    if faults.is_empty() { Ok(submitted) } else { Err(OrderError::KeysNotDealt { done, faults }) }
}

/// Checks that the nodes for which shares are sealed are the cluster's. Officers alone can sign a roster with others.
pub async fn check_recipients(sites: &Sites, cluster: &ClusterRecord) -> Result<(), OrderError> {
    let outdated = OrderError::RosterOutdated { written: cluster.roster_version };
    if sites.has_nodes_of(cluster).await? { Ok(()) } else { Err(outdated) }
}

/// Checks that the order names the local roster. The nodes attest to the roster that the order names, so the one-time
/// keys must be verified against the same one.
fn check_roster(order: &OrderFile, cluster: &ClusterRecord) -> Result<(), OrderError> {
    order.check_cluster(cluster)?;
    let known = cluster.roster_version;
    match order.0.body.dealing_roster() {
        Some(written) if written < known => Err(OrderError::RosterOutdated { written }),
        Some(written) if written > known => Err(OrderError::RosterUnknown { written, known }),
        Some(_) => Ok(()),
        None => Err(RequestFault::NoRosterVersion.into()),
    }
}

/// Finds the keys that an order deals. It runs before the order enters the log.
fn keys_of<'a>(
    order: &'a OrderFile,
    keys: &'a KeysInMemory,
) -> Result<Vec<(&'a KeyToDeal, &'a SecretKey)>, OrderError> {
    let (OrderCommand::DealKeys { keys: wanted } | OrderCommand::DealNewKeys { keys: wanted, .. }) =
        &order.0.body.command
    else {
        return Err(OrderError::AttachmentUnexpected(AttachmentKind::RsaKeys));
    };
    let (mut found, mut missing) = (Vec::new(), Vec::new());
    for to_deal in wanted {
        match keys.get(to_deal.key) {
            Some(key) => found.push((to_deal, key)),
            None => missing.push(to_deal.enrolment.holder.clone()),
        }
    }
    if missing.is_empty() { Ok(found) } else { Err(OrderError::KeysMissing { holders: missing }) }
}

/// The nodes of a dealing, each with the one-time key that its packets are sealed for.
struct Recipients<'a> {
    cluster: &'a ClusterRecord,
    dealing: DealingView,
    members: Members,
}

impl<'a> Recipients<'a> {
    /// Waits until every node of the local roster has a one-time key for this order.
    async fn await_all(
        client: &ApiClient,
        order: &OrderBody,
        cluster: &'a ClusterRecord,
        until: Instant,
        progress: &dyn Progress,
    ) -> Result<Self, OrderError> {
        let mut warn_at = Some(Instant::now() + WARN_AFTER);
        let dealing = loop {
            let (faults, has_ended) = match client.dealing(order.id).await {
                Ok(view) => {
                    let missing = nodes_without_key(&view, order, cluster)?;
                    if missing.is_empty() {
                        break view;
                    }
                    (missing.into_iter().map(|node| DealingFault::NoOneTimeKey { node }).collect(), view.ended)
                }
                Err(error) => (vec![DealingFault::Api(error)], false),
            };
            if has_ended || Instant::now() >= until {
                return Err(OrderError::KeysNotDealt { done: 0, faults });
            }
            if warn_at.take_if(|at| Instant::now() >= *at).is_some() {
                let (faults, minutes) = (joined(&faults, "; "), DEALING_MILLIS_MAX.div_ceil(60_000));
                progress.warn(&text!(
                    "鍵の配布には全拠点が必要です。応答のない拠点を最長 {minutes} 分待ちます。",
                    "a dealing needs every node, and waits up to {minutes} minutes: {faults}"
                ));
            }
            tokio::time::sleep(KEYS_PAUSE).await;
        };
        let numbers: Vec<u8> = dealing.nodes.iter().map(|node| node.get()).collect();
        let sites = SiteSet::new(&numbers).map_err(RequestFault::Sites)?;
        let members = Members::new(cluster.threshold.0, sites).map_err(RequestFault::Members)?;
        Ok(Self { cluster, dealing, members })
    }

    /// Delivers one key's shares until it is in use.
    async fn deal(
        &self,
        client: &ApiClient,
        credential: CredentialId,
        body: Result<DealKeyBody, OrderError>,
        until: Instant,
    ) -> Result<(), OrderError> {
        match self.dealing.keys.iter().find(|known| known.credential == credential) {
            Some(known) if known.in_use => return Ok(()),
            Some(known) if known.state.is_some() => return Err(RequestFault::DealingUnfinished.into()),
            Some(_) | None => {}
        }
        let body = body?;
        loop {
            match client.deal_key(self.dealing.order, &body).await {
                Ok(_) => return Ok(()),
                Err(error) if Instant::now() >= until || !may_be_repeated(&error) => return Err(error.into()),
                Err(_) => tokio::time::sleep(PAUSE).await,
            }
        }
    }

    fn split(&self, credential: CredentialId, key: &SecretKey) -> Result<DealKeyBody, OrderError> {
        let dealt = key.deal(self.members, &mut OsRng);
        let order = self.dealing.order;
        let seal = |one_time_key: &warifu_protocol::NodeSigned<warifu_protocol::OneTimeKey>| {
            let node = one_time_key.node;
            let packet = dealt.packets.get(&node.get()).ok_or(RequestFault::NotInDealing { node })?;
            let context = KeyPacket::context(self.cluster.cluster, order, credential, node);
            let sealed = seal_packet(one_time_key.body.public.as_slice(), &context, &packet.encode())
                .map_err(RequestFault::Packet)?;
            Ok(KeyPacket { order, credential, node, sealed })
        };
        let packets = self.dealing.one_time_keys.iter().map(seal).collect::<Result<_, RequestFault>>()?;
        Ok(DealKeyBody { credential, dealing: Blob(dealt.order.encode()), packets })
    }
}

/// Returns the roster's nodes that have no one-time key yet. The coordinator's view is untrusted: an attacker who
/// substituted another key, or one from an earlier dealing, could read the packets.
fn nodes_without_key(
    view: &DealingView,
    order: &OrderBody,
    cluster: &ClusterRecord,
) -> Result<BTreeSet<NodeId>, OrderError> {
    let refused = |reason| Err(OrderError::OneTimeKeysRefused { reason });
    if view.order != order.id {
        return refused(OneTimeKeyFault::OtherDealing { order: view.order });
    }
    if view.nodes != cluster.node_ids() {
        return refused(OneTimeKeyFault::OtherNodes);
    }
    let (mut missing, digest) = (BTreeSet::from_iter(cluster.node_ids()), order.digest());
    for key in &view.one_time_keys {
        let node = key.node;
        if cluster.node(node).is_none_or(|entry| key.verify(cluster.cluster, &entry.identity).is_err()) {
            return refused(OneTimeKeyFault::Unsigned { node });
        }
        if key.body.order != digest {
            return refused(OneTimeKeyFault::OtherOrder { node });
        }
        if !missing.remove(&node) {
            return refused(OneTimeKeyFault::Repeated { node });
        }
    }
    Ok(missing)
}

/// Returns true for a response that asks for a retry, and for a coordinator that did not respond properly.
fn may_be_repeated(error: &ApiError) -> bool {
    match error {
        ApiError::Problem(problem) => problem.retry_after_seconds.is_some(),
        _ => true,
    }
}

/// The number of keys that are dealt concurrently, so that they share the nodes' disk writes and reports. More would take
/// the streams that logins need.
const AT_ONCE: RangeInclusive<u32> = 2..=32;
/// The [`weight`] of these keys: a third of a second for a node, well within its time for a packet.
const WEIGHT_AT_ONCE: u32 = 192;
/// The pause before the one-time keys are read again. The nodes log them in about this time.
const KEYS_PAUSE: Duration = Duration::from_millis(100);
/// A running node generates its one-time key well within this time.
const WARN_AFTER: Duration = Duration::from_secs(10);
/// The pause before a request is repeated.
const PAUSE: Duration = Duration::from_millis(300);

#[cfg(test)]
mod tests {
    use warifu_protocol::{Epoch, NodeSigned, ObjectVersion, OneTimeKey, OrderId};
    use warifu_testkit::{NOW, World, identity, node};

    use super::*;

    fn cluster() -> ClusterRecord {
        warifu_core::registry::Registry::cluster(&World::founded().store).expect("a roster")
    }

    fn draft(cluster: &ClusterRecord) -> OrderFile {
        OrderFile::draft_for_roster(cluster, OrderCommand::DealKeys { keys: Vec::new() }, NOW, 1)
    }

    fn key(order: &OrderBody, signer: u8) -> NodeSigned<OneTimeKey> {
        identity(order.cluster, signer).sign(OneTimeKey { order: order.digest(), public: Blob(vec![signer]) })
    }

    #[test]
    fn only_one_key_of_each_node_of_the_roster_for_this_very_order_is_taken() {
        let cluster = cluster();
        let (order, earlier) = (draft(&cluster).0.body, draft(&cluster).0.body);
        let missing = |edit: &dyn Fn(&mut DealingView)| {
            let mut view = DealingView {
                order: order.id,
                one_time_keys: (1..=5).map(|signer| key(&order, signer)).collect(),
                nodes: cluster.node_ids(),
                epoch: Epoch(1),
                keys: Vec::new(),
                ended: false,
            };
            edit(&mut view);
            nodes_without_key(&view, &order, &cluster).map_err(|error| error.to_string())
        };
        assert_eq!(missing(&|_| {}), Ok(BTreeSet::new()));
        let ended_early = |view: &mut DealingView| {
            view.one_time_keys.truncate(3);
            view.ended = true;
        };
        assert_eq!(missing(&ended_early), Ok([node(4), node(5)].into()));
        type Tamper<'a> = &'a dyn Fn(&mut DealingView);
        let cases: [(Tamper<'_>, &str); 6] = [
            (&|view| view.one_time_keys[2] = key(&earlier, 3), "node 3 was generated for another order"),
            (&|view| view.one_time_keys[4] = key(&order, 1), "node 1 has two"),
            (&|view| view.one_time_keys[4] = key(&order, 6), "not signed by node 6"),
            (&|view| view.one_time_keys[1].body.public = Blob(vec![9]), "not signed by node 2"),
            (&|view| view.nodes.truncate(4), "different nodes"),
            (&|view| view.order = earlier.id, "the dealing of order"),
        ];
        for (tamper, expected) in cases {
            let said = missing(tamper).expect_err(expected);
            assert!(said.contains(expected), "{said}");
        }
    }

    #[test]
    fn an_order_is_dealt_only_by_the_roster_that_it_names() {
        let first = cluster();
        let second = ClusterRecord { roster_version: ObjectVersion(2), ..first.clone() };
        assert!(check_roster(&draft(&second), &second).is_ok());
        assert!(matches!(check_roster(&draft(&first), &second), Err(OrderError::RosterOutdated { .. })));
        assert!(matches!(check_roster(&draft(&second), &first), Err(OrderError::RosterUnknown { .. })));
        let mut unversioned = draft(&first);
        unversioned.0.body.id = OrderId::new([7; 16]);
        assert!(matches!(check_roster(&unversioned, &second), Err(OrderError::Unfit(RequestFault::NoRosterVersion))));
    }
}
