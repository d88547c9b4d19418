//! The second step of an order: an officer reads it and approves it.

use warifu_client::clock::now;
use warifu_client::cluster::Trust;
use warifu_client::keys::OfficerKey;
use warifu_core::{describe, officer_reserve};
use warifu_pages::Text;
use warifu_pki::Certificate;
use warifu_protocol::{Blob, ClusterRecord, OfficerRole, OrderCommand, Refusal, Sha256};

use super::conversion;
use super::departures::departures;
use super::desk::Desk;
use super::error::OrderError;
use super::file::OrderFile;
use super::holder_lookup::HolderLookup;
use super::plan::OrderPlan;
use crate::Progress;
use crate::new_ca::before_installing;
use crate::renewal::KeyNote;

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
    /// The holders' keys that it changes, and the consequences.
    pub keys: Vec<KeyNote>,
    /// The hash that an approval signs.
    pub digest: Sha256,
}

impl Desk {
    /// Describes one of the orders that `lookup` was made for.
    #[must_use]
    pub fn review(&self, order: &OrderFile, lookup: &HolderLookup) -> Review {
        let body = &order.0.body;
        let (version, id) = body.references();
        let mut keys = lookup.stop_notes(&body.command);
        keys.extend(KeyNote::of_order(&body.command, &lookup.keys));
        keys.extend(KeyNote::of_same_key(&body.command, |id| Some(lookup.row(*id)?.0)));
        Review {
            description: describe::order(body),
            references: version.into_iter().chain([id]).collect(),
            changes: describe::change(&self.cluster, body),
            warnings: officer_reserve::warnings_after(&self.cluster, &body.command),
            departures: departures(lookup.nodes.as_ref(), &self.cluster, &body.command),
            holders: lookup.describe(&self.cluster, order),
            keys,
            digest: body.digest(),
        }
    }

    /// Returns the warning about agents that could not sign under a certificate that these orders install.
    #[must_use]
    pub fn agent_warning(&self, orders: &[OrderFile]) -> Option<Text> {
        let Trust { genesis, roster, .. } = &self.trust;
        let mut installed = orders.iter().filter_map(installed);
        installed.find_map(|(certificate, through)| before_installing(genesis, roster, &certificate, &through, now()))
    }

    /// Checks an order's approvals. Without the current roster, those of a stop are only counted.
    pub(crate) fn check_approvals(&self, OrderFile(order, _): &OrderFile) -> Result<(), Refusal> {
        let class = order.body.command.class();
        let has_enough = order.approvals.len() >= usize::from(self.cluster.policy.approvals_for(class).count);
        if self.lacks_roster() && order.body.command.is_stopping() && has_enough {
            return Ok(());
        }
        self.cluster.check_approvals(order, class)
    }

    /// Counts the officers whom the policy requires for an order.
    pub(crate) fn approvals_needed(&self, order: &OrderFile) -> usize {
        self.cluster.usual_approvals(order.0.body.command.class()).iter().map(|rule| usize::from(rule.count)).sum()
    }

    pub(crate) fn is_complete(&self, order: &OrderFile) -> bool {
        if order.0.body.command.is_stopping() {
            self.check_approvals(order).is_ok()
        } else {
            self.cluster.is_complete(&order.0)
        }
    }

    /// Refuses orders from elsewhere that no officer should be asked to approve: those that a key rule forbids, a
    /// conversion that does not fit the roster, and a handover, whose names only an approval batch for its application
    /// compares.
    pub async fn check_orders(&self, orders: &[OrderFile], progress: &dyn Progress) -> Result<(), OrderError> {
        for OrderFile(order, _) in orders {
            self.check_command(&order.body.command)?;
            if matches!(order.body.command, OrderCommand::BindByHandover { .. }) {
                return Err(super::RequestFault::Handover.into());
            }
            if let Some(stated) = order.body.command.conversion() {
                Box::pin(conversion::compare(self, stated, progress)).await?;
            }
        }
        Ok(())
    }

    /// Adds an officer's approval to every order of the plan, or to none.
    ///
    /// # Errors
    /// The first order that has expired, is for another cluster, has this approval already, or needs another role.
    pub fn approve(&self, plan: &mut OrderPlan, key: &OfficerKey) -> Result<(), OrderError> {
        let mut orders = plan.orders.clone();
        orders.iter_mut().try_for_each(|order| self.approve_one(order, key))?;
        plan.orders = orders;
        Ok(())
    }

    pub(crate) fn approve_one(&self, order: &mut OrderFile, key: &OfficerKey) -> Result<(), OrderError> {
        match check_officer(&self.cluster, key, order) {
            Err(OrderError::OfficerUnknown { .. }) if self.lacks_roster() && order.0.body.command.is_stopping() => {}
            checked => checked?,
        }
        self.check_command(&order.0.body.command)?;
        order.approve(key, now())
    }
}

/// Returns the certificate that an order installs, with its intermediate CAs.
fn installed(order: &OrderFile) -> Option<(Certificate, Vec<Certificate>)> {
    let parse = |der: &Blob| Certificate::parse(der.as_slice()).ok();
    match &order.0.body.command {
        OrderCommand::InstallCertificate { certificate, intermediates, .. }
        | OrderCommand::SwitchKey { certificate, intermediates, .. } => {
            Some((parse(certificate)?, intermediates.iter().filter_map(parse).collect()))
        }
        _ => None,
    }
}

/// Refuses an officer who is not in the roster or has the wrong role. Every node would refuse an order with such an
/// approval.
fn check_officer(cluster: &ClusterRecord, key: &OfficerKey, order: &OrderFile) -> Result<(), OrderError> {
    order.check_cluster(cluster)?;
    let own = key.officer();
    // A conversion makes an operator an administrator, and her key file keeps the old role.
    let fits = |role| role == own.role || role == OfficerRole::Administrator;
    let Some(officer) = cluster.officer(&own.id).filter(|entry| entry.key == own.key && fits(entry.role)) else {
        return Err(OrderError::OfficerUnknown { officer: own.id.clone() });
    };
    let class = order.0.body.command.class();
    match cluster.usual_approvals(class).first() {
        Some(first) if !cluster.takes_approval_by(officer.role, class) => {
            Err(OrderError::OfficerRole { officer: officer.id.clone(), role: officer.role, needed: first.role })
        }
        Some(_) | None => Ok(()),
    }
}

/// Describes how many approvals an order has and needs.
#[must_use]
pub fn approvals_text(cluster: &ClusterRecord, order: &OrderFile) -> String {
    let class = order.0.body.command.class();
    let of_role = |role| cluster.approvals_by(&order.0, class, role);
    let rules = cluster.nearest_group(&order.0, class);
    let parts =
        rules.iter().map(|rule| format!("{} of {} approvals (role: {})", of_role(rule.role), rule.count, rule.role));
    parts.collect::<Vec<_>>().join(" and ")
}

#[cfg(test)]
mod tests {
    use warifu_protocol::limits::CEREMONY_CREDENTIALS_MAX;
    use warifu_protocol::{ClusterId, CredentialId, Enrolment, ObjectVersion, SubjectFields};
    use warifu_testkit::{World, name};

    use super::*;
    use crate::test_support::{offline_desk, operator};
    use crate::{NewKeys, Request, Silent};

    fn approvals(plan: &OrderPlan) -> Vec<usize> {
        plan.orders().iter().map(|order| order.0.approvals.len()).collect()
    }

    #[tokio::test]
    async fn a_batch_is_a_longer_plan_that_an_officer_approves_whole_or_not_at_all() {
        let (key, stranger) = (operator("desk-1"), operator("stranger"));
        let mut desk = offline_desk(&World::founded());
        desk.order_life_millis = u64::MAX;
        desk.cluster.officers.push(key.officer().clone());
        let enrolment = |number| Enrolment {
            credential: CredentialId::new(rand::random()),
            holder: name(&format!("dr-{number}")),
            subject: SubjectFields::new("JP", None, "Hanako Iryo", "1").expect("a subject"),
        };
        let request = Request::Enrol((0..=CEREMONY_CREDENTIALS_MAX).map(enrolment).collect(), NewKeys::Ed25519);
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
        let desk = offline_desk(&World::founded());
        let command = OrderCommand::Resume { credential: CredentialId::new([1; 16]) };
        let asked = desk.plan(Request::order(command.clone()), &Silent).await;
        assert!(matches!(asked, Err(OrderError::Connection(_))), "{asked:?}");
        let plan = desk.plan(Request::Order { command, version: Some(ObjectVersion(7)) }, &Silent).await;
        assert_eq!(plan.expect("a plan").orders()[0].0.body.object_version, ObjectVersion(7));
    }
}
