//! Validation of the CSV data that clinics' and pharmacies' software produces, and its wrapping in the service's XML.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use warifu_protocol::DocumentKind;

use super::cut_off::{check_end, check_last_character};
use super::error::{DATA_BYTES_MAX, DataError, DocumentError};
use super::wrapper::{XSI, dispensing_around};
use super::xml::XmlDocument;

/// Checks the data of a document of this kind.
///
/// # Errors
/// Returns the first defect found.
pub fn check_data(data: &[u8], kind: DocumentKind) -> Result<(), DataError> {
    if data.is_empty() {
        return Err(DataError::Empty);
    }
    if data.len() > DATA_BYTES_MAX {
        return Err(DataError::TooLarge);
    }
    let Ok(text) = std::str::from_utf8(data) else {
        check_last_character(data)?;
        return Err(DataError::Encoding);
    };
    // ISO-2022-JP passes for UTF-8, apart from its escape characters.
    if text.starts_with('\u{feff}') || text.contains('\u{1b}') {
        return Err(DataError::Encoding);
    }
    if text.trim_start().starts_with('<') {
        return Err(DataError::Xml);
    }
    if let Some(end) = text.find('\r') {
        return Err(DataError::LineEnd { line: text[..end].matches('\n').count() + 1 });
    }
    let expected = match kind {
        DocumentKind::Prescription => "SJ1",
        DocumentKind::Dispensing => "CJ1",
    };
    if text.split(['\n', ',']).next() != Some(expected) {
        return Err(DataError::FirstRecord { expected, kind });
    }
    // With none after the first, the empty rest is no record either.
    let records = text.trim_end_matches('\n').split_once('\n').map_or("", |(_, records)| records);
    match records.split('\n').position(|record| !is_record(record)) {
        Some(place) => Err(DataError::Record { line: place + 2 }),
        None => Ok(()),
    }
}

fn is_record(line: &str) -> bool {
    // A conversion leaves the replacement character where it lost one.
    let is_damage =
        |character: char| (character.is_control() && character != '\t') || character == char::REPLACEMENT_CHARACTER;
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|character| character.is_ascii_digit());
    !line.contains(is_damage) && line.split_once(',').is_some_and(|(number, _)| is_number(number))
}

/// Wraps this data in an unsigned prescription. It has no id, which the national service assigns to the signed
/// document. It is always [dispensable](crate::is_dispensable).
///
/// # Errors
/// Fails if the data is refused or visibly cut off.
pub fn prescription_of_data(data: &[u8]) -> Result<String, DataError> {
    check_data(data, DocumentKind::Prescription)?;
    check_end(data, DocumentKind::Prescription)?;
    Ok(prescription_around(data, ""))
}

/// An unsigned dispensing of this data, with the signed prescription in it: byte for byte, apart from comments.
///
/// # Errors
/// [`DocumentError::Data`], or another one when `signed_prescription_xml` is not a prescription.
pub fn dispensing_of_data(data: &[u8], signed_prescription_xml: &str) -> Result<String, DocumentError> {
    check_data(data, DocumentKind::Dispensing)?;
    check_end(data, DocumentKind::Dispensing)?;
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

#[cfg(test)]
mod tests {
    use encoding_rs::SHIFT_JIS;

    use super::*;
    use crate::sample;

    #[test]
    fn data_that_the_service_would_refuse_is_refused_by_its_fault() {
        let good = "SJ1\n1,1,9999999,13,架空診療所\n5,,ﾐﾎﾝ ｲﾁﾛｳ,見本　一郎";
        let (shift_jis, _, _) = SHIFT_JIS.encode(good);
        let utf16: Vec<u8> = std::iter::once(0xfeff).chain(good.encode_utf16()).flat_map(u16::to_le_bytes).collect();
        let check = |data: &[u8]| check_data(data, DocumentKind::Prescription);
        assert_eq!(check(good.as_bytes()), Ok(()));
        assert_eq!(check(format!("{good}\n").as_bytes()), Ok(()), "with or without a last line end");
        let (long, marked, windows) =
            (vec![b'S'; DATA_BYTES_MAX + 1], format!("\u{feff}{good}"), good.replacen('\n', "\r\n", 1));
        let record = |line| Err(DataError::Record { line });
        let rows: [(&[u8], Result<(), DataError>); 21] = [
            (b"", Err(DataError::Empty)),
            (&long, Err(DataError::TooLarge)),
            (marked.as_bytes(), Err(DataError::Encoding)),
            (&utf16, Err(DataError::Encoding)),
            (&shift_jis, Err(DataError::Encoding)),
            (b"SJ1\n\xff\xfe\xfd", Err(DataError::Encoding)),
            (b"SJ1\n1,\x1b$B;n83\x1b(B\n", Err(DataError::Encoding)),
            (windows.as_bytes(), Err(DataError::LineEnd { line: 1 })),
            (b"SJ1\n1,1\r2", Err(DataError::LineEnd { line: 2 })),
            (b" <?xml version=\"1.0\"?><Document/>", Err(DataError::Xml)),
            (b"CJ1\n1,2", Err(DataError::FirstRecord { expected: "SJ1", kind: DocumentKind::Prescription })),
            (b"SJ10\n1,2", Err(DataError::FirstRecord { expected: "SJ1", kind: DocumentKind::Prescription })),
            (b"SJ1\n", record(2)),
            (b"SJ1", record(2)),
            (b"SJ1\n1,1\n20", record(3)),
            (b"SJ1\n1;1;2\n", record(2)),
            (b"SJ1\n1,1\n\n2,1\n", record(3)),
            (b"SJ1\n1E+00,1\n", record(2)),
            ("SJ1\n１,1\n".as_bytes(), record(2)),
            (b"SJ1\n1,1\n2,\0\n", record(3)),
            ("SJ1\n1,\u{fffd}田\n".as_bytes(), record(2)),
        ];
        for (data, expected) in rows {
            assert_eq!(check(data), expected, "{:?}", String::from_utf8_lossy(&data[..data.len().min(40)]));
        }
        assert_eq!(check_data(b"CJ1\n1,2", DocumentKind::Dispensing), Ok(()));
    }

    #[test]
    fn wrapped_data_of_any_size_is_dispensable() {
        let start = "SJ1\n1,<a xmlns:b='relative' id='Dispensing'/>&#13;";
        for length in [0, 1, 2, DATA_BYTES_MAX - start.len() - 1] {
            let xml = prescription_of_data(format!("{start}{}\n", "=".repeat(length)).as_bytes()).expect("good data");
            assert!(crate::is_dispensable(&XmlDocument::parse(xml.as_bytes()).expect("a document")), "{length}");
        }
    }

    #[test]
    fn document_embeds_data_verbatim_without_id() {
        let data = "SJ1\n5,,ﾐﾎﾝ ｲﾁﾛｳ,見本　一郎\n".as_bytes();
        let xml = prescription_of_data(data).expect("good data");
        let content = xml
            .split_once("id=\"PrescriptionDocument\">")
            .and_then(|(_, rest)| rest.split_once('<'))
            .expect("its element")
            .0;
        assert_eq!(BASE64.decode(content).expect("base64"), data);
        assert!(!xml.contains("PrescriptionId"));
        let dispensing = dispensing_of_data(b"CJ1\n1,2\n", &sample::prescription("mine")).expect("good data");
        assert!(dispensing.contains("<PrescriptionId Value=\"mine\"/>") && !dispensing.contains("DispensingId"));
        assert!(matches!(dispensing_of_data(b"CJ1\n1,2\n", &dispensing), Err(DocumentError::WrongKind { .. })));
    }
}
