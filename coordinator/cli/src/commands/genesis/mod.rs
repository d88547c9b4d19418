//! `warifu genesis`: founding a cluster.

mod describe;

use std::path::{Path, PathBuf};

use serde::Serialize;
use warifu_client::files::{self, MODE_PUBLIC};
use warifu_client::keys::OfficerKeyFile;
use warifu_core::{coordinator_reserve, officer_reserve};
use warifu_desk::genesis::{FoundingError, LEGACY_GENESIS, no_key_generation};
use warifu_pages::Language;
use warifu_protocol::genesis::GENESIS_BYTES_MAX;
use warifu_protocol::{ClusterId, Genesis, GenesisBody, GenesisDocument, Name};
use warifu_report::facts::CaKey;

pub(super) use self::describe::{LanguageArg, describe};
use super::anchors::WithCaKeys;
use crate::args::PassphraseArgs;
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum GenesisCommand {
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
        /// Language of the text
        #[arg(long, value_enum, default_value = "en")]
        lang: LanguageArg,
    },
    /// Check that a genesis file is valid and signed by every officer, and print the cluster ID
    Check {
        /// Genesis file
        file: PathBuf,
    },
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
        GenesisCommand::Show { file, lang } => {
            let document = load(&file)?;
            let ca_keys = CaKey::all_of(&document.genesis.anchors, &document.genesis.status_sources);
            console.data(&WithCaKeys { whole: &document, ca_keys }, || describe(&document, lang.into()));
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

fn warn_of_weaknesses(genesis: &GenesisBody, console: Console) {
    if !genesis.is_strict() {
        console.warn(LEGACY_GENESIS);
    }
    let sites = Vec::from_iter(genesis.nodes.iter().map(|node| node.id));
    officer_reserve::warnings(&genesis.effective_policy(), &genesis.officers)
        .iter()
        .chain(&coordinator_reserve::warning(genesis.coordinators.len()))
        .chain(&no_key_generation(genesis.threshold.0, &sites))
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
    if !document.genesis.is_strict() {
        return Err(FoundingError::LegacyDraft { path: path.to_owned() }.into());
    }
    console.print_lines(describe(&document, Language::English));
    warn_of_weaknesses(&document.genesis, console);
    console.confirm(&format!("Sign this genesis as {} ({})?", officer.id, officer.role), yes)?;
    document.signatures.push(passphrase.open_key(officer_key)?.sign_genesis(&document.genesis)?);
    files::update(path, document.to_toml().as_bytes(), MODE_PUBLIC)?;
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
