//! Reading CAs and CRLs from files, directories and responses.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use const_oid::ObjectIdentifier;
use warifu_pki::{Certificate, Crl, Profile};
use warifu_protocol::limits::CRL_SET_BYTES_MAX;

use super::loaded::{LoadError, Loaded};
use crate::error::chain;
use crate::files::bundle::{self, Kind, Object};
use crate::files::{self, CERTIFICATES_BYTES_MAX};

/// More trusted certificates are refused, so that a wrong directory is noticed and not searched.
pub const TRUST_ANCHORS_MAX: usize = 64;
/// The largest set of CRLs as PEM. A larger file is not used.
pub(super) const CRL_FILE_BYTES_MAX: usize = 2 * CRL_SET_BYTES_MAX as usize;

/// A CRL that has been parsed, but not verified.
#[derive(Debug)]
pub struct FetchedCrl {
    pub der: Vec<u8>,
    pub crl: Crl,
}

/// Reads the certificates of trusted CAs. Each file or directory must have one that is usable.
pub fn load_anchors(paths: &[PathBuf]) -> Result<Loaded<Certificate>, LoadError> {
    load_certificates(paths, Certificate::is_ca)
}

/// As [`load_anchors`], for timestamp CAs, some of which have no basicConstraints.
pub fn load_timestamp_anchors(paths: &[PathBuf]) -> Result<Loaded<Certificate>, LoadError> {
    load_certificates(paths, |_| true)
}

fn load_certificates(paths: &[PathBuf], is_ca: fn(&Certificate) -> bool) -> Result<Loaded<Certificate>, LoadError> {
    let parse = |der: Vec<u8>| match Certificate::parse_in(Profile::RelyingParty, &der) {
        Ok(certificate) if is_ca(&certificate) => Ok(certificate),
        Ok(other) => Err(format!("it is not a CA certificate: {}", other.subject())),
        Err(error) => Err(chain(&error)),
    };
    let (mut all, mut seen) = (Loaded::default(), BTreeSet::new());
    for path in paths {
        all.append(read(path, Kind::Certificate)?.refine(parse).required(&path.to_string_lossy())?);
    }
    all.usable.retain(|(_, certificate)| seen.insert(certificate.hash()));
    if all.usable.len() > TRUST_ANCHORS_MAX {
        return Err(LoadError::TooMany { limit: TRUST_ANCHORS_MAX });
    }
    Ok(all)
}

/// Reads the CRLs of a file or directory, which must have one that the profile accepts.
pub fn load_crls(path: &Path, profile: Profile) -> Result<Loaded<FetchedCrl>, LoadError> {
    parse_crls(read(path, Kind::Crl)?, profile).required(&path.to_string_lossy())
}

/// As [`load_crls`], for the body of a response.
pub(crate) fn crls_in(bytes: &[u8], address: &str, profile: Profile) -> Result<Loaded<FetchedCrl>, LoadError> {
    parse_crls(split(bytes, address, Kind::Crl), profile).required(address)
}

fn parse_crls(found: Loaded<Vec<u8>>, profile: Profile) -> Loaded<FetchedCrl> {
    found.refine(|der| Ok(FetchedCrl { crl: Crl::parse_in(profile, &der).map_err(|error| chain(&error))?, der }))
}

/// Parses the OID of a certificate policy.
pub fn parse_policy(text: &str) -> Result<ObjectIdentifier, LoadError> {
    // The library's own parser takes an empty arc as 0, and overflows on a long one.
    let arcs: Option<Vec<u32>> = text.trim().split('.').map(|arc| arc.parse().ok()).collect();
    let policy = arcs.and_then(|arcs| ObjectIdentifier::from_arcs(arcs).ok());
    policy.ok_or_else(|| LoadError::Policy { text: text.to_owned() })
}

fn read(path: &Path, kind: Kind) -> Result<Loaded<Vec<u8>>, LoadError> {
    // Names count, because people withdraw a CA by renaming its file, and download a CRL under a temporary name.
    let (what, limit, endings) = match kind {
        Kind::Certificate => ("certificate", CERTIFICATES_BYTES_MAX, ["pem", "crt", "cer", "der", "p7b", "p7c"]),
        Kind::Crl => ("CRL", CRL_FILE_BYTES_MAX, ["crl", "crls", "arl", "der", "pem", "r0"]),
    };
    let read_file =
        |file: &Path| files::read(file, what, limit).map(|bytes| split(&bytes, &file.to_string_lossy(), kind));
    if !path.is_dir() {
        return Ok(read_file(path)?);
    }
    let mut all = Loaded::default();
    for file in files::entries_of(path)? {
        let unused = |reason| LoadError::Unused { place: format!("`{}`", file.display()), reason };
        if file.metadata().is_ok_and(|found| !found.is_file()) {
            all.skipped.push(unused("it is not a regular file".to_owned()));
        } else if !endings.contains(&ending_of(&file).as_str()) {
            all.skipped.push(unused(format!("the name of a {what} file must end in .{}", endings.join(", ."))));
        } else {
            match read_file(&file) {
                Ok(found) => all.append(found),
                Err(error) => all.unusable.push(error.into()),
            }
        }
    }
    Ok(all)
}

/// OpenSSL numbers the CRLs of one issuer `r0`, `r1` and so on, which all count as `r0`.
fn ending_of(file: &Path) -> String {
    let ending = file.extension().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
    if ending.strip_prefix('r').is_some_and(|number| number.parse::<u32>().is_ok()) { "r0".to_owned() } else { ending }
}

fn split(bytes: &[u8], name: &str, kind: Kind) -> Loaded<Vec<u8>> {
    let (objects, mut found) = (bundle::split(bytes, kind), Loaded::default());
    let is_bundle = objects.len() > 1;
    // Certificates may lie beside CRLs, but a file that is named as a CRL and has none is a failed download.
    let is_misnamed = !objects.iter().any(|object| matches!(object, Object::Wanted(_)))
        && !["pem", "der"].contains(&ending_of(Path::new(name)).as_str());
    for (index, object) in objects.into_iter().enumerate() {
        let place = if is_bundle { format!("object {} of `{name}`", index + 1) } else { format!("`{name}`") };
        match object {
            Object::Wanted(der) => found.usable.push((place, der)),
            Object::Other(reason) if !is_misnamed => found.skipped.push(LoadError::Unused { place, reason }),
            Object::Other(reason) | Object::Damaged(reason) => found.unusable.push(LoadError::Unused { place, reason }),
        }
    }
    found
}
