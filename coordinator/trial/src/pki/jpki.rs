//! A trial CA of My Number Cards.

use std::path::Path;

use warifu_pki::CertificateSerial;
use warifu_protocol::{AnchorKind, UnixMillis};

use super::authority::{Authority, SubjectKey, authority_methods};
use super::error::TrialPkiError;
use super::files;
use super::profile::{self, Validity};

/// A trial JPKI user-authentication CA: self-signed, as the real one.
#[derive(Debug)]
pub struct TrialJpki(Authority);

authority_methods!(TrialJpki, AnchorKind::JpkiUserAuthentication);

impl TrialJpki {
    /// Issues a card's user-authentication certificate over its SubjectPublicKeyInfo (RSA-2048 or P-384). It names
    /// nobody: its subject is C=JP and a random number.
    ///
    /// # Errors
    ///
    /// [`TrialPkiError::CardKey`], [`TrialPkiError::CardKeyKind`] or [`TrialPkiError::Validity`] for what was asked.
    pub fn issue_card_certificate(
        &self,
        spki: &[u8],
        serial: &CertificateSerial,
        validity: Validity,
    ) -> Result<Vec<u8>, TrialPkiError> {
        self.issue_card_certificate_at(None, spki, serial, validity)
    }

    /// As [`Self::issue_card_certificate`], with a CRL distribution point.
    pub fn issue_card_certificate_at(
        &self,
        point: Option<&str>,
        spki: &[u8],
        serial: &CertificateSerial,
        validity: Validity,
    ) -> Result<Vec<u8>, TrialPkiError> {
        let key = SubjectKey::of_card(spki)?;
        let (policy, subject) = (profile::policy(Self::KIND), profile::anonymous());
        let mut params = profile::end_entity(policy, Self::KIND, subject, serial, validity, &key)?;
        params.crl_distribution_points = point.map(profile::point).into_iter().collect();
        self.0.issue(&params, &key)
    }
}
