//! The files in a folder's `req`, and when each is due.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};
use std::{fs, io};

use warifu_client::verify::Waivers;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{Sha256, UnixMillis};

use crate::shared::activity::{ListedFile, Wait};

/// The metadata that reveals that a file has changed or was replaced.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct FileStamp {
    bytes: u64,
    modified: SystemTime,
    /// Inode and time of its last change, which a copy cannot preserve. Zero on Windows.
    inode: (u64, i64, i64),
}

impl FileStamp {
    /// `None` unless there is a plain file.
    pub(super) fn at(path: &Path) -> Option<Self> {
        // Not from the directory's entry: Windows leaves that stale while the file is open.
        let about = fs::symlink_metadata(path).ok().filter(fs::Metadata::is_file)?;
        let modified = about.modified().ok()?;
        #[cfg(unix)]
        let inode = {
            use std::os::unix::fs::MetadataExt as _;
            (about.ino(), about.ctime(), about.ctime_nsec())
        };
        #[cfg(not(unix))]
        let inode = (0, 0, 0);
        Some(Self { bytes: about.len(), modified, inode })
    }

    /// Returns true if the file has its marker. One that is older than the file was meant for an earlier one.
    pub(super) fn is_marked(&self, path: &Path, marker: &str) -> bool {
        let marked = fs::metadata(path.with_extension(marker)).and_then(|marker| marker.modified());
        marked.is_ok_and(|marked| marked >= self.modified)
    }

    /// Describes this version of the request at `path`.
    pub(super) fn listed(&self, path: &Path) -> ListedFile {
        let millis = self.modified.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_millis();
        ListedFile {
            path: path.to_owned(),
            bytes: self.bytes,
            modified: UnixMillis(millis.try_into().unwrap_or_default()),
            version: Sha256::new(sha256(format!("{:?}", (path, self)).as_bytes())),
        }
    }
}

/// The documents in a directory.
pub(super) fn list(directory: &Path) -> io::Result<BTreeMap<PathBuf, FileStamp>> {
    let paths = fs::read_dir(directory)?.flatten().map(|entry| entry.path()).filter(|path| is_document(path));
    Ok(paths.filter_map(|path| FileStamp::at(&path).map(|stamp| (path, stamp))).take(FILES_MAX).collect())
}

/// Excludes temporary files, and the hidden files that editors and other systems create.
fn is_document(path: &Path) -> bool {
    let is_hidden = path.file_name().is_none_or(|name| name.to_string_lossy().starts_with(['.', '~']));
    !is_hidden && extension(path).is_some_and(|extension| ["csv", "xml"].contains(&extension.as_str()))
}

pub(super) fn extension(path: &Path) -> Option<String> {
    Some(path.extension()?.to_str()?.to_ascii_lowercase())
}

/// The files in a folder as they were seen so far.
#[derive(Default)]
pub(super) struct Requests(BTreeMap<PathBuf, Seen>);

struct Seen {
    stamp: FileStamp,
    /// Time of its last change or signing attempt.
    since: Instant,
    stage: Stage,
    listed: ListedFile,
    /// True once its software, or a person, has said that this version is complete.
    is_complete: bool,
    /// The checks that a person has waived for this version.
    waive: Waivers,
}

impl Seen {
    fn new(path: &Path, stamp: FileStamp, since: Instant) -> Self {
        Self {
            listed: stamp.listed(path),
            stamp,
            since,
            stage: Stage::New,
            is_complete: false,
            waive: Waivers::default(),
        }
    }
}

/// The progress of a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Stage {
    New,
    Waiting(Wait),
    /// Its result cannot be written, for this reason.
    Failed(String),
    /// Its result is written. If the file is still there, it could not be removed.
    Answered,
}

impl Requests {
    /// Takes a new listing, and returns the files that are new or have changed.
    pub(super) fn update(&mut self, mut found: BTreeMap<PathBuf, FileStamp>, now: Instant) -> Vec<PathBuf> {
        self.0.retain(|path, seen| found.get(path) == Some(&seen.stamp));
        found.retain(|path, _| !self.0.contains_key(path));
        let new = found.keys().cloned().collect();
        self.0.extend(found.into_iter().map(|(path, stamp)| (path.clone(), Seen::new(&path, stamp, now))));
        new
    }

    /// Asks about each file that is not known to be complete.
    pub(super) fn find_complete(&mut self, mut is_complete: impl FnMut(&ListedFile, &FileStamp) -> bool) {
        for seen in self.0.values_mut() {
            seen.is_complete = seen.is_complete || is_complete(&seen.listed, &seen.stamp);
        }
    }

    /// Adds a refused file that a person has released.
    pub(super) fn resubmit(&mut self, path: &Path, stamp: FileStamp, waive: Waivers, now: Instant) {
        self.0.insert(path.to_owned(), Seen { is_complete: true, waive, ..Seen::new(path, stamp, now) });
    }

    /// Returns the next file to sign, with its waivers. A file that is still changing must not be signed.
    pub(super) fn next_due(&self, now: Instant, is_logged_in: bool) -> Option<(PathBuf, FileStamp, Waivers)> {
        let is_due = |seen: &Seen| {
            let can_go_on =
                seen.stage != Stage::Answered && (is_logged_in || seen.stage != Stage::Waiting(Wait::Login));
            can_go_on && seen.is_complete && now.duration_since(seen.since) >= QUIET
        };
        let due = self.0.iter().filter(|(_, seen)| is_due(seen));
        let (path, seen) = due.min_by_key(|(_, seen)| (seen.since, seen.stamp.modified))?;
        Some((path.clone(), seen.stamp.clone(), seen.waive))
    }

    pub(super) fn set(&mut self, path: &Path, stage: Stage, now: Instant) {
        if let Some(seen) = self.0.get_mut(path) {
            (seen.stage, seen.since) = (stage, now);
        }
    }

    pub(super) fn waiting(&self, now: Instant) -> impl Iterator<Item = (ListedFile, Wait)> {
        self.0.values().filter_map(move |seen| {
            let wait = match seen.stage {
                Stage::New if seen.is_complete || now.duration_since(seen.since) < QUIET => return None,
                Stage::Answered => return None,
                _ if !seen.is_complete => Wait::Completion,
                Stage::Waiting(wait) => wait,
                Stage::New | Stage::Failed(_) => Wait::Retry,
            };
            Some((seen.listed.clone(), wait))
        })
    }

    /// Returns the reason why a result cannot be written, if there is one.
    pub(super) fn failure(&self) -> Option<String> {
        self.0
            .values()
            .find_map(|seen| if let Stage::Failed(reason) = &seen.stage { Some(reason.clone()) } else { None })
    }
}

/// Time for which a file must be unchanged, and the pause before another try. A network share may show a write late.
const QUIET: Duration = Duration::from_secs(2);
/// Files in one listing; the others wait for the next. Files that wait for a release must not hide those that are due.
const FILES_MAX: usize = 10_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slowly_written_file_is_signed_once_when_complete() {
        let (path, start) = (PathBuf::from("visit.csv"), Instant::now());
        let at = |millis| start + Duration::from_millis(millis);
        let mut requests = Requests::default();
        let is_due = |requests: &mut Requests, bytes, millis| {
            let stamp = FileStamp { bytes, modified: SystemTime::UNIX_EPOCH, inode: (0, 0, 0) };
            requests.update(BTreeMap::from([(path.clone(), stamp)]), at(millis));
            requests.find_complete(|_, _| true);
            requests.next_due(at(millis), true).is_some()
        };
        // A record each 1.5 s.
        for (bytes, millis) in [(4, 0), (4, 1499), (60, 1500), (60, 2999), (326, 3000), (326, 4999)] {
            assert!(!is_due(&mut requests, bytes, millis), "{bytes} bytes at {millis} ms");
        }
        assert!(is_due(&mut requests, 326, 5000));
        requests.set(&path, Stage::Waiting(Wait::Login), at(5000));
        assert!(!is_due(&mut requests, 326, 6999) && is_due(&mut requests, 326, 7000), "tried again after a pause");
        assert!(requests.next_due(at(7000), false).is_none(), "but not before the login");
        requests.set(&path, Stage::Answered, at(7000));
        assert!(!is_due(&mut requests, 326, 9000), "it cannot be taken away, and its answer is there");
        assert!(!is_due(&mut requests, 327, 9001) && is_due(&mut requests, 327, 11_001), "another content");
    }

    #[test]
    fn where_a_marker_is_demanded_a_file_waits_for_its_own() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let put = |name: &str, seconds| {
            let file = fs::File::create(directory.path().join(name)).expect("creates");
            file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds)).expect("sets the time");
        };
        let is_due = || {
            let (mut requests, now) = (Requests::default(), Instant::now());
            requests.update(list(directory.path()).expect("lists"), now);
            requests.find_complete(|file, stamp| stamp.is_marked(&file.path, "done"));
            let is_due = requests.next_due(now + QUIET, true).is_some();
            assert_eq!(requests.waiting(now + QUIET).any(|(_, wait)| wait == Wait::Completion), !is_due);
            is_due
        };
        put("a.1.csv", 1_000_000_000);
        assert!(!is_due());
        put("a.1.done", 999_999_990);
        assert!(!is_due(), "the marker of an earlier file");
        put("a.1.done", 1_000_000_000);
        assert!(is_due());
    }

    #[test]
    fn only_documents_are_signed() {
        for name in ["visit.csv", "受付 001.CSV", "a.b.xml"] {
            assert!(is_document(Path::new(name)), "{name}");
        }
        for name in ["visit.tmp", "visit", "._visit.csv", "~$visit.csv", ".csv"] {
            assert!(!is_document(Path::new(name)), "{name}");
        }
    }
}
