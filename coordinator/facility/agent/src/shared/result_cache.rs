//! A cache of signed documents. They stay until their session expires, so that a retry gets the same response.
//!
//! Each session has one file, in which each document follows a line of JSON metadata.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use warifu_agent_core::{Metadata, Reference, Signed};
use warifu_client::files::{self, FileError, MODE_SECRET};
use warifu_protocol::limits::DAY_MILLIS;
use warifu_protocol::{Name, SessionId, UnixMillis};

use crate::shared::disk::Disk;

/// The line before a document.
#[derive(Serialize, Deserialize)]
struct Line {
    #[serde(flatten)]
    metadata: Metadata,
    /// Length of the document.
    bytes: u64,
}

/// The signed documents of all sessions.
#[derive(Debug)]
pub(crate) struct ResultCache {
    directory: PathBuf,
    index: Mutex<Index>,
    disk: Arc<Disk>,
}

#[derive(Debug, Default)]
struct Index {
    documents: BTreeMap<Reference, Location>,
    sessions: BTreeMap<SessionId, SessionLog>,
    /// The documents that were signed today, including those of holders who have logged out.
    today: Vec<Metadata>,
}

/// The position of a document in its session's file.
#[derive(Debug)]
struct Location {
    metadata: Metadata,
    start: u64,
    bytes: u64,
}

/// The file of a session.
#[derive(Debug)]
struct SessionLog {
    path: PathBuf,
    file: Arc<File>,
    /// Offset of the next document.
    end: u64,
    holder: Name,
    not_after: UnixMillis,
}

impl ResultCache {
    /// Loads the cache. A document that a power cut has damaged was never handed out, and is dropped.
    pub(crate) fn open(directory: PathBuf, disk: Arc<Disk>, now: UnixMillis) -> Result<Self, FileError> {
        files::make_directory(&directory)?;
        let mut index = Index::default();
        for path in files::files_in(&directory, &[EXTENSION])? {
            match SessionLog::open(&path) {
                Ok(Some((session, log, locations))) => {
                    index.sessions.insert(session, log);
                    locations.into_iter().for_each(|location| index.insert(location));
                }
                // The file has no metadata, so its holder and expiry are unknown.
                Ok(None) => disk.erase(&path),
                Err(source) => return Err(files::system("read", &path, source)),
            }
        }
        let documents = index.documents.values().map(|location| &location.metadata);
        index.today = documents.filter(|metadata| is_same_day(metadata.signing_time, now)).cloned().collect();
        let cache = Self { directory, index: Mutex::new(index), disk };
        cache.remove_expired(now);
        Ok(cache)
    }

    pub(crate) fn find(&self, reference: &Reference) -> Option<Metadata> {
        self.index.lock().documents.get(reference).map(|location| location.metadata.clone())
    }

    pub(crate) fn read(&self, metadata: &Metadata) -> Result<Vec<u8>, FileError> {
        let mut index = self.index.lock();
        let Index { documents, sessions, .. } = &mut *index;
        let found = documents.get(&metadata.reference).zip(sessions.get_mut(&metadata.session));
        let read = found.ok_or_else(|| io::ErrorKind::NotFound.into()).and_then(|(location, log)| log.read(location));
        read.map_err(|source| files::system("read", &self.path(metadata.session), source))
    }

    /// Writes documents of one session durably, all or none. A session has one writer at a time.
    pub(crate) fn store(&self, documents: &[Signed]) -> Result<(), FileError> {
        let Some(Signed { metadata: first, .. }) = documents.first() else { return Ok(()) };
        let (path, mut index) = (self.path(first.session), self.index.lock());
        let log = match index.sessions.entry(first.session) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(SessionLog::create(path.clone(), first)?),
        };
        let (file, end) = (Arc::clone(&log.file), log.end);
        let written: io::Result<Vec<_>> = documents.iter().map(|signed| log.add(signed)).collect();
        // Other holders need not wait for the disk.
        let synced = written.and_then(|all| MutexGuard::unlocked(&mut index, || file.sync_data()).map(|()| all));
        // The session may have expired meanwhile.
        let Some(log) = index.sessions.get_mut(&first.session) else { return Ok(()) };
        if synced.is_err() {
            log.end = end;
            let _ = file.set_len(end);
        }
        for location in synced.map_err(|source| files::system("write", &path, source))? {
            // All entries are from the same day.
            if index.today.last().is_some_and(|one| !is_same_day(one.signing_time, location.metadata.signing_time)) {
                index.today.clear();
            }
            index.today.push(location.metadata.clone());
            index.insert(location);
        }
        Ok(())
    }

    /// Removes the holder's documents, including those of renewed sessions, except those signed in `sessions`.
    pub(crate) fn remove_except(&self, holder: &Name, sessions: &[SessionId]) {
        self.remove(|session, whose, _| whose == holder && !sessions.contains(session));
    }

    /// Removes the documents of expired sessions.
    pub(crate) fn remove_expired(&self, now: UnixMillis) {
        self.remove(|_, _, not_after| not_after < now);
    }

    fn remove(&self, is_over: impl Fn(&SessionId, &Name, UnixMillis) -> bool) {
        let mut index = self.index.lock();
        let over: BTreeMap<SessionId, SessionLog> =
            index.sessions.extract_if(.., |session, log| is_over(session, &log.holder, log.not_after)).collect();
        if !over.is_empty() {
            index.documents.retain(|_, location| !over.contains_key(&location.metadata.session));
        }
        drop(index);
        for SessionLog { path, file, .. } in over.into_values() {
            drop(file);
            self.disk.erase(&path);
        }
    }

    /// Returns the documents that were signed on the day of `now`, latest first.
    pub(crate) fn signed_today(&self, now: UnixMillis) -> Vec<Metadata> {
        self.index
            .lock()
            .today
            .iter()
            .rev()
            .filter(|metadata| is_same_day(metadata.signing_time, now))
            .cloned()
            .collect()
    }

    fn path(&self, session: SessionId) -> PathBuf {
        self.directory.join(format!("{session}.{EXTENSION}"))
    }
}

impl Index {
    /// Adds a document, unless one with the same reference was signed later.
    fn insert(&mut self, location: Location) {
        let earlier = self.documents.get(&location.metadata.reference);
        if earlier.is_none_or(|earlier| earlier.metadata.signing_time <= location.metadata.signing_time) {
            self.documents.insert(location.metadata.reference.clone(), location);
        }
    }
}

impl SessionLog {
    /// Starts the file of the session that this document was signed in.
    fn create(path: PathBuf, first: &Metadata) -> Result<Self, FileError> {
        files::replace(&path, b"", MODE_SECRET)?;
        let file = open(&path).map_err(|source| files::system("open", &path, source))?;
        Ok(Self { path, file, end: 0, holder: first.reference.holder.clone(), not_after: first.not_after })
    }

    /// Indexes a file and truncates a document that a crash left incomplete. Returns `None` if there is no document.
    fn open(path: &Path) -> io::Result<Option<(SessionId, Self, Vec<Location>)>> {
        let file = open(path)?;
        let size = file.metadata()?.len();
        let (mut reader, mut locations, mut end) = (BufReader::new(&*file), Vec::new(), 0);
        loop {
            let mut line = Vec::new();
            reader.by_ref().take(METADATA_BYTES_MAX).read_until(b'\n', &mut line)?;
            let Ok(Line { metadata, bytes }) = serde_json::from_slice(&line) else { break };
            let start = end + line.len() as u64;
            if bytes > size.saturating_sub(start) {
                break;
            }
            end = start + bytes;
            reader.seek(SeekFrom::Start(end))?;
            locations.push(Location { metadata, start, bytes });
        }
        let Some(Metadata { session, not_after, reference, .. }) =
            locations.first().map(|location| location.metadata.clone())
        else {
            return Ok(None);
        };
        if end < size {
            file.set_len(end)?;
        }
        // An earlier process may have died before it synced. A disk that fails must not keep the agent from starting.
        let _ = file.sync_data();
        Ok(Some((session, Self { path: path.to_owned(), file, end, holder: reference.holder, not_after }, locations)))
    }

    fn add(&mut self, Signed { metadata, xml, .. }: &Signed) -> io::Result<Location> {
        let line = Line { metadata: metadata.clone(), bytes: xml.len() as u64 };
        let mut content = serde_json::to_vec(&line).expect("a head serializes to JSON");
        content.push(b'\n');
        let Line { metadata, bytes } = line;
        let location = Location { metadata, start: self.end + content.len() as u64, bytes };
        content.extend_from_slice(xml.as_bytes());
        self.file.seek(SeekFrom::Start(self.end))?;
        self.file.write_all(&content)?;
        self.end = location.start + location.bytes;
        Ok(location)
    }

    fn read(&mut self, location: &Location) -> io::Result<Vec<u8>> {
        self.file.seek(SeekFrom::Start(location.start))?;
        let mut document = Vec::new();
        (&*self.file).take(location.bytes).read_to_end(&mut document)?;
        if document.len() as u64 == location.bytes { Ok(document) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
    }
}

fn open(path: &Path) -> io::Result<Arc<File>> {
    File::options().read(true).write(true).open(path).map(Arc::new)
}

pub(crate) fn is_same_day(one: UnixMillis, other: UnixMillis) -> bool {
    let day = |at: UnixMillis| at.plus(UnixMillis::JAPAN_MILLIS).0 / DAY_MILLIS;
    day(one) == day(other)
}

/// Extension of the cache files.
const EXTENSION: &str = "signed";
/// Names, numbers and two identifiers.
const METADATA_BYTES_MAX: u64 = 4 * 1024;

#[cfg(test)]
mod tests {
    use std::fs;

    use warifu_protocol::DocumentKind;

    use super::*;

    fn metadata(id: &str, session: u8, signing_time: u64) -> Metadata {
        let reference = Reference {
            holder: "dr-1".parse().expect("a name"),
            kind: DocumentKind::Prescription,
            id: id.parse().expect("an id"),
        };
        let session = SessionId::new([session; 32]);
        let (not_after, signing_time) = (UnixMillis(signing_time + 1000), UnixMillis(signing_time));
        Metadata { reference, content: "ab".to_owned(), session, not_after, signing_time }
    }

    fn must_store(cache: &ResultCache, metadata: &Metadata, xml: &str) {
        cache.store(&[Signed { metadata: metadata.clone(), seq: 1, xml: xml.into() }]).expect("keeps");
    }

    #[test]
    fn documents_are_there_after_a_restart_until_their_session_ends() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let open = |now| {
            ResultCache::open(directory.path().join("documents"), Arc::default(), UnixMillis(now)).expect("opens")
        };
        let cache = open(0);
        let (one, mut two) = (metadata("one", 1, 5), metadata("two", 2, 6));
        two.reference.holder = "dr-2".parse().expect("a name");
        must_store(&cache, &one, "<a>\n</a>");
        must_store(&cache, &two, "<b/>");
        // Windows keeps a removed file for as long as somebody has it open.
        drop(cache);
        let cache = open(10);
        assert_eq!(cache.find(&one.reference), Some(one.clone()));
        assert_eq!(cache.read(&one).expect("is there"), b"<a>\n</a>");
        assert_eq!(cache.signed_today(UnixMillis(10)).len(), 2);
        cache.remove_except(&two.reference.holder, &[]);
        assert_eq!((cache.find(&two.reference), cache.signed_today(UnixMillis(10)).len()), (None, 2));
        let files = || fs::read_dir(directory.path().join("documents")).expect("is there").count();
        assert!(cache.read(&two).is_err() && files() == 1, "nothing of it is left");
        drop(cache);
        assert!(open(1005).find(&one.reference).is_some());
        assert!(open(1006).find(&one.reference).is_none() && files() == 0);
    }

    #[test]
    fn power_cut_loses_only_half_written_document() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let open = || ResultCache::open(directory.path().to_owned(), Arc::default(), UnixMillis(0)).expect("opens");
        let documents = ["one", "two", "three"].map(|id| metadata(id, 1, 5));
        let path = open().path(documents[0].session);
        let ends = documents.clone().map(|metadata| {
            must_store(&open(), &metadata, "<a>\n</a>");
            fs::metadata(&path).expect("is there").len()
        });
        let whole = fs::read(&path).expect("is there");
        let found = |cache: &ResultCache| documents.iter().filter(|metadata| cache.read(metadata).is_ok()).count();
        for length in 0..=whole.len() {
            fs::write(&path, &whole[..length]).expect("writes");
            let (cache, expected) = (open(), ends.iter().filter(|end| **end <= length as u64).count());
            assert_eq!(found(&cache), expected, "{length} bytes");
            must_store(&cache, &documents[2], "<b/>");
            assert_eq!(open().read(&documents[2]).expect("is there"), b"<b/>", "{length} bytes");
        }
        fs::write(&path, [whole.as_slice(), &[0; 9000]].concat()).expect("writes");
        assert_eq!(found(&open()), 3, "a file may end in zeros");
    }

    #[test]
    fn daily_list_resets_at_midnight_keeping_documents() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let cache =
            ResultCache::open(directory.path().join("documents"), Arc::default(), UnixMillis(0)).expect("opens");
        // 2026-12-31T15:00Z is the new year in Japan.
        let midnight = 1_798_729_200_000;
        let [before, after] = [midnight - 1, midnight].map(|at| {
            let metadata = metadata(&at.to_string(), 1, at);
            must_store(&cache, &metadata, "<a/>");
            metadata
        });
        assert_eq!(cache.signed_today(UnixMillis(midnight)), [after]);
        assert_eq!(cache.find(&before.reference), Some(before));
    }

    #[test]
    fn a_day_ends_at_midnight_in_japan() {
        // 2026-12-31T15:00Z is the new year there.
        let midnight = 1_798_729_200_000;
        assert!(!is_same_day(UnixMillis(midnight - 1), UnixMillis(midnight)));
        assert!(is_same_day(UnixMillis(midnight), UnixMillis(midnight + DAY_MILLIS - 1)));
    }
}
