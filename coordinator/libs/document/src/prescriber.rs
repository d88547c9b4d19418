//! The facility and the doctor that a prescription's data names.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::{SignaturePlace, XmlDocument};

/// The contents of records 1 and 5. A record that is repeated gives several values.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Prescriber {
    /// Facility codes of ten digits: prefecture, fee schedule and institution.
    pub facilities: Vec<String>,
    /// Doctors' names in Japanese.
    pub names: Vec<String>,
}

impl Prescriber {
    /// Reads the prescription that a signature at `place` covers. Data that cannot be read names nobody.
    #[must_use]
    pub fn at(document: &XmlDocument<'_>, place: SignaturePlace) -> Self {
        let Ok(element) = place.signed_element(document) else { return Self::default() };
        let digits: String = document.tree().text_content_deep(element).split_ascii_whitespace().collect();
        Self::of_data(&BASE64.decode(digits).unwrap_or_default())
    }

    fn of_data(data: &[u8]) -> Self {
        let mut found = Self::default();
        for record in String::from_utf8_lossy(data).lines() {
            match Vec::from_iter(record.splitn(5, ',').map(str::trim))[..] {
                ["1", schedule, code, prefecture, ..] => found.facilities.push(format!("{prefecture}{schedule}{code}")),
                ["5", _, _, name, ..] => found.names.push(name.to_owned()),
                _ => {}
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_counts_wherever_it_stands_and_no_cut_causes_a_panic() {
        let data = "SJ1\n1,1,8000010,09,病院\n11,1,患者,ｶﾝｼﾞｬ\n5,,ｲｼｬ,医者　三郎\r\n51,1\n5,,,別人".as_bytes();
        let Prescriber { facilities, names } = Prescriber::of_data(data);
        assert!(facilities == ["0918000010"] && names == ["医者　三郎", "別人"]);
        for end in 0..data.len() {
            assert!(!Prescriber::of_data(&data[..end]).names.concat().contains("患者"));
        }
    }
}
