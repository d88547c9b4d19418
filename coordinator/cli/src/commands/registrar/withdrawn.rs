//! `warifu registrar withdrawn`: the licence register against the holders.

use serde::Serialize;
use warifu_application::{LicenceFinding, LicenceRow, Listed, RegistrarClient};
use warifu_desk::directory::Tabular;

use crate::args::RowsArgs;
use crate::console::Console;
use crate::error::CommandError;

/// A line of either list. That of unconfirmed holders has no column by which `suspend` would find them.
#[derive(Serialize)]
struct Line<const IS_WITHDRAWN: bool>(LicenceRow);

impl<const IS_WITHDRAWN: bool> Tabular for Line<IS_WITHDRAWN> {
    const HEADER: &'static [&'static str] = if IS_WITHDRAWN {
        &["holder", "kanji", "common_name", "serial_number", "reason", "register_line", "credential"]
    } else {
        &["to_check", "kanji", "common_name", "her_number", "finding", "register_line", "her_key"]
    };

    fn cells(&self) -> Vec<String> {
        let LicenceRow { holder, finding, line } = &self.0;
        let finding = match finding {
            // `suspend --list` records this word as the reason.
            LicenceFinding::Withdrawn => "licence",
            LicenceFinding::NumberWithdrawn => "a licence with this number is WITHDRAWN, but may be another person's",
            LicenceFinding::Absent => "not in the register",
            LicenceFinding::Unchecked => "not checked: no answer, or neither an application nor a name in kanji",
        };
        vec![
            holder.holder.to_string(),
            holder.kanji.clone().unwrap_or_default(),
            holder.subject.common_name().to_owned(),
            holder.subject.serial_number().to_owned(),
            finding.to_owned(),
            line.map(|line| line.to_string()).unwrap_or_default(),
            holder.credential.to_string(),
        ]
    }
}

pub(super) async fn run(
    registrar: &RegistrarClient,
    unconfirmed: bool,
    rows: RowsArgs,
    console: Console,
) -> Result<(), CommandError> {
    let (mut found, mut compared, mut next) = (Vec::new(), 0, Some(String::new()));
    let (mut unlisted_absent, mut unlisted_unchecked) = (0, 0);
    let listed = if unconfirmed { Listed::All } else { Listed::Withdrawn };
    while let Some(after) = next {
        Console::spin(Some(&format!("{compared} holders compared with the register")));
        let page = registrar.licences(&after, listed).await.inspect_err(|_| Console::spin(None))?;
        found.extend(page.rows);
        unlisted_absent = page.unlisted_absent.saturating_add(unlisted_absent);
        unlisted_unchecked = page.unlisted_unchecked.saturating_add(unlisted_unchecked);
        (compared, next) = (page.compared.saturating_add(compared), page.next);
    }
    Console::spin(None);
    let [withdrawn, doubtful, unchecked] =
        [LicenceFinding::Withdrawn, LicenceFinding::NumberWithdrawn, LicenceFinding::Unchecked]
            .map(|finding| found.iter().filter(|row| row.finding == finding).count());
    let (certain, others): (Vec<_>, Vec<_>) =
        found.into_iter().partition(|row| row.finding == LicenceFinding::Withdrawn);
    let unchecked = unchecked.saturating_add(unlisted_unchecked);
    let further = others.len().saturating_add(unlisted_absent).saturating_add(unlisted_unchecked);
    let footer = format!("{compared} holder(s) compared: {withdrawn} withdrawn, {further} unconfirmed");
    if unconfirmed {
        let lines = Vec::from_iter(others.into_iter().map(Line::<false>));
        rows.print_with(&lines, &lines, &footer, console)?;
    } else {
        let lines = Vec::from_iter(certain.into_iter().map(Line::<true>));
        rows.print_with(&lines, &lines, &footer, console)?;
        if further > 0 {
            console
                .warn(format!("the register does not confirm {further} further holder(s); `--unconfirmed` lists them"));
        }
    }
    match (withdrawn + doubtful, unchecked) {
        (0, 0) => Ok(()),
        (0, count) => Err(CommandError::LicencesUnchecked { count }),
        _ => Err(CommandError::LicencesWithdrawn { withdrawn, doubtful }),
    }
}
