//! Files that their owner replaces while the registrar runs.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::Mutex;

/// The parsed content of a file or directory, which is read again whenever it has changed.
pub(crate) struct Watched<T> {
    path: PathBuf,
    last: Mutex<Option<(Vec<Stamp>, Arc<T>)>>,
}

/// A file's path, time of change and size.
type Stamp = (PathBuf, Option<SystemTime>, u64);

impl<T> Watched<T> {
    pub(crate) const fn new(path: PathBuf) -> Self {
        Self { path, last: Mutex::new(None) }
    }

    /// Returns the current content. If a changed file cannot be read, the old content is not used.
    pub(crate) fn current(&self, read: impl FnOnce(&Path) -> Result<T, String>) -> Result<Arc<T>, String> {
        let mut last = self.last.lock();
        let stamps = self.stamps();
        if let Some((_, content)) = last.as_ref().filter(|(seen, _)| *seen == stamps) {
            return Ok(Arc::clone(content));
        }
        let content = Arc::new(read(&self.path)?);
        *last = Some((stamps, Arc::clone(&content)));
        Ok(content)
    }

    fn stamps(&self) -> Vec<Stamp> {
        let inside = fs::read_dir(&self.path).into_iter().flatten().flatten().map(|entry| entry.path());
        let stamp = |path: PathBuf| fs::metadata(&path).ok().map(|found| (path, found.modified().ok(), found.len()));
        let mut stamps: Vec<Stamp> = inside.chain([self.path.clone()]).filter_map(stamp).collect();
        stamps.sort_unstable();
        stamps
    }
}
