//! `warifu recover`: the desk's part in a recovery from the sites' backups. It needs no network.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::Serialize;
use warifu_client::clock::now;
use warifu_client::cluster::{ChainMemory, ClusterFileError, load_genesis};
use warifu_client::files::{self, MODE_PERSONAL, MODE_PUBLIC};
use warifu_core::recovery::{
    FILE_BYTES_MAX, PlanBody, PlanFile, PointSummary, RecoveryError, RecoveryOffer, RecoveryPlan,
};
use warifu_desk::orders::OrderFile;
use warifu_protocol::printable::error_chain;
use warifu_protocol::{
    FinishedPlan, Genesis, NodeId, NodeSigned, Refusal, RosterChain, RosterFile, Sha256, UnixMillis,
};

use super::credential::node_id;
use crate::args::PassphraseArgs;
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum RecoverCommand {
    /// Make a plan from the sites' offers, and show what holds and what is lost
    #[command(after_help = "Examples:\n  warifu recover plan offer-*.json --genesis genesis.toml --out plan.json\n  \
        warifu recover plan --drill drill-*.json --genesis genesis.toml --out drill.json")]
    Plan {
        /// Files from `warifu-node recover offer`. Every one of these sites must consent
        #[arg(value_name = "OFFER", required = true)]
        offers: Vec<PathBuf>,
        /// Only find out whether a recovery would work, from offers for a drill
        #[arg(long)]
        drill: bool,
        /// Approved order files that take something away, and that no journal has
        #[arg(long, value_name = "FILE", num_args = 1..)]
        add: Vec<PathBuf>,
        /// Go on although fewer than t journals are whole. What was revoked after the backup may then sign again
        #[arg(long, conflicts_with = "drill")]
        accept_journal_gaps: bool,
        /// Go on although the journals or points of these sites have a time in the future. Until that time, the old stores
        /// count in searches and proofs of absence
        #[arg(long, value_name = "SITE", num_args = 1.., value_parser = node_id)]
        accept_future_time: Vec<NodeId>,
        /// The SHA-256 of each earlier plan that some sites consented to, and that is given up
        #[arg(long, value_name = "SHA256", num_args = 1..)]
        replaces: Vec<Sha256>,
        /// The plan file to create
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        #[command(flatten)]
        cluster: GenesisArg,
    },
    /// Show a plan, and add a security officer's approval to its file
    #[command(after_help = "Example:\n  warifu recover approve plan.json --key so-1.key --genesis genesis.toml")]
    Approve {
        /// The plan file
        plan: PathBuf,
        /// The officer's key file
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
        /// Approve without asking for confirmation
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        passphrase: PassphraseArgs,
        #[command(flatten)]
        cluster: GenesisArg,
    },
    /// Collect the sites' consents, and write the final plan and the new roster
    #[command(after_help = "Example:\n  warifu recover finish consent-*.json --genesis genesis.toml --out final.json")]
    Finish {
        /// Files from `warifu-node recover consent`
        #[arg(value_name = "CONSENT", required = true)]
        consents: Vec<PathBuf>,
        /// The final plan, for `warifu-node recover apply`
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        /// The new roster, for the coordinators
        #[arg(long, value_name = "FILE", default_value = "roster.json")]
        roster_out: PathBuf,
        /// Write the new roster pin into these connection files, so that no new machine believes the old stores [default:
        /// the one in use]
        #[arg(long, value_name = "FILE", num_args = 1..)]
        pin_in: Vec<PathBuf>,
        #[command(flatten)]
        cluster: GenesisArg,
    },
}

#[derive(clap::Args, Debug)]
pub(crate) struct GenesisArg {
    /// The cluster's signed genesis.toml
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    genesis: PathBuf,
}

#[derive(Serialize)]
struct Outline<'a> {
    plan: Sha256,
    point: &'a PointSummary,
    #[serde(skip_serializing_if = "Option::is_none")]
    future_time: Option<UnixMillis>,
    sites: BTreeSet<NodeId>,
    share_holders: BTreeSet<NodeId>,
    restrictions: Vec<&'a str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    failed_switches: Vec<&'a str>,
    lost: Vec<&'a str>,
}

pub(crate) fn run(command: RecoverCommand, console: Console) -> Result<(), CommandError> {
    let plan = match command {
        RecoverCommand::Plan {
            offers,
            drill,
            add,
            accept_journal_gaps,
            accept_future_time,
            replaces,
            out,
            cluster,
        } => {
            let genesis = load_genesis(&cluster.genesis)?;
            let offers = offers.iter().map(|path| files::read_json(path, "recovery offer", FILE_BYTES_MAX));
            let offers: Vec<NodeSigned<RecoveryOffer>> = offers.collect::<Result<_, _>>()?;
            let added = add.iter().map(|path| OrderFile::load(path).map(|file| file.0)).collect::<Result<_, _>>()?;
            let plan = RecoveryPlan::of(
                &genesis,
                PlanBody {
                    is_drill: drill,
                    accepts_journal_gaps: accept_journal_gaps,
                    accepts_future_time: BTreeSet::from_iter(accept_future_time),
                    added,
                    replaces,
                    ..PlanBody::new(now(), offers)
                },
            )?;
            let file = PlanFile { plan: plan.body.clone(), approvals: Vec::new(), consents: Vec::new() };
            let write = if drill { files::update } else { files::write_new };
            write(&out, &files::json_bytes(&file), MODE_PERSONAL)?;
            plan.describe().iter().for_each(|line| console.print(line));
            console.print(if drill {
                "the drill has passed; next: each site runs `warifu-node recover record-drill`"
            } else {
                "next: the security officers run `warifu recover approve`"
            });
            plan
        }
        RecoverCommand::Approve { plan: path, key, yes, passphrase, cluster } => {
            let mut file = read(&path)?;
            let plan = RecoveryPlan::of(&load_genesis(&cluster.genesis)?, file.plan.clone())?;
            if missing_approvals(&plan, &file)?.is_some() {
                plan.describe().iter().for_each(|line| console.print(line));
                console.confirm("Approve this plan?", yes)?;
                let officer = passphrase.open_key(&key)?;
                file.approvals.retain(|earlier| earlier.iter().all(|one| one.officer != officer.officer().id));
                file.approvals.push(plan.replacements().map(|order| officer.approve(order)).collect::<Result<_, _>>()?);
            }
            let missing = missing_approvals(&plan, &file)?;
            files::update(&path, &files::json_bytes(&file), MODE_PERSONAL)?;
            console.print(missing.map_or_else(
                || "the plan has all approvals; next: each named site runs `warifu-node recover consent`".to_owned(),
                |missing| format!("approved; {missing}"),
            ));
            plan
        }
        RecoverCommand::Finish { consents, out, roster_out, pin_in, cluster } => {
            let (genesis, mut file) = (load_genesis(&cluster.genesis)?, read(&consents[0])?);
            for path in &consents[1..] {
                let copy = read(path)?;
                let plans = format!(
                    "this one's is of {}, and that in `{}` of {}",
                    copy.plan.at,
                    consents[0].display(),
                    file.plan.at
                );
                file.merge(copy).map_err(|error| files::malformed(path, "consent", &format!("{error}: {plans}")))?;
            }
            let plan = RecoveryPlan::of(&genesis, file.plan.clone())?;
            let chain = plan.signed_chain(&genesis, &file)?;
            files::update(&roster_out, &files::json_bytes(&RosterFile::of(&chain)), MODE_PUBLIC)?;
            files::update(&out, &files::json_bytes(&file), MODE_PERSONAL)?;
            if let Err(error) = remember(&genesis, &chain, &plan.finished(&genesis, &file)?) {
                console.warn(format!(
                    "this machine cannot remember the new roster: {}; if it remembers a plan that was given up, run \
                     `warifu roster forget` and this command again",
                    error_chain(&error)
                ));
            }
            for file in &pin_in {
                crate::connection_file::write_pin(file, chain.hash())?;
            }
            console.print(format!(
                "the roster pin is now {}, and {} connection file(s) have it; hand such files out again",
                chain.hash(),
                pin_in.len()
            ));
            console.print(format!(
                "next: each named site runs `warifu-node recover apply`, and each coordinator gets {}",
                roster_out.display()
            ));
            if chain.cluster().uses_ocsp() {
                console.print(
                    "then: a card that goes by OCSP logs in only with an answer that dates from after the recovery; if \
                     the responder's answers are older, an operator runs `warifu anchors accept-answers --since TIME`",
                );
            }
            plan
        }
    };
    let outline = Outline {
        plan: plan.digest,
        point: &plan.point,
        future_time: plan.future_time(),
        sites: plan.sites(),
        share_holders: plan.share_nodes(),
        restrictions: plan.restrictions.certain.iter().map(|one| &*one.summary).collect(),
        failed_switches: plan.restrictions.failed_switches.iter().map(|(one, _)| &*one.summary).collect(),
        lost: plan.lost.iter().map(|one| &*one.summary).collect(),
    };
    console.data(&outline, || plan.summary());
    Ok(())
}

fn remember(genesis: &Genesis, chain: &RosterChain, plan: &FinishedPlan) -> Result<(), ClusterFileError> {
    let Some(memory) = ChainMemory::of_user(genesis.cluster()) else { return Ok(()) };
    memory.advance(genesis, chain)?;
    memory.keep_plan(plan)
}

fn read(path: &Path) -> Result<PlanFile, files::FileError> {
    files::read_json(path, "recovery plan", FILE_BYTES_MAX)
}

/// Returns what the approvals still lack, and fails if one of them is invalid.
fn missing_approvals(plan: &RecoveryPlan, file: &PlanFile) -> Result<Option<Refusal>, RecoveryError> {
    match plan.approved(file) {
        Err(RecoveryError::Approvals(missing @ Refusal::ApprovalsMissing { .. })) => Ok(Some(missing)),
        approved => approved.map(|_| None),
    }
}
