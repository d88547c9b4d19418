//! The command line of `warifu-node recover`.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use warifu_core::recovery::{FILE_BYTES_MAX, PlanFile, RecoveryPlan};
use warifu_protocol::{Genesis, printable, text};

use super::old_machine::OldMachine;
use super::site::Site;
use super::survivor;
use crate::background::backup::points::BackupRequest;
use crate::commands::support::{load_for_shares, print, runtime};
use crate::commands::{backup, consent};
use crate::daemon::start_files;
use crate::disk::config::NodeConfig;
use crate::disk::placement::{PACKAGED_BACKUPS, PACKAGED_SAVED_KEYS};

#[derive(clap::Subcommand, Debug)]
pub(crate) enum RecoverCommand {
    /// Check this site's backups, generate new keys, and print the offer for the CA's desk (JSON).
    ///
    /// The offer has no secret. The node must be stopped, except for a drill.
    Offer {
        #[command(flatten)]
        site: SiteArgs,
        /// Make an offer for a drill, which changes nothing and can recover nothing.
        #[arg(long)]
        drill: bool,
        /// The node's new `host:port`, if it has moved.
        #[arg(long, conflicts_with = "drill")]
        address: Option<String>,
        /// Another site's `.registry` files, for points whose registry is damaged or missing here.
        #[arg(long, value_name = "FILE", num_args = 1..)]
        registry: Vec<PathBuf>,
    },
    /// Show an approved plan, and print it with this site's consent (JSON).
    ///
    /// The node's old store never starts again afterwards.
    Consent {
        #[command(flatten)]
        site: SiteArgs,
        /// The plan that the security officers have approved.
        #[arg(long, value_name = "FILE")]
        plan: PathBuf,
        /// What became of the machine with the old store, if that store is not here. The new audit log records it.
        ///
        /// Without this option, the command asks at a terminal, and otherwise takes `unknown`.
        #[arg(long, value_name = "FATE")]
        old_machine: Option<OldMachine>,
        /// Consent without asking for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Create the node's new stores from a plan that has all consents. Old stores and keys are set aside.
    Apply {
        #[command(flatten)]
        site: SiteArgs,
        /// The plan that `warifu recover finish` wrote.
        #[arg(long, value_name = "FILE")]
        plan: PathBuf,
        /// Another site's `.registry` file of the plan's point, if this site lacks it.
        #[arg(long, value_name = "FILE")]
        registry: Option<PathBuf>,
    },
    /// Move the whole audit log of a stopped or retired store into its archive, so that searches can read it.
    ///
    /// `offer`, `consent` and `apply` do that first. Use this command on an old machine that takes no part in them.
    Archive {
        /// The node's configuration file.
        #[arg(long)]
        config: PathBuf,
    },
    /// Verify the result of a drill, and have the running node record it.
    RecordDrill {
        /// The node's configuration file.
        #[arg(long)]
        config: PathBuf,
        /// The file that `warifu recover plan --drill` wrote.
        #[arg(long, value_name = "FILE")]
        plan: PathBuf,
    },
}

#[derive(clap::Args, Debug)]
pub(crate) struct SiteArgs {
    /// The node's configuration file, which names the journal.
    #[arg(long)]
    config: PathBuf,
    /// The directory that `backup --to` wrote.
    #[arg(long, value_name = "DIR", default_value = PACKAGED_BACKUPS)]
    from: PathBuf,
    /// The directory that `backup --keys-to` wrote.
    #[arg(long, value_name = "DIR", default_value = PACKAGED_SAVED_KEYS)]
    keys_from: PathBuf,
}

impl SiteArgs {
    fn open(self) -> anyhow::Result<Site> {
        Site::open(load_for_shares(&self.config)?, self.from, self.keys_from)
    }
}

impl RecoverCommand {
    pub(crate) fn run(self) -> anyhow::Result<()> {
        match self {
            Self::Offer { site, drill, address, registry } => {
                let site = site.open()?;
                let _locks = (!drill).then(|| site.lock(say)).transpose()?;
                let offer = site.offer(drill, address.as_deref(), &registry, say)?;
                say(format!("site {} offers {}", offer.node, offer.body.describe_points()));
                offer.body.successor.iter().for_each(|node| say(format!("its new key is {}", node.identity)));
                print(&offer)?;
                let works = offer.body.points.iter().any(|one| one.is_journalled && offer.body.has(&one.point));
                ensure!(
                    works || !drill,
                    "this site's backups would not help in a recovery as they are: correct what is named above, or back up again if the node still runs"
                );
                Ok(())
            }
            Self::Consent { site, plan, old_machine, yes } => {
                let site = site.open()?;
                let (_locks, (mut file, plan)) = (site.lock(say)?, read_plan(&plan, &site.genesis)?);
                let confirm = || {
                    consent::confirm(&[plan.describe(), vec![plan.summary()]].concat(), yes)?;
                    site.note_old_machine(&plan, old_machine, yes)
                };
                let consents = site.consent(&plan, &file, confirm)?;
                file.consents.retain(|consent| consent.node != site.config.node.id);
                file.consents.extend(consents);
                print(&file)
            }
            Self::Apply { site, plan, registry } => {
                let site = site.open()?;
                let (_locks, (file, plan)) = (site.lock(say)?, read_plan(&plan, &site.genesis)?);
                print(&site.apply(plan, &file, registry.as_deref())?)
            }
            Self::Archive { config } => {
                let config = NodeConfig::load(&config)?;
                start_files::refuse_root(&config)?;
                let genesis = Arc::new(start_files::read_genesis(&config.node.genesis)?);
                let new_entries = survivor::close_archive(&config, &genesis)?;
                let (archive, keys) = (config.archive_directory(), config.archive_keys());
                print(&serde_json::json!({ "new_entries": new_entries, "archive": archive, "keys": keys }))
            }
            Self::RecordDrill { config, plan } => {
                let config = NodeConfig::load(&config)?;
                let (_, plan) = read_plan(&plan, &start_files::read_genesis(&config.node.genesis)?)?;
                ensure!(plan.body.is_drill, "this is the plan of a real recovery, not of a drill");
                let offer = plan
                    .offer(config.node.id)
                    .ok()
                    .filter(|offer| offer.has(&plan.point) && offer.follows(&plan.point));
                let at = offer.context("the drill does not show that this site's backups work")?.made_at;
                runtime()?.block_on(backup::ask(&config.admin_socket(), BackupRequest::Drilled { at }))?;
                print(&serde_json::json!({ "drilled_at": at, "summary": plan.summary() }))
            }
        }
    }
}

fn read_plan(path: &Path, genesis: &Genesis) -> anyhow::Result<(PlanFile, RecoveryPlan)> {
    let read = || {
        ensure!(path.metadata()?.len() <= FILE_BYTES_MAX as u64, "it has more than {FILE_BYTES_MAX} bytes");
        Ok(serde_json::from_slice::<PlanFile>(text::read_file(path)?.as_bytes())?)
    };
    let file = read().with_context(|| format!("cannot read the recovery plan {}", path.display()))?;
    let plan = RecoveryPlan::of(genesis, file.plan.clone())?;
    Ok((file, plan))
}

fn say(line: String) {
    // Progress is not worth failing for.
    let _ = writeln!(std::io::stderr(), "{}", printable::line(&line));
}
