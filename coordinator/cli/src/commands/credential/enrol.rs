//! `warifu credential enrol`: enrolling one holder or a holder list.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::Serialize;
use warifu_client::error::chain;
use warifu_client::keys::OfficerKeyFile;
use warifu_desk::batch::{List, name_orders, namesakes};
use warifu_desk::credential::{
    CredentialError, Enrolled, Selection, enrolments, find_enrolled, read_holder_list, select,
};
use warifu_desk::directory::DirectoryError;
use warifu_desk::generation::QueueNote;
use warifu_desk::orders::{Attachment, LOOKUP_SECONDS, OrderError, OrderFile, await_generated};
use warifu_desk::{Desk, OrderPlan, Request};
use warifu_protocol::generation::ORDER_KEYS_MAX;
use warifu_protocol::limits::{CEREMONY_CREDENTIALS_MAX, DEALING_KEYS_MAX};
use warifu_protocol::{Enrolment, KeyRule, Name, SubjectFields};
use warifu_sheet::{COUNTRY, LineFault, ListedHolder};
use warifu_threshold::Suite;
use warifu_threshold::rsa::KeySize;

use crate::args::{ConnectionArgs, OrderArgs, approval_question, print_outcomes};
use crate::console::{Console, table};
use crate::error::CommandError;
use crate::hardening::harden_for_keys;

#[derive(clap::Args, Debug)]
pub(crate) struct EnrolArgs {
    /// Holder ID, assigned by the CA: 1 to 64 characters (a-z 0-9 - _ .)
    #[arg(long, required_unless_present = "csv", requires_all = ["common_name", "serial_number"])]
    holder: Option<Name>,
    /// Holder's name in Latin letters (commonName of the certificate subject)
    #[arg(long, requires = "holder")]
    common_name: Option<String>,
    /// Number that distinguishes holders with the same name (serialNumber of the certificate subject)
    #[arg(long, requires = "holder")]
    serial_number: Option<String>,
    /// Organization in the certificate subject
    #[arg(long, requires = "holder")]
    organization: Option<String>,
    /// Country in the certificate subject
    #[arg(long, default_value = COUNTRY)]
    country: String,
    /// Enrol every holder in this list (CSV or Unicode text from a spreadsheet). The columns are `holder`,
    /// `common_name`, `serial_number`, and optionally `organization` and `country`. With a header row they may be in
    /// any order, and `kanji` and `kana` add the name in Japanese
    #[arg(long, value_name = "FILE", conflicts_with_all = ["holder", "common_name", "serial_number", "organization"])]
    csv: Option<PathBuf>,
    /// With --csv: skip duplicate lines, and holders who have a credential under the same name that is not revoked
    #[arg(long, requires = "csv")]
    skip_existing: bool,
    /// With --csv: accept values that look damaged by a spreadsheet
    #[arg(long, requires = "csv")]
    as_written: bool,
    /// Key type: rsa-2048, rsa-3072, rsa-4096 or ed25519
    #[arg(long, default_value = "rsa-2048")]
    suite: Suite,
    /// Have all sites generate each key together, so that it is never whole (rsa-2048 or rsa-3072). This is the
    /// default
    #[arg(long)]
    at_sites: bool,
    /// Generate each RSA key whole on this machine, and deal it. With --inbox, the officer of the first key does so after
    /// the last approval
    #[arg(long, conflicts_with = "at_sites")]
    deal: bool,
    /// Wait for the keys that the sites generate, and verify their proofs of origin
    #[arg(long, requires = "approve_with", conflicts_with = "inbox")]
    wait: bool,
    /// List the holders that would be enrolled, without creating an order
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    order: OrderArgs,
}

/// The JSON output of a dry run.
#[derive(Serialize)]
struct Preview<'a> {
    holders: Vec<PreviewLine<'a>>,
    left_out: Vec<String>,
    orders: usize,
}

#[derive(Serialize)]
struct PreviewLine<'a> {
    line: usize,
    holder: &'a Name,
    subject: &'a SubjectFields,
}

impl EnrolArgs {
    /// Returns true if the sites generate RSA keys. Fails if the cluster takes no such keys.
    fn is_at_sites(&self, desk: Option<&Desk>) -> Result<bool, CommandError> {
        let is_rsa = self.suite != Suite::Ed25519;
        if !is_rsa && (self.at_sites || self.deal) {
            let option = if self.deal { "--deal" } else { "--at-sites" };
            return Err(CommandError::Usage(format!("{option} is for RSA keys: pass `--suite rsa-2048`")));
        }
        let at_sites = is_rsa && !self.deal;
        if self.wait && !at_sites {
            return Err(CommandError::Usage("--wait is only for RSA keys that the sites generate".to_owned()));
        }
        match desk {
            Some(desk) if at_sites => desk.cluster.check_converted().map_err(OrderError::from)?,
            Some(desk) => desk.check_key_rule(if is_rsa { KeyRule::Dealers } else { KeyRule::Ed25519 })?,
            None => {}
        }
        Ok(at_sites)
    }
}

pub(super) async fn enrol(args: &EnrolArgs, console: Console) -> Result<(), CommandError> {
    // A dry run works without a genesis.
    let mut desk = match args.order.desk() {
        Ok(local) => Ok(local.current().await?),
        unread => unread,
    };
    let (suite, at_sites) = (args.suite, args.is_at_sites(desk.as_ref().ok())?);
    if let (Ok(desk), Suite::Rsa(size), true) = (&mut desk, suite, at_sites) {
        // The order names the roster's version. Without a coordinator, the local roster must do.
        match desk.refreshed().await {
            Err(error) if error.is_offline() && !args.order.submits() => {}
            current => *desk = current?,
        }
        desk.check_at_sites(size)?;
    }
    let Selection { holders, left_out } = match &args.csv {
        Some(path) => {
            let list = read_holder_list(path, args.as_written)?;
            console.print(format!("{}: {}", path.display(), list.reading));
            let known = match &desk {
                Ok(desk) => enrolled(args, desk, &list.holders, console).await?,
                Err(error) => unchecked(error, console),
            };
            select(list, &known, args.skip_existing)
                .map_err(|faults| CredentialError::Lines { path: path.clone(), faults })?
        }
        None => Selection { holders: one(args)?, left_out: Vec::new() },
    };
    left_out.iter().for_each(|left| console.print(format!("skipped: {left}")));
    if holders.is_empty() && left_out.is_empty() {
        return Err(CredentialError::NoHolders.into());
    }
    let has_directory = warn_of_namesakes(args, &holders, console).await;
    let per_order = match suite {
        Suite::Ed25519 => CEREMONY_CREDENTIALS_MAX,
        Suite::Rsa(_) if at_sites => ORDER_KEYS_MAX,
        Suite::Rsa(_) => DEALING_KEYS_MAX,
    };
    let deals = args.deal && !args.order.inbox;
    if let Ok(desk) = &desk
        && deals
        && !holders.is_empty()
        && (args.dry_run || args.order.submits())
    {
        desk.check_all_present().await?;
    }
    if args.dry_run {
        preview(&holders, &left_out, per_order, console);
        return Ok(());
    }
    if holders.is_empty() {
        console.data(&[(); 0], || format!("no holders to enrol: {} were skipped", left_out.len()));
        return Ok(());
    }
    let poster = args.order.approve_with.first().filter(|_| args.deal && args.order.inbox);
    let dealer = poster.map(|key| OfficerKeyFile::read(key)).transpose()?.map(|file| file.officer.id);
    if args.deal && !args.order.submits() {
        return Err(CommandError::KeysNotKept);
    }
    let (desk, enrolments) = (desk?, enrolments(holders));
    if !console.is_json() {
        for one in &enrolments {
            console.print(format!("holder {} gets credential {}", one.holder, one.credential));
        }
    }
    let count = enrolments.len();
    let names = names(args, &desk, &enrolments, suite, has_directory, console).await?;
    let outcome = match (suite, dealer) {
        (Suite::Rsa(size), _) if at_sites => {
            let request = Request::RsaAtSites { enrolments: enrolments.clone(), size };
            match args.order.run_with(&desk, request, names, console).await {
                Ok(()) => return follow_queue(args, &desk, &enrolments, console).await,
                failed => failed,
            }
        }
        (Suite::Rsa(size), Some(dealer)) => {
            args.order.run_with(&desk, Request::NewRsaKeys { enrolments, size, dealer }, names, console).await
        }
        (Suite::Rsa(size), None) => enrol_rsa(&args.order, &desk, &enrolments, size, names, console).await,
        (Suite::Ed25519, _) => args.order.run_with(&desk, Request::GenerateEd25519(enrolments), names, console).await,
    };
    if outcome.is_err() && count > per_order && args.order.submits() {
        console.print("to enrol the remaining holders, run the same command with --skip-existing");
    }
    outcome
}

/// Waits for keys that the sites generate, or says what they will wait for.
async fn follow_queue(
    args: &EnrolArgs,
    desk: &Desk,
    enrolments: &[Enrolment],
    console: Console,
) -> Result<(), CommandError> {
    if args.wait {
        await_generated(desk.sites()?, enrolments, &console).await?;
        console.print(format!(
            "the sites have generated {} key(s), and the proofs of origin are verified",
            enrolments.len()
        ));
    } else if args.order.submits() {
        console.print(
            "the sites generate the keys of applied orders one after the other: `warifu status` shows the queue",
        );
        if let Ok(status) = desk.sites()?.client().generation().await {
            QueueNote::obstacles(status.as_ref()).iter().for_each(|note| console.warn(note.to_string()));
        }
    }
    Ok(())
}

/// Generates, deals and zeroizes the keys of one order at a time. An order names its keys, so later orders do not exist
/// yet when the officers are asked: they read the first order, and the holders of the others.
async fn enrol_rsa(
    order: &OrderArgs,
    desk: &Desk,
    enrolments: &[Enrolment],
    size: KeySize,
    names: Vec<OrderFile>,
    console: Console,
) -> Result<(), CommandError> {
    let sites = desk.sites()?;
    harden_for_keys(console)?;
    let mut names = OrderPlan::new(names, Attachment::None);
    let (mut officers, mut orders, mut outcomes) = (Vec::new(), Vec::new(), Vec::new());
    for part in enrolments.chunks(DEALING_KEYS_MAX) {
        let mut plan = desk.plan(Request::GenerateRsa { enrolments: part.to_vec(), size }, &console).await?;
        order.show(desk, &plan, console).await?;
        if outcomes.is_empty() {
            for Enrolment { holder, subject, .. } in enrolments.iter().skip(part.len()) {
                console.print(format!("a later order of the same kind enrols holder {holder}, {subject}"));
            }
            order.show(desk, &names, console).await?;
            let count = enrolments.len().div_ceil(DEALING_KEYS_MAX) + names.orders().len();
            console.confirm(&approval_question(count), order.yes)?;
            officers =
                order.approve_with.iter().map(|path| order.passphrase.open_key(path)).collect::<Result<_, _>>()?;
        }
        for officer in &officers {
            desk.approve(&mut plan, officer)?;
        }
        outcomes.extend(plan.submit(sites, order.stop.wait(), &console).await.map_err(|failure| failure.error)?);
        orders.extend_from_slice(plan.orders());
        // The names follow the first keys, so that they are recorded also if a later order fails.
        if orders.len() == plan.orders().len() {
            officers.iter().try_for_each(|officer| desk.approve(&mut names, officer))?;
            if let Err(failure) = names.submit(sites, order.stop.wait(), &console).await {
                console.warn(format!("{NAMES_LEFT}: {}", chain(&failure.error)));
            }
        }
    }
    print_outcomes(console, &orders, outcomes);
    Ok(())
}

/// Warns of holders who seem to be enrolled under another identifier. Returns false if the cluster cannot be searched.
async fn warn_of_namesakes(args: &EnrolArgs, holders: &[ListedHolder], console: Console) -> bool {
    let quick = ConnectionArgs { timeout: LOOKUP_SECONDS, ..args.order.connection.clone() };
    let Ok(client) = quick.client() else {
        return false;
    };
    let found = namesakes(&client, holders).await;
    match &found {
        Ok(warnings) => warnings.values().for_each(|warning| console.warn(warning.to_string())),
        Err(error @ DirectoryError::Indexing) => console.warn(format!("duplicate names were not checked: {error}")),
        Err(_) => {}
    }
    matches!(found, Ok(_) | Err(DirectoryError::Indexing))
}

/// Drafts the orders that record the list's names in kanji and kana. A problem with them does not stop an enrolment.
async fn names(
    args: &EnrolArgs,
    desk: &Desk,
    enrolments: &[Enrolment],
    suite: Suite,
    has_directory: bool,
    console: Console,
) -> Result<Vec<OrderFile>, CommandError> {
    let (Some(path), mut orders) = (&args.csv, Vec::new()) else { return Ok(Vec::new()) };
    let is_rsa = suite != Suite::Ed25519;
    match List::read(path, args.as_written).and_then(|list| name_orders(&list, enrolments, is_rsa)) {
        Err(error) => console.warn(format!("{NAMES_LEFT}: {}", chain(&error))),
        // Further order files would change the name of the enrolment's file.
        Ok(commands) if !(commands.is_empty() || (has_directory && args.order.submits())) => console.warn(NAMES_LEFT),
        Ok(commands) => {
            for command in commands {
                orders.extend_from_slice(desk.plan(Request::order(command), &console).await?.orders());
            }
        }
    }
    Ok(orders)
}

const NAMES_LEFT: &str = "the names in kanji and kana are not recorded (run `warifu credential names` afterwards)";

fn one(args: &EnrolArgs) -> Result<Vec<ListedHolder>, CredentialError> {
    let (Some(holder), Some(name), Some(number)) = (&args.holder, &args.common_name, &args.serial_number) else {
        return Ok(Vec::new());
    };
    let subject = SubjectFields::new(args.country.as_str(), args.organization.clone(), name.as_str(), number.as_str())?;
    Ok(vec![ListedHolder { line: 1, holder: holder.clone(), subject }])
}

/// Looks up the existing credentials of the listed holders. If the order is only written to a file, a failed lookup is
/// reported and ignored.
async fn enrolled(
    args: &EnrolArgs,
    desk: &Desk,
    listed: &[ListedHolder],
    console: Console,
) -> Result<BTreeMap<Name, Enrolled>, CredentialError> {
    if listed.is_empty() {
        return Ok(BTreeMap::new());
    }
    Console::spin(Some("checking for existing credentials"));
    let found = async { Ok(find_enrolled(desk.sites()?, listed.iter().map(|one| &one.holder)).await?) };
    let found = found.await;
    Console::spin(None);
    match found {
        Err(error) if !args.order.submits() && !args.skip_existing => Ok(unchecked(&error, console)),
        other => other,
    }
}

fn unchecked(error: &dyn std::error::Error, console: Console) -> BTreeMap<Name, Enrolled> {
    console.print(format!("NOT CHECKED whether any listed holder already has a credential: {}", chain(error)));
    BTreeMap::new()
}

fn preview(holders: &[ListedHolder], left_out: &[LineFault], per_order: usize, console: Console) {
    let orders = holders.len().div_ceil(per_order);
    let lines = holders.iter().map(|one| PreviewLine { line: one.line, holder: &one.holder, subject: &one.subject });
    let left_out: Vec<String> = left_out.iter().map(ToString::to_string).collect();
    let count = format!("{} holders would be enrolled by {orders} order(s), {} skipped", holders.len(), left_out.len());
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
