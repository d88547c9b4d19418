//! The CAs whose certificates may sign applications, and their CRLs.

use std::path::Path;
use std::sync::Arc;

use warifu_application::{Identity, Reason, Signer, SignerAnchor};
use warifu_client::error::chain;
use warifu_client::files;
use warifu_pki::{Certificate, Crl};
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
    /// The CRLs that this CA signed.
    crls: Watched<Vec<Crl>>,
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
    ) -> Result<Signer, Failure> {
        let issuer = &self.issuers[SignerAnchor::find(self.anchors(), certificate, valid_at)?];
        let crls = issuer.crls().map_err(Failure::Unavailable)?;
        let covering: Vec<&Crl> = crls.iter().filter(|crl| crl.covers(certificate).is_ok()).collect();
        if covering.iter().any(|crl| crl.is_revoked(certificate.serial()).is_some()) {
            return Err(Reason::CertificateRevoked.into());
        }
        let name = issuer.anchor.certificate().subject().to_string();
        let fresh = covering.into_iter().filter(|crl| self.is_fresh(crl, now)).max_by_key(|crl| crl.this_update());
        let crl = fresh.ok_or_else(|| Failure::Unavailable(no_fresh_crl(&name)))?;
        Ok(Signer {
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
            Ok(crls) if crls.iter().any(|crl| self.is_fresh(crl, now)) => None,
            Ok(_) => Some(no_fresh_crl(&issuer.anchor.certificate().subject().to_string())),
            Err(reason) => Some(reason),
        };
        self.issuers.iter().filter_map(warning).collect()
    }

    fn is_fresh(&self, crl: &Crl, now: UnixMillis) -> bool {
        crl.freshness(now, self.crl_millis_max, SKEW_MILLIS).is_ok()
    }
}

impl Issuer {
    fn crls(&self) -> Result<Arc<Vec<Crl>>, String> {
        self.crls.current(|path: &Path| {
            let mut own = Vec::new();
            for der in files::read_crls(path).map_err(|error| chain(&error))? {
                let crl = Crl::parse(&der).map_err(|error| format!("`{}`: {}", path.display(), chain(&error)))?;
                // Several CAs may share a directory.
                own.extend(crl.verify(self.anchor.certificate()).is_ok().then_some(crl));
            }
            Ok(own)
        })
    }
}

fn no_fresh_crl(issuer: &str) -> String {
    format!("the registrar has no fresh CRL of `{issuer}`; its operator must provide one")
}
