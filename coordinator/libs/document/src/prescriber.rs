//! The facility, the signer and the day of issue that a document's data names.

use jiff::civil::Date;
use warifu_protocol::UnixMillis;
use warifu_protocol::limits::DAY_MILLIS;

use crate::records::{Records, date};
use crate::{SignaturePlace, XmlDocument};

/// The facility and the person that a document names as its own. A record that is repeated gives several values.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Party {
    /// Facility codes of ten digits: prefecture, fee schedule and institution. An empty fee schedule is a `?`.
    pub facilities: Vec<String>,
    /// Names in Japanese.
    pub names: Vec<String>,
}

/// The contents of a prescription's records 1, 5, 51 and 52.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Prescriber {
    pub party: Party,
    /// The start, in Japan, of the latest day of issue. It is `None` if no record 51 holds a date.
    pub issued: Option<UnixMillis>,
    /// True if a record 51 holds something else, which a person might still read as a date.
    pub has_unreadable_day: bool,
    /// The end of the period in which it may be dispensed.
    pub end: Option<UnixMillis>,
}

impl Prescriber {
    /// The period of a prescription without record 52, from the start of its day of issue. Article 20 of the rules for
    /// insured medical care sets it.
    pub const USUAL_PERIOD_MILLIS: u64 = 4 * DAY_MILLIS;

    /// Reads the prescription that a signature at `place` covers. Data that cannot be read names nobody.
    #[must_use]
    pub fn at(document: &XmlDocument<'_>, place: SignaturePlace) -> Self {
        let Ok(element) = place.signed_element(document) else { return Self::default() };
        Self::of_records(&Records::inside(document, element))
    }

    /// Reads a prescription's data before it is wrapped in XML.
    #[must_use]
    pub fn of_data(data: &[u8]) -> Self {
        Self::of_records(&Records::without_drugs(data))
    }

    fn of_records(records: &Records) -> Self {
        let facilities =
            records.numbered(1).filter_map(|[schedule, code, prefecture]| facility(prefecture, schedule, code));
        let names = records.numbered(5).map(|[_, _, name]| name.to_owned());
        let issued = records.numbered(51).filter_map(|[day]| date(day)).max().map(start_of);
        let last_day = records.numbered(52).filter_map(|[day]| date(day)).min().map(start_of);
        let usual_end = issued.map(|day| day.plus(Self::USUAL_PERIOD_MILLIS));
        Self {
            party: Party { facilities: facilities.collect(), names: names.collect() },
            has_unreadable_day: records.numbered(51).any(|[day]| date(day).is_none()),
            end: last_day.map(|day| day.plus(DAY_MILLIS)).or(usual_end),
            issued,
        }
    }
}

/// Returns the start of the latest day in record 5 of a dispensing record. Any other document has none.
#[must_use]
pub fn day_of_dispensing(document: &XmlDocument<'_>) -> Option<UnixMillis> {
    Records::dispensed(document)?.numbered(5).filter_map(|[day]| date(day)).max().map(start_of)
}

fn start_of(day: Date) -> UnixMillis {
    UnixMillis::from_japan(day.into()).unwrap_or(UnixMillis(0))
}

/// Returns `None` for a record without an institution's code, which names no facility.
fn facility(prefecture: &str, schedule: &str, code: &str) -> Option<String> {
    (!code.is_empty()).then(|| format!("{prefecture}{schedule:?<1}{code}"))
}

impl Party {
    /// Reads records 11 and 15 of a dispensing record. Any other document names nobody.
    #[must_use]
    pub fn dispensing(document: &XmlDocument<'_>) -> Self {
        let Some(records) = Records::dispensed(document) else { return Self::default() };
        let facilities =
            records.numbered(11).filter_map(|[_, prefecture, schedule, code]| facility(prefecture, schedule, code));
        Self { facilities: facilities.collect(), names: records.numbered(15).map(|[name]| name.to_owned()).collect() }
    }

    /// Returns true if the data names another facility than the one with this code. The fee schedule is optional.
    #[must_use]
    pub fn names_other_facility(&self, own: &str) -> bool {
        let without_schedule = own.get(..2).zip(own.get(3..)).map(|(prefecture, code)| format!("{prefecture}?{code}"));
        self.facilities.iter().any(|code| code != own && Some(code) != without_schedule.as_ref())
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD as BASE64;

    use super::*;
    use crate::sample;

    /// 2026-04-01T00:00:00+09:00.
    const ISSUED: UnixMillis = UnixMillis(1_774_969_200_000);

    fn of_xml(xml: &str, place: SignaturePlace) -> Prescriber {
        Prescriber::at(&XmlDocument::parse(xml.as_bytes()).expect("a document"), place)
    }

    fn of_base64(text: &str) -> Prescriber {
        let xml = sample::new_prescription().replace(&BASE64.encode(sample::prescription_data()), text);
        of_xml(&xml, SignaturePlace::Prescription)
    }

    fn of_data(data: impl AsRef<[u8]>) -> Prescriber {
        let bare = Prescriber::of_data(data.as_ref());
        assert_eq!(of_base64(&BASE64.encode(data)), bare, "wrapping changes nothing");
        bare
    }

    #[test]
    fn records_are_read_at_any_position() {
        let data = "SJ1\n1,1,8000010,09,病院\n11,1,患者,ｶﾝｼﾞｬ\n5,,ｲｼｬ,医者　三郎\r\n51,1\n5,,,別人".as_bytes();
        let Prescriber { party: Party { facilities, names }, issued, has_unreadable_day, .. } = of_data(data);
        assert!(
            facilities == ["0918000010"] && names == ["医者　三郎", "別人"] && issued.is_none() && has_unreadable_day
        );
        for end in 0..data.len() {
            assert!(!of_data(&data[..end]).party.names.concat().contains("患者"));
        }
    }

    #[test]
    fn no_spelling_hides_the_day_of_issue() {
        for record in [
            "\u{feff}51,20260401",
            "12,1\r51,20260401\r",
            "12,1\u{2028}51,20260401",
            "\"51\",\"20260401\"",
            "'51','20260401'",
            "　51\t, 2026 0401 ,",
            "051,20260401",
            "5\u{200b}1,2026\u{0}0401",
            "５１，２０２６０４０１",
            "51,2026/4/1 9:00",
            "51,20260401090000",
            "51,5080401",
        ] {
            assert_eq!(of_data(format!("SJ1\n51,20200101\n{record}\n51,20210101")).issued, Some(ISSUED), "{record:?}");
        }
        for (day, expected) in [("", None), ("20260431", None), ("0080401", None), ("19600101", Some(UnixMillis(0)))] {
            assert_eq!(of_data(format!("51,{day}")).issued, expected, "{day}");
        }
        assert!(of_data("51,99991231").issued > Some(ISSUED));
    }

    #[test]
    fn no_encoding_hides_a_record() {
        let data = sample::prescription_data();
        let (text, expected) = (BASE64.encode(data), of_data(data));
        assert_eq!(expected.issued, Some(ISSUED));
        for text in [
            BASE64.encode(Vec::from_iter(format!("\u{feff}{data}").encode_utf16().flat_map(u16::to_be_bytes))),
            BASE64.encode(encoding_rs::SHIFT_JIS.encode(data).0),
            BASE64.encode([data.as_bytes(), b"\xff"].concat()),
            BASE64.encode(&data[..1]) + &BASE64.encode(&data[1..]),
            format!("{}&#13;\n*<![CDATA[{}]]>", &text[..5], text[5..].trim_end_matches('=')),
            text[..text.len() - 3].to_owned(),
        ] {
            assert_eq!(of_base64(&text), expected, "{text}");
        }
    }

    #[test]
    fn an_empty_fee_schedule_fits_any() {
        for (fields, differs) in [
            ("3,0000001,13", false),
            (",0000001,13", false),
            ("1,0000001,13", true),
            (",0000002,13", true),
            (",,", false),
        ] {
            assert_eq!(
                of_data(format!("1,{fields},医院")).party.names_other_facility("1330000001"),
                differs,
                "{fields}"
            );
        }
    }

    #[test]
    fn a_sample_is_dated_by_the_day_in_japan() {
        let issued = |at| of_xml(&sample::new_prescription_on(at), SignaturePlace::Prescription).issued;
        assert_eq!([issued(ISSUED), issued(ISSUED.minus(1))], [Some(ISSUED), Some(ISSUED.minus(86_400_000))]);
    }
}
