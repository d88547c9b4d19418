//! The registrar as an officer's machine sees it: each dossier is compared with the file that the applicant signed.

use std::collections::BTreeSet;

use warifu_application::{Application, Dossier, Identity, Refusal, RegistrarClient, SignerAnchor, Submission, cms};
use warifu_client::clock::now;
use warifu_pki::Certificate;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{Blob, ClusterRecord, Sha256};

use super::anchors::Anchors;
use super::error::ApplicationError;
use super::terms::Terms;

/// A registrar, and the anchors against which this machine verifies its applications.
#[derive(Clone, Debug)]
pub struct Registrar {
    pub client: RegistrarClient,
    /// Without them, only the registrar vouches for the certificate that signed a legacy cluster's application.
    pub anchors: Option<Anchors>,
}

/// A dossier whose identifier, content and signer are those of the signed file, and whose decisions current officers
/// have signed for it.
pub(super) struct Verified {
    pub(super) dossier: Dossier,
    /// The reason why this machine's anchors do not vouch for the signer.
    pub(super) distrust: Option<Refusal>,
}

impl Registrar {
    /// Fetches the signed files and verifies the dossiers.
    pub(super) async fn verify(
        &self,
        mut dossiers: Vec<Dossier>,
        cluster: &ClusterRecord,
    ) -> Result<Vec<Verified>, ApplicationError> {
        let mut seen = BTreeSet::new();
        dossiers.retain(|dossier| seen.insert(dossier.id()));
        let originals = self.client.originals(&dossiers.iter().map(Dossier::id).collect::<Vec<_>>()).await?;
        let lists = issuer_lists(self.anchors.as_ref(), cluster);
        let mut verified = Vec::with_capacity(dossiers.len());
        for (mut dossier, original) in dossiers.into_iter().zip(originals) {
            let signer = signer_of(&dossier, &original, cluster)
                .map_err(|reason| self.client.false_answer(format!("application {} {reason}", dossier.short_id())))?;
            let id = dossier.id();
            dossier.decisions.retain(|signed| signed.decision.application == id && signed.is_authorized(cluster));
            let distrust = identify(&mut dossier, &signer, &lists).err();
            verified.push(Verified { dossier, distrust });
        }
        Ok(verified)
    }

    /// Returns the terms of new keys. The registrar's must obey the cluster's rules, and equal this machine's, if it has
    /// any.
    pub(super) async fn terms(&self, cluster: &ClusterRecord) -> Result<Terms, ApplicationError> {
        let stated = self.client.key_terms().await?;
        if let Some(rule) = stated.forbidden_by(cluster.key_rules()) {
            return Err(ApplicationError::TermsForbidden { stated, rule });
        }
        let own = self.anchors.as_ref().and_then(|anchors| anchors.keys.as_ref());
        if let Some(own) = own.filter(|own| **own != stated) {
            return Err(ApplicationError::OtherTerms { stated, own: own.clone() });
        }
        let unknown = |_| self.client.false_answer(format!("the suite {} is unknown", stated.suite));
        Ok(Terms {
            suite: stated.suite.parse().map_err(unknown)?,
            dealer: stated.dealer,
            at_sites: stated.at_sites,
            next_keys: stated.next_keys,
            is_own: own.is_some(),
        })
    }
}

/// Returns the lists of CAs that must each vouch for a signer. A strict cluster's list counts even if it is empty.
fn issuer_lists(own: Option<&Anchors>, cluster: &ClusterRecord) -> Vec<Vec<SignerAnchor>> {
    let pinned = cluster.is_strict().then(|| SignerAnchor::pinned(cluster));
    let own = own.map(|anchors| anchors.issuers.clone()).filter(|issuers| pinned.is_none() || !issuers.is_empty());
    own.into_iter().chain(pinned).collect()
}

/// Takes the signer's identity, and the doubts that follow from it, from her certificate.
fn identify(dossier: &mut Dossier, signer: &Certificate, lists: &[Vec<SignerAnchor>]) -> Result<(), Refusal> {
    // The certificate may expire while an accepted application is carried out.
    let at = dossier.acceptance().map_or_else(now, |decision| decision.at);
    for issuers in lists {
        dossier.signer.kind = issuers[SignerAnchor::find(issuers, signer, at)?].kind;
    }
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
        (signed.binding.credential != dossier.standing.credential, "was signed for another credential"),
        (signed.cluster != cluster.cluster, "was signed for another cluster"),
    ];
    faults.into_iter().find(|(is_found, _)| *is_found).map_or(Ok(signer), |(_, fault)| Err(fault.to_owned()))
}
