//! Strict clusters, in which no setting of any machine can weaken the threat model.
//!
//! A cluster is strict by its genesis or by a [`Conversion`], and stays so. Its log has at least version 5, every
//! replacement of a store needs the consent of t sites, and it begins with a narrower policy. Every new cluster is strict.
//! A legacy cluster is a stored one that has not been converted yet.

use serde::{Deserialize, Serialize};

use crate::{
    AnchorEntry, ApprovalRule, ClusterRecord, CommandClass, KeyRules, Name, NodeId, OfficerRole, OrderCommand, OrderId,
    Policy, Refusal, Sha256,
};

/// What a strict cluster has beside the stored [`ClusterRecord`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Strictness {
    /// The revision that the conversion led to; 0 for a strict genesis.
    pub since: u64,
    pub key_rules: KeyRules,
}

/// The order that makes a legacy cluster strict.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Conversion {
    /// The hash of the roster chain before this order.
    pub chain: Sha256,
    /// Every replacement in that chain that fewer than t sites consented to. Each node compares this list with its own.
    pub unconsented: Vec<UnconsentedReplacement>,
    /// The CAs of applicants' signature certificates, which join the pinned CAs.
    pub applicant_cas: Vec<AnchorEntry>,
    /// The operators who become administrators, such as the unattended key that loads CRLs.
    pub administrators: Vec<Name>,
}

/// A replacement of a store that fewer than t sites consented to.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct UnconsentedReplacement {
    /// The order's place in the roster chain, from 1.
    pub revision: u64,
    pub order: OrderId,
    pub node: NodeId,
    /// The address that the order gave the node.
    pub address: String,
    /// The number of sites that did consent.
    pub consents: u8,
}

/// A revocation is permanent, so it takes a second person. A suspension stops signing as fast, and takes one.
pub const STRICT_REVOCATION: ApprovalRule = ApprovalRule { role: OfficerRole::Operator, count: 2 };

impl Policy {
    /// Returns the policy as a cluster reads it. In a strict one, an omitted approval row means the strict default.
    #[must_use]
    pub fn effective(&self, is_strict: bool) -> Self {
        let mut policy = self.clone();
        if is_strict {
            policy.approvals.entry(CommandClass::Revoke).or_insert(STRICT_REVOCATION);
        }
        policy
    }

    /// Returns the classes other than CRLs that the policy lets administrators approve.
    pub fn administrators_classes(&self) -> impl Iterator<Item = CommandClass> {
        let rows = self.approvals.iter().filter(|(_, rule)| rule.role == OfficerRole::Administrator);
        rows.map(|(class, _)| *class).filter(|class| *class != CommandClass::UpdateCrl)
    }
}

/// A legacy cluster was asked for what only a strict one does.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("a legacy cluster takes no new key and no application until its officers run `warifu roster make-strict`")]
pub struct Unconverted;

impl From<Unconverted> for Refusal {
    fn from(unconverted: Unconverted) -> Self {
        Self::KeyRefused { reason: unconverted.to_string() }
    }
}

impl OrderCommand {
    /// Returns true if the order makes or imports a key.
    #[must_use]
    pub const fn brings_key(&self) -> bool {
        matches!(
            self,
            Self::Enrol { .. }
                | Self::Import { .. }
                | Self::DealKeys { .. }
                | Self::NewRsaKeys { .. }
                | Self::DealNewKeys { .. }
                | Self::GenerateRsaKeys { .. }
                | Self::GenerateNextKeys { .. }
        )
    }
}

impl ClusterRecord {
    #[must_use]
    pub const fn is_strict(&self) -> bool {
        self.strict.is_some()
    }

    /// Returns true if an order made the cluster strict, so that its genesis does not say so.
    #[must_use]
    pub const fn is_converted(&self) -> bool {
        matches!(self.strict, Some(Strictness { since: 1.., .. }))
    }

    #[must_use]
    pub fn key_rules(&self) -> KeyRules {
        self.strict.map_or(KeyRules::ALLOW_ALL, |strict| strict.key_rules)
    }

    /// Returns the pinned CAs of cards and of holders' certificates. Only these need CRLs at the nodes.
    pub fn node_anchors(&self) -> impl Iterator<Item = &AnchorEntry> {
        self.anchors.iter().filter(|anchor| !anchor.kind.is_for_applicants())
    }

    /// Returns the policy that would hold if this cluster adopted `policy`.
    #[must_use]
    pub fn effective_policy(&self, policy: &Policy) -> Policy {
        policy.effective(self.is_strict())
    }

    /// Returns the role for which an officer's approval counts. In a strict cluster, administrators load CRLs in the
    /// place of operators.
    #[must_use]
    pub fn counted_role(&self, role: OfficerRole, class: CommandClass) -> OfficerRole {
        let stands_in = self.is_strict()
            && (role, class) == (OfficerRole::Administrator, CommandClass::UpdateCrl)
            && self.policy.approvals_for(class).role == OfficerRole::Operator;
        if stands_in { OfficerRole::Operator } else { role }
    }

    /// Returns true if this role can do nothing but load CRLs.
    #[must_use]
    pub fn only_loads_crls(&self, role: OfficerRole) -> bool {
        self.is_strict() && role == OfficerRole::Administrator && self.policy.administrators_classes().next().is_none()
    }

    /// Refuses an order that would bring a key into a legacy cluster.
    ///
    /// Stored logs have such orders, so this is checked before an order is logged and never when it is applied.
    pub fn check_converted_for(&self, command: &OrderCommand) -> Result<(), Unconverted> {
        if command.brings_key() { self.check_converted() } else { Ok(()) }
    }

    /// Refuses new keys and applications in a legacy cluster, where two officers may have collected every store.
    pub const fn check_converted(&self) -> Result<(), Unconverted> {
        if self.is_strict() { Ok(()) } else { Err(Unconverted) }
    }

    /// Refuses an order that the rules on keys forbid.
    pub fn check_key_rules(&self, command: &OrderCommand) -> Result<(), Refusal> {
        self.key_rules().forbidding(command).map_or(Ok(()), |rule| Err(Refusal::KeyRuleForbids { rule }))
    }

    /// Returns the cluster after its conversion. The caller compares the conversion with the roster chain.
    pub(crate) fn converted(&self, conversion: &Conversion) -> Result<Self, Refusal> {
        let refused = |reason: String| Refusal::RosterRefused { reason };
        if self.is_strict() {
            return Err(refused("the cluster is strict already".to_owned()));
        }
        if conversion.applicant_cas.iter().any(|anchor| !anchor.kind.is_for_applicants()) {
            let reason = "a conversion adds only the CAs of applicants".to_owned();
            return Err(Refusal::AnchorsRefused { reason });
        }
        let mut converted = self.clone();
        converted.strict = Some(Strictness { since: self.revision() + 1, key_rules: KeyRules::default() });
        converted.anchors.extend_from_slice(&conversion.applicant_cas);
        for id in &conversion.administrators {
            let mut operators = converted.officers.iter_mut().filter(|one| one.role == OfficerRole::Operator);
            let operator = operators.find(|one| one.id == *id).ok_or_else(|| {
                refused(format!("{id} cannot become an administrator: name only operators, each once"))
            })?;
            operator.role = OfficerRole::Administrator;
        }

        // An unattended key must not inherit what the old policy gave to administrators.
        let rows = &mut converted.policy.approvals;
        for class in self.policy.administrators_classes() {
            rows.entry(class).and_modify(|rule| rule.role = class.default_approvals().role);
        }
        let revocation = rows.entry(CommandClass::Revoke).or_insert(STRICT_REVOCATION);
        revocation.count = revocation.count.max(STRICT_REVOCATION.count);

        // All three parts change, so no order that was kept back can undo one of them.
        converted.roster_version.0 += 1;
        converted.policy_version.0 += 1;
        converted.anchors_version.0 += 1;
        converted.check().map_err(|error| refused(error.to_string()))?;
        Ok(converted)
    }
}
