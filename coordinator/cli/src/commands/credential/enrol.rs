//! `warifu credential enrol`: enrolling one holder or a holder list.

use std::path::PathBuf;

use serde::Serialize;
use warifu_client::error::chain;
use warifu_client::keys::OfficerKeyFile;
use warifu_core::origin::default_size;
use warifu_desk::batch::{Dealing, EnrolmentPlan, Line, List, Status};
use warifu_desk::credential::CredentialError;
use warifu_desk::generation::QueueNote;
use warifu_desk::orders::await_generated;
use warifu_desk::{Desk, IfIncomplete, NewKeys, Request};
use warifu_protocol::{Enrolment, Name, SubjectFields};
use warifu_sheet::COUNTRY;
use warifu_threshold::Suite;
use warifu_threshold::rsa::KeySize;

use crate::args::{OrderArgs, approval_question, print_outcomes};
use crate::console::{Console, table};
use crate::error::CommandError;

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
    /// Key type: rsa-2048, rsa-3072, rsa-4096 or ed25519 [default: RSA of the size that `warifu policy keys` shows]
    #[arg(long)]
    suite: Option<Suite>,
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
    ignored_columns: &'a [String],
    orders: usize,
}

#[derive(Serialize)]
struct PreviewLine<'a> {
    line: Option<usize>,
    holder: &'a Name,
    subject: &'a SubjectFields,
}

impl EnrolArgs {
    fn new_keys(&self, default_size: KeySize) -> Result<NewKeys, CommandError> {
        let keys = match (self.suite.unwrap_or(Suite::Rsa(default_size)), self.order.approve_with.first()) {
            (Suite::Ed25519, _) if self.at_sites || self.deal => {
                let option = if self.deal { "--deal" } else { "--at-sites" };
                return Err(CommandError::Usage(format!("{option} is for RSA keys: leave out `--suite ed25519`")));
            }
            (Suite::Ed25519, _) => NewKeys::Ed25519,
            (Suite::Rsa(size), _) if !self.deal => return Ok(NewKeys::RsaAtSites(size)),
            (Suite::Rsa(size), Some(poster)) if self.order.inbox => {
                NewKeys::RsaByDealer(size, OfficerKeyFile::read(poster)?.officer.id)
            }
            (Suite::Rsa(size), _) => NewKeys::RsaHere(size),
        };
        if self.wait {
            return Err(CommandError::Usage("--wait is only for RSA keys that the sites generate".to_owned()));
        }
        Ok(keys)
    }

    /// Reads the holders, compares them with the cluster, and fails on any invalid line.
    async fn plan(&self, desk: Result<&Desk, &CommandError>, console: Console) -> Result<EnrolmentPlan, CommandError> {
        let mut plan = match (&self.csv, &self.holder, &self.common_name, &self.serial_number) {
            (None, Some(holder), Some(name), Some(number)) => {
                let subject = SubjectFields::new(&*self.country, self.organization.clone(), &**name, &**number)?;
                EnrolmentPlan::of_one(holder.clone(), subject)
            }
            (path, ..) => {
                let path = path.as_deref().expect("the parser requires a list or a holder");
                let plan = EnrolmentPlan::read(&List::read(path, self.as_written)?)?;
                console.print(format!("{}: {}", path.display(), plan.reading));
                plan
            }
        };
        let unchecked = match desk {
            Ok(desk) => match plan.compare(desk).await {
                // An order that is only written to a file can do without the cluster.
                Err(error) if !self.order.submits() && !self.skip_existing => Some(chain(&error)),
                compared => compared.map(|()| None)?,
            },
            Err(error) => Some(chain(error)),
        };
        if let Some(reason) = unchecked {
            console.print(format!("NOT CHECKED whether any listed holder already has a credential: {reason}"));
        }
        if !self.skip_existing {
            plan.refuse_skipped();
        }
        let lines = Vec::from_iter(with_status(&plan, Status::Invalid));
        match (&self.csv, lines.first()) {
            (_, None) => Ok(plan),
            (None, Some((_, reason))) => Err(CredentialError::Enrolled(reason.clone()).into()),
            (Some(path), _) => Err(CredentialError::Lines { path: path.clone(), lines, remedy: plan.remedy }.into()),
        }
    }
}

/// Returns the number and the remark of each line with this status.
fn with_status(plan: &EnrolmentPlan, status: Status) -> impl Iterator<Item = (usize, String)> {
    let lines = plan.lines.iter().filter(move |line| line.status == status && !line.detail.en.is_empty());
    lines.map(|line| (line.line.unwrap_or_default(), line.detail.en.clone()))
}

pub(super) async fn enrol(args: &EnrolArgs, console: Console) -> Result<(), CommandError> {
    let order = &args.order;
    // A dry run works without a genesis. An order for the sites names the roster's version, so only one that is written
    // to a file may rest on the local roster.
    let desk = match order.desk() {
        Ok(local) if order.submits() => Ok(local.refreshed().await?),
        Ok(local) => Ok(local.current().await?),
        unread => unread,
    };
    let keys = args.new_keys(desk.as_ref().map_or(KeySize::Rsa3072, |desk| default_size(&desk.cluster)))?;
    desk.iter().try_for_each(|desk| desk.check_new_keys(&keys))?;
    let plan = Box::pin(args.plan(desk.as_ref(), console)).await?;
    let skipped =
        Vec::from_iter(with_status(&plan, Status::AlreadyDone).map(|(line, why)| format!("line {line}: {why}")));
    skipped.iter().for_each(|line| console.print(format!("skipped: {line}")));
    plan.warnings.iter().for_each(|warning| console.warn(&warning.en));
    with_status(&plan, Status::Planned).for_each(|(line, warning)| console.warn(format!("line {line}: {warning}")));

    let (enrolments, deals) = (plan.enrolments(), matches!(keys, NewKeys::RsaHere(_)));
    if let Ok(desk) = &desk
        && deals
        && !enrolments.is_empty()
        && (args.dry_run || order.submits())
    {
        desk.check_all_present().await?;
    }
    if args.dry_run {
        preview(&plan, skipped, keys.per_order(), console);
        return Ok(());
    }
    if enrolments.is_empty() {
        console.data(&[(); 0], || format!("no holders to enrol: {} were skipped", skipped.len()));
        return Ok(());
    }
    if deals && !order.submits() {
        return Err(CommandError::KeysNotKept);
    }
    let desk = desk?;
    if !console.is_json() {
        for one in &enrolments {
            console.print(format!("holder {} gets credential {}", one.holder, one.credential));
        }
    }
    let names = plan.name_requests(&keys);
    let outcome = if deals {
        Box::pin(deal(
            order,
            &desk,
            Dealing::plan(&desk, enrolments.clone(), keys.clone(), names, &console).await?,
            console,
        ))
        .await
    } else if order.submits() {
        Box::pin(order.run_all(&desk, plan.requests(keys.clone()), console)).await
    } else {
        // Further order files would change the name of the enrolment's file.
        if !names.is_empty() {
            console.warn("the names in kanji and kana are not recorded (run `warifu credential names` afterwards)");
        }
        order.run(&desk, Request::Enrol(enrolments.clone(), keys.clone()), console).await
    };
    if outcome.is_err() && enrolments.len() > keys.per_order() && order.submits() {
        console.print("to enrol the remaining holders, run the same command with --skip-existing");
    }
    outcome?;
    if matches!(keys, NewKeys::RsaAtSites(_)) { follow_queue(args, &desk, &enrolments, console).await } else { Ok(()) }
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
            "the sites generate the keys of applied orders: `warifu status` shows the queue, and when it will be done",
        );
        if let Ok(status) = desk.sites()?.client().generation().await {
            let obstacles = QueueNote::obstacles(status.as_ref(), desk.sites()?).await;
            obstacles.iter().for_each(|note| console.warn(note.to_string()));
        }
    }
    Ok(())
}

async fn deal(order: &OrderArgs, desk: &Desk, dealing: Dealing, console: Console) -> Result<(), CommandError> {
    order.show(desk, &dealing.first, console).await?;
    for Enrolment { holder, subject, .. } in &dealing.later {
        console.print(format!("a later order of the same kind enrols holder {holder}, {subject}"));
    }
    order.show(desk, &dealing.names, console).await?;
    console.confirm(&approval_question(dealing.order_count()), order.yes)?;
    let (orders, outcomes) = dealing.run(desk, &order.approvers(IfIncomplete::Fail)?.keys, &console).await?;
    print_outcomes(console, &orders, outcomes);
    Ok(())
}

fn preview(plan: &EnrolmentPlan, left_out: Vec<String>, per_order: usize, console: Console) {
    let (count, skipped) = (plan.new_holders().len(), left_out.len());
    let orders = count.div_ceil(per_order);
    let holders = plan.new_holders().map(|(line, one)| PreviewLine {
        line: line.line,
        holder: &one.holder,
        subject: &one.subject,
    });
    console.data(
        &Preview { holders: holders.collect(), left_out, ignored_columns: &plan.reading.ignored, orders },
        || {
            let row =
                |(line, one): (&Line, &Enrolment)| [line.place(), one.holder.to_string(), one.subject.to_string()];
            let shown = (count > 0).then(|| table(["line", "holder", "subject"], plan.new_holders().map(row)) + "\n");
            format!(
                "{}{count} holders would be enrolled by {orders} order(s), {skipped} skipped; nothing was written",
                shown.unwrap_or_default()
            )
        },
    );
}
