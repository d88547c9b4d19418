//! The officers whose approvals an order needs, by a cluster's policy and key rules.

use std::collections::BTreeSet;

use crate::limits::APPROVALS_MAX;
use crate::{ApprovalRule, ClusterRecord, CommandClass, KeyApprovers, OfficerRole, Order, OrderCommand, Refusal};

/// The operators who may approve a key that the sites generate. As many can revoke a credential.
const KEY_OPERATORS: ApprovalRule = ApprovalRule { role: OfficerRole::Operator, count: 2 };

impl ClusterRecord {
    /// Returns the groups of officers of which one must approve an order of this class, the usual one first.
    #[must_use]
    pub fn approving_groups(&self, class: CommandClass) -> Vec<Vec<ApprovalRule>> {
        let by_policy = self.policy.rules_for(class);
        let is_routine = matches!(class, CommandClass::FirstKey | CommandClass::NextKey)
            && self.key_rules().approvers == KeyApprovers::Operators
            // A CA that has chosen other approvals for new keys means them for all.
            && by_policy == [class.default_approvals()];
        if is_routine { vec![vec![KEY_OPERATORS], by_policy] } else { vec![by_policy] }
    }

    /// Returns the group that usually approves an order of this class.
    #[must_use]
    pub fn usual_approvals(&self, class: CommandClass) -> Vec<ApprovalRule> {
        self.approving_groups(class).swap_remove(0)
    }

    /// Returns the further approvals of a certificate whose licence another credential has or had. They are needed only
    /// where operators can order keys, who could otherwise enrol a holder a second time, with their own card.
    #[must_use]
    pub fn taken_licence_approvals(&self) -> Vec<ApprovalRule> {
        match self.key_rules().approvers {
            KeyApprovers::Operators => self.policy.rules_for(CommandClass::Import),
            KeyApprovers::SecurityOfficers => Vec::new(),
        }
    }

    /// Returns true if approvals by this role count for the class.
    #[must_use]
    pub fn role_approves(&self, role: OfficerRole, class: CommandClass) -> bool {
        self.approving_groups(class).iter().flatten().any(|rule| rule.role == self.counted_role(role, class))
    }

    /// Returns true if an order of this class may carry an approval by this role, although it seldom needs one.
    #[must_use]
    pub fn takes_approval_by(&self, role: OfficerRole, class: CommandClass) -> bool {
        self.role_approves(role, class)
            || (class == CommandClass::InstallCertificate
                && self.taken_licence_approvals().iter().any(|rule| rule.role == role))
    }

    /// Returns the group that lacks the fewest of an order's approvals. Its signatures are not verified.
    #[must_use]
    pub fn nearest_group(&self, order: &Order, class: CommandClass) -> Vec<ApprovalRule> {
        let lacks = |group: &Vec<ApprovalRule>| -> u16 {
            group
                .iter()
                .map(|rule| u16::from(rule.count.saturating_sub(self.approvals_by(order, class, rule.role))))
                .sum()
        };
        self.approving_groups(class).into_iter().min_by_key(lacks).expect("the policy's group is always there")
    }

    /// Returns the fewest approvals that an order still needs. Its signatures are not verified.
    #[must_use]
    pub fn approvals_missing(&self, order: &Order) -> Vec<ApprovalRule> {
        self.missing_of(order, self.nearest_group(order, order.body.command.class()))
    }

    /// Returns the approvals of this group that an order lacks. Its signatures are not verified.
    #[must_use]
    pub fn missing_of(&self, order: &Order, mut group: Vec<ApprovalRule>) -> Vec<ApprovalRule> {
        let class = order.body.command.class();
        for rule in &mut group {
            rule.count = rule.count.saturating_sub(self.approvals_by(order, class, rule.role));
        }
        group.retain(|rule| rule.count > 0);
        group
    }

    /// Counts an order's approvals that count for this role. They are not verified.
    #[must_use]
    pub fn approvals_by(&self, order: &Order, class: CommandClass, role: OfficerRole) -> u8 {
        let officers = order.approvals.iter().filter_map(|approval| self.officer(&approval.officer));
        let count = officers.filter(|officer| self.counted_role(officer.role, class) == role).count();
        u8::try_from(count).unwrap_or(u8::MAX)
    }

    /// Checks that one whole group has approved. Any approval that is wrong in any way refuses the order.
    ///
    /// # Errors
    /// The first approval that is wrong, or [`Refusal::ApprovalsMissing`].
    pub fn check_approvals(&self, order: &Order, class: CommandClass) -> Result<(), Refusal> {
        if order.approvals.len() > APPROVALS_MAX {
            return Err(Refusal::TooLarge { what: "approvals".to_owned(), limit: APPROVALS_MAX as u64 });
        }
        let rules = match (&order.body.command, order.approvals.as_slice()) {
            // The registry checks that this officer is the dealer whom the officers of the class have named.
            (OrderCommand::DealNewKeys { .. }, [_]) => Vec::new(),
            _ => self.nearest_group(order, class),
        };
        let message = order.body.message();
        let mut approved = BTreeSet::new();
        for approval in &order.approvals {
            let officer = self
                .officer(&approval.officer)
                .ok_or_else(|| Refusal::OfficerUnknown { officer: approval.officer.clone() })?;
            if let Some(first) = rules.first()
                && !self.takes_approval_by(officer.role, class)
            {
                return Err(Refusal::OfficerRole { officer: approval.officer.clone(), needs: first.role });
            }
            // One officer could otherwise supply all approvals of her role.
            if !approved.insert(&approval.officer) {
                return Err(Refusal::ApprovalDuplicate { officer: approval.officer.clone() });
            }
            if officer.key.verify(&message, approval.signature.as_slice()).is_err() {
                return Err(Refusal::SignatureInvalid { signer: format!("officer {}", approval.officer) });
            }
        }
        for rule in rules {
            let present = self.approvals_by(order, class, rule.role);
            if present < rule.count {
                return Err(Refusal::ApprovalsMissing { role: rule.role, needed: rule.count, present });
            }
        }
        Ok(())
    }
}
