//! The certificate files beside key files that were named one by one.

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};

use warifu_pages::{Text, text};

use super::files::{KeyFile, Source, read};
use super::passphrase::Passphrases;
use crate::progress::Progress;

const EXTENSIONS: [&str; 4] = ["crt", "cer", "pem", "p7b"];

/// Reads the certificate files beside those of `files` that are named in `paths`. `given` are the certificates that
/// were named for all keys.
///
/// Nobody asked to import these files, so their keys are left out. Their faults are only warnings, unless the file may
/// hide a key's only certificate: without that, the key would not be checked against the CRLs.
pub(super) fn read_beside(
    paths: &[PathBuf],
    files: &[KeyFile],
    given: &[KeyFile],
    passphrases: &Passphrases,
    progress: &dyn Progress,
) -> Vec<KeyFile> {
    let known = BTreeSet::from_iter(files.iter().map(|file| &file.path));
    let beside = paths.iter().filter(|path| known.contains(path)).flat_map(|path| candidates(path));
    let beside = BTreeSet::from_iter(beside.filter(|path| !known.contains(path)));
    let sources = Vec::from_iter(beside.into_iter().map(|path| Source { path, may_be_other: true }));
    let mut beside = read(&sources, passphrases, &[]);

    let originals = files.iter().filter_map(|file| Some((file.key.as_ref()?.public.id().0, file.path.as_path())));
    let originals: HashMap<_, _> = originals.collect();
    let certified = files.iter().chain(&beside).filter(|file| has_holders_certificate(file));
    let certified = BTreeSet::from_iter(certified.map(|file| file.path.with_extension("")));
    let is_given = given.iter().any(has_holders_certificate);
    for file in &mut beside {
        let key = file.key.take();
        if let Some(key) = &key {
            progress.warn(&key_warning(&file.path, originals.get(&key.public.id().0).copied()));
        }
        if key.is_some() || is_given || certified.contains(&file.path.with_extension("")) {
            for fault in file.faults.drain(..) {
                progress.warn(&Text::new("鍵ファイルと同じ名前のファイルに問題があります", fault.to_string()));
            }
        }
    }
    beside
}

/// Returns at most one file for each other extension, because FAT and Windows have the same file under both cases.
fn candidates(path: &Path) -> impl Iterator<Item = PathBuf> {
    let is_own = |extension: &str| path.extension().is_some_and(|own| own.eq_ignore_ascii_case(extension));
    EXTENSIONS.into_iter().filter(move |extension| !is_own(extension)).filter_map(|extension| {
        let both = [path.with_extension(extension), path.with_extension(extension.to_ascii_uppercase())];
        both.into_iter().find(|one| one.is_file())
    })
}

fn has_holders_certificate(file: &KeyFile) -> bool {
    file.certificates.iter().flatten().any(|certificate| !certificate.is_ca())
}

/// `original` is the imported file that has the same key.
fn key_warning(path: &Path, original: Option<&Path>) -> Text {
    let path = path.display();
    match original.map(Path::display) {
        Some(original) => text!(
            "`{path}` には `{original}` と同じ鍵があります。廃棄してよいと報告されてから、両方を廃棄してください。",
            "`{path}` has a copy of the key in `{original}`: destroy both when the report says that it is safe"
        ),
        None => text!(
            "`{path}` には別の秘密鍵があります。この鍵は対象外です。",
            "`{path}` has another private key, which is not imported: the report does not apply to it"
        ),
    }
}
