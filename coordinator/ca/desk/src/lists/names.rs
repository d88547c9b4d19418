//! The names in kanji and kana that a list gives.

use std::collections::BTreeMap;

use warifu_core::directory::fold;
use warifu_protocol::{Note, NoteError};
use warifu_sheet::{Column, HOLDER_COLUMN, ListError, read_sheet_with};

pub(crate) const KANJI: Column = Column {
    plain: &["kanji", "name (kanji)", "kanji name", "japanese name", "漢字", "漢字氏名", "氏名(漢字)", "名前(漢字)"],
    vague: &["氏名", "名前", "お名前"],
    is_required: false,
    is_identifier: false,
};
pub(crate) const KANA: Column = Column {
    plain: &[
        "kana",
        "name (kana)",
        "kana name",
        "furigana",
        "カナ氏名",
        "氏名(カナ)",
        "氏名(かな)",
        "氏名(フリガナ)",
        "氏名(ふりがな)",
    ],
    vague: &["フリガナ", "ふりがな", "カナ", "かな", "よみがな", "ヨミガナ", "読み", "ﾌﾘｶﾞﾅ", "ｶﾅ"],
    is_required: false,
    is_identifier: false,
};

/// A name in kanji, and its reading in kana.
pub type JapaneseNames = (Option<Note>, Option<Note>);

/// Returns the names of two cells. A cell in Latin letters is ignored, because the subject has that name.
pub(crate) fn japanese_names(kanji: &str, kana: &str) -> Result<Option<JapaneseNames>, NoteError> {
    let japanese = |cell: &str| if fold(cell).is_ascii() { Ok(None) } else { cell.parse().map(Some) };
    let (kanji, kana) = (japanese(kanji)?, japanese(kana)?);
    Ok((kanji.is_some() || kana.is_some()).then_some((kanji, kana)))
}

/// The names in a list of new holders, or the reason why one cannot be recorded, by the holder's identifier.
type ListedNames = BTreeMap<String, Result<JapaneseNames, NoteError>>;

/// Reads the columns `kanji` and `kana` of a list of new holders, and takes them out of the `ignored` ones.
pub(crate) fn listed_names(
    bytes: &[u8],
    as_written: bool,
    ignored: &mut Vec<String>,
) -> Result<ListedNames, ListError> {
    let (sheet, mut names) =
        (read_sheet_with(bytes, [&HOLDER_COLUMN, &KANJI, &KANA], &[], as_written)?, ListedNames::new());
    ignored.retain(|column| sheet.ignored.contains(column));
    for row in sheet.rows.iter().filter(|row| sheet.has_header && row.fault.is_none()) {
        let [holder, kanji, kana] = &row.values;
        if let Some(found) = japanese_names(kanji, kana).transpose() {
            names.entry(holder.to_ascii_lowercase()).or_insert(found);
        }
    }
    Ok(names)
}
