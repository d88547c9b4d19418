//! Changes of keys and cards, which the format `warifu-report-v3` adds.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use warifu_pki::Certificate;
use warifu_protocol::credential_history::{CertificateRow, CredentialHistory};
use warifu_protocol::key_directory::runs_past_2030;
use warifu_protocol::renewal::{CredentialKeys, FormerKey, KeyHandle, NextKey};
use warifu_protocol::wire::{CredentialState, CredentialView};
use warifu_protocol::{Blob, Name, NodeId, Sha256, UnixMillis};
use warifu_threshold::Suite;

use super::endings::{ERASURE_MILLIS_MAX, Erasure};
use super::keys::KeyOrigin;
use super::whole::Holder;
use crate::time::{DAY, Period};

/// The time that the CA has from the end of a key until a CRL lists its certificate.
pub const REVOCATION_MILLIS_MAX: u64 = 7 * DAY;

/// All but the handovers and the withdrawn marks are from the registry, and are empty if that could not be read.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Renewals {
    /// Generated keys that wait for their certificates.
    pub next_keys: u64,
    /// The former keys of all time, by origin.
    pub former_keys: BTreeMap<KeyOrigin, u64>,
    /// RSA-2048 keys in use whose certificates run past 2030.
    pub past_2030: u64,
    /// The switches whose former keys had shares in the period.
    pub switches: Vec<Switch>,
    pub owed_revocations: Vec<OwedRevocation>,
    pub handovers: Vec<HandoverEvent>,
    /// Only the findings keep these, because the format has no field for them.
    #[serde(skip)]
    pub withdrawn_marks: Vec<WithdrawnMark>,
}

/// An order of the period that called the mark of a leaked key mistaken.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WithdrawnMark {
    pub at: UnixMillis,
    pub holder: Option<Name>,
    pub officers: Vec<Name>,
}

/// A switch to a next key, described by the key that it retired. A cancelled next key is described in the same way.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Switch {
    pub holder: Holder,
    pub at: UnixMillis,
    pub handle: KeyHandle,
    /// The identifier of the public key.
    pub key: Sha256,
    pub suite: String,
    pub origin: KeyOrigin,
    pub is_routine: bool,
    /// The time at which the log ended the key; `None` while it waits for a backup point.
    pub destroyed_at: Option<UnixMillis>,
    /// The first destruction receipt of each node.
    pub erasures: Vec<Erasure>,
    /// The nodes that owe one: those that were in the roster then and still are.
    pub erasures_owed: BTreeSet<NodeId>,
}

/// A certificate that is still valid, although its credential has ended, or its former key may exist elsewhere.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OwedRevocation {
    pub holder: Holder,
    pub issuer: String,
    /// In hexadecimal.
    pub serial: String,
    pub not_after: UnixMillis,
    /// The CA's deadline; `None` if no log that was read has the end of the key.
    pub due: Option<UnixMillis>,
}

/// A step of a handover in the period.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HandoverEvent {
    pub at: UnixMillis,
    pub holder: Holder,
    pub step: HandoverStep,
    /// The officers who approved the renewed card.
    pub officers: Vec<Name>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HandoverStep {
    Made,
    Ended,
    Used,
}

impl HandoverStep {
    pub const ALL: [Self; 3] = [Self::Made, Self::Ended, Self::Used];

    /// Returns the kind of its audit entries.
    #[must_use]
    pub const fn kind(self) -> &'static str {
        match self {
            Self::Made => "handover-made",
            Self::Ended => "handover-ended",
            Self::Used => "authenticator-handed-over",
        }
    }
}

impl Renewals {
    /// Adds one credential, without receipts. Its owed revocations are for sites that do not list them: the caller must
    /// take out those that a CRL has, and date the others from the logs.
    /// `certificate` is the view's, if it can be read.
    pub fn add(
        &mut self,
        view: &CredentialView,
        certificate: Option<&Certificate>,
        keys: &CredentialKeys,
        period: Period,
        now: UnixMillis,
    ) {
        let name = Some(view.subject.common_name().to_owned());
        let holder = Holder { credential: Some(view.credential), id: Some(view.holder.clone()), name };
        let parsed = |der: &Blob| Certificate::parse(der.as_slice()).ok();
        let mut owed = Vec::new();
        self.next_keys += u64::from(keys.next.is_some_and(|next| next.generated.is_some()));
        for former in &keys.former {
            *self.former_keys.entry(KeyOrigin::from(&former.origin)).or_default() += 1;
            if former.switched_at < period.to && former.destroyed_at.is_none_or(|at| at >= period.from) {
                self.switches.push(Switch::of(holder.clone(), former));
            }
            if former.is_revocation_owed(now) {
                owed.extend(parsed(&former.certificate).map(|certificate| (certificate, Some(former.switched_at))));
            }
        }
        if let Some(certificate) = certificate {
            if view.state < CredentialState::Revoked {
                let is_late = |suite: Suite| runs_past_2030(&suite.to_string(), certificate.not_after());
                self.past_2030 += u64::from(certificate.key().suite().is_some_and(is_late));
            } else if now <= certificate.not_after() {
                owed.push((certificate.clone(), None));
            }
        }
        self.owed_revocations.extend(owed.iter().map(|(certificate, ended_at)| OwedRevocation {
            holder: holder.clone(),
            issuer: certificate.issuer().to_string(),
            serial: certificate.serial().as_bytes().iter().map(|byte| format!("{byte:02x}")).collect(),
            not_after: certificate.not_after(),
            due: ended_at.map(|at| at.plus(REVOCATION_MILLIS_MAX)),
        }));
    }

    /// Returns every holder that it names.
    pub fn holders_mut(&mut self) -> impl Iterator<Item = &mut Holder> {
        let switched = self.switches.iter_mut().map(|one| &mut one.holder);
        let owed = self.owed_revocations.iter_mut().map(|one| &mut one.holder);
        switched.chain(owed).chain(self.handovers.iter_mut().map(|one| &mut one.holder))
    }

    /// Returns the number of next and former keys of one origin.
    pub(crate) fn of_origin(&self, origin: KeyOrigin) -> u64 {
        let next = if origin == KeyOrigin::Generated { self.next_keys } else { 0 };
        self.former_keys.get(&origin).copied().unwrap_or_default() + next
    }
}

impl OwedRevocation {
    /// Lists those of one credential.
    #[must_use]
    pub fn all_of(history: &CredentialHistory, now: UnixMillis) -> Vec<Self> {
        let row = &history.keys.holder;
        let name = Some(row.subject.common_name().to_owned());
        let holder = Holder { credential: Some(row.credential), id: Some(row.holder.clone()), name };
        let owed = |certificate: &CertificateRow| Self {
            holder: holder.clone(),
            issuer: certificate.issuer.clone(),
            serial: certificate.serial.clone(),
            not_after: certificate.not_after,
            due: certificate.revocation_due_since.map(|at| at.plus(REVOCATION_MILLIS_MAX)),
        };
        history.owed_revocations(now).map(owed).collect()
    }
}

impl Switch {
    fn of(holder: Holder, former: &FormerKey) -> Self {
        Self {
            holder,
            at: former.switched_at,
            handle: former.handle,
            key: former.key,
            suite: former.bits.map_or_else(|| "ed25519".to_owned(), |bits| format!("rsa-{bits}")),
            origin: KeyOrigin::from(&former.origin),
            is_routine: former.is_routine,
            destroyed_at: former.destroyed_at,
            erasures: Vec::new(),
            erasures_owed: BTreeSet::new(),
        }
    }

    /// Describes a next key that was cancelled at this time, unless it was never generated.
    #[must_use]
    pub fn of_cancelled(holder: Holder, next: &NextKey, at: UnixMillis) -> Option<Self> {
        Some(Self {
            holder,
            at,
            handle: next.handle,
            key: next.generated?.key,
            suite: format!("rsa-{}", next.bits),
            origin: KeyOrigin::Generated,
            is_routine: true,
            destroyed_at: Some(at),
            erasures: Vec::new(),
            erasures_owed: BTreeSet::new(),
        })
    }

    /// Returns the deadline of the former key's destruction receipts.
    pub(crate) fn due(&self) -> UnixMillis {
        self.destroyed_at.unwrap_or(self.at).plus(ERASURE_MILLIS_MAX)
    }

    /// Returns true if every node that owes a destruction receipt has given one.
    #[must_use]
    pub fn is_attested(&self) -> bool {
        let has_attested = |node: &NodeId| self.erasures.iter().any(|erasure| erasure.node == *node);
        !self.erasures.is_empty() && self.erasures_owed.iter().all(has_attested)
    }
}
