//! What a site reads from its registry for its journal and for its offer.

use std::collections::BTreeMap;

use warifu_pki::CrlNumber;
use warifu_protocol::wire::{CredentialState, CrlPlace};
use warifu_protocol::{Order, RecoveryFate};

use crate::recovery::{Extract, JournalEntry, LostOrder, PointSummary, ReadyKey, Restriction};
use crate::registry::{
    CredentialRecord, CrlTally, GenerationReads as _, KeyReads as _, Registry as _, StateStore, StateStoreError,
    applied_consents, backups, consent_rule, crl_number, crl_tally, crls_after, state_root,
};

/// Credentials in one read.
const PAGE: usize = 1000;

impl JournalEntry {
    /// Returns the entry for an order that journals record. Only a restriction is kept whole, so no card's certificate gets into a journal.
    pub fn of_order<S: StateStore>(state: &S, order: Order, index: Option<u64>) -> Result<Self, StateStoreError> {
        let command = &order.body.command;
        let mut holders = Vec::from_iter(command.enrolments().iter().map(|one| one.holder.to_string()));
        holders.extend(command.next_keys().iter().map(|one| one.holder.to_string()));
        if let Some(credential) = command.credential().filter(|_| holders.is_empty()) {
            holders.extend(state.credential(credential)?.map(|record| record.holder.to_string()));
        }
        let summary = if holders.is_empty() {
            order.body.describe().swap_remove(0)
        } else {
            format!("{}: {}", command.kind(), holders.join(", "))
        };
        Ok(match index.filter(|_| command.spec().recovery != RecoveryFate::Applied) {
            Some(index) => {
                Self::Other(LostOrder { digest: order.body.digest(), not_after: order.body.not_after, index, summary })
            }
            None => Self::Restriction(Restriction { order, index, summary }),
        })
    }
}

/// The CRLs that a journal has.
#[derive(Default)]
pub struct CrlNumbers {
    tally: Option<CrlTally>,
    known: BTreeMap<CrlPlace, CrlNumber>,
}

impl CrlNumbers {
    /// CRLs in one line.
    const PER_ENTRY: usize = 256;

    /// Returns the entries for the CRLs that have become active since the last call.
    pub fn update<S: StateStore>(&mut self, state: &S) -> Result<Vec<JournalEntry>, StateStoreError> {
        let (tally, mut new) = (crl_tally(state)?, Vec::new());
        if tally != self.tally {
            for (place, record) in crls_after(state, None, usize::MAX)? {
                let number = crl_number(state, place.1, &record)?;
                new.extend((self.known.get(&place) != Some(&number)).then_some((place, number)));
            }
        }
        self.tally = tally;
        self.known.extend(new.iter().copied());
        Ok(new.chunks(Self::PER_ENTRY).map(|some| JournalEntry::Crls(some.to_vec())).collect())
    }
}

impl Extract {
    /// Returns what the registry of a point knows without a journal.
    pub fn of_point<S: StateStore>(state: &S) -> Result<Self, StateStoreError> {
        Ok(Self {
            roster: state.roster_orders(0, usize::MAX)?,
            consents: applied_consents(state)?,
            has_consent_rule: consent_rule(state)?.holds,
            ..Self::default()
        })
    }
}

impl PointSummary {
    /// Summarizes the state right after the entry that opened a point.
    pub fn of<S: StateStore>(state: &S) -> Result<Self, StateStoreError> {
        let point =
            backups(state)?.open.ok_or_else(|| StateStoreError { reason: "it is at no backup point".to_owned() })?;
        let (mut after, mut keys, mut unfinished) = (None, 0, Vec::new());
        while let page @ [.., (last, _)] = state.key_records(after, PAGE)?.as_slice() {
            after = Some(*last);
            for (_, record) in page {
                keys += u64::from(record.needs_shares());
                let loses_key = record.state == CredentialState::Generating
                    && !(state.is_queue_lasting()? && state.has_queued_keys(record.enrolled_by)?);
                let waits = loses_key || !record.pending.is_empty();
                unfinished.extend(waits.then(|| record.holder.clone()));
            }
        }
        let (root, revision) = (state_root::root(state)?, state.cluster()?.revision());
        Ok(Self { index: point.index, at: point.at, root, revision, keys, unfinished })
    }
}

/// Lists the next keys that a point with this registry has.
pub fn ready_keys<S: StateStore>(state: &S) -> Result<Vec<ReadyKey>, StateStoreError> {
    let mut ready = Vec::new();
    let mut after = None;
    while let page @ [.., (last, _)] = state.renewed_credentials(after, PAGE)?.as_slice() {
        after = Some(*last);
        for (credential, keys) in page {
            if let Some(next) = keys.next
                && let Some(generated) = next.generated
                && let Some(CredentialRecord { subject, .. }) = state.credential(*credential)?
            {
                ready.push(ReadyKey { credential: *credential, handle: next.handle, key: generated.key, subject });
            }
        }
    }
    Ok(ready)
}
