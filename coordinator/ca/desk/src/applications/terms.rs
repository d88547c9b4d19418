//! The orders for keys that an officer signs on behalf of applications.

use warifu_protocol::{ClusterRecord, Name, OrderCommand};
use warifu_threshold::Suite;

/// The suite and the dealer of new keys.
#[derive(Clone)]
pub(super) struct Terms {
    pub(super) suite: Suite,
    pub(super) dealer: Option<Name>,
    pub(super) at_sites: bool,
    /// True if renewals get next keys.
    pub(super) next_keys: bool,
    /// True if this machine's settings state them, and not only the registrar's.
    pub(super) is_own: bool,
}

/// The way in which an order for keys departs from the terms. Messages put the order or its author before it.
#[derive(Debug, thiserror::Error)]
pub enum TermsFault {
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
    /// Says how an order for keys departs from the terms, for the `officer` who would sign it.
    ///
    /// A dealer sees whole keys. So neither the registrar nor the order's author can name one whom the policy does not
    /// trust to approve them.
    pub(super) fn departure(
        &self,
        command: &OrderCommand,
        cluster: &ClusterRecord,
        officer: &Name,
    ) -> Option<TermsFault> {
        let dealer = match (command, self.suite) {
            (OrderCommand::Enrol { .. }, Suite::Ed25519) => return None,
            (OrderCommand::GenerateRsaKeys { bits, .. }, Suite::Rsa(size)) if *bits == size.bits() as u16 => {
                return None;
            }
            (OrderCommand::NewRsaKeys { bits, dealer, .. }, Suite::Rsa(size)) if *bits == size.bits() as u16 => dealer,
            _ => return Some(TermsFault::OtherSuite { suite: self.suite }),
        };
        let approves = cluster.officer(dealer).is_some_and(|one| cluster.role_approves(one.role, command.class()));
        match &self.dealer {
            _ if self.at_sites => Some(TermsFault::NotAtSites { dealer: dealer.clone() }),
            Some(named) if named != dealer => {
                Some(TermsFault::OtherDealer { dealer: dealer.clone(), named: named.clone() })
            }
            Some(_) if self.is_own => None,
            _ if approves || dealer == officer => None,
            _ => Some(TermsFault::DealerUntrusted { dealer: dealer.clone() }),
        }
    }
}
