//! `warifu officer`: officers' keys, and their approval and submission of order files.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::Serialize;
use warifu_client::keys::OfficerKeyFile;
use warifu_desk::OrderPlan;
use warifu_desk::credential::{ImportedFile, check_crls_again};
use warifu_desk::genesis::OfficerClient;
use warifu_desk::inbox::Inbox;
use warifu_desk::orders::{Attachment, OrderError, OrderFile, RsaKeys, approvals_text, read_packets};
use warifu_desk::rsa_keys::KeyStore;
use warifu_protocol::{KeyToDeal, Name, OfficerEntry, OfficerRole, Reference, Sha256};

use super::credential::report_import;
use super::inbox::{self, InboxArgs};
use crate::args::{
    ConnectionArgs, OfficerConnectionArgs, PassphraseArgs, RosterPinArg, StopArgs, TrustArgs, applied_text,
    approval_question, key_passphrase, print_reviews, warn_unstopped,
};
use crate::console::Console;
use crate::error::CommandError;
use crate::hardening::harden_for_keys;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum OfficerCommand {
    /// Generate an officer key and print its public entry (TOML)
    #[command(
        after_help = "Examples:\n  warifu officer new-key --id op-1 --role operator --out op-1.key --with-client > op-1.toml\n  \
        # Keep the key on a token; so-1.key then only points to it\n  \
        warifu officer new-key --id so-1 --role security-officer --out so-1.key \\\n    \
        --pkcs11-module /usr/lib/x86_64-linux-gnu/opensc-pkcs11.so > so-1.toml"
    )]
    NewKey {
        /// Officer ID: 1 to 64 characters (a-z 0-9 - _ .)
        #[arg(long)]
        id: Name,
        /// Role, which determines the orders that the officer may approve
        #[arg(long, value_enum)]
        role: Role,
        /// Write the encrypted key to this file
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        /// Also generate the officer's client certificate and its key beside that file, as ID.tls.pem and ID.tls.key
        #[arg(long)]
        with_client: bool,
        /// Keep the key on a token that this PKCS#11 module reaches; the token's PIN replaces the passphrase
        #[arg(long, value_name = "PATH")]
        pkcs11_module: Option<PathBuf>,
        /// Select the token by label [default: the only token present]
        #[arg(long, value_name = "LABEL", requires = "pkcs11_module")]
        token_label: Option<String>,
        /// Use the token's P-256 or P-384 key pair with this label, or generate one [default: warifu-officer-ID]
        #[arg(long, value_name = "LABEL", requires = "pkcs11_module")]
        key_label: Option<String>,
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
    /// Print the public entry of an officer key, without asking for its passphrase
    Show {
        /// Officer's key file
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
    },
    /// Review an order and approve it with an officer key
    #[command(after_help = "If the order does not name its holder, connect to a coordinator or pass --about to see \
        who it is. You can also approve offline without either.\n\n\
        Examples:\n  \
        warifu officer approve --order order.json --key op-1.key --genesis genesis.toml\n  \
        # Look up the holder at a coordinator\n  \
        warifu officer approve --order order.json --key op-1.key --genesis genesis.toml \\\n    \
        --api https://coordinator:8443 --ca ca.pem --cert ca-desk.pem --client-key ca-desk.key\n  \
        # Export the holder's details online, then approve offline\n  \
        warifu credential show 6f1e... --json > about.json\n  \
        warifu officer approve --order order.json --key op-1.key --genesis genesis.toml \\\n    \
        --about about.json")]
    Approve {
        /// Order files to approve together; the approval is added to each file
        #[arg(long, value_name = "FILE", required = true, num_args = 1..)]
        order: Vec<PathBuf>,
        /// Officer's key file
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
        /// Signed genesis file of the cluster
        #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
        genesis: PathBuf,
        /// Roster file from `warifu roster export`, with the changes since the genesis
        #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
        roster: Option<PathBuf>,
        #[command(flatten)]
        pin: RosterPinArg,
        /// Skip the confirmation prompt
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        passphrase: PassphraseArgs,
        #[command(flatten)]
        lookup: LookupArgs,
    },
    /// List the orders that wait in the cluster, and approve, decline or deal them
    #[command(after_help = "Any order command puts its order into the inbox with `--approve-with KEY --inbox`.\n\n\
        Examples:\n  \
        warifu officer inbox --key op-2.key\n  \
        warifu officer inbox approve --key op-2.key\n  \
        warifu officer inbox decline 3f9c... --reason 'wrong card' --key op-2.key")]
    Inbox(InboxArgs),
    /// Submit approved orders to the cluster
    #[command(after_help = "If the outcome is unknown (exit code 3), it is safe to submit the same order again.\n\n\
        Example:\n  \
        warifu officer submit --order order.json --api https://coordinator:8443 --ca ca.pem \\\n    \
        --cert ca-desk.pem --key ca-desk.key")]
    Submit(SubmitArgs),
}

#[derive(clap::Args, Debug)]
pub(crate) struct SubmitArgs {
    /// Approved order files, submitted in the given sequence
    #[arg(long, value_name = "FILE", required_unless_present = "inbox", num_args = 1..)]
    order: Vec<PathBuf>,
    /// Submit this approved order or batch from the inbox, instead of order files
    #[arg(long, value_name = "REFERENCE", conflicts_with = "order")]
    inbox: Option<Reference>,
    /// For a CRL order: the CRL files (DER or PEM), or directories of them
    #[arg(long, value_name = "FILE|DIR", num_args = 1..)]
    crl: Vec<PathBuf>,
    /// For an Ed25519 import: the file of sealed packets, which are sent until every node confirms
    #[arg(long, value_name = "FILE", conflicts_with = "crl")]
    packets: Option<PathBuf>,
    /// For an RSA import: the key files, or directories of them
    #[arg(long, value_name = "FILE|DIR", num_args = 1.., requires = "genesis", conflicts_with_all = ["crl", "packets"])]
    rsa_key: Vec<PathBuf>,
    /// Read the passphrase of the RSA keys from this file instead of prompting
    #[arg(long, value_name = "FILE", requires = "rsa_key")]
    key_passphrase_file: Option<PathBuf>,
    /// Holder list with a passphrase for each RSA key, as for `credential import`
    #[arg(long, value_name = "FILE", requires = "rsa_key")]
    key_list: Option<PathBuf>,
    #[command(flatten)]
    trust: TrustArgs,
    #[command(flatten)]
    stop: StopArgs,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Sources for the holder of a credential. All are optional, because officers may work offline.
#[derive(clap::Args, Clone, Debug)]
#[command(next_help_heading = "Holder lookup options")]
pub(crate) struct LookupArgs {
    /// File that identifies the holder: output of `warifu credential show --json`, or the approved enrolment order,
    /// which also proves it
    #[arg(long, value_name = "FILE", num_args = 1..)]
    about: Vec<PathBuf>,

    #[command(flatten)]
    connection: OfficerConnectionArgs,
}

/// Roles of EN 419 241-1
#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Role {
    /// Approves changes to keys, the roster, the policy and pinned CAs
    SecurityOfficer,
    /// Loads CRLs in a strict cluster, and can do nothing else
    Administrator,
    /// Enrols holders, installs certificates, binds cards and revokes credentials
    Operator,
    /// Has read-only access
    Auditor,
    /// Signs assessment reports, and reads no audit log
    Assessor,
}

impl From<Role> for OfficerRole {
    fn from(role: Role) -> Self {
        match role {
            Role::SecurityOfficer => Self::SecurityOfficer,
            Role::Administrator => Self::Administrator,
            Role::Operator => Self::Operator,
            Role::Auditor => Self::Auditor,
            Role::Assessor => Self::Assessor,
        }
    }
}

/// Runs a subcommand.
pub(crate) async fn run(command: OfficerCommand, console: Console) -> Result<(), CommandError> {
    match command {
        OfficerCommand::NewKey { id, role, out, with_client, pkcs11_module, token_label, key_label, passphrase } => {
            if with_client {
                OfficerClient(&id).create_beside(&out)?;
            }
            let key = if let Some(module) = pkcs11_module {
                let pin = passphrase.existing(&format!("Token PIN of officer {id}"))?;
                let (token, key) = (token_label.as_deref(), key_label.as_deref());
                OfficerKeyFile::create_on_token(&out, id, role.into(), module, token, key, &pin)?
            } else {
                let passphrase = passphrase.for_new_key(&format!("the new key of officer {id}"))?;
                OfficerKeyFile::create(&out, id, role.into(), &passphrase)?
            };
            print_entry(console, key.officer());
        }
        OfficerCommand::Show { key } => print_entry(console, &OfficerKeyFile::read(&key)?.officer),
        OfficerCommand::Approve { order: paths, key, genesis, roster, pin, yes, passphrase, lookup } => {
            let desk = pin.desk(&genesis, roster.as_deref(), &lookup.connection.connection())?;
            let mut plan = OrderPlan::new(load_orders(&paths)?, Attachment::None);
            let desk = if are_stops(plan.orders()) { desk.for_stop().await } else { desk.current().await? };
            desk.check_orders(plan.orders(), &console).await?;
            print_reviews(&desk, plan.orders(), &lookup.about, true, console).await?;
            console.confirm(&approval_question(plan.orders().len()), yes)?;
            desk.approve(&mut plan, &passphrase.open_key(&key)?)?;
            let orders = plan.orders();
            for (order, path) in orders.iter().zip(&paths) {
                order.save(path)?;
            }
            warn_unstopped(&desk, orders, console);
            let approved = orders.iter().map(|OrderFile(order, _)| Approved {
                order: order.body.id.to_string(),
                hash: order.body.digest(),
                approvals: order.approvals.len(),
            });
            let text = |(order, path): (&OrderFile, &PathBuf)| {
                format!("approved: {} has {}", path.display(), approvals_text(&desk.cluster, order))
            };
            console.data_all(&approved.collect::<Vec<_>>(), orders.iter().zip(&paths).map(text));
        }
        OfficerCommand::Inbox(args) => Box::pin(inbox::run(args, console)).await?,
        OfficerCommand::Submit(args) => Box::pin(submit(args, console)).await?,
    }
    Ok(())
}

async fn submit(args: SubmitArgs, console: Console) -> Result<(), CommandError> {
    let SubmitArgs { order, inbox, crl, packets, rsa_key, key_passphrase_file, key_list, trust, stop, connection } =
        args;
    let (orders, desk) = match inbox {
        Some(reference) => {
            let opened = Inbox::open(&trust.desk(&connection)?).await?;
            (inbox::to_submit(&opened, reference).await?, Some(opened.desk().clone()))
        }
        None if rsa_key.is_empty() => (load_orders(&order)?, None),
        None => (load_orders(&order)?, Some(trust.desk(&connection)?.current().await?)),
    };
    let wanted: Vec<&KeyToDeal> = orders.iter().flat_map(OrderFile::keys_to_deal).collect();
    let mut imported = None;
    let attachment = if !crl.is_empty() {
        Attachment::Crls(super::crl::read_crls(&crl, console)?.concat())
    } else if let Some(path) = packets {
        Attachment::Packets(read_packets(&path)?)
    } else if let Some(desk) = desk.as_ref().filter(|_| !rsa_key.is_empty()) {
        desk.check_orders(&orders, &console).await?;
        harden_for_keys()?;
        let passphrase = key_passphrase(key_passphrase_file.as_deref());
        let store =
            KeyStore::find(&rsa_key, key_list.as_deref(), passphrase, &wanted, &console).map_err(OrderError::from)?;
        check_crls_again(desk, &wanted, &store).await?;
        imported = Some(wanted.iter().filter_map(|key| ImportedFile::of(key, &store)).collect::<Vec<_>>());
        Attachment::RsaKeys { source: RsaKeys::Files(store), cluster: desk.cluster.clone() }
    } else {
        Attachment::None
    };
    let sites = match &desk {
        Some(desk) => desk.sites()?.clone(),
        None => trust.sites(&connection)?,
    };
    let plan = OrderPlan::new(orders, attachment);
    stop.check(&plan)?;
    let result = stop.conclude(&plan, plan.submit(&sites, stop.wait(), &console).await, console).map(|outcomes| {
        let answers: Vec<_> = outcomes.iter().map(|outcome| &outcome.answer).collect();
        console.data_all(&answers, outcomes.iter().map(applied_text));
    });
    let Some((files, desk)) = imported.zip(desk) else { return result };
    report_import(result, &desk, &files, &BTreeSet::new(), console).await
}

pub(super) fn are_stops(orders: &[OrderFile]) -> bool {
    !orders.is_empty() && orders.iter().all(|order| order.0.body.command.is_stopping())
}

pub(super) fn load_orders(paths: &[PathBuf]) -> Result<Vec<OrderFile>, CommandError> {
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
