//! The table of the work list. An ordinary row takes two lines.

use maud::{Markup, html};
use warifu_desk::work::{Row, Step, Target, Urgency};

use crate::fields::encode;
use crate::page::Page;
use crate::widgets::{Tone, badge, day, plain, table};

pub(super) fn view(page: &Page, rows: &[&Row]) -> Markup {
    let cells = rows.iter().map(|row| {
        let owed = html! {
            @if row.urgency == Urgency::Stop { (badge(Tone::Bad, page.t("停止", "Stop"))) " " }
            a href=(address(row.target)) { (page.say(&row.owed)) }
            @if let Some(caution) = &row.caution { div.caution.bad { (page.say(caution)) } }
            div.quiet { @for (place, detail) in row.details.iter().enumerate() { @if place > 0 { " · " } (page.say(detail)) } }
        };
        vec![person(page, row), owed, page.say(&row.by.text()), deadline(page, row)]
    });
    html! { div.work { (table(&page.t(["対象者", "必要な作業", "担当", "期限"], ["Person", "What is owed", "By whom", "By when"]), cells)) } }
}

fn person(page: &Page, row: &Row) -> Markup {
    let name = plain(row.person.as_ref().map_or("—", |(_, name)| name.as_str()));
    let choice = match row.target {
        Target::Application(id) => Some(("application", id)),
        Target::Batch(id) => Some(("batch", id)),
        Target::Holder(..) | Target::Site(_) | Target::Roster | Target::Notice => None,
    };
    let is_routine = row.is_routine_for(&page.officer.id);
    html! {
        @if let Some((field, id)) = choice.filter(|_| row.is_ready && row.is_for(&page.officer.id)) {
            label { input type="checkbox" name=(field) value=(id) checked[is_routine && page.query.text("tick").is_empty()]; " " (name) }
        } @else { (name) }
        // A browser sends nothing for an unticked box, and such a row must not count as one of the other pages.
        @if let Some((_, id)) = choice.filter(|_| row.is_for(&page.officer.id)) { input type="hidden" name="shown" value=(id); }
        @if let Some((holder, _)) = &row.person {
            div.quiet {
                // An applicant may have no page yet.
                @if choice.is_some() || row.target == Target::Notice { (holder) } @else { a href={ "/holders/" (encode(holder.as_str())) } { (holder) } }
            }
        }
    }
}

fn deadline(page: &Page, row: &Row) -> Markup {
    html! {
        @if let Some(due) = row.due { (day(due)) } @else { "—" }
        @if row.is_overdue(page.now) { div { (badge(Tone::Bad, page.t("期限超過", "Overdue"))) } }
        @else if let Some(since) = row.since { div.quiet.whole { (page.t("", "since ")) (day(since)) (page.t(" から", "")) } }
    }
}

/// Returns the page on which a row is done, with its form open.
fn address(target: Target) -> String {
    match target {
        Target::Application(id) => format!("/applications/{id}"),
        Target::Batch(id) => format!("/inbox/{id}"),
        Target::Site(_) => "/overview".to_owned(),
        Target::Roster => "/officers".to_owned(),
        Target::Notice => "/?topic=notice".to_owned(),
        Target::Holder(credential, step) => {
            let part = match step {
                Step::Certificate => "?do=certificate",
                Step::NextKey => "?do=next-key",
                Step::Switch => "?do=switch",
                Step::Installation => return "/batches/issued".to_owned(),
                Step::Generation | Step::Backup => "#keys",
                Step::Revocation | Step::Hold => "#certificates",
                Step::Destruction => "?do=destroy",
                Step::Card | Step::Binding => "#cards",
                Step::Suspension | Step::Resumption | Step::Retirement => "",
            };
            format!("/holders/{credential}{part}")
        }
    }
}
