//! Detects data whose writer did not finish.
//!
//! The CSV has no closing record, and its last line needs no line feed. So a cut shows only where it leaves a
//! character, a record or a group of drugs incomplete. Data that ends after a whole drug looks whole.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use warifu_protocol::DocumentKind;

use super::error::{DataError, DocumentError};
use super::xml::XmlDocument;

/// Refuses an XML document whose embedded data is visibly cut off. Nothing else about the data is checked.
///
/// # Errors
/// [`DocumentError::Data`], or another error when `xml` is not a document of this kind.
pub fn check_not_cut_off(xml: &str, kind: DocumentKind) -> Result<(), DocumentError> {
    let document = XmlDocument::parse(xml.as_bytes())?;
    document.expect_kind(kind)?;
    let element = document.element_at(match kind {
        DocumentKind::Prescription => &["Document", "Prescription", "PrescriptionDocument"],
        DocumentKind::Dispensing => &["Document", "Dispensing", "DispensingDocument"],
    })?;
    let text: String = document.tree().text_content_deep(element).split_ascii_whitespace().collect();
    if text.is_empty() {
        return Err(DataError::Empty.into());
    }
    // Whole groups of four digits can be judged even when the base64 itself is cut off.
    let groups = &text.as_bytes()[..text.len() - text.len() % 4];
    let Ok(data) = BASE64.decode(groups) else { return Ok(()) };
    check_last_character(&data)?;
    Ok(check_end(&data, kind)?)
}

/// Refuses UTF-8 that ends inside a character.
pub(crate) fn check_last_character(data: &[u8]) -> Result<(), DataError> {
    match std::str::from_utf8(data) {
        Err(error) if error.error_len().is_none() => {
            let line = data.split(|byte| *byte == b'\n').count();
            Err(DataError::CutOff { line, missing: "its last character is incomplete" })
        }
        _ => Ok(()),
    }
}

/// Refuses data that ends inside a record, or before a drug that must follow.
pub(crate) fn check_end(data: &[u8], kind: DocumentKind) -> Result<(), DataError> {
    let text = String::from_utf8_lossy(data);
    let lines: Vec<&str> = text.trim_end_matches(['\r', '\n']).lines().collect();
    let Some((last, earlier)) = lines.split_last() else { return Ok(()) };
    let cut_off = |missing| Err(DataError::CutOff { line: lines.len(), missing });
    let is_prescription = kind == DocumentKind::Prescription;
    if !text.ends_with('\n') {
        let known = FIELDS.iter().find(|(known, _)| is_prescription && *known == number(last)).map(|(_, count)| *count);
        let seen = || earlier.iter().filter(|line| number(line) == number(last)).map(|line| fields(line)).min();
        let is_only_a_number = !last.contains(',') && last.bytes().all(|byte| byte.is_ascii_digit());
        let lacks_unit = is_prescription && number(last) == DRUG && fields(last) == DRUG_FIELDS && last.ends_with(',');
        if is_only_a_number || lacks_unit || fields(last) < known.or_else(seen).unwrap_or(0) {
            return cut_off("its last record lacks fields");
        }
    }
    let last_landmark = lines.iter().rev().map(|line| number(line)).find(|it| [PATIENT, GROUP, DRUG].contains(it));
    if is_prescription && last_landmark.is_some_and(|landmark| landmark != DRUG) {
        return cut_off("the data must end with a drug (record 201)");
    }
    Ok(())
}

fn number(record: &str) -> &str {
    record.split(',').next().unwrap_or_default()
}

fn fields(record: &str) -> usize {
    record.split(',').count()
}

const PATIENT: &str = "11";
/// Begins a group of drugs with one dosage (an "RP").
const GROUP: &str = "101";
const DRUG: &str = "201";
/// The last of them is the unit, which is never empty.
const DRUG_FIELDS: usize = 10;
/// Fields, with the number, of a prescription's drug and of the records that follow one, as public samples of the
/// national service have them. Other records are compared with earlier ones of the same number.
const FIELDS: [(&str, usize); 6] = [(DRUG, DRUG_FIELDS), ("211", 4), ("221", 13), ("231", 7), ("241", 5), ("281", 7)];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::prescription_around;
    use crate::{prescription_of_data, sample};

    #[test]
    fn of_all_cuts_after_the_patient_only_those_after_a_whole_drug_are_taken() {
        let first = sample::prescription_data();
        let second = "101,2,1,,5\n111,2,3,,１日１回,1\n201,2,1,1,2,999999998,試験散,3,1,包\n";
        let whole = format!("{first}{second}281,2,1,1,,粉砕,\n");
        let ends = [first.len(), first.len() + second.len(), whole.len()];
        for length in first.find("\n11,").expect("a patient") + 4..=whole.len() {
            let data = &whole.as_bytes()[..length];
            let looks_whole = ends.contains(&length) || ends.contains(&(length + 1));
            let shown = String::from_utf8_lossy(data);
            assert_eq!(prescription_of_data(data).is_ok(), looks_whole, "{shown}");
            let in_xml = check_not_cut_off(&prescription_around(data, ""), DocumentKind::Prescription);
            assert_eq!(in_xml.is_ok(), looks_whole, "in XML: {shown}");
        }
    }

    #[test]
    fn a_cut_is_named_as_such() {
        let data = sample::prescription_data().as_bytes();
        for (less, expected) in [(2, "last character is incomplete"), (8, "last record lacks fields")] {
            let said = prescription_of_data(&data[..data.len() - less]).expect_err(expected).to_string();
            assert!(said.contains("cut off at line 11") && said.contains(expected), "{said}");
        }
        let empty = check_not_cut_off(&prescription_around(b"", ""), DocumentKind::Prescription);
        assert!(matches!(empty, Err(DocumentError::Data(DataError::Empty))));
        assert!(check_end(b"CJ1\n201,1,a,3\n201,2,b", DocumentKind::Dispensing).is_err());
        assert!(check_end(b"CJ1\n201,1,a,3\n201,2,b,1", DocumentKind::Dispensing).is_ok());
    }
}
