//! The refusals and checks of form that many rules share.

use warifu_protocol::{NodeId, Refusal};

pub(super) fn too_large(what: &str, limit: usize) -> Refusal {
    Refusal::TooLarge { what: what.to_owned(), limit: limit as u64 }
}

pub(super) fn malformed(what: &str, reason: &str) -> Refusal {
    Refusal::Malformed { what: what.to_owned(), reason: reason.to_owned() }
}

/// Refuses a list that is empty or longer than `limit`.
pub(super) fn check_count<T>(items: &[T], what: &str, limit: usize) -> Result<(), Refusal> {
    if items.is_empty() || items.len() > limit {
        return Err(too_large(&format!("the number of {what} (at least 1)"), limit));
    }
    Ok(())
}

/// As [`check_count`], for a list that must be strictly ascending, so that it names nothing twice.
pub(super) fn check_ascending<T: Ord>(items: &[T], what: &str, limit: usize) -> Result<(), Refusal> {
    if items.is_empty() || items.len() > limit || !items.is_sorted_by(|left, right| left < right) {
        return Err(too_large(&format!("the number of {what} (at least 1, in ascending order)"), limit));
    }
    Ok(())
}

pub(super) fn check_participant(participants: &[NodeId], node: NodeId) -> Result<(), Refusal> {
    if participants.contains(&node) { Ok(()) } else { Err(Refusal::CeremonyParticipant { node }) }
}
