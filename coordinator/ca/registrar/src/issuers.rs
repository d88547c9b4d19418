//! The CAs whose certificates may sign applications, and their CRLs.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use warifu_application::{ApplicationSigner, Identity, Reason, SignerAnchor};
use warifu_client::error::chain;
use warifu_client::trust::{FetchedCrl, LoadError, Loaded, describe, load_crls};
use warifu_pki::{Certificate, Crl, CrlError, Profile};
use warifu_protocol::UnixMillis;

use crate::config;
use crate::error::{Failure, StartError};
use crate::watched::Watched;

/// The difference between two clocks that is tolerated.
pub(crate) const SKEW_MILLIS: u64 = 5 * 60 * 1000;

pub(crate) struct Issuers {
    issuers: Vec<Issuer>,
    crl_millis_max: u64,
}

struct Issuer {
    anchor: SignerAnchor,
    /// The CRLs that this CA signed, and `None` for those of other CAs that share the directory.
    crls: Watched<Loaded<Option<Crl>>>,
}

impl Issuers {
    pub(crate) fn load(settings: &[config::Issuer], crl_hours: u16) -> Result<Self, StartError> {
        let load = |config::Issuer { kind, certificate, policies, crls }: &config::Issuer| {
            let issuer =
                Issuer { anchor: SignerAnchor::load(*kind, certificate, policies)?, crls: Watched::new(crls.clone()) };
            issuer.crls().map_err(StartError::Setting)?;
            Ok(issuer)
        };
        let issuers = settings.iter().map(load).collect::<Result<_, StartError>>()?;
        Ok(Self { issuers, crl_millis_max: u64::from(crl_hours) * 60 * 60 * 1000 })
    }

    /// Checks the usage, path, validity and revocation of a signature certificate. Without a fresh CRL it fails closed.
    /// The certificate must be valid at the time `valid_at`.
    pub(crate) fn check(
        &self,
        certificate: &Certificate,
        valid_at: UnixMillis,
        now: UnixMillis,
    ) -> Result<ApplicationSigner, Failure> {
        let issuer = &self.issuers[SignerAnchor::find(self.anchors(), certificate, valid_at)?];
        let crls = issuer.crls().map_err(Failure::Unavailable)?;
        let covering: Vec<&Crl> = crls.usable().flatten().filter(|crl| crl.covers(certificate).is_ok()).collect();
        if covering.iter().any(|crl| crl.is_revoked(certificate.serial()).is_some()) {
            return Err(Reason::CertificateRevoked.into());
        }
        let name = issuer.anchor.certificate().subject().to_string();
        let fresh = covering.into_iter().filter(|crl| self.is_reliable(crl, now)).max_by_key(|crl| crl.this_update());
        let crl = fresh.ok_or_else(|| Failure::Unavailable(no_fresh_crl(&name)))?;
        Ok(ApplicationSigner {
            kind: issuer.anchor.kind,
            identity: Identity::of(issuer.anchor.kind, certificate),
            certificate: certificate.hash(),
            issuer: name,
            crl: crl.hash(),
            crl_number: crl.number().to_string(),
        })
    }

    pub(crate) fn anchors(&self) -> impl Iterator<Item = &SignerAnchor> {
        self.issuers.iter().map(|issuer| &issuer.anchor)
    }

    /// Names each CA that has no fresh CRL.
    pub(crate) fn warnings(&self, now: UnixMillis) -> Vec<String> {
        let warning = |issuer: &Issuer| match issuer.crls() {
            Ok(crls) if crls.usable().flatten().any(|crl| self.is_reliable(crl, now)) => None,
            Ok(_) => Some(no_fresh_crl(&issuer.anchor.certificate().subject().to_string())),
            Err(reason) => Some(reason),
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
    fn crls(&self) -> Result<Arc<Loaded<Option<Crl>>>, String> {
        let own = |FetchedCrl { crl, .. }| match crl.verify(self.anchor.certificate()) {
            Ok(()) => Ok(Some(crl)),
            Err(CrlError::WrongIssuer { .. }) => Ok(None),
            Err(error) => Err(chain(&error)),
        };
        self.crls.current_of_many(
            |path: &Path| Ok(load_crls(path, Profile::RelyingParty).map_err(|error| chain(&error))?.refine(own)),
            |crls| !crls.unusable.iter().any(|error| matches!(error, LoadError::File(_))),
        )
    }
}

fn no_fresh_crl(issuer: &str) -> String {
    format!("the registrar has no fresh CRL of `{issuer}`; its operator must provide one")
}
