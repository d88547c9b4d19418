//! Copies of archives, which answer the same calls as nodes.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use warifu_archive::query::{self, IndexedLog};
use warifu_archive::{Archive, AuditLog as _, StoreArchive};
use warifu_client::error::chain;
use warifu_core::audit::{open_cosigned, verify_consistency};
use warifu_core::registry::MemoryStore;
use warifu_pages::{Text, text};
use warifu_protocol::audit_query::{AuditCall, AuditRefusal, AuditReply, Gap};
use warifu_protocol::generation::OriginProof;
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::{ClusterRecord, Genesis, LogId, NodeId, RosterChain};

use super::error::AuditError;
use super::remote::Unanswered;
use super::revisions::Revisions;
use crate::progress::{Activity, Progress};

/// Entries that are indexed between two reports of progress.
const INDEX_BATCH: u64 = 16_384;

/// A copy of a node's archive directory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ArchiveCopy {
    pub directory: PathBuf,
    /// A copy of the node's archive keys, which open the records that hold cards' certificates.
    pub keys: Option<PathBuf>,
    /// A directory that keeps the copy's index between runs. Without it, each run builds a temporary one.
    pub index: Option<PathBuf>,
}

/// The logs of all copies, each with an index.
pub(super) struct Copies {
    logs: Vec<CopiedLog>,
}

struct CopiedLog {
    indexed: Arc<IndexedLog>,
    store: Arc<StoreArchive>,
    /// The first position that no cosigned checkpoint covers.
    unwitnessed: Option<u64>,
}

impl Copies {
    /// Opens, verifies and indexes the copies. Returns them with the longest roster that they hold.
    pub(super) async fn open(
        genesis: &Genesis,
        copies: &[ArchiveCopy],
        progress: &dyn Progress,
    ) -> Result<(Self, Revisions), AuditError> {
        let (genesis, copies) = (genesis.clone(), copies.to_vec());
        let (opened, revisions) = blocking(move || Self::read(&genesis, &copies)).await?;
        let activity = Activity::start(progress, &text!("アーカイブの索引を作成しています", "indexing the archive"));
        for CopiedLog { indexed, .. } in &opened.logs {
            loop {
                let log = Arc::clone(indexed);
                let step = move || -> Result<_, AuditError> {
                    Ok((log.extend_index(&MemoryStore::default(), INDEX_BATCH)?, log.indexed()?))
                };
                match blocking(step).await? {
                    (true, _) => break,
                    (false, done) => activity.update(&Text::new(
                        format!("アーカイブの索引を作成しています（{done} 件）"),
                        format!("indexing the archive of {}: {done} entries", indexed.id()),
                    )),
                }
            }
        }
        Ok((opened, revisions))
    }

    fn read(genesis: &Genesis, copies: &[ArchiveCopy]) -> Result<(Self, Revisions), AuditError> {
        let (mut stores, mut orders) = (BTreeMap::<LogId, (u64, StoreArchive, &ArchiveCopy)>::new(), Vec::new());
        let mut consents = Vec::new();
        let refused =
            |directory: &PathBuf, log, reason| AuditError::CopyRefused { directory: directory.clone(), log, reason };
        for copy @ ArchiveCopy { directory, keys, .. } in copies {
            let unreadable = |source| AuditError::Archive { directory: directory.clone(), source };
            for store in Archive::new(directory, keys.as_deref()).stores().map_err(unreadable)? {
                let (log, cluster) =
                    (LogId { node: store.info().node, store: store.info().number }, store.info().cluster);
                if cluster != genesis.cluster() {
                    return Err(refused(directory, log, format!("it belongs to another cluster, {cluster}")));
                }
                let own = store.roster().map_err(unreadable)?;
                consents.extend(own.consents);
                if own.orders.len() > orders.len() {
                    orders = own.orders;
                }
                // Of two backups of one log, the later one is searched.
                let size = store.positions().map_err(unreadable)?.end;
                if stores.get(&log).is_none_or(|(known, ..)| size > *known) {
                    stores.insert(log, (size, store, copy));
                }
            }
        }
        let revisions = Revisions::of(genesis, RosterChain::verify(genesis, orders, &consents)?)?;
        let mut logs = Vec::new();
        for (log, (size, store, ArchiveCopy { directory, keys, index })) in stores {
            let witnessed = witnessed_size(revisions.latest(), log, &store, size)
                .map_err(|reason| refused(directory, log, reason))?;
            // An index that was built without the keys lacks the subjects of sealed records.
            let name = format!("{}{}.sqlite", store.info().store, if keys.is_some() { "-unsealed" } else { "" });
            let store = Arc::new(store);
            let indexed =
                Arc::new(IndexedLog::copy(log, Arc::clone(&store) as _, index.as_ref().map(|index| index.join(name))));
            logs.push(CopiedLog { indexed, store, unwitnessed: (witnessed < size).then_some(witnessed) });
        }
        Ok((Self { logs }, revisions))
    }

    /// Drops the copies of the stores that still answer for themselves.
    pub(super) fn keep_retired(&mut self, cluster: &ClusterRecord) {
        let current = Vec::from_iter(cluster.node_ids().into_iter().map(|node| cluster.log_of(node)));
        self.logs.retain(|copied| !current.contains(&copied.indexed.id()));
    }

    /// Returns the number of entries in the copy of a log.
    pub(super) fn size(&self, log: LogId) -> u64 {
        let copied = self.logs.iter().find(|copied| copied.indexed.id() == log);
        copied.and_then(|copied| copied.store.positions().ok()).map_or(0, |positions| positions.end)
    }

    /// Returns the gap of a log whose end no cosigned checkpoint covers.
    pub(super) fn unwitnessed(&self, log: LogId) -> Option<Gap> {
        let from = self.logs.iter().find(|copied| copied.indexed.id() == log)?.unwitnessed?;
        Some(Gap::Unwitnessed { from })
    }

    /// Reads a key's proof of origin from each copy that has one.
    pub(super) fn origin_proofs(&self, key: KeyHandle) -> impl Iterator<Item = OriginProof> {
        self.logs.iter().filter_map(move |copied| copied.store.archive().origin_proof(key))
    }

    /// Answers a call for each node that has a copy, among `nodes` if there are any.
    pub(super) async fn call(
        self: &Arc<Self>,
        call: &AuditCall,
        nodes: &[NodeId],
    ) -> Result<BTreeMap<NodeId, Result<AuditReply, Unanswered>>, AuditError> {
        use AuditCall::{Count, LastSignatures, Prove, Search};

        if !matches!(call, Search { .. } | Count { .. } | Prove { .. } | LastSignatures(_)) {
            return Err(AuditError::NeedsCluster);
        }
        let copied = self.logs.iter().map(|copied| copied.indexed.id().node);
        let mut nodes = Vec::from_iter(copied.filter(|node| nodes.is_empty() || nodes.contains(node)));
        nodes.dedup();
        let (copies, call) = (Arc::clone(self), call.clone());
        let answer = move |node| (node, copies.answer(node, &call).map_err(Unanswered::Refused));
        Ok(blocking(move || nodes.into_iter().map(answer).collect()).await)
    }

    fn answer(&self, node: NodeId, call: &AuditCall) -> Result<AuditReply, AuditRefusal> {
        let own = || self.logs.iter().filter(move |copied| copied.indexed.id().node == node);
        let views =
            || own().map(|copied| copied.indexed.catch_up(&MemoryStore::default(), || true)).collect::<Vec<_>>();
        let failed = |reason: String| AuditRefusal::Failed { reason };
        match call {
            AuditCall::Search { filter, records, limit, after } => {
                Ok(query::search(&views(), filter, *records, *limit, after))
            }
            AuditCall::Count { from, to, bucket_millis } => query::count(&views(), *from, *to, *bucket_millis),
            AuditCall::Prove { log, positions } => {
                let copied = own().find(|copied| copied.indexed.id() == *log);
                let copied = copied.ok_or_else(|| failed(format!("there is no copy of {log}")))?;
                let cosigned = copied.store.latest_checkpoint().map_err(|error| failed(chain(&error)))?;
                query::prove(&copied.indexed, cosigned, positions)
            }
            AuditCall::LastSignatures(credentials) => query::last_signatures(&views(), credentials),
            AuditCall::State(_)
            | AuditCall::Facts
            | AuditCall::Examine { .. }
            | AuditCall::Histories { .. }
            | AuditCall::Keys { .. }
            | AuditCall::Due(_) => Err(failed(AuditError::NeedsCluster.to_string())),
        }
    }
}

/// Returns how many of a copy's `size` entries are under its latest cosigned checkpoint. The rows' proofs refer to the
/// whole copy, so this is what ties them to the witnesses.
fn witnessed_size(cluster: &ClusterRecord, log: LogId, store: &StoreArchive, size: u64) -> Result<u64, String> {
    let Some((_, note)) = store.latest_checkpoint().map_err(|error| chain(&error))? else { return Ok(0) };
    let opened = open_cosigned(&note, cluster).map_err(|error| chain(&error))?;
    let cosigned = opened.checkpoint;
    if opened.log != log {
        return Err(format!("its checkpoint is that of {}", opened.log));
    }
    let (root, proof) = match (store.root(size), store.consistency_proof(size, cosigned.size)) {
        (Ok(root), Ok(proof)) => (root, proof),
        (_, Err(warifu_archive::ArchiveError::Store { reason })) => return Err(reason),
        // If segments are missing, the searches name them.
        _ => return Ok(0),
    };
    verify_consistency(&proof, size, root, cosigned.size, cosigned.root)
        .map_err(|_| "its entries differ from those that the other sites cosigned".to_owned())?;
    Ok(cosigned.size)
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}
