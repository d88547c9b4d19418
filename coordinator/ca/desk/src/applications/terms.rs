//! The orders for keys that an officer signs on behalf of applications.

use warifu_protocol::{ClusterRecord, Name, OrderCommand};
use warifu_threshold::Suite;

use crate::orders::{NewKeys, may_deal};

/// The suite and the dealer of new keys.
#[derive(Clone)]
pub(super) struct Terms {
    pub(super) suite: Suite,
    pub(super) dealer: Option<Name>,
    pub(super) at_sites: bool,
    /// True if renewals get next keys.
    pub(super) next_keys: bool,
}

/// The way in which an order for keys departs from the terms. Messages put the order before it.
#[derive(Debug, thiserror::Error)]
pub(super) enum TermsFault {
    #[error("is not for {suite} keys")]
    OtherSuite { suite: Suite },
    #[error("names {dealer} as the dealer, but the sites are to generate the keys")]
    NotAtSites { dealer: Name },
    #[error("names {dealer} as the dealer instead of {named}")]
    OtherDealer { dealer: Name, named: Name },
    #[error("names {dealer} as the dealer, who may not approve keys under the policy")]
    DealerUntrusted { dealer: Name },
}

impl Terms {
    /// Returns the keys that this officer orders. She deals them herself, unless the terms name another.
    pub(super) fn new_keys(&self, officer: &Name) -> NewKeys {
        match self.suite {
            Suite::Ed25519 => NewKeys::Ed25519,
            Suite::Rsa(size) if self.at_sites => NewKeys::RsaAtSites(size),
            Suite::Rsa(size) => NewKeys::RsaByDealer(size, self.dealer.as_ref().unwrap_or(officer).clone()),
        }
    }

    /// Says how an order for keys departs from the terms.
    pub(super) fn departure(&self, command: &OrderCommand, cluster: &ClusterRecord) -> Option<TermsFault> {
        let dealer = match (command, self.suite) {
            (OrderCommand::Enrol { .. }, Suite::Ed25519) => return None,
            (OrderCommand::GenerateRsaKeys { bits, .. }, Suite::Rsa(size)) if *bits == size.bits() as u16 => {
                return None;
            }
            (OrderCommand::NewRsaKeys { bits, dealer, .. }, Suite::Rsa(size)) if *bits == size.bits() as u16 => dealer,
            _ => return Some(TermsFault::OtherSuite { suite: self.suite }),
        };
        match &self.dealer {
            _ if self.at_sites => Some(TermsFault::NotAtSites { dealer: dealer.clone() }),
            Some(named) if named != dealer => {
                Some(TermsFault::OtherDealer { dealer: dealer.clone(), named: named.clone() })
            }
            _ if may_deal(cluster, dealer) => None,
            _ => Some(TermsFault::DealerUntrusted { dealer: dealer.clone() }),
        }
    }
}
