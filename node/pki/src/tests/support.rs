//! The kit's CAs, with certificates and anchors in this crate's own types.

use const_oid::ObjectIdentifier;
use der::asn1::OctetString;
use rcgen::{BasicConstraints, CertificateParams, CertificateRevocationListParams, IsCa, PublicKeyData, SerialNumber};
use warifu_protocol::{AnchorKind, SubjectFields};
use warifu_testkit::{Ca, revoked};
pub(super) use warifu_testkit::{DAY, NOW, RawKey, hc_roles, policies, resign, resign_crl, set_validity};
use x509_cert::ext::Extension;

use crate::{Certificate, TrustAnchor};

/// The policy of JPKI user-authentication certificates.
pub(super) const CARD_POLICY: &str = "1.2.392.200149.8.5.1.3.30";
/// The policy of HPKI signing test certificates.
pub(super) const SIGNING_POLICY: &str = "1.2.392.100495.1.5.1.1.0.1";

pub(super) fn oid(text: &str) -> ObjectIdentifier {
    ObjectIdentifier::new(text).unwrap()
}

pub(super) fn extension(id: &str, critical: bool, value: &[u8]) -> Extension {
    Extension { extn_id: oid(id), critical, extn_value: OctetString::new(value).unwrap() }
}

pub(super) struct TestCa(pub(super) Ca);

impl TestCa {
    pub(super) fn root(name: &str) -> Self {
        Self::root_with(name, |_| {})
    }

    pub(super) fn root_with(name: &str, edit: impl FnOnce(&mut CertificateParams)) -> Self {
        Self(Ca::with(AnchorKind::JpkiUserAuthentication, name, edit))
    }

    pub(super) fn under(&self, name: &str, edit: impl FnOnce(&mut CertificateParams)) -> Self {
        Self(self.0.under(1, name, |params| {
            (params.is_ca, params.custom_extensions) = (IsCa::Ca(BasicConstraints::Unconstrained), Vec::new());
            edit(params);
        }))
    }

    pub(super) fn issue(&self, params: &CertificateParams, key: &impl PublicKeyData) -> Vec<u8> {
        self.0.issue(params, key).0
    }

    pub(super) fn certificate(&self) -> Certificate {
        Certificate::parse(self.0.der.as_slice()).unwrap()
    }

    pub(super) fn anchor(&self, kind: AnchorKind, policies: &[&str]) -> TrustAnchor {
        let policies = policies.iter().map(|policy| oid(policy)).collect();
        TrustAnchor { certificate: self.certificate(), kind, policies }
    }

    pub(super) fn crl(&self, serials: &[&[u8]]) -> Vec<u8> {
        self.crl_with(serials, |_| {})
    }

    pub(super) fn crl_with(
        &self,
        serials: &[&[u8]],
        edit: impl FnOnce(&mut CertificateRevocationListParams),
    ) -> Vec<u8> {
        self.0.crl_with(7, NOW, &[], |params| {
            params
                .revoked_certs
                .extend(serials.iter().map(|serial| revoked(SerialNumber::from_slice(serial), NOW.minus(DAY))));
            edit(params);
        })
    }
}

/// A My Number Card's authentication certificate as it should be.
pub(super) fn card_params() -> CertificateParams {
    warifu_testkit::card_params(0, CARD_POLICY)
}

pub(super) fn subject() -> SubjectFields {
    SubjectFields::new("JP", Some("Trial Clinic".to_owned()), "Hanako Iryo", "TRIAL-0001").unwrap()
}

/// An HPKI signing certificate as it should be.
pub(super) fn signing_params() -> CertificateParams {
    warifu_testkit::signing_params(&subject(), "Medical Doctor", SIGNING_POLICY)
}
