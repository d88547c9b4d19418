//! An order of the inbox, as verified on this machine.

use std::collections::BTreeSet;

use serde::Serialize;
use warifu_core::registry::may_decline;
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::{
    ApprovalRule, ClusterRecord, CommandClass, CredentialId, InboxEntry, InboxState, Name, NodeId, Objection,
    OfficerEntry, OfficerRole, Order, OrderCommand, OrderId, Posting, Reference, Refusal, Sha256, UnixMillis, batch_of,
};

use super::Caveat;
use crate::orders::{
    InboxFault, OrderError, OrderFile, OrderStatus, awaits_backup, awaits_card_status, runs_by_itself,
};

/// An order in the inbox.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Item {
    /// The hash that an approval signs.
    pub digest: Sha256,
    pub id: OrderId,
    /// Equal for orders that were posted together.
    pub batch: Sha256,
    pub kind: String,
    /// The credential, if the order is for exactly one.
    pub credential: Option<CredentialId>,
    /// The first line of the order's description.
    pub title: String,
    /// The officer who posted it, if that signature is valid.
    pub posted_by: Option<Name>,
    /// True if t nodes have signed that the sites wrote it, for queued keys that need a new approval.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_redraft: bool,
    pub posted_at: UnixMillis,
    pub not_after: UnixMillis,
    pub approved_by: Vec<Name>,
    pub consented_by: Vec<NodeId>,
    /// The approvals that it still needs.
    pub missing: Vec<ApprovalRule>,
    /// The roles of another group that may approve it instead.
    #[serde(skip)]
    pub other_roles: Vec<OfficerRole>,
    pub consents_missing: u8,
    /// The reasons of sites that declined to consent.
    pub objections: Vec<Objection>,
    pub state: InboxState,
    /// See [`OrderStatus::obstacle`].
    #[serde(skip)]
    pub obstacle: Option<String>,
    /// That of a revocation is known only to the call that posts or approves it.
    #[serde(skip)]
    pub caveat: Option<Caveat>,
    /// The order; absent for a binding that has ended.
    #[serde(skip)]
    pub order: Option<OrderFile>,
}

impl Item {
    /// Verifies an entry that a coordinator has sent. Signatures that are invalid under the roster do not count.
    pub(super) fn verify(
        cluster: &ClusterRecord,
        entry: InboxEntry,
        is_redraft: bool,
        now: UnixMillis,
    ) -> Result<Self, OrderError> {
        let InboxEntry { digest, batch, state, .. } = entry;
        let poster = entry.posted_by.filter(|by| cluster.verify_officer(by, &Posting::message(digest, batch)).is_ok());
        let mut item = Self {
            digest,
            id: entry.id,
            batch,
            title: entry.credential.map_or_else(|| entry.kind.clone(), |id| format!("{} {id}", entry.kind)),
            kind: entry.kind,
            credential: entry.credential,
            posted_by: poster.map(|by| by.officer),
            is_redraft,
            posted_at: entry.posted_at,
            not_after: entry.not_after,
            approved_by: entry.approved_by,
            consented_by: Vec::new(),
            missing: Vec::new(),
            other_roles: Vec::new(),
            consents_missing: 0,
            objections: entry.objections,
            obstacle: None,
            caveat: None,
            state,
            order: None,
        };
        let Some(mut order) = entry.order else {
            return if item.state.is_open() { Err(false_entry(InboxFault::NoOrder)) } else { Ok(item) };
        };
        if order.body.digest() != digest || order.body.cluster != cluster.cluster {
            return Err(false_entry(InboxFault::OtherOrder));
        }
        let (body, command) = (&order.body, &order.body.command);
        (item.id, item.not_after, item.credential) = (body.id, body.not_after, command.credential());
        item.kind = command.kind().to_owned();
        item.title = body.describe().into_iter().next().unwrap_or_default();
        if item.state.is_open() && item.not_after < now {
            item.state = InboxState::Expired;
        }
        if item.state.is_open() {
            cluster.retain_valid(&mut order);
            if !matches!(item.state, InboxState::Dealing { .. }) {
                (item.missing, item.consents_missing) =
                    (cluster.approvals_missing(&order), cluster.consents_missing(&order));
            }
            item.note_other_approvers(cluster, &order);
            let is_switch = matches!(order.body.command, OrderCommand::SwitchKey { .. });
            if (runs_by_itself(&item.state) && !item.missing.is_empty()) || (awaits_backup(&item.state) && !is_switch) {
                item.state = InboxState::Waiting;
            }
            let is_binding = matches!(
                order.body.command,
                OrderCommand::BindAuthenticator { .. }
                    | OrderCommand::BindWithNotice { .. }
                    | OrderCommand::BindByHandover { .. }
            );
            if awaits_card_status(&item.state) && !is_binding {
                item.state = InboxState::Waiting;
            }
            if let Some(rule) = cluster.key_rules().forbidding(&order.body.command) {
                item.block(OrderError::KeyRuleForbids { rule }.text());
            }
            if item.posted_by.is_none() && order.approvals.is_empty() && !is_redraft {
                item.block(text!("構成情報の担当者の署名がありません。", "no officer of the roster has signed it"));
            }
        }
        item.approved_by = order.approvals.iter().map(|approval| approval.officer.clone()).collect();
        item.consented_by = order.consents.iter().map(|consent| consent.node).collect();
        item.order = Some(order.into());
        Ok(item)
    }

    /// Notes the officers who can complete the order, beside those whose approvals it lacks the fewest of.
    fn note_other_approvers(&mut self, cluster: &ClusterRecord, order: &Order) {
        let class = order.body.command.class();
        if !self.missing.is_empty() {
            let groups = cluster.approving_groups(class).into_iter();
            let roles = groups.flat_map(|group| cluster.missing_of(order, group)).map(|rule| rule.role);
            self.other_roles = roles.filter(|role| self.missing.iter().all(|rule| rule.role != *role)).collect();
        } else if class == CommandClass::InstallCertificate
            && self.state == (InboxState::Blocked { reason: Refusal::LicenceTaken.to_string() })
        {
            self.missing = cluster.missing_of(order, cluster.taken_licence_approvals());
            (self.state, self.caveat) = (InboxState::Waiting, Some(Caveat::LicenceTaken));
        }
    }

    #[must_use]
    pub fn command(&self) -> Option<&OrderCommand> {
        self.order.as_ref().map(|order| &order.0.body.command)
    }

    /// Returns the credentials that the order is about.
    #[must_use]
    pub fn credentials(&self) -> Vec<CredentialId> {
        self.command().map_or_else(|| self.credential.into_iter().collect(), OrderCommand::credentials)
    }

    /// Returns true if the order needs an approval that this officer can give.
    #[must_use]
    pub fn may_approve(&self, officer: &OfficerEntry) -> bool {
        self.state == InboxState::Waiting
            && (self.missing.iter().any(|rule| rule.role == officer.role) || self.other_roles.contains(&officer.role))
            && !self.approved_by.contains(&officer.id)
    }

    /// Returns true if the nodes let this officer decline the order.
    #[must_use]
    pub fn may_decline(&self, cluster: &ClusterRecord, officer: &OfficerEntry) -> bool {
        self.posted_by.as_ref() == Some(&officer.id)
            || self.order.as_ref().is_some_and(|order| !self.is_redraft && may_decline(cluster, officer, &order.0))
    }

    /// Returns true if keys of the order wait for this officer to deal them.
    #[must_use]
    pub fn may_deal(&self, officer: &OfficerEntry) -> bool {
        matches!(&self.state, InboxState::Dealing { dealer, .. } if *dealer == officer.id)
    }

    /// Returns true if this officer can approve the order or must deal its keys.
    #[must_use]
    pub fn waits_for(&self, officer: &OfficerEntry) -> bool {
        self.may_approve(officer) || self.may_deal(officer)
    }

    /// Returns true if it is a stop that waits for this officer.
    #[must_use]
    pub fn is_stop_for(&self, officer: &OfficerEntry) -> bool {
        self.waits_for(officer) && self.command().is_some_and(OrderCommand::is_stopping)
    }

    /// Describes the state in one line, with who must act.
    #[must_use]
    pub fn status(&self) -> String {
        self.order_status().to_string()
    }

    /// Returns the values that [`Self::status`] describes.
    #[must_use]
    pub fn order_status(&self) -> OrderStatus {
        OrderStatus {
            state: self.state.clone(),
            missing: self.missing.clone(),
            consents_missing: self.consents_missing,
            obstacle: self.obstacle.clone(),
            caveat: self.caveat.clone(),
        }
    }

    /// Keeps officers on this machine from approving or dealing the order.
    pub fn block(&mut self, reason: Text) {
        (self.state, self.obstacle) = (InboxState::Blocked { reason: reason.en }, Some(reason.ja));
    }
}

/// Returns the orders of the items that still have theirs.
#[must_use]
pub fn orders_of(items: &[Item]) -> Vec<OrderFile> {
    items.iter().filter_map(|item| item.order.clone()).collect()
}

/// Returns true if the items are exactly the orders that their batch identifier commits to. Only then does a batch's
/// reference prove what is in it.
#[must_use]
pub fn is_whole_batch(items: &[Item]) -> bool {
    let digests: Vec<Sha256> = items.iter().map(|item| item.digest).collect();
    let batch = batch_of(&digests);
    items.iter().all(|item| item.batch == batch)
}

/// Returns true if the items hold the text of every order that the reference commits to. Otherwise an officer who has
/// read them has not read all that the reference names.
#[must_use]
pub fn is_shown_in_full(reference: &Reference, items: &[Item]) -> bool {
    let digests: Vec<Sha256> = items.iter().map(|item| item.digest).collect();
    reference.matches(batch_of(&digests)) && items.iter().all(|item| item.order.is_some())
}

/// Blocks each binding that an open order is to void. An officer who refuses an application may lack the role that can
/// decline its binding.
pub(super) fn block_void_bindings(items: &mut [Item]) {
    let mut void = BTreeSet::new();
    for item in items.iter().filter(|item| item.state.is_open() && item.posted_by.is_some()) {
        if let Some(OrderCommand::AnnotateAll { notes }) = item.command() {
            void.extend(notes.iter().map(|one| one.note.to_string()));
        }
    }
    for item in items.iter_mut().filter(|item| item.state == InboxState::Waiting) {
        if let Some(
            OrderCommand::BindAuthenticator { binding, .. }
            | OrderCommand::BindWithNotice { binding, .. }
            | OrderCommand::BindByHandover { binding, .. },
        ) = item.command()
            && void.contains(binding.void_note().note.as_str())
        {
            item.block(text!("もとになった申請は却下されています。", "an officer has refused its application"));
        }
    }
}

pub(super) const fn false_entry(reason: InboxFault) -> OrderError {
    OrderError::InboxFalse { reason }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::{ClusterId, OfficerSignature};
    use warifu_testkit::{NOW, Officers, name, order_body, unapproved};

    use super::*;

    /// A resumption that operator-1 has posted and approved.
    fn honest(number: u8) -> (ClusterRecord, InboxEntry) {
        let officers = Officers::default();
        let cluster = ClusterRecord::founded(&officers.found(|_| {}));
        let command = OrderCommand::Resume { credential: CredentialId::new([number; 16]) };
        let mut order = unapproved(order_body(cluster.cluster, number, NOW, command));
        order.approvals.push(officers.approval(&order.body, "operator-1"));
        let digest = order.body.digest();
        let signature = officers.0[0].2.sign(&Posting::message(digest, digest));
        let entry = InboxEntry {
            digest,
            id: order.body.id,
            kind: "facility-enrolled".to_owned(),
            credential: None,
            not_after: NOW.plus(1000),
            batch: digest,
            posted_by: Some(OfficerSignature { officer: name("operator-1"), signature }),
            posted_at: NOW,
            changed_at: NOW,
            order: Some(order),
            approved_by: vec![name("security-1")],
            objections: Vec::new(),
            state: InboxState::Waiting,
        };
        (cluster, entry)
    }

    fn verified(edit: impl FnOnce(&mut InboxEntry)) -> Result<Item, OrderError> {
        let (cluster, mut entry) = honest(1);
        edit(&mut entry);
        Item::verify(&cluster, entry, false, NOW)
    }

    fn order(entry: &mut InboxEntry) -> &mut Order {
        entry.order.as_mut().expect("an order")
    }

    #[test]
    fn item_shows_order_not_coordinator_claims() {
        let (cluster, entry) = honest(1);
        let item = Item::verify(&cluster, entry.clone(), false, NOW).expect("an item");
        assert!(item.title.starts_with("RESUME credential 0101"), "{}", item.title);
        assert_eq!((item.kind.as_str(), item.not_after), ("credential-resumed", NOW));
        assert_eq!((&item.posted_by, &item.approved_by), (&Some(name("operator-1")), &vec![name("operator-1")]));
        assert_eq!(item.status(), "waits for 1 approval(s) (role: operator)");
        let waits: Vec<bool> = cluster.officers.iter().map(|officer| item.waits_for(officer)).collect();
        assert_eq!(waits, [false, true, false, false]);
        assert_eq!(Item::verify(&cluster, entry, false, NOW.plus(1)).expect("an item").state, InboxState::Expired);
    }

    #[test]
    fn swapped_or_invented_order_cannot_be_approved() {
        let other = OrderCommand::Resume { credential: CredentialId::new([2; 16]) };
        let swapped = verified(|entry| order(entry).body.command = other.clone());
        let foreign = verified(|entry| {
            order(entry).body.cluster = ClusterId::new([9; 32]);
            entry.digest = order(entry).body.digest();
        });
        for refused in [swapped, foreign, verified(|entry| entry.order = None)] {
            assert!(matches!(refused, Err(OrderError::InboxFalse { .. })), "{refused:?}");
        }
        let invented = verified(|entry| {
            order(entry).body.command = other;
            entry.digest = order(entry).body.digest();
        });
        let invented = invented.expect("an item");
        assert_eq!((&invented.posted_by, invented.approved_by.len()), (&None, 0));
        assert!(honest(1).0.officers.iter().all(|officer| !invented.may_approve(officer)), "{}", invented.status());
    }

    #[test]
    fn only_an_approved_binding_is_said_to_wait_for_its_card() {
        let reason = Refusal::OcspMissing { issuer: String::new(), reason: String::new() }.to_string();
        let item = verified(|entry| entry.state = InboxState::Blocked { reason }).expect("an item");
        assert_eq!(item.state, InboxState::Waiting);
    }

    #[test]
    fn only_an_approved_switch_is_said_to_wait_for_a_backup() {
        let reason = Refusal::NextKeyNotBackedUp.to_string();
        let item = verified(|entry| entry.state = InboxState::Blocked { reason }).expect("an item");
        assert_eq!(item.state, InboxState::Waiting);
    }

    #[test]
    fn a_batch_with_an_order_added_or_left_out_is_not_whole() {
        let mut items =
            [1, 2, 3].map(honest).map(|(cluster, entry)| Item::verify(&cluster, entry, false, NOW).expect("valid"));
        let batch = batch_of(&[items[0].digest, items[1].digest]);
        items.iter_mut().for_each(|item| item.batch = batch);
        assert_eq!([1, 2, 3].map(|count| is_whole_batch(&items[..count])), [false, true, false]);

        let reference = Reference::of(batch);
        assert_eq!([1, 2, 3].map(|count| is_shown_in_full(&reference, &items[..count])), [false, true, false]);
        assert!(is_shown_in_full(&Reference::of(items[0].digest), &items[..1]));
        items[1].order = None;
        assert!(!is_shown_in_full(&reference, &items[..2]));
    }
}
