//! The files that keys and their certificates are in.

use std::path::{Path, PathBuf};
use std::thread;

use warifu_client::files::{self, FileError};
use warifu_pki::{Certificate, CertificateError};
use warifu_threshold::rsa::{PublicKey, SecretKey};
use zeroize::Zeroizing;

use super::content::{Content, RsaKey};
use super::error::{KeyFault, KeyFileError, RsaKeyError};
use super::passphrase::Passphrases;

/// Most files that are read at once: a key and a certificate for each of some ten thousand holders.
pub(super) const FILES_MAX: usize = 50_000;
/// Largest file: a key with its certificates and their text has some 20 KiB.
const FILE_BYTES_MAX: usize = 128 * 1024;
/// Endings by which people tell files with keys and certificates; others in a directory may be anything.
const ENDINGS: [&str; 13] =
    ["pem", "key", "der", "p8", "pk8", "pkcs8", "p12", "pfx", "crt", "cer", "p7b", "p7c", "jks"];

/// A file to read.
pub(super) struct Source {
    path: PathBuf,
    /// Whether it may hold something else, as it was not named but stood in a directory.
    may_be_other: bool,
}

/// What a file had, without its faults.
pub(super) struct KeyFile {
    pub(super) path: PathBuf,
    /// Its key, unless there was something wrong with it.
    pub(super) key: Option<CheckedKey>,
    pub(super) certificates: Vec<Result<Certificate, CertificateError>>,
    pub(super) faults: Vec<KeyFault>,
    /// Whether it was left out, being something else.
    pub(super) is_other: bool,
}

/// What is kept of a key that has passed its checks.
pub(super) struct CheckedKey {
    pub(super) public: PublicKey,
    /// As [`RsaKey::primes`].
    pub(super) primes: [[u8; 32]; 2],
    /// Which of the known moduli has a prime in common with it.
    pub(super) shares_prime_with: Option<usize>,
}

/// Lists these files, and those in these directories but for hidden ones.
pub(super) fn find(paths: &[PathBuf]) -> Result<Vec<Source>, RsaKeyError> {
    let mut found = Vec::new();
    for path in paths {
        if !path.is_dir() {
            found.push(Source { path: path.clone(), may_be_other: false });
            continue;
        }
        let list = |source| FileError::System { action: "list", path: path.clone(), source };
        for entry in path.read_dir().map_err(list)? {
            let entry = entry.map_err(list)?;
            let path = entry.path();
            if !entry.file_name().as_encoded_bytes().starts_with(b".") && path.is_file() {
                let has_ending = |ending: &str| ENDINGS.iter().any(|known| known.eq_ignore_ascii_case(ending));
                let may_be_other = !path.extension().and_then(|ending| ending.to_str()).is_some_and(has_ending);
                found.push(Source { path, may_be_other });
            }
            if found.len() > FILES_MAX {
                return Err(RsaKeyError::TooManyFiles);
            }
        }
    }
    found.sort_by(|one, other| one.path.cmp(&other.path));
    found.dedup_by(|one, other| one.path == other.path);
    Ok(found)
}

/// Reads and checks all of them, and compares their keys with these moduli. Each key is wiped as soon as it is checked.
pub(super) fn read(sources: &[Source], passphrases: &Passphrases, moduli: &[Vec<u8>]) -> Vec<KeyFile> {
    in_parallel(sources, |source| source.read(passphrases, moduli))
}

/// Reads the whole key of a file that has passed [`read`].
pub(super) fn read_key(path: &Path, passphrases: &Passphrases) -> Result<SecretKey, KeyFileError> {
    let (bytes, _) = bytes(path)?;
    let mut content = passphrases.open(&stem(path), |passphrase| Content::read(&bytes, passphrase))?;
    Ok(content.keys.pop().ok_or(KeyFileError::Nothing)?.secret)
}

/// Works on every processor: a passphrase takes time for each file, and so does the look for weak keys.
pub(super) fn in_parallel<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let threads = thread::available_parallelism().map_or(1, usize::from);
    let (part, work) = (items.len().div_ceil(threads).max(1), &work);
    thread::scope(|scope| {
        let workers: Vec<_> =
            items.chunks(part).map(|part| scope.spawn(move || part.iter().map(work).collect::<Vec<_>>())).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("reading does not panic")).collect()
    })
}

/// A file's name without its ending. Identifiers have small letters only, and Windows may have made them large.
pub(super) fn stem(path: &Path) -> String {
    path.file_stem().unwrap_or_default().to_string_lossy().to_ascii_lowercase()
}

impl Source {
    fn read(&self, passphrases: &Passphrases, moduli: &[Vec<u8>]) -> KeyFile {
        let path = &self.path;
        let mut file =
            KeyFile { path: path.clone(), key: None, certificates: Vec::new(), faults: Vec::new(), is_other: false };
        let (content, exposed) = match bytes(path) {
            Ok((bytes, exposed)) => {
                (passphrases.open(&stem(path), |passphrase| Content::read(&bytes, passphrase)), exposed)
            }
            Err(error) => (Err(error.into()), None),
        };
        let (error, has_secret) = match content {
            Ok(Content { mut keys, certificates }) => {
                file.certificates = certificates.iter().map(|der| Certificate::parse(der)).collect();
                let count = keys.len();
                file.key = keys.pop().filter(|_| count == 1).map(|RsaKey { secret, primes }| CheckedKey {
                    public: secret.public_key().clone(),
                    primes,
                    shares_prime_with: secret.shares_prime_with(moduli),
                });
                ((count > 1).then_some(KeyFileError::SeveralKeys { count }), count > 0)
            }
            Err(KeyFileError::Nothing | KeyFileError::File(FileError::TooLarge { .. })) if self.may_be_other => {
                file.is_other = true;
                (None, false)
            }
            Err(error @ (KeyFileError::Nothing | KeyFileError::File(_))) => (Some(error), false),
            Err(error) => (Some(error), true),
        };
        let exposed = exposed.filter(|_| has_secret).map(|mode| KeyFileError::Exposed { mode });
        file.faults.extend(exposed.into_iter().chain(error).map(|error| KeyFault::file(path, error)));
        file
    }
}

/// A file's bytes, and its mode if others can read them, which does not matter if there is no key in it.
fn bytes(path: &Path) -> Result<(Zeroizing<Vec<u8>>, Option<u32>), FileError> {
    const WHAT: &str = "key";
    match files::read_secret(path, WHAT, FILE_BYTES_MAX) {
        Ok(bytes) => Ok((bytes, None)),
        Err(FileError::Exposed { mode, .. }) => {
            Ok((Zeroizing::new(files::read(path, WHAT, FILE_BYTES_MAX)?), Some(mode)))
        }
        Err(error) => Err(error),
    }
}
