//! Reading a batch of key files.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};

use warifu_client::files::{self, owner_only};
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::{KeyToDeal, Name, SubjectFields};
use warifu_sheet::{ListedHolder, SHEET_LINES_MAX, read_holders_up_to, read_passphrases};
use zeroize::Zeroizing;

use super::KeyToImport;
use super::assign::{Holders, assign};
use super::beside::read_beside;
use super::error::{KeyFault, RsaKeyError};
use super::files::{KeyFile, find, read};
use super::passphrase::{KeyPassphrase, Passphrases};
use super::reason::KeyReason;
use super::store::KeyStore;
use crate::Remedy;
use crate::lists::{JapaneseNames, Reading, listed_names};
use crate::progress::{Activity, Progress};

/// The files of an import.
#[derive(Clone, Debug)]
pub struct KeyFiles {
    /// Key files, or directories of them. Each file is named after its holder, unless the caller names the holder.
    pub keys: Vec<PathBuf>,
    /// A holder list, which may give each file its own passphrase.
    pub list: Option<PathBuf>,
    /// Accepts values of the list that a spreadsheet seems to have damaged.
    pub as_written: bool,
    /// Certificates that are neither in a key's file nor beside it.
    pub certificates: Vec<PathBuf>,
    pub passphrase: KeyPassphrase,
}

impl KeyFiles {
    /// Checks every key file, and finds its holder and certificate. `holder` and `subject` describe a single key. No
    /// key may share a prime factor with one of `moduli`.
    ///
    /// # Errors
    /// A problem with the whole batch. Faults of single files are in the batch.
    pub fn read(
        &self,
        holder: Option<&Name>,
        subject: Option<&SubjectFields>,
        moduli: &[Vec<u8>],
        progress: &dyn Progress,
    ) -> Result<KeyBatch, RsaKeyError> {
        let (mut faults, mut names) = (Vec::new(), BTreeMap::new());
        let (own, list) = match &self.list {
            Some(path) => read_list(path)?,
            None => Default::default(),
        };
        let holders = match self.list.as_deref().zip(list) {
            Some((path, bytes)) => {
                Holders::Listed(path, holders_in(path, &bytes, self.as_written, progress, &mut faults, &mut names)?)
            }
            None => Holders::Specified(holder, subject),
        };
        let (sources, named) = (find(&self.keys)?, find(&self.certificates)?);
        let passphrases = Passphrases::new(own, self.passphrase.clone());
        let activity = Activity::start(progress, &Text::new("鍵を読み込んでいます", READING));
        let mut files = read(&sources, &passphrases, moduli);
        let certificates = read(&named, &passphrases, &[]);
        files.extend(read_beside(&self.keys, &files, &certificates, &passphrases, progress));
        drop(activity);

        let is_other = |file: &&KeyFile| file.is_other && Some(&file.path) != self.list.as_ref();
        let others: Vec<String> = files.iter().filter(is_other).map(|file| file.path.display().to_string()).collect();
        if !others.is_empty() {
            progress.note(&Text::new(
                "鍵も証明書もないファイルを除きました",
                format!("skipped files without a key or certificate: {}", others.join(", ")),
            ));
        }
        let keys = files.iter().filter(|file| file.key.is_some()).count();
        let has_list = self.list.is_some();
        if (holder.is_some() || subject.is_some()) && (keys > 1 || has_list) {
            return Err(RsaKeyError::OneHolder { keys, has_list });
        }
        let store = KeyStore::new(&files, passphrases);
        let mut keys = assign(files, &certificates, &holders, &mut faults);
        keys.iter_mut().for_each(|key| key.names = names.remove(key.holder.as_str()));
        if keys.is_empty() && faults.is_empty() {
            Err(RsaKeyError::NoKeys)
        } else {
            Ok(KeyBatch { keys, faults, store })
        }
    }
}

/// The contents of the files of an import.
pub struct KeyBatch {
    /// The keys whose holders are known, also those with a fault.
    pub keys: Vec<KeyToImport>,
    pub faults: Vec<KeyFault>,
    /// The store from which the keys are read again for the dealing.
    pub store: KeyStore,
}

impl KeyStore {
    /// Finds the keys that approved orders deal. Other files do not matter, so those that were skipped for a
    /// fault may stay.
    ///
    /// # Errors
    /// [`RsaKeyError::Refused`] if a key is not found and a file cannot be read.
    pub fn find(
        paths: &[PathBuf],
        list: Option<&Path>,
        passphrase: KeyPassphrase,
        wanted: &[&KeyToDeal],
        progress: &dyn Progress,
    ) -> Result<Self, RsaKeyError> {
        let (own, _) = list.map(read_list).transpose()?.unwrap_or_default();
        let (sources, passphrases) = (find(paths)?, Passphrases::new(own, passphrase));
        let activity = Activity::start(progress, &Text::new("鍵を読み込んでいます", READING));
        let files = read(&sources, &passphrases, &[]);
        // The order has the certificates already, but whoever submits it must know of copies.
        read_beside(paths, &files, &[], &passphrases, progress);
        drop(activity);
        let store = Self::new(&files, passphrases);
        let faults: Vec<KeyFault> = files.into_iter().flat_map(|file| file.faults).collect();
        let is_complete = wanted.iter().all(|one| store.path(one.key).is_some());
        if is_complete || faults.is_empty() { Ok(store) } else { Err(RsaKeyError::Refused { faults }) }
    }
}

/// The passphrases of a list by holder, and its bytes unless it has nothing else.
type List = (BTreeMap<String, Zeroizing<String>>, Option<Zeroizing<Vec<u8>>>);

fn read_list(path: &Path) -> Result<List, RsaKeyError> {
    let bytes = Zeroizing::new(files::read(path, "holder list", LIST_BYTES_MAX)?);
    let Some(list) = read_passphrases(&bytes) else { return Ok((BTreeMap::new(), Some(bytes))) };
    if let Ok(Some(mode)) = File::open(path).and_then(|file| owner_only::exposed(&file)) {
        return Err(files::FileError::Exposed { path: path.to_owned(), what: "passphrases", mode }.into());
    }
    Ok((list.by_holder, list.has_subjects.then_some(bytes)))
}

/// The lines of a list by their holders. A name that cannot be read stops no import, because it can be recorded later.
fn holders_in(
    path: &Path,
    bytes: &[u8],
    as_written: bool,
    progress: &dyn Progress,
    faults: &mut Vec<KeyFault>,
    names: &mut BTreeMap<String, JapaneseNames>,
) -> Result<BTreeMap<String, Vec<ListedHolder>>, RsaKeyError> {
    let list = read_holders_up_to(bytes, as_written, SHEET_LINES_MAX)
        .map_err(|source| RsaKeyError::List { path: path.to_owned(), source })?;
    let mut reading = Reading { format: list.reading, ignored: list.ignored, ..Reading::default() };
    let leave_out = |Text { ja, en }| {
        progress.warn(&text!(
            "漢字とかなの氏名は記録しません。登録の後に記録してください。{ja}",
            "the name in kanji and kana is not recorded, so record it after the import: {en}"
        ));
    };
    let listed = listed_names(bytes, as_written, &mut reading.ignored).inspect_err(|error| leave_out(error.text()));
    for (holder, found) in listed.unwrap_or_default() {
        match found.map_err(|error| error.text()) {
            Ok(found) => names.extend([(holder, found)]),
            Err(Text { ja, en }) => leave_out(text!("{holder}：{ja}", "{holder}: {en}")),
        }
    }
    progress.note(&Text::new("CSV を読み込みました", format!("{}: {reading}", path.display())));
    faults.extend(list.faults.iter().map(|fault| {
        KeyFault::line(path, fault.line, KeyReason::Row(fault.reason.clone())).with(Remedy::of_line(fault))
    }));
    let mut holders = BTreeMap::<String, Vec<ListedHolder>>::new();
    for one in list.holders {
        let lines = holders.entry(one.holder.to_string()).or_default();
        if let Some(first) = lines.first() {
            let reason = KeyReason::ListedBefore { holder: one.holder.clone(), line: first.line };
            faults.push(KeyFault::line(path, one.line, reason));
        }
        lines.push(one);
    }
    Ok(holders)
}

const READING: &str = "reading the keys";
/// Largest list: some ten thousand holders with all the other columns of a spreadsheet, in UTF-16.
const LIST_BYTES_MAX: usize = 16 * 1024 * 1024;
