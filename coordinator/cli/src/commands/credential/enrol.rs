//! Enrolling one holder, or all of a list.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::Serialize;
use warifu_api::CredentialView;
use warifu_client::error::chain;
use warifu_client::hardening::harden_for_keys;
use warifu_desk::credential::{CredentialError, Selection, enrolments, find_enrolled, read_holder_list, select};
use warifu_desk::holders::{COUNTRY, LineFault, ListedHolder};
use warifu_desk::{Desk, Progress as _, Request};
use warifu_protocol::limits::{CEREMONY_CREDENTIALS_MAX, DEALING_KEYS_MAX};
use warifu_protocol::{Enrolment, Name, SubjectFields};
use warifu_threshold::Suite;
use warifu_threshold::rsa::KeySize;

use crate::args::{OrderArgs, approval_question, print_outcomes};
use crate::console::{Console, table};
use crate::error::CommandError;

/// Who is enrolled
#[derive(clap::Args, Debug)]
pub(crate) struct EnrolArgs {
    /// The CA's identifier of the holder: 1 to 64 characters of a-z 0-9 - _ .
    #[arg(long, required_unless_present = "csv", requires_all = ["common_name", "serial_number"])]
    holder: Option<Name>,
    /// The holder's name in Latin letters
    #[arg(long, requires = "holder")]
    common_name: Option<String>,
    /// What tells holders of one name apart, as it stands in the certificate's subject
    #[arg(long, requires = "holder")]
    serial_number: Option<String>,
    /// Organization in the certificate's subject
    #[arg(long, requires = "holder")]
    organization: Option<String>,
    /// Country in the certificate's subject
    #[arg(long, default_value = COUNTRY)]
    country: String,
    /// A list of holders as a spreadsheet saves it (CSV or Unicode text), with a header that names the columns
    /// `holder`, `common_name`, `serial_number` and, if wanted, `organization` and `country`, in any order; without a
    /// header they stand in this one
    #[arg(long, value_name = "FILE", conflicts_with_all = ["holder", "common_name", "serial_number", "organization"])]
    csv: Option<PathBuf>,
    /// With --csv: leave out who has a credential already, and lines that stand there twice
    #[arg(long, requires = "csv")]
    skip_existing: bool,
    /// With --csv: take values as they stand, also those that a spreadsheet seems to have damaged
    #[arg(long, requires = "csv")]
    as_written: bool,
    /// What kind of key they get: ed25519, rsa-2048, rsa-3072 or rsa-4096. The sites make an Ed25519 key together, and
    /// nobody ever has it whole. An RSA key, which every verifier of today takes, is made here, cut into shares and
    /// forgotten; for that, give --approve-with [default: ed25519]
    #[arg(long)]
    suite: Option<Suite>,
    /// Show who would be enrolled, and write no order
    #[arg(long)]
    dry_run: bool,
    /// The order
    #[command(flatten)]
    order: OrderArgs,
}

/// What a dry run says in JSON.
#[derive(Serialize)]
struct Preview<'a> {
    holders: Vec<PreviewLine<'a>>,
    left_out: Vec<String>,
    orders: usize,
}

/// One holder of it.
#[derive(Serialize)]
struct PreviewLine<'a> {
    line: usize,
    holder: &'a Name,
    subject: &'a SubjectFields,
}

pub(super) async fn enrol(args: &EnrolArgs, console: Console) -> Result<(), CommandError> {
    let Selection { holders, left_out } = match &args.csv {
        Some(path) => {
            let list = read_holder_list(path, args.as_written)?;
            console.say(format!("{}: {}", path.display(), list.reading));
            let known = enrolled(args, &list.holders, console).await?;
            select(list, &known, args.skip_existing)
                .map_err(|faults| CredentialError::Lines { path: path.clone(), faults })?
        }
        None => Selection { holders: one(args)?, left_out: Vec::new() },
    };
    left_out.iter().for_each(|left| console.say(format!("left out: {left}")));
    if holders.is_empty() && left_out.is_empty() {
        return Err(CredentialError::NoHolders.into());
    }
    let suite = args.suite.unwrap_or_else(|| {
        console.warn("the national e-prescription service does not take Ed25519, the default: give `--suite rsa-2048`");
        Suite::Ed25519
    });
    let per_order = if suite == Suite::Ed25519 { CEREMONY_CREDENTIALS_MAX } else { DEALING_KEYS_MAX };
    if args.dry_run {
        preview(&holders, &left_out, per_order, console);
        return Ok(());
    }
    if holders.is_empty() {
        console.data(&[(); 0], || format!("nobody is left to enrol: {} are left out", left_out.len()));
        return Ok(());
    }
    if suite != Suite::Ed25519 && !args.order.submits() {
        return Err(CommandError::KeysNotKept);
    }
    let (desk, enrolments) = (args.order.desk()?, enrolments(holders));
    if !console.is_json() {
        for one in &enrolments {
            console.say(format!("holder {} gets credential {}", one.holder, one.credential));
        }
    }
    let count = enrolments.len();
    let outcome = match suite {
        Suite::Rsa(size) => enrol_rsa(&args.order, &desk, &enrolments, size, console).await,
        Suite::Ed25519 => args.order.run(&desk, Request::GenerateEd25519(enrolments), console).await,
    };
    if outcome.is_err() && count > per_order && args.order.submits() {
        console.say("the same command with --skip-existing goes on with those who are not enrolled yet");
    }
    outcome
}

/// Generates, deals and zeroizes the keys of one order at a time. An order names its keys, so later orders do not exist
/// yet when the officers are asked: they read the first order, and the holders of the others.
async fn enrol_rsa(
    order: &OrderArgs,
    desk: &Desk,
    enrolments: &[Enrolment],
    size: KeySize,
    console: Console,
) -> Result<(), CommandError> {
    let client = desk.connection.client()?;
    harden_for_keys(|warning| console.warn(warning));
    let (mut officers, mut outcomes) = (Vec::new(), Vec::new());
    for part in enrolments.chunks(DEALING_KEYS_MAX) {
        let mut plan = desk.plan(Request::GenerateRsa { enrolments: part.to_vec(), size }, &console).await?;
        order.show(desk, &plan, console).await?;
        if outcomes.is_empty() {
            for Enrolment { holder, subject, .. } in enrolments.iter().skip(part.len()) {
                console.say(format!("a further order of the same kind follows for holder {holder}, {subject}"));
            }
            console.confirm(&approval_question(enrolments.len().div_ceil(DEALING_KEYS_MAX)), order.yes)?;
            officers =
                order.approve_with.iter().map(|path| order.passphrase.open_key(path)).collect::<Result<_, _>>()?;
        }
        for officer in &officers {
            desk.approve(&mut plan, officer)?;
        }
        outcomes.extend(plan.submit(&client, order.stop.wait(), &console).await.map_err(|failure| failure.error)?);
    }
    print_outcomes(console, outcomes);
    Ok(())
}

fn one(args: &EnrolArgs) -> Result<Vec<ListedHolder>, CredentialError> {
    let (Some(holder), Some(name), Some(number)) = (&args.holder, &args.common_name, &args.serial_number) else {
        return Ok(Vec::new());
    };
    let subject = SubjectFields::new(args.country.as_str(), args.organization.clone(), name.as_str(), number.as_str())?;
    Ok(vec![ListedHolder { line: 1, holder: holder.clone(), subject }])
}

/// Credentials of those who are listed, as the coordinator knows them. Whoever only writes an order may do so without
/// one, and is told what was not looked at.
async fn enrolled(
    args: &EnrolArgs,
    listed: &[ListedHolder],
    console: Console,
) -> Result<BTreeMap<Name, CredentialView>, CredentialError> {
    if listed.is_empty() {
        return Ok(BTreeMap::new());
    }
    console.activity(Some("looking for holders who have a credential already"));
    let found =
        async { Ok(find_enrolled(&args.order.connection.client()?, listed.iter().map(|one| &one.holder)).await?) };
    let found = found.await;
    console.activity(None);
    match found {
        Err(error) if !args.order.submits() && !args.skip_existing => {
            console
                .say(format!("NOT CHECKED whether somebody of the list has a credential already: {}", chain(&error)));
            Ok(BTreeMap::new())
        }
        other => other,
    }
}

fn preview(holders: &[ListedHolder], left_out: &[LineFault], per_order: usize, console: Console) {
    let orders = holders.len().div_ceil(per_order);
    let lines = holders.iter().map(|one| PreviewLine { line: one.line, holder: &one.holder, subject: &one.subject });
    let left_out: Vec<String> = left_out.iter().map(ToString::to_string).collect();
    let count =
        format!("{} holders would be enrolled by {orders} order(s), {} are left out", holders.len(), left_out.len());
    console.data(&Preview { holders: lines.collect(), left_out, orders }, || {
        let rows = holders.iter().map(|one| [one.line.to_string(), one.holder.to_string(), one.subject.to_string()]);
        let shown = if holders.is_empty() {
            String::new()
        } else {
            format!("{}\n", table(["line", "holder", "subject"], rows))
        };
        format!("{shown}{count}; nothing was written")
    });
}
