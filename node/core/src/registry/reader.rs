//! Typed reads of applied state.

use std::sync::{PoisonError, RwLock};

use serde::Serialize;
use serde::de::DeserializeOwned;
use warifu_protocol::limits::{DEALING_KEYS_MAX, REPAIRS_OPEN_MAX, SESSIONS_OPEN_MAX};
use warifu_protocol::wire::{CredentialSelector, HolderView, ObjectRef, Workplace};
use warifu_protocol::{
    CeremonyId, CertificateHash, CredentialEvent, CredentialId, Epoch, Name, NodeId, NodeSigned, ObjectVersion,
    OpenSession, Order, OrderCommand, OrderId, OrderObject, RepairCommitments, SessionId, Sha256, SpkiHash, TerminalId,
    UnixMillis,
};

use super::key_reads::indexed_handle;
pub use super::keys::{key, prefix_end, table};
use super::records::{
    CeremonyRecord, ClusterRecord, CredentialRecord, CrlRecord, CrlUpload, DealingKey, DealingRecord, Due,
    FacilityRecord, ImportRecord, KeyBeingDealt, MembershipPlans, NodeRecord, RepairBasis, RepairRecord, SerialOwner,
    SessionRecord, StoreNumbers, TerminalRecord,
};
use super::store::{Pairs, StateStore, StateStoreError};

/// Encodes a record.
///
/// # Panics
/// Never: records have no unsized sequences.
#[must_use]
pub fn encode<T: Serialize>(record: &T) -> Vec<u8> {
    postcard::to_vec(record).expect("records serialize to postcard")
}

/// Decodes a record.
///
/// # Errors
/// When the bytes are no such record: the store is damaged.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, StateStoreError> {
    postcard::from_bytes(bytes)
        .map_err(|error| StateStoreError { reason: format!("a record cannot be decoded: {error}") })
}

/// A kind of ceremony message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CeremonyMessage {
    /// Round-1 packages.
    Round1,
    /// Round-2 hashes.
    Round2Hashes,
}

/// Typed reads, implemented for every store. Each fails if the store does, and those that need the cluster fail if the
/// store holds no genesis.
pub trait Registry: StateStore {
    fn cluster(&self) -> Result<ClusterRecord, StateStoreError> {
        let bytes = self
            .get(&[table::CLUSTER])?
            .ok_or_else(|| StateStoreError { reason: "the state has no genesis".to_owned() })?;
        let (strict, status_sources) = (super::strict::strictness(self)?, super::strict::status_sources(self)?);
        let names = super::strict::roster_names(self)?;
        Ok(ClusterRecord { strict, status_sources, names, ..decode_cluster(bytes)? })
    }

    /// The orders that changed the cluster after a revision, in the order in which they were applied.
    fn roster_orders(&self, after: u64, limit: usize) -> Result<Vec<Order>, StateStoreError> {
        let from = key(table::ROSTER_ORDER, &[&after.saturating_add(1).to_be_bytes()]);
        self.scan(&from, &[table::ROSTER_ORDER + 1], limit)?.iter().map(|(_, value)| decode(value)).collect()
    }

    /// Returns the planned Raft membership.
    fn membership_plans(&self) -> Result<MembershipPlans, StateStoreError> {
        read(self, &key(table::MEMBERSHIP_PLAN, &[]))?
            .ok_or_else(|| StateStoreError { reason: "the state has no membership plan".to_owned() })
    }

    /// The largest entry time so far.
    fn time(&self) -> Result<UnixMillis, StateStoreError> {
        Ok(read(self, &key(table::TIME, &[]))?.unwrap_or_default())
    }

    fn credential(&self, id: CredentialId) -> Result<Option<CredentialRecord>, StateStoreError> {
        read(self, &key(table::CREDENTIAL, &[id.as_ref()]))
    }

    /// Credentials in ascending order after `after`.
    fn credentials(
        &self,
        after: Option<CredentialId>,
        limit: usize,
    ) -> Result<Vec<(CredentialId, CredentialRecord)>, StateStoreError> {
        page(self, table::CREDENTIAL, after, limit)
    }

    /// Returns a credential's history in order; empty if there is none.
    fn history(&self, id: CredentialId) -> Result<Vec<CredentialEvent>, StateStoreError> {
        Ok(read(self, &key(table::HISTORY, &[id.as_ref()]))?.unwrap_or_default())
    }

    /// The credential of a holder.
    fn credential_of(&self, holder: &Name) -> Result<Option<CredentialId>, StateStoreError> {
        read(self, &key(table::HOLDER, &[holder.as_str().as_bytes()]))
    }

    /// Returns the facilities at which a credential's holder has logged in, the latest first.
    fn workplaces(&self, id: CredentialId) -> Result<Vec<Workplace>, StateStoreError> {
        Ok(read(self, &workplaces_key(id))?.unwrap_or_default())
    }

    /// The credential of a holder or card, and where its holder works.
    fn holder_view(&self, whose: &CredentialSelector) -> Result<Option<HolderView>, StateStoreError> {
        let id = match whose {
            CredentialSelector::Holder(holder) => self.credential_of(holder)?,
            CredentialSelector::Card(digest) => match self.serial_owner(*digest)? {
                Some(SerialOwner::Card(credential)) => Some(credential),
                Some(SerialOwner::Certificate(_) | SerialOwner::Authority(_)) | None => None,
            },
        };
        let Some(id) = id else { return Ok(None) };
        let Some(record) = self.credential(id)? else { return Ok(None) };
        Ok(Some(HolderView { credential: record.view(id, &self.store_numbers()?), workplaces: self.workplaces(id)? }))
    }

    fn session(&self, id: SessionId) -> Result<Option<SessionRecord>, StateStoreError> {
        read(self, &key(table::SESSION, &[id.as_ref()]))
    }

    /// The sessions that are open for a credential by the log, at most [`warifu_protocol::limits::SESSIONS_OPEN_MAX`].
    /// Those that have run out are among them until the next login.
    fn open_sessions(&self, credential: CredentialId) -> Result<Vec<OpenSession>, StateStoreError> {
        let mut open = Vec::new();
        for (session, card) in open_sessions(self, credential)? {
            open.extend(self.session(session)?.map(|record| OpenSession {
                session,
                statement: record.statement,
                card,
            }));
        }
        Ok(open)
    }

    /// A facility that is enrolled and not ended.
    fn facility(&self, id: &Name) -> Result<Option<FacilityRecord>, StateStoreError> {
        if facility_ended_at(self, id)?.is_some() {
            return Ok(None);
        }
        read(self, &key(table::FACILITY, &[id.as_str().as_bytes()]))
    }

    fn terminal(&self, id: TerminalId) -> Result<Option<TerminalRecord>, StateStoreError> {
        read(self, &key(table::TERMINAL, &[id.as_ref()]))
    }

    /// The version of an object; 0 for one that is not there.
    fn object_version(&self, object: &ObjectRef) -> Result<ObjectVersion, StateStoreError> {
        Ok(match object {
            ObjectRef::Credential(id) => self.credential(*id)?.map(|record| record.version).unwrap_or_default(),
            ObjectRef::Facility(id) => self.facility(id)?.map(|record| record.version).unwrap_or_default(),
            ObjectRef::Terminal(id) => self.terminal(*id)?.map(|record| record.version).unwrap_or_default(),
            ObjectRef::Client(name) => super::clients::record(self, name)?.version,
            ObjectRef::Roster => self.cluster()?.roster_version,
            ObjectRef::Policy => self.cluster()?.policy_version,
            ObjectRef::Anchors => self.cluster()?.anchors_version,
        })
    }

    /// The version that an order must name as the state is now. For a stop it does not matter.
    fn version_for(&self, command: &OrderCommand) -> Result<ObjectVersion, StateStoreError> {
        match command.spec().object {
            // A new credential has a random identifier, and the rule that creates it refuses one that exists.
            OrderObject::Unversioned | OrderObject::New(ObjectRef::Credential(_)) => Ok(ObjectVersion(0)),
            OrderObject::Existing(object) | OrderObject::New(object) => self.object_version(&object),
        }
    }

    /// Returns the owner of the certificate with this issuer and serial.
    fn serial_owner(&self, digest: Sha256) -> Result<Option<SerialOwner>, StateStoreError> {
        read(self, &key(table::SERIAL, &[digest.as_ref()]))
    }

    /// A node, once it has started.
    fn node(&self, id: NodeId) -> Result<Option<NodeRecord>, StateStoreError> {
        read(self, &key(table::NODE, &[&[id.get()]]))
    }

    /// The nodes of the roster that have not started on their present store yet, ascending.
    fn nodes_not_started(&self) -> Result<Vec<NodeId>, StateStoreError> {
        let mut found = Vec::new();
        for id in self.cluster()?.node_ids() {
            if !self.node(id)?.is_some_and(|record| record.has_started()) {
                found.push(id);
            }
        }
        Ok(found)
    }

    /// Returns the current store number of each node in the roster.
    fn store_numbers(&self) -> Result<StoreNumbers, StateStoreError> {
        Ok(StoreNumbers::of(&self.cluster()?))
    }

    /// Whether a node that has its share of a credential's current epoch after all may say so: the log says that it is
    /// missing, and no ceremony changes who has it.
    fn may_find_share(
        &self,
        id: CredentialId,
        record: &CredentialRecord,
        node: NodeId,
        stores: &StoreNumbers,
    ) -> Result<bool, StateStoreError> {
        Ok(record.is_share_missing(node, stores) && self.ceremony_of(id)?.is_none())
    }

    fn ceremony(&self, id: CeremonyId) -> Result<Option<CeremonyRecord>, StateStoreError> {
        read(self, &key(table::CEREMONY, &[id.as_ref()]))
    }

    /// Ceremonies that are neither done nor failed.
    fn open_ceremonies(&self, limit: usize) -> Result<Vec<(CeremonyId, CeremonyRecord)>, StateStoreError> {
        indexed(self, table::CEREMONY_OPEN, limit, |id| self.ceremony(id))
    }

    fn import(&self, id: CeremonyId) -> Result<Option<ImportRecord>, StateStoreError> {
        read(self, &key(table::IMPORT, &[id.as_ref()]))
    }

    /// Imports that are open, ascending, at most `limit`.
    fn open_imports(&self, limit: usize) -> Result<Vec<(CeremonyId, ImportRecord)>, StateStoreError> {
        indexed(self, table::IMPORT_OPEN, limit, |id| self.import(id))
    }

    fn dealing(&self, order: OrderId) -> Result<Option<DealingRecord>, StateStoreError> {
        read(self, &key(table::DEALING, &[order.as_ref()]))
    }

    /// One key of a dealing.
    fn dealing_key(&self, order: OrderId, credential: CredentialId) -> Result<Option<DealingKey>, StateStoreError> {
        read(self, &key(table::DEALING_KEY, &[order.as_ref(), credential.as_ref()]))
    }

    /// All keys of a dealing, ascending by credential.
    fn dealing_keys(&self, order: OrderId) -> Result<Vec<(CredentialId, DealingKey)>, StateStoreError> {
        records_under(self, &key(table::DEALING_KEY, &[order.as_ref()]), DEALING_KEYS_MAX)
    }

    /// Dealings that are open, ascending, at most `limit`.
    fn open_dealings(&self, limit: usize) -> Result<Vec<(OrderId, DealingRecord)>, StateStoreError> {
        indexed(self, table::DEALING_OPEN, limit, |id| self.dealing(id))
    }

    /// Epoch of the latest dealing or attempt at a refresh of RSA keys.
    fn dealing_epoch(&self) -> Result<Epoch, StateStoreError> {
        Ok(read(self, &key(table::DEALING_EPOCH, &[]))?.unwrap_or(Epoch(0)))
    }

    /// The key that a credential is being dealt, from its public part until it is in use.
    fn key_being_dealt(&self, credential: CredentialId) -> Result<Option<KeyBeingDealt>, StateStoreError> {
        let Some(enrolled) = self.credential(credential)?.filter(|record| record.key.is_none()) else {
            return Ok(None);
        };
        let order = enrolled.enrolled_by;
        let (Some(record), Some(found)) = (self.dealing(order)?, self.dealing_key(order, credential)?) else {
            return Ok(None);
        };
        let (epoch, share_nodes) = (record.epoch, record.share_nodes);
        Ok(found.state.map(|state| KeyBeingDealt { epoch, share_nodes, id: found.id, state }))
    }

    /// The credential whose key this is, or was before it was destroyed.
    fn credential_with_key(&self, group_key: &[u8; 32]) -> Result<Option<CredentialId>, StateStoreError> {
        read(self, &key(table::GROUP_KEY, &[group_key]))
    }

    /// A message of a running ceremony, by its sender.
    fn ceremony_message<T: DeserializeOwned>(
        &self,
        id: CeremonyId,
        attempt: u32,
        message: CeremonyMessage,
        from: NodeId,
    ) -> Result<Option<T>, StateStoreError> {
        read(self, &ceremony_message_key(id, attempt, message, from))
    }

    /// Counts the pending bindings among the next `limit` scheduled events.
    fn pending_bindings(&self, limit: usize) -> Result<usize, StateStoreError> {
        count_due(self, limit, |due| matches!(due, Due::Binding { .. }))
    }

    /// Counts the automatic destructions among the next `limit` scheduled events.
    fn pending_destructions(&self, limit: usize) -> Result<usize, StateStoreError> {
        count_due(self, limit, |due| matches!(due, Due::Destruction { .. }))
    }

    /// All repairs under way, ascending.
    fn open_repairs(&self) -> Result<Vec<(CeremonyId, RepairRecord)>, StateStoreError> {
        records_under(self, &[table::REPAIR], REPAIRS_MAX)
    }

    /// A repair under way.
    fn repair(&self, id: CeremonyId) -> Result<Option<RepairRecord>, StateStoreError> {
        read(self, &key(table::REPAIR, &[id.as_ref()]))
    }

    /// Returns the data that an open repair is checked against.
    ///
    /// # Errors
    /// When the store fails or has no such repair.
    fn repair_basis(&self, id: CeremonyId) -> Result<RepairBasis, StateStoreError> {
        read(self, &key(table::REPAIR_MESSAGE, &[id.as_ref()]))?
            .ok_or_else(|| StateStoreError { reason: format!("repair {id} has no public points to verify against") })
    }

    /// A helper's commitments of the current attempt.
    fn repair_commitments(
        &self,
        id: CeremonyId,
        helper: NodeId,
    ) -> Result<Option<NodeSigned<RepairCommitments>>, StateStoreError> {
        read(self, &repair_message_key(id, helper))
    }

    /// The ceremony that is changing who holds a credential's shares, if there is one.
    fn ceremony_of(&self, credential: CredentialId) -> Result<Option<CeremonyId>, StateStoreError> {
        read(self, &key(table::CREDENTIAL_CEREMONY, &[credential.as_ref()]))
    }

    /// Active CRLs of the CA with this key, with the name of their series: as many as the first release looked at.
    fn crls_of(&self, issuer: SpkiHash) -> Result<Vec<(Sha256, CrlRecord)>, StateStoreError> {
        records_under(self, &key(table::CRL, &[issuer.as_ref()]), CRL_SERIES_MAX)
    }

    /// Whether a pinned CA has revoked the intermediate CA with this key, so that nothing that it issued counts any
    /// more.
    fn authority_revoked(&self, issuer: SpkiHash) -> Result<bool, StateStoreError> {
        Ok(self.get(&key(table::AUTHORITY_REVOKED, &[issuer.as_ref()]))?.is_some())
    }

    /// The state root after the `NodeStarted` entry at `index`, if this store applied it itself.
    fn root_at(&self, index: u64) -> Result<Option<Sha256>, StateStoreError> {
        read(self, &key(table::ROOT, &[&index.to_be_bytes()]))
    }

    /// Credentials that were destroyed after the entry at `index`, in the order of the log, at most `limit`: all or
    /// none of those that one entry destroyed, so that whoever goes on after the last index skips none. `limit` must be
    /// above [`super::DESTROYED_PER_ENTRY_MAX`].
    fn destroyed_after(&self, index: u64, limit: usize) -> Result<Vec<(u64, CredentialId)>, StateStoreError> {
        let from = key(table::DESTROYED, &[&index.saturating_add(1).to_be_bytes()]);
        let mut found = Vec::new();
        for (key, _) in self.scan(&from, &[table::DESTROYED + 1], limit)? {
            found.push(indexed_handle(&key)?);
        }
        if found.len() == limit
            && let (Some((first, _)), Some((last, _))) = (found.first().copied(), found.last().copied())
            && first != last
        {
            found.retain(|(index, _)| *index != last);
        }
        Ok(found)
    }

    /// Whether the order with this [`warifu_protocol::OrderBody::digest`] was applied, which is known until it expires.
    /// The id would not do: an officer could reuse it to make another order look applied, or to block it.
    fn order_applied(&self, digest: Sha256) -> Result<bool, StateStoreError> {
        Ok(self.get(&key(table::ORDER, &[digest.as_ref()]))?.is_some_and(|expiry| !expiry.is_empty()))
    }

    /// A CRL on its way.
    fn crl_upload(&self, order: OrderId) -> Result<Option<CrlUpload>, StateStoreError> {
        read(self, &key(table::CRL_UPLOAD, &[order.as_ref()]))
    }
}

impl<S: StateStore + ?Sized> Registry for S {}

/// Returns the time at which a facility was ended, unless it has been enrolled again.
///
/// # Errors
/// When the store fails.
pub fn facility_ended_at<S: StateStore + ?Sized>(state: &S, id: &Name) -> Result<Option<UnixMillis>, StateStoreError> {
    read(state, &key(table::FACILITY_ENDED, &[id.as_str().as_bytes()]))
}

/// The sessions that are open for a credential, with the cards that opened them.
pub(super) fn open_sessions<S: StateStore + ?Sized>(
    state: &S,
    credential: CredentialId,
) -> Result<Vec<(SessionId, CertificateHash)>, StateStoreError> {
    let prefix = key(table::OPEN_SESSION, &[credential.as_ref()]);
    let mut found = Vec::new();
    for (key, value) in scan_prefix(state, &prefix, SESSIONS_OPEN_MAX)? {
        if let Some(id) = key.get(prefix.len()..).and_then(|id| <[u8; SessionId::LEN]>::try_from(id).ok()) {
            found.push((SessionId::new(id), decode(&value)?));
        }
    }
    Ok(found)
}

/// Counts the events of one kind among the next `limit` scheduled events.
fn count_due<S: StateStore + ?Sized>(
    state: &S,
    limit: usize,
    is_wanted: impl Fn(&Due) -> bool,
) -> Result<usize, StateStoreError> {
    let next = state.scan(&[table::DUE], &[table::DUE + 1], limit)?;
    Ok(next.iter().filter(|(key, _)| Due::read(key).as_ref().is_some_and(&is_wanted)).count())
}

/// Lists of a CA that the first release looks at: entries of its version are judged by these, and certificates under
/// others are refused.
const CRL_SERIES_MAX: usize = 256;

/// Repairs that are read at once: more than all nodes of a cluster may have open together.
const REPAIRS_MAX: usize = REPAIRS_OPEN_MAX * NodeId::MAX as usize;

pub(super) fn workplaces_key(credential: CredentialId) -> Vec<u8> {
    key(table::WORKPLACES, &[credential.as_ref()])
}

/// Keeps the last result, because nearly every entry and request reads this record, and its keys are slow to decode.
fn decode_cluster(bytes: Vec<u8>) -> Result<ClusterRecord, StateStoreError> {
    static LAST: RwLock<Option<(Vec<u8>, ClusterRecord)>> = RwLock::new(None);
    if let Some((known, record)) = &*LAST.read().unwrap_or_else(PoisonError::into_inner)
        && *known == bytes
    {
        return Ok(record.clone());
    }
    let record: ClusterRecord = decode(&bytes)?;
    *LAST.write().unwrap_or_else(PoisonError::into_inner) = Some((bytes, record.clone()));
    Ok(record)
}

/// Key of a helper's commitments.
#[must_use]
pub fn repair_message_key(id: CeremonyId, helper: NodeId) -> Vec<u8> {
    key(table::REPAIR_MESSAGE, &[id.as_ref(), &[helper.get()]])
}

/// Key of a ceremony's message.
#[must_use]
pub fn ceremony_message_key(id: CeremonyId, attempt: u32, message: CeremonyMessage, from: NodeId) -> Vec<u8> {
    let kind = match message {
        CeremonyMessage::Round1 => 1,
        CeremonyMessage::Round2Hashes => 2,
    };
    key(table::CEREMONY_MESSAGE, &[id.as_ref(), &attempt.to_be_bytes(), &[kind], &[from.get()]])
}

/// Reads one record.
///
/// # Errors
/// When the store fails or the record is damaged.
pub fn read<S: StateStore + ?Sized, T: DeserializeOwned>(store: &S, key: &[u8]) -> Result<Option<T>, StateStoreError> {
    store.get(key)?.map(|bytes| decode(&bytes)).transpose()
}

/// Returns up to `limit` pairs whose keys begin with `prefix`.
pub(super) fn scan_prefix<S: StateStore + ?Sized>(
    state: &S,
    prefix: &[u8],
    limit: usize,
) -> Result<Pairs, StateStoreError> {
    state.scan(prefix, &prefix_end(prefix), limit)
}

/// Reads up to `limit` records whose keys are `prefix` and an identifier.
pub(super) fn records_under<S: StateStore + ?Sized, I: From<[u8; N]>, T: DeserializeOwned, const N: usize>(
    state: &S,
    prefix: &[u8],
    limit: usize,
) -> Result<Vec<(I, T)>, StateStoreError> {
    scan_prefix(state, prefix, limit)?.iter().map(|(key, value)| Ok((id_in(key, prefix)?, decode(value)?))).collect()
}

/// Reads up to `limit` records of a table of credentials or keys, after the one with this identifier.
pub(super) fn page<S: StateStore + ?Sized, T: DeserializeOwned>(
    state: &S,
    table: u8,
    after: Option<CredentialId>,
    limit: usize,
) -> Result<Vec<(CredentialId, T)>, StateStoreError> {
    // A zero byte at its end gives the smallest key above that of `after`.
    let from = after.map_or_else(|| vec![table], |after| key(table, &[after.as_ref(), &[0]]));
    let found = state.scan(&from, &[table + 1], limit)?;
    found.iter().map(|(key, value)| Ok((id_in(key, &[table])?, decode(value)?))).collect()
}

/// Reads the records of up to `limit` identifiers that an index lists.
fn indexed<S: StateStore + ?Sized, I: From<[u8; 16]> + Copy, T>(
    state: &S,
    index: u8,
    limit: usize,
    record: impl Fn(I) -> Result<Option<T>, StateStoreError>,
) -> Result<Vec<(I, T)>, StateStoreError> {
    let mut found = Vec::new();
    for (key, _) in scan_prefix(state, &[index], limit)? {
        let id = id_in(&key, &[index])?;
        found.extend(record(id)?.map(|record| (id, record)));
    }
    Ok(found)
}

fn id_in<I: From<[u8; N]>, const N: usize>(key: &[u8], prefix: &[u8]) -> Result<I, StateStoreError> {
    let id = key.get(prefix.len()..).and_then(|id| <[u8; N]>::try_from(id).ok());
    id.map(I::from).ok_or_else(|| StateStoreError { reason: format!("a key under {prefix:02x?} is damaged") })
}

/// Returns the key of a numbered place in a queue, or in the inbox.
pub(super) fn placed(table: u8, place: u64) -> Vec<u8> {
    key(table, &[&place.to_be_bytes()])
}

/// Returns the place with which a key ends.
pub(super) fn place_in(key: &[u8]) -> Result<u64, StateStoreError> {
    let place = key.last_chunk().copied().map(u64::from_be_bytes);
    place.ok_or_else(|| StateStoreError { reason: "the key of a place is damaged".to_owned() })
}
