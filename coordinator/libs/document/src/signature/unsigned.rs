//! The unsigned properties of a signature: timestamps, certificates and CRLs that were added after signing.

use std::collections::BTreeSet;

use uppsala::NodeId;
use warifu_pki::{Certificate, Profile};
use warifu_prescription::uri;

use super::algorithm::canonical_form;
use super::problem::SignatureProblem;
use super::structure::{base64_of, dsig_child};
use crate::{Canonicalization, XmlDocument};

/// Most certificates, most CRLs and most archive timestamps; a signature with more is refused. An archived signature
/// has six certificates and three CRLs, and each renewal adds about two of each.
const ARCHIVED_MAX: usize = 64;

/// Most signature timestamps; a signature with more is refused. The national service adds one.
const TIMESTAMPS_MAX: usize = 8;

const XADES_141: &str = "http://uri.etsi.org/01903/v1.4.1#";

/// The unsigned properties. Anybody can change them, so each counts only after its own signature is verified.
#[derive(Debug, Default)]
pub struct Unsigned {
    /// The distinct certificates that can be read.
    pub certificates: Vec<Certificate>,
    /// The distinct CRLs, not yet parsed.
    pub crls: Vec<Vec<u8>>,
    /// Each signature timestamp, or the reason why it cannot be read.
    pub timestamps: Vec<Result<SignatureTimestamp, SignatureProblem>>,
    /// The number of archive timestamps.
    pub archive_timestamps: usize,
}

/// A timestamp over a signature value, not yet verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SignatureTimestamp {
    /// The RFC 3161 token.
    pub token: Vec<u8>,
    /// The canonical SignatureValue element, whose hash the token must contain.
    pub stamped: Vec<u8>,
}

impl Unsigned {
    /// Reads the unsigned properties of `signature`.
    ///
    /// # Errors
    ///
    /// [`SignatureProblem::TooMany`].
    pub fn of(document: &XmlDocument<'_>, signature: NodeId) -> Result<Self, SignatureProblem> {
        let children = |parents: &[NodeId], namespace: &str, name: &str| -> Vec<NodeId> {
            parents.iter().flat_map(|&parent| document.children_named(parent, Some(namespace), name)).collect()
        };
        // The exact path leaves out the timestamps of a countersignature.
        let properties = ["QualifyingProperties", "UnsignedProperties", "UnsignedSignatureProperties"]
            .into_iter()
            .fold(children(&[signature], uri::XMLDSIG, "Object"), |parents, name| children(&parents, uri::XADES, name));
        let archive_timestamps = [uri::XADES, XADES_141]
            .into_iter()
            .map(|version| children(&properties, version, "ArchiveTimeStamp").len())
            .sum();
        check_count("archive timestamps", archive_timestamps, ARCHIVED_MAX)?;

        let mut tokens = Vec::new();
        for property in children(&properties, uri::XADES, "SignatureTimeStamp") {
            match children(&[property], uri::XADES, "EncapsulatedTimeStamp").as_slice() {
                [] => tokens.push((property, None)),
                found => tokens.extend(found.iter().map(|&token| (property, Some(token)))),
            }
        }
        check_count("signature timestamps", tokens.len(), TIMESTAMPS_MAX)?;

        let crls = encapsulated(document, signature, "EncapsulatedCRLValue", "archived CRLs")?;
        let certificates = archived_certificates(document, signature)?
            .iter()
            .filter_map(|der| Certificate::parse_in(Profile::RelyingParty, der).ok())
            .collect();
        let timestamps = tokens.into_iter().map(|(property, token)| timestamp(document, signature, property, token));
        Ok(Self { certificates, crls, timestamps: timestamps.collect(), archive_timestamps })
    }
}

fn timestamp(
    document: &XmlDocument<'_>,
    signature: NodeId,
    property: NodeId,
    token: Option<NodeId>,
) -> Result<SignatureTimestamp, SignatureProblem> {
    let part = "SignatureTimeStamp";
    let token = token.ok_or(SignatureProblem::Content { part, expected: "an RFC 3161 token" })?;
    let form = match document.children_named(property, Some(uri::XMLDSIG), "CanonicalizationMethod").next() {
        Some(method) => canonical_form(document, method, part)?,
        None => Canonicalization::Inclusive.into(),
    };
    Ok(SignatureTimestamp {
        token: base64_of(document, token, "EncapsulatedTimeStamp")?,
        stamped: document.canonicalize_as(dsig_child(document, signature, "SignatureValue")?, &form)?,
    })
}

/// Returns the archived certificates, not yet parsed.
pub(super) fn archived_certificates(
    document: &XmlDocument<'_>,
    signature: NodeId,
) -> Result<Vec<Vec<u8>>, SignatureProblem> {
    encapsulated(document, signature, "EncapsulatedX509Certificate", "archived certificates")
}

/// Decodes the elements of this name, and leaves out repeated and damaged ones.
fn encapsulated(
    document: &XmlDocument<'_>,
    signature: NodeId,
    name: &str,
    part: &'static str,
) -> Result<Vec<Vec<u8>>, SignatureProblem> {
    let mut elements = document.tree().descendants(signature);
    elements.retain(|&node| document.is_named(node, Some(uri::XADES), name));
    check_count(part, elements.len(), ARCHIVED_MAX)?;
    let distinct: BTreeSet<_> =
        elements.into_iter().filter_map(|element| base64_of(document, element, part).ok()).collect();
    Ok(Vec::from_iter(distinct))
}

pub(super) const fn check_count(part: &'static str, count: usize, max: usize) -> Result<(), SignatureProblem> {
    if count > max { Err(SignatureProblem::TooMany { part, count, max }) } else { Ok(()) }
}
