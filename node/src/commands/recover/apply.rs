//! `recover apply`: builds the new stores beside the old ones, sets the old ones aside, and puts the new ones in place.
//!
//! A marker in the staging directory ends each of these steps, so the command can be repeated after a kill. The local
//! store comes last, because a node does not start without it.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use serde::{Deserialize, Serialize};
use warifu_archive::Archive;
use warifu_core::recovery::{JournalEntry, JournalLine, PlanFile, RecoveryPlan, store_of};
use warifu_core::registry::Carried;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{
    AuditEntry, AuditEvent, CredentialId, PlanProof, Retention, RosterChain, Sha256, StopObject, StoreId,
};

use super::site::Site;
use super::stored_point::{StoredPoint, registry_advice};
use crate::background::backup::POINT_DIRECTORY;
use crate::background::backup::point_files::Part;
use crate::background::backup::saved_keys::SavedKeys;
use crate::background::backup::saved_keys::copy_kek;
use crate::base::{clock, durable};
use crate::daemon::run_markers;
use crate::disk::config::KekSource;
use crate::disk::local::{AppliedWrite, LocalStore, Mark, found_as};
use crate::disk::proof_file::ProofFile;
use crate::disk::store::{Database, DatabaseOptions};
use crate::services::fence;
use crate::services::journal;

const KEY_FILES: [&str; 4] = ["tls.crt", "tls.key", "sealing.key", "identity.key"];
const STORE_FILES: [&str; 7] = [
    "raft",
    "index",
    POINT_DIRECTORY,
    "state.redb.acknowledged",
    "state.redb",
    "local.redb.acknowledged",
    "local.redb",
];

/// The result of a recovery at one site.
#[derive(Serialize, Deserialize)]
pub(super) struct Recovered {
    plan: Sha256,
    store: StoreId,
    /// It must be equal at all sites.
    state_root: Sha256,
    /// The keys of the point of which this site has its shares.
    keys: u64,
    /// The credentials that are only suspended, in place of a stop or a switch.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    suspended: Vec<CredentialId>,
    /// The old stores and keys, which the administrator erases.
    set_aside: Vec<PathBuf>,
}

impl Site {
    /// `registry` is another site's file of the point, for a site that lacks it.
    pub(super) fn apply(
        &self,
        plan: RecoveryPlan,
        file: &PlanFile,
        registry: Option<&Path>,
    ) -> anyhow::Result<Recovered> {
        let (chain, plan) = (plan.signed_chain(&self.genesis, file)?, Arc::new(plan));
        let (old, node) = (self.old_entry(&plan)?, &self.config.node);
        self.fence(old).require(&plan)?;
        if let Some(new) = &plan.offer(node.id)?.successor {
            fence::refuse_retired(&self.config, &new.identity).context("this is the plan of an earlier recovery")?;
        }
        let staging = self.staging(old);
        let [built, cleared, done] =
            ["built", "cleared", "done"].map(|step| staging.join(format!("{step}-{}", plan.digest)));
        if !built.exists() {
            durable::write(&built, &serde_json::to_vec(&self.build(&plan, &chain, &staging, registry)?)?)?;
        }
        self.keep_proofs(&chain, plan.finished(&self.genesis, file)?.proof)?;
        let mut result: Recovered = serde_json::from_reader(durable::open(&built)?)?;
        let (aside, kek) = (format!("before-recovery-{}", plan.number), self.config.kek_directory());
        let has_kek_files = self.config.kek_source()?.directory().is_some();
        if !cleared.exists() {
            move_each(STORE_FILES.into_iter().rev(), &node.data, &node.data.join(&aside))?;
            move_each(KEY_FILES, &node.keys, &node.keys.join(&aside))?;
            if has_kek_files && kek.exists() {
                move_each(
                    durable::names(&kek)?.iter().map(String::as_str).filter(|name| name.starts_with("kek-")),
                    &kek,
                    &kek.join(&aside),
                )?;
            }
            durable::write(&cleared, b"")?;
        }
        if !done.exists() && !self.config.local_store().exists() {
            durable::create_directory(&node.keys)?;
            KEY_FILES
                .iter()
                .try_for_each(|name| durable::copy(&staging.join("keys").join(name), &node.keys.join(name)))?;
            if has_kek_files {
                copy_kek(&staging.join("stores/kek"), &kek, 0)?;
            }
            SavedKeys::new(&self.keys, node.id, result.store).save(&self.config, 0)?;
            self.journal_plan(&plan, &chain)?;
            run_markers::leave_markers(&self.config, self.genesis.cluster());
            move_each(STORE_FILES, &staging.join("stores"), &node.data)?;
        }
        durable::write(&done, b"")?;
        ["keys", "stores", "unpacked"].iter().try_for_each(|name| durable::remove(&staging.join(name)))?;
        ensure!(
            self.config.local_store().exists(),
            "this plan was applied here before, and that store is lost: replace it by order"
        );
        result.set_aside = [&node.data, &node.keys, &kek]
            .map(|place| place.join(&aside))
            .into_iter()
            .filter(|path| path.exists())
            .collect();
        Ok(result)
    }

    fn build(
        &self,
        plan: &Arc<RecoveryPlan>,
        chain: &RosterChain,
        staging: &Path,
        registry: Option<&Path>,
    ) -> anyhow::Result<Recovered> {
        let (node, cluster, stores) = (self.config.node.id, self.genesis.cluster(), staging.join("stores"));
        let store = store_of(&self.offered_keys(plan)?.identity(node, cluster).public_key());
        let is_own = |point: &StoredPoint| point.index == plan.point.index && self.kek_of(point.store).is_ok();
        let points = StoredPoint::list(&self.backups, drop)?;
        let own = points
            .iter()
            .find(|point| is_own(point))
            .or_else(|| points.iter().find(|point| point.index == plan.point.index));
        let find = |part| {
            let own = own.with_context(|| format!("{} does not have the plan's point", self.backups.display()))?;
            anyhow::Ok((own.store, own.find(part, &staging.join("unpacked"), drop)?))
        };
        let advice = || {
            let others = plan.share_nodes().into_iter().filter(|site| *site != node);
            registry_advice(plan.point.index, &Vec::from_iter(others.map(|site| format!("site {site}"))).join(" or "))
        };
        let registry = match registry {
            Some(given) => given.to_owned(),
            None => find(Part::Registry).with_context(advice)?.1,
        };
        // The cause may as well be a full disk.
        let unusable = |error: anyhow::Error| anyhow::anyhow!("{error:#}; if that file is at fault, {}", advice());
        let state = self.load_registry(&registry, &stores).map_err(unusable)?;
        let (state_root, carried) = state
            .recover(Arc::clone(plan), chain.clone())
            .with_context(|| format!("cannot recover from {}", registry.display()))
            .map_err(unusable)?;
        let suspended = Vec::from_iter(carried.iter().filter_map(|one| match one {
            Carried::Suspended { credential, .. } => Some(*credential),
            Carried::Applied { .. } => None,
        }));

        let database = Database::open(&stores.join("local.redb"), DatabaseOptions::default())?;
        found_as(&database, node, cluster, store)?;
        let local = LocalStore::open_locked(database, node, cluster)?;
        futures::executor::block_on(local.record_applied(first_audit_entries(plan, carried), plan.index()))?;
        self.audit_old_machine(plan, chain, &local)?;
        self.begin_store_journal(plan, store)?;
        journal::create(&self.journal, node, &local)?;
        // Destruction receipts wait until the old stores' saved keys are gone.
        local.set_mark(Mark::SavedGeneration, 1)?;
        let (mut kek, mut keys) = (KekSource::File(staging.join("keys/kek")), 0);
        if plan.offer(node)?.has(&plan.point) {
            let (old_store, shares) = find(Part::Shares)?;
            (kek, keys) = (self.kek_of(old_store)?, plan.point.keys);
            let restored =
                local.restore(&shares, &self.open_kek(old_store)?).with_context(|| shares.display().to_string())?;
            // The point must outlast the rotation that follows a recovery, until there is a new one.
            local.set_mark(Mark::CompleteGeneration, restored.backup.oldest_generation())?;
        }
        if let Some(directory) = kek.directory() {
            copy_kek(directory, &stores.join("kek"), 0)?;
        }
        self.restore_archive(&warifu_core::registry::retention(&state.view()?)?)?;
        Ok(Recovered { plan: plan.digest, store, state_root, keys, suspended, set_aside: Vec::new() })
    }

    /// Gives the node the proofs of this plan and the earlier ones. The copy beside the journal outlives the machine.
    fn keep_proofs(&self, chain: &RosterChain, proof: PlanProof) -> anyhow::Result<()> {
        let node = &self.config.node;
        let proofs = ProofFile::new(&self.journal, node.id).add(&self.genesis, chain, vec![proof])?;
        ProofFile::new(&node.data, node.id).add(&self.genesis, chain, proofs).map(drop)
    }

    /// Takes over the old stores' audit logs. Proofs of origin and bindings are only there.
    fn restore_archive(&self, retention: &Retention) -> anyhow::Result<()> {
        let (copy, keys) = (self.backups.join("archive"), self.config.archive_keys());
        if copy.exists() {
            durable::create_directory(&keys)?;
            let own = Archive::new(&self.config.archive_directory(), Some(&keys));
            Archive::new(&copy, Some(&self.keys)).back_up(&own, self.genesis.cluster(), retention).context(
                "cannot restore the audit archive; move a damaged file out of the backup to go on without it",
            )?;
        }
        Ok(())
    }

    /// A store that never starts must not look like one whose journal was lost.
    fn begin_store_journal(&self, plan: &RecoveryPlan, store: StoreId) -> anyhow::Result<()> {
        let path = journal::path(&self.journal, self.config.node.id, store);
        let Some(entry) = JournalEntry::of_recovered_store(plan.index()).filter(|_| !path.exists()) else {
            return Ok(());
        };
        durable::write(&path, &journal::encode(&JournalLine { number: 1, at: plan.body.at, entry }))
    }

    /// Journals what the other sites have contributed, for a second recovery from the same point.
    fn journal_plan(&self, plan: &RecoveryPlan, chain: &RosterChain) -> anyhow::Result<()> {
        let lines = plan.journal_lines(chain).into_iter().flat_map(|line| journal::encode(&line));
        durable::write(&journal::path(&self.journal, self.config.node.id, plan.digest), &Vec::from_iter(lines))
    }
}

/// Returns the plan and the orders that it carried, as events of the audit log.
fn first_audit_entries(plan: &RecoveryPlan, carried: Vec<Carried>) -> Vec<AppliedWrite> {
    let applied =
        |index, entry, kind: &str| AuditEvent::EntryApplied { index, entry, kind: kind.to_owned(), refusal: None };
    let write = |at, event, record| AppliedWrite { entry: AuditEntry::new(at, event), record };
    let mut writes = vec![write(clock::now(), applied(plan.index(), plan.digest, "cluster-recovered"), None)];
    for one in carried {
        writes.push(match one {
            Carried::Applied { index, entry } => {
                // An order that is too large for the log must not fail a recovery after the consents.
                let record: Option<Arc<[u8]>> = entry.encode().ok().map(Arc::from);
                let hash = record.as_deref().map_or(plan.digest, |bytes| Sha256::new(sha256(bytes)));
                write(entry.at, applied(index, hash, entry.command.kind()), record)
            }
            Carried::Suspended { at, stop, credential } => {
                write(at, AuditEvent::StopHeld { stop, object: StopObject::Credential(credential) }, None)
            }
        });
    }
    writes
}

/// Moves those of the files that exist.
fn move_each<'a>(names: impl IntoIterator<Item = &'a str>, from: &Path, to: &Path) -> anyhow::Result<()> {
    for name in names.into_iter().filter(|name| from.join(name).exists()) {
        durable::create_directory(to)?;
        ensure!(!to.join(name).exists(), "{} is in the way: move it elsewhere", to.join(name).display());
        durable::rename(&from.join(name), &to.join(name))?;
    }
    Ok(())
}
