//! The profile that decides which certificates and CRLs are accepted.

/// The subset of RFC 5280 that is accepted.
///
/// A site judges an old log entry by the rules of its time, or its state would differ from the other sites'.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Profile {
    /// The first release's: RSA signatures must have a NULL parameter, names are equal when their bytes are, a
    /// CRLNumber has 8 octets at most, and a list with an entry that no certificate can have is refused.
    First,
    /// Without these four restrictions.
    #[default]
    Current,
    /// For the verdict on other CAs' signatures, and never for a node. A certificate may have the constraints that a
    /// full path validation enforces, and a root any self-signature. A CRL may lack its key identifier and its number,
    /// and need not be [complete](crate::Crl::is_complete).
    RelyingParty,
}
