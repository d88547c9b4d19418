//! Typed reads of the refresh of RSA keys.

use serde::de::DeserializeOwned;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{Blob, CredentialId, Epoch, NodeId};
use warifu_threshold::rsa::refresh::{Attempt, Candidate, Piece};
use warifu_threshold::rsa::{KeyState, Members};

use crate::identity::site_set;
use crate::registry::ceremony::rsa::generation::GenerationReads as _;
use crate::registry::key_reads::KeyReads as _;
use crate::registry::reader::{Registry as _, key, read, table};
use crate::registry::records::{CredentialKey, CredentialRecord, MemberKeys, RsaRefreshFailures, RsaRefreshRecord};
use crate::registry::store::{StateStore, StateStoreError};

/// The data that the open attempt keeps beside its record.
#[derive(Clone, Copy)]
pub(super) enum Item {
    Keys(NodeId),
    Pieces(NodeId),
    /// The public state of a key's old epoch, from the switch on.
    Previous(CredentialId),
}

impl Item {
    pub(super) fn key(self) -> Vec<u8> {
        match self {
            Self::Keys(node) => key(table::RSA_REFRESH, &[&[1, node.get()]]),
            Self::Pieces(node) => key(table::RSA_REFRESH, &[&[2, node.get()]]),
            Self::Previous(credential) => key(table::RSA_REFRESH, &[&[3], credential.as_ref()]),
        }
    }
}

/// Typed reads of the refresh of RSA keys, implemented for every store. Each fails if the store does.
pub trait RsaRefreshReads: StateStore {
    /// The open attempt.
    fn rsa_refresh(&self) -> Result<Option<RsaRefreshRecord>, StateStoreError> {
        read(self, &key(table::RSA_REFRESH, &[]))
    }

    /// The latest attempts, if they were void.
    fn rsa_refresh_failures(&self) -> Result<Option<RsaRefreshFailures>, StateStoreError> {
        read(self, &key(table::RSA_REFRESH_FAILURES, &[]))
    }

    /// Returns the keys that a member logged in the first step of the open attempt.
    ///
    /// # Errors
    /// When the store fails, or the member has logged nothing.
    fn member_keys(&self, member: NodeId) -> Result<MemberKeys, StateStoreError> {
        item(self, Item::Keys(member))
    }

    /// The key of a credential as it is in one of its epochs that sign.
    fn key_in_epoch(
        &self,
        id: CredentialId,
        record: &CredentialRecord,
        epoch: Epoch,
    ) -> Result<Option<CredentialKey>, StateStoreError> {
        if record.share_nodes_of(epoch).is_none() {
            Ok(None)
        } else if epoch != record.epoch && record.is_rsa() {
            item(self, Item::Previous(id)).map(Some)
        } else {
            Ok(record.key.clone())
        }
    }

    /// Whether shares of this epoch of a credential are to be erased: the epoch has ended, or its attempt was void.
    ///
    /// An epoch above the cluster's counter is not over. This view may be older than the shares.
    fn is_epoch_over(&self, record: &CredentialRecord, epoch: Epoch) -> Result<bool, StateStoreError> {
        if record.key.is_none() && record.state != CredentialState::Generating {
            return Ok(true);
        }
        let is_open = if record.key.is_none() && self.has_queued_keys(record.enrolled_by)? {
            self.generation()?.attempts.iter().any(|open| open.epoch == epoch)
        } else if epoch > record.epoch && record.is_rsa() {
            self.rsa_refresh()?.is_some_and(|open| open.epoch == epoch)
        } else {
            return Ok(record.is_over(epoch));
        };
        Ok(!is_open && epoch <= self.dealing_epoch()?)
    }

    /// The public state of a key's current epoch.
    ///
    /// # Errors
    /// When the store fails, or the credential has no RSA key.
    fn rsa_key(&self, id: CredentialId) -> Result<KeyState, StateStoreError> {
        let key = self.key_record(id)?.and_then(|record| record.key?.rsa());
        key.ok_or_else(|| damaged("a credential has no RSA key"))
    }

    /// The new state of each key, once all pieces are in the log and before the switch; `None` for a key whose pieces
    /// make no state.
    ///
    /// # Errors
    /// When the store fails, or pieces are missing.
    fn rsa_candidates(&self, record: &RsaRefreshRecord) -> Result<Vec<Option<Candidate>>, StateStoreError> {
        let attempt = record.attempt()?;
        let logged = record.dealers.iter().map(|dealer| Ok((dealer.get(), item(self, Item::Pieces(*dealer))?)));
        let logged: Vec<(u8, Vec<Blob>)> = logged.collect::<Result<_, StateStoreError>>()?;
        let mut candidates = Vec::with_capacity(record.keys.len());
        for (place, (id, _)) in record.keys.iter().enumerate() {
            let old = self.rsa_key(*id)?;
            let piece = |(dealer, pieces): &(u8, Vec<Blob>)| {
                Piece::decode(attempt, *dealer, old.key(), pieces.get(place)?.as_slice()).ok()
            };
            let pieces: Option<Vec<Piece>> = logged.iter().map(piece).collect();
            let pieces = pieces.ok_or_else(|| damaged("a piece cannot be read"))?;
            candidates.push(Candidate::new(attempt, &old, &pieces).ok());
        }
        Ok(candidates)
    }
}

impl<S: StateStore + ?Sized> RsaRefreshReads for S {}

impl RsaRefreshRecord {
    /// The attempt as the arithmetic knows it.
    ///
    /// # Errors
    /// When the record is damaged.
    pub fn attempt(&self) -> Result<Attempt, StateStoreError> {
        let dealers = site_set(&self.dealers);
        let members = Members::new(dealers.len() as u8, site_set(&self.members)).ok();
        let attempt = members.and_then(|members| Attempt::new(self.epoch.0, members, dealers).ok());
        attempt.ok_or_else(|| damaged("its members or dealers are invalid"))
    }
}

fn item<S: StateStore + ?Sized, T: DeserializeOwned>(state: &S, item: Item) -> Result<T, StateStoreError> {
    read(state, &item.key())?.ok_or_else(|| damaged("a record is missing"))
}

pub(super) fn damaged(what: &str) -> StateStoreError {
    StateStoreError { reason: format!("the refresh of RSA keys is damaged: {what}") }
}
