//! What a verified answer says, and which of two answers counts.

use serde::{Deserialize, Serialize};
use warifu_protocol::{Policy, SpkiHash, UnixMillis};

/// A certificate's status, the gravest last.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum CertificateStatus {
    Good,
    /// It is on hold, and the CA may release it.
    Held,
    /// It is revoked because another certificate took its place.
    Superseded,
    /// It is revoked for any other reason, or for none that is given.
    Revoked,
}

impl CertificateStatus {
    /// Returns true for a revocation that no later answer undoes.
    #[must_use]
    pub const fn is_final(self) -> bool {
        matches!(self, Self::Superseded | Self::Revoked)
    }
}

/// The content of a verified answer, without the serial number. The registry stores it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OcspAnswer {
    pub status: CertificateStatus,
    /// The time at which the responder knew this status to be correct.
    pub this_update: UnixMillis,
    pub next_update: Option<UnixMillis>,
    /// The time at which the responder signed.
    pub produced_at: UnixMillis,
    /// The key of the responder, if the answer counts because that is pinned.
    pub pinned_responder: Option<SpkiHash>,
}

impl OcspAnswer {
    /// Returns the time until which a login or a binding may rely on it. The rule is that of a CRL.
    #[must_use]
    pub fn fresh_until(&self, policy: &Policy) -> UnixMillis {
        policy.crl_fresh_until(self.this_update, self.next_update.unwrap_or(UnixMillis(u64::MAX)))
    }

    /// Returns the time until which an open session may rely on it.
    #[must_use]
    pub const fn sessions_until(&self, policy: &Policy) -> UnixMillis {
        self.this_update.plus(policy.crl_age_millis_max)
    }

    /// Returns true if this answer takes the place of one that is known. Anybody can replay an old answer, so the order
    /// of their arrival must not matter.
    #[must_use]
    pub fn replaces(&self, known: &Self) -> bool {
        let rank = |one: &Self| {
            let revocation = one.status.is_final().then_some(one.status);
            (revocation, one.this_update, one.status, one.produced_at)
        };
        rank(self) > rank(known)
    }
}
