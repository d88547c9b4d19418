//! A trial CA of the signature certificates of My Number Cards.

use std::path::Path;

use rcgen::SanType;
use warifu_application::{Date, JPKI_NAMES};
use warifu_pki::CertificateSerial;
use warifu_protocol::{AnchorKind, UnixMillis};

use super::authority::{Authority, SubjectKey, authority_methods, random_serial};
use super::error::TrialPkiError;
use super::files;
use super::profile::{self, Validity};

/// A trial JPKI signature CA. Registrars trust it, and a strict cluster pins it for applicants.
#[derive(Debug)]
pub struct TrialJpkiSignature(Authority);

/// The person in a signature certificate.
#[derive(Clone, Debug)]
pub struct Resident {
    /// Family and given name, separated by a space.
    pub name: String,
    /// The characters of the name that are substitutes for ones that JPKI cannot encode.
    pub substitutes: String,
    pub birth_date: Date,
    pub address: String,
}

authority_methods!(TrialJpkiSignature, AnchorKind::ApplicantJpki);

impl TrialJpkiSignature {
    /// Issues a signature certificate over a SubjectPublicKeyInfo (RSA-2048 or P-384). As in JPKI, its subject names
    /// nobody, and the person is in six otherNames.
    pub fn issue(&self, spki: &[u8], resident: &Resident, validity: Validity) -> Result<Vec<u8>, TrialPkiError> {
        let key = SubjectKey::of_card(spki)?;
        let (policy, subject) = (profile::policy(Self::KIND), profile::anonymous());
        let mut params = profile::end_entity(policy, Self::KIND, subject, &random_serial(), validity, &key)?;
        let other_name = |(arc, value): (u64, String)| {
            SanType::OtherName((JPKI_NAMES.arcs().map(u64::from).chain([arc]).collect(), value.into()))
        };
        params.subject_alt_names = (1..).zip(resident.fields()).map(other_name).collect();
        self.0.issue(&params, &key)
    }
}

impl Resident {
    fn fields(&self) -> [String; 6] {
        let name = self.name.split_whitespace().collect::<Vec<_>>().join("\u{3000}");
        let marks =
            name.chars().map(|character| if self.substitutes.contains(character) { '1' } else { '0' }).collect();
        let born = self.birth_date.to_string().replace('-', "");
        let era = 1 + ERA_STARTS.iter().filter(|start| born.as_str() >= **start).count();
        let unmarked = "0".repeat(self.address.chars().count());
        [name, marks, SEX_UNKNOWN.to_owned(), format!("{era}{born}"), self.address.clone(), unmarked]
    }
}

/// The first days of the eras after Meiji, which is era 1.
const ERA_STARTS: [&str; 4] = ["19120730", "19261225", "19890108", "20190501"];
const SEX_UNKNOWN: &str = "3";
