//! Telling the officers whether their orders would outlast a recovery from backups.

use warifu_core::recovery::JournalEntry;
use warifu_pages::{Text, text};

use super::OrderFile;
use crate::Progress;
use crate::facts::Sites;

/// Asks the sites about those of the applied orders that a recovery applies again.
pub(crate) async fn report_journals(sites: &Sites, applied: &[&OrderFile], progress: &dyn Progress) {
    let lasting =
        applied.iter().map(|order| &order.0.body).filter(|body| JournalEntry::outlasts_recovery(&body.command));
    let digests = Vec::from_iter(lasting.map(|body| body.digest()));
    match Box::pin(sites.are_journalled(&digests)).await {
        Some(true) => progress.note(&Text::new(
            "この変更は、バックアップから復旧しても失われません",
            format!("journalled: a recovery from backups would not undo {} order(s)", digests.len()),
        )),
        Some(false) => progress.warn(&text!(
            "この変更は、バックアップから復旧すると失われるおそれがあります。\
             手元に記録を残し、運用担当者にバックアップの確認を依頼してください。",
            "too few sites confirm that their journals have this, so a recovery from backups could undo it: keep your \
             own record, and have the sites check `warifu-node admin backups`"
        )),
        None => {}
    }
}
