//! Warnings for a role that has no more officers than an order needs approvals.
//!
//! Officers are replaced by an order of the class [`CommandClass::Roster`]. If the role that approves it has no reserve,
//! one lost key freezes the roster and the policy for good.

use std::collections::BTreeMap;
use std::fmt;

use warifu_protocol::{ClusterRecord, CommandClass, OfficerEntry, OfficerRole, OrderCommand, Policy};

/// A role that cannot lose a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Shortage {
    pub role: OfficerRole,
    pub present: usize,
    /// The most approvals that an order needs from this role.
    pub needed: usize,
    /// True if the officer who loses a key could not be replaced.
    pub is_final: bool,
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { role, present, needed, is_final } = *self;
        let consequence = if is_final {
            "no officer, node or policy can ever be changed again"
        } else {
            "such orders wait until that officer is replaced"
        };
        write!(
            f,
            "the role {role} has no reserve: {present} officers have it, and some orders need {needed}. If one key is \
             lost, {consequence}. Add another {role}; see runbooks/officer-key.md"
        )
    }
}

/// One sentence for each of the [`shortages`].
#[must_use]
pub fn warnings(policy: &Policy, officers: &[OfficerEntry]) -> Vec<String> {
    shortages(policy, officers).iter().map(ToString::to_string).collect()
}

#[must_use]
pub fn shortages(policy: &Policy, officers: &[OfficerEntry]) -> Vec<Shortage> {
    let mut most_needed = BTreeMap::<OfficerRole, usize>::new();
    for rule in CommandClass::ALL.into_iter().flat_map(|class| policy.rules_for(class)) {
        let needed = most_needed.entry(rule.role).or_default();
        *needed = usize::from(rule.count).max(*needed);
    }
    let roster_rules = policy.rules_for(CommandClass::Roster);
    let shortage = |(role, needed): (OfficerRole, usize)| {
        let present = officers.iter().filter(|officer| officer.role == role).count();
        let is_final = roster_rules.iter().any(|rule| rule.role == role && present <= usize::from(rule.count));
        (present <= needed).then_some(Shortage { role, present, needed, is_final })
    };
    most_needed.into_iter().filter_map(shortage).collect()
}

/// The [`shortages`] of the cluster as an order would leave it; none for an order that names neither officers nor a
/// policy.
#[must_use]
pub fn shortages_after(cluster: &ClusterRecord, command: &OrderCommand) -> Vec<Shortage> {
    if let OrderCommand::UpdateRoster { officers, .. } = command {
        shortages(&cluster.policy, officers)
    } else if let OrderCommand::UpdatePolicy { policy } = command {
        shortages(&cluster.effective_policy(policy), &cluster.officers)
    } else if let Some(conversion) = command.conversion() {
        let mut officers = cluster.officers.clone();
        officers.retain(|officer| !conversion.administrators.contains(&officer.id));
        let mut found = shortages(&cluster.policy.effective(true), &officers);
        // The conversion takes the administrators' classes away.
        found.retain(|shortage| shortage.role != OfficerRole::Administrator);
        found
    } else {
        Vec::new()
    }
}

/// Describes the [`shortages_after`] an order, and the loss of the spare coordinator.
#[must_use]
pub fn warnings_after(cluster: &ClusterRecord, command: &OrderCommand) -> Vec<String> {
    let officers = shortages_after(cluster, command).into_iter().map(|shortage| format!("after this order {shortage}"));
    officers.chain(crate::coordinator_reserve::warning_after(cluster, command)).collect()
}
