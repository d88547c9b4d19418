//! `warifu audit report`: the assessment report of a period.

use std::path::{Path, PathBuf};

use warifu_client::files::{self, MODE_PERSONAL};
use warifu_desk::audit::report::{Selection, annex_csv, prepare_for, sign_as_preparer};
use warifu_protocol::{UnixMillis, printable};
use warifu_report::{Criterion, Outcome, Period, REPORT_BYTES_MAX, SignedReport, Status, japan_time};

use super::source::AuditSource;
use crate::args::{check_new_file, end_time, start_time};
use crate::console::{Console, table};
use crate::error::{CommandError, Exit};

pub(super) const AFTER_HELP: &str = "The report is one HTML file in Japanese and English; print it from a browser. \
    With --json, standard output has the same report as JSON. Times are in Japan time unless they have an offset.\n\n\
    The exit code does not depend on the criteria. It is 3 if a site was not heard in full; the report is still \
    written, and names the site.\n\n\
    Examples:\n  \
    warifu audit report --officer auditor.key --from 2026-04 --to 2026-06\n  \
    warifu audit report --officer auditor.key --from 2026-04-01 --to today \\\n    \
    --out april.html --json > april.json\n  \
    warifu audit report --officer auditor.key --from 2026-04 --to 2026-06 \\\n    \
    --issuer ca.crt --without-names --out meeting.html";

/// The alert `WarifuLimitNear` fires at the same share of other limits.
const WARNING_PERCENT: usize = 70;

#[derive(clap::Args, Debug)]
pub(crate) struct ReportArgs {
    /// Start of the period: 2026-04, 2026-04-01, "2026-04-01 09:30", today or yesterday
    #[arg(long, value_name = "TIME", value_parser = start_time)]
    from: UnixMillis,
    /// End of the period; a day or month is included
    #[arg(long, value_name = "TIME", value_parser = end_time)]
    to: UnixMillis,
    /// New file for the report; a name that ends in .json gets the JSON form
    #[arg(long, value_name = "FILE", default_value = "report.html")]
    out: PathBuf,
    /// Also write the long tables to this new CSV file: endings of keys, bindings, stops, backups and alarms
    #[arg(long, value_name = "FILE")]
    annex: Option<PathBuf>,
    /// Cover only the holders of the issuing CA with this certificate; repeat it for each generation of that CA
    #[arg(long, value_name = "FILE")]
    issuer: Vec<PathBuf>,
    /// Leave out holders' names and all else that identifies them; their rows are only counted
    #[arg(long)]
    without_names: bool,
    #[command(flatten)]
    source: AuditSource,
}

pub(super) async fn run(args: &ReportArgs, console: Console) -> Result<Exit, CommandError> {
    let period = Period::new(args.from, args.to).map_err(|error| CommandError::Usage(error.to_string()))?;
    check_new(&args.out)?;
    args.annex.as_deref().map(check_new).transpose()?;
    let issuers = args.issuer.iter().map(|path| files::read_authority(path)).collect::<Result<_, _>>()?;
    let selection = Selection { issuers, without_names: args.without_names };
    let (auditor, key) = args.source.open_with_key(console).await?;
    let mut signed =
        auditor.renewing(key.as_ref(), Box::pin(prepare_for(&auditor, period, &selection, &console))).await?;
    // Whoever reads copies has chosen the sites.
    let is_whole = !auditor.is_live() || signed.report.facts.is_whole();
    let annex = args.annex.as_deref().map(|path| (path, annex_csv(&signed)));
    match &key {
        Some(key) => sign_as_preparer(&mut signed, key)?,
        None => console.warn("the report has no preparer's signature; pass --officer to add one"),
    }
    let content = content(&signed, &args.out);
    if let Some(warning) = check_size(content.len())? {
        console.warn(warning);
    }
    files::write_new(&args.out, content.as_bytes(), MODE_PERSONAL)?;
    console.data(&signed, || summary(&signed));
    console.print(format!("Wrote {}. The custodian signs next, with `warifu audit attest`.", args.out.display()));
    if let Some((path, csv)) = annex {
        files::write_new(path, &csv, MODE_PERSONAL)?;
    }
    Ok(if is_whole { Exit::Done } else { Exit::Unknown })
}

/// Refuses a report that nobody could read back, and returns a warning for one that comes near that size.
fn check_size(bytes: usize) -> Result<Option<String>, CommandError> {
    let percent = bytes / (REPORT_BYTES_MAX / 100);
    let text =
        format!("the report has {percent} % of the size that `attest` and `verify` can read; choose a shorter period");
    if bytes > REPORT_BYTES_MAX {
        Err(CommandError::Usage(text))
    } else {
        Ok((percent >= WARNING_PERCENT).then_some(text))
    }
}

/// Checks that a report can be written to a new file, before any work is done for it.
pub(super) fn check_new(path: &Path) -> Result<(), CommandError> {
    if has_ending(path, "pdf") {
        return Err(CommandError::Usage(
            "the report is an HTML file: open it in a browser and print it to PDF".to_owned(),
        ));
    }
    Ok(check_new_file(path)?)
}

/// Returns the form of a report that a file's name asks for.
pub(super) fn content(signed: &SignedReport, path: &Path) -> String {
    if has_ending(path, "json") { signed.to_json() } else { signed.to_html() }
}

fn has_ending(path: &Path, ending: &str) -> bool {
    path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case(ending))
}

/// Returns the period and a table of the criteria.
pub(super) fn summary(signed: &SignedReport) -> String {
    let (report, period) = (&signed.report, signed.report.facts.period);
    let row = |criterion: &Criterion| {
        let status = match criterion.status {
            Status::Met => "met",
            Status::NotMet if criterion.has(Outcome::Failed) => "NOT MET",
            Status::NotMet => "NOT MET (no data)",
            Status::ToAttest => "to attest",
        };
        [criterion.id.clone(), criterion.requirement.en.clone(), status.to_owned()]
    };
    format!(
        "{}\nFrom {} to {} JST{}: {}.",
        table(["id", "requirement", "status"], report.criteria.iter().map(row)),
        japan_time(period.from),
        japan_time(period.to),
        printable::line(&report.facts.addendum().map(|more| more.scope.described()).unwrap_or_default()),
        report.tally()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_report_gets_warning_then_refusal() {
        assert!(matches!(check_size(REPORT_BYTES_MAX / 2), Ok(None)));
        assert!(matches!(check_size(REPORT_BYTES_MAX / 4 * 3), Ok(Some(text)) if text.contains("75 %")));
        assert!(check_size(REPORT_BYTES_MAX + 1).is_err());
    }
}
