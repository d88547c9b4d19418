//! Files that another program holds for a moment, as virus scanners and indexers do with new ones.

use std::io;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use tempfile::NamedTempFile;

/// A file that is held for longer is an error.
const WAIT: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(20);
/// ERROR_ACCESS_DENIED, ERROR_SHARING_VIOLATION and ERROR_LOCK_VIOLATION.
const WINDOWS_CODES: [i32; 3] = [5, 32, 33];

/// Repeats an operation on a file while another program holds that.
pub fn retry_while_held<T>(mut operation: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let end = Instant::now() + WAIT;
    loop {
        match operation() {
            Err(error) if is_held(&error, cfg!(windows)) && Instant::now() < end => thread::sleep(POLL),
            outcome => return outcome,
        }
    }
}

/// Renames a temporary file into place.
pub fn persist(file: NamedTempFile, path: &Path) -> io::Result<()> {
    let mut waiting = Some(file);
    retry_while_held(|| match waiting.take().expect("a failure hands the file back").persist(path) {
        Ok(_) => Ok(()),
        Err(failure) => {
            waiting = Some(failure.file);
            Err(failure.error)
        }
    })
}

/// Linux reports a sharing violation on a Windows share as EBUSY.
fn is_held(error: &io::Error, is_windows: bool) -> bool {
    error.kind() == io::ErrorKind::ResourceBusy
        || (is_windows && error.raw_os_error().is_some_and(|code| WINDOWS_CODES.contains(&code)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_held_file_is_tried_again() {
        assert_eq!(
            [5, 32, 33, 2].map(|code| is_held(&io::Error::from_raw_os_error(code), true)),
            [true, true, true, false]
        );
        let mut errors = vec![io::ErrorKind::NotFound, io::ErrorKind::ResourceBusy, io::ErrorKind::ResourceBusy];
        let outcome = retry_while_held(|| errors.pop().map_or(Ok(()), |kind| Err(kind.into())));
        assert_eq!(outcome.map_err(|error| error.kind()), Err(io::ErrorKind::NotFound));
    }

    #[cfg(windows)]
    #[test]
    fn a_new_file_that_a_scanner_holds_is_renamed_when_it_is_free() {
        use std::os::windows::fs::OpenOptionsExt as _;

        const SHARE_ALL_BUT_DELETE: u32 = 3;
        let directory = tempfile::tempdir().expect("a temporary directory");
        let (file, path) = (NamedTempFile::new_in(&directory).expect("a file"), directory.path().join("signed.xml"));
        let scanner = std::fs::File::options().read(true).share_mode(SHARE_ALL_BUT_DELETE).open(&file).expect("opens");
        assert_eq!(std::fs::rename(&file, &path).map_err(|error| error.raw_os_error()), Err(Some(32)));
        thread::spawn(move || {
            thread::sleep(5 * POLL);
            drop(scanner);
        });
        persist(file, &path).expect("renames");
    }
}
