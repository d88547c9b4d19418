//! Applicants whose cards share one key, because a trial card's PIN is slow by design.

use std::sync::LazyLock;

use rcgen::{KeyPair, PublicKeyData as _, SigningKey as _};
use warifu_application::{Applicant, Application, Licence, Submission, cms};
use warifu_client::card::{Card, CardDescription, CardError, Pin};
use warifu_client::clock::now;
use warifu_pki::CertificateSerial;
use warifu_protocol::{AuthenticatorKind, CredentialId};
use warifu_testkit::trial_key_pair;
use warifu_trial::cluster::LocalCluster;
use warifu_trial::pki::{Resident, TrialJpkiSignature, Validity, signing_validity};

use super::{ADDRESS, NAME, born};

pub(crate) static KEY: LazyLock<KeyPair> = LazyLock::new(|| trial_key_pair(0));

/// A card with a certificate of [`KEY`].
pub(crate) struct SharedCard(Vec<u8>);

impl SharedCard {
    pub(crate) fn new(cluster: &LocalCluster, serial: usize) -> anyhow::Result<Self> {
        Self::valid(cluster, serial, signing_validity(now()))
    }

    pub(crate) fn valid(cluster: &LocalCluster, serial: usize, validity: Validity) -> anyhow::Result<Self> {
        let (spki, serial) = (KEY.subject_public_key_info(), CertificateSerial::new(serial.to_string().as_bytes())?);
        Ok(Self(cluster.jpki.issue_card_certificate(&spki, &serial, validity)?))
    }
}

impl Card for SharedCard {
    fn describe(&self) -> CardDescription {
        unreachable!("nobody is asked for a PIN")
    }

    fn certificate(&mut self) -> Result<Vec<u8>, CardError> {
        Ok(self.0.clone())
    }

    fn sign(&mut self, _: &Pin, message: &[u8]) -> Result<Vec<u8>, CardError> {
        KEY.sign(message).map_err(|_| CardError::Crypto { doing: "signing" })
    }
}

/// Fills in the application of the dentist with this number.
pub(crate) fn fill_in(
    cluster: &LocalCluster,
    number: impl ToString,
    credential: Option<CredentialId>,
    card: &mut dyn Card,
    pin: &Pin,
) -> anyhow::Result<Application> {
    let applicant =
        Applicant::new(NAME, "Hanako", Licence::Dentist, number.to_string().parse()?, "H22.4.20".parse()?, None)?;
    Ok(applicant.fill_in(cluster.genesis().cluster(), credential, AuthenticatorKind::MyNumberCard, card, pin, now())?)
}

/// Signs with a certificate that this CA issues for this name.
pub(crate) fn sign(application: &Application, ca: &TrialJpkiSignature, name: &str) -> anyhow::Result<Submission> {
    let birth_date = born(application.registration_number.to_string().parse()?).parse()?;
    let resident = Resident { name: name.into(), substitutes: String::new(), birth_date, address: ADDRESS.into() };
    let mut card = SharedCard(ca.issue(&KEY.subject_public_key_info(), &resident, signing_validity(now()))?);
    Ok(Submission::attached(cms::sign(&application.to_bytes(), &mut card, &Pin::on_reader())?))
}
