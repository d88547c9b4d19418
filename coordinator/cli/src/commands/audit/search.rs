//! `warifu audit search`: the events in the sites' audit logs.

use std::path::{Path, PathBuf};

use serde::Serialize;
use warifu_client::error::chain;
use warifu_client::files::{self, FileError};
use warifu_desk::audit::{EventRow, SearchResult, may_be_number};
use warifu_desk::directory::CredentialRef;
use warifu_document::{DOCUMENT_FILE_BYTES_MAX, XmlDocument, canonical_digest, to_utf8};
use warifu_protocol::audit_query::{Filter, Gap, KIND_CERTIFICATE_LISTED, is_kind};
use warifu_protocol::{CredentialId, DocumentDigest, DocumentId, Name, OrderId, SessionId, UnixMillis};
use warifu_report::japan_time;

use super::source::AuditSource;
use crate::args::{CardArgs, end_time, start_time};
use crate::console::{Console, put, table};
use crate::error::{CommandError, Exit};

pub(super) const AFTER_HELP: &str = "Times are in Japan time unless they have an offset. Exits with code 3 if the \
    limit was reached or signatures may be missing; the warnings say why.\n\n\
    Examples:\n  \
    warifu audit search --officer auditor.key --holder dr-1 --from yesterday\n  \
    warifu audit search --officer auditor.key --kind signature --from 2026-04 \\\n    \
    --to 2026-04 --facility 1310000001 --csv > april.csv\n  \
    warifu audit search --card mnc --kind signature --from today\n  \
    warifu audit search --archive site-1 --archive site-2 --to 2026-04 \\\n    \
    --document signed.xml";

/// A day's signatures of a large hospital.
const ROWS_DEFAULT: u32 = 10_000;
/// Without --csv, the rows are merged in memory, where this many take about a gigabyte.
const ROWS_MAX: u32 = 200_000;

#[derive(clap::Args, Debug)]
#[command(mut_arg("card", |card| card.required_unless_present(clap::builder::Resettable::<clap::Id>::Reset)))]
#[command(group(clap::ArgGroup::new("asker").required(true).multiple(true).args(["officer", "archive", "card", "pkcs11_module"])))]
#[command(group(clap::ArgGroup::new("own").args(["card", "pkcs11_module"]).conflicts_with_all(["officer", "archive"])))]
pub(crate) struct SearchArgs {
    /// Only events of this holder: her ID, or a registration number, name or certificate's serial number that she has or had
    #[arg(long, value_name = "HOLDER")]
    holder: Option<String>,
    /// Only events of this credential, or of this holder ID's current credential
    #[arg(long)]
    credential: Option<CredentialRef>,
    /// Only events from this time on: 2026-04, 2026-04-01, "2026-04-01 09:30", today or yesterday
    #[arg(long, value_name = "TIME", value_parser = start_time)]
    from: Option<UnixMillis>,
    /// Only events before this time; a day or month is included
    #[arg(long, value_name = "TIME", value_parser = end_time)]
    to: Option<UnixMillis>,
    /// Only events at this facility
    #[arg(long)]
    facility: Option<Name>,
    /// Only events of the document in this file, signed or not
    #[arg(long, value_name = "FILE", conflicts_with = "digest")]
    document: Option<PathBuf>,
    /// Only events of the document with this reference, which the terminal chose
    #[arg(long, value_name = "ID")]
    document_id: Option<DocumentId>,
    /// Only events of the document with this digest
    #[arg(long, value_name = "HEX")]
    digest: Option<DocumentDigest>,
    /// Only events of this session
    #[arg(long)]
    session: Option<SessionId>,
    /// Only events of this order
    #[arg(long)]
    order: Option<OrderId>,
    /// Only events of these kinds, such as signature, signature-refused, session-opened, authenticator-bound,
    /// credential-revoked, alarm or queried
    #[arg(long, value_name = "KIND", value_delimiter = ',')]
    kind: Vec<Name>,
    /// Show at most this many events, the earliest first; more than 200000 need --csv
    #[arg(long, value_name = "NUMBER", default_value_t = ROWS_DEFAULT, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    /// Print the events as CSV for a spreadsheet
    #[arg(long)]
    csv: bool,
    /// With --archive: exit with code 0 although this check could not be made
    #[arg(long, value_name = "CHECK", value_enum, requires = "archive", conflicts_with = "with_cluster")]
    waive: Option<Waiver>,
    #[command(flatten)]
    source: AuditSource,
    #[command(flatten, next_help_heading = "Card options (a holder's own search)")]
    card: CardArgs,
}

#[derive(clap::ValueEnum, Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Waiver {
    // The copies are enough to show every signature.
    Coverage,
}

/// The JSON output.
#[derive(Serialize)]
struct Output<'a> {
    complete: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    waived: Option<Waiver>,
    #[serde(flatten)]
    result: &'a SearchResult,
}

pub(super) async fn run(args: &SearchArgs, console: Console) -> Result<Exit, CommandError> {
    if args.csv && console.is_json() {
        return Err(CommandError::Usage("pass either --csv or --json".to_owned()));
    }
    if args.source.officer.is_some() && !args.source.archive.is_empty() && !args.source.with_cluster {
        return Err(CommandError::Usage("pass either --officer or --archive, or both with --with-cluster".to_owned()));
    }
    if !args.csv && args.limit > ROWS_MAX {
        return Err(CommandError::Usage(format!("more than {ROWS_MAX} events need --csv")));
    }
    if let Some(from) = args.from.filter(|from| *from > warifu_client::clock::now()) {
        console.warn(format!("--from is in the future ({from}), so no event matches; `30d` means 30 days from now"));
    }
    let credential = args.credential_id().await?;
    let mut filter = args.filter(credential)?;
    let (auditor, key) = if args.source.officer.is_none() && args.source.archive.is_empty() {
        (args.source.open_with_card(&args.card, credential).await?, None)
    } else {
        args.source.open_with_key(console).await?
    };
    let has_registry = key.is_some() && auditor.is_live() && (args.holder.is_some() || credential.is_some());
    if !has_registry && filter.kinds.iter().any(|kind| kind == KIND_CERTIFICATE_LISTED) {
        return Err(CommandError::Usage(format!(
            "`{KIND_CERTIFICATE_LISTED}` needs the cluster, --officer and --holder; a report lists all of them"
        )));
    }
    if let Some(text) = &args.holder {
        let holder = filter.holder.insert(auditor.holder_meant(text).await?);
        if holder.as_str() != text.as_str() {
            console.hint(format!("`{text}` is holder {holder}"));
        }
    }
    let mut header_lines = 0;
    let write = |part: &SearchResult| {
        put(&part
            .to_csv()
            .split_inclusive(|byte| *byte == b'\n')
            .skip(std::mem::replace(&mut header_lines, 1))
            .collect::<Vec<_>>()
            .concat());
    };
    let result = match args.csv {
        true => auditor.renewing(key.as_ref(), auditor.export(&filter, args.limit as usize, write, &console)).await?,
        false => auditor.search(&filter, args.limit as usize, &console).await?,
    };
    if let Some(kind) = result.unknown.iter().filter_map(|name| name.strip_prefix("kind ")).find(|kind| !is_kind(kind))
    {
        return Err(CommandError::Usage(format!(
            "no event can have the kind `{kind}`; a search without --kind shows the names"
        )));
    }
    let are_copies_whole = || {
        !result.coverage.heard.is_empty()
            && !result.coverage.heard.iter().flat_map(|log| &log.gaps).any(Gap::hides_signatures)
    };
    let is_unresolved = filter.holder.as_ref().is_some_and(may_be_number)
        && result.unknown.iter().any(|name| name.starts_with("holder "));
    let has_all_rows = !is_unresolved && result.cut_at.is_none();
    let complete = has_all_rows && result.coverage.sees_every_signature;
    let lacks_only_sites = has_all_rows && !complete && !auditor.is_live() && are_copies_whole();
    let waived = args.waive.filter(|_| lacks_only_sites);
    if !args.csv {
        console.data(&Output { complete, waived, result: &result }, || text(&result));
    }
    result.warnings().iter().for_each(|warning| console.warn(warning));
    if result.cut_at.is_some() {
        console.hint("raise --limit, or pass that time as --from");
    }
    if is_unresolved {
        console.hint("no holder was found for that number, so her events may be missing; pass her holder ID");
    }
    if lacks_only_sites && waived.is_none() {
        console.hint("add copies of further sites and pass a --to that they all reach, or pass `--waive coverage`");
    }
    Ok(if complete || waived.is_some() { Exit::Done } else { Exit::Unknown })
}

impl SearchArgs {
    /// Resolves `--credential`. Only an officer's connection may look a holder up.
    async fn credential_id(&self) -> Result<Option<CredentialId>, CommandError> {
        let Some(named) = &self.credential else { return Ok(None) };
        let is_officer_online = self.source.officer.is_some();
        if matches!(named, CredentialRef::Holder(_)) && !is_officer_online {
            return Err(CommandError::Usage("with an archive or a card, pass a holder ID as --holder".to_owned()));
        }
        Ok(Some(named.id(&self.source.connection.connection()).await?))
    }

    fn filter(&self, credential: Option<CredentialId>) -> Result<Filter, CommandError> {
        Ok(Filter {
            from: self.from,
            to: self.to,
            kinds: self.kind.iter().map(Name::to_string).collect(),
            credential,
            facility: self.facility.clone(),
            session: self.session,
            digest: self.document.as_deref().map(digest_of).transpose()?.or(self.digest),
            document_id: self.document_id.clone(),
            order: self.order,
            ..Filter::default()
        })
    }
}

fn text(result: &SearchResult) -> String {
    fn cell(value: Option<&impl ToString>) -> String {
        value.map(ToString::to_string).unwrap_or_default()
    }
    let cells = |row: &EventRow| {
        let labels = &row.labels;
        [
            japan_time(row.at),
            row.kind.clone(),
            labels.holder.as_ref().map_or_else(|| cell(labels.credential.as_ref()), Name::to_string),
            cell(labels.name.as_ref()),
            cell(labels.facility.as_ref()),
            cell(row.document_id.as_ref()),
            row.sites(),
            row.full_detail(),
        ]
    };
    let header = ["time (JST)", "event", "holder", "name", "facility", "document", "sites", "detail"];
    let heard: Vec<String> = result.coverage.heard.iter().map(|heard| heard.log.to_string()).collect();
    let heard = if heard.is_empty() { "no log".to_owned() } else { heard.join(", ") };
    match result.rows.len() {
        0 => format!("no event matches; searched {heard}"),
        count => format!("{}\n{count} event(s); searched {heard}", table(header, result.rows.iter().map(cells))),
    }
}

/// Computes the digest that a signature of this document covers.
fn digest_of(path: &Path) -> Result<DocumentDigest, FileError> {
    let file = files::read(path, "document", DOCUMENT_FILE_BYTES_MAX)?;
    let digest =
        to_utf8(&file).and_then(|xml| canonical_digest(xml.as_bytes(), XmlDocument::parse(xml.as_bytes())?.kind()?));
    digest.map_err(|error| files::malformed(path, "document", &chain(&error)))
}
