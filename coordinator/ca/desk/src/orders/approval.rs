//! The second step of an order: an officer reads it and approves it.

use warifu_client::clock::now;
use warifu_client::keys::OfficerKey;
use warifu_core::{describe, officer_reserve};
use warifu_pages::Text;
use warifu_protocol::{Approval, ClusterRecord, OfficerRole, Sha256};

use super::departures::departures;
use super::desk::Desk;
use super::error::OrderError;
use super::file::OrderFile;
use super::holder_lookup::HolderLookup;
use super::plan::Plan;

/// The text that an officer reads before approving an order, line by line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Review {
    /// The order itself.
    pub description: Vec<String>,
    /// The lines of the description that only give a version or an identifier.
    pub references: Vec<String>,
    /// Its changes to the roster, policy or anchors, compared with the local roster.
    pub changes: Vec<String>,
    /// Roles that it leaves without a spare officer.
    pub warnings: Vec<String>,
    /// The nodes or stores that it takes away: whether they are running, and whether an address changes.
    pub departures: Vec<Text>,
    /// The holders that it affects, with the source of each statement.
    pub holders: Vec<String>,
    /// The hash that an approval signs.
    pub digest: Sha256,
}

impl Desk {
    /// Describes one of the orders that `lookup` was made for.
    #[must_use]
    pub fn review(&self, order: &OrderFile, lookup: &HolderLookup) -> Review {
        let body = &order.0.body;
        let (version, id) = body.references();
        Review {
            description: describe::order(body),
            references: version.into_iter().chain([id]).collect(),
            changes: describe::change(&self.cluster, body),
            warnings: officer_reserve::warnings_after(&self.cluster, &body.command),
            departures: departures(lookup.nodes.as_ref(), &self.cluster, &body.command),
            holders: lookup.describe(&self.cluster, order),
            digest: body.digest(),
        }
    }

    /// Adds an officer's approval to every order of the plan, or to none.
    ///
    /// # Errors
    /// The first order that has expired, is for another cluster, has this approval already, or needs another role.
    pub fn approve(&self, plan: &mut Plan, key: &OfficerKey) -> Result<(), OrderError> {
        let mut orders = plan.orders.clone();
        for order in &mut orders {
            check_officer(&self.cluster, key, order)?;
            order.approve(key, now())?;
        }
        plan.orders = orders;
        Ok(())
    }
}

/// Refuses an officer who is not in the roster or has the wrong role. Every node would refuse an order with such an
/// approval.
fn check_officer(cluster: &ClusterRecord, key: &OfficerKey, order: &OrderFile) -> Result<(), OrderError> {
    order.check_cluster(cluster)?;
    let officer = key.officer();
    if cluster.officer(&officer.id) != Some(officer) {
        return Err(OrderError::OfficerUnknown { officer: officer.id.clone() });
    }
    let rules = cluster.policy.rules_for(order.0.body.command.class());
    match rules.first() {
        Some(first) if rules.iter().all(|rule| rule.role != officer.role) => {
            Err(OrderError::OfficerRole { officer: officer.id.clone(), role: officer.role, needed: first.role })
        }
        Some(_) | None => Ok(()),
    }
}

/// Describes how many approvals an order has and needs.
#[must_use]
pub fn approvals_text(cluster: &ClusterRecord, order: &OrderFile) -> String {
    let of_role = |role: OfficerRole| {
        let approved =
            |approval: &&Approval| cluster.officer(&approval.officer).is_some_and(|officer| officer.role == role);
        order.0.approvals.iter().filter(approved).count()
    };
    let rules = cluster.policy.rules_for(order.0.body.command.class());
    let parts =
        rules.iter().map(|rule| format!("{} of {} approvals (role: {})", of_role(rule.role), rule.count, rule.role));
    parts.collect::<Vec<_>>().join(" and ")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use warifu_client::cluster::Trust;
    use warifu_client::connection::Connection;
    use warifu_client::keys::{OfficerKeyFile, Passphrase};
    use warifu_protocol::limits::CEREMONY_CREDENTIALS_MAX;
    use warifu_protocol::{ClusterId, CredentialId, Enrolment, ObjectVersion, OrderCommand, SubjectFields};
    use warifu_testkit::{Officers, name};

    use super::*;
    use crate::facts::Fallback;
    use crate::{Request, Silent};

    /// A desk without a coordinator, whose roster has this officer.
    fn offline_desk(officer: &OfficerKey) -> Desk {
        let trust = Trust::founded(Officers::default().found(|_| {}));
        let connection =
            Connection { url: None, ca: None, certificate: None, key: None, proxy: None, timeout: Duration::ZERO };
        let mut desk = Desk::new(trust, connection, Fallback::Never, u64::MAX);
        desk.cluster.officers.push(officer.officer().clone());
        desk
    }

    fn operator(id: &str) -> OfficerKey {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let passphrase = Passphrase::new("correct horse".to_owned()).expect("long enough");
        OfficerKeyFile::create(&directory.path().join("key"), name(id), OfficerRole::Operator, &passphrase)
            .expect("a key")
    }

    fn approvals(plan: &Plan) -> Vec<usize> {
        plan.orders().iter().map(|order| order.0.approvals.len()).collect()
    }

    #[tokio::test]
    async fn a_batch_is_a_longer_plan_that_an_officer_approves_whole_or_not_at_all() {
        let (key, stranger) = (operator("desk-1"), operator("stranger"));
        let desk = offline_desk(&key);
        let enrolment = |number| Enrolment {
            credential: CredentialId::new(rand::random()),
            holder: name(&format!("dr-{number}")),
            subject: SubjectFields::new("JP", None, "Hanako Iryo", "1").expect("a subject"),
        };
        let request = Request::GenerateEd25519((0..=CEREMONY_CREDENTIALS_MAX).map(enrolment).collect());
        let mut plan = desk.plan(request, &Silent).await.expect("a plan");
        assert!(plan.orders[0].0.body.not_after <= now().plus(desk.cluster.policy.order_millis_max));
        assert!(matches!(desk.approve(&mut plan, &stranger), Err(OrderError::OfficerUnknown { .. })));

        plan.orders[1].0.body.cluster = ClusterId::new([9; 32]);
        assert!(matches!(desk.approve(&mut plan, &key), Err(OrderError::WrongCluster { .. })));
        assert_eq!(approvals(&plan), [0, 0]);

        plan.orders[1].0.body.cluster = desk.cluster.cluster;
        desk.approve(&mut plan, &key).expect("approves");
        assert_eq!(approvals(&plan), [1, 1]);
    }

    #[tokio::test]
    async fn a_coordinator_is_needed_only_for_a_version_that_was_not_given() {
        let desk = offline_desk(&operator("desk-1"));
        let command = OrderCommand::Resume { credential: CredentialId::new([1; 16]) };
        let asked = desk.plan(Request::order(command.clone()), &Silent).await;
        assert!(matches!(asked, Err(OrderError::Connection(_))), "{asked:?}");
        let plan = desk.plan(Request::Order { command, version: Some(ObjectVersion(7)) }, &Silent).await;
        assert_eq!(plan.expect("a plan").orders()[0].0.body.object_version, ObjectVersion(7));
    }
}
