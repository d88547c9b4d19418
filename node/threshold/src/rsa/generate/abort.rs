//! The reasons for which a site gives up an attempt.

use crate::rsa::SiteSet;

/// The end of an attempt without a key. It holds no secret.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the attempt to generate an RSA key failed: {check}{}", hint(*.suspects))]
pub struct Abort {
    /// The check that failed.
    pub check: Check,
    /// The sites to examine, if any. This is a hint and no evidence: it can include honest sites.
    pub suspects: SiteSet,
}

fn hint(suspects: SiteSet) -> String {
    match suspects.len() {
        0 => String::new(),
        1 => format!("; examine node {suspects}"),
        _ => format!("; examine nodes {suspects}"),
    }
}

/// A check of the protocol. Each prints what its failure means.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Check {
    /// At the start.
    #[error("this node is not a member")]
    Member,
    /// In every round.
    #[error("a message did not arrive")]
    Silence,
    /// In every round.
    #[error("a message has the wrong length")]
    Length,
    /// After every broadcast.
    #[error("the nodes did not see the same order and messages")]
    Echo,
    /// After every reveal.
    #[error("the holders of a value sent different copies of it")]
    Copies,
    /// In step 2.
    #[error("a one-time key is invalid")]
    Key,
    /// In step 2.
    #[error("a sealed message cannot be opened")]
    Seal,
    /// In step 4.
    #[error("the terms of a candidate do not add up to a possible modulus")]
    Sum,
    /// In step 5.
    #[error("a list marks too many candidates")]
    Count,
    /// In step 5.
    #[error("a list has more moduli than marks")]
    Padding,
    /// In step 5.
    #[error("a list has a modulus that no candidate can have")]
    Form,
    /// In step 6.
    #[error("a power is out of range")]
    Range,
    /// In step 7.
    #[error("a node claimed a candidate that it had not listed")]
    Claim,
    /// After the last batch. Among honest sites, this ends about one attempt in a million.
    #[error("the search found no pair of primes")]
    Exhausted,
    /// In step 9.
    #[error("the modulus is not the product of the shared factors")]
    Product,
    /// In step 10.
    #[error("the modulus is not a product of two primes")]
    Biprime,
    /// In step 11: e divides phi. This ends one attempt in 33,000, and is nobody's fault.
    #[error("the primes happen not to fit the public exponent")]
    Exponent,
    /// In step 12.
    #[error("the shares do not add up to the key")]
    Order,
}

impl Check {
    /// Returns the name of the check for logs and metrics.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Member => "member",
            Self::Silence => "silence",
            Self::Length => "length",
            Self::Echo => "echo",
            Self::Copies => "copies",
            Self::Key => "key",
            Self::Seal => "seal",
            Self::Sum => "sum",
            Self::Count => "count",
            Self::Padding => "padding",
            Self::Form => "form",
            Self::Range => "range",
            Self::Claim => "claim",
            Self::Exhausted => "exhausted",
            Self::Product => "product",
            Self::Biprime => "biprime",
            Self::Exponent => "exponent",
            Self::Order => "order",
        }
    }

    pub(super) fn failed(self, suspects: impl IntoIterator<Item = u8>) -> Abort {
        Abort { check: self, suspects: suspects.into_iter().fold(SiteSet::EMPTY, SiteSet::with) }
    }

    pub(super) fn require(self, holds: bool, suspects: impl IntoIterator<Item = u8>) -> Result<(), Abort> {
        if holds { Ok(()) } else { Err(self.failed(suspects)) }
    }
}
