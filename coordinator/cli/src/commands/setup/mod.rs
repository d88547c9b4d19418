//! `warifu setup`: from one set-up file to a cluster's configuration files, checklists and genesis.

mod invite;
mod keys;
mod party;

use std::path::{Path, PathBuf};
use std::time::Duration;

use warifu_pages::{Explain as _, Language};
use warifu_setup::{EXAMPLE, GENESIS_FILE, Mode, Report, Setup, Stage, TRIAL_EXAMPLE};
use warifu_trial::cluster::{LocalClusterError, Sample, set_up, sign_sample};

use self::invite::InviteArgs;
use self::party::{InstallArgs, ReplyArgs, SignArgs};
use crate::console::{Console, put};
use crate::error::CommandError;

#[derive(clap::Args, Debug)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true, arg_required_else_help = true)]
#[command(after_help = "To found a cluster, begin with `warifu setup invite`; see deploy/founding.md.\n\n\
    Without an invitation, run the same command three times. The first run writes each person's checklist and \
    configuration. The second, with their public entries in DIR/entries, writes the genesis. The third, after every \
    officer has signed, verifies the genesis and copies it into each person's directory, with a connection file.\n\n\
    No run replaces a key, an entry, the genesis or a file that you edited.\n\n\
    Examples:\n  \
    warifu setup --example > setup.toml\n  \
    warifu setup invite setup.toml --out cluster\n  \
    warifu setup setup.toml --out cluster\n  \
    warifu setup --trial --out trial")]
pub(crate) struct SetupArgs {
    /// Set-up file [default with --trial: five sites on 127.0.0.1]
    #[arg(required_unless_present_any = ["trial", "example"])]
    file: Option<PathBuf>,
    /// Write the files to this directory
    #[arg(long, value_name = "DIR", required_unless_present = "example")]
    out: Option<PathBuf>,
    /// Also generate all keys and sign the genesis on this machine, with trial CAs (NOT for production)
    #[arg(long)]
    trial: bool,
    /// Has no effect, since every new cluster is strict
    #[arg(long = "strict", hide = true)]
    _strict: bool,
    /// Print a sample set-up file
    #[arg(long, conflicts_with_all = ["file", "out", "json"])]
    example: bool,
    /// Print the result as JSON; messages go to standard error
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    command: Option<SetupCommand>,
}

#[derive(clap::Subcommand, Debug)]
enum SetupCommand {
    /// As the organiser: write the invitation, and later the files to sign and to install
    #[command(
        after_help = "Run the same command three times, and put what comes back into DIR/replies. The first run \
        writes DIR/invitation.toml. With all replies, it writes DIR/to-sign.toml. With all signatures, it writes \
        DIR/to-install.toml.\n\n\
        Example:\n  \
        warifu setup invite setup.toml --out cluster"
    )]
    Invite(InviteArgs),
    /// As an invited party: generate your keys, and write your reply
    #[command(after_help = "A repetition keeps the keys, and writes the same reply. Sites, coordinators and the \
        registrar run it as root; the others keep their keys in the working directory.\n\n\
        Examples:\n  \
        sudo warifu setup reply invitation.toml --as site-1\n  \
        warifu setup reply invitation.toml --as op-1")]
    Reply(ReplyArgs),
    /// As an invited officer: review the genesis with all parties, and sign it
    #[command(after_help = "Example:\n  warifu setup sign to-sign.toml --as op-1")]
    Sign(SignArgs),
    /// As an invited party: check the signed genesis, write your files, and start your node or coordinator
    #[command(after_help = "A repetition keeps the store and the files that you edited.\n\n\
        Examples:\n  \
        sudo warifu setup install to-install.toml --as site-1\n  \
        warifu setup install to-install.toml --as op-1")]
    Install(InstallArgs),
    /// Sign and verify a sample prescription on a running trial cluster
    #[command(
        after_help = "Every run loads fresh CRLs. The first run also enrols a doctor with an RSA key and a trial \
        card, and writes DIR/doctor/agent.toml for `warifu terminal serve`.\n\n\
        Example:\n  \
        warifu setup sign-sample trial"
    )]
    SignSample {
        /// Directory that `warifu setup --trial` wrote
        dir: PathBuf,
        /// Coordinator URLs, separated by commas [default: those of the set-up file]
        #[arg(long, value_name = "URL", value_delimiter = ',')]
        api: Vec<String>,
        /// Wait this long for the cluster to become ready
        #[arg(long, value_name = "SECONDS", default_value_t = 120, value_parser = clap::value_parser!(u64).range(..=86_400))]
        wait: u64,
    },
}

/// Runs the command.
pub(crate) async fn run(args: SetupArgs) -> Result<(), CommandError> {
    let console = Console::new(args.json);
    match (args.command, args.file, args.out) {
        (Some(SetupCommand::Invite(args)), ..) => explained(invite::run(&args, console), args.language(), console)?,
        (Some(SetupCommand::Reply(args)), ..) => explained(args.run(console), args.party.language(), console)?,
        (Some(SetupCommand::Sign(args)), ..) => explained(args.run(console), args.party.language(), console)?,
        (Some(SetupCommand::Install(args)), ..) => explained(args.run(console), args.party.language(), console)?,
        (Some(SetupCommand::SignSample { dir, api, wait }), ..) => {
            let sample = sign_sample(&dir, &api, Duration::from_secs(wait), |step| Console::spin(Some(step))).await;
            Console::spin(None);
            let sample = sample.map_err(trial_error)?;
            console.data(&sample, || describe_sample(&sample));
        }
        (None, _, None) if args.trial => put(TRIAL_EXAMPLE.as_bytes()),
        (None, _, None) => put(EXAMPLE.as_bytes()),
        (None, Some(file), Some(out)) if !args.trial => {
            let report = warifu_setup::run(&Setup::read(&file, Mode::Real)?, &out)?;
            if report.missing_replies.is_some() {
                invite::print(&report, &out, Language::English, console);
            } else {
                print(&report, &out, &next_step(&report, &out), console);
            }
        }
        (None, file, Some(out)) => {
            Console::spin(Some("generating keys"));
            let report = set_up(file.as_deref(), &out);
            Console::spin(None);
            let report = report.map_err(trial_error)?;
            let next = format!(
                "This is a TRIAL: all keys are in one directory, and its CAs check nobody.\nNext: start the cluster as \
                 {} says.",
                out.join("checklist.md").display()
            );
            print(&report, &out, &next, console);
        }
    }
    Ok(())
}

/// Puts an error's Japanese before its English, which has the technical detail.
fn explained(result: Result<(), CommandError>, language: Language, console: Console) -> Result<(), CommandError> {
    result.inspect_err(|error| match error {
        CommandError::Setup(error) if language == Language::Japanese => console.error(error.japanese()),
        CommandError::File(error) if language == Language::Japanese => console.error(error.japanese()),
        _ => {}
    })
}

/// An error in the set-up file gets the same hint as without `--trial`.
fn trial_error(error: LocalClusterError) -> CommandError {
    match error {
        LocalClusterError::Setup(error) => CommandError::Setup(error),
        error => CommandError::Trial(Box::new(error)),
    }
}

fn print(report: &Report, out: &Path, next: &str, console: Console) {
    report.warnings.iter().for_each(|warning| console.warn(warning));
    console.data(report, || {
        let mut lines = vec![format!("{} file(s) written in {}", report.written.len(), out.display())];
        lines.extend(report.cluster.map(|cluster| format!("cluster {cluster}")));
        lines.extend(
            report
                .strict
                .then(|| "strict cluster: replacing a store needs the sites' consent from the start".to_owned()),
        );
        if !report.missing_entries.is_empty() {
            let names = report.missing_entries.iter().filter_map(|entry| entry.file_name()?.to_str());
            lines.push(format!("missing entries: {}", names.collect::<Vec<_>>().join(", ")));
        }
        if !report.missing_signatures.is_empty() {
            let names = report.missing_signatures.iter().map(|officer| officer.as_str());
            lines.push(format!("still to sign: {}", names.collect::<Vec<_>>().join(", ")));
        }
        lines.push(next.to_owned());
        lines.join("\n")
    });
}

fn next_step(report: &Report, out: &Path) -> String {
    let (entries, genesis) = (out.join("entries"), out.join(GENESIS_FILE));
    let (entries, genesis) = (entries.display(), genesis.display());
    match report.stage {
        Stage::AwaitingEntries => format!(
            "Next: send each person their directory, put their entries into {entries}, and run this command again."
        ),
        Stage::AwaitingSignatures => {
            format!("Next: have the officers sign {genesis} in turn, and run this command again.")
        }
        Stage::Signed if report.missing_entries.is_empty() => {
            "Every officer has signed. Next: send each person their directory again.\n\
             No key of Warifu's has been tried at the national service. Once the cluster runs, enrol one doctor and \
             register one prescription before you enrol the others."
                .to_owned()
        }
        Stage::Signed => format!(
            "Every officer has signed, but not everybody could connect to the coordinators. Next: put the \
             missing certificates into {entries}, and run this command again."
        ),
    }
}

fn describe_sample(Sample { signer, suite, prescription, trust, agent, .. }: &Sample) -> String {
    format!(
        "verified a signature ({suite}) by {signer}\nprescription: {}\ntrusted CA:   {}\nagent:        {}",
        prescription.display(),
        trust.display(),
        agent.display()
    )
}
