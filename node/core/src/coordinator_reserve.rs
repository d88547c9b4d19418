//! The warning for a cluster with one coordinator.

use warifu_protocol::{ClusterRecord, OrderCommand};

/// Returns the warning if so many coordinators leave no reserve.
#[must_use]
pub fn warning(coordinators: usize) -> Option<String> {
    (coordinators == 1).then(|| {
        "the cluster has only one coordinator, and so no reserve. While it is down, nobody can sign, and a revocation \
         needs a site's administrator. Add another; see runbooks/new-coordinator.md"
            .to_owned()
    })
}

/// Returns the warning for an order that takes the reserve away.
#[must_use]
pub fn warning_after(cluster: &ClusterRecord, command: &OrderCommand) -> Option<String> {
    let OrderCommand::UpdateRoster { coordinators, .. } = command else { return None };
    let warning = warning(coordinators.len()).filter(|_| coordinators.len() < cluster.coordinators.len())?;
    Some(format!("after this order {warning}"))
}
