//! The fields in which an officer gives the reason for a stop.

use maud::{Markup, html};
use warifu_desk::renewal::named_reason;
use warifu_pages::text;
use warifu_protocol::Note;
use warifu_protocol::stop_reason::StopReason;

use crate::failure::Failure;
use crate::page::Page;
use crate::posted_form::PostedForm;

pub(super) fn choice(page: &Page, label: &str) -> Markup {
    html! {
        label.field {
            (label)
            select name="reason-kind" {
                @for reason in StopReason::ALL { option value=(reason.word()) selected[reason == StopReason::Other] { (reason.text().get(page.language)) } }
            }
        }
    }
}

/// Renders the choice, and the note that goes with it.
pub(super) fn fields(page: &Page, label: &str) -> Markup {
    html! {
        (choice(page, label))
        label.field.wide { (page.t("メモ（履歴に残ります）", "Note (kept in the history)")) input name="reason" autocomplete="off"; }
    }
}

pub(super) fn chosen(form: &PostedForm) -> Result<StopReason, Failure> {
    match form.text("reason-kind") {
        "" => Ok(StopReason::Other),
        word => named_reason(word).ok_or_else(|| {
            Failure::input(text!(
                "選択肢にない理由です。ページを開き直してください。",
                "That reason is none of the choices. Open the page again."
            ))
        }),
    }
}

/// Returns the reason and its note as a list's column has them.
pub(super) fn written(form: &PostedForm) -> Result<Option<Note>, Failure> {
    let text = match (chosen(form)?, form.text("reason")) {
        (StopReason::Other, "") => return Ok(None),
        (StopReason::Other, note) => note.to_owned(),
        (reason, "") => reason.word().to_owned(),
        (reason, note) => format!("{}: {note}", reason.word()),
    };
    Ok(Some(text.parse()?))
}
