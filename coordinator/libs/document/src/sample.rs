//! Fictitious documents for trials and tests, in the service's format.

use warifu_protocol::{DocumentId, DocumentKind, UnixMillis};

use super::data::prescription_around;
use super::embed::Gap;
use super::error::DocumentError;
use super::place::SignaturePlace;
use super::prescriber::Prescriber;
use super::records::Records;
use super::wrapper::dispensing_around;
use super::xml::XmlDocument;

/// Returns an unsigned prescription as a clinic's software produces it. It has no id, which the national service
/// assigns to the signed document.
#[must_use]
pub fn new_prescription() -> String {
    prescription_around(PRESCRIPTION_CSV.as_bytes(), "")
}

/// The data of a prescription alone, as a clinic's software writes it before there is any XML.
#[must_use]
pub const fn prescription_data() -> &'static str {
    PRESCRIPTION_CSV
}

/// As [`prescription_data`], issued on the day of `at` in Japan instead of 1 April 2026.
#[must_use]
pub fn prescription_data_on(at: UnixMillis) -> String {
    PRESCRIPTION_CSV.replace("20260401", &at.format_in_japan("%Y%m%d"))
}

/// As [`new_prescription`], issued on the day of `at` in Japan.
#[must_use]
pub fn new_prescription_on(at: UnixMillis) -> String {
    prescription_around(prescription_data_on(at).as_bytes(), "")
}

/// Returns the data of a pharmacy that dispenses the sample prescription on the day of `at` in Japan.
/// `prescription_id` is empty for a prescription that has none.
#[must_use]
pub fn dispensing_data_on(at: UnixMillis, prescription_id: &str) -> String {
    format!(
        "CJ1,\n1,試験　患者,1,20000101,,,,,,,ｼｹﾝ ｶﾝｼﾞｬ\n5,{day},\n7,{prescription_id},\n\
         11,割符試験薬局,13,4,0000001,100-0001,東京都試験区一丁目二番,,\n15,試験　薬剤師,,\n\
         51,割符試験クリニック,13,1,0000001,\n55,試験　医師,内科,\n\
         201,1,試験用錠剤　５ｍｇ,3,錠,2,999999999,\n301,1,１日３回毎食後　服用,7,日分,1,3,,\n",
        day = at.format_in_japan("%Y%m%d"),
    )
}

/// An unsigned prescription with an id. `document_id` should be a UUID; it must not need escaping in XML.
#[must_use]
pub fn prescription(document_id: &str) -> String {
    prescription_around(PRESCRIPTION_CSV.as_bytes(), &format!("<PrescriptionId Value=\"{document_id}\"/>"))
}

/// An unsigned dispensing of a signed prescription on its day of issue, as a pharmacy's software makes it: without an
/// id.
///
/// # Errors
///
/// [`DocumentError`] when `signed_prescription_xml` is not a prescription.
pub fn new_dispensing(signed_prescription_xml: &str) -> Result<String, DocumentError> {
    dispensing_with(signed_prescription_xml, "")
}

/// As [`new_dispensing`], with an id.
///
/// # Errors
///
/// [`DocumentError`] when `signed_prescription_xml` is not a prescription.
pub fn dispensing(signed_prescription_xml: &str, document_id: &str) -> Result<String, DocumentError> {
    dispensing_with(signed_prescription_xml, &format!("<DispensingId Value=\"{document_id}\"/>"))
}

fn dispensing_with(signed_prescription_xml: &str, id: &str) -> Result<String, DocumentError> {
    let prescription = XmlDocument::parse(signed_prescription_xml.as_bytes())?;
    let day = Prescriber::at(&prescription, SignaturePlace::Prescription).issued.unwrap_or(UnixMillis(0));
    let prescription_id = prescription.document_id().map(|id| id.to_string()).unwrap_or_default();
    dispensing_around(dispensing_data_on(day, &prescription_id).as_bytes(), &prescription, id)
}

/// Does what the national service does with a signed document, outside what is signed: it adds the id, and a prescription's
/// drugs under both kinds of code. A document that has an id stays as it is.
///
/// # Errors
///
/// [`DocumentError`] when it is no document of the service, or has no place for an id.
pub fn register(xml: &str, document_id: &DocumentId) -> Result<String, DocumentError> {
    let document = XmlDocument::parse(xml.as_bytes())?;
    let (management, name): (&[&str], _) = match document.kind()? {
        DocumentKind::Prescription => (&["Document", "Prescription", "PrescriptionManagement"], "PrescriptionId"),
        DocumentKind::Dispensing => (&["Document", "DispensingManagement"], "DispensingId"),
    };
    let management = document.element_at(management)?;
    if document.children_named(management, None, name).next().is_some() {
        return Ok(xml.to_owned());
    }
    let id = format!("<{name} Value=\"{document_id}\"/>");
    let mut additions = vec![(Gap::inside(&document, management), id)];
    if let Ok(data) = document.element_at(SignaturePlace::Prescription.signed_path()) {
        additions.push((Gap::after(&document, data), converted_codes(&Records::inside(&document, data))));
    }
    additions.sort_by_key(|(gap, _)| gap.start());
    Ok(additions.iter().rev().fold(xml.to_owned(), |xml, (gap, content)| gap.fill(&xml, content)))
}

/// Without the service's master files, a code of the other kind can only be a placeholder.
fn converted_codes(records: &Records) -> String {
    let convert = |[group, place, class, kind, code, name, quantity, potency, unit]: [&str; 9]| {
        let codes = [("RE", "2", "999999999"), ("YJ", "4", "9999999X9999")].map(|(element, wanted, placeholder)| {
            let code = if kind == wanted { code } else { placeholder };
            let record = ["201", group, place, class, wanted, code, name, quantity, potency, unit].join(",");
            let text = record.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
            format!("<Conversion{element}code>{text}</Conversion{element}code>")
        });
        format!("<ConversionPharmaceuticalCode>{}</ConversionPharmaceuticalCode>", codes.concat())
    };
    let drugs = String::from_iter(records.numbered(201).map(convert));
    let name = "AdditionalPrescriptionInformation";
    format!("<{name} id=\"{name}\">{drugs}</{name}>")
}

const PRESCRIPTION_CSV: &str = "SJ1\n1,1,0000001,13,割符試験クリニック\n2,1000001,東京都試験区一丁目一番\n\
    5,9000001,シケン　イシ,試験　医師\n11,9000002,試験　患者,ｼｹﾝ ｶﾝｼﾞｬ\n12,1\n13,20000101\n51,20260401\n\
    101,1,1,,7\n111,1,3,,１日３回毎食後　服用,1\n201,1,1,1,2,999999999,試験用錠剤　５ｍｇ,3,1,錠\n";
