//! File access with size limits, owner-only secrets and durable replacement.

use std::borrow::Cow;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use serde::Serialize;
use serde::de::DeserializeOwned;
use tempfile::NamedTempFile;
use warifu_protocol::{der_or_pem, text};
use zeroize::{Zeroize as _, Zeroizing};

pub mod ber;
pub(crate) mod bundle;
mod certificates;
mod held;
mod journal;
pub mod owner_only;

pub use bundle::certificates_in_der;
pub use certificates::{
    CERTIFICATES_BYTES_MAX, parse_certificates, parse_certificates_der, read_as_pem, read_authority, read_certificates,
    read_certificates_der, read_holders_certificate,
};
pub use held::{persist, retry_while_held};
pub use journal::Journal;

/// Mode of files that hold a secret.
pub const MODE_SECRET: u32 = 0o600;
/// Mode of new files that name a patient, a holder or a card. Their owner may share them afterwards.
pub const MODE_PERSONAL: u32 = 0o600;
/// Mode of files that anybody may read.
pub const MODE_PUBLIC: u32 = 0o644;

/// A file cannot be read, written or used.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The operating system returned an error.
    #[error("cannot {action} `{}`", path.display())]
    System {
        /// The operation, as a verb.
        action: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The file exceeds the size limit for its kind.
    #[error("`{}` has more than the {limit} bytes allowed for a file of this kind ({what})", path.display())]
    TooLarge { path: PathBuf, what: &'static str, limit: usize },
    /// Others on this machine could have read the secret.
    #[error(
        "`{}` has mode {mode:04o}, so other users can read it; run `chmod 600` on it, and replace the {what} if \
         somebody may have read it",
        path.display()
    )]
    Exposed { path: PathBuf, what: &'static str, mode: u32 },
    /// The file does not have the expected content.
    #[error("`{}` does not hold the expected {what}: {reason}", path.display())]
    Malformed {
        path: PathBuf,
        what: &'static str,
        /// The problem and its position.
        reason: String,
    },
}

impl warifu_pages::Explain for FileError {
    fn japanese(&self) -> String {
        match self {
            Self::System { path, .. } => {
                format!("「{}」を読み書きできません。場所、権限、ディスクの空きを確認してください。", path.display())
            }
            Self::TooLarge { path, limit, .. } => {
                format!("「{}」は上限の {limit} バイトを超えています。", path.display())
            }
            Self::Exposed { path, .. } => format!(
                "「{}」をほかのユーザーが読めます。権限を 600 にし、読まれたおそれがあれば交換してください。",
                path.display()
            ),
            Self::Malformed { path, .. } => {
                format!("「{}」の内容が正しくありません。ファイルを確認してください。", path.display())
            }
        }
    }
}

/// Reads a file of at most `limit` bytes.
///
/// # Errors
/// [`FileError::System`] or [`FileError::TooLarge`].
pub fn read(path: &Path, what: &'static str, limit: usize) -> Result<Vec<u8>, FileError> {
    let read = || {
        let mut bytes = Vec::new();
        File::open(path)?.take(limit as u64 + 1).read_to_end(&mut bytes).map(|_| bytes)
    };
    let bytes = retry_while_held(read).map_err(|source| system("read", path, source))?;
    if bytes.len() > limit {
        return Err(FileError::TooLarge { path: path.to_owned(), what, limit });
    }
    Ok(bytes)
}

/// Reads text of at most `limit` bytes, in the encodings that [`text::decode`] accepts.
///
/// # Errors
/// As [`read`], and [`FileError::Malformed`] for other text.
pub fn read_text(path: &Path, what: &'static str, limit: usize) -> Result<String, FileError> {
    let bytes = read(path, what, limit)?;
    Ok(text::decode(&bytes).ok_or_else(|| malformed(path, what, text::NO_TEXT))?.into_owned())
}

/// Reads a secret of at most `limit` bytes from a file that only its owner can read.
///
/// # Errors
/// As [`read`], and [`FileError::Exposed`].
pub fn read_secret(path: &Path, what: &'static str, limit: usize) -> Result<Zeroizing<Vec<u8>>, FileError> {
    let file = retry_while_held(|| File::open(path)).map_err(|source| system("read", path, source))?;
    if let Some(mode) = owner_only::exposed(&file).map_err(|source| system("read", path, source))? {
        return Err(FileError::Exposed { path: path.to_owned(), what, mode });
    }
    read_zeroized(file, path, what, limit)
}

/// Reads a file that may hold a secret. Also returns its mode if other users can access it.
///
/// # Errors
/// As [`read`].
pub fn read_with_mode(
    path: &Path,
    what: &'static str,
    limit: usize,
) -> Result<(Zeroizing<Vec<u8>>, Option<u32>), FileError> {
    let file = retry_while_held(|| File::open(path)).map_err(|source| system("read", path, source))?;
    let mode = owner_only::exposed(&file).map_err(|source| system("read", path, source))?;
    Ok((read_zeroized(file, path, what, limit)?, mode))
}

fn read_zeroized(file: File, path: &Path, what: &'static str, limit: usize) -> Result<Zeroizing<Vec<u8>>, FileError> {
    // Full capacity from the start: growing would leave copies of the secret behind.
    let mut buffer = Vec::with_capacity(limit + 1);
    let read = file.take(limit as u64 + 1).read_to_end(&mut buffer);
    // Wiping a `Vec` writes to its whole capacity, although only what was read is secret.
    let bytes = Zeroizing::new(buffer.clone());
    buffer.as_mut_slice().zeroize();
    if read.map_err(|source| system("read", path, source))? > limit {
        return Err(FileError::TooLarge { path: path.to_owned(), what, limit });
    }
    Ok(bytes)
}

/// Reads a JSON object of at most `limit` bytes.
///
/// # Errors
/// As [`read`], and [`FileError::Malformed`] with line and reason.
pub fn read_json<T: DeserializeOwned>(path: &Path, what: &'static str, limit: usize) -> Result<T, FileError> {
    from_json(&read(path, what, limit)?).map_err(|reason| malformed(path, what, &reason))
}

/// As [`read_json`], from a file that only its owner can read.
pub(crate) fn read_secret_json<T: DeserializeOwned>(
    path: &Path,
    what: &'static str,
    limit: usize,
) -> Result<T, FileError> {
    from_json(&read_secret(path, what, limit)?).map_err(|reason| malformed(path, what, &reason))
}

/// Reads a JSON value from a file's bytes, which may be secret.
///
/// # Errors
/// A description of the problem, with its line number.
pub fn from_json<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    let text = text::decode(bytes).ok_or(text::NO_TEXT)?;
    let value = serde_json::from_str(&text).map_err(|error| error.to_string());
    if let Cow::Owned(copy) = text {
        drop(Zeroizing::new(copy));
    }
    value
}

/// Reads a secret as [`read_secret`] does, and decodes it as [`read_text`] does.
pub fn read_secret_text(path: &Path, what: &'static str, limit: usize) -> Result<Zeroizing<String>, FileError> {
    let bytes = read_secret(path, what, limit)?;
    Ok(Zeroizing::new(text::decode(&bytes).ok_or_else(|| malformed(path, what, text::NO_TEXT))?.into_owned()))
}

/// Returns the only line of a PIN or passphrase file, without byte order marks, line ends and empty lines. Returns
/// `None` if there are several lines, or the file is not text.
pub fn only_line(bytes: &[u8]) -> Option<Zeroizing<String>> {
    let text = Zeroizing::new(text::decode(bytes)?.into_owned());
    let mut lines = text.split(['\r', '\n']).filter(|line| !line.trim().is_empty());
    let line = lines.next().unwrap_or_default();
    lines.next().is_none().then(|| Zeroizing::new(line.to_owned()))
}

/// Checks that a file can be created at `path` and that the disk is not full, before any work is done for it.
pub fn check_place(path: &Path) -> Result<(), FileError> {
    NamedTempFile::new_in(directory(path))
        .and_then(|trial| trial.as_file().write_all(&[0]))
        .map_err(|source| system("create", path, source))
}

/// Writes a new file, durable when this returns. An existing file is never overwritten, and a partly written one is
/// removed.
pub fn write_new(path: &Path, content: &[u8], mode: u32) -> Result<(), FileError> {
    let write = || -> io::Result<()> {
        let mut file = owner_only::create_new(path, mode)?;
        let written = file.write_all(content).and_then(|()| file.sync_all());
        if written.is_err() {
            drop(file);
            let _ = fs::remove_file(path);
        }
        written?;
        sync_directory(path)
    };
    write().map_err(|source| system("create", path, source))
}

/// Creates or replaces a file atomically, and gives it this mode. It is durable when this returns.
pub fn replace(path: &Path, content: &[u8], mode: u32) -> Result<(), FileError> {
    replace_with(path, content, &|file| owner_only::set_mode(file.as_file(), file.path(), mode))
}

/// As [`replace`], for a file that people keep: only a new one gets `mode`, and one that exists keeps its own.
pub fn update(path: &Path, content: &[u8], mode: u32) -> Result<(), FileError> {
    replace_with(path, content, &|file| {
        owner_only::set_mode(file.as_file(), file.path(), owner_only::inherit(file.as_file(), path).unwrap_or(mode))
    })
}

/// As [`replace`], for an administrator who writes a file for the user who owns `model`. On Windows it is her own.
pub fn replace_for_owner_of(path: &Path, content: &[u8], mode: u32, model: &Path) -> Result<(), FileError> {
    replace_with(path, content, &|file| {
        owner_only::set_mode(file.as_file(), file.path(), mode)?;
        owner_only::give_to_owner_of(file.as_file(), model)
    })
}

fn replace_with(
    path: &Path,
    content: &[u8],
    set_access: &dyn Fn(&NamedTempFile) -> io::Result<()>,
) -> Result<(), FileError> {
    let write = || -> io::Result<()> {
        let mut file = NamedTempFile::new_in(directory(path))?;
        // Before the content: on Windows a new file has the access list of its directory.
        set_access(&file)?;
        file.write_all(content)?;
        file.as_file().sync_all()?;
        persist(file, path)?;
        sync_directory(path)
    };
    write().map_err(|source| system("write", path, source))
}

/// Pretty JSON with a final line end.
///
/// # Panics
/// Never for this program's types: they hold no map with keys that are no text.
pub fn json_bytes<T: Serialize>(value: &T) -> Zeroizing<Vec<u8>> {
    let mut bytes = Zeroizing::new(serde_json::to_vec_pretty(value).expect("the program's types serialize to JSON"));
    bytes.push(b'\n');
    bytes
}

/// Reads one DER object, bare or as PEM with this label.
///
/// # Errors
/// As [`read`], and [`FileError::Malformed`] when it is neither.
pub fn read_der(path: &Path, what: &'static str, label: &str, limit: usize) -> Result<Vec<u8>, FileError> {
    let objects =
        der_or_pem::read(&read(path, what, limit)?).map_err(|error| malformed(path, what, &error.to_string()))?;
    match objects.iter().find(|object| object.label.as_ref().is_none_or(|found| found == label)) {
        Some(found) => Ok(found.der.to_vec()),
        None => {
            let other = objects.into_iter().find_map(|object| object.label).unwrap_or_default();
            Err(malformed(path, what, &format!("it holds a PEM {other}")))
        }
    }
}

/// Takes the lock that goes with a file, or returns `None` while another process or handle has it. Dropping the result
/// unlocks.
///
/// The lock is on a file of its own, `.NAME.lock`, since the file itself is replaced as a whole.
pub fn try_lock_beside(path: &Path) -> Result<Option<FileLock>, FileError> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let lock_path = directory(path).join(format!(".{name}.lock"));
    let failed = |source| system("lock", path, source);
    let file = OpenOptions::new().create(true).truncate(false).write(true).open(&lock_path).map_err(failed)?;
    match file.try_lock() {
        Ok(()) => Ok(Some(FileLock(file))),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(source)) => Err(failed(source)),
    }
}

/// As [`try_lock_beside`], but returns `None` only after waiting this long.
pub(crate) fn lock_beside(path: &Path, wait: Duration) -> Result<Option<FileLock>, FileError> {
    let end = Instant::now() + wait;
    loop {
        match try_lock_beside(path)? {
            None if Instant::now() < end => thread::sleep(LOCK_POLL),
            lock => return Ok(lock),
        }
    }
}

/// A lock that [`try_lock_beside`] took.
#[derive(Debug)]
pub struct FileLock(File);

impl Drop for FileLock {
    fn drop(&mut self) {
        // Closing is not enough while a child process, such as the agent's browser, is starting with a copy of the
        // descriptor. If this fails, the lock still ends with the last copy.
        let _ = self.0.unlock();
    }
}

/// Returns the error for a file that already exists and must not be overwritten.
#[must_use]
pub fn exists(path: &Path) -> FileError {
    system("create", path, io::Error::from(io::ErrorKind::AlreadyExists))
}

/// Removes a file.
pub fn remove(path: &Path) -> Result<(), FileError> {
    retry_while_held(|| fs::remove_file(path)).map_err(|source| system("remove", path, source))
}

/// Moves a file to another place of the same volume; a file that is there is replaced.
pub fn move_to(path: &Path, to: &Path) -> Result<(), FileError> {
    retry_while_held(|| fs::rename(path, to)).map_err(|source| system("move", path, source))
}

/// Lists, sorted, the files of a directory that have one of these extensions, in any case. Hidden files are skipped:
/// macOS puts a `._NAME` beside each file on other systems' disks.
pub fn files_in(path: &Path, endings: &[&str]) -> Result<Vec<PathBuf>, FileError> {
    let mut found = entries_of(path)?;
    found.retain(|file| endings.iter().any(|known| file.extension().unwrap_or_default().eq_ignore_ascii_case(known)));
    Ok(found)
}

/// As [`files_in`], with any ending.
pub(crate) fn entries_of(path: &Path) -> Result<Vec<PathBuf>, FileError> {
    let failed = |source| system("list the directory", path, source);
    let mut found = Vec::new();
    for entry in fs::read_dir(path).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        if !entry.file_name().as_encoded_bytes().starts_with(b".") {
            found.push(entry.path());
        }
    }
    found.sort_unstable();
    Ok(found)
}

/// Returns whether a directory is empty.
pub fn is_empty_directory(path: &Path) -> Result<bool, FileError> {
    fs::read_dir(path).map(|mut entries| entries.next().is_none()).map_err(|source| system("list", path, source))
}

/// Returns the canonical absolute path.
pub fn absolute(path: &Path) -> Result<PathBuf, FileError> {
    fs::canonicalize(path).map_err(|source| system("find", path, source))
}

/// Creates a directory and its parents, accessible only to the owner.
pub fn make_directory(path: &Path) -> Result<(), FileError> {
    owner_only::make_directory(path).map_err(|source| system("create the directory", path, source))
}

/// Restricts an existing directory to its owner.
pub fn restrict_directory(path: &Path) -> Result<(), FileError> {
    owner_only::restrict_directory(path).map_err(|source| system("restrict access to", path, source))
}

/// Builds a [`FileError::Malformed`].
#[must_use]
pub fn malformed(path: &Path, what: &'static str, reason: &str) -> FileError {
    FileError::Malformed { path: path.to_owned(), what, reason: reason.to_owned() }
}

/// Builds a [`FileError::System`].
pub fn system(action: &'static str, path: &Path, source: io::Error) -> FileError {
    FileError::System { action, path: path.to_owned(), source }
}

fn directory(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if parent != Path::new("") => parent,
        _ => Path::new("."),
    }
}

fn sync_directory(path: &Path) -> io::Result<()> {
    owner_only::sync_directory(directory(path))
}

const LOCK_POLL: Duration = Duration::from_millis(10);

/// The DOS end-of-file character, which medical billing software still writes.
pub const END_OF_FILE: char = '\u{1a}';

#[cfg(all(test, unix))]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn oversized_files_or_exposed_secrets_are_refused() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("file");
        assert!(matches!(read(&path, "thing", 4), Err(FileError::System { .. })));
        write_new(&path, b"12345", MODE_SECRET).expect("writes");
        assert!(matches!(read(&path, "thing", 4), Err(FileError::TooLarge { .. })));
        assert!(matches!(read_secret(&path, "thing", 4), Err(FileError::TooLarge { .. })));
        assert_eq!(read_secret(&path, "thing", 5).expect("fits").as_slice(), b"12345");
        fs::set_permissions(&path, Permissions::from_mode(0o640)).expect("changes the mode");
        assert!(matches!(read_secret(&path, "thing", 5), Err(FileError::Exposed { mode: 0o640, .. })));
        assert!(matches!(write_new(&path, b"", MODE_PUBLIC), Err(FileError::System { .. })), "nothing is overwritten");
    }

    #[test]
    fn an_updated_file_keeps_its_mode() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("file");
        let mode = || fs::metadata(&path).expect("is there").permissions().mode() & 0o777;
        update(&path, b"new", MODE_PERSONAL).expect("creates");
        assert_eq!(mode(), 0o600);
        for (own, usual) in [(0o600, MODE_PUBLIC), (0o660, MODE_PERSONAL)] {
            fs::set_permissions(&path, Permissions::from_mode(own)).expect("changes the mode");
            update(&path, b"again", usual).expect("replaces");
            assert_eq!(mode(), own);
        }
        replace(&path, b"secret", MODE_SECRET).expect("replaces");
        assert_eq!(mode(), 0o600);
    }

    #[test]
    fn replaced_file_is_complete_with_private_permissions() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("file");
        for content in [&b"one"[..], b"two"] {
            replace(&path, content, MODE_SECRET).expect("replaces");
            assert_eq!(read_secret(&path, "thing", 5).expect("owner only").as_slice(), content);
        }
        assert_eq!(fs::read_dir(directory.path()).expect("lists").count(), 1, "no temporary file stays");
    }
}
