//! A trial set-up: this module plays the organiser and every person of a set-up file, in one directory.

use std::path::{Path, PathBuf};

use warifu_client::files::{self, MODE_PUBLIC};
use warifu_client::keys::{Kdf, OfficerKey, OfficerKeyFile};
use warifu_desk::genesis::{OfficerClient, new_coordinator};
use warifu_node::disk::keys::NodeKeys;
use warifu_protocol::genesis::GENESIS_BYTES_MAX;
use warifu_protocol::{AnchorKind, GenesisDocument, Name};
use warifu_setup::{Duty, GENESIS_FILE, Mode, Person, Report, SETUP_FILE, Setup, TRIAL_EXAMPLE};

use super::clients::ClientFiles;
use super::error::LocalClusterError;
use super::local::write_toml;
use super::officers::{PASSPHRASE_FILE, shared_passphrase};
use crate::pki::{CaKeys, HttpsCa, TrialHpki, TrialJpki, TrialJpkiSignature};

pub(super) const HPKI_DIRECTORY: &str = "trial-hpki";
pub(super) const JPKI_DIRECTORY: &str = "trial-jpki";
pub(super) const APPLICANTS_CA_DIRECTORY: &str = "trial-jpki-signature";
pub(super) const REGISTRAR_DIRECTORY: &str = "registrar";
/// The CAs that verify the coordinators.
pub(super) const HTTPS_CA_FILE: &str = "https-ca.pem";
/// The largest certificate file that is read.
const PEM_BYTES_MAX: usize = 256 * 1024;

/// How the trial CAs are made and pinned.
#[derive(Default)]
pub(super) struct TrialCas {
    pub(super) pins_root: bool,
    pub(super) by_ocsp: Vec<AnchorKind>,
    pub(super) keys: CaKeys,
}

/// Creates the trial CAs, all keys, the configuration files and the signed genesis in `directory`. It keeps what an
/// earlier run has created, founds no store and starts nothing.
///
/// Without a set-up file it uses that of the earlier run, or else [`TRIAL_EXAMPLE`].
///
/// # Errors
/// [`LocalClusterError::Setup`] before anything is written, or an error in creating a key.
pub fn set_up(file: Option<&Path>, directory: &Path) -> Result<Report, LocalClusterError> {
    Ok(set_up_with_keys(file, directory, TrialCas::default())?.0)
}

/// As [`set_up`]. It also returns the officers' keys that it has generated, because opening their files is slow by design.
pub(super) fn set_up_with_keys(
    file: Option<&Path>,
    directory: &Path,
    TrialCas { pins_root, by_ocsp, keys: mut ca_keys }: TrialCas,
) -> Result<(Report, Vec<OfficerKey>), LocalClusterError> {
    let (hpki_directory, jpki_directory) = (directory.join(HPKI_DIRECTORY), directory.join(JPKI_DIRECTORY));
    let hpki = TrialHpki::load_or_create(&hpki_directory, &mut ca_keys)?;
    let jpki = TrialJpki::load_or_create(&jpki_directory, &mut ca_keys)?;
    let applicants_directory = directory.join(APPLICANTS_CA_DIRECTORY);
    let applicants = TrialJpkiSignature::load_or_create(&applicants_directory, &mut ca_keys)?;
    let signing = if pins_root { hpki.root_anchor()? } else { hpki.anchor() };
    let mode = Mode::Trial(vec![signing, jpki.anchor(), applicants.anchor()]);
    let earlier = directory.join(SETUP_FILE);
    let mut setup = match file.or_else(|| earlier.exists().then_some(earlier.as_path())) {
        Some(file) => Setup::read(file, mode),
        None => Setup::parse(&earlier, TRIAL_EXAMPLE.to_owned(), mode),
    }?;
    by_ocsp.into_iter().for_each(|kind| setup.answer_by_ocsp(kind));

    let first = warifu_setup::run(&setup, directory)?;
    if !hpki_directory.exists() {
        hpki.save(&hpki_directory)?;
    }
    if !jpki_directory.exists() {
        jpki.save(&jpki_directory)?;
    }
    if first.strict && !applicants_directory.exists() {
        applicants.save(&applicants_directory)?;
    }
    let mut people = setup.people();
    people.retain(|person| first.missing_entries.contains(&person.entry()));
    let keys = generate_keys(&people, directory)?;
    for person in setup.people() {
        if let Some(entry) = setup.certificate_entry(&person).filter(|entry| first.missing_entries.contains(entry)) {
            let (client, key_file) = (OfficerClient(&person.name), officer_file(directory, &person.name));
            client.create_beside(&key_file)?;
            hand_in(&key_file.with_file_name(client.certificate_name()), &directory.join(entry))?;
        }
    }
    make_backup_directories(&setup, directory)?;
    let second = warifu_setup::run(&setup, directory)?;
    sign_genesis(&second.missing_signatures, &keys, directory)?;
    let mut report = warifu_setup::run(&setup, directory)?;
    report.written.extend(first.written.into_iter().chain(second.written));
    report.written.sort();
    report.written.dedup();
    Ok((report, keys))
}

/// Creates the directories for backups. A trial's node creates that of its journal.
fn make_backup_directories(setup: &Setup, directory: &Path) -> Result<(), LocalClusterError> {
    for site in setup.people().iter().filter(|person| matches!(person.duty, Duty::Site(..))) {
        for name in ["trial-backup", "trial-backup-keys"] {
            files::make_directory(&directory.join(site.name.as_str()).join(name))?;
        }
    }
    Ok(())
}

pub(super) fn officer_file(directory: &Path, officer: &Name) -> PathBuf {
    directory.join(officer.as_str()).join(format!("{officer}.key"))
}

pub(super) fn open_officer(directory: &Path, officer: &Name) -> Result<OfficerKey, LocalClusterError> {
    let file = OfficerKeyFile::read(&officer_file(directory, officer))?;
    Ok(file.open(&shared_passphrase(&directory.join(PASSPHRASE_FILE))?)?)
}

/// Generates these people's keys in their directories, and hands in their entries. Returns the officers' keys.
fn generate_keys(people: &[Person<'_>], directory: &Path) -> Result<Vec<OfficerKey>, LocalClusterError> {
    let (https, mut officers) = (HttpsCa::new()?, Vec::new());
    if people.iter().any(|person| matches!(person.duty, Duty::Coordinator(_))) {
        // The CA of an earlier run can issue nothing more, and still verifies its coordinators.
        let file = directory.join(HTTPS_CA_FILE);
        let earlier =
            if file.exists() { files::read_text(&file, "CA certificate", PEM_BYTES_MAX)? } else { String::new() };
        files::replace(&file, (earlier + &https.certificate).as_bytes(), MODE_PUBLIC)?;
    }
    for person in people {
        let (name, entry) = (&person.name, directory.join(person.entry()));
        let home = directory.join(name.as_str());
        match person.duty {
            Duty::Site(node, machine) => {
                let keys = NodeKeys::init(&home.join("keys"), node, &machine.address.to_string());
                write_toml(&entry, &keys.map_err(|source| LocalClusterError::NodeKeys { node, source })?)?;
            }
            Duty::Coordinator(machine) => {
                let mut hosts = vec!["127.0.0.1".to_owned(), "localhost".to_owned()];
                hosts.retain(|host| host != machine.address.host());
                hosts.push(machine.address.host().to_owned());
                https.issue(&hosts, &home.join("https.crt"), &home.join("https.key"))?;
                write_toml(&entry, &new_coordinator(&home, name.clone())?)?;
            }
            Duty::Officer(role) => {
                files::make_directory(&home)?;
                let passphrase = shared_passphrase(&directory.join(PASSPHRASE_FILE))?;
                let file = officer_file(directory, name);
                let key = OfficerKeyFile::create_with(Kdf::for_trials(), &file, name.clone(), role, &passphrase)?;
                write_toml(&entry, key.officer())?;
                officers.push(key);
            }
            Duty::Client(_) => {
                files::make_directory(&home)?;
                let client = ClientFiles::at(&home, name.as_str());
                client.create(name.as_str())?;
                hand_in(&client.certificate, &entry)?;
            }
        }
    }
    Ok(officers)
}

fn hand_in(certificate: &Path, entry: &Path) -> Result<(), LocalClusterError> {
    Ok(files::replace(entry, &files::read(certificate, "certificate", PEM_BYTES_MAX)?, MODE_PUBLIC)?)
}

fn sign_genesis(officers: &[Name], open: &[OfficerKey], directory: &Path) -> Result<(), LocalClusterError> {
    if officers.is_empty() {
        return Ok(());
    }
    let file = directory.join(GENESIS_FILE);
    let mut document = GenesisDocument::from_toml(&files::read_text(&file, "genesis", GENESIS_BYTES_MAX)?)?;
    for officer in officers {
        document.signatures.push(match open.iter().find(|key| key.officer().id == *officer) {
            Some(key) => key.sign_genesis(&document.genesis)?,
            None => open_officer(directory, officer)?.sign_genesis(&document.genesis)?,
        });
    }
    Ok(files::replace(&file, document.to_toml().as_bytes(), MODE_PUBLIC)?)
}
