//! The CAs whose certificates may sign applications, and the revocation of these by CRLs or OCSP.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use tokio::task::block_in_place;
use warifu_application::{ApplicationSigner, Identity, Reason, SignerAnchor};
use warifu_client::error::chain;
use warifu_client::trust::{FetchedCrl, LoadError, Loaded, describe, load_crls};
use warifu_https::ocsp::ResponderSettings;
use warifu_pki::ocsp::{Authority, CertificateStatus};
use warifu_pki::{Certificate, Crl, CrlError, Profile};
use warifu_protocol::canonical::sha256;
use warifu_protocol::{ClusterRecord, Policy, Sha256, UnixMillis};

use crate::config;
use crate::error::{Failure, StartError};
use crate::ocsp::{Answers, Occasion};
use crate::watched::Watched;

/// The difference between two clocks that is tolerated.
pub(crate) const SKEW_MILLIS: u64 = 5 * 60 * 1000;

pub(crate) struct Issuers {
    issuers: Vec<Issuer>,
    answers: Answers,
    crl_millis_max: u64,
}

struct Issuer {
    anchor: SignerAnchor,
    /// The CRLs that this CA signed, and `None` for those of other CAs that share the directory.
    crls: Option<Watched<Loaded<Option<Crl>>>>,
}

impl Issuers {
    pub(crate) fn load(
        settings: &[config::Issuer],
        responders: &[ResponderSettings],
        crl_hours: u16,
    ) -> Result<Self, StartError> {
        let load = |config::Issuer { kind, certificate, policies, crls }: &config::Issuer| {
            let issuer = Issuer {
                anchor: SignerAnchor::load(*kind, certificate, policies)?,
                crls: crls.clone().map(Watched::new),
            };
            if crls.is_some() {
                issuer.crls().map_err(StartError::Setting)?;
            }
            Ok(issuer)
        };
        let issuers = settings.iter().map(load).collect::<Result<_, StartError>>()?;
        Ok(Self { issuers, answers: Answers::new(responders)?, crl_millis_max: u64::from(crl_hours) * 60 * 60 * 1000 })
    }

    /// Checks the usage, path, validity and revocation of a signature certificate. Without a fresh word from the source
    /// that the cluster pins for its CA, it fails closed. The certificate must be valid at the time `valid_at`.
    pub(crate) async fn check(
        &self,
        certificate: &Certificate,
        cluster: &ClusterRecord,
        occasion: Occasion,
        valid_at: UnixMillis,
        now: UnixMillis,
    ) -> Result<ApplicationSigner, Failure> {
        let issuer = &self.issuers[block_in_place(|| SignerAnchor::find(self.anchors(), certificate, valid_at))?];
        let crls = block_in_place(|| issuer.crls());
        let all = crls.iter().flat_map(|crls| crls.usable().flatten());
        let covering = Vec::from_iter(all.filter(|crl| crl.covers(certificate).is_ok()));
        // A revocation counts from either source.
        if covering.iter().any(|crl| crl.is_revoked(certificate.serial()).is_some()) {
            return Err(Reason::CertificateRevoked.into());
        }
        let name = issuer.anchor.certificate().subject().to_string();
        let (crl, crl_number, ocsp) = if let Some(authority) = issuer.authority(cluster) {
            match self.answers.status(&authority, certificate, &self.policy(cluster), occasion, now).await? {
                (CertificateStatus::Good, answer) => {
                    (Sha256::new(sha256(answer.as_slice())), String::new(), Some(answer))
                }
                _ => return Err(Reason::CertificateRevoked.into()),
            }
        } else {
            let fresh =
                covering.into_iter().filter(|crl| self.is_reliable(crl, now)).max_by_key(|crl| crl.this_update());
            let lack = || Failure::Unavailable(crls.as_ref().err().cloned().unwrap_or_else(|| no_fresh_crl(&name)));
            let crl = fresh.ok_or_else(lack)?;
            (crl.hash(), crl.number().to_string(), None)
        };
        Ok(ApplicationSigner {
            kind: issuer.anchor.kind,
            identity: Identity::of(issuer.anchor.kind, certificate),
            certificate: certificate.hash(),
            issuer: name,
            crl,
            crl_number,
            ocsp,
        })
    }

    /// Returns true if the responder of a login card's CA says that the card is revoked. Nodes hear of that only at the
    /// binding, when the key is already made. They then demand a good answer, so a missing one stops nothing here.
    pub(crate) async fn is_card_revoked(&self, card: &Certificate, cluster: &ClusterRecord, now: UnixMillis) -> bool {
        let Some(authority) = Authority::of_card(cluster, card) else { return false };
        let found = self.answers.status(&authority, card, &self.policy(cluster), Occasion::Submission, now).await;
        found.is_ok_and(|(status, _)| status != CertificateStatus::Good)
    }

    /// Returns the bounds of an OCSP answer, which are those of the registrar's CRLs.
    fn policy(&self, cluster: &ClusterRecord) -> Policy {
        Policy { crl_age_millis_max: self.crl_millis_max, clock_skew_millis_max: SKEW_MILLIS, ..cluster.policy.clone() }
    }

    pub(crate) fn anchors(&self) -> impl Iterator<Item = &SignerAnchor> {
        self.issuers.iter().map(|issuer| &issuer.anchor)
    }

    /// Names each CA that has no fresh CRL or no responder, whichever it needs.
    pub(crate) fn warnings(&self, cluster: &ClusterRecord, now: UnixMillis) -> Vec<String> {
        let warning = |issuer: &Issuer| {
            if let Some(authority) = issuer.authority(cluster) {
                return self.answers.responder(&authority.certificate).err();
            }
            match issuer.crls() {
                Ok(crls) if crls.usable().flatten().any(|crl| self.is_reliable(crl, now)) => None,
                Ok(_) => Some(no_fresh_crl(&issuer.anchor.certificate().subject().to_string())),
                Err(reason) => Some(reason),
            }
        };
        self.issuers.iter().filter_map(warning).collect()
    }

    /// Names the CRLs that are damaged or refused.
    pub(crate) fn unusable(&self) -> BTreeSet<String> {
        self.issuers.iter().flat_map(Issuer::crls).flat_map(|crls| describe(&crls.unusable)).collect()
    }

    /// As [`Self::unusable`], with the other files that lie among the CRLs.
    pub(crate) fn unused(&self) -> BTreeSet<String> {
        self.issuers.iter().flat_map(Issuer::crls).flat_map(|crls| crls.unused()).collect()
    }

    /// Returns whether a CRL can show that a certificate is not revoked.
    fn is_reliable(&self, crl: &Crl, now: UnixMillis) -> bool {
        crl.is_complete() && crl.freshness(now, self.crl_millis_max, SKEW_MILLIS).is_ok()
    }
}

impl Issuer {
    /// Returns `None` if the cluster does not pin OCSP for this CA.
    fn authority(&self, cluster: &ClusterRecord) -> Option<Authority> {
        Authority::pinned(cluster, self.anchor.certificate().spki_hash())
    }

    fn crls(&self) -> Result<Arc<Loaded<Option<Crl>>>, String> {
        let Some(crls) = &self.crls else {
            return Err(format!(
                "the cluster does not check the certificates of `{}` by OCSP; the registrar's operator must set `crls` in \
                 [[issuers]], or the security officers must pin OCSP for that CA",
                self.anchor.certificate().subject()
            ));
        };
        let own = |FetchedCrl { crl, .. }| match crl.verify(self.anchor.certificate()) {
            Ok(()) => Ok(Some(crl)),
            Err(CrlError::WrongIssuer { .. }) => Ok(None),
            Err(error) => Err(chain(&error)),
        };
        crls.current_of_many(
            |path: &Path| Ok(load_crls(path, Profile::RelyingParty).map_err(|error| chain(&error))?.refine(own)),
            |crls| !crls.unusable.iter().any(|error| matches!(error, LoadError::File(_))),
        )
    }
}

fn no_fresh_crl(issuer: &str) -> String {
    format!("the registrar has no fresh CRL of `{issuer}`; its operator must provide one")
}
