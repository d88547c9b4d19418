//! Warnings for a role that has no more officers than an order needs approvals.
//!
//! Officers are replaced by an order of the class [`CommandClass::Roster`]. If the role that approves it has no reserve,
//! one lost key freezes the roster and the policy for good.

use std::collections::BTreeMap;

use warifu_protocol::{ClusterRecord, CommandClass, OfficerEntry, OfficerRole, OrderCommand, Policy};

/// One sentence for each role that cannot lose a key.
#[must_use]
pub fn warnings(policy: &Policy, officers: &[OfficerEntry]) -> Vec<String> {
    let mut most_needed = BTreeMap::<OfficerRole, usize>::new();
    for rule in CommandClass::ALL.into_iter().flat_map(|class| policy.rules_for(class)) {
        let needed = most_needed.entry(rule.role).or_default();
        *needed = usize::from(rule.count).max(*needed);
    }
    let roster_rules = policy.rules_for(CommandClass::Roster);
    let warning = |(role, needed): (OfficerRole, usize)| {
        let present = officers.iter().filter(|officer| officer.role == role).count();
        let is_final = roster_rules.iter().any(|rule| rule.role == role && present <= usize::from(rule.count));
        let consequence = if is_final {
            "no officer, node or policy can ever be changed again"
        } else {
            "such orders wait until that officer is replaced"
        };
        (present <= needed).then(|| {
            format!(
                "the role {role} has no reserve: {present} officers have it, and some orders need {needed}. If one key \
                 is lost, {consequence}. Add another {role}; see runbooks/officer-key.md"
            )
        })
    };
    most_needed.into_iter().filter_map(warning).collect()
}

/// The [`warnings`] for the cluster as an order would leave it; none for an order that names neither officers nor a
/// policy.
#[must_use]
pub fn warnings_after(cluster: &ClusterRecord, command: &OrderCommand) -> Vec<String> {
    let found = if let OrderCommand::UpdateRoster { officers, .. } = command {
        warnings(&cluster.policy, officers)
    } else if let OrderCommand::UpdatePolicy { policy } = command {
        warnings(policy, &cluster.officers)
    } else {
        Vec::new()
    };
    found.into_iter().map(|warning| format!("after this order {warning}")).collect()
}
