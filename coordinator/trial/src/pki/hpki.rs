//! Trial CAs of the health-care PKI: one that certifies signing keys, one for authentication cards.

use std::path::Path;

use rcgen::SigningKey as _;
use warifu_document::{canonical_digest, embed};
use warifu_pki::{CertificateSerial, verify_csr};
use warifu_prescription::{SignatureFields, render_with};
use warifu_protocol::{AnchorEntry, AnchorKind, DocumentKind, RequestHash, SubjectFields, UnixMillis};
use warifu_threshold::Suite;
use warifu_threshold::rsa::KeySize;

use super::authority::{Authority, SubjectKey, authority_methods, random_serial, rsa_key};
use super::error::TrialPkiError;
use super::files;
use super::profile::{self, Validity, signing_validity};

/// A trial HPKI signing CA under a trial root: certifies the threshold keys of holders.
#[derive(Debug)]
pub struct TrialHpki(Authority);

/// A trial HPKI authentication CA under a trial root of its own: certifies cards of kind `hpki_card`.
#[derive(Debug)]
pub struct TrialHpkiAuthentication(Authority);

authority_methods!(TrialHpki, AnchorKind::HpkiSigning);
authority_methods!(TrialHpkiAuthentication, AnchorKind::HpkiAuthentication);

impl TrialHpki {
    /// As [`Self::anchor`], for the root above this CA.
    pub fn root_anchor(&self) -> Result<AnchorEntry, TrialPkiError> {
        Ok(self.0.root()?.anchor(Self::KIND))
    }

    /// Verifies a request and issues the signing certificate for its key and subject, with these hcRoles (1 to 16).
    ///
    /// # Errors
    ///
    /// [`TrialPkiError::Request`], [`TrialPkiError::Roles`] or [`TrialPkiError::Validity`] for what was asked.
    pub fn issue_signing_certificate(
        &self,
        csr: &[u8],
        roles: &[&str],
        validity: Validity,
    ) -> Result<Vec<u8>, TrialPkiError> {
        self.issue_named_certificate(csr, roles, None, validity)
    }

    /// As [`Self::issue_signing_certificate`], with the holder's name in Japanese if it is given.
    pub fn issue_named_certificate(
        &self,
        csr: &[u8],
        roles: &[&str],
        name: Option<&str>,
        validity: Validity,
    ) -> Result<Vec<u8>, TrialPkiError> {
        self.issue_under(profile::policy(Self::KIND), csr, roles, name, validity)
    }

    /// As [`Self::issue_signing_certificate`], under the production policy instead of the test policy.
    pub fn issue_production_certificate(
        &self,
        csr: &[u8],
        roles: &[&str],
        validity: Validity,
    ) -> Result<Vec<u8>, TrialPkiError> {
        self.issue_under(profile::HPKI_PRODUCTION_POLICY, csr, roles, None, validity)
    }

    /// Certifies a new doctor whose key is whole, as one on an HPKI card is, and signs this prescription as her.
    pub fn sign_as_new_doctor(
        &self,
        subject: &SubjectFields,
        name: &str,
        xml: &str,
        now: UnixMillis,
    ) -> Result<String, TrialPkiError> {
        let (key, kind) = (rsa_key()?, DocumentKind::Prescription);
        let (policy, subject, validity) =
            (profile::policy(Self::KIND), profile::holder(subject)?, signing_validity(now));
        let mut params = profile::end_entity(policy, Self::KIND, subject, &random_serial(), validity, &key)?;
        params.custom_extensions.extend([profile::roles(&["Medical Doctor"])?, profile::japanese_name(name)?]);
        let fields = SignatureFields {
            kind,
            request: RequestHash::new(rand::random()),
            document: canonical_digest(xml.as_bytes(), kind)?,
            signing_time: UnixMillis(now.as_secs() * 1000),
            certificate: &self.0.issue(&params, &key)?,
        };
        let rendered = render_with(&fields, Suite::Rsa(KeySize::Rsa2048))
            .expect("the certificate and the time are within the limits");
        let value =
            key.sign(&rendered.signed_info).map_err(|source| TrialPkiError::Make { what: "signature", source })?;
        Ok(embed(xml.as_bytes(), kind, &rendered.signature_element(&value))?)
    }

    fn issue_under(
        &self,
        policy: &str,
        csr: &[u8],
        roles: &[&str],
        name: Option<&str>,
        validity: Validity,
    ) -> Result<Vec<u8>, TrialPkiError> {
        let (subject, key) = verify_csr(csr).map_err(|source| TrialPkiError::Request { source })?;
        let key = SubjectKey::of_holder(&key)?;
        let mut params =
            profile::end_entity(policy, Self::KIND, profile::holder(&subject)?, &random_serial(), validity, &key)?;
        params.custom_extensions.push(profile::roles(roles)?);
        params.custom_extensions.extend(name.map(profile::japanese_name).transpose()?);
        self.0.issue(&params, &key)
    }
}

impl TrialHpkiAuthentication {
    /// Issues the authentication certificate of an HPKI card over its SubjectPublicKeyInfo (RSA-2048 or P-384), with
    /// the holder's name and hcRoles.
    ///
    /// # Errors
    ///
    /// [`TrialPkiError::CardKey`], [`TrialPkiError::CardKeyKind`], [`TrialPkiError::Roles`] or
    /// [`TrialPkiError::Validity`] for what was asked.
    pub fn issue_card_certificate(
        &self,
        spki: &[u8],
        subject: &SubjectFields,
        roles: &[&str],
        validity: Validity,
    ) -> Result<Vec<u8>, TrialPkiError> {
        let key = SubjectKey::of_card(spki)?;
        let (policy, subject) = (profile::policy(Self::KIND), profile::holder(subject)?);
        let mut params = profile::end_entity(policy, Self::KIND, subject, &random_serial(), validity, &key)?;
        params.custom_extensions.push(profile::roles(roles)?);
        self.0.issue(&params, &key)
    }
}
