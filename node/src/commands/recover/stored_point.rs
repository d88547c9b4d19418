//! A point as a recovery finds it in the backups: as separate files, as a daily file, or as both.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{Cursor, Read as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use warifu_protocol::{Sha256, StoreId};

use crate::background::backup::daily_file::DailyFile;
use crate::background::backup::point_files::{Part, PointFiles, digest_of};
use crate::base::durable;

/// A list of checksums has two lines, so the rest of a longer one is ignored.
const CHECKSUMS_BYTES_MAX: usize = 1024;

pub(super) struct StoredPoint {
    pub(super) store: StoreId,
    pub(super) index: u64,
    separate: PointFiles,
    daily: Vec<DailyFile>,
}

impl StoredPoint {
    /// Lists each point of a directory once, the oldest first. `say` gets the files that are ignored.
    pub(super) fn list(directory: &Path, say: impl Fn(String)) -> anyhow::Result<Vec<Self>> {
        let daily = DailyFile::search(directory, say)?;
        let mut points = BTreeSet::from_iter(daily.iter().map(|file| (file.index, file.store)));
        points.extend(PointFiles::list(directory)?.iter().map(|files| (files.index, files.store)));
        let point = |(index, store)| Self {
            store,
            index,
            separate: PointFiles::new(directory, store, index),
            daily: daily.iter().filter(|file| (file.index, file.store) == (index, store)).cloned().collect(),
        };
        Ok(points.into_iter().map(point).collect())
    }

    /// Names its files.
    pub(super) fn describe(&self) -> String {
        let has_separate = Part::ALL.iter().any(|part| self.separate.path(*part).exists());
        let separate = has_separate.then(|| self.separate.shares.with_extension("*"));
        let paths = separate.iter().chain(self.daily.iter().map(|file| &file.path));
        Vec::from_iter(paths.map(|path| path.display().to_string())).join(" and ")
    }

    /// Returns the checksums that this site has recorded for a part: one, unless a list is lost or damaged.
    pub(super) fn checksums(&self, part: Part) -> Vec<Sha256> {
        let mut lists = Vec::new();
        if let Ok(file) = File::open(self.separate.path(Part::Checksums)) {
            // An unreadable list counts as lost.
            let _ = file.take(CHECKSUMS_BYTES_MAX as u64).read_to_end(&mut lists);
        }
        for file in &self.daily {
            let mut list = Cursor::new([b'\n'; CHECKSUMS_BYTES_MAX]);
            if file.extract(Part::Checksums, &mut list).is_ok() {
                lists.push(b'\n');
                lists.extend(list.into_inner());
            }
        }
        let name = format!("-{}-{}.{}", self.store, self.index, part.extension());
        let lists = String::from_utf8_lossy(&lists);
        lists
            .lines()
            .filter(|line| line.ends_with(&name))
            .filter_map(|line| line.split(' ').next()?.parse().ok())
            .collect()
    }

    /// Returns a whole copy of a part, which it may unpack into `scratch`. `say` gets each damaged copy before it.
    pub(super) fn find(&self, part: Part, scratch: &Path, say: impl Fn(String)) -> anyhow::Result<PathBuf> {
        let separate = self.separate.path(part);
        let own = (separate.exists() || self.daily.is_empty()).then(|| self.compare(part).map(|()| separate));
        let unpacked = self.daily.iter().map(|file| {
            let path = PointFiles::new(scratch, self.store, self.index).path(part);
            durable::create_directory(scratch)?;
            let mut out = File::create(&path).with_context(|| format!("cannot write {}", path.display()))?;
            file.extract(part, &mut out).map(|()| path)
        });
        let mut reasons = Vec::new();
        for copy in own.into_iter().chain(unpacked) {
            match copy {
                Ok(path) => {
                    reasons.iter().for_each(|reason| say(format!("{reason}; the daily file replaces it")));
                    return Ok(path);
                }
                Err(error) => reasons.push(format!("{error:#}")),
            }
        }
        bail!(reasons.join("; "))
    }

    fn compare(&self, part: Part) -> anyhow::Result<()> {
        let path = self.separate.path(part);
        let digest = digest_of(&path)?;
        let recorded = self.checksums(part);
        ensure!(
            recorded.is_empty() || recorded.contains(&digest),
            "{} is cut, damaged or replaced (if the fault is in the .sha256 beside it, move that away)",
            path.display()
        );
        Ok(())
    }
}

/// Tells an operator where to get a point's registry. `sites` names those that have it.
pub(super) fn registry_advice(index: u64, sites: &str) -> String {
    format!(
        "this site needs the registry of point {index}, which has no secret: get point-*-{index}.registry from {sites}, \
         which may have to unzip its daily file, and pass it with --registry"
    )
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::fs;

    use super::*;
    use crate::background::backup::daily_file::tests::stored;

    #[test]
    fn each_part_of_a_point_comes_from_whichever_copy_is_whole() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let scratch = directory.path().join("scratch");
        let (parts, daily) = stored(directory.path())?;
        let [registry, shares] = parts.digests()?;
        let points = StoredPoint::list(directory.path(), drop)?;
        let [point] = &points[..] else { bail!("{} points are listed", points.len()) };
        let said = RefCell::new(String::new());
        let find = |part| digest_of(&point.find(part, &scratch, |line| said.borrow_mut().push_str(&line))?);

        fs::write(&parts.registry, "another point's")?;
        assert_eq!(find(Part::Registry)?, registry);
        assert!(said.borrow().contains("-9.registry is cut"), "{said:?}");

        parts.remove()?;
        File::options().write(true).open(&daily.path)?.set_len(daily.path.metadata()?.len() - 800)?;
        assert_eq!(find(Part::Shares)?, shares);
        assert_eq!(point.checksums(Part::Registry), [registry]);
        let error = find(Part::Registry).expect_err("it is cut");
        assert!(error.to_string().contains("kek1.zip"), "{error}");
        Ok(())
    }
}
