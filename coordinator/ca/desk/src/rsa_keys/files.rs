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

/// The maximum number of files in one import: a key and a certificate each for tens of thousands of holders.
pub(super) const FILES_MAX: usize = 50_000;
/// Largest file: a key with its certificates and their text has some 20 KiB.
const FILE_BYTES_MAX: usize = 128 * 1024;
/// The usual extensions of key and certificate files. Other files in a directory may contain anything.
const EXTENSIONS: [&str; 13] =
    ["pem", "key", "der", "p8", "pk8", "pkcs8", "p12", "pfx", "crt", "cer", "p7b", "p7c", "jks"];

/// A file to read.
pub(super) struct Source {
    pub(super) path: PathBuf,
    /// True if the file may contain something else, because it was only found in a directory.
    pub(super) may_be_other: bool,
}

/// The bytes that a pipe has delivered.
pub(super) type Piped = Zeroizing<Vec<u8>>;

/// The contents and faults of one file.
pub(super) struct KeyFile {
    pub(super) path: PathBuf,
    /// Its key, unless there was something wrong with it.
    pub(super) key: Option<CheckedKey>,
    pub(super) certificates: Vec<Result<Certificate, CertificateError>>,
    pub(super) faults: Vec<KeyFault>,
    /// True if the file was skipped because it contains something else.
    pub(super) is_other: bool,
    /// The bytes of a pipe, which cannot be read a second time.
    pub(super) piped: Option<Piped>,
}

/// The public data of a key that has passed its checks.
pub(super) struct CheckedKey {
    pub(super) public: PublicKey,
    /// As [`RsaKey::primes`].
    pub(super) primes: [[u8; 32]; 2],
    /// The index of a known modulus that shares a prime factor with this key.
    pub(super) shares_prime_with: Option<usize>,
}

/// Lists these files, and those in these directories except hidden ones.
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
                found.push(Source { may_be_other: !has_extension(&path, &EXTENSIONS), path });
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

/// Reads and checks all files, and compares their keys with these moduli. Each key is zeroized once it is checked.
pub(super) fn read(sources: &[Source], passphrases: &Passphrases, moduli: &[Vec<u8>]) -> Vec<KeyFile> {
    in_parallel(sources, |source| source.read(passphrases, moduli))
}

/// Reads the private key of a file that has passed [`read`].
pub(super) fn read_key(
    path: &Path,
    piped: Option<&Piped>,
    passphrases: &Passphrases,
) -> Result<SecretKey, KeyFileError> {
    let bytes = match piped {
        Some(bytes) => bytes.clone(),
        None => bytes(path)?.0,
    };
    let mut content = passphrases.open(&stem(path), |passphrase| Content::read(&bytes, passphrase))?;
    Ok(content.keys.pop().ok_or(KeyFileError::Nothing)?.secret)
}

/// Runs `work` on all processors. Key derivation and the checks for weak keys are slow for each file.
pub(crate) fn in_parallel<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let threads = thread::available_parallelism().map_or(1, usize::from);
    let (part, work) = (items.len().div_ceil(threads).max(1), &work);
    thread::scope(|scope| {
        let workers: Vec<_> =
            items.chunks(part).map(|part| scope.spawn(move || part.iter().map(work).collect::<Vec<_>>())).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("reading does not panic")).collect()
    })
}

/// Returns the file name without its extension, in lower case. Identifiers are lower case, and Windows may have changed
/// the case of a name.
pub(super) fn stem(path: &Path) -> String {
    path.file_stem().unwrap_or_default().to_string_lossy().to_ascii_lowercase()
}

/// Returns the directory and the [`stem`], which a key has in common with its certificate.
pub(super) fn place(path: &Path) -> (PathBuf, String) {
    (path.parent().map(Path::to_owned).unwrap_or_default(), stem(path))
}

/// Returns true for standard input, and for the paths that shells give to `<(command)`. They are named after no holder.
pub(super) fn is_descriptor(path: &Path) -> bool {
    path == Path::new("/dev/stdin")
        || ["/dev/fd", "/proc/self/fd"].iter().any(|directory| path.parent() == Some(Path::new(directory)))
}

pub(super) fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    path.extension().is_some_and(|own| extensions.iter().any(|known| own.eq_ignore_ascii_case(known)))
}

impl Source {
    fn read(&self, passphrases: &Passphrases, moduli: &[Vec<u8>]) -> KeyFile {
        let path = &self.path;
        let mut file = KeyFile {
            path: path.clone(),
            key: None,
            certificates: Vec::new(),
            faults: Vec::new(),
            is_other: false,
            piped: None,
        };
        let (content, exposed) = match bytes(path) {
            Ok((bytes, exposed)) => {
                file.piped = (!path.is_file()).then(|| bytes.clone());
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
        file.faults.extend(exposed.into_iter().chain(error).map(|error| KeyFault::unreadable(path, error)));
        file
    }
}

/// A file's bytes, and its mode if others can read them, which does not matter if there is no key in it.
fn bytes(path: &Path) -> Result<(Zeroizing<Vec<u8>>, Option<u32>), FileError> {
    files::read_with_mode(path, "key", FILE_BYTES_MAX)
}
