//! Parsing of a holder list into holders and faults.

use warifu_pages::{Explain as _, Text, glossary, text};
use warifu_protocol::{Name, SubjectField, SubjectFields, SubjectFieldsError};

use crate::cell::{damaged, is_error, is_nothing, plain};
use crate::columns::{
    Columns, PASSPHRASE, WITHOUT_HEADER, find_holder_header, has_header_word, may_count_lines, quoted_cells,
    unused_labels,
};
use crate::error::{LineFault, ListError, RowFault};
use crate::table::{LINES_MAX, Row, rows, split_best};
use crate::text::{Format, decode};

/// A parsed holder list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HolderList {
    /// The holders of the valid lines, in order.
    pub holders: Vec<ListedHolder>,
    /// The invalid lines.
    pub faults: Vec<LineFault>,
    /// A description of the encoding, separator and columns, for the approving officer.
    pub reading: String,
    /// The headers of the columns that were not read.
    pub ignored: Vec<String>,
}

/// One holder of a list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ListedHolder {
    /// The row number as a spreadsheet shows it, from 1.
    pub line: usize,
    /// The CA's identifier of the holder.
    pub holder: Name,
    /// Subject of the certificate.
    pub subject: SubjectFields,
}

/// Reads a list as spreadsheets save it: with a header that names the columns in any order, below a title or not, or
/// without one as `holder,common_name,serial_number[,organization[,country]]`. Separators are commas, semicolons or
/// tabs.
///
/// With `as_written`, numbers that a spreadsheet seems to have damaged are accepted unchanged.
///
/// # Errors
/// [`ListError`] when the list as a whole cannot be read without a guess. Lines that are wrong are in
/// [`HolderList::faults`].
pub fn read_holders(bytes: &[u8], as_written: bool) -> Result<HolderList, ListError> {
    read_holders_up_to(bytes, as_written, LINES_MAX)
}

/// As [`read_holders`], for a list of at most `max` lines.
pub fn read_holders_up_to(bytes: &[u8], as_written: bool, max: usize) -> Result<HolderList, ListError> {
    let (text, format) = decode(bytes)?;
    let Table { separator, rows, header } =
        split_best(&text, |text, separator| Table::split(text, separator, max), Table::likeness)?;
    let (title, columns) = match header {
        Some((place, columns)) => (rows.get(place), columns),
        None => (None, WITHOUT_HEADER),
    };
    let below = rows.iter().skip(header.map_or(0, |(place, _)| place + 1));
    // A list that was concatenated from several repeats its header.
    let listed: Vec<&Row> = below.filter(|row| title.is_none_or(|title| title.cells != row.cells)).collect();
    if title.is_none() {
        refuse_unknown_header(&listed)?;
    }
    let width = title.map_or(WITHOUT_HEADER_WIDTH, |title| title.cells.len());
    let mut lines: Vec<Line> = listed.into_iter().map(|row| Line::of(row, &columns, width)).collect();
    if !as_written {
        find_damage(&mut lines, separator);
    }
    if let Some(title) = title.filter(|title| may_count_lines(title, &columns)) {
        let counts = lines.iter().zip(1..).all(|(line, place)| line.serial_number == place.to_string());
        if counts && lines.len() >= COUNTED_MIN {
            let name = title.cells.get(columns.serial_number).map(plain).unwrap_or_default();
            return Err(ListError::Counter { name });
        }
    }
    let (mut holders, mut faults) = (Vec::new(), Vec::new());
    for line in lines {
        match line.holder() {
            Ok(holder) => holders.push(holder),
            Err(reason) => faults.push(LineFault { line: line.number, reason }),
        }
    }
    let Columns { holder, common_name, serial_number, organization, country } = columns;
    let used = [Some(holder), Some(common_name), Some(serial_number), organization, country];
    let mut ignored = unused_labels(title, 0, |place| used.contains(&Some(place)));
    // `read_passphrases` reads that column.
    ignored.retain(|header| !PASSPHRASE.is_named(header));
    Ok(HolderList { holders, faults, reading: describe_format(&format, separator, title, &columns), ignored })
}

struct Table {
    separator: char,
    rows: Vec<Row>,
    header: Option<(usize, Columns)>,
}

impl Table {
    fn split(text: &str, separator: char, max: usize) -> Result<Self, ListError> {
        let rows = rows(&without_comments(text, separator), separator, max)?;
        let header = find_holder_header(&rows)?;
        Ok(Self { separator, rows, header })
    }

    /// Scores a table. A header ranks above holders, and holders above an error, which a wrong separator may have
    /// caused.
    fn likeness(table: &Result<Self, ListError>) -> (u8, usize) {
        let Ok(Self { rows, header, .. }) = table else { return (1, 0) };
        let begins_as_a_holder = |row: &&Row| {
            row.cells.len() >= 3 && row.cells.first().is_some_and(|cell| plain(cell).parse::<Name>().is_ok())
        };
        match (header, rows.iter().filter(begins_as_a_holder).count()) {
            (Some(_), holders) => (3, holders),
            (None, 0) => (0, 0),
            (None, holders) => (2, holders),
        }
    }
}

/// The values of one row.
struct Line {
    number: usize,
    holder: String,
    common_name: String,
    serial_number: String,
    organization: String,
    country: String,
    /// A fault that invalidates the row regardless of its values.
    fault: Option<RowFault>,
}

impl Line {
    fn of(row: &Row, columns: &Columns, width: usize) -> Self {
        let value = |place: Option<usize>| place.and_then(|place| row.cells.get(place)).map(plain).unwrap_or_default();
        let filled = row.filled();
        let fault = if *columns == WITHOUT_HEADER && !(3..=width).contains(&filled) {
            Some(RowFault::Shape)
        } else if filled > width {
            Some(RowFault::TooWide { filled, width })
        } else {
            None
        };
        Self {
            number: row.line,
            holder: value(Some(columns.holder)),
            common_name: value(Some(columns.common_name)),
            serial_number: value(Some(columns.serial_number)),
            organization: value(columns.organization),
            country: value(columns.country),
            fault,
        }
    }

    fn holder(&self) -> Result<ListedHolder, RowFault> {
        if let Some(fault) = &self.fault {
            return Err(fault.clone());
        }
        let given = |text: &str| Some(text.to_owned()).filter(|text| !text.is_empty());
        let country = given(&self.country).unwrap_or_else(|| COUNTRY.to_owned());
        if self.holder.is_empty() {
            return Err(RowFault::Missing { column: text!("加入者 ID", "holder's identifier") });
        }
        let holder = self
            .holder
            .parse::<Name>()
            .map_err(|error| RowFault::Holder { value: self.holder.escape_debug().to_string(), rule: error.text() })?;
        let subject = SubjectFields::new(
            country,
            given(&self.organization),
            self.common_name.as_str(),
            self.serial_number.as_str(),
        );
        Ok(ListedHolder { line: self.number, holder, subject: subject.map_err(|error| self.wrong_subject(&error))? })
    }

    fn wrong_subject(&self, error: &SubjectFieldsError) -> RowFault {
        let (SubjectFieldsError::Length { field, .. } | SubjectFieldsError::Characters { field, .. }) = error;
        let value = match field {
            SubjectField::Country => &self.country,
            SubjectField::Organization => &self.organization,
            SubjectField::CommonName => &self.common_name,
            SubjectField::SerialNumber => &self.serial_number,
        };
        let is_name = matches!(field, SubjectField::CommonName | SubjectField::Organization);
        match (value.escape_debug().to_string(), error.text()) {
            _ if value.is_empty() => {
                RowFault::Missing { column: Text::new(glossary::field(*field), field.to_string()) }
            }
            (shown, rule) if is_name && !value.is_ascii() => RowFault::NotLatin { value: shown, rule },
            (value, rule) => RowFault::Subject { value, rule },
        }
    }
}

/// An accessor for one column of a line.
type Column = fn(&Line) -> &str;

/// Marks the lines with values that a spreadsheet has changed.
fn find_damage(lines: &mut [Line], separator: char) {
    let columns: [(Text, Column); 2] = [
        (text!("加入者 ID", "holder"), |line| &line.holder),
        (text!("登録番号", "serial number"), |line| &line.serial_number),
    ];
    for (name, value) in columns {
        let values: Vec<&str> = lines.iter().map(value).collect();
        for (place, damage) in damaged(&values, separator) {
            let line = &mut lines[place];
            let fault = RowFault::Damaged { column: name.clone(), value: value(line).to_owned(), damage };
            line.fault.get_or_insert(fault);
        }
    }
    for line in lines {
        let values = [&line.holder, &line.common_name, &line.serial_number, &line.organization, &line.country];
        if let Some(value) = values.into_iter().find(|value| is_nothing(value)).cloned() {
            line.fault.get_or_insert(RowFault::Placeholder { value });
        }
    }
}

/// Refuses a header with unknown column names, which would otherwise be enrolled as a holder. It is recognized by a
/// serial number without a digit, above serial numbers with digits.
fn refuse_unknown_header(listed: &[&Row]) -> Result<(), ListError> {
    let Some((first, others)) = listed.split_first() else { return Ok(()) };
    let number = |row: &Row| {
        row.cells.get(WITHOUT_HEADER.serial_number).map(plain).filter(|cell| !is_nothing(cell)).unwrap_or_default()
    };
    let has_digit = |row: &Row| number(row).contains(|character: char| character.is_ascii_digit());
    let differs =
        !number(first).is_empty() && !has_digit(first) && !others.is_empty() && others.iter().all(|row| has_digit(row));
    if differs || has_header_word(first) {
        return Err(ListError::HeaderUnknown { line: first.line, found: quoted_cells(first) });
    }
    Ok(())
}

/// Empties the lines that begin with `#`, unless it is a value: the name of a column of numbers, or a spreadsheet's
/// error.
fn without_comments(text: &str, separator: char) -> String {
    let is_header =
        |line: &str| rows(line, separator, 1).is_ok_and(|row| !matches!(find_holder_header(&row), Ok(None)));
    let is_value = |line: &str| match line.split_once(separator) {
        Some(("#", _)) => is_header(line),
        Some((first, rest)) => {
            is_error(first) && rest.split(separator).filter(|cell| !cell.trim().is_empty()).count() >= 2
        }
        None => false,
    };
    let kept = |line| if str::trim_start(line).starts_with('#') && !is_value(line) { "" } else { line };
    text.split('\n').flat_map(|line| [kept(line), "\n"]).collect()
}

fn describe_format(format: &Format, separator: char, title: Option<&Row>, columns: &Columns) -> String {
    let separator = match separator {
        ',' => "commas",
        ';' => "semicolons",
        '\t' => "tabs",
        _ => "a custom separator",
    };
    let format = match format {
        Format::Text(_) => format!("{format} with {separator}"),
        Format::Workbook { .. } => format.to_string(),
    };
    let Some(title) = title else {
        return format!("{format}, without a header: holder, common name, serial number, organization, country");
    };
    let used = [
        ("holder", Some(columns.holder)),
        ("common name", Some(columns.common_name)),
        ("serial number", Some(columns.serial_number)),
        ("organization", columns.organization),
        ("country", columns.country),
    ];
    let called = |place: usize| title.cells.get(place).map(plain).unwrap_or_default();
    let used: Vec<String> =
        used.iter().filter_map(|(field, place)| Some(format!("{field} from `{}`", called((*place)?)))).collect();
    format!("{format}, header in line {}: {}", title.line, used.join(", "))
}

/// Country of HPKI subjects.
pub const COUNTRY: &str = "JP";
/// The number of consecutive values from 1 that marks a column as a row counter.
const COUNTED_MIN: usize = 3;
const WITHOUT_HEADER_WIDTH: usize = 5;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// A plain reading: commas alone, no quotation marks, no header.
    fn plainly(text: &str) -> Option<Vec<(Name, SubjectFields)>> {
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        let holder = |line: &str| {
            let fields: Vec<&str> = line.split(',').map(str::trim).collect();
            let (needed, more) = fields.split_at_checked(3)?;
            let organization = more.first().copied().filter(|text| !text.is_empty()).map(str::to_owned);
            let country = more.get(1).copied().unwrap_or(COUNTRY);
            let is_read = !line.contains('"') && more.len() <= 2;
            let subject = SubjectFields::new(country, organization, needed[1], needed[2]).ok().filter(|_| is_read)?;
            Some((needed[0].parse().ok()?, subject))
        };
        lines.map(holder).collect()
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 1000, failure_persistence: None, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_plain_list_is_read_plainly(lines in prop::collection::vec("# ?[a,;\"\t]{0,5}|[a1. ]{1,3}(,[aA1;.'# ]{1,3}){2,4}|[a1,;\t# ]{0,9}", 0..5)) {
            let text = lines.join("\n");
            // A spreadsheet that was too narrow for an identifier was a comment then, and nobody got a key.
            let is_lost = lines.iter().any(|line| line.split([',', ';', '\t']).next().is_some_and(|first| is_error(first.trim())));
            if let Some(expected) = plainly(&text).filter(|_| !is_lost) {
                match read_holders(text.as_bytes(), true) {
                    Ok(list) => {
                        prop_assert_eq!(&list.faults, &[], "{:?}", text);
                        let read: Vec<_> = list.holders.into_iter().map(|one| (one.holder, one.subject)).collect();
                        prop_assert!(read == expected, "{:?}", text);
                    }
                    // A number without a digit above numbers: a header, for all that one can tell.
                    Err(error) => prop_assert!(matches!(error, ListError::HeaderUnknown { .. }), "{:?}: {}", text, error),
                }
            }
        }
    }

    /// The subjects of a list without faults, and how it was read.
    fn subjects(list: impl AsRef<[u8]>) -> (Vec<String>, String) {
        let list = read_holders(list.as_ref(), false).expect("a list");
        assert_eq!(list.faults, []);
        (list.holders.iter().map(|one| format!("{} {}: {}", one.line, one.holder, one.subject)).collect(), list.reading)
    }

    const TWO: [&str; 2] =
        ["h-1: C=JP, CN=Hanako Iryo, serialNumber=123", "h-2: C=US, O=Trial, Inc., CN=Taro Yaku, serialNumber=045"];

    #[test]
    fn a_list_without_a_header_is_read_as_ever() {
        let (subjects, reading) = subjects(
            "# desk 1\n\nh-1, Hanako Iryo, 123\nh-2,Taro Yaku,124,Trial Pharmacy\nh-3,Jane Doe,125,,US\n  # and a; b\nh-4,A;B,x\n",
        );
        assert_eq!(
            subjects,
            [
                "3 h-1: C=JP, CN=Hanako Iryo, serialNumber=123",
                "4 h-2: C=JP, O=Trial Pharmacy, CN=Taro Yaku, serialNumber=124",
                "5 h-3: C=US, CN=Jane Doe, serialNumber=125",
                "7 h-4: C=JP, CN=A;B, serialNumber=x"
            ]
        );
        assert!(reading.contains("without a header"), "{reading}");
    }

    #[test]
    fn the_same_holders_come_of_every_form_that_spreadsheets_write() {
        let plain = "id,name,number,o,c\nh-1,Hanako Iryo,123,,\nh-2,Taro Yaku,045,\"Trial, Inc.\",US\n";
        let tabs = "id\tname\tnumber\to\tc\nh-1\tHanako Iryo\t123\t\t\nh-2\tTaro Yaku\t045\tTrial, Inc.\tUS\n";
        let utf16: Vec<u8> = format!("\u{feff}{tabs}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        let japanese = "番号,氏名,国,識別子,組織名,備考\n123,Hanako Iryo,,h-1,,\n045,Taro Yaku,US,h-2,\"Trial, Inc.\",\"二行の\n備考\"\n";
        let forms: [(Vec<u8>, usize); 9] = [
            (plain.into(), 2),
            (format!("\u{feff}{}", plain.replace('\n', "\r\n")).into(), 2),
            (tabs.into(), 2),
            (utf16, 2),
            ("id;name;number;o;c\nh-1;Hanako Iryo;123;;\nh-2;Taro Yaku;045;Trial, Inc.;US\n".into(), 2),
            ("sep=;\nid;name;number;o;c\nh-1;Hanako Iryo;123\nh-2;Taro Yaku;045;Trial, Inc.;US\n".into(), 2),
            (encoding_rs::SHIFT_JIS.encode(japanese).0.into_owned(), 2),
            (plain.replace("123,,", "１２３,　,").into(), 2),
            (format!("医師の一覧,,,,\n2027年3月,,,,\n,,,,\n{plain}\n,,,,\n").into(), 5),
        ];
        for (list, first) in forms {
            let expected: Vec<String> =
                TWO.iter().zip(first..).map(|(subject, line)| format!("{line} {subject}")).collect();
            assert_eq!(subjects(&list).0, expected, "{}", String::from_utf8_lossy(&list));
        }
    }

    #[test]
    fn a_line_with_a_number_sign_is_a_comment_unless_it_is_a_value() {
        assert_eq!(
            subjects("#;\"x\n#,ID,name,number\n1,h-1,A,1\n# 2,h-2,B,2\n").0,
            ["3 h-1: C=JP, CN=A, serialNumber=1"]
        );
        let read = read_holders(b"h-1,A,1\n#N/A,B,2\n####\n", false).expect("a list");
        assert_eq!(read.faults.iter().map(|fault| fault.line).collect::<Vec<_>>(), [2], "{:?}", read.faults);
    }

    #[test]
    fn a_header_that_comes_again_is_nobody() {
        assert_eq!(subjects("id,name,number\nh-1,A,1\nid,name,number\nh-2,B,2").0.len(), 2);
    }

    #[test]
    fn every_wrong_line_is_named_at_once_with_its_value() {
        let list = "id,name,number\nh-1,A,1.23457E+11\nH 2,B,2\nh-3,山田,3\nh-4,,4\nh-5,C,5\nh-6,Iryo, Hanako,6\nh-7,#N/A,7\nh-8,D,1_2\n";
        let read = read_holders(list.as_bytes(), false).expect("a list");
        let expected = [
            (2, "`1.23457E+11` is a long number that a spreadsheet has shortened: format the column as text"),
            (3, "holder `H 2`"),
            (4, "`山田`; a certificate needs it in plain Latin letters"),
            (5, "the common name is missing"),
            (7, "4 values under 3 columns"),
            (8, "`#N/A` is not a value"),
            (9, "`1_2`"),
        ];
        assert_eq!(read.faults.iter().map(|fault| fault.line).collect::<Vec<_>>(), expected.map(|(line, _)| line));
        for (fault, (_, says)) in read.faults.iter().zip(expected) {
            assert!(fault.to_string().contains(says), "{fault}");
        }
        assert_eq!(read.holders.iter().map(|one| one.line).collect::<Vec<_>>(), [6], "the others are right");
        let damaged = read.faults.iter().filter(|fault| fault.reason.is_suspicion());
        assert_eq!(damaged.map(|fault| fault.line).collect::<Vec<_>>(), [2, 8]);
        let taken = read_holders(b"h-1,A,1.23457E+11", true).expect("a list");
        assert_eq!((taken.holders.len(), taken.faults.len()), (1, 0), "as it is written, when that is asked for");
    }

    #[test]
    fn lines_without_a_header_have_three_to_five_values() {
        for (text, line, says) in [
            ("h-1,A", 1, "holder,common_name"),
            ("\nh-1,A,1,O,JP,x", 2, "holder,common_name"),
            ("h-1,,1", 1, "common name"),
            ("h-1,A,1,O,JPN", 1, "country"),
            ("h-1,A,0012\nh-2,B,13", 2, "has lost its leading zeros"),
        ] {
            let read = read_holders(text.as_bytes(), false).expect("a list");
            let [fault] = &read.faults[..] else { panic!("{text}: {:?}", read.faults) };
            assert_eq!(fault.line, line, "{text}");
            assert!(fault.to_string().contains(says), "{text}: {fault}");
        }
    }

    #[test]
    fn nobody_is_called_as_a_column_is() {
        for text in ["kennung,titel,nummer\nh-1,A,1\nh-2,B,2", "code,name,reg\nh-1,A,1", "code,name,reg"] {
            let read = read_holders(text.as_bytes(), false);
            assert!(matches!(read, Err(ListError::HeaderUnknown { line: 1, .. })), "{text}: {read:?}");
        }
        let counted = "番号,ID,氏名\n1,h-1,A\n2,h-2,B\n3,h-3,C\n";
        let read = read_holders(counted.as_bytes(), false);
        assert!(matches!(&read, Err(ListError::Counter { name }) if name == "番号"), "{read:?}");
        assert_eq!(subjects(counted.replace("番号", "シリアル番号")).0.len(), 3, "where the name leaves no doubt");
        let read = read_holders(b"id,name,phone\nh-1,A,1", false);
        assert!(matches!(read, Err(ListError::ColumnMissing { line: 1, .. })), "{read:?}");
    }
}
