//! Sets of CRLs. One order announces a set, pieces that contain whole CRLs upload it, and each CRL is checked on
//! arrival.
//!
//! A refused CRL keeps no other out, and the sender of its piece is told. Each CRL is checked by the entry that
//! completes it, so that none is checked twice, and an entry checks at most 60 KiB of CRLs or one larger CRL.
//!
//! *A coordinator dies half way:* the lists that came are active, and the same pieces go on where the log is.

use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::{
    CRL_BYTES_MAX, CRL_SET_BYTES_MAX, CRL_SET_ISSUERS_MAX, CRL_SET_PIECE_BYTES, CRL_SET_PIECES_MAX, CRL_SETS_MAX,
    CRL_UPLOAD_IDLE_MILLIS, CRL_UPLOAD_MILLIS_MAX, CRLS_MAX,
};
use warifu_protocol::wire::{Applied, CrlsTaken};
use warifu_protocol::{Blob, CrlSet, OrderId, Refusal, Sha256};

use super::activation::{read_list, take};
use super::issuers::{Issuers, refused};
use super::lookup;
use super::uploads::{drop_chunks, gather, leave};
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::old_rules::Rule;
use crate::registry::reader::{decode, encode, key, read, table};
use crate::registry::records::{CrlRecord, CrlSetNamed, CrlSetUpload};
use crate::registry::refusals::too_large;
use crate::registry::store::{Overlay, StateStore, StateStoreError};

/// A set of CRLs as its order announces it.
pub(in crate::registry) struct AnnouncedSet<'a> {
    pub(in crate::registry) lists: u32,
    pub(in crate::registry) size: u64,
    pub(in crate::registry) pieces: &'a [Sha256],
    pub(in crate::registry) issuers: &'a [Blob],
}

pub(in crate::registry) fn announce<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: OrderId,
    announced: &AnnouncedSet<'_>,
) -> Result<Applied, ApplyAbort> {
    let AnnouncedSet { lists, size, pieces, issuers } = *announced;
    let bounds = [
        ("the number of CRLs in one order", u64::from(lists), u64::from(CRLS_MAX)),
        ("the total size in bytes of the CRLs in one order", size, CRL_SET_BYTES_MAX),
        ("the number of CRL pieces in one order", pieces.len() as u64, CRL_SET_PIECES_MAX as u64),
        ("the number of CA certificates in one order", issuers.len() as u64, CRL_SET_ISSUERS_MAX as u64),
    ];
    if let Some((what, _, limit)) = bounds.into_iter().find(|(_, found, limit)| found > limit) {
        return Err(Refusal::TooLarge { what: what.to_owned(), limit }.into());
    }
    if lists == 0 || pieces.is_empty() {
        return Err(refused("its order announces no CRL or no piece").into());
    }
    // Pieces name only the order's id, so two uploads must not share one.
    if on_its_way(state, order)?.is_some() {
        return Err(Refusal::OrderReplayed.into());
    }
    // A stored log refused the whole set for one intermediate CA.
    if !Rule::PinnedCrlsFirst.holds(state)? {
        Issuers::brought(state, context, issuers)?;
    }
    make_room(state, context)?;
    state.put(set_key(order), encode(&CrlSetUpload { lists, next: 0, missing: 0, heard: context.now }));
    state.put(named_key(order), encode(&CrlSetNamed { pieces: pieces.to_vec(), issuers: issuers.to_vec() }));
    Ok(Applied::CrlExpected { order, next: 0 })
}

pub(in crate::registry) fn on_its_way<S: StateStore>(
    state: &S,
    order: OrderId,
) -> Result<Option<CrlSetUpload>, StateStoreError> {
    read(state, &set_key(order))
}

/// Drops expired uploads. If all slots are still taken, it drops the one that has been idle longest, provided that it
/// is past the idle limit.
fn make_room<S: StateStore>(state: &mut Overlay<'_, S>, context: &Context<'_>) -> Result<(), ApplyAbort> {
    let mut running = Vec::new();
    for (set_key, value) in state.scan(&[table::CRL_SET], &[table::CRL_SET + 1], CRL_SETS_MAX + 1)? {
        let upload: CrlSetUpload = decode(&value)?;
        running.push((upload.heard, set_key));
    }
    running.sort();
    let mut left = running.len();
    for (heard, set_key) in running {
        let patience = if left < CRL_SETS_MAX { CRL_UPLOAD_MILLIS_MAX } else { CRL_UPLOAD_IDLE_MILLIS };
        if heard.plus(patience) < context.now {
            let order = set_key.get(1..).unwrap_or_default();
            drop_chunks(state, order)?;
            state.delete(key(table::CRL_SET_NAMED, &[order]));
            state.delete(set_key);
            left -= 1;
        }
    }
    if left < CRL_SETS_MAX {
        Ok(())
    } else {
        Err(too_large("the number of CRL sets being uploaded", CRL_SETS_MAX).into())
    }
}

pub(in crate::registry) fn piece<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: OrderId,
    mut upload: CrlSetUpload,
    index: u32,
    bytes: &[u8],
) -> Result<Applied, ApplyAbort> {
    if upload.heard.plus(CRL_UPLOAD_MILLIS_MAX) < context.now {
        return Err(Refusal::CrlChunkUnexpected { index, next: None }.into());
    }
    let CrlSetNamed { pieces, issuers } = read(state, &named_key(order))?.unwrap_or_default();
    let named = usize::try_from(index).ok().and_then(|index| pieces.get(index));
    let Some(named) = named.filter(|_| index == upload.next) else {
        return Err(Refusal::CrlChunkUnexpected { index, next: Some(upload.next) }.into());
    };
    // Pieces are unsigned, so a wrong one must not end the upload: anybody could have sent it.
    if *named != Sha256::new(sha256(bytes)) {
        return Err(refused("this piece is not the one that the order names").into());
    }
    // From here on the piece is the ordered one, so no retry can mend a fault. The set then frees its upload slot.
    let wrong = |reason: &str| ApplyAbort::ListRefused { order, refusal: refused(reason) };
    let is_last = index as usize + 1 == pieces.len();
    upload.heard = context.now;
    upload.next += 1;
    let next = (!is_last).then_some(upload.next);
    let mut taken = CrlsTaken { next, active: 0, unchanged: 0, refused: Vec::new() };

    let begins = if upload.missing == 0 {
        CrlSet::object_len(bytes).ok_or_else(|| wrong("a piece of the set does not contain a valid CRL"))? as u64
    } else {
        upload.missing
    };
    let size = bytes.len() as u64;
    let is_large = upload.missing > 0 || begins > size;
    if size > CRL_SET_PIECE_BYTES as u64 || begins > CRL_BYTES_MAX || (upload.missing > 0 && size > begins) {
        return Err(wrong("a piece of the set, or a CRL in it, exceeds the size limit"));
    }
    if is_large {
        upload.missing = begins - size;
        state.put(key(table::CRL_CHUNK, &[order.as_ref(), &index.to_be_bytes()]), bytes.to_vec());
    }
    if upload.missing == 0 {
        let gathered = if is_large { gather(state, order)? } else { Vec::new() };
        let lists = if is_large {
            vec![gathered.as_slice()]
        } else {
            CrlSet::objects(bytes).ok_or_else(|| wrong("a CRL of the set is truncated"))?
        };
        upload.lists = u32::try_from(lists.len())
            .ok()
            .and_then(|found| upload.lists.checked_sub(found))
            .ok_or_else(|| wrong("the set has more CRLs than its order announces"))?;
        if is_large {
            drop_chunks(state, order.as_ref())?;
        }
        judge_all(state, context, &issuers, &lists, &mut taken)?;
    }
    if !is_last {
        state.put(set_key(order), encode(&upload));
    } else if upload.missing > 0 || upload.lists > 0 {
        return Err(wrong("the set has fewer CRLs than its order announces"));
    } else {
        leave(state, order)?;
    }
    Ok(Applied::CrlsTaken(taken))
}

/// Takes each list that can be taken, whatever becomes of the others.
fn judge_all<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    issuers: &[Blob],
    lists: &[&[u8]],
    taken: &mut CrlsTaken,
) -> Result<(), ApplyAbort> {
    let pinned = Issuers::pinned(context)?;
    let mut waiting = lists.to_vec();
    // A pinned CA's CRL may revoke an intermediate CA, release it, or replace the stale CRL that it depends on.
    if !issuers.is_empty() && lists.len() > 1 && Rule::PinnedCrlsFirst.holds(state)? {
        let is_of_pinned = |der: &mut &[u8]| read_list(context, der).is_ok_and(|crl| pinned.of(&crl).is_ok());
        let first = Vec::from_iter(waiting.extract_if(.., is_of_pinned));
        judge_each(state, context, &pinned, &first, taken)?;
    }
    let known = pinned.with_each(state, context, issuers)?;
    judge_each(state, context, &known, &waiting, taken)
}

fn judge_each<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    known: &Issuers,
    lists: &[&[u8]],
    taken: &mut CrlsTaken,
) -> Result<(), ApplyAbort> {
    for der in lists {
        // Each CRL gets its own overlay, so that a refused one leaves no change behind.
        let mut trial = Overlay::new(&*state);
        let outcome = judge(&mut trial, context, known, der);
        let changes = trial.into_changes();
        match outcome {
            Ok(true) => {
                state.absorb(changes);
                taken.active += 1;
            }
            Ok(false) => taken.unchanged += 1,
            Err(ApplyAbort::Refused(refusal)) => taken.refused.push((Sha256::new(sha256(der)), refusal)),
            Err(other) => return Err(other),
        }
    }
    Ok(())
}

/// Whether the list became active; not if it is so already.
fn judge<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    known: &Issuers,
    der: &[u8],
) -> Result<bool, ApplyAbort> {
    let crl = read_list(context, der)?;
    let issuer = known.of(&crl)?;
    let active: Option<CrlRecord> = read(state, &lookup::list_key(issuer.certificate.spki_hash(), crl.series()))?;
    if active.is_some_and(|active| active.hash == crl.hash()) {
        return Ok(false);
    }
    take(state, context, &crl, issuer)?;
    Ok(true)
}

fn named_key(order: OrderId) -> Vec<u8> {
    key(table::CRL_SET_NAMED, &[order.as_ref()])
}

fn set_key(order: OrderId) -> Vec<u8> {
    key(table::CRL_SET, &[order.as_ref()])
}
