//! The cluster's rules on keys, which the desk applies before a key is made or an order approved.

use warifu_protocol::{ClusterRecord, CommandClass, KeyRule, Name, OrderCommand};

use super::desk::Desk;
use super::error::OrderError;
use super::faults::RequestFault;
use super::request::{NewKeys, Request};

impl Desk {
    /// Fails if the cluster takes no keys in this way.
    pub fn check_key_rule(&self, rule: KeyRule) -> Result<(), OrderError> {
        self.cluster.check_converted()?;
        if self.cluster.key_rules().allows(rule) { Ok(()) } else { Err(OrderError::KeyRuleForbids { rule }) }
    }

    pub(crate) fn check_command(&self, command: &OrderCommand) -> Result<(), OrderError> {
        self.cluster.check_converted_for(command)?;
        if let Some(rule) = self.cluster.key_rules().forbidding(command) {
            return Err(OrderError::KeyRuleForbids { rule });
        }
        if let OrderCommand::NewRsaKeys { dealer, .. } = command { self.check_dealer(dealer) } else { Ok(()) }
    }

    pub(crate) fn check_memory(&self) -> Result<(), OrderError> {
        (self.protect_memory)().map_or(Ok(()), |reason| Err(OrderError::MemoryUnprotected { reason }))
    }

    /// A dealer sees whole keys, so she must be one whom the policy trusts to approve them.
    fn check_dealer(&self, dealer: &Name) -> Result<(), OrderError> {
        if may_deal(&self.cluster, dealer) {
            Ok(())
        } else {
            Err(RequestFault::NoDealer { dealer: dealer.clone() }.into())
        }
    }

    /// Fails if the cluster takes no such keys, or its sites cannot generate them.
    pub fn check_new_keys(&self, keys: &NewKeys) -> Result<(), OrderError> {
        match keys {
            NewKeys::RsaAtSites(size) => {
                self.cluster.check_converted()?;
                Ok(warifu_core::origin::parameters(&self.cluster, size.bits() as u16).map(drop)?)
            }
            NewKeys::RsaByDealer(_, dealer) => {
                self.check_key_rule(KeyRule::Dealers).and_then(|()| self.check_dealer(dealer))
            }
            NewKeys::RsaHere(_) => self.check_key_rule(KeyRule::Dealers),
            NewKeys::Ed25519 => self.check_key_rule(KeyRule::Ed25519),
        }
    }

    pub(super) fn check_request(&self, request: &Request) -> Result<(), OrderError> {
        match request {
            Request::Order { command, .. } => self.check_command(command),
            Request::Enrol(_, keys @ NewKeys::RsaHere(_)) => {
                self.check_new_keys(keys).and_then(|()| self.check_memory())
            }
            Request::Enrol(_, keys) => self.check_new_keys(keys),
            Request::ImportEd25519 { .. } => self.check_key_rule(KeyRule::Imports),
            Request::ImportRsa { keys, .. } => self.check_command(&OrderCommand::DealKeys { keys: keys.clone() }),
            Request::NextKeys { .. } => Ok(self.cluster.check_converted()?),
            Request::StopOfHolder { .. } | Request::Crls { .. } => Ok(()),
        }
    }
}

/// Returns true if this officer's role approves new RSA keys. No other officer deals them.
#[must_use]
pub fn may_deal(cluster: &ClusterRecord, officer: &Name) -> bool {
    cluster.officer(officer).is_some_and(|one| cluster.role_approves(one.role, CommandClass::Import))
}
