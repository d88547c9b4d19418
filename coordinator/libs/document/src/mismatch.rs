//! Comparison of a dispensing record's data with the prescription inside it.

use warifu_pki::folding::{is_legible, may_be_same_name};

use crate::records::{Records, date};
use crate::{SignaturePlace, XmlDocument};

/// The contradictions between a dispensing record and its prescription. A value that either lacks is not compared.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Mismatch {
    /// Record 7 names another id than the prescription's `PrescriptionId`.
    pub prescription: bool,
    /// Record 1 has another name or date of birth than the prescription's records 11 and 13, or either names several
    /// patients.
    pub patient: bool,
    /// One of them has no legible name of the patient.
    pub has_no_patient: bool,
}

impl Mismatch {
    /// Compares the two parts of a dispensing record. Any other document has no mismatch.
    #[must_use]
    pub fn of(document: &XmlDocument<'_>) -> Self {
        let prescription = document.element_at(SignaturePlace::ReferencedPrescription.signed_path());
        let (Ok(prescription), Some(dispensed)) = (prescription, Records::dispensed(document)) else {
            return Self::default();
        };
        let prescribed = Records::inside(document, prescription);
        let path = ["Document", "Dispensing", "ReferencePrescription", "PrescriptionManagement", "PrescriptionId"];
        let id = document.element_at(&path).ok().and_then(|element| document.attribute(element, "Value"));
        let id = id.unwrap_or_default().trim();
        let is_other = |[named]: [&str; 1]| !id.is_empty() && !named.is_empty() && !named.eq_ignore_ascii_case(id);
        let is_named = dispensed.numbered(1).any(|[name]| is_legible(name))
            && prescribed.numbered(11).any(|[_, name]| is_legible(name));
        Self {
            prescription: dispensed.numbered(7).any(is_other),
            patient: patient_differs(&prescribed, &dispensed),
            has_no_patient: !is_named,
        }
    }
}

fn patient_differs(prescribed: &Records, dispensed: &Records) -> bool {
    let (mut patients, mut customers) = (prescribed.numbered(11), dispensed.numbered(1));
    let patient @ [_, kanji, kana] = patients.next().unwrap_or_default();
    let customer @ [name, _, born] = customers.next().unwrap_or_default();
    let has_several = patients.any(|other| other != patient) || customers.any(|other| other != customer);
    // The readings are not compared with each other, because they differ even in the service's public sample.
    let name_differs =
        is_legible(name) && is_legible(kanji) && !may_be_same_name(name, kanji) && !may_be_same_name(name, kana);
    let mut births = prescribed.numbered(13).filter_map(|[day]| date(day));
    let birth_differs = date(born).is_some_and(|born| births.any(|day| day != born));
    has_several || name_differs || birth_differs
}

#[cfg(test)]
mod tests {
    use warifu_protocol::UnixMillis;

    use super::*;
    use crate::{dispensing_of_data, sample};

    #[test]
    fn a_record_of_another_prescription_or_patient_is_found() {
        let compare = |from, to, prescription: &str| {
            let data = sample::dispensing_data_on(UnixMillis(0), "id-a").replace(from, to);
            let xml = dispensing_of_data(data.as_bytes(), prescription).expect("a prescription");
            Mismatch::of(&XmlDocument::parse(xml.as_bytes()).expect("a document"))
        };
        for (from, to, prescription, patient) in [
            ("id-a", "ID-A", false, false),
            ("id-a", "", false, false),
            ("id-a", "id-b", true, false),
            ("\n11,", "\n7,id-b,\n11,", true, false),
            ("試験　患者", "試験患者", false, false),
            ("試験　患者", "シケン　カンジャ", false, false),
            ("ｼｹﾝ", "ｼｹｿ", false, false),
            ("20000101", "4120101", false, false),
            ("試験　患者", "試●　患者", false, false),
            ("試験　患者", "別●　患者", false, true),
            ("試験　患者", "別人　太郎", false, true),
            ("20000101", "20000102", false, true),
            ("\n11,", "\n1,別人　太郎,1,20000101\n11,", false, true),
        ] {
            assert_eq!(
                compare(from, to, &sample::prescription("id-a")),
                Mismatch { prescription, patient, has_no_patient: false },
                "{to}"
            );
        }
        assert!(compare("試験　患者", "", &sample::prescription("id-a")).has_no_patient);
        assert_eq!(compare("", "", &sample::new_prescription()), Mismatch::default(), "it has no id yet");
    }
}
