//! The comparison of an unsigned document with the person and the facility that are about to sign it.

use warifu_document::{Mismatch, Party, Prescriber, XmlDocument, is_dispensable};
use warifu_pki::folding::{is_legible, may_be_same_name};

use super::checks::Concern;

/// The holder who is about to sign, and her facility.
#[derive(Debug, Clone, Copy)]
pub struct Signatory<'a> {
    /// Her name in Japanese, if it is known.
    pub name: Option<&'a str>,
    /// The facility's id, which is compared only if it is a code of ten digits.
    pub facility: &'a str,
}

impl Signatory<'_> {
    /// Returns the concerns that an unsigned prescription raises. `own_xml` is absent if Warifu has wrapped the data itself.
    #[must_use]
    pub fn concerns_of_prescription(self, prescriber: &Prescriber, own_xml: Option<&str>) -> Vec<Concern> {
        let mut concerns = self.compare(&prescriber.party, Concern::SignerDiffers, Concern::FacilityDiffers);
        let document = own_xml.and_then(|xml| XmlDocument::parse(xml.as_bytes()).ok());
        concerns.extend(document.filter(|one| !is_dispensable(one)).map(|_| Concern::NotDispensable));
        concerns
    }

    /// Returns the concerns that an unsigned dispensing record raises.
    pub(super) fn concerns_of_dispensing(self, document: &XmlDocument<'_>) -> Vec<Concern> {
        let Mismatch { prescription, patient, has_no_patient } = Mismatch::of(document);
        let mut concerns =
            self.compare(&Party::dispensing(document), Concern::PharmacistDiffers, Concern::PharmacyDiffers);
        if has_no_patient && !concerns.contains(&Concern::NotCompared) {
            concerns.push(Concern::NotCompared);
        }
        concerns.extend(prescription.then_some(Concern::PrescriptionDiffers));
        concerns.extend(patient.then_some(Concern::PatientDiffers));
        concerns
    }

    fn compare(self, named: &Party, other_person: Concern, other_facility: Concern) -> Vec<Concern> {
        let code = Some(self.facility).filter(|id| id.len() == 10 && id.bytes().all(|byte| byte.is_ascii_digit()));
        let name = self.name.filter(|_| named.names.iter().any(|name| is_legible(name)));
        let code = code.filter(|_| !named.facilities.is_empty());
        let found = [
            (other_person, name.is_some_and(|own| names_another(named, &[own]))),
            (other_facility, code.is_some_and(|own| named.names_other_facility(own))),
            (Concern::NotCompared, name.is_none() || code.is_none()),
        ];
        found.into_iter().filter_map(|(concern, is_so)| is_so.then_some(concern)).collect()
    }
}

/// Returns true if the data has a legible name that is none of the signer's.
pub(super) fn names_another(named: &Party, own: &[impl AsRef<str>]) -> bool {
    let is_hers = |name: &String| own.iter().any(|own| may_be_same_name(own.as_ref(), name));
    named.names.iter().any(|name| is_legible(name) && !is_hers(name))
}
