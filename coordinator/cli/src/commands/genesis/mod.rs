//! `warifu genesis`: founding a cluster.

mod describe;

use std::path::{Path, PathBuf};

use serde::Serialize;
use warifu_client::clock::now;
use warifu_client::cluster::read_toml;
use warifu_client::files::{self, MODE_PUBLIC};
use warifu_client::keys::OfficerKeyFile;
use warifu_core::{coordinator_reserve, officer_reserve};
use warifu_desk::genesis::{AnchorArgument, Draft, FoundingError, liars_default};
use warifu_protocol::description::legacy_notice;
use warifu_protocol::genesis::GENESIS_BYTES_MAX;
use warifu_protocol::{ClusterId, Genesis, GenesisBody, GenesisDocument, KeyRules, Name, Policy, Threshold};

use self::describe::describe;
use crate::args::PassphraseArgs;
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum GenesisCommand {
    /// Create an unsigned genesis file from the members' public entries
    #[command(after_help = "The genesis file defines a cluster's first nodes, coordinators, officers, pinned CAs and \
        policy. Every officer must then sign it with `warifu genesis sign`.\n\n\
        Example:\n  \
        warifu genesis new --strict --name hpki --threshold 3 --node n1.toml --node n2.toml \\\n    \
        --node n3.toml --node n4.toml --node n5.toml --coordinator c1.toml \\\n    \
        --officer crl-loader.toml --officer op-1.toml --officer op-2.toml \\\n    \
        --officer op-3.toml --officer so-1.toml --officer so-2.toml --officer so-3.toml \\\n    \
        --anchor hpki-signing:1.2.392.100495.1.5.1.1.3.1:medis.pem \\\n    \
        --anchor jpki-user-authentication:1.2.392.200149.8.5.1.3.30:jpki.pem --out genesis.toml")]
    New(Box<NewArgs>),
    /// Generate a coordinator's identity and print its public entry (TOML)
    #[cfg(feature = "embedded")]
    #[command(
        after_help = "Example:\n  warifu genesis new-coordinator --id coordinator-1 --dir keys > coordinator-1.toml"
    )]
    NewCoordinator {
        /// Coordinator ID: 1 to 64 characters (a-z 0-9 - _ .)
        #[arg(long)]
        id: Name,
        /// Write identity.pem and identity.key to this directory
        #[arg(long, value_name = "DIR")]
        dir: PathBuf,
    },
    /// Review a genesis file and sign it as an officer
    #[command(after_help = "Example:\n  warifu genesis sign --genesis genesis.toml --officer-key op-1.key")]
    Sign {
        /// Genesis file; the signature is added to it
        #[arg(long, value_name = "FILE")]
        genesis: PathBuf,
        /// Officer's key file
        #[arg(long, value_name = "FILE")]
        officer_key: PathBuf,
        /// Skip the confirmation prompt
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
    /// Show the contents of a signed or unsigned genesis file
    Show {
        /// Genesis file
        file: PathBuf,
    },
    /// Check that a genesis file is valid and signed by every officer, and print the cluster ID
    Check {
        /// Genesis file
        file: PathBuf,
    },
}

#[derive(clap::Args, Debug)]
pub(crate) struct NewArgs {
    /// Found a strict cluster; without this, two security officers can collect every key
    #[arg(long)]
    strict: bool,
    /// Rules on keys (TOML) that differ from the defaults: imports = true, dealers = false, ed25519 = false
    #[arg(long, value_name = "FILE", requires = "strict")]
    key_rules: Option<PathBuf>,
    /// Display name of the cluster: 1 to 64 characters (a-z 0-9 - _ .)
    #[arg(long)]
    name: Name,
    /// Number of nodes required to sign
    #[arg(long, value_name = "T")]
    threshold: u8,
    /// Number of Byzantine (faulty) nodes that acknowledgements tolerate [default: 1 with five or more nodes, otherwise
    /// 0]
    #[arg(long, value_name = "F")]
    liars: Option<u8>,
    /// Allow a threshold below a majority of the nodes
    #[arg(long)]
    minority_threshold: bool,
    /// Node entry from `warifu-node init` (repeatable)
    #[arg(long = "node", value_name = "FILE", required = true)]
    nodes: Vec<PathBuf>,
    /// Coordinator entry from `warifu genesis new-coordinator` (repeatable)
    #[arg(long = "coordinator", value_name = "FILE", required = true)]
    coordinators: Vec<PathBuf>,
    /// Officer entry from `warifu officer new-key` (repeatable)
    #[arg(long = "officer", value_name = "FILE", required = true)]
    officers: Vec<PathBuf>,
    /// CA certificate to pin, with the policy OIDs to accept under it (repeatable). KIND is hpki-signing,
    /// hpki-authentication, jpki-user-authentication or, with --strict, applicant-jpki or applicant-hpki
    #[arg(long = "anchor", value_name = "KIND:POLICY[+POLICY]:FILE", required = true)]
    anchors: Vec<AnchorArgument>,
    /// Policy file (TOML) with the settings that differ from the defaults
    #[arg(long, value_name = "FILE")]
    policy: Option<PathBuf>,
    /// Write the genesis to this file
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

/// The JSON output of `genesis check`.
#[derive(Serialize)]
struct Checked {
    cluster: ClusterId,
    name: Name,
    nodes: usize,
    threshold: u8,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    strict: bool,
}

/// Runs a subcommand.
pub(crate) fn run(command: GenesisCommand, console: Console) -> Result<(), CommandError> {
    match command {
        GenesisCommand::New(args) => new(&args, console),
        #[cfg(feature = "embedded")]
        GenesisCommand::NewCoordinator { id, dir } => {
            let entry = warifu_desk::genesis::new_coordinator(&dir, id)?;
            console.data(&entry, || {
                let text = toml::to_string(&entry).expect("a coordinator's entry has only values that TOML can hold");
                text.trim_end().to_owned()
            });
            Ok(())
        }
        GenesisCommand::Sign { genesis, officer_key, yes, passphrase } => {
            sign(&genesis, &officer_key, yes, &passphrase, console)
        }
        GenesisCommand::Show { file } => {
            let document = load(&file)?;
            console.data(&document, || describe(&document));
            warn_of_weaknesses(&document.genesis, console);
            Ok(())
        }
        GenesisCommand::Check { file } => {
            let genesis = Genesis::new(load(&file)?).map_err(|source| FoundingError::Refused { path: file, source })?;
            let body = genesis.body();
            let checked = Checked {
                cluster: genesis.cluster(),
                name: body.name.clone(),
                nodes: body.nodes.len(),
                threshold: body.threshold.0,
                strict: body.is_strict(),
            };
            console.data(&checked, || {
                let kind = if checked.strict { ", strict" } else { "" };
                format!(
                    "cluster {} ({}), {} of {}{kind}",
                    checked.cluster, checked.name, checked.threshold, checked.nodes
                )
            });
            Ok(())
        }
    }
}

fn new(args: &NewArgs, console: Console) -> Result<(), CommandError> {
    let policy = match &args.policy {
        Some(path) => read_toml::<Policy>(path, "policy")?,
        None => Policy::default(),
    };
    let nodes = args.nodes.iter().map(|path| read_toml(path, "node's entry")).collect::<Result<Vec<_>, _>>()?;
    let key_rules: Option<KeyRules> =
        args.key_rules.as_deref().map(|path| read_toml(path, "file of rules on keys")).transpose()?;
    let document = Draft {
        key_rules: args.strict.then(|| key_rules.unwrap_or_default()),
        name: args.name.clone(),
        created: now(),
        threshold: Threshold(args.threshold),
        liars: args.liars.unwrap_or_else(|| liars_default(nodes.len())),
        minority_threshold: args.minority_threshold,
        policy,
        nodes,
        coordinators: args
            .coordinators
            .iter()
            .map(|path| read_toml(path, "coordinator's entry"))
            .collect::<Result<_, _>>()?,
        officers: args.officers.iter().map(|path| read_toml(path, "officer's entry")).collect::<Result<_, _>>()?,
        anchors: args.anchors.iter().map(AnchorArgument::read).collect::<Result<_, _>>()?,
    }
    .into_document()?;
    files::write_new(&args.out, document.to_toml().as_bytes(), MODE_PUBLIC)?;
    let out = args.out.display();
    console.print(format!(
        "written to {out}; every officer must sign it: warifu genesis sign --genesis {out} --officer-key KEY"
    ));
    console.data(&document, || format!("cluster {}", document.genesis.cluster()));
    warn_of_weaknesses(&document.genesis, console);
    Ok(())
}

fn warn_of_weaknesses(genesis: &GenesisBody, console: Console) {
    if !genesis.is_strict() {
        let notice = legacy_notice(false).en;
        console.warn(format!("this genesis founds a {notice}. Draft a new cluster's genesis with `--strict`"));
    }
    officer_reserve::warnings(&genesis.effective_policy(), &genesis.officers)
        .iter()
        .chain(&coordinator_reserve::warning(genesis.coordinators.len()))
        .for_each(|warning| console.warn(warning));
}

fn sign(
    path: &Path,
    officer_key: &Path,
    yes: bool,
    passphrase: &PassphraseArgs,
    console: Console,
) -> Result<(), CommandError> {
    let mut document = load(path)?;
    let refused = |source| FoundingError::Refused { path: path.to_owned(), source };
    document.genesis.check().map_err(refused)?;
    let key_file = OfficerKeyFile::read(officer_key)?;
    let officer = &key_file.officer;
    if !document.genesis.officers.contains(officer) {
        return Err(FoundingError::OfficerUnknown { officer: officer.id.clone() }.into());
    }
    if document.signatures.iter().any(|signature| signature.officer == officer.id) {
        return Err(FoundingError::SignedAlready { officer: officer.id.clone() }.into());
    }
    console.print_lines(describe(&document));
    warn_of_weaknesses(&document.genesis, console);
    console.confirm(&format!("Sign this genesis as {} ({})?", officer.id, officer.role), yes)?;
    document.signatures.push(passphrase.open_key(officer_key)?.sign_genesis(&document.genesis)?);
    files::replace(path, document.to_toml().as_bytes(), MODE_PUBLIC)?;
    let missing: Vec<Name> = document
        .genesis
        .officers
        .iter()
        .filter(|officer| !document.signatures.iter().any(|signature| signature.officer == officer.id))
        .map(|officer| officer.id.clone())
        .collect();
    console.data(&missing, || {
        if missing.is_empty() {
            format!("signed; every officer has signed {}", path.display())
        } else {
            let names: Vec<&str> = missing.iter().map(Name::as_str).collect();
            format!("signed; still to sign: {}", names.join(", "))
        }
    });
    Ok(())
}

fn load(path: &Path) -> Result<GenesisDocument, FoundingError> {
    let text = files::read_text(path, "genesis", GENESIS_BYTES_MAX)?;
    GenesisDocument::from_toml(&text).map_err(|source| FoundingError::Refused { path: path.to_owned(), source })
}
