//! A daily point as one file: an uncompressed ZIP archive of its checksums, its shares and its registry.
//!
//! The registry comes last, and the file is read from its beginning. A copy that is cut short thus loses first what
//! any other site can replace.

use std::io::{self, BufReader, BufWriter, ErrorKind, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, bail, ensure};
use warifu_core::registry::{DAILY_POINTS_KEPT, DailyPoint};
use warifu_protocol::StoreId;
use zip::read::read_zipfile_from_stream;
use zip::result::ZipError;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipArchive, ZipWriter};

use super::point_files::{Part, PointFiles};
use crate::base::durable;
use crate::disk::local::BackupSummary;

/// Bytes in one system call.
const BUFFER_BYTES: usize = 256 * 1024;
/// Other programs compress, and put the parts into a folder.
const UNZIP: &str = "if another program has packed it, unpack its point-* files beside it, as `unzip -j` does";

/// The file `daily-DATE-STORE-INDEX-kekGENERATION.zip`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct DailyFile {
    pub(crate) path: PathBuf,
    pub(crate) store: StoreId,
    pub(crate) index: u64,
    /// The oldest KEK generation that its shares need; 0 if the file was renamed.
    pub(crate) generation: u64,
}

impl DailyFile {
    fn new(directory: &Path, store: StoreId, DailyPoint { index, at }: DailyPoint, generation: u64) -> Self {
        let name = format!("daily-{}-{store}-{index}-kek{generation}.zip", at.format_in_japan("%Y%m%d"));
        Self { path: directory.join(name), store, index, generation }
    }

    fn named(directory: &Path, name: &str) -> Option<Self> {
        let ["daily", _, store, index, generation] = Vec::from_iter(name.strip_suffix(".zip")?.split('-'))[..] else {
            return None;
        };
        let generation = generation.strip_prefix("kek")?.parse().ok()?;
        Some(Self { path: directory.join(name), store: store.parse().ok()?, index: index.parse().ok()?, generation })
    }

    /// Lists the files of all stores in a directory, the oldest first.
    pub(crate) fn list(directory: &Path) -> anyhow::Result<Vec<Self>> {
        let mut files =
            Vec::from_iter(durable::names(directory)?.iter().filter_map(|name| Self::named(directory, name)));
        files.sort_by_key(|file| file.index);
        Ok(files)
    }

    /// As [`Self::list`], in any order and with the files that were renamed on their way. `say` gets those that only look
    /// like one.
    pub(crate) fn search(directory: &Path, say: impl Fn(String)) -> anyhow::Result<Vec<Self>> {
        let mut files = Vec::new();
        for name in durable::names(directory)?.iter().filter(|name| !name.ends_with(".tmp")) {
            let path = directory.join(name);
            if let Some(file) = Self::named(directory, name).or_else(|| Self::renamed(&path)) {
                files.push(file);
            } else if ["daily", ".zip"].iter().any(|sign| name.to_lowercase().contains(sign)) {
                say(format!("{} is ignored, because it does not open as a daily file; {UNZIP}", path.display()));
            }
        }
        Ok(files)
    }

    fn renamed(path: &Path) -> Option<Self> {
        let mut file = path.is_file().then(|| durable::open(path))?.ok()?;
        let first = read_zipfile_from_stream(&mut file).ok()??;
        let (index, store) = PointFiles::parse_name(str::from_utf8(first.name_raw()).ok()?)?;
        Some(Self { path: path.to_owned(), store, index, generation: 0 })
    }

    /// Writes the file of the latest of these points that the directory has, unless it is there and whole.
    pub(crate) fn write_latest(
        directory: &Path,
        store: StoreId,
        points: &[DailyPoint],
        notes: &mut Vec<String>,
    ) -> anyhow::Result<Option<Self>> {
        let written = Self::list(directory)?;
        for point in points.iter().rev() {
            let parts = PointFiles::new(directory, store, point.index);
            let file = written.iter().find(|file| (file.store, file.index) == (store, point.index));
            match file.map(Self::verify) {
                Some(Ok(())) => return Ok(file.cloned()),
                found if parts.is_intact()? => {
                    let generation = BackupSummary::read(&durable::open(&parts.shares)?)?.oldest_generation();
                    let file = Self::new(directory, store, *point, generation);
                    file.write(&parts)?;
                    if found.is_some() {
                        notes.push(format!(
                            "{} was damaged, and is written again: replace its copies",
                            file.path.display()
                        ));
                    }
                    return Ok(Some(file));
                }
                Some(Err(error)) => return Err(error),
                None => {}
            }
        }
        Ok(None)
    }

    /// Deletes a store's files that are too old or need a KEK generation below `oldest`, and what a crash has left.
    pub(crate) fn prune(directory: &Path, store: StoreId, oldest: u64) -> anyhow::Result<()> {
        for name in durable::names(directory)? {
            if name.strip_suffix(".tmp").and_then(|name| Self::named(directory, name)).is_some() {
                durable::remove(&directory.join(name))?;
            }
        }
        outdated(&Self::list(directory)?, store, oldest).try_for_each(|file| durable::remove(&file.path))
    }

    fn write(&self, parts: &PointFiles) -> anyhow::Result<()> {
        let options = SimpleFileOptions::default()
            .compression_method(CompressionMethod::Stored)
            .large_file(true)
            .unix_permissions(0o600);
        durable::write_with(&self.path, |file| {
            let mut archive = ZipWriter::new(BufWriter::with_capacity(BUFFER_BYTES, file));
            for path in Part::ALL.map(|part| parts.path(part)) {
                archive.start_file(path.file_name().unwrap_or_default().display(), options)?;
                io::copy(&mut BufReader::with_capacity(BUFFER_BYTES, durable::open(&path)?), &mut archive)?;
            }
            Ok(archive.finish()?.flush()?)
        })?;
        self.verify()
    }

    /// Reads every part, which compares its CRC.
    fn verify(&self) -> anyhow::Result<()> {
        let read = || {
            let mut archive = ZipArchive::new(BufReader::with_capacity(BUFFER_BYTES, durable::open(&self.path)?))?;
            for part in Part::ALL {
                io::copy(&mut archive.by_name(&self.name_of(part))?, &mut io::sink())?;
            }
            anyhow::Ok(())
        };
        read().with_context(|| {
            format!("{} is damaged, and only a copy of this site's can replace it", self.path.display())
        })
    }

    pub(crate) fn extract(&self, part: Part, out: &mut impl Write) -> anyhow::Result<()> {
        let mut file = BufReader::with_capacity(BUFFER_BYTES, durable::open(&self.path)?);
        let name = self.name_of(part);
        let explain = |error: ZipError| match error {
            ZipError::Io(error) => anyhow!("it is cut or unreadable ({error})"),
            error => anyhow!("it is not as this site wrote it ({error}); {UNZIP}"),
        };
        let mut copy = || {
            while let Some(mut entry) = read_zipfile_from_stream(&mut file).map_err(explain)? {
                if entry.name_raw().rsplit(|byte| *byte == b'/').next() == Some(name.as_bytes()) {
                    ensure!(entry.compression() == CompressionMethod::Stored, "it is compressed; {UNZIP}");
                    // The CRC finds a cut too.
                    io::copy(&mut entry, &mut *out).map_err(|error| match error.kind() {
                        ErrorKind::InvalidData | ErrorKind::UnexpectedEof => anyhow!("it is cut or damaged ({error})"),
                        _ => error.into(),
                    })?;
                    return Ok(());
                }
            }
            bail!("it is the file of another point or site")
        };
        copy().with_context(|| format!("cannot unpack the .{} of {}", part.extension(), self.path.display()))
    }

    fn name_of(&self, part: Part) -> String {
        PointFiles::new(Path::new(""), self.store, self.index).path(part).display().to_string()
    }
}

/// Returns the files that a store no longer keeps. `files` has the oldest first.
fn outdated(files: &[DailyFile], store: StoreId, oldest: u64) -> impl Iterator<Item = &DailyFile> {
    let own = files.iter().rev().filter(move |file| file.store == store).enumerate();
    own.filter(move |(newer, file)| *newer >= DAILY_POINTS_KEPT || file.generation < oldest).map(|(_, file)| file)
}

#[cfg(test)]
pub(crate) mod tests {
    use std::fs;
    use std::sync::Arc;

    use warifu_protocol::{ClusterId, UnixMillis};
    use warifu_testkit::ensure_contains;

    use super::*;
    use crate::disk::kek::FileKek;
    use crate::disk::local::LocalStore;

    const STORE: StoreId = StoreId::new([1; StoreId::LEN]);
    const POINT: DailyPoint = DailyPoint { index: 9, at: UnixMillis(0) };

    /// Stores a point in both forms.
    pub(crate) fn stored(directory: &Path) -> anyhow::Result<(PointFiles, DailyFile)> {
        let data = tempfile::tempdir()?;
        let kek = Arc::new(FileKek::init(data.path())?);
        let path = data.path().join("local.redb");
        let local = LocalStore::open(&path, Default::default(), kek, warifu_testkit::node(1), ClusterId::new([1; 32]))?;
        let [prepared, parts] = [data.path(), directory].map(|place| PointFiles::new(place, STORE, POINT.index));
        local.write_backup(fs::File::create(&prepared.shares)?, &prepared.shares)?;
        fs::write(&prepared.registry, [7; 1000])?;
        prepared.copy_to(&parts, prepared.digests()?)?;
        Ok((parts, DailyFile::write_latest(directory, STORE, &[POINT], &mut Vec::new())?.context("no daily file")?))
    }

    #[test]
    fn a_store_keeps_its_last_seven_daily_files_while_their_kek_lives() {
        let file = |store, index| DailyFile::new(Path::new(""), store, DailyPoint { index, ..POINT }, index);
        let files = Vec::from_iter(
            (1..=9).flat_map(|index| [file(STORE, index), file(StoreId::new([2; StoreId::LEN]), index)]),
        );
        let deleted = |oldest| Vec::from_iter(outdated(&files, STORE, oldest).map(|file| file.index));
        assert_eq!(deleted(1), [2, 1]);
        assert_eq!(deleted(5), [4, 3, 2, 1]);
    }

    #[test]
    fn a_damaged_daily_file_is_written_again_or_named() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let (parts, file) = stored(directory.path())?;
        assert_eq!(DailyFile::list(directory.path())?, std::slice::from_ref(&file));
        let whole = fs::read(&file.path)?;
        let mut damaged = whole.clone();
        damaged[whole.len() - 800] ^= 1;
        fs::write(&file.path, &damaged)?;
        let mut notes = Vec::new();
        DailyFile::write_latest(directory.path(), STORE, &[POINT], &mut notes)?;
        ensure_contains!(notes.concat(), "replace its copies");
        assert_eq!(fs::read(&file.path)?, whole);

        fs::write(&file.path, &damaged)?;
        fs::write(&parts.registry, "cut")?;
        let error =
            DailyFile::write_latest(directory.path(), STORE, &[POINT], &mut notes).expect_err("no copy is whole");
        assert!(error.to_string().contains("kek1.zip is damaged"), "{error}");

        fs::write(file.path.with_added_extension("tmp"), "")?;
        parts.remove()?;
        DailyFile::prune(directory.path(), STORE, 2)?;
        assert!(durable::names(directory.path())?.is_empty());
        Ok(())
    }

    #[test]
    fn daily_file_is_found_after_renaming() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let (_, file) = stored(directory.path())?;
        let path = directory.path().join("月曜日 (1).bak");
        fs::rename(&file.path, &path)?;
        fs::write(directory.path().join("daily.tar.gz"), "")?;
        let said = std::cell::RefCell::new(String::new());
        let found = DailyFile::search(directory.path(), |line| said.borrow_mut().push_str(&line))?;
        let renamed = DailyFile { path, generation: 0, ..file };
        assert_eq!(found, std::slice::from_ref(&renamed));
        ensure_contains!(said.take(), "daily.tar.gz is ignored");

        let refusal =
            |file: &DailyFile| format!("{:#}", file.extract(Part::Checksums, &mut io::sink()).expect_err("a refusal"));
        ensure_contains!(refusal(&DailyFile { index: 10, ..renamed.clone() }), "another point or site");
        let mut bytes = fs::read(&renamed.path)?;
        // This makes Deflate the method of the first part.
        bytes[8] = 8;
        fs::write(&renamed.path, bytes)?;
        ensure_contains!(refusal(&renamed), "unzip -j");
        Ok(())
    }

    #[test]
    fn no_cut_or_changed_byte_of_a_daily_file_yields_other_shares() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let (parts, file) = stored(directory.path())?;
        let whole = fs::read(&file.path)?;
        let shares = fs::read(&parts.shares)?;
        for place in 0..whole.len() / 2 {
            let mut changed = whole.clone();
            changed[place] ^= 0x81;
            for bytes in [&whole[..place], &changed[..]] {
                fs::remove_file(&file.path)?;
                fs::write(&file.path, bytes)?;
                let mut out = Vec::new();
                assert!(file.extract(Part::Shares, &mut out).is_err() || out == shares, "at byte {place}");
            }
        }
        Ok(())
    }
}
