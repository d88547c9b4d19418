//! `warifu officer`: officers' keys, and their approval and submission of order files.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::Serialize;
use warifu_api::Proxy;
use warifu_client::cluster::{load_cluster, load_genesis};
use warifu_client::files;
use warifu_client::hardening::harden_for_keys;
use warifu_client::keys::OfficerKeyFile;
use warifu_desk::credential::ImportedFile;
use warifu_desk::orders::{
    Attachment, HolderLookup, LOOKUP_SECONDS, OrderError, OrderFile, Review, RsaKeys, approvals_text, read_packets,
};
use warifu_desk::rsa_keys::KeyStore;
use warifu_desk::{Desk, Plan};
use warifu_protocol::{KeyToDeal, Name, OfficerEntry, OfficerRole, Sha256, limits};

use super::credential::report_import;
use crate::args::{ConnectionArgs, PassphraseArgs, StopArgs, applied_text, approval_question, key_passphrase};
use crate::console::Console;
use crate::error::CommandError;

/// Keys of officers, and what they do with orders
#[derive(clap::Subcommand, Debug)]
pub(crate) enum OfficerCommand {
    /// Make an officer's key and print the entry for the genesis
    #[command(after_help = "Example:\n  warifu officer new-key --id op-1 --role operator --out op-1.key > op-1.toml")]
    NewKey {
        /// Name of the officer: 1 to 64 characters of a-z 0-9 - _ .
        #[arg(long)]
        id: Name,
        /// What the officer may approve
        #[arg(long, value_enum)]
        role: Role,
        /// Where to write the key
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        /// The key's passphrase
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
    /// Print the public entry of an officer's key; needs no passphrase
    Show {
        /// The officer's key
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
    },
    /// Show an order in words, with whose it is, and approve it
    #[command(
        after_help = "An order names a credential, not a person. Whose it is, a coordinator says if one is given, or a file that was brought over; without either the order can be approved all the same.\n\nExamples:\n  warifu officer approve --order order.json --key op-1.key --genesis genesis.toml\n  warifu officer approve --order order.json --key op-1.key --genesis genesis.toml --api https://coordinator:8443 --ca ca.pem --cert ca-desk.pem --client-key ca-desk.key\n  warifu credential show 6f1e... --json > about.json    # where there is a network; then, where there is none:\n  warifu officer approve --order order.json --key op-1.key --genesis genesis.toml --about about.json"
    )]
    Approve {
        /// The order; the approval is added to this file. Several are approved together
        #[arg(long, value_name = "FILE", required = true, num_args = 1..)]
        order: Vec<PathBuf>,
        /// The officer's key
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
        /// The cluster's signed genesis.toml
        #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
        genesis: PathBuf,
        /// The orders that changed the cluster since, as `warifu roster export` writes them
        #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
        roster: Option<PathBuf>,
        /// Approve without asking
        #[arg(long)]
        yes: bool,
        /// The key's passphrase
        #[command(flatten)]
        passphrase: PassphraseArgs,
        /// Where to look up whose the order is
        #[command(flatten)]
        lookup: LookupArgs,
    },
    /// Send an approved order to the cluster; safe to repeat when the outcome is unknown
    #[command(
        after_help = "Example:\n  warifu officer submit --order order.json --api https://coordinator:8443 --ca ca.pem --cert ca-desk.pem --key ca-desk.key"
    )]
    Submit {
        /// The approved order; several are sent one after the other
        #[arg(long, value_name = "FILE", required = true, num_args = 1..)]
        order: Vec<PathBuf>,
        /// For an order that announces CRLs: the CRLs, DER or PEM, or directories of them
        #[arg(long, value_name = "FILE|DIR", num_args = 1..)]
        crl: Vec<PathBuf>,
        /// For an order that imports a key: its sealed packets, brought to every site until all have confirmed
        #[arg(long, value_name = "FILE", conflicts_with = "crl")]
        packets: Option<PathBuf>,
        /// For an order that deals RSA keys: their files, or directories of them
        #[arg(long, value_name = "FILE|DIR", num_args = 1.., requires = "genesis", conflicts_with_all = ["crl", "packets"])]
        rsa_key: Vec<PathBuf>,
        /// File with the passphrase of these keys; without it the passphrase is asked for
        #[arg(long, value_name = "FILE", requires = "rsa_key")]
        key_passphrase_file: Option<PathBuf>,
        /// The list that gives each of these keys its own passphrase, as for `credential import`
        #[arg(long, value_name = "FILE", requires = "rsa_key")]
        key_list: Option<PathBuf>,
        /// With --rsa-key: the cluster's signed genesis.toml
        #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
        genesis: Option<PathBuf>,
        /// With --rsa-key: the orders that changed the cluster since, as `warifu roster export` writes them
        #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
        roster: Option<PathBuf>,
        /// What to do when it stops somebody
        #[command(flatten)]
        stop: StopArgs,
        /// How to reach the coordinator
        #[command(flatten)]
        connection: ConnectionArgs,
    },
}

/// Where to look up whose an order is. Nothing of it is needed to approve: officers may sit where there is no network
#[derive(clap::Args, Clone, Debug)]
#[command(next_help_heading = "Whose it is")]
pub(crate) struct LookupArgs {
    /// What `warifu credential show --json` wrote, or the approved order that enrolled the credential, which proves
    /// whose it is
    #[arg(long, value_name = "FILE", num_args = 1..)]
    about: Vec<PathBuf>,

    /// Base URL of a coordinator to ask, https://host:port
    #[arg(long, value_name = "URL", env = "WARIFU_API")]
    api: Option<String>,

    /// PEM file of the CA that certified the coordinator
    #[arg(long, value_name = "FILE", env = "WARIFU_CA")]
    ca: Option<PathBuf>,

    /// PEM file of the client certificate
    #[arg(long, value_name = "FILE", env = "WARIFU_CERT")]
    cert: Option<PathBuf>,

    /// PEM file of the client's private key; `--key` is the officer's
    #[arg(long, value_name = "FILE", env = "WARIFU_KEY")]
    client_key: Option<PathBuf>,

    /// HTTP proxy for the coordinator, or `none` [default: HTTPS_PROXY, unless NO_PROXY names the host]
    #[arg(long, value_name = "URL", env = "WARIFU_PROXY", hide_env_values = true)]
    proxy: Option<Proxy>,
}

impl LookupArgs {
    fn connection(&self) -> ConnectionArgs {
        let Self { api, ca, cert, client_key, proxy, .. } = self.clone();
        ConnectionArgs { api, ca, cert, key: client_key, proxy, timeout: LOOKUP_SECONDS }
    }
}

/// Roles of EN 419 241-1
#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Role {
    /// Decides on keys, roster, policy and anchors
    SecurityOfficer,
    /// Runs the machines
    Administrator,
    /// Enrols, certifies, binds, revokes
    Operator,
    /// Reads
    Auditor,
}

impl From<Role> for OfficerRole {
    fn from(role: Role) -> Self {
        match role {
            Role::SecurityOfficer => Self::SecurityOfficer,
            Role::Administrator => Self::Administrator,
            Role::Operator => Self::Operator,
            Role::Auditor => Self::Auditor,
        }
    }
}

/// Runs one of the commands.
///
/// # Errors
/// See [`OrderError`].
pub(crate) async fn run(command: OfficerCommand, console: Console) -> Result<(), CommandError> {
    match command {
        OfficerCommand::NewKey { id, role, out, passphrase } => {
            let passphrase = passphrase.new_one(&format!("the new key of officer {id}"))?;
            print_entry(console, OfficerKeyFile::create(&out, id, role.into(), &passphrase)?.officer());
        }
        OfficerCommand::Show { key } => print_entry(console, &OfficerKeyFile::read(&key)?.officer),
        OfficerCommand::Approve { order: paths, key, genesis, roster, yes, passphrase, lookup } => {
            let genesis = load_genesis(&genesis)?;
            let (cluster, connection) = (load_cluster(&genesis, roster.as_deref())?, lookup.connection().connection());
            let desk = Desk { genesis, cluster, connection, order_life_millis: limits::ORDER_MILLIS_MAX };
            let mut plan = Plan::new(load_orders(&paths)?, Attachment::None);
            let lookup = HolderLookup::new(&desk.connection, &lookup.about)?;
            for order in plan.orders() {
                show(desk.review(order, &lookup).await, console);
            }
            console.confirm(&approval_question(plan.orders().len()), yes)?;
            desk.approve(&mut plan, &passphrase.open_key(&key)?)?;
            let orders = plan.orders();
            for (order, path) in orders.iter().zip(&paths) {
                order.save(path)?;
            }
            let approved = orders.iter().map(|OrderFile(order)| Approved {
                order: order.body.id.to_string(),
                hash: order.body.digest(),
                approvals: order.approvals.len(),
            });
            let text = |(order, path): (&OrderFile, &PathBuf)| {
                format!("approved: {} has {}", path.display(), approvals_text(&desk.cluster, order))
            };
            console.data_all(&approved.collect::<Vec<_>>(), orders.iter().zip(&paths).map(text));
        }
        OfficerCommand::Submit {
            order: paths,
            crl,
            packets,
            rsa_key,
            key_passphrase_file,
            key_list,
            genesis,
            roster,
            stop,
            connection,
        } => {
            let orders = load_orders(&paths)?;
            let wanted: Vec<&KeyToDeal> = orders.iter().flat_map(OrderFile::keys_to_deal).collect();
            let mut imported = None;
            let attachment = if !crl.is_empty() {
                Attachment::Crls(
                    crl.iter().map(|path| files::read_crls(path)).collect::<Result<Vec<_>, _>>()?.concat().concat(),
                )
            } else if let Some(path) = packets {
                Attachment::Packets(read_packets(&path)?)
            } else if let Some(genesis) = genesis.filter(|_| !rsa_key.is_empty()) {
                let cluster = load_cluster(&load_genesis(&genesis)?, roster.as_deref())?;
                harden_for_keys(|warning| console.warn(warning));
                let passphrase = key_passphrase(key_passphrase_file.as_deref());
                let store = KeyStore::find(&rsa_key, key_list.as_deref(), passphrase, &wanted, &console)
                    .map_err(OrderError::from)?;
                imported = Some(wanted.iter().filter_map(|key| ImportedFile::of(key, &store)).collect::<Vec<_>>());
                Attachment::RsaKeys { source: RsaKeys::Files(store), cluster }
            } else {
                Attachment::None
            };
            let client = connection.client()?;
            let result = stop.submit(&client, &Plan::new(orders, attachment), console).await.map(|outcomes| {
                let answers: Vec<_> = outcomes.iter().map(|outcome| &outcome.answer).collect();
                console.data_all(&answers, outcomes.iter().map(applied_text));
            });
            let Some(files) = imported else { return result };
            report_import(result, &client, &files, &BTreeSet::new(), console).await?;
        }
    }
    Ok(())
}

/// Shows everything that an officer reads before the key is used.
fn show(Review { description, changes, warnings, holders, digest }: Review, console: Console) {
    description.iter().for_each(|line| console.say(line));
    if !changes.is_empty() {
        console.say("against the cluster as it is known here:");
        changes.iter().for_each(|line| console.say(format!("  {line}")));
    }
    warnings.iter().for_each(|warning| console.warn(warning));
    holders.iter().for_each(|line| console.say(line));
    console.say(format!("SHA-256 of what is approved: {digest}"));
}

fn load_orders(paths: &[PathBuf]) -> Result<Vec<OrderFile>, CommandError> {
    Ok(paths.iter().map(|path| OrderFile::load(path)).collect::<Result<_, _>>()?)
}

fn print_entry(console: Console, entry: &OfficerEntry) {
    console.data(entry, || {
        toml::to_string(entry).expect("an officer entry has only values that TOML can hold").trim_end().to_owned()
    });
}

#[derive(Serialize)]
struct Approved {
    order: String,
    hash: Sha256,
    approvals: usize,
}
