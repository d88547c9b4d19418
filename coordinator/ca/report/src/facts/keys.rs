//! The keys in the registry, counted one credential at a time.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use warifu_pki::Certificate;
use warifu_protocol::renewal::FormerKey;
use warifu_protocol::wire::{CredentialState, CredentialView};
use warifu_protocol::{Name, Origin, SpkiHash, UnixMillis};
use warifu_threshold::Suite;

use crate::plot::total;

/// The keys at the time of preparation. A key is *live* until it is destroyed.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Keys {
    pub groups: Vec<KeyGroup>,
    /// Dealt or imported keys whose order has fewer than two officers.
    pub without_dual_control: u64,
    /// Live keys beyond the first of a holder, or of a role and registration number.
    pub repeated_holders: u64,
    /// Live keys whose certificate is for the public key of another credential.
    pub repeated_keys: u64,
    /// Live keys whose certificate cannot be parsed.
    pub unreadable_certificates: u64,
    /// Keys that are neither revoked nor destroyed, and whose certificate has expired.
    pub expired: u64,
    /// Revoked keys that the policy will destroy.
    pub destruction_scheduled: u64,
    /// Revoked keys whose destruction is not scheduled, or is overdue.
    pub destruction_unscheduled: u64,
    /// Live keys whose shares were refreshed at least once.
    pub refreshed: u64,
    /// Bound cards.
    pub cards: u64,
    /// The longest validity of an installed certificate.
    pub longest_certificate_millis: u64,
    /// RSA keys that the registry shows as generated, and those of them whose proof of origin is valid. A report has
    /// them only as a finding, because the released format takes no further fact.
    #[serde(skip)]
    pub generated_rsa: u64,
    #[serde(skip)]
    pub proved_origins: u64,
}

/// The keys with one origin, suite and state.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct KeyGroup {
    pub origin: KeyOrigin,
    /// `None` while the key is being generated.
    pub suite: Option<String>,
    pub state: CredentialState,
    pub keys: u64,
}

/// An [`Origin`] without its order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum KeyOrigin {
    Generated,
    Dealt,
    Imported,
}

impl From<&Origin> for KeyOrigin {
    fn from(origin: &Origin) -> Self {
        match origin {
            Origin::Generated => Self::Generated,
            Origin::Dealt { .. } => Self::Dealt,
            Origin::Imported { .. } => Self::Imported,
        }
    }
}

impl Keys {
    /// Counts what matters about a key also after its end.
    fn add_history(&mut self, origin: &Origin, certificate: Option<&Certificate>) {
        if let Origin::Dealt { officers, .. } | Origin::Imported { officers, .. } = origin {
            self.without_dual_control += u64::from(officers.len() < 2);
        }
        if let Some(certificate) = certificate {
            let validity = certificate.not_after().distance(certificate.not_before());
            self.longest_certificate_millis = self.longest_certificate_millis.max(validity);
        }
    }

    fn count(&self, wanted: impl Fn(&KeyGroup) -> bool) -> u64 {
        total(self.groups.iter().filter(|group| wanted(group)).map(|group| &group.keys))
    }

    pub(crate) fn of_origin(&self, origin: KeyOrigin) -> u64 {
        self.count(|group| group.origin == origin)
    }

    pub(crate) fn live(&self) -> u64 {
        self.count(|group| group.state != CredentialState::Destroyed)
    }
}

/// Counts [`Keys`] without keeping the credentials.
#[derive(Debug, Default)]
pub struct KeyCensus {
    keys: Keys,
    groups: BTreeMap<(KeyOrigin, Option<String>, CredentialState), u64>,
    holders: BTreeSet<Name>,
    /// Each role with a registration number.
    licences: BTreeSet<(String, String)>,
    public_keys: BTreeSet<SpkiHash>,
    /// The licences of live keys that the report does not cover.
    other_licences: BTreeSet<(String, String)>,
}

impl KeyCensus {
    /// Counts one credential, unless the sites have not generated its key.
    /// `certificate` is the view's, if it can be read.
    pub fn add(&mut self, view: &CredentialView, certificate: Option<&Certificate>, now: UnixMillis) {
        if view.origin == Origin::Generated && view.public_key_package.is_none() {
            return;
        }
        let keys = &mut self.keys;
        let origin = KeyOrigin::from(&view.origin);
        let suite = view.public_key_package.as_ref().and_then(|package| Suite::of(package.as_slice()));
        *self.groups.entry((origin, suite.map(|suite| suite.to_string()), view.state)).or_default() += 1;

        keys.add_history(&view.origin, certificate);
        if view.state == CredentialState::Destroyed {
            return;
        }
        let mut is_repeated = !self.holders.insert(view.holder.clone());
        for licence in licences_of(view, certificate) {
            is_repeated |= !self.licences.insert(licence);
        }
        keys.repeated_holders += u64::from(is_repeated);

        keys.cards += view.authenticators.len() as u64;
        let is_revoked = view.state == CredentialState::Revoked;
        match certificate {
            Some(certificate) => {
                keys.repeated_keys += u64::from(!self.public_keys.insert(certificate.spki_hash()));
                keys.expired += u64::from(!is_revoked && certificate.not_after() < now);
            }
            None => keys.unreadable_certificates += u64::from(view.certificate.is_some()),
        }
        if is_revoked && view.destroy_at.is_some_and(|at| at >= now) {
            keys.destruction_scheduled += 1;
        } else if is_revoked {
            keys.destruction_unscheduled += 1;
        }
    }

    /// Notes the credential of another CA. It counts only if one of the counted holders has its licence too.
    pub fn add_other(&mut self, view: &CredentialView, certificate: Option<&Certificate>) {
        if view.state != CredentialState::Destroyed {
            self.other_licences.extend(licences_of(view, certificate));
        }
    }

    /// Counts a former key's approvals and certificate. It is in no group.
    pub fn add_former(&mut self, former: &FormerKey) {
        self.keys.add_history(&former.origin, Certificate::parse(former.certificate.as_slice()).ok().as_ref());
    }

    #[must_use]
    pub fn finish(self) -> Keys {
        let group = |((origin, suite, state), keys)| KeyGroup { origin, suite, state, keys };
        let repeated_holders =
            self.keys.repeated_holders + self.licences.intersection(&self.other_licences).count() as u64;
        Keys { groups: self.groups.into_iter().map(group).collect(), repeated_holders, ..self.keys }
    }
}

/// Returns each role of a certificate with the holder's registration number.
fn licences_of(view: &CredentialView, certificate: Option<&Certificate>) -> BTreeSet<(String, String)> {
    let number = view.subject.serial_number().trim_start_matches('0');
    let roles = certificate.and_then(|one| one.hc_roles().ok()).unwrap_or_default();
    roles.into_iter().map(|role| (role, number.to_owned())).collect()
}
