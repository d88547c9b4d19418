//! Finds the certificate of a signature's signer.

use uppsala::NodeId;
use warifu_pki::{Certificate, CertificateError, Profile};
use warifu_prescription::uri;

use super::algorithm::DigestMethod;
use super::problem::SignatureProblem;
use super::structure::{base64_of, dsig_child, xades_child};
use super::unsigned::{archived_certificates, check_count};
use crate::XmlDocument;

/// Most certificates in one KeyInfo, and most that a signature names as its signer's path. The format has one; others
/// send their CA's along.
const CERTIFICATES_MAX: usize = 8;

/// The signer's certificate, not yet believed.
pub(super) struct SignerCertificate {
    pub(super) certificate: Certificate,
    /// The other certificates in KeyInfo.
    pub(super) others: Vec<Certificate>,
    /// True if the signed properties name the certificate. If not, KeyInfo itself must be covered (ETSI TS 101 903
    /// section 4.4.1).
    pub(super) is_named: bool,
}

/// Finds the certificate that SigningCertificateV2 or SigningCertificate names; without either, the one of KeyInfo that
/// is not a CA's.
pub(super) fn find_signer(
    document: &XmlDocument<'_>,
    signature: NodeId,
    key_info: NodeId,
    properties: NodeId,
) -> Result<SignerCertificate, SignatureProblem> {
    let data: Vec<_> = document.children_named(key_info, Some(uri::XMLDSIG), "X509Data").collect();
    let elements: Vec<_> = data
        .into_iter()
        .flat_map(|data| document.children_named(data, Some(uri::XMLDSIG), "X509Certificate"))
        .collect();
    check_count("certificates", elements.len(), CERTIFICATES_MAX)?;
    let certificates = elements
        .into_iter()
        .map(|element| base64_of(document, element, "X509Certificate"))
        .collect::<Result<Vec<_>, _>>()?;
    let named = ["SigningCertificateV2", "SigningCertificate"]
        .into_iter()
        .find(|name| document.children_named(properties, Some(uri::XADES), name).next().is_some());
    let der = match named {
        Some(part) => find_named(document, xades_child(document, properties, part)?, part, signature, &certificates)?,
        None => {
            let is_ca = |der: &[u8]| parse(der).is_ok_and(|certificate| certificate.is_ca());
            let mut holders = certificates.iter().filter(|der| !is_ca(der));
            match (holders.next(), holders.next()) {
                (Some(der), None) => der.clone(),
                _ => return Err(SignatureProblem::Part { part: "certificate of a holder in KeyInfo" }),
            }
        }
    };
    let others = certificates.iter().filter(|other| **other != der).filter_map(|der| parse(der).ok()).collect();
    let certificate = parse(&der).map_err(|source| SignatureProblem::Certificate { source })?;
    Ok(SignerCertificate { certificate, others, is_named: named.is_some() })
}

/// The first certificate that `named`, a SigningCertificate, gives the digest of; if it is a CA's and there are more,
/// the next.
fn find_named(
    document: &XmlDocument<'_>,
    named: NodeId,
    part: &'static str,
    signature: NodeId,
    certificates: &[Vec<u8>],
) -> Result<Vec<u8>, SignatureProblem> {
    let entries: Vec<_> = document.children_named(named, Some(uri::XADES), "Cert").collect();
    check_count("certificates in SigningCertificate", entries.len(), CERTIFICATES_MAX)?;
    if entries.is_empty() {
        return Err(SignatureProblem::Part { part: "Cert" });
    }
    // A signature may leave its certificate out of KeyInfo and archive it.
    let archived = archived_certificates(document, signature)?;
    let mut found: Option<Vec<u8>> = None;
    for entry in entries {
        let digest = xades_child(document, entry, "CertDigest")?;
        let method = DigestMethod::of(document, dsig_child(document, digest, "DigestMethod")?, part)?;
        let expected = base64_of(document, dsig_child(document, digest, "DigestValue")?, part)?;
        let Some(der) = certificates.iter().chain(&archived).find(|der| method.matches(der, &expected)) else {
            continue;
        };
        if !parse(der).is_ok_and(|certificate| certificate.is_ca()) {
            return Ok(der.clone());
        }
        found.get_or_insert_with(|| der.clone());
    }
    found.ok_or(SignatureProblem::SigningCertificate { part })
}

fn parse(der: &[u8]) -> Result<Certificate, CertificateError> {
    Certificate::parse_in(Profile::RelyingParty, der)
}
