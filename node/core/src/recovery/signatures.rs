//! The approvals and consents of a plan, which are those of its replacements.

use serde::{Deserialize, Serialize};
use warifu_protocol::{
    Approval, ClusterRecord, Consent, Genesis, LOG_ENTRY_VERSION, NodeId, NodeSigned, Order, OrderBody, Refusal,
    RosterChain, Sha256, chain_hash,
};

use super::{Extract, PlanBody, RecoveryError, RecoveryPlan};
use crate::identity::NodeIdentity;

/// A plan on its way from the desk to the officers and the sites (JSON).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlanFile {
    pub plan: PlanBody,
    /// For each officer, an approval of each replacement.
    pub approvals: Vec<Vec<Approval>>,
    pub consents: Vec<NodeSigned<Consent>>,
}

impl PlanFile {
    /// Adds the consents of another copy.
    pub fn merge(&mut self, mut copy: Self) -> Result<(), RecoveryError> {
        if (&copy.plan, &copy.approvals) != (&self.plan, &self.approvals) {
            return Err(RecoveryError::OtherPlan);
        }
        copy.consents.retain(|consent| !self.consents.contains(consent));
        self.consents.append(&mut copy.consents);
        Ok(())
    }
}

impl RecoveryPlan {
    /// Returns the orders that officers approve.
    pub fn replacements(&self) -> impl Iterator<Item = &OrderBody> {
        self.replacements.iter().map(|(order, _)| order)
    }

    /// Returns the replacements with their approvals, if those are complete.
    pub fn approved(&self, file: &PlanFile) -> Result<Vec<Order>, RecoveryError> {
        if let Some(offer) = self.body.offers.first().filter(|_| self.body.is_drill) {
            return Err(RecoveryError::DrillOffer { site: offer.node });
        }
        // The short form of a plan has only the approvals that are in its orders.
        if file.approvals.iter().any(|of_one| of_one.len() != self.replacements.len()) {
            let reason = "each officer must approve each replacement once; make the plan again".to_owned();
            return Err(RecoveryError::Approvals(Refusal::Malformed { what: "the plan".to_owned(), reason }));
        }
        let mut orders = Vec::new();
        for (place, (body, cluster)) in self.replacements.iter().enumerate() {
            let approvals = file.approvals.iter().filter_map(|of_one| of_one.get(place).cloned()).collect();
            let order = Order { body: body.clone(), approvals, consents: Vec::new() };
            cluster.check_approvals(&order, body.command.class()).map_err(RecoveryError::Approvals)?;
            orders.push(order);
        }
        Ok(orders)
    }

    /// Checks the plan against a site's journal as it is now.
    pub fn check_journal(&self, site: NodeId, journal: &Extract) -> Result<(), RecoveryError> {
        // An earlier plan would begin the log under old rules. One that the sites have consented to can still be applied.
        if self.body.log_version != Some(LOG_ENTRY_VERSION) {
            return Err(RecoveryError::PlanOutdated);
        }
        // Where the journal is damaged, the offer has the roster and the rule of its newest point.
        let offered = &self.offer(site)?.journal;
        let is_offered = offered.restrictions == journal.restrictions
            && offered.other_orders().eq(journal.other_orders())
            && offered.roster.starts_with(&journal.roster)
            && offered.has_consent_rule >= journal.has_consent_rule;
        // A node that has run since the plan may have signed at a time that the plan knows nothing of.
        let has_run = journal.end > offered.end && self.present.precedes(journal.end);
        if !is_offered || has_run {
            return Err(RecoveryError::JournalChanged);
        }
        // Officers alone can extend a chain, so every replacement beyond this site's own roster needs t consents.
        self.chain.check_pin(chain_hash(self.chain.cluster().cluster, &offered.roster))?;
        Ok(())
    }

    /// Signs a site's consent. Its old key signs the replacements up to its own and its new key the later ones, so that
    /// an asker with a roster pin finds t consents under the roster before each.
    #[must_use]
    pub fn consent(&self, file: &PlanFile, old: &NodeIdentity, new: &NodeIdentity) -> Vec<NodeSigned<Consent>> {
        let consents = self.replacements.iter().map(|(order, cluster)| {
            let is_old = cluster.node(old.node()).is_some_and(|node| node.identity == old.public_key());
            if is_old { old } else { new }.sign(Consent { order: order.digest() })
        });
        consents.chain([old.sign(Consent { order: with_approvals(self.digest, &file.approvals) })]).collect()
    }

    /// Returns the roster chain after the recovery, if the officers and all named sites have signed.
    pub fn signed_chain(&self, genesis: &Genesis, file: &PlanFile) -> Result<RosterChain, RecoveryError> {
        let orders = [self.chain.orders(), &self.approved(file)?].concat();
        let of_all = |cluster: &ClusterRecord, digest| {
            let valid = cluster.valid_consents(digest, &file.consents);
            let of_site =
                |site| valid.iter().find(|one| one.node == site).cloned().ok_or(RecoveryError::ConsentMissing { site });
            self.sites().into_iter().map(of_site).collect::<Result<Vec<_>, _>>()
        };
        of_all(self.chain.cluster(), with_approvals(self.digest, &file.approvals))?;
        let mut consents = self.chain.consents().to_vec();
        for (order, cluster) in &self.replacements {
            consents.append(&mut of_all(cluster, order.digest())?);
        }
        RosterChain::verify(genesis, orders, &consents).map_err(|error| RecoveryError::Approvals(error.refusal))
    }
}

/// Returns the digest of a plan as a whole. The approvals become part of the state, so the sites sign them too.
pub(super) fn with_approvals(plan: Sha256, approvals: &[Vec<Approval>]) -> Sha256 {
    Sha256::new(super::plan::derive(&("approvals", plan, approvals)))
}
