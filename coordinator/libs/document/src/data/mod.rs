//! The CSV data that clinics' and pharmacies' software produces: its check, and its wrapping in the service's XML.
//!
//! The data is never corrected, so that the signature covers exactly what the software wrote.

mod check;
#[cfg(test)]
mod tests;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use warifu_protocol::DocumentKind;

use super::error::DocumentError;
use super::finding::{Cause, Finding};
use super::prescriber::Prescriber;
use super::wrapper::{XSI, dispensing_around};
use super::xml::XmlDocument;

/// What is known of data that may be signed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckedData {
    /// What differs from the public samples, although no source forbids it.
    pub doubts: Vec<Finding>,
    /// Present for a prescription.
    pub prescriber: Option<Prescriber>,
}

/// Checks the data of a document of this kind.
///
/// # Errors
/// Returns the first reason to refuse it.
pub fn check_data(data: &[u8], kind: DocumentKind) -> Result<CheckedData, Finding> {
    let doubts = check::check(data, kind)?;
    Ok(CheckedData { doubts, prescriber: (kind == DocumentKind::Prescription).then(|| Prescriber::of_data(data)) })
}

/// As [`check_data`], for the data inside a document. The doctor's part of a dispensing record is not checked, because the
/// service has accepted it, and the pharmacy cannot change it.
///
/// # Errors
/// [`DocumentError::Data`], or another error when `xml` is not a document of this kind.
pub fn check_data_inside(xml: &str, kind: DocumentKind) -> Result<CheckedData, DocumentError> {
    let document = XmlDocument::parse(xml.as_bytes())?;
    document.expect_kind(kind)?;
    let element = document.element_at(match kind {
        DocumentKind::Prescription => &["Document", "Prescription", "PrescriptionDocument"],
        DocumentKind::Dispensing => &["Document", "Dispensing", "DispensingDocument"],
    })?;
    let text: String = document.tree().text_content_deep(element).split_ascii_whitespace().collect();
    let data = BASE64.decode(text).map_err(|_| Finding::of_data(Cause::NotBase64))?;
    Ok(check_data(&data, kind)?)
}

/// Wraps data in an unsigned prescription, without a check. It has no id, which the national service assigns to the signed
/// document. It is always [dispensable](crate::is_dispensable).
#[must_use]
pub fn prescription_of_data(data: &[u8]) -> String {
    prescription_around(data, "")
}

/// Wraps data in an unsigned dispensing record, without a check. The signed prescription is in it byte for byte, apart
/// from comments.
///
/// # Errors
/// Fails if `signed_prescription_xml` is not a prescription.
pub fn dispensing_of_data(data: &[u8], signed_prescription_xml: &str) -> Result<String, DocumentError> {
    dispensing_around(data, &XmlDocument::parse(signed_prescription_xml.as_bytes())?, "")
}

/// A prescription with this element for its id, or none.
pub(crate) fn prescription_around(data: &[u8], id: &str) -> String {
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?><Document xmlns:xsi=\"{XSI}\" id=\"Document\" \
         xsi:noNamespaceSchemaLocation=\"EP.xsd\"><Prescription><PrescriptionManagement id=\"PrescriptionManagement\">\
         <Version Value=\"EPS1.0\"/>{id}</PrescriptionManagement>\
         <PrescriptionDocument id=\"PrescriptionDocument\">{content}</PrescriptionDocument>\
         <PrescriptionSign></PrescriptionSign></Prescription></Document>",
        content = BASE64.encode(data),
    )
}
