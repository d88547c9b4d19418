//! The document that founds a cluster. Its hash is the cluster id; all initial officers sign it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::canonical::{TAG_GENESIS, json_message, sha256};
use crate::roster::has_assessor;
use crate::{
    AnchorEntry, Blob, ClusterId, CoordinatorEntry, KeyRules, Name, NodeEntry, NodeId, OfficerEntry, Policy,
    PolicyError, PublicKey, RosterNames, RosterNamesError, Threshold, UnixMillis,
};

/// The format of every new genesis: a [strict cluster](crate::strict) whose log begins at version 6.
pub const FORMAT: u32 = 3;
/// The format of a stored strict genesis, whose log begins at version 5.
pub const FORMAT_STRICT: u32 = 2;
/// The format of a legacy cluster's genesis, whose log begins at version 1.
pub const FORMAT_LEGACY: u32 = 1;

/// Everything that the founders agree on.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GenesisBody {
    /// [`FORMAT`], or an earlier one in a stored genesis.
    pub format: u32,
    /// Name for people.
    pub name: Name,
    /// When it was written; log entries are never older.
    pub created: UnixMillis,
    /// t: sites that must take part in a signature.
    pub threshold: Threshold,
    /// f: sites that may lie at once without an acknowledgement being worth less.
    pub liars: u8,
    /// Must be set for a threshold that is not a majority of the nodes.
    #[serde(default)]
    pub minority_threshold: bool,
    /// What the cluster chooses.
    #[serde(default)]
    pub policy: Policy,
    /// The n sites.
    pub nodes: Vec<NodeEntry>,
    pub coordinators: Vec<CoordinatorEntry>,
    /// The initial officers.
    pub officers: Vec<OfficerEntry>,
    /// Pinned CAs.
    pub anchors: Vec<AnchorEntry>,
    /// The rules on keys, which exactly a strict genesis has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_rules: Option<KeyRules>,
    /// The pinned CAs that do not sign their own CRLs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub status_sources: Vec<crate::card_status::StatusSource>,
    /// The names of officers and sites.
    #[serde(default, skip_serializing_if = "RosterNames::is_empty")]
    pub names: RosterNames,
}

/// One officer's signature over the body.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GenesisSignature {
    /// Who signed.
    pub officer: Name,
    /// Signature over the tagged canonical JSON of the body.
    pub signature: Blob,
}

/// `genesis.toml` as it is read: not yet checked.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GenesisDocument {
    /// The agreement.
    pub genesis: GenesisBody,
    /// The signatures; one of every officer.
    #[serde(default)]
    pub signatures: Vec<GenesisSignature>,
}

/// A checked genesis: bounds hold, identities are distinct, every officer has signed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Genesis {
    body: GenesisBody,
    cluster: ClusterId,
    document: GenesisDocument,
}

/// Largest `genesis.toml` that is read.
pub const GENESIS_BYTES_MAX: usize = 1024 * 1024;

/// Why a genesis is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GenesisError {
    /// Not TOML of the expected form.
    #[error("the genesis cannot be read: {reason}")]
    Malformed {
        /// What the parser says.
        reason: String,
    },
    /// Larger than [`GENESIS_BYTES_MAX`].
    #[error("the genesis has {size} bytes, more than {GENESIS_BYTES_MAX}")]
    TooLarge {
        /// Bytes found.
        size: usize,
    },
    /// Another format number.
    #[error("genesis format {format} is not supported: this version reads formats 1 to {FORMAT}; upgrade this program")]
    UnknownFormat {
        /// Number found.
        format: u32,
    },
    #[error("a genesis has `key_rules` unless its format is 1; draft the genesis again")]
    PartlyStrict,
    #[error(
        "only a genesis of format {FORMAT} can have `key_rules.rsa_bits` or `key_rules.approvers`; draft the genesis again"
    )]
    RulesInOldFormat,
    #[error("only a genesis of format {FORMAT} can have `status_sources`; draft the genesis again")]
    SourcesInOldFormat,
    #[error("only a genesis of format {FORMAT} can have `names` or an assessor; draft the genesis again")]
    NamesInOldFormat,
    #[error(transparent)]
    Names(#[from] RosterNamesError),
    #[error("only a strict cluster can pin the CAs of applicants; leave them out, or make the cluster strict")]
    ApplicantCaInLegacy,
    /// n or t out of range.
    #[error("a cluster needs 2 <= t <= n-1 and n <= 15, not t = {threshold}, n = {nodes}")]
    Threshold { threshold: u8, nodes: usize },
    /// t is not a majority and the flag for it is missing.
    #[error(
        "t = {threshold} is not a majority of {nodes} nodes, so two disjoint groups could sign; to allow that, set `minority_threshold` in the genesis, or first submit the order `warifu roster minority-threshold allow`"
    )]
    MinorityThreshold { threshold: u8, nodes: usize },
    /// f out of range.
    #[error("f = {liars} must be below t = {threshold}")]
    Liars { liars: u8, threshold: u8 },
    /// Two members share an identifier or a key.
    #[error("`{what}` appears twice")]
    Duplicate {
        /// The identifier or key.
        what: String,
    },
    /// A node's or coordinator's identity key is not Ed25519.
    #[error("the identity key of {who} must be Ed25519")]
    IdentityKey { who: String },
    /// No coordinator or no anchor of a needed kind.
    #[error("no {what} is named")]
    Missing {
        /// The missing item.
        what: &'static str,
    },
    /// The policy is out of bounds.
    #[error(transparent)]
    Policy(#[from] PolicyError),
    /// An officer has not signed.
    #[error("officer {officer} has not signed the genesis; every initial officer must sign it")]
    Unsigned {
        /// Who is missing.
        officer: Name,
    },
    /// A signature does not verify, or is of nobody named.
    #[error("the signature of {officer} on the genesis does not verify")]
    BadSignature {
        /// Whose signature.
        officer: Name,
    },
}

impl GenesisBody {
    /// The bytes that officers sign.
    #[must_use]
    pub fn message(&self) -> Vec<u8> {
        json_message(TAG_GENESIS, self)
    }

    /// The cluster id that follows from this body.
    #[must_use]
    pub fn cluster(&self) -> ClusterId {
        ClusterId::new(sha256(&self.message()))
    }

    /// Makes this the genesis of a strict cluster.
    pub fn make_strict(&mut self, key_rules: KeyRules) {
        self.format = FORMAT;
        self.key_rules = Some(key_rules);
        self.policy = self.effective_policy();
    }

    #[must_use]
    pub const fn is_strict(&self) -> bool {
        self.key_rules.is_some()
    }

    /// Returns the policy with which the cluster begins.
    #[must_use]
    pub fn effective_policy(&self) -> Policy {
        self.policy.effective(self.is_strict())
    }

    /// Checks everything but the signatures.
    ///
    /// # Errors
    /// Names the first rule that is broken.
    pub fn check(&self) -> Result<(), GenesisError> {
        if !(FORMAT_LEGACY..=FORMAT).contains(&self.format) {
            return Err(GenesisError::UnknownFormat { format: self.format });
        }
        if self.is_strict() == (self.format == FORMAT_LEGACY) {
            return Err(GenesisError::PartlyStrict);
        }
        if self.format < FORMAT && self.key_rules.is_some_and(|rules| rules.since() > 5) {
            return Err(GenesisError::RulesInOldFormat);
        }
        if self.format < FORMAT && !self.status_sources.is_empty() {
            return Err(GenesisError::SourcesInOldFormat);
        }
        if self.format < FORMAT && (!self.names.is_empty() || has_assessor(&self.officers)) {
            return Err(GenesisError::NamesInOldFormat);
        }
        self.names.check(&self.nodes, &self.officers)?;
        Agreement {
            is_strict: self.is_strict(),
            threshold: self.threshold,
            liars: self.liars,
            minority_threshold: self.minority_threshold,
            policy: &self.effective_policy(),
            nodes: &self.nodes,
            coordinators: &self.coordinators,
            officers: &self.officers,
            anchors: &self.anchors,
        }
        .check()
    }
}

/// The rules that the genesis and every later change of it must satisfy.
pub(crate) struct Agreement<'a> {
    pub(crate) is_strict: bool,
    pub(crate) threshold: Threshold,
    pub(crate) liars: u8,
    pub(crate) minority_threshold: bool,
    pub(crate) policy: &'a Policy,
    pub(crate) nodes: &'a [NodeEntry],
    pub(crate) coordinators: &'a [CoordinatorEntry],
    pub(crate) officers: &'a [OfficerEntry],
    pub(crate) anchors: &'a [AnchorEntry],
}

impl Agreement<'_> {
    pub(crate) fn check(&self) -> Result<(), GenesisError> {
        let nodes = self.nodes.len();
        let threshold = self.threshold.0;
        // With t = 1 one node would have the whole key, and with t = n one lost disk would lose it.
        if threshold < 2 || usize::from(threshold) + 1 > nodes || nodes > usize::from(NodeId::MAX) {
            return Err(GenesisError::Threshold { threshold, nodes });
        }
        if usize::from(threshold) * 2 <= nodes && !self.minority_threshold {
            return Err(GenesisError::MinorityThreshold { threshold, nodes });
        }
        if self.liars >= threshold {
            return Err(GenesisError::Liars { liars: self.liars, threshold });
        }
        if self.coordinators.is_empty() {
            return Err(GenesisError::Missing { what: "coordinator" });
        }
        for (kind, what) in [
            (crate::AnchorKind::HpkiSigning, "HPKI signing CA"),
            (crate::AnchorKind::JpkiUserAuthentication, "JPKI user-authentication CA"),
        ] {
            if !self.anchors.iter().any(|anchor| anchor.kind == kind) {
                return Err(GenesisError::Missing { what });
            }
        }
        if self.anchors.iter().any(|anchor| anchor.policies.is_empty()) {
            return Err(GenesisError::Missing { what: "accepted policy of an anchor" });
        }
        if !self.is_strict && self.anchors.iter().any(|anchor| anchor.kind.is_for_applicants()) {
            return Err(GenesisError::ApplicantCaInLegacy);
        }
        self.check_distinct()?;
        self.policy.check(self.officers)?;
        Ok(())
    }

    fn check_distinct(&self) -> Result<(), GenesisError> {
        // Thresholds count names, so one key under two names would count twice. All roles share the set.
        let mut seen = BTreeSet::new();
        let mut insert =
            |what: String| if seen.insert(what.clone()) { Ok(()) } else { Err(GenesisError::Duplicate { what }) };
        for node in self.nodes {
            insert(format!("node {}", node.id))?;
            insert(format!("spki {}", node.tls_spki))?;
            insert(format!("key {}", node.identity))?;
            require_ed25519(node.identity, || format!("node {}", node.id))?;
        }
        for coordinator in self.coordinators {
            insert(format!("coordinator {}", coordinator.id))?;
            insert(format!("spki {}", coordinator.tls_spki))?;
            insert(format!("key {}", coordinator.identity))?;
            require_ed25519(coordinator.identity, || format!("coordinator {}", coordinator.id))?;
        }
        for officer in self.officers {
            insert(format!("officer {}", officer.id))?;
            insert(format!("key {}", officer.key))?;
        }
        Ok(())
    }
}

fn require_ed25519(key: PublicKey, who: impl FnOnce() -> String) -> Result<(), GenesisError> {
    if matches!(key, PublicKey::Ed25519(_)) { Ok(()) } else { Err(GenesisError::IdentityKey { who: who() }) }
}

impl GenesisDocument {
    /// Reads TOML; nothing is checked but its form and size.
    ///
    /// # Errors
    /// When it is too large or malformed.
    pub fn from_toml(text: &str) -> Result<Self, GenesisError> {
        if text.len() > GENESIS_BYTES_MAX {
            return Err(GenesisError::TooLarge { size: text.len() });
        }
        toml::from_str(text).map_err(|error| GenesisError::Malformed { reason: error.to_string() })
    }

    /// Writes TOML.
    ///
    /// # Panics
    /// Never: the types have no value that TOML lacks.
    #[must_use]
    pub fn to_toml(&self) -> String {
        toml::to_string_pretty(self).expect("a genesis has only values that TOML can hold")
    }
}

impl Genesis {
    /// Checks a document whole.
    ///
    /// # Errors
    /// Names the first rule that is broken, or the officer whose signature is missing or bad.
    pub fn new(document: GenesisDocument) -> Result<Self, GenesisError> {
        document.genesis.check()?;
        let message = document.genesis.message();
        let mut signed = BTreeSet::new();
        for signature in &document.signatures {
            let bad = || GenesisError::BadSignature { officer: signature.officer.clone() };
            let officer =
                document.genesis.officers.iter().find(|officer| officer.id == signature.officer).ok_or_else(bad)?;
            officer.key.verify(&message, signature.signature.as_slice()).map_err(|_| bad())?;
            signed.insert(&officer.id);
        }
        if let Some(officer) = document.genesis.officers.iter().find(|officer| !signed.contains(&officer.id)) {
            return Err(GenesisError::Unsigned { officer: officer.id.clone() });
        }
        Ok(Self { cluster: document.genesis.cluster(), body: document.genesis.clone(), document })
    }

    /// Reads and checks `genesis.toml`.
    ///
    /// # Errors
    /// As [`GenesisDocument::from_toml`] and [`Genesis::new`].
    pub fn from_toml(text: &str) -> Result<Self, GenesisError> {
        Self::new(GenesisDocument::from_toml(text)?)
    }

    /// The agreement.
    #[must_use]
    pub const fn body(&self) -> &GenesisBody {
        &self.body
    }

    /// The cluster id.
    #[must_use]
    pub const fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// The signed document.
    #[must_use]
    pub const fn document(&self) -> &GenesisDocument {
        &self.document
    }

    /// A node's entry.
    #[must_use]
    pub fn node(&self, id: NodeId) -> Option<&NodeEntry> {
        self.body.nodes.iter().find(|node| node.id == id)
    }
}
