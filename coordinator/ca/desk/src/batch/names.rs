//! Holders' names in kanji and kana.

use warifu_core::directory::fold;
use warifu_pages::text;
use warifu_protocol::Note;
use warifu_protocol::directory::Naming;

use super::columns::{HOLDER, KANA, KANJI};
use super::draft::{Changes, Draft, optional_name};
use super::error::BatchError;
use super::input::List;
use super::reason::Reason;
use super::selection::{Holders, Selected, Source};
use crate::facts::Sites;

pub(super) async fn plan(draft: &mut Draft<'_>, sites: &Sites, list: List) -> Result<(), BatchError> {
    let (selected, reading) = Holders::List(list).select(sites, Source::Facts, [&HOLDER, &KANJI, &KANA]).await?;
    draft.reading = reading;
    for Selected { mut line, row, values: [_, kanji, kana], .. } in selected {
        let Some(row) = row else {
            draft.add_order(line, None);
            continue;
        };
        let names = format!(" {kanji} {kana}").trim_end().to_owned();
        line.action = text!("氏名を記録{names}", "record the name{names}");
        // Certificates separate the parts of a name with a full-width space, which a list's cell has lost.
        let has = |known: &Option<String>, new: &str| {
            new.is_empty() || known.as_ref().is_some_and(|known| known.replace('\u{3000}', " ") == new)
        };
        let changes = japanese_names(&kanji, &kana).and_then(|names| match names {
            None => Err(Reason::NoName),
            Some(_) if has(&row.kanji, &kanji) && has(&row.kana, &kana) => Ok(Changes::default()),
            Some((kanji, kana)) => Ok(Changes {
                name: Some(Naming::Holder { credential: row.credential, kanji, kana }),
                ..Changes::default()
            }),
        });
        draft.add(line, changes);
    }
    Ok(())
}

/// A name in kanji, and its reading in kana.
pub(super) type JapaneseNames = (Option<Note>, Option<Note>);

/// Returns the names of two cells. A cell in Latin letters is ignored, because the subject has that name.
pub(super) fn japanese_names(kanji: &str, kana: &str) -> Result<Option<JapaneseNames>, Reason> {
    let japanese = |cell: &str| if fold(cell).is_ascii() { Ok(None) } else { optional_name(cell) };
    let (kanji, kana) = (japanese(kanji)?, japanese(kana)?);
    Ok((kanji.is_some() || kana.is_some()).then_some((kanji, kana)))
}
