//! An Excel workbook, as the CSV text that Excel would save of it.

use std::io::Cursor;

use calamine::{DataRef, Reader as _, SheetType, SheetVisible, Xlsx, XlsxError};
use warifu_pages::Detail;

use crate::cell::{EXCEL_DIGITS, UNREAD_FORMAT, is_error};
use crate::error::ListError;
use crate::table::{COLUMNS_MAX, SHEET_LINES_MAX};

/// A workbook that unpacks to more is refused. A licence register has some 60 MB as text, and several times that as XML.
const UNPACKED_BYTES_MAX: usize = 1024 * 1024 * 1024;

const IN_MEMORY: &str = "writing to memory cannot fail";

type Workbook<'a> = Xlsx<Cursor<&'a [u8]>>;

/// Returns the name and the text of the only visible sheet that has values.
pub(crate) fn only_sheet(bytes: &[u8]) -> Result<(String, String), ListError> {
    only_sheet_within(bytes, UNPACKED_BYTES_MAX)
}

fn only_sheet_within(bytes: &[u8], bytes_max: usize) -> Result<(String, String), ListError> {
    let archive = zip::ZipArchive::new(Cursor::new(bytes)).map_err(XlsxError::Zip)?;
    if archive.decompressed_size().is_some_and(|size| size > bytes_max as u128) {
        return Err(ListError::WorkbookTooLarge);
    }
    let mut workbook = Workbook::new(Cursor::new(bytes))?;
    let mut found: Option<(String, String)> = None;
    for sheet in workbook.sheets_metadata().to_vec() {
        if (sheet.typ, sheet.visible) != (SheetType::WorkSheet, SheetVisible::Visible) {
            continue;
        }
        require_results(&mut workbook, &sheet.name)?;
        let text = text_of(&mut workbook, &sheet.name, bytes_max)?;
        let name = sheet.name.escape_debug().to_string();
        match found {
            _ if text.is_empty() => {}
            Some((first, _)) => return Err(ListError::SeveralSheets { first, second: name }),
            None => found = Some((name, text)),
        }
    }
    Ok(found.unwrap_or_default())
}

impl From<XlsxError> for ListError {
    fn from(error: XlsxError) -> Self {
        Self::Workbook { reason: Detail(error.to_string().escape_debug().to_string()) }
    }
}

/// A program other than Excel may save a formula without its result. That cell would be read as empty.
fn require_results(workbook: &mut Workbook<'_>, sheet: &str) -> Result<(), ListError> {
    let mut cells = workbook.worksheet_cells_reader(sheet)?;
    while let Some(cell) = cells.next_cell_with_formula_metadata()? {
        if cell.formula.is_some() && cell.value == DataRef::Empty {
            return Err(ListError::FormulaWithoutResult { line: cell.pos.0 as usize + 1 });
        }
    }
    Ok(())
}

/// Each row gets the line with its number, so that messages name the row that Excel shows.
fn text_of(workbook: &mut Workbook<'_>, sheet: &str, bytes_max: usize) -> Result<String, ListError> {
    let mut cells = workbook.worksheet_cells_reader(sheet)?;
    let mut writer = csv::WriterBuilder::new().flexible(true).from_writer(Vec::new());
    let (mut record, mut last) = (Vec::new(), None);
    while let Some((cell, style)) = cells.next_cell_with_style_id()? {
        let format = cells.styles().get(style).and_then(|style| style.number_format.as_ref());
        let value = shown(cell.get_value(), format.map_or("General", |format| &format.format_code));
        if value.is_empty() {
            continue;
        }
        let (row, column) = (cell.get_position().0 as usize, cell.get_position().1 as usize);
        if last >= Some((row, column)) {
            return Err(XlsxError::Unexpected("its cells are not in order").into());
        }
        if row >= SHEET_LINES_MAX || column >= COLUMNS_MAX || writer.get_ref().len() > bytes_max {
            return Err(ListError::WorkbookTooLarge);
        }
        let (last_row, _) = last.replace((row, column)).unwrap_or_default();
        for _ in last_row..row {
            writer.write_record(record.drain(..)).expect(IN_MEMORY);
        }
        let value = value.replace('\r', "").replace('\0', "\u{fffd}");
        // A comment begins with an unquoted `#`, so it must lose what would have it quoted.
        let is_comment = column == 0 && value.starts_with("# ");
        record.resize(column, String::new());
        record.push(if is_comment { value.replace([',', '"'], " ") } else { value });
    }
    if last.is_some() {
        writer.write_record(record).expect(IN_MEMORY);
    }
    Ok(String::from_utf8(writer.into_inner().expect(IN_MEMORY)).expect("the cells are text"))
}

fn shown(value: &DataRef<'_>, format: &str) -> String {
    match value {
        DataRef::Empty => String::new(),
        DataRef::SharedString(text) => shown_text(text, format),
        DataRef::String(text) => shown_text(text, format),
        DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => text.clone(),
        DataRef::Bool(value) => value.to_string().to_uppercase(),
        DataRef::Error(error) if is_error(&error.to_string()) => error.to_string(),
        // An error of another name would be taken for a value, or for a comment that hides its row.
        DataRef::Error(_) => "#VALUE!".to_owned(),
        DataRef::Int(number) => shown_number(&number.to_string(), format),
        DataRef::Float(number) => shown_number(&number.to_string(), format),
        DataRef::DateTime(time) => {
            let (year, month, day, ..) = time.to_ymd_hms_milli();
            format!("{year}/{month}/{day}")
        }
    }
}

/// Removes each trailing `_x`, which only leaves the room of that character empty.
fn without_trailing_room(mut section: &str) -> &str {
    while let Some((before, _)) = section.rsplit_once('_').filter(|(_, after)| after.chars().count() == 1) {
        section = before;
    }
    section
}

/// A format can add to a text too: `"H-"@` shows `12` as `H-12`.
fn shown_text(text: &str, format: &str) -> String {
    let section = format.split(';').nth(3).or_else(|| format.split(';').find(|section| section.contains('@')));
    let is_room = |part: &str| without_trailing_room(part).is_empty();
    let is_bare = |section: &str| section.split_once('@').is_some_and(|(left, right)| is_room(left) && is_room(right));
    if text.is_empty() || section.is_none_or(is_bare) { text.to_owned() } else { format!("{UNREAD_FORMAT}({format})") }
}

/// A format can add digits and letters to an identifier, such as the zeros of `001234`. The bare number would then be
/// another person's, so a format that is not understood makes the cell an error.
fn shown_number(number: &str, format: &str) -> String {
    // Further sections are for negative numbers and zero, unless a condition such as `[>99]` chooses among them.
    let takes_first = !["[<", "[>", "[="].iter().any(|condition| format.contains(condition))
        && format
            .split(';')
            .nth(if number == "0" { 2 } else { 1 })
            .is_none_or(|_| number != "0" && !number.starts_with('-'));
    let digits = without_trailing_room(format.split(';').next().filter(|_| takes_first).unwrap_or_default());
    let is_whole = number.bytes().all(|byte| byte.is_ascii_digit());
    if is_whole && number.len() > EXCEL_DIGITS {
        // Excel has dropped the further digits.
        format!("{}.{}E+{}", &number[..1], &number[1..EXCEL_DIGITS], number.len() - 1)
    } else if digits.eq_ignore_ascii_case("General") || digits == "@" {
        number.to_owned()
    } else if is_whole && !digits.is_empty() && digits.bytes().all(|byte| byte == b'0') {
        format!("{}{number}", &digits[number.len().min(digits.len())..])
    } else {
        format!("{UNREAD_FORMAT}({format})")
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;
    use crate::error::{Damage, RowFault};
    use crate::read_holders;

    /// The formats of the styles 1 to 4.
    const FORMATS: [&str; 4] = ["000000", "0_ ", "000\\-0000", "yyyy/m/d"];

    /// Returns a workbook with these sheets, each with its state and its rows in XML.
    fn workbook(sheets: &[(&str, &str)]) -> Vec<u8> {
        let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
        let mut add = |name: &str, xml: String| {
            zip.start_file(name, zip::write::SimpleFileOptions::default()).expect("a new name");
            zip.write_all(xml.as_bytes()).expect("memory");
        };
        let (mut listed, mut related, mut formats, mut styles) = <(String, String, String, String)>::default();
        let kind = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
        for ((state, rows), id) in sheets.iter().zip(1..) {
            add(&format!("xl/worksheets/{id}.xml"), format!("<worksheet><sheetData>{rows}</sheetData></worksheet>"));
            listed += &format!(r#"<sheet name="名簿{id}" sheetId="{id}" state="{state}" r:id="r{id}"/>"#);
            related += &format!(r#"<Relationship Id="r{id}" Type="{kind}/worksheet" Target="worksheets/{id}.xml"/>"#);
        }
        for (format, id) in FORMATS.iter().zip(200..) {
            formats += &format!(r#"<numFmt numFmtId="{id}" formatCode="{format}"/>"#);
            styles += &format!(r#"<xf numFmtId="{id}" applyNumberFormat="1"/>"#);
        }
        let root = format!(r#"<Relationship Id="r" Type="{kind}/officeDocument" Target="xl/workbook.xml"/>"#);
        add("_rels/.rels", format!("<Relationships>{root}</Relationships>"));
        add("xl/workbook.xml", format!(r#"<workbook xmlns:r="{kind}"><sheets>{listed}</sheets></workbook>"#));
        add("xl/_rels/workbook.xml.rels", format!("<Relationships>{related}</Relationships>"));
        let styles = format!(r#"<numFmts>{formats}</numFmts><cellXfs><xf numFmtId="0"/>{styles}</cellXfs>"#);
        add("xl/styles.xml", format!("<styleSheet>{styles}</styleSheet>"));
        zip.finish().expect("memory").into_inner()
    }

    fn holder(row: usize, name: &str, number: &str, style: usize) -> String {
        let text = |column, text| format!(r#"<c r="{column}{row}" t="inlineStr"><is><t>{text}</t></is></c>"#);
        let cells = text('A', format!("h-{row}")) + &text('B', name.to_owned());
        format!(r#"<row r="{row}">{cells}<c r="C{row}" s="{style}"><v>{number}</v></c></row>"#)
    }

    #[test]
    fn numbers_are_read_as_excel_shows_them() {
        let rows = r##"<row r="1"><c t="str"><v># new, "all"</v></c></row>"##.to_owned()
            + &holder(2, "Iryo, Hanako", "1234", 1)
            + &holder(5, "A;B", "123456", 0)
            + &holder(6, "C", "654321", 2);
        let list = read_holders(&workbook(&[("hidden", &rows), ("visible", &rows), ("visible", "")]), false);
        let list = list.expect("a list");
        assert_eq!(list.faults, []);
        assert_eq!(
            Vec::from_iter(list.holders.iter().map(|one| format!("{} {}", one.line, one.subject))),
            [
                "2 C=JP, CN=Iryo, Hanako, serialNumber=001234",
                "5 C=JP, CN=A;B, serialNumber=123456",
                "6 C=JP, CN=C, serialNumber=654321"
            ]
        );
        assert!(list.reading.starts_with("sheet `名簿2`, without a header"), "{}", list.reading);
    }

    #[test]
    fn a_number_that_excel_has_changed_is_no_identifier() {
        let fault = |number, style| {
            let mut list =
                read_holders(&workbook(&[("visible", &holder(1, "A", number, style))]), false).expect("a list");
            assert_eq!(list.faults.len(), 1, "{number}: {list:?}");
            list.faults.remove(0).reason
        };
        assert!(fault("1234567", 3).to_string().contains("#FORMAT(000"));
        assert!(fault("1.5", 1).to_string().contains("#FORMAT(000000)"));
        assert!(matches!(fault("46000", 4), RowFault::Damaged { damage: Damage::Date, .. }));
        assert!(matches!(fault("1234567890123456", 0), RowFault::Damaged { damage: Damage::Shortened, .. }));
    }

    #[test]
    fn only_formats_that_add_nothing_unknown_are_read() {
        let (number, text) = (DataRef::Float, DataRef::SharedString);
        for (value, format, read) in [
            (number(12_345.0), "000000_ ", Some("012345")),
            (number(12_345.0), "0_);[Red]\\(0\\)", Some("12345")),
            (number(12_345.0), "000_ 000", None),
            (number(12_345.0), "0_ \"A\"", None),
            (number(12_345.0), "0;[>999]000000", None),
            (number(0.0), "00;-00", Some("00")),
            (number(0.0), "0;-0;\"none\"", None),
            (number(-5.0), "General;General", None),
            (text("12"), "000000", Some("12")),
            (text("12"), "yyyy/m/d;@", Some("12")),
            (text("12"), "0;-0;0;_(@_)", Some("12")),
            (text("12"), "\"H-\"@", None),
            (text("12"), "0;-0;0;\"same\"", None),
        ] {
            let expected = read.map_or_else(|| format!("#FORMAT({format})"), str::to_owned);
            assert_eq!(shown(&value, format), expected, "{value:?} as {format}");
        }
    }

    #[test]
    fn an_unknown_error_does_not_hide_its_row() {
        let row = holder(2, "B", "2", 0).replacen(r#"inlineStr"><is><t>h-2</t></is>"#, r#"e"><v>#CALC!</v>"#, 1);
        let list = read_holders(&workbook(&[("visible", &(holder(1, "A", "1", 0) + &row))]), false).expect("a list");
        assert_eq!(Vec::from_iter(list.faults.iter().map(|fault| fault.line)), [2]);
    }

    #[test]
    fn a_formula_needs_its_result() {
        let read = |cell: &str| only_sheet(&workbook(&[("visible", &format!(r#"<row r="2">{cell}</row>"#))]));
        assert_eq!(read("<c><f>1+1</f><v/></c>"), Err(ListError::FormulaWithoutResult { line: 2 }));
        assert_eq!(read("<c><f>1+1</f><v>2</v></c>").expect("a sheet").1.lines().last(), Some("2"));
        assert_eq!(read(r#"<c t="str"><f>""</f><v></v></c>"#).expect("a sheet").1, "");
    }

    #[test]
    fn a_workbook_beyond_a_limit_is_refused() {
        const BYTES_MAX: usize = 4 * 1024 * 1024;
        let cell = |column: &str, row: usize| format!(r#"<row r="{row}"><c r="{column}{row}"><v>1</v></c></row>"#);
        let error = |rows: &str| only_sheet_within(&workbook(&[("visible", rows)]), BYTES_MAX).err();
        assert_eq!(error(&cell("XFD", SHEET_LINES_MAX)), None);
        // Each of these rows is short in XML, and has 16,383 commas as text.
        let sparse = String::from_iter((1..=300).map(|row| cell("XFD", row)));
        // A row or a cell without an address follows the one before.
        let below = cell("A", SHEET_LINES_MAX) + "<row><c><v>1</v></c></row>";
        let beside = cell("XFD", 1).replace("</row>", "<c><v>1</v></c></row>");
        for rows in [below, beside, " ".repeat(BYTES_MAX), sparse] {
            assert_eq!(error(&rows), Some(ListError::WorkbookTooLarge), "{rows:.60}");
        }
    }

    #[test]
    fn an_ambiguous_or_damaged_workbook_is_refused() {
        let (first, second) = (holder(1, "A", "1", 0), holder(2, "B", "2", 0));
        let whole = workbook(&[("visible", &first)]);
        for (bytes, says) in [
            (workbook(&[("visible", &first), ("visible", &second)]), "`名簿1` and `名簿2`"),
            (workbook(&[("visible", &(second + &first))]), "not in order"),
            (whole[..whole.len() / 2].to_vec(), "cannot be read as an Excel workbook"),
        ] {
            let error = read_holders(&bytes, false).expect_err(says).to_string();
            assert!(error.contains(says), "{error}");
        }
    }
}
