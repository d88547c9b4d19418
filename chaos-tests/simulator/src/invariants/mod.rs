//! The invariants, which must hold after every event. Each has its own file, with its source and a violation that it
//! must detect. Those of recoveries meet their violations in `recovery::tests`.
//!
//! Each holds for keys of both suites and looks at both, unless its name says otherwise; RSA keys have no nonces. Shares
//! are values of a polynomial in one suite and numbers that several nodes have in the other:
//! `t_minus_one_learn_nothing`, `shares_of_an_epoch_are_one_key` and `share_only_for_rendered_bytes` say what they look
//! at in each.

mod acked_request_has_exactly_one_outcome;
mod acknowledged_order_is_in_the_log;
mod acknowledged_stop_outlasts_recovery;
mod applied_states_agree;
mod audit_entry_durable_before_signature_share;
mod audit_on_t_sites_for_each_signature;
mod blamed_node_was_faulty;
mod dead_nonce_makes_no_share;
mod destroyed_never_returns;
mod epoch_is_joined_once;
mod epoch_never_goes_back;
mod evaluations;
mod expunged_node_never_signs;
mod fenced_machine_never_signs;
mod fewer_than_threshold_reveals_nothing_signable;
mod forged_command_changes_nothing;
mod forged_snapshot_yields_nothing;
mod generated_key_has_a_proof;
mod generation_closes_no_gate;
mod handover_binds_only_a_renewed_card;
mod held_order_survives_a_censoring_leader;
mod key_of_the_point_signs;
mod lost_command_stays_lost;
mod no_honest_secret_in_accusation;
mod no_secret_in_the_clear;
mod no_signature_after_acknowledged_revocation;
mod no_signature_without_open_session;
mod nonce_used_at_most_once;
mod old_epoch_never_signs_after_shred;
mod one_active_credential_per_holder;
mod one_document_per_session_seq;
mod one_message_per_nonce;
mod only_a_broken_log_is_named;
mod polynomial;
mod refresh_keeps_group_key;
mod released_signature_verifies;
mod removed_site_never_helps;
mod rolled_back_store_is_refused;
mod rsa_key_is_never_lost;
mod rsa_seeds;
mod rsa_shares;
mod share_only_for_rendered_bytes;
mod shares_of_an_epoch_are_one_key;
mod stopped_site_gives_no_share;
mod switch_keeps_stops_and_backups;
mod t_minus_one_learn_nothing;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod testing_rsa;
mod unconfirmed_node_never_signs;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use warifu_core::registry::{CredentialRecord, KeyReads as _, MemoryStore, Registry as _};
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::wire::SignWork;
use warifu_protocol::{CertificateHash, CredentialId, NodeId, StopObject, UnixMillis};

use super::fact::{CardLife, Fact, ShareGiven, Unshown};
#[cfg(test)]
pub(super) use rsa_key_is_never_lost::check_signs as check_rsa_signs;
pub(super) use rsa_shares::shares_in as rsa_shares_in;

/// What an invariant may know beside the facts.
#[derive(Clone, Copy)]
pub struct Ground<'a> {
    /// Every node that is, or was, in the roster.
    pub sites: &'a BTreeSet<NodeId>,
    pub threshold: u8,
    pub liars: u8,
    /// The true time of day.
    pub now: UnixMillis,
    /// Nodes that are corrupt, or whose disk was set back: their own shares prove nothing against the cores.
    pub suspects: &'a BTreeSet<NodeId>,
    /// What the log comes to.
    pub truth: &'a MemoryStore,
    /// Every signing share that a node ever had; of RSA keys the end of each share, and the seeds that shares are made
    /// of, with the contributions to them.
    pub secrets: &'a BTreeSet<[u8; 32]>,
    pub cards: &'a BTreeMap<CertificateHash, CardLife>,
    /// Every key by its handle, with next and former keys.
    pub keys: &'a [(CredentialId, CredentialRecord)],
}

impl Ground<'_> {
    /// Returns the one key with which a node may sign this work for a credential, by the entries that it had applied.
    fn key_for(&self, given: &ShareGiven, credential: CredentialId) -> KeyHandle {
        if let SignWork::NextCsr { key, .. } = given.item.work {
            return key;
        }
        let keys = self.truth.credential_keys(credential).expect("a map in memory does not fail");
        let unswitched = keys.former.iter().find(|former| former.switch_index > given.checked.applied);
        unswitched.map_or(keys.in_use, |former| former.handle)
    }

    /// What a stop may name to end this work: its session, its credential, the card that opened the session.
    fn stop_objects(&self, work: &SignWork) -> Vec<StopObject> {
        let SignWork::Document { request, .. } = work else {
            return work.credential().map(StopObject::Credential).into_iter().collect();
        };
        let mut objects = vec![StopObject::Session(request.request.session)];
        if let Ok(Some(session)) = self.truth.session(request.request.session) {
            let (credential, card) = (session.statement.credential, session.card);
            objects.extend([StopObject::Credential(credential), StopObject::Card { credential, card }]);
        }
        objects
    }
}

pub trait Invariant {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String>;
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Violation {
    pub invariant: &'static str,
    pub what: String,
}

/// Makes a list of the promises in these modules, each under its module's name.
macro_rules! promises {
    ($($name:ident),* $(,)?) => {
        vec![$((stringify!($name), Box::new($name::Promise::default()) as Box<dyn Invariant + Send>)),*]
    };
}

pub struct Invariants(Vec<(&'static str, Box<dyn Invariant + Send>)>);

impl Invariants {
    pub fn all() -> Self {
        Self(promises![
            acked_request_has_exactly_one_outcome,
            acknowledged_order_is_in_the_log,
            acknowledged_stop_outlasts_recovery,
            applied_states_agree,
            audit_entry_durable_before_signature_share,
            audit_on_t_sites_for_each_signature,
            blamed_node_was_faulty,
            dead_nonce_makes_no_share,
            destroyed_never_returns,
            epoch_is_joined_once,
            epoch_never_goes_back,
            expunged_node_never_signs,
            fenced_machine_never_signs,
            fewer_than_threshold_reveals_nothing_signable,
            forged_command_changes_nothing,
            forged_snapshot_yields_nothing,
            generated_key_has_a_proof,
            generation_closes_no_gate,
            handover_binds_only_a_renewed_card,
            held_order_survives_a_censoring_leader,
            key_of_the_point_signs,
            lost_command_stays_lost,
            no_honest_secret_in_accusation,
            no_secret_in_the_clear,
            no_signature_after_acknowledged_revocation,
            no_signature_without_open_session,
            nonce_used_at_most_once,
            old_epoch_never_signs_after_shred,
            one_active_credential_per_holder,
            one_document_per_session_seq,
            one_message_per_nonce,
            only_a_broken_log_is_named,
            refresh_keeps_group_key,
            released_signature_verifies,
            removed_site_never_helps,
            rolled_back_store_is_refused,
            rsa_key_is_never_lost,
            share_only_for_rendered_bytes,
            shares_of_an_epoch_are_one_key,
            stopped_site_gives_no_share,
            switch_keeps_stops_and_backups,
            t_minus_one_learn_nothing,
            unconfirmed_node_never_signs,
        ])
    }

    pub fn names() -> Vec<&'static str> {
        Self::all().0.into_iter().map(|(name, _)| name).collect()
    }

    pub fn count(&self) -> u64 {
        self.0.len() as u64
    }

    /// Has each look at a fact; gives what broke.
    pub fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Vec<Violation> {
        let mut broken = Vec::new();
        for (name, invariant) in &mut self.0 {
            if let Err(what) = invariant.check(fact, ground) {
                broken.push(Violation { invariant: name, what });
            }
        }
        broken
    }
}
