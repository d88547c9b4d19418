//! Replacing dealt and imported RSA keys by generated ones.
//!
//! A holder has one credential, so her old key is destroyed first. The complete order for her new key is in the inbox
//! before that, so the nodes apply it even if the batch is interrupted. A destruction never waits in the inbox or in a
//! file, where it could be approved alone, or after the order for the new key has become outdated.

use std::collections::{BTreeMap, BTreeSet};

use warifu_client::clock::now;
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::canonical::sha256;
use warifu_protocol::directory::{HolderRow, Lookup};
use warifu_protocol::generation::QUEUE_KEYS_MAX;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CredentialId, Enrolment, ObjectVersion, OrderCommand, OrderId};
use warifu_threshold::Suite;
use warifu_threshold::rsa::KeySize;
use warifu_threshold::rsa::generate::Unsupported;

use super::draft::{Changes, Draft};
use super::error::BatchError;
use super::line::{Line, Status};
use super::names::naming;
use super::reason::Reason;
use super::run::Batch;
use super::selection::{Holders, ONLY_HOLDER, Selected, Source};
use crate::facts::{Claim, Provenance, Sites};
use crate::generation::QueueNote;
use crate::inbox::{Inbox, Scope};
use crate::orders::{Attachment, OrderError, OrderFile, Pace};
use crate::{Desk, Plan, Progress, StopWait};

pub(super) async fn plan(
    draft: &mut Draft<'_>,
    sites: &Sites,
    holders: &Holders,
    size: Option<KeySize>,
    also_destroyed: bool,
) -> Result<(), BatchError> {
    let (selected, reading) = holders.select(sites, Source::Facts, ONLY_HOLDER).await?;
    draft.reading = reading;
    let rows = sites.by_id(&Vec::from_iter(selected.iter().filter_map(|one| one.line.credential))).await?;
    let (credentials, rows): (Vec<_>, Vec<_>) = rows.into_iter().unzip();
    let mut origins = BTreeMap::from_iter(credentials.into_iter().zip(sites.check_origins(&rows).await?));
    if sites.is_unverified() {
        return Err(BatchError::CannotGenerate(QueueNote::Unknown));
    }
    let taken = sites.by_id(&Vec::from_iter(rows.iter().map(|row| successor(row.credential)))).await?;
    let destroyed = Vec::from_iter(rows.iter().filter(|row| row.state == CredentialState::Destroyed));
    let found = sites.look_up(&Vec::from_iter(destroyed.iter().map(|row| Lookup::Holder(row.holder.clone())))).await?;
    let mut same_holder = BTreeMap::from_iter(destroyed.iter().map(|row| row.credential).zip(found));
    let asked = Vec::from_iter(rows.iter().chain(taken.values()).map(|row| row.credential));
    let keys = sites.keys(&asked).await?;
    let queued = match &keys {
        Some(keys) => keys.iter().filter_map(|(credential, row)| Some((*credential, row.queued_bits?))).collect(),
        None if size.is_some() => ordered_bits(draft.desk).await?,
        None => BTreeMap::new(),
    };
    let keys = keys.unwrap_or_default();
    let mut planned = 0;
    for Selected { mut line, row, is_by_holder, .. } in selected {
        let Some(row) = row else {
            draft.add_settled(line);
            continue;
        };
        let provenance = origins.remove(&row.credential).map(|checked| checked.map(|key| key.provenance));
        let holders_rows = same_holder.remove(&row.credential).unwrap_or_default();
        let current = holders_rows.iter().find(|row| row.state != CredentialState::Destroyed);
        match (row.state, row.suite.as_ref().and_then(|name| name.parse().ok()), provenance) {
            (CredentialState::Generating, ..) => skip_at_size(&mut line, &row, &queued, size, &Reason::KeyQueued),
            _ if let Some(new) = current.filter(|new| new.credential == successor(row.credential)) => {
                skip_at_size(&mut line, new, &queued, size, &Reason::HasNewCredential);
            }
            // That key may be dealt too, so the line is not done.
            _ if current.is_some() => line.refuse(&Reason::HasNewCredential),
            _ if is_by_holder && holders_rows.len() > 1 => line.refuse(&Reason::SeveralDestroyed),
            _ if taken.contains_key(&successor(row.credential)) => line.refuse(&Reason::SuccessorTaken),
            (CredentialState::Destroyed, Some(Suite::Rsa(old)), Some(Ok(Provenance::OnceWhole))) if also_destroyed => {
                planned += 1;
                replace(draft, line, &row, size.unwrap_or(old))?;
                continue;
            }
            (CredentialState::Destroyed, _, Some(Ok(Provenance::OnceWhole))) => line.refuse(&Reason::OldKeyDestroyed),
            // A new credential would end the stop.
            (state @ (CredentialState::Suspended | CredentialState::Revoked | CredentialState::Destroyed), ..) => {
                line.refuse(&Reason::State { state });
            }
            (_, _, Some(Err(error))) => line.refuse(&error),
            (_, _, Some(Ok(Provenance::Generated(_)))) => {
                skip_at_size(&mut line, &row, &queued, size, &Reason::AlreadyGenerated)
            }
            // The destruction would take the next key too.
            _ if let Some(next) = keys.get(&row.credential).and_then(|row| row.keys.next) => {
                line.refuse(&Reason::OtherNextKey { bits: next.bits.into() });
            }
            (_, Some(Suite::Rsa(old)), Some(Ok(Provenance::OnceWhole))) => {
                planned += 1;
                replace(draft, line, &row, size.unwrap_or(old))?;
                continue;
            }
            _ => line.refuse(&Reason::NoRsaKey),
        }
        draft.add_settled(line);
    }
    check_queue(sites, planned).await
}

/// The sizes of first keys that are not generated yet.
type QueuedBits = BTreeMap<CredentialId, u16>;

/// Reads the sizes from the applied orders that the inbox still has, since nodes of version 4 do not show them.
async fn ordered_bits(desk: &Desk) -> Result<QueuedBits, OrderError> {
    let items = Inbox::of(desk)?.list(Scope::All).await?;
    let orders = Vec::from_iter(items.into_iter().filter_map(|item| item.order).filter(is_new_key));
    let claims = Vec::from_iter(orders.iter().map(|order| Claim::Applied(order.0.body.digest())));
    let applied = desk.sites()?.check(&claims).await?.unwrap_or_default();
    let mut sizes = QueuedBits::new();
    for (order, is_applied) in orders.iter().zip(applied) {
        if is_applied && let OrderCommand::GenerateRsaKeys { enrolments, bits } = &order.0.body.command {
            sizes.extend(enrolments.iter().map(|one| (one.credential, *bits)));
        }
    }
    Ok(sizes)
}

/// Calls a line done only if its holder's new key is known to have the size that was asked for.
fn skip_at_size(line: &mut Line, row: &HolderRow, queued: &QueuedBits, size: Option<KeySize>, reason: &Reason) {
    let queued = queued.get(&row.credential).map(|bits| format!("rsa-{bits}"));
    match (size, row.suite.clone().or(queued)) {
        (Some(size), Some(suite)) if suite != Suite::Rsa(size).to_string() => line.refuse(&Reason::OtherSize { suite }),
        (Some(_), None) => (line.status, line.detail) = (Status::Unknown, Reason::SizeUnknown.text()),
        _ => line.skip(reason),
    }
}

/// Derives the new credential, so that a second run finds the orders of an interrupted one.
fn successor(old: CredentialId) -> CredentialId {
    let hash = sha256(old.as_bytes());
    CredentialId::new(std::array::from_fn(|place| hash[place]))
}

fn replace(draft: &mut Draft<'_>, mut line: Line, row: &HolderRow, size: KeySize) -> Result<(), OrderError> {
    let credential = successor(row.credential);
    let enrolments = vec![Enrolment { credential, holder: row.holder.clone(), subject: row.subject.clone() }];
    let has_key = row.state != CredentialState::Destroyed;
    let suite = Suite::Rsa(size);
    line.action = if has_key {
        text!("鍵を廃棄して、{suite} の鍵を生成", "DESTROY the key, and queue {suite} as {credential}")
    } else {
        text!("{suite} の鍵を生成", "queue {suite} as {credential}")
    };
    let [kanji, kana] = [&row.kanji, &row.kana].map(|name| name.as_deref().unwrap_or_default());
    let name = naming(credential, kanji, kana).unwrap_or_default();
    // Each holder has an order of her own, so that a key that is not destroyed holds nobody else up.
    match OrderFile::draft_generation(
        &draft.desk.cluster,
        enrolments,
        size.bits() as u16,
        now(),
        draft.desk.life_millis(),
    ) {
        Err(Unsupported::Size { .. }) => draft.add(line, Err(Reason::SizeNotGenerated)),
        new_key if !has_key => draft.add(line, Ok(Changes { order: Some(new_key?), name, note: None })),
        new_key => {
            let destroy = draft.order(OrderCommand::Destroy { credential: row.credential }, ObjectVersion(0));
            draft.add(line, Ok(Changes { order: Some(destroy.for_row(row)), name, note: None }));
            draft.add_new_key(new_key?);
        }
    }
    Ok(())
}

/// The queue's status is a coordinator's word. If that is false, the new keys come late.
async fn check_queue(sites: &Sites, planned: usize) -> Result<(), BatchError> {
    if planned == 0 {
        return Ok(());
    }
    let status = sites.client().generation().await?;
    if let Some(note) = QueueNote::obstacles(status.as_ref()).into_iter().next() {
        return Err(BatchError::CannotGenerate(note));
    }
    let room = QUEUE_KEYS_MAX.saturating_sub(status.map_or(0, |status| status.queued)) as usize;
    if planned > room { Err(BatchError::CannotGenerate(QueueNote::Full { room })) } else { Ok(()) }
}

pub(super) const fn is_new_key(order: &OrderFile) -> bool {
    matches!(order.0.body.command, OrderCommand::GenerateRsaKeys { .. })
}

/// Looks up the new credential of each line that is done. A key can be abandoned after its order was applied.
pub(super) async fn confirm_new_keys(sites: &Sites, lines: &mut [Line]) {
    let done = lines.iter_mut().filter(|line| line.status == Status::Done);
    let (credentials, lines): (Vec<_>, Vec<_>) =
        done.filter_map(|line| Some((successor(line.credential?), line))).unzip();
    let rows = sites.by_id(&credentials).await;
    for (credential, line) in credentials.into_iter().zip(lines) {
        match rows.as_ref().map(|rows| rows.contains_key(&credential)) {
            Ok(true) => {}
            Ok(false) => (line.status, line.detail) = (Status::Failed, Reason::NewKeyAbandoned.text()),
            Err(error) => (line.status, line.detail) = (Status::Unknown, error.text()),
        }
    }
}

impl Batch {
    /// Refuses a batch that replaces keys and lacks an approval. The orders of other batches can wait for theirs.
    pub fn check_approvals(&self, desk: &Desk) -> Result<(), BatchError> {
        let orders = self.plan.orders();
        let is_apart = orders.iter().any(is_new_key) && !orders.iter().all(|order| desk.cluster.is_complete(&order.0));
        if is_apart { Err(BatchError::ApprovalsApart) } else { Ok(()) }
    }
}

/// The order for a new key, by the destruction that it follows.
pub(super) struct Successors(BTreeMap<OrderId, OrderFile>);

impl Successors {
    pub(super) fn of(lines: &[Line], orders: &[OrderFile]) -> Self {
        let new_keys =
            BTreeMap::from_iter(orders.iter().filter(|order| is_new_key(order)).map(|order| (order.0.body.id, order)));
        let pair = |line: &Line| Some((*line.orders.first()?, (*new_keys.get(line.orders.get(1)?)?).clone()));
        Self(lines.iter().filter_map(pair).collect())
    }

    pub(super) fn ids(&self) -> BTreeSet<OrderId> {
        self.0.values().map(|order| order.0.body.id).collect()
    }

    /// Holds back each destruction unless the sites show its successor in the inbox, with all its approvals.
    pub(super) async fn hold_back(&self, sites: &Sites, results: &mut BTreeMap<OrderId, (Status, Text)>) {
        let in_doubt = |reason| (Status::NotSent, Reason::KeyKeptInDoubt { reason }.text());
        // The officers may have read the plan for a long time.
        if let Err(error) = check_queue(sites, self.0.len()).await {
            results.extend(self.0.keys().copied().chain(self.ids()).map(|order| (order, in_doubt(error.text()))));
            return;
        }
        let (mut pairs, mut claims) = (Vec::new(), Vec::new());
        let kept = || (Status::NotSent, Reason::KeyKept.text());
        for (destruction, OrderFile(new_key, _)) in &self.0 {
            if matches!(results.entry(new_key.body.id).or_insert_with(kept), (Status::InInbox | Status::Done, _)) {
                let approved_by = new_key.approvals.iter().map(|approval| approval.officer.clone()).collect();
                claims.push(Claim::Posted { order: new_key.body.digest(), approved_by });
                pairs.push([*destruction, new_key.body.id]);
            } else {
                results.insert(*destruction, kept());
            }
        }
        for (place, error) in sites.unconfirmed(&claims).await {
            results.extend(pairs[place].map(|order| (order, in_doubt(error.text()))));
        }
    }

    /// Submits the successors of the destructions that are done, because the leader retries blocked orders only now and
    /// then. Returns them, for the sites to confirm.
    pub(super) async fn submit(
        &self,
        sites: &Sites,
        results: &mut BTreeMap<OrderId, (Status, Text)>,
        progress: &dyn Progress,
    ) -> Plan {
        let mut orders = Vec::new();
        for (destruction, new_key) in &self.0 {
            if matches!(results.get(destruction), Some((Status::Done, _))) {
                results.insert(new_key.0.body.id, (Status::Done, Text::default()));
                orders.push(new_key.clone());
            }
        }
        let plan = Plan::new(orders, Attachment::None);
        if !plan.orders().is_empty() {
            // An order that is refused here is still in the inbox.
            plan.deliver(sites, Pace::Together { repeated: &BTreeSet::new() }, StopWait::No, progress).await;
        }
        plan
    }

    /// Says so on each line whose old key is destroyed while its new one is not known to be in the queue.
    pub(super) fn explain(&self, lines: &mut [Line], results: &BTreeMap<OrderId, (Status, Text)>) {
        for line in lines {
            if let [destruction, new_key, ..] = line.orders[..]
                && self.0.contains_key(&destruction)
                && let (Some((Status::Done, _)), Some((status, reason))) =
                    (results.get(&destruction), results.get(&new_key))
                && *status != Status::Done
            {
                line.detail = Reason::KeyNotQueued { reason: reason.clone() }.text();
            }
        }
    }
}
