//! Holders' names in kanji and kana.

use warifu_pages::text;
use warifu_protocol::directory::{Naming, ORDER_ENTRIES_MAX};
use warifu_protocol::{CredentialId, OrderCommand};

use super::columns::HOLDER;
use super::draft::{Changes, Draft, refused_name};
use super::error::BatchError;
use super::input::List;
use super::reason::Reason;
use super::selection::{Holders, Selected, Source};
use crate::Request;
use crate::facts::Sites;
use crate::lists::{JapaneseNames, KANA, KANJI, japanese_names};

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
        let changes =
            japanese_names(&kanji, &kana).map_err(|error| refused_name(&error)).and_then(|names| match names {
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

/// Returns the requests that record the names of new holders. `with_keys` lets those who approve RSA keys approve them.
pub fn name_requests(names: impl Iterator<Item = (CredentialId, JapaneseNames)>, with_keys: bool) -> Vec<Request> {
    let names = Vec::from_iter(names.map(|(credential, (kanji, kana))| Naming::Holder { credential, kanji, kana }));
    let request = |names: &[Naming]| Request::order(OrderCommand::RecordNames { names: names.to_vec(), with_keys });
    names.chunks(ORDER_ENTRIES_MAX).map(request).collect()
}
