//! What the check says of a document's data. It quotes none of the data, so it may go into a log.

use std::fmt;

use warifu_protocol::language::{Text, text};

use crate::layout::{DATA_BYTES_MAX, Field, Names, Record};

/// A fault of the data, and its place.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct Finding {
    pub cause: Cause,
    line: Option<usize>,
    record: Option<u16>,
    /// The field's place in its record, from 1.
    field: Option<usize>,
    /// The name of the field, or else of the record.
    names: Option<Names>,
}

/// The kinds of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    Empty,
    TooLarge,
    /// A whole document was given as data.
    Xml,
    NotBase64,
    EncodedTwice,
    Encoding,
    /// The service's error EPSB0052E.
    LineEnd,
    FirstRecord {
        expected: &'static str,
    },
    /// A spreadsheet or a conversion has changed the line.
    NoRecord,
    DamagedCharacter,
    /// Two documents were joined.
    SecondPatient,
    CutOff,
    /// The data ends before this record of its last group of drugs.
    UnfinishedGroup,
    MissingRecord,
    /// The group of drugs that begins in this line lacks the record.
    IncompleteGroup,
    EmptyField,
    /// A comma inside a field has moved the next ones.
    Shifted,
    FieldCount {
        found: usize,
        expected: usize,
    },
    Quoted,
    NoNumber,
    NumberAsUnit,
    NoDate,
}

impl Finding {
    pub(crate) const fn of_data(cause: Cause) -> Self {
        Self { cause, line: None, record: None, field: None, names: None }
    }

    pub(crate) const fn in_line(cause: Cause, line: usize, record: Option<u16>) -> Self {
        Self { line: Some(line), record, ..Self::of_data(cause) }
    }

    pub(crate) const fn of_record(cause: Cause, (record, names): Record) -> Self {
        Self { record: Some(record), names: Some(names), ..Self::of_data(cause) }
    }

    pub(crate) const fn near(self, line: usize) -> Self {
        Self { line: Some(line), ..self }
    }

    pub(crate) fn at_field(self, position: usize, known: Option<&Field>) -> Self {
        Self { field: Some(position), names: known.map(|field| field.names), ..self }
    }

    /// Returns the place and the cause as sentences.
    #[must_use]
    pub fn text(&self) -> Text {
        let parts = [
            self.line.map(|line| text!("{line}行目", "line {line}")),
            self.record.map(|record| text!("レコード{record}", "record {record}")),
            self.field.map(|field| text!("第{field}項目", "field {field}")),
        ];
        let (ja, en): (Vec<_>, Vec<_>) = parts.into_iter().flatten().map(|Text { ja, en }| (ja, en)).unzip();
        let cause = self.cause.text();
        let (mut ja, mut en) = (ja.join("、"), en.join(", "));
        if let Some((japanese, english)) = self.names {
            ja += &format!("（{japanese}）");
            en += &format!(" ({english})");
        }
        match en.get_mut(..1) {
            Some(first) => first.make_ascii_uppercase(),
            None => return cause,
        }
        Text::new(format!("{ja}：{}", cause.ja), format!("{en}: {}", cause.en))
    }
}

impl Cause {
    fn text(self) -> Text {
        match self {
            Self::Empty => text!("データが空です。", "The data is empty."),
            Self::TooLarge => text!(
                "データが {DATA_BYTES_MAX} バイトを超えています。",
                "The data has more than {DATA_BYTES_MAX} bytes."
            ),
            Self::Xml => {
                text!(
                    "データがCSVではなくXMLです。XML文書として送ってください。",
                    "The data is XML. Send it as an XML document."
                )
            }
            Self::NotBase64 => text!(
                "XMLの中のデータがBase64ではないか、途中で切れています。",
                "The data inside the XML is not base64, or is cut off."
            ),
            Self::EncodedTwice => {
                text!("データがBase64で二重に符号化されています。", "The data was encoded in base64 once too often.")
            }
            Self::Encoding => text!(
                "文字コードをUTF-8（BOMなし）にしてください。Shift_JISは使えません。",
                "The data must be UTF-8 without a byte order mark. Convert it, also if it is Shift_JIS."
            ),
            Self::LineEnd => text!(
                "改行がCR LFかCRです。すべての行をLFだけで終えてください。",
                "It ends in CR LF or CR. End every line with LF only."
            ),
            Self::FirstRecord { expected } => text!(
                "指定された種類（kind）の文書は、引用符なしの{expected}で始まる必要があります。",
                "It must begin with {expected}, without quotes, for the `kind` of document that was named."
            ),
            Self::NoRecord => text!(
                "レコード番号とカンマで始まっていません。空の行や、2件目の文書の先頭も使えません。",
                "It does not begin with a record's number and a comma. It may be empty, or begin a second document."
            ),
            Self::DamagedCharacter => text!(
                "制御文字（Ctrl-Zなど）か、文字コードの変換で失われた文字（U+FFFD）があります。",
                "It has a control character, such as Ctrl-Z, or U+FFFD, which a conversion leaves for a lost character."
            ),
            Self::SecondPatient => text!(
                "このレコードが2回あります。複数の文書がつながっています。",
                "The data has this record twice, so several documents were joined."
            ),
            Self::CutOff => text!(
                "データがここで切れています。切れていない場合は、最後の行をLFで終えてください。",
                "The data is cut off here. If it is whole, end its last line with LF."
            ),
            Self::UnfinishedGroup => text!(
                "最後の剤にこのレコードがありません。データが途中で切れています。",
                "The last group of drugs lacks it, so the data is cut off."
            ),
            Self::MissingRecord => text!("このレコードがありません。", "The data has no such record."),
            Self::IncompleteGroup => {
                text!("この行で始まる剤に、このレコードがありません。", "The group of drugs that begins here lacks it.")
            }
            Self::Quoted => text!(
                "引用符で始まる項目があります。引用符も内容として署名されます。",
                "A field begins with a quotation mark, which is signed as a part of its text."
            ),
            Self::NumberAsUnit => text!("単位が数値です。", "It is a number."),
            Self::EmptyField => text!("この項目が空です。", "It is empty."),
            Self::Shifted => text!(
                "項目の中のカンマ（1,000など）で、項目がずれています。そのカンマを除いてください。",
                "A comma inside a field, as in 1,000, has shifted the fields. Remove that comma."
            ),
            Self::FieldCount { found, expected } => text!(
                "項目が{found}個あります。公開されている例では{expected}個です。",
                "It has {found} fields, and public samples have {expected}."
            ),
            Self::NoNumber => {
                text!("半角の正の数値ではありません。", "It is not a number above zero, in ASCII digits.")
            }
            Self::NoDate => text!("日付として読めません。", "It cannot be read as a date."),
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Text { ja, en } = self.text();
        write!(f, "{ja} {en}")
    }
}
