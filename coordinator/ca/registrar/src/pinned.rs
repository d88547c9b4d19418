//! What the cluster's roster allows the registrar, whatever its settings say.

use warifu_application::{GivenTerms, Refusal, SignerAnchor};
use warifu_pki::Certificate;
use warifu_protocol::{ClusterRecord, UnixMillis};

use crate::issuers::Issuers;

/// The settings that contradict the roster.
#[derive(Default, PartialEq, Eq, Debug)]
pub(crate) struct Misfits {
    /// No officer could carry out any application.
    pub(crate) fatal: Vec<String>,
    /// The registrar serves, but refuses some or all applicants.
    pub(crate) warnings: Vec<String>,
}

impl Misfits {
    pub(crate) fn of(keys: &GivenTerms, issuers: &Issuers, cluster: &ClusterRecord) -> Self {
        let mut misfits = Self::default();
        // Officers must still be able to read and refuse its applications.
        if let Err(unconverted) = cluster.check_converted() {
            misfits.warnings.push(unconverted.to_string());
            return misfits;
        }
        misfits.fatal.extend(keys.under(cluster.key_rules()).forbidden_by(cluster.key_rules()).map(|rule| {
            format!(
                "the cluster's key rule `{rule}` forbids the registrar's keys; its operator must set an RSA suite and \
                 `at_sites = true` in [keys], and remove any `dealer` there"
            )
        }));
        let pinned = SignerAnchor::pinned(cluster);
        let is_pinned = |own: &SignerAnchor| {
            pinned.iter().any(|one| one.kind == own.kind && one.certificate().hash() == own.certificate().hash())
        };
        let list = if issuers.anchors().any(is_pinned) { &mut misfits.warnings } else { &mut misfits.fatal };
        list.extend(issuers.anchors().filter(|own| !is_pinned(own)).map(|own| {
            format!(
                "the cluster does not pin `{}` as a CA of applicants; the security officers must pin it, or the \
                 registrar's operator must remove it from [[issuers]]",
                own.certificate().subject()
            )
        }));
        misfits
    }

    pub(crate) fn all(self) -> impl Iterator<Item = String> {
        self.fatal.into_iter().chain(self.warnings)
    }
}

/// Checks that the cluster pins the CA and the policy of a signature certificate.
pub(crate) fn check_signer(signer: &Certificate, cluster: &ClusterRecord, at: UnixMillis) -> Result<(), Refusal> {
    SignerAnchor::find(&SignerAnchor::pinned(cluster), signer, at).map(drop)
}
