//! The files beside key files that were named one by one. They may have a key's certificate, or a copy of the key.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::{Path, PathBuf};

use warifu_pages::{Text, text};

use super::error::{KeyFault, KeyFileError};
use super::files::{KeyFile, Source, has_extension, place, read, stem};
use super::passphrase::Passphrases;
use super::reason::KeyReason;
use crate::progress::Progress;

/// A file with another extension may also have a CSR or a public key.
const CERTIFICATE_EXTENSIONS: [&str; 4] = ["crt", "cer", "p7b", "p7c"];

/// Reads the files that differ only in their extension from those key files of `files` that are named in `paths`.
/// `given` are the certificates that were named for all keys.
///
/// Nobody asked to import these files, so their keys are left out and their faults are warnings. Only damage that may
/// hide a key's only certificate stays a fault, because that key would not be checked against the CRLs.
pub(super) fn read_beside(
    paths: &[PathBuf],
    files: &[KeyFile],
    given: &[KeyFile],
    passphrases: &Passphrases,
    progress: &dyn Progress,
) -> Vec<KeyFile> {
    passphrases.stop_prompting();
    let mut beside = read(&find_beside(paths, files, progress), passphrases, &[]);

    let originals = files.iter().filter_map(|file| Some((file.key.as_ref()?.public.id().0, file.path.as_path())));
    let originals: HashMap<_, _> = originals.collect();
    let certified = files.iter().chain(&beside).filter(|file| has_holders_certificate(file));
    let certified = BTreeSet::from_iter(certified.map(|file| place(&file.path)));
    let is_given = given.iter().any(has_holders_certificate);
    for file in &mut beside {
        let path = file.path.display();
        if let Some(key) = file.key.take() {
            progress.warn(&key_warning(&file.path, originals.get(&key.public.id().0).copied()));
        } else if !file.faults.is_empty() {
            progress.warn(&text!(
                "`{path}` は使えません。隣の鍵の証明書や複製が入っていないか、確認してください。",
                "`{path}` is not used: check whether it has the certificate or a copy of the key beside it"
            ));
        }
        if is_given || certified.contains(&place(&file.path)) || !file.faults.iter().any(is_damage) {
            for fault in file.faults.drain(..) {
                progress.warn(&Text::new("鍵ファイルと同じ名前のファイルに問題があります", fault.to_string()));
            }
        }
    }
    beside
}

/// Lists each directory once, however many of its files are named.
fn find_beside(paths: &[PathBuf], files: &[KeyFile], progress: &dyn Progress) -> Vec<Source> {
    let named = BTreeSet::from_iter(paths);
    let mut stems = BTreeMap::<PathBuf, BTreeSet<String>>::new();
    for file in files.iter().filter(|file| file.key.is_some() && named.contains(&file.path)) {
        let (directory, stem) = place(&file.path);
        stems.entry(directory).or_default().insert(stem);
    }
    // FAT and Windows open a file under a name in any case.
    let known = BTreeSet::from_iter(files.iter().map(|file| file.path.as_os_str().to_ascii_lowercase()));
    let mut found = BTreeSet::new();
    for (directory, stems) in stems {
        let listed = Path::new(".").join(&directory);
        match listed.read_dir().and_then(Iterator::collect::<Result<Vec<_>, _>>) {
            Ok(entries) => found.extend(
                entries
                    .iter()
                    .map(|entry| directory.join(entry.file_name()))
                    .filter(|path| stems.contains(&stem(path))),
            ),
            Err(error) => progress.warn(&Text::new(
                "鍵ファイルのフォルダーで証明書を探せません",
                format!("`{}` cannot be searched for certificates and copies of keys: {error}", listed.display()),
            )),
        }
    }
    let others =
        found.into_iter().filter(|path| path.is_file() && !known.contains(&path.as_os_str().to_ascii_lowercase()));
    others.map(|path| Source { may_be_other: !has_extension(&path, &CERTIFICATE_EXTENSIONS), path }).collect()
}

fn is_damage(fault: &KeyFault) -> bool {
    use KeyFileError::{CutOff, Damaged, File, Nothing};
    matches!(&fault.reason, KeyReason::Unreadable(error) if matches!(**error, File(_) | Nothing | CutOff { .. } | Damaged { .. }))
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
