//! The log version that the cluster uses: the newest that every node in the roster supports.
//!
//! A program that meets an entry which it cannot read must neither skip it, since others may apply it, nor stop for any
//! number that somebody wrote in front of one. So the state says which versions are in use: an entry of another is
//! refused by all programs alike, and one that is in use but unknown here stops this node and no other.
//!
//! Every `NodeStarted` says up to which version its program reads. The cluster uses the least of these over the
//! roster, and never goes back. A node that finds out that a version is in use which it does not know appends and
//! applies nothing more, stays up, closes its gate and names both versions; under the newer program it goes on.

use warifu_protocol::since::{STRICT_ENTRY_VERSION_MIN, STRICT_SINCE};
use warifu_protocol::{LOG_ENTRY_VERSION_FIRST, NodeId, Refusal, log_entry_version};

use super::context::ApplyAbort;
use super::reader::{Registry, encode, key, read, table};
use super::store::{Overlay, StateStore, StateStoreError};
use super::strict::strictness;

/// The newest version that entries may have. It never falls, and a strict cluster does not wait for its nodes to report
/// version 5.
///
/// # Errors
/// When the store fails.
pub fn log_version<S: StateStore>(state: &S) -> Result<u16, StateStoreError> {
    let settled = read(state, &key(table::LOG_VERSION, &[]))?.unwrap_or(LOG_ENTRY_VERSION_FIRST);
    Ok(if settled < STRICT_SINCE && strictness(state)?.is_some() { STRICT_SINCE } else { settled })
}

/// Entries that are in use need a newer program than this one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the cluster uses log version {needs}, but this binary supports only up to {knows}; install the version that the other nodes run"
)]
pub struct ProgramOutdated {
    /// What the cluster uses.
    pub needs: u16,
    /// What this program knows.
    pub knows: u16,
}

impl ProgramOutdated {
    /// Whether this program can follow the cluster in this state.
    ///
    /// # Errors
    /// When the store fails.
    pub fn look<S: StateStore>(state: &S) -> Result<Option<Self>, StateStoreError> {
        let (needs, knows) = (log_version(state)?, log_entry_version());
        Ok((needs > knows).then_some(Self { needs, knows }))
    }
}

/// The handling of an entry, as decided by its version alone.
pub(super) enum ByVersion {
    /// It can be decoded.
    Readable,
    /// All programs refuse it.
    Refused(Refusal),
    /// Others apply it.
    Outdated(ProgramOutdated),
}

pub(super) fn judge<S: StateStore>(state: &S, version: u16) -> Result<ByVersion, StateStoreError> {
    let (active, knows) = (log_version(state)?, log_entry_version());
    Ok(if !(LOG_ENTRY_VERSION_FIRST..=active).contains(&version) {
        ByVersion::Refused(Refusal::LogVersionUnused { found: version, active })
    } else if version < STRICT_ENTRY_VERSION_MIN && strictness(state)?.is_some() {
        let reason = format!("a strict cluster takes no entry of version {version}");
        ByVersion::Refused(Refusal::Malformed { what: "log entry".to_owned(), reason })
    } else if version > knows {
        ByVersion::Outdated(ProgramOutdated { needs: version, knows })
    } else {
        ByVersion::Readable
    })
}

/// Takes down what the program of a node that starts knows, and goes over to a newer version if it was the last to know
/// it.
pub(super) fn started<S: StateStore>(state: &mut Overlay<'_, S>, node: NodeId, knows: u16) -> Result<(), ApplyAbort> {
    let active = log_version(state)?;
    if knows < active {
        return Err(Refusal::ProgramOutdated { node, knows, needs: active }.into());
    }
    state.put(key(table::LOG_VERSION, &[&[node.get()]]), encode(&knows));
    Ok(settle(state)?)
}

/// A node that left the roster holds nothing back any more.
pub(super) fn forget<S: StateStore>(state: &mut Overlay<'_, S>, node: NodeId) {
    state.delete(key(table::LOG_VERSION, &[&[node.get()]]));
}

/// A node of the roster that has never started is taken to know the first version: else the first to start could claim
/// what it likes.
pub(super) fn settle<S: StateStore>(state: &mut Overlay<'_, S>) -> Result<(), StateStoreError> {
    let mut least = u16::MAX;
    for node in state.cluster()?.nodes {
        let knows = read(state, &key(table::LOG_VERSION, &[&[node.id.get()]]))?;
        least = least.min(knows.unwrap_or(LOG_ENTRY_VERSION_FIRST));
    }
    if least > log_version(state)? {
        state.put(key(table::LOG_VERSION, &[]), encode(&least));
    }
    Ok(())
}
