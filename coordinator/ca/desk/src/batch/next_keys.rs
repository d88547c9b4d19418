//! Ordering and cancelling next keys. Each holder has an order of her own, so that a refusal holds nobody else up.

use warifu_client::clock::now;
use warifu_core::origin::default_size;
use warifu_pages::text;
use warifu_protocol::directory::Search;
use warifu_protocol::key_directory::{KeyFilter, KeysRow, NextKeyStage, OriginKind};
use warifu_protocol::renewal::{KeyHandle, NextKey, NextKeyOrder};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{OrderCommand, UnixMillis};
use warifu_report::japan_time;
use warifu_threshold::Suite;
use warifu_threshold::rsa::KeySize;
use warifu_threshold::rsa::generate::Unsupported;

use super::draft::Draft;
use super::error::BatchError;
use super::line::{Line, Status};
use super::reason::Reason;
use super::selection::Holders;
use crate::Progress;
use crate::facts::Sites;
use crate::orders::{OrderError, OrderFile, await_next_keys};
use crate::renewal::{KeyNote, RenewalFault};

const RENEWABLE: [CredentialState; 3] =
    [CredentialState::Certified, CredentialState::Active, CredentialState::Suspended];
/// For so long after a holder's switch, a list that is run again leaves her out. Later it orders yet another key.
const SWITCHED_LATELY_MILLIS: u64 = 90 * 24 * 60 * 60 * 1000;

pub(super) async fn plan(
    draft: &mut Draft<'_>,
    sites: &Sites,
    holders: &Holders,
    size: Option<KeySize>,
) -> Result<(), BatchError> {
    if let Some(size) = size {
        draft.desk.check_new_keys(&crate::NewKeys::RsaAtSites(size))?;
    }
    let (selected, reading) = holders.select_keys(sites).await?;
    draft.reading = reading;
    for (mut line, row) in selected {
        let order = row.map(|row| order_for(draft, &mut line, &row, holders, size)).transpose();
        draft.add_order(line, order.map_err(OrderError::from)?.flatten());
    }
    Ok(())
}

/// Drafts a holder's order, or settles her line.
fn order_for(
    draft: &Draft<'_>,
    line: &mut Line,
    row: &KeysRow,
    holders: &Holders,
    size: Option<KeySize>,
) -> Result<Option<OrderFile>, Unsupported> {
    let is_alone = matches!(holders, Holders::Named(named) if named.len() == 1);
    let present = row.holder.suite.as_deref().unwrap_or("-");
    let own_size = if let Ok(Suite::Rsa(size)) = present.parse() { Some(size) } else { None };
    let usual = default_size(&draft.desk.cluster);
    let wanted = size.or_else(|| own_size.filter(|own| own.bits() > usual.bits())).unwrap_or(usual);
    let bits = wanted.bits() as u16;
    let state = row.holder.state;
    if state == CredentialState::Generated {
        line.refuse(&Reason::NotCertified);
    } else if !RENEWABLE.contains(&state) {
        line.refuse(&Reason::State { state });
    } else if !is_as_searched(holders, row) {
        line.refuse(&Reason::NotAsSearched);
    } else if let Some(next) = row.keys.next.filter(|next| size.is_some() && next.bits != bits) {
        line.refuse(&Reason::OtherNextKey { bits: next.bits.into() });
    } else if let Some(note) = KeyNote::of_next_key(row) {
        line.skip(&note);
    } else if let Some(at) = late_switch(row).filter(|_| !is_alone && own_size == Some(wanted)) {
        let reason = Reason::SwitchedLately { at: japan_time(at) };
        // Her new key may have leaked too, so only an officer can tell whether the line is done.
        if row.holder.suspended_by_order { line.refuse(&reason) } else { line.skip(&reason) }
    } else {
        line.action = text!("次の鍵を生成（{present} → rsa-{bits}）", "queue a next key: {present} → rsa-{bits}");
        if let Some(note) = KeyNote::of_next_size(row, bits) {
            line.warn(&note);
        }
        let key = KeyHandle::new(rand::random());
        let keys = vec![NextKeyOrder { credential: row.holder.credential, holder: row.holder.holder.clone(), key }];
        match draft.desk.draft_generation(OrderCommand::GenerateNextKeys { keys, bits }, is_alone) {
            Err(Unsupported::Size { .. }) => line.refuse(&Reason::SizeNotGenerated),
            order => return order.map(Some),
        }
    }
    Ok(None)
}

fn late_switch(row: &KeysRow) -> Option<UnixMillis> {
    row.keys.former.last().map(|former| former.switched_at).filter(|at| now() < at.plus(SWITCHED_LATELY_MILLIS))
}

/// Returns the time of a late switch, unless a further next key was ordered after it.
fn switch_to_last_next_key(row: &KeysRow) -> Option<UnixMillis> {
    late_switch(row).filter(|at| row.keys.cancelled.iter().all(|cancelled| cancelled.since < *at))
}

/// A search is the coordinator's word, and must not choose whose key is changed.
fn is_as_searched(holders: &Holders, row: &KeysRow) -> bool {
    let Holders::Found(search, filter) = holders else { return true };
    let suite = row.holder.suite.as_deref().unwrap_or_default();
    search.suite.as_deref().is_none_or(|wanted| suite.starts_with(wanted))
        && search.ends_before.is_none_or(|limit| row.holder.certificate_ends.is_some_and(|ends| ends < limit))
        && filter.origin.is_none_or(|wanted| wanted == OriginKind::from(&row.origin))
}

impl Holders {
    /// Selects all who can get a next key, by their present key and the end of its certificate.
    #[must_use]
    pub fn to_renew(suite: Option<String>, origin: Option<OriginKind>, ends_before: Option<UnixMillis>) -> Self {
        let search = Search { states: RENEWABLE.into(), suite, ends_before, ..Search::default() };
        Self::Found(search, KeyFilter { origin, ..KeyFilter::default() })
    }

    /// Selects all whose next key waits for its certificate.
    #[must_use]
    pub fn with_next_key(ends_before: Option<UnixMillis>) -> Self {
        let filter = KeyFilter { next: Some(NextKeyStage::Generated), ..KeyFilter::default() };
        Self::Found(Search { ends_before, ..Search::default() }, filter)
    }
}

pub(super) async fn plan_cancellation(
    draft: &mut Draft<'_>,
    sites: &Sites,
    holders: &Holders,
) -> Result<(), BatchError> {
    let (selected, reading) = holders.select_keys(sites).await?;
    draft.reading = reading;
    for (mut line, row) in selected {
        let order = row.and_then(|row| cancellation_for(draft, &mut line, &row));
        draft.add_order(line, order);
    }
    Ok(())
}

/// Drafts a holder's cancellation, or settles her line.
fn cancellation_for(draft: &Draft<'_>, line: &mut Line, row: &KeysRow) -> Option<OrderFile> {
    let Some(NextKey { bits, handle, .. }) = row.keys.next else {
        match switch_to_last_next_key(row) {
            Some(at) => line.refuse(&Reason::NextKeyInUse { at: japan_time(at) }),
            None => line.skip(&Reason::NoNextKey),
        }
        return None;
    };
    line.action = text!("次の鍵（rsa-{bits}）を取り消し", "cancel the next key (rsa-{bits})");
    let command = OrderCommand::CancelNextKey { credential: row.holder.credential, key: handle };
    Some(draft.desk.draft(command, row.holder.version).for_row(&row.holder))
}

/// Waits for the next keys of a batch's lines, also for those of an earlier run, and returns their number.
pub async fn await_ordered_keys(sites: &Sites, lines: &[Line], progress: &dyn Progress) -> Result<usize, OrderError> {
    let ordered = Vec::from_iter(lines.iter().filter(|line| matches!(line.status, Status::Done | Status::AlreadyDone)));
    let credentials = Vec::from_iter(ordered.iter().filter_map(|line| line.credential));
    let mut rows = sites.keys(&credentials).await?;
    let mut keys = Vec::new();
    let mut ended = Vec::new();
    for line in ordered {
        let Some(row) = line.credential.and_then(|credential| rows.remove(&credential)) else { continue };
        let holder = row.holder.holder.clone();
        match row.keys.next {
            Some(next) => keys.push(NextKeyOrder { credential: row.holder.credential, holder, key: next.handle }),
            None if line.status == Status::Done => ended.push(holder),
            None => {}
        }
    }
    if let Some(holder) = ended.first() {
        return Err(RenewalFault::Ended { holder: holder.clone(), count: ended.len() }.into());
    }
    await_next_keys(sites, &keys, progress).await?;
    Ok(keys.len())
}
