//! Certificates, CRLs, OCSP answers and card signatures, verified without access to a clock, a socket or a file.
//!
//! HPKI and JPKI certificates carry critical certificatePolicies, and their issuers pin several generations of one
//! name, so the rules of RFC 5280 are applied here to exactly the profile that those two infrastructures use; whatever
//! is outside it is refused.

mod alternative_name;
mod authorities;
pub mod card;
pub mod certificate;
pub mod certificate_key;
pub mod crl;
mod crl_body;
mod crl_issuers;
pub mod crl_number;
pub mod crl_scope;
pub mod csr;
pub mod enquiry;
pub mod extensions;
pub mod folding;
pub mod hc_role;
pub mod name;
mod name_match;
pub mod ocsp;
pub mod path;
mod profile;
pub mod serial;
pub mod signing_certificate;
mod status_sources;

#[cfg(test)]
mod tests;

pub use alternative_name::{alternative_names, names_and_serial};
pub use authorities::parse_authority;
pub use card::{CardSignatureError, ecdsa_p384_raw_from_der, verify_card_signature};
pub use certificate::{Certificate, CertificateError};
pub use certificate_key::{CertificateKey, CertificateKeyError, SignatureAlgorithm, SignatureError};
pub use crl::{Crl, CrlError, RevocationEffect, RevocationReason, RevokedEntry};
pub use crl_issuers::{CountedCrl, CrlIssuers, KeyCrls, pinned_cas};
pub use crl_number::CrlNumber;
pub use crl_scope::{CrlScope, ListedAt};
pub use csr::{CsrError, CsrParts, assemble_csr, render_csr, verify_csr};
pub use extensions::{ExtensionError, KeyUsage};
pub use hc_role::{HcRoleError, HcRoles, encode_hc_roles, parse_hc_roles};
pub use name::{DistinguishedName, SubjectMismatch};
pub use path::{
    AnchorError, PathError, TrustAnchor, VerifiedPath, named_issuers, signing_authority_ends, verify_authority,
    verify_path,
};
pub use profile::Profile;
pub use serial::{CertificateSerial, SerialError, serial_digest};
pub use signing_certificate::{CheckedSigningCertificate, SigningCertificateError, check_signing_certificate};
pub use status_sources::{SourceError, check_status_sources, generation_name, pinned_certificates};
