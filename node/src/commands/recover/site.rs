//! A site without its node: its offer, and its consent to a plan. Both read only the backups, the saved keys and the
//! journal.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use warifu_archive::atomic_file::sync_parent;
use warifu_core::identity::NodeIdentity;
use warifu_core::recovery::{
    Extract, Journals, OfferedPoint, PlanFile, RecoveryOffer, RecoveryPlan, journal_start, store_of,
};
use warifu_protocol::{Consent, Genesis, NodeEntry, NodeSigned, Order, OrderCommand, RosterChain, StoreId, UnixMillis};

use super::point_check::PointCheck;
use super::stored_point::StoredPoint;
use super::survivor;
use crate::background::backup::saved_keys::SavedKeys;
use crate::base::{clock, durable};
use crate::daemon::start_files;
use crate::disk::config::{KekSource, NodeConfig};
use crate::disk::kek::{KekError, KekProvider};
use crate::disk::kek_manager::connect;
use crate::disk::keys::{KeysError, NodeKeys, load_identity_key};
use crate::disk::store::DatabaseOptions;
use crate::disk::store::StoreLock;
use crate::replicated::state::StateDatabase;
use crate::services::fence::Fence;
use crate::services::journal;

pub(super) struct Site {
    pub(super) config: NodeConfig,
    pub(super) genesis: Arc<Genesis>,
    pub(super) backups: PathBuf,
    pub(super) keys: PathBuf,
    pub(super) journal: PathBuf,
}

impl Site {
    pub(super) fn open(config: NodeConfig, backups: PathBuf, keys: PathBuf) -> anyhow::Result<Self> {
        let genesis = Arc::new(start_files::read_genesis(&config.node.genesis)?);
        let journal =
            config.node.journal.clone().context("set `journal` in [node] to the directory of this site's journal")?;
        Ok(Self { config, genesis, backups, keys, journal })
    }

    /// Keeps the node and other recovery commands away from the data directory, until the result is dropped. A store
    /// that has survived is archived first.
    pub(super) fn lock(&self, say: impl Fn(String)) -> anyhow::Result<(File, Option<StoreLock>)> {
        start_files::refuse_root_for(&self.keys)?;
        durable::create_directory(&self.config.node.data)?;
        let in_use =
            |path: &Path| format!("{} is in use: stop the node, and run one command at a time", path.display());
        let directory = durable::open(&self.config.node.data)?;
        directory.try_lock().ok().with_context(|| in_use(&self.config.node.data))?;
        let store = self.config.local_store();
        if !store.exists() {
            return Ok((directory, None));
        }
        let lock_store = || StoreLock::take(&store).with_context(|| in_use(&store));
        // The lock would keep this process from opening the store too.
        drop(lock_store()?);
        survivor::save_evidence(&self.config, &self.genesis, say);
        Ok((directory, Some(lock_store()?)))
    }

    /// Checks every point, and signs the offer. `say` gets the progress, and the reason for each point that is left out.
    pub(super) fn offer(
        &self,
        is_drill: bool,
        address: Option<&str>,
        registries: &[PathBuf],
        say: impl Fn(String),
    ) -> anyhow::Result<NodeSigned<RecoveryOffer>> {
        let (node, cluster) = (self.config.node.id, self.genesis.cluster());
        let temporary = is_drill.then(tempfile::tempdir).transpose().context("cannot create a temporary directory")?;
        let scratch =
            temporary.as_ref().map_or(&*self.config.node.data, |directory| directory.path()).join("recovery-scratch");
        let (mut points, of_point) = self.check_points(&scratch, registries, &say)?;
        // The earlier recoveries decide where the offered journal begins, so a first reading keeps only the roster.
        let changes = self.journals(UnixMillis(u64::MAX))?.into_extract().roster;
        let since = points.first().map(|oldest| journal_start(&oldest.point, &changes, clock::now()));
        let journals = self.journals(since.unwrap_or_default())?;
        let is_current = points.iter().all(|one| journals.reaches(one.point.index));
        points.iter_mut().for_each(|one| one.is_journalled = is_current && journals.covers(one.point.index));
        let mut journal = journals.into_extract();
        journal.complete(of_point);
        // A lost store journals nothing until its replacement has caught up. A recovery leaves no such gap.
        let was_lost = |order: &Order| matches!(&order.body.command, OrderCommand::ReplaceStore { node: new, store } if new.id == node && *store != store_of(&new.identity));
        points.iter_mut().for_each(|one| {
            one.is_journalled &= !journal.roster.iter().skip(one.point.revision as usize).any(was_lost)
        });
        let roster = RosterChain::verify(&self.genesis, journal.roster.clone(), &journal.consents)
            .context("the journal's roster")?;
        let entry = roster.cluster().node(node).with_context(|| format!("the journal's roster has no node {node}"))?;
        let (identity, address) = (self.saved_identity(entry)?, address.unwrap_or(&entry.address));
        let successor = (!is_drill).then(|| self.new_keys(entry)).transpose()?.map(|keys| keys.entry(node, address));
        Ok(identity.sign(RecoveryOffer { cluster, made_at: clock::now(), successor, points, journal }))
    }

    /// Checks the plan, has `confirm` ask the administrator, retires the old store, and only then signs.
    pub(super) fn consent(
        &self,
        plan: &RecoveryPlan,
        file: &PlanFile,
        confirm: impl FnOnce() -> anyhow::Result<()>,
    ) -> anyhow::Result<Vec<NodeSigned<Consent>>> {
        let (node, entry) = (self.config.node.id, self.old_entry(plan)?);
        plan.approved(file)?;
        plan.check_date(clock::now())?;
        let (old, new) = (self.saved_identity(entry)?, self.offered_keys(plan)?.identity(node, self.genesis.cluster()));
        let journal = self.journals(plan.offer(node)?.journal.since)?.into_extract();
        plan.check_journal(node, &journal)?;
        self.fence(entry).admits(plan)?;
        confirm()?;
        self.fence(entry).raise(plan)?;
        Ok(plan.consent(file, &old, &new))
    }

    pub(super) fn old_entry<'a>(&self, plan: &'a RecoveryPlan) -> anyhow::Result<&'a NodeEntry> {
        plan.offer(self.config.node.id)?;
        Ok(plan.chain.cluster().node(self.config.node.id).expect("a plan names only sites of its roster"))
    }

    pub(super) fn fence(&self, old: &NodeEntry) -> Fence {
        Fence::new(&self.config, Some(&self.keys), &old.identity)
    }

    /// Returns the directory in which the successor of a store is put together.
    pub(super) fn staging(&self, old: &NodeEntry) -> PathBuf {
        self.config.node.data.join(format!("recovery-{}", store_of(&old.identity)))
    }

    /// Loads the new keys that the plan names for this site.
    pub(super) fn offered_keys(&self, plan: &RecoveryPlan) -> anyhow::Result<NodeKeys> {
        let (node, directory) = (self.config.node.id, self.staging(self.old_entry(plan)?).join("keys"));
        let named = plan.offer(node)?.successor.as_ref();
        let keys = NodeKeys::load(&directory)
            .ok()
            .filter(|keys| named.is_some_and(|named| *named == keys.entry(node, &named.address)));
        keys.with_context(|| format!("{} does not have the new keys that the plan names for this site: use the machine that made the offer, or make a new one", directory.display()))
    }

    pub(super) fn kek_of(&self, store: StoreId) -> anyhow::Result<KekSource> {
        let saved = SavedKeys::new(&self.keys, self.config.node.id, store);
        ensure!(
            saved.0.exists(),
            "{} is missing: are --from and --keys-from both this site's, and copies of the same day?",
            saved.0.display()
        );
        saved.kek(&self.config)
    }

    pub(super) fn open_kek(&self, store: StoreId) -> anyhow::Result<Arc<dyn KekProvider>> {
        match connect(&self.kek_of(store)?, self.genesis.cluster(), self.config.node.id) {
            Err(KekError::Exposed { path, .. }) => Err(exposed(&path, &self.keys)),
            opened => opened.context("the saved keys do not open: use another copy of this site's"),
        }
    }

    /// Loads a point's registry into a new store in a new directory.
    pub(super) fn load_registry(&self, registry: &Path, directory: &Path) -> anyhow::Result<StateDatabase> {
        durable::remove(directory)?;
        durable::create_directory(directory)?;
        let options = DatabaseOptions { cache_bytes: self.config.store.state_cache_bytes };
        let (state, path) = (
            StateDatabase::open(&directory.join("state.redb"), options, Arc::clone(&self.genesis))?,
            registry.to_owned(),
        );
        state
            .install_snapshot(move || File::open(&path), 0, Vec::new())
            .with_context(|| format!("cannot load {}", registry.display()))?;
        Ok(state)
    }

    /// Returns the points that open, and their next keys and newest roster in the form of a journal.
    fn check_points(
        &self,
        scratch: &Path,
        registries: &[PathBuf],
        say: &dyn Fn(String),
    ) -> anyhow::Result<(Vec<OfferedPoint>, Extract)> {
        let load = |registry: &Path| self.load_registry(registry, &scratch.join("state"));
        let mut check = PointCheck::new(self.config.node.id, scratch, registries, &load, say)?;
        let mut points = Vec::new();
        let mut newest = None;
        let mut next_keys = Vec::new();
        for stored in StoredPoint::list(&self.backups, say)? {
            say(format!("checking point {} in {}", stored.index, stored.describe()));
            match self.open_kek(stored.store).and_then(|kek| check.check(&stored, &*kek)) {
                Ok((point, ready, roster)) => {
                    next_keys.push((ready, stored.index));
                    points.push(point);
                    newest = roster.or(newest);
                }
                Err(error) => say(format!("point {} is left out: {error:#}", stored.index)),
            }
        }
        check.finish()?;
        if points.is_empty() {
            say(format!(
                "no point in {} opens: correct anything that is named above, or pass another copy with --from and --keys-from; point-* files must keep their names. Otherwise send the offer anyway: the plan needs its journal",
                self.backups.display()
            ));
        } else if !self.backups.join("archive").exists() {
            say(format!(
                "{} has NO AUDIT ARCHIVE: put a copy of this site's `archive` there, or the new store lacks the evidence for earlier keys and signatures",
                self.backups.display()
            ));
        }
        let mut known = newest.unwrap_or_default();
        for (ready, point) in next_keys {
            known.add_next_keys(ready, point);
        }
        Ok((points, known))
    }

    fn journals(&self, since: UnixMillis) -> anyhow::Result<Journals> {
        journal::read(&self.journal, self.config.node.id, since)
    }

    /// Finds the identity key among the saved keys. A site that has never backed up may still have its own.
    fn saved_identity(&self, entry: &NodeEntry) -> anyhow::Result<NodeIdentity> {
        let mut reasons = String::new();
        let mut wrong_mode = None;
        let saved = SavedKeys::list(&self.keys, entry.id)?.into_iter().map(|keys| keys.0);
        for directory in saved.chain([self.config.node.keys.clone()]).filter(|directory| directory.exists()) {
            match load_identity_key(&directory).map(|key| NodeIdentity::new(entry.id, self.genesis.cluster(), key)) {
                Ok(identity) if identity.public_key() == entry.identity => return Ok(identity),
                Ok(_) => reasons += &format!("; {} has the key of another store or cluster", directory.display()),
                Err(KeysError::Permissions { path }) if path.starts_with(&self.keys) => wrong_mode = Some(path),
                Err(error) => reasons += &format!("; {:#}", anyhow::Error::from(error)),
            }
        }
        if let Some(path) = wrong_mode {
            return Err(exposed(&path, &self.keys));
        }
        anyhow::bail!(
            "{} does not have the identity key that the roster names for node {}{reasons}",
            self.keys.display(),
            entry.id
        )
    }

    /// Generates the new keys once, so that a repeated offer fits an earlier plan.
    fn new_keys(&self, old: &NodeEntry) -> anyhow::Result<NodeKeys> {
        let [directory, unfinished] = ["keys", "keys.tmp"].map(|name| self.staging(old).join(name));
        if !directory.exists() {
            durable::remove(&unfinished)?;
            NodeKeys::init(&unfinished, old.id, &old.address)?;
            sync_parent(&unfinished.join("identity.key"))?;
            durable::rename(&unfinished, &directory)?;
        }
        Ok(NodeKeys::load(&directory)?)
    }
}

/// A copy or a network mount often changes the mode of the saved keys.
fn exposed(file: &Path, keys: &Path) -> anyhow::Error {
    anyhow::anyhow!(
        "other users can read {}: run `chmod -R go= {}`, or mount it with file_mode=0600,dir_mode=0700, and repeat this command",
        file.display(),
        keys.display()
    )
}
