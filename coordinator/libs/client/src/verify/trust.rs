//! The certificates that the user trusts, and the path to them.

use std::path::{Path, PathBuf};

use anyhow::ensure;
use warifu_document::signature::SignatureProblem;
use warifu_pki::{Certificate, TrustAnchor, verify_path};
use warifu_protocol::{AnchorKind, UnixMillis};

use crate::files;

/// Most trusted certificates, so that a wrong directory is noticed and not searched.
pub const TRUST_ANCHORS_MAX: usize = 64;

/// Most certificates that are tried between the signer's and a trusted one. They come with the document and prove
/// nothing themselves.
const INTERMEDIATES_MAX: usize = warifu_pki::path::INTERMEDIATES_MAX;

/// Reads trusted CA certificates from files (PEM, several in one; or DER) and from the files of directories.
///
/// # Errors
///
/// When a path cannot be read, holds no certificate or one that is no CA's, or when there are more than
/// [`TRUST_ANCHORS_MAX`].
pub fn load_anchors(paths: &[PathBuf]) -> anyhow::Result<Vec<Certificate>> {
    let mut anchors = Vec::new();
    for path in paths {
        if path.is_dir() {
            let entries = files::files_in(path, &CERTIFICATE_ENDINGS)?;
            ensure!(!entries.is_empty(), "{} holds no .pem, .crt, .cer, .der or .p7b file", path.display());
            for entry in entries {
                anchors.extend(load_file(&entry)?);
            }
        } else {
            anchors.extend(load_file(path)?);
        }
        ensure!(anchors.len() <= TRUST_ANCHORS_MAX, "more than {TRUST_ANCHORS_MAX} trusted certificates were given");
    }
    Ok(anchors)
}

const CERTIFICATE_ENDINGS: [&str; 6] = ["pem", "crt", "cer", "der", "p7b", "p7c"];

fn load_file(path: &Path) -> anyhow::Result<Vec<Certificate>> {
    let found = files::read_certificates(path)?;
    for certificate in &found {
        ensure!(
            certificate.is_ca(),
            "{} holds a certificate that is not a CA certificate: {}",
            path.display(),
            certificate.subject()
        );
    }
    Ok(found)
}

/// A certificate of a chain, and the one that issued it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Link {
    pub(super) certificate: Certificate,
    pub(super) issuer: Certificate,
}

/// Checks that `certificate` chains to one of `anchors` at the instant `at`. Returns that anchor, and the chain.
///
/// The policies of the HPKI differ from CA to CA, and the user has chosen the anchors, so any policy that the path
/// names is accepted.
pub(super) fn check_trust<'a>(
    certificate: &Certificate,
    intermediates: &[Certificate],
    anchors: &'a [Certificate],
    at: UnixMillis,
) -> Result<(&'a Certificate, Vec<Link>), SignatureProblem> {
    let intermediates: Vec<_> = intermediates
        .iter()
        .filter(|candidate| candidate.is_ca() && candidate.subject() == certificate.issuer())
        .take(INTERMEDIATES_MAX)
        .cloned()
        .collect();
    let policies: Vec<_> =
        intermediates.iter().chain([certificate]).flat_map(|part| part.policies().to_vec()).collect();
    let pinned: Vec<_> = anchors
        .iter()
        .map(|anchor| TrustAnchor {
            certificate: anchor.clone(),
            kind: AnchorKind::HpkiSigning,
            policies: policies.clone(),
        })
        .collect();
    let path = verify_path(certificate, &intermediates, &pinned, AnchorKind::HpkiSigning, at)
        .map_err(|source| SignatureProblem::Path { source })?;
    let found = path.anchor().certificate.hash();
    let anchor = anchors.iter().find(|anchor| anchor.hash() == found).expect("the path ends in one of the anchors");
    // A trusted CA can be revoked too, by a trusted one above it.
    let is_above = |one: &&Certificate| {
        one.subject() == anchor.issuer()
            && one.spki_hash() != anchor.spki_hash()
            && anchor.verify_signature(one.key()).is_ok()
    };
    let above = anchors.iter().find(is_above).map(|above| (anchor, above));
    let between = path.intermediate().map(|one| (one, anchor)).into_iter().chain(above);
    let links = [(certificate, path.issuer())].into_iter().chain(between);
    Ok((anchor, links.map(|(one, issuer)| Link { certificate: one.clone(), issuer: issuer.clone() }).collect()))
}
