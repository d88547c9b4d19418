//! The answer to each call.

use warifu_protocol::audit_query::{
    AuditRefusal, AuditReply, BUCKET_MILLIS_MIN, BUCKETS_MAX, Cursor, Filter, LogId, PAGE_ROWS_MAX, POSITIONS_MAX,
    Proofs, Records,
};
use warifu_protocol::printable::error_chain;
use warifu_protocol::{CredentialId, Refusal, UnixMillis};

use super::indexed_log::{IndexedLog, LogView};

/// An answer ends with the row that exceeds this size. With the largest record it still fits a frame.
const ANSWER_BYTES: usize = 1024 * 1024;
/// Counts in one answer, which fit a frame; more are refused.
const COUNTS_MAX: usize = 40_000;

/// Returns a page of each log, or of those that `after` continues.
#[must_use]
pub fn search(
    logs: &[LogView<'_>],
    filter: &Filter,
    records: Records,
    limit: u32,
    after: &[(LogId, Cursor)],
) -> AuditReply {
    let (limit, mut budget) = (limit.clamp(1, PAGE_ROWS_MAX) as usize, ANSWER_BYTES);
    let pages = logs.iter().filter_map(|LogView { log, size }| {
        let start = after.iter().find(|(id, _)| *id == log.id()).map(|(_, cursor)| *cursor);
        let start = start.or_else(|| after.is_empty().then(Cursor::default))?;
        Some(log.page(*size, filter, records, limit, start, &mut budget))
    });
    AuditReply::Pages(pages.collect())
}

/// Counts the entries of each log.
///
/// # Errors
/// When the times are not whole minutes, or the answer would be too large.
pub fn count(
    logs: &[LogView<'_>],
    from: UnixMillis,
    to: UnixMillis,
    bucket_millis: u64,
) -> Result<AuditReply, AuditRefusal> {
    if bucket_millis == 0 || [from.0, to.0, bucket_millis].iter().any(|millis| millis % BUCKET_MILLIS_MIN != 0) {
        let reason = "its times and its bucket must be whole minutes".to_owned();
        return Err(Refusal::Malformed { what: "the count".to_owned(), reason }.into());
    }
    if to.0.saturating_sub(from.0).div_ceil(bucket_millis) > BUCKETS_MAX {
        return Err(too_large("the number of buckets", BUCKETS_MAX));
    }
    let counts: Vec<_> = logs.iter().map(|view| view.log.counts(view.size, from, to, bucket_millis)).collect();
    if counts.iter().map(|log| log.counts.len()).sum::<usize>() > COUNTS_MAX {
        return Err(too_large("the number of counts", COUNTS_MAX as u64));
    }
    Ok(AuditReply::Counts(counts))
}

/// Proves entries under a cosigned checkpoint of the log, given as its size and its note.
///
/// # Errors
/// When no checkpoint covers the entries, or the log cannot be read.
pub fn prove(log: &IndexedLog, cosigned: Option<(u64, String)>, positions: &[u64]) -> Result<AuditReply, AuditRefusal> {
    if positions.len() > POSITIONS_MAX {
        return Err(too_large("the number of entries to prove", POSITIONS_MAX as u64));
    }
    let last = positions.iter().max().copied().unwrap_or_default();
    let Some((size, note)) = cosigned.filter(|(size, _)| last < *size) else {
        return Err(AuditRefusal::Failed { reason: format!("no cosigned checkpoint covers entry {last}") });
    };
    let proofs: Result<_, _> = positions.iter().map(|position| log.log().inclusion_proof(size, *position)).collect();
    let proofs = proofs.map_err(|error| AuditRefusal::Failed { reason: error_chain(&error) })?;
    Ok(AuditReply::Proofs(Proofs { log: log.id(), note, proofs }))
}

/// Returns the time of each credential's latest partial signature in any of the logs.
///
/// # Errors
/// When an index fails, or is behind.
pub fn last_signatures(logs: &[LogView<'_>], credentials: &[CredentialId]) -> Result<AuditReply, AuditRefusal> {
    let mut latest = vec![None; credentials.len()];
    for LogView { log, size } in logs {
        let is_whole = log.with_index(|index| {
            for (credential, at) in credentials.iter().zip(&mut latest) {
                *at = index.last_signature(*credential)?.max(*at);
            }
            Ok(index.reach()?.end >= *size)
        });
        if !is_whole.map_err(|error| AuditRefusal::Failed { reason: error_chain(&error) })? {
            return Err(AuditRefusal::Busy);
        }
    }
    Ok(AuditReply::LastSignatures(latest))
}

fn too_large(what: &str, limit: u64) -> AuditRefusal {
    Refusal::TooLarge { what: what.to_owned(), limit }.into()
}
