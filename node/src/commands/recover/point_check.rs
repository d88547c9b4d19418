//! The check of a site's points for its offer. A point that fails is left out, with the way to get it back.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use anyhow::ensure;
use warifu_core::recovery::{Extract, OfferedPoint, PointSummary, ReadyKey};
use warifu_core::recovery_reads::ready_keys;
use warifu_protocol::{NodeId, Sha256};

use super::stored_point::{StoredPoint, registry_advice};
use crate::background::backup::point_files::{Part, PointFiles, count_matching, digest_of};
use crate::base::durable;
use crate::disk::kek::KekProvider;
use crate::disk::local::BackupError;
use crate::replicated::state::StateDatabase;

/// Checks one point after the other.
pub(super) struct PointCheck<'a> {
    node: NodeId,
    scratch: &'a Path,
    load: &'a dyn Fn(&Path) -> anyhow::Result<StateDatabase>,
    say: &'a dyn Fn(String),
    /// The registries from other sites that no point has used yet.
    borrowed: Vec<(PathBuf, Sha256)>,
    matched: HashSet<Sha256>,
}

/// A point's registry.
struct Loaded {
    state: StateDatabase,
    point: PointSummary,
    /// False for another site's file that no checksum of this site confirms.
    is_own: bool,
}

impl<'a> PointCheck<'a> {
    /// `load` loads a registry's file into a store, and `registries` are other sites' files.
    pub(super) fn new(
        node: NodeId,
        scratch: &'a Path,
        registries: &[PathBuf],
        load: &'a dyn Fn(&Path) -> anyhow::Result<StateDatabase>,
        say: &'a dyn Fn(String),
    ) -> anyhow::Result<Self> {
        let borrowed =
            registries.iter().map(|path| Ok((path.clone(), digest_of(path)?))).collect::<anyhow::Result<_>>()?;
        Ok(Self { node, scratch, load, say, borrowed, matched: HashSet::new() })
    }

    /// Returns the point, its next keys, and its roster in the form of a journal.
    pub(super) fn check(
        &mut self,
        stored: &StoredPoint,
        kek: &dyn KekProvider,
    ) -> anyhow::Result<(OfferedPoint, Vec<ReadyKey>, Option<Extract>)> {
        durable::remove(self.scratch)?;
        let shares = stored.find(Part::Shares, self.scratch, self.say).map_err(advise_own_copy)?;
        let Loaded { state, point, is_own } = self.registry(stored)?;
        let view = state.view()?;
        let roster = Extract::of_point(&view)?;
        let files = PointFiles { shares, ..PointFiles::new(self.scratch, stored.store, stored.index) };
        let shares = files
            .count_shares(&view, self.node, kek, |batch| count_matching(self.node, batch, &mut self.matched))
            .map_err(advise)?;
        // The roster becomes this site's pin, which another site must not choose.
        Ok((OfferedPoint { point, shares, is_journalled: false }, ready_keys(&view)?, is_own.then_some(roster)))
    }

    pub(super) fn finish(self) -> anyhow::Result<()> {
        for (path, _) in &self.borrowed {
            (self.say)(format!(
                "{} is not used: it is not the whole .registry of a point that lacks one here; if one does, ask a further site",
                path.display()
            ));
        }
        durable::remove(self.scratch)
    }

    fn registry(&mut self, stored: &StoredPoint) -> anyhow::Result<Loaded> {
        let own = stored.find(Part::Registry, self.scratch, self.say).and_then(|path| self.open(&path, stored.index));
        own.or_else(|error| {
            self.borrow_registry(stored).ok_or_else(|| error.context(registry_advice(stored.index, "another site")))
        })
    }

    fn borrow_registry(&mut self, stored: &StoredPoint) -> Option<Loaded> {
        let recorded = stored.checksums(Part::Registry);
        let is_own = !recorded.is_empty();
        let (place, loaded) = self
            .borrowed
            .iter()
            .enumerate()
            .filter(|(_, (_, digest))| !is_own || recorded.contains(digest))
            .find_map(|(place, (path, _))| Some((place, self.open(path, stored.index).ok()?)))?;
        let (path, digest) = self.borrowed.remove(place);
        (self.say)(format!(
            "point {} takes its registry from {}; pass that to `apply` too",
            stored.index,
            path.display()
        ));
        if !is_own {
            (self.say)(format!("this site has NO CHECKSUM of it: have a further site confirm its SHA-256, {digest}"));
        }
        Some(Loaded { is_own, ..loaded })
    }

    fn open(&self, path: &Path, index: u64) -> anyhow::Result<Loaded> {
        let state = (self.load)(path)?;
        let point = PointSummary::of(&state.view()?)?;
        ensure!(point.index == index, "{} is the registry of point {}", path.display(), point.index);
        Ok(Loaded { state, point, is_own: true })
    }
}

fn advise(error: anyhow::Error) -> anyhow::Error {
    match error.downcast_ref() {
        Some(BackupError::Shredded { generation }) => anyhow::anyhow!(
            "it needs KEK generation {generation}: use the copy of this site's saved keys, or of its token, that was taken with it"
        ),
        Some(BackupError::Damaged { .. } | BackupError::Foreign { .. }) => advise_own_copy(error),
        _ => error,
    }
}

fn advise_own_copy(error: anyhow::Error) -> anyhow::Error {
    anyhow::anyhow!(
        "{error:#}. No other site has these shares: correct that, use another copy of this site's backups, or take part without them"
    )
}
