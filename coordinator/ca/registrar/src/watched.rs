//! Files that their owner replaces while the registrar runs.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The parsed content of a file or directory, which is read again whenever it has changed.
pub(crate) struct Watched<T> {
    path: PathBuf,
    last: Mutex<Option<Reading<T>>>,
}

struct Reading<T> {
    stamps: Vec<Stamp>,
    at: Instant,
    content: Result<Arc<T>, String>,
}

/// An unchanged file that could not be read is tried again after this time, because its permissions may have been mended.
const RETRY_AFTER: Duration = Duration::from_secs(30);

/// A file's path, size and time of last change. Unlike the time of modification, `cp -p` cannot keep that.
type Stamp = (PathBuf, u64, (i64, i64));

impl<T> Watched<T> {
    pub(crate) const fn new(path: PathBuf) -> Self {
        Self { path, last: Mutex::new(None) }
    }

    /// Returns the current content. If a changed file cannot be read, the old content is not used.
    pub(crate) fn current(&self, read: impl FnOnce(&Path) -> Result<T, String>) -> Result<Arc<T>, String> {
        self.current_of_many(read, |_| true)
    }

    /// As [`Self::current`], for content that may lack some files, which are then tried again.
    pub(crate) fn current_of_many(
        &self,
        read: impl FnOnce(&Path) -> Result<T, String>,
        is_whole: fn(&T) -> bool,
    ) -> Result<Arc<T>, String> {
        let mut last = self.last.lock();
        let stamps = self.stamps();
        let stands = |last: &&Reading<T>| {
            last.stamps == stamps && (last.content.as_deref().is_ok_and(is_whole) || last.at.elapsed() < RETRY_AFTER)
        };
        if let Some(last) = last.as_ref().filter(stands) {
            return last.content.clone();
        }
        // Two registers do not fit the memory of one.
        *last = None;
        let content = read(&self.path).map(Arc::new);
        *last = Some(Reading { stamps, at: Instant::now(), content: content.clone() });
        content
    }

    fn stamps(&self) -> Vec<Stamp> {
        let inside = fs::read_dir(&self.path).into_iter().flatten().flatten().map(|entry| entry.path());
        let stamp = |path: PathBuf| {
            fs::metadata(&path).ok().map(|found| (path, found.len(), (found.ctime(), found.ctime_nsec())))
        };
        let mut stamps: Vec<Stamp> = inside.chain([self.path.clone()]).filter_map(stamp).collect();
        stamps.sort_unstable();
        stamps
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broken_file_is_not_parsed_again_until_it_changes() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let watched = Watched::new(file.path().to_owned());
        assert_eq!(watched.current(|_| Err("broken".to_owned())), Err("broken".to_owned()));
        assert_eq!(watched.current(|_| Ok(1)), Err("broken".to_owned()));
        fs::write(&file, "mended").expect("writes");
        assert_eq!(watched.current(|_| Ok(2)), Ok(Arc::new(2)));
    }

    #[test]
    fn rewrite_with_preserved_mtime_is_noticed() -> std::io::Result<()> {
        let file = tempfile::NamedTempFile::new()?;
        let watched = Watched::new(file.path().to_owned());
        for text in ["有効", "取消"] {
            // File times have the precision of the kernel's tick.
            std::thread::sleep(Duration::from_millis(30));
            fs::write(&file, text)?;
            file.as_file().set_modified(std::time::UNIX_EPOCH)?;
            let read = watched.current(|path| fs::read_to_string(path).map_err(|error| error.to_string()));
            assert_eq!(read, Ok(Arc::new(text.to_owned())));
        }
        Ok(())
    }

    #[test]
    fn content_that_lacks_a_file_is_read_again_later() {
        let watched = Watched::new(PathBuf::from("nowhere"));
        for (read, expected) in [(1, 1), (2, 2), (3, 2)] {
            assert_eq!(watched.current_of_many(|_| Ok(read), |files| *files > 1), Ok(Arc::new(expected)));
            watched.last.lock().as_mut().expect("a reading").at -= RETRY_AFTER;
        }
    }
}
