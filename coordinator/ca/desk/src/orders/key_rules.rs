//! A strict cluster's rules on keys, which the desk applies before a key is made or an order approved.

use warifu_protocol::{KeyRule, OrderCommand};

use super::desk::{Desk, Request};
use super::error::OrderError;
use super::faults::RequestFault;

impl Desk {
    /// Fails if the cluster takes no keys in this way.
    pub fn check_key_rule(&self, rule: KeyRule) -> Result<(), OrderError> {
        if self.cluster.key_rules().allows(rule) { Ok(()) } else { Err(OrderError::KeyRuleForbids { rule }) }
    }

    pub(crate) fn check_command(&self, command: &OrderCommand) -> Result<(), OrderError> {
        self.cluster.key_rules().forbidding(command).map_or(Ok(()), |rule| Err(OrderError::KeyRuleForbids { rule }))
    }

    pub(super) fn check_request(&self, request: &Request) -> Result<(), OrderError> {
        let only_loads_crls = |id| self.cluster.officer(id).is_some_and(|one| self.cluster.only_loads_crls(one.role));
        match request {
            Request::Order { command, .. } => self.check_command(command),
            Request::GenerateEd25519(_) => self.check_key_rule(KeyRule::Ed25519),
            Request::ImportEd25519 { .. } => self.check_key_rule(KeyRule::Imports),
            Request::ImportRsa { keys, .. } => self.check_command(&OrderCommand::DealKeys { keys: keys.clone() }),
            Request::NewRsaKeys { dealer, .. } if only_loads_crls(dealer) => {
                Err(RequestFault::Administrator { officer: dealer.clone() }.into())
            }
            Request::GenerateRsa { .. } | Request::NewRsaKeys { .. } => self.check_key_rule(KeyRule::Dealers),
            Request::StopOfHolder { .. }
            | Request::Crls { .. }
            | Request::RsaAtSites { .. }
            | Request::NextKeys { .. } => Ok(()),
        }
    }
}
