//! The registrar as an officer's machine sees it: each dossier is compared with the file that the applicant signed.

use std::collections::BTreeSet;

use warifu_application::{Application, Dossier, Identity, Refusal, RegistrarClient, SignerAnchor, Submission, cms};
use warifu_client::clock::now;
use warifu_facts::applications::Obstacle;
use warifu_pages::Text;
use warifu_pki::Certificate;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{Blob, ClusterRecord, Sha256};

use super::error::ApplicationError;
use super::terms::Terms;

/// A dossier whose identifier, content and signer are those of the signed file, and whose decisions current officers
/// have signed for it.
pub(super) struct Verified {
    pub(super) dossier: Dossier,
    /// The reason why the cluster's anchors do not vouch for the signer.
    pub(super) distrust: Option<Obstacle>,
}

/// Fetches the signed files and verifies the dossiers.
pub(super) async fn verify(
    registrar: &RegistrarClient,
    mut dossiers: Vec<Dossier>,
    cluster: &ClusterRecord,
) -> Result<Vec<Verified>, ApplicationError> {
    let mut seen = BTreeSet::new();
    dossiers.retain(|dossier| seen.insert(dossier.id()));
    let originals = registrar.originals(&dossiers.iter().map(Dossier::id).collect::<Vec<_>>()).await?;
    let issuers = SignerAnchor::pinned(cluster);
    let untrusted =
        |refusal: Refusal| Obstacle::SignerUntrusted { reason: Text::new(refusal.japanese(), refusal.english()) };
    let mut verified = Vec::with_capacity(dossiers.len());
    for (mut dossier, original) in dossiers.into_iter().zip(originals) {
        let signer = signer_of(&dossier, &original, cluster)
            .map_err(|reason| registrar.false_answer(format!("application {} {reason}", dossier.short_id())))?;
        let id = dossier.id();
        dossier.decisions.retain(|signed| signed.decision.application == id && signed.is_authorized(cluster));
        let distrust = match cluster.check_converted() {
            Ok(()) => identify(&mut dossier, &signer, &issuers).err().map(untrusted),
            Err(_) => Some(Obstacle::Unconverted),
        };
        verified.push(Verified { dossier, distrust });
    }
    Ok(verified)
}

/// Returns the registrar's terms of new keys, which must obey the cluster's rules.
pub(super) async fn terms(registrar: &RegistrarClient, cluster: &ClusterRecord) -> Result<Terms, ApplicationError> {
    let stated = registrar.key_terms().await?;
    if let Some(rule) = stated.forbidden_by(cluster.key_rules()) {
        return Err(ApplicationError::TermsForbidden { stated, rule });
    }
    let unknown = |_| registrar.false_answer(format!("the suite {} is unknown", stated.suite));
    Ok(Terms {
        suite: stated.suite.parse().map_err(unknown)?,
        dealer: stated.dealer,
        at_sites: stated.at_sites,
        next_keys: stated.next_keys,
    })
}

/// Takes the signer's identity, and the doubts that follow from it, from her certificate.
fn identify(dossier: &mut Dossier, signer: &Certificate, issuers: &[SignerAnchor]) -> Result<(), Refusal> {
    // The certificate may expire while an accepted application is carried out.
    let at = dossier.acceptance().map_or_else(now, |decision| decision.at);
    dossier.signer.kind = issuers[SignerAnchor::find(issuers, signer, at)?].kind;
    dossier.signer.identity = Identity::of(dossier.signer.kind, signer);
    dossier.add_doubts(dossier.evident_doubts());
    Ok(())
}

/// Returns the certificate that signed exactly this application. An error continues "application ID".
fn signer_of(dossier: &Dossier, original: &Submission, cluster: &ClusterRecord) -> Result<Certificate, String> {
    let invalid = |refusal: Refusal| format!("has no valid signed file ({})", refusal.reason.code());
    let cms::Verified { content, signer } =
        cms::verify(original.cms.as_slice(), original.application.as_ref().map(Blob::as_slice)).map_err(invalid)?;
    let signed = Application::parse(&content).map_err(invalid)?;
    let faults = [
        (Sha256::new(sha256(&content)) != dossier.id(), "has the signed file of another application"),
        (signed != dossier.application, "differs from the file that was signed"),
        (signed.binding.credential != dossier.status.credential, "was signed for another credential"),
        (signed.cluster != cluster.cluster, "was signed for another cluster"),
    ];
    faults.into_iter().find(|(is_found, _)| *is_found).map_or(Ok(signer), |(_, fault)| Err(fault.to_owned()))
}
