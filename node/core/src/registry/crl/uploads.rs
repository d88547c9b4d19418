//! Uploads of single CRLs. An order announces a CRL, pieces upload it, and the last piece triggers its check and
//! activation.
//!
//! The order names hash, number, size and the hash of each piece, so nobody can put in another piece. With the last
//! piece the list is parsed, verified under a pinned CA, or under a CA whose certificate the order carries and that
//! a pinned CA issued, compared with the active number, and activated. Then revoked certificates suspend their
//! credentials, revoked cards end their sessions, and a revoked intermediate CA ends whatever it issued.
//!
//! *A coordinator dies half way:* the same order and list go on where the log is. After ten minutes an upload is
//! forgotten. One that is idle for 30 seconds makes room for another, so that abandoned uploads cannot keep a
//! revocation out.

use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::{
    CRL_BYTES_MAX, CRL_CHUNK_BYTES, CRL_UPLOAD_IDLE_MILLIS, CRL_UPLOAD_MILLIS_MAX, CRL_UPLOADS_MAX,
};
use warifu_protocol::wire::Applied;
use warifu_protocol::{Blob, OrderId, Refusal, Sha256};

use super::activation::{read_list, take};
use super::issuers::{Issuers, refused};
use super::sets;
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::old_rules::StampRule;
use crate::registry::reader::{Registry, decode, encode, key, scan_prefix, table};
use crate::registry::records::CrlUpload;
use crate::registry::refusals::too_large;
use crate::registry::store::{Overlay, StateStore, StateStoreError};

/// A CRL as its order announces it.
pub(in crate::registry) struct Announced<'a> {
    pub(in crate::registry) hash: Sha256,
    pub(in crate::registry) number: u64,
    pub(in crate::registry) size: u64,
    pub(in crate::registry) pieces: &'a [Sha256],
    pub(in crate::registry) issuer: Option<&'a Blob>,
}

pub(in crate::registry) fn announce<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: OrderId,
    announced: &Announced<'_>,
) -> Result<Applied, ApplyAbort> {
    let Announced { hash, number, size, pieces, issuer } = *announced;
    if size == 0 || size > CRL_BYTES_MAX {
        return Err(Refusal::TooLarge { what: "the CRL".to_owned(), limit: CRL_BYTES_MAX }.into());
    }
    // Pieces name only the order's id, so two uploads must not share one.
    if state.crl_upload(order)?.is_some() {
        return Err(Refusal::OrderReplayed.into());
    }
    if pieces.len() as u64 != size.div_ceil(CRL_CHUNK_BYTES as u64) {
        return Err(refused("its order does not name every piece").into());
    }
    // The CA is checked now, and again when the CRL is complete, because it may be revoked in between.
    if let Some(der) = issuer {
        Issuers::brought(state, context, std::slice::from_ref(der))?;
    }
    make_room(state, context)?;
    let expires = context.now.plus(CRL_UPLOAD_MILLIS_MAX);
    let upload = CrlUpload {
        hash,
        number,
        size,
        pieces: pieces.to_vec(),
        issuer: issuer.cloned(),
        next: 0,
        heard: context.now,
        expires,
    };
    state.put(key(table::CRL_UPLOAD, &[order.as_ref()]), encode(&upload));
    Ok(Applied::CrlExpected { order, next: 0 })
}

/// Drops expired uploads. If all slots are still taken, it drops the one that has been idle longest, provided that it
/// is past the idle limit.
fn make_room<S: StateStore>(state: &mut Overlay<'_, S>, context: &Context<'_>) -> Result<(), ApplyAbort> {
    let mut running = Vec::new();
    for (upload_key, value) in state.scan(&[table::CRL_UPLOAD], &[table::CRL_UPLOAD + 1], CRL_UPLOADS_MAX + 1)? {
        let upload: CrlUpload = decode(&value)?;
        if upload.expires < context.now {
            give_up(state, upload_key)?;
        } else {
            running.push((upload.heard, upload_key));
        }
    }
    if running.len() < CRL_UPLOADS_MAX {
        return Ok(());
    }
    match running.into_iter().min() {
        Some((heard, upload_key)) if heard.plus(CRL_UPLOAD_IDLE_MILLIS) < context.now => give_up(state, upload_key),
        _ => Err(too_large("the number of CRLs being uploaded", CRL_UPLOADS_MAX).into()),
    }
}

fn give_up<S: StateStore>(state: &mut Overlay<'_, S>, upload_key: Vec<u8>) -> Result<(), ApplyAbort> {
    drop_chunks(state, upload_key.get(1..).unwrap_or_default())?;
    state.delete(upload_key);
    Ok(())
}

pub(in crate::registry) fn chunk<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: OrderId,
    index: u32,
    bytes: &[u8],
) -> Result<Applied, ApplyAbort> {
    let unexpected = |next| Refusal::CrlChunkUnexpected { index, next };
    if let Some(set) = sets::on_its_way(state, order)? {
        return sets::piece(state, context, order, set, index, bytes);
    }
    let upload = state.crl_upload(order)?.filter(|upload| context.now <= upload.expires);
    let mut upload = upload.ok_or_else(|| unexpected(None))?;
    // The refusal names the next piece, so a sender that has lost its place can go on from there.
    let unexpected = unexpected(Some(upload.next));
    let start = u64::from(index) * CRL_CHUNK_BYTES as u64;
    if index != upload.next || start >= upload.size {
        return Err(unexpected.into());
    }
    let wanted = (upload.size - start).min(CRL_CHUNK_BYTES as u64);
    if bytes.len() as u64 != wanted {
        return Err(unexpected.into());
    }
    let named = usize::try_from(index).ok().and_then(|index| upload.pieces.get(index));
    if named != Some(&Sha256::new(sha256(bytes))) {
        return Err(refused("this piece is not the one that the order names").into());
    }
    upload.heard = context.now;
    state.put(key(table::CRL_CHUNK, &[order.as_ref(), &index.to_be_bytes()]), bytes.to_vec());
    if start + wanted < upload.size {
        upload.next += 1;
        state.put(key(table::CRL_UPLOAD, &[order.as_ref()]), encode(&upload));
        return Ok(Applied::CrlExpected { order, next: upload.next });
    }
    match activate(state, context, order, &upload) {
        Err(ApplyAbort::Refused(refusal)) if context.stamp.has(StampRule::RefusedListLeaves) => {
            Err(ApplyAbort::ListRefused { order, refusal })
        }
        outcome => outcome,
    }
}

/// Forgets a list or a set of lists that came to its end, or was refused there.
pub(in crate::registry) fn leave<S: StateStore>(
    state: &mut Overlay<'_, S>,
    order: OrderId,
) -> Result<(), StateStoreError> {
    drop_chunks(state, order.as_ref())?;
    for table in [table::CRL_UPLOAD, table::CRL_SET, table::CRL_SET_NAMED] {
        state.delete_existing(key(table, &[order.as_ref()]))?;
    }
    Ok(())
}

fn activate<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: OrderId,
    upload: &CrlUpload,
) -> Result<Applied, ApplyAbort> {
    let der = gather(state, order)?;
    if Sha256::new(sha256(&der)) != upload.hash {
        return Err(refused("its bytes do not have the hash that the order names").into());
    }
    let crl = read_list(context, &der)?;
    if crl.number().to_u64() != Some(upload.number) {
        return Err(refused("its number is not the one that the order names").into());
    }
    let issuers = match &upload.issuer {
        Some(der) => Issuers::brought(state, context, std::slice::from_ref(der))?,
        None => Issuers::pinned(context)?,
    };
    take(state, context, &crl, issuers.of(&crl)?)?;
    leave(state, order)?;
    Ok(Applied::CrlActive)
}

/// The pieces of a list, put together.
pub(in crate::registry) fn gather<S: StateStore>(state: &S, order: OrderId) -> Result<Vec<u8>, StateStoreError> {
    let mut der = Vec::new();
    for (_, piece) in scan_prefix(state, &key(table::CRL_CHUNK, &[order.as_ref()]), usize::MAX)? {
        der.extend_from_slice(&piece);
    }
    Ok(der)
}

pub(super) fn drop_chunks<S: StateStore>(state: &mut Overlay<'_, S>, order: &[u8]) -> Result<(), StateStoreError> {
    state.delete_prefix(&key(table::CRL_CHUNK, &[order]))
}
