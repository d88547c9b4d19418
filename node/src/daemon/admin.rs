//! The local administrator's Unix socket: one JSON request per line, one JSON response per line. Anyone who can open
//! the socket is the administrator.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{bail, ensure};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{Semaphore, watch};
use warifu_core::registry::{Registry as _, applied_consents};
use warifu_core::site::gate::Drain;
use warifu_protocol::directory::HolderPage;
use warifu_protocol::limits::LOG_ENTRY_BYTES_MAX;
use warifu_protocol::wire::{NodeStatus, ObjectRef};
use warifu_protocol::{
    ArchiveStatus, AuditEntry, Checkpoint, Consent, NodeSigned, ObjectVersion, Order, RosterFile, Sha256, UnixMillis,
    WitnessedLog,
};

use crate::background::archive::Archiver;
use crate::background::backup::points::{BackupRequest, BackupService, BackupStatus};
use crate::background::drain;
use crate::base::blocking;
use crate::disk::kek_manager::KekManager;
pub use crate::disk::kek_manager::{CustodyStatus, RotationOutcome};
use crate::disk::local::LocalStore;
use crate::replicated::clock_doubt;
use crate::replicated::context::NodeContext;
use crate::replicated::snapshot_offers::{SnapshotOffer, SnapshotOffers};
use crate::replicated::state::StateDatabase;
use crate::services::consent::{ConsentService, Given};
use crate::services::journal_watch::JournalWatch;
use crate::services::order::OrderService;
use crate::services::sign::SignService;
use crate::services::site_inbox::{self, InboxRequest, SiteItem};
use crate::services::site_lookup;
use crate::services::submission::{SubmissionService, SubmittedOrder};
use crate::services::witness::WitnessService;
use crate::services::work::Work;

/// A request from the administrator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum AdminRequest {
    /// How the node is.
    Status,
    /// What is under way beside signing: repairs, refreshes, changes of the members.
    Work,
    /// Size and root of the audit log.
    Checkpoint,
    /// A cosigned checkpoint of the whole audit log.
    Cosign {
        /// An earlier size, from which a consistency proof is wanted.
        since: Option<u64>,
    },
    /// The other nodes' audit logs that this node has witnessed.
    Witnessed,
    /// Entries of the audit log.
    Audit {
        /// First position.
        from: u64,
        /// At most this many, up to [`AUDIT_PAGE_MAX`].
        limit: u32,
    },
    /// Makes a snapshot now.
    Snapshot,
    /// Drops all unused nonces, for instance before the machine is suspended.
    DropNonces,
    /// How the key-encryption key is.
    Kek,
    /// Makes a new KEK generation, seals all shares again and destroys the old generations; answers at once, as
    /// [`AdminRequest::Kek`] does later.
    RotateKek,
    /// Shows an order as this site would consent to it.
    PreviewConsent {
        /// With what approvals and consents it has so far.
        order: Box<Order>,
    },
    /// Consents to an order for this site.
    Consent {
        /// As shown by [`Self::PreviewConsent`].
        order: Box<Order>,
    },
    /// Submits an approved order, as a coordinator would.
    Submit { order: Box<Order> },
    /// Searches for holders.
    Find { text: String },
    /// The version that an order for this object must name.
    ObjectVersion(ObjectRef),
    /// Lists, consents to or declines orders in the inbox.
    Inbox(InboxRequest),
    /// Acts on the audit archive, and reports its condition.
    Archive(ArchiveRequest),
    /// The snapshots that too few other nodes vouch for.
    WaitingSnapshots,
    /// The hash of this node's state right after an entry, for the administrator of another site.
    StateHash { index: u64 },
    /// Accepts a waiting snapshot by the hash that the other sites have given.
    AcceptSnapshot { index: u64, hash: Sha256 },
    /// Shows why the node waits for its journal, and the danger of [`Self::OverruleJournal`].
    PreviewOverrule,
    /// Lets a node that waits for its journal be confirmed without it.
    OverruleJournal,
    /// Shows the jump of a doubted clock, and the danger of [`Self::ConfirmTime`].
    PreviewTime,
    /// Ends the doubt of the clock, which [`Self::PreviewTime`] showed at this time.
    ConfirmTime { shown: UnixMillis },
    /// Takes the node out of service, if the cluster can do without it.
    Drain,
    /// Takes a drained node back into service.
    CancelDrain,
    /// The roster pin.
    RosterPin,
    /// Reports on backup points, or records a step of a backup.
    Backups(BackupRequest),
    /// The orders that changed the cluster.
    Roster,
}

impl AdminRequest {
    /// Whether a node that has stopped for good still answers it. Its successor may use the same token and backups, but
    /// only this node has the end of its audit log.
    const fn outlasts_a_stop(&self) -> bool {
        matches!(
            self,
            Self::Status
                | Self::Work
                | Self::Checkpoint
                | Self::Witnessed
                | Self::Audit { .. }
                | Self::Kek
                | Self::Archive(ArchiveRequest::Status | ArchiveRequest::Close)
        )
    }

    /// Whether a node may need it to end its waiting for the log.
    const fn helps_to_start(&self) -> bool {
        matches!(
            self,
            Self::Snapshot
                | Self::WaitingSnapshots
                | Self::StateHash { .. }
                | Self::AcceptSnapshot { .. }
                | Self::PreviewOverrule
                | Self::OverruleJournal
                | Self::PreviewTime
                | Self::ConfirmTime { .. }
                | Self::Roster
        )
    }
}

/// A request about the audit archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::Subcommand)]
#[serde(rename_all = "kebab-case")]
pub enum ArchiveRequest {
    /// Show how far the log is archived and cosigned, the retention rule, and the result of the last check.
    Status,
    /// Move the whole audit log into the archive now, for example before a backup.
    Close,
    /// Start a check of all segments in the background. The status shows the result.
    Check,
}

/// A response to the administrator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AdminReply {
    /// How the node is.
    Status(Box<NodeStatus>),
    /// What is under way.
    Work(Box<Work>),
    /// Size and root.
    Checkpoint(Checkpoint),
    /// A cosigned checkpoint.
    Cosigned {
        /// The signed note with its cosignatures.
        note: String,
        /// The consistency proof from the requested size.
        proof: Vec<Sha256>,
    },
    /// The logs that this node has witnessed.
    Witnessed(Vec<WitnessedLog>),
    /// Entries with their positions.
    Audit(Vec<(u64, AuditEntry)>),
    /// How the key-encryption key is.
    Kek(Box<CustodyStatus>),
    /// Done.
    Done,
    /// The order in words.
    Preview(Vec<String>),
    /// The consent, to be added to the order.
    Consent(Box<NodeSigned<Consent>>),
    /// How far a submitted order has come.
    Submitted(Box<SubmittedOrder>),
    /// The holders that a search found.
    Found(HolderPage),
    /// The version of an object.
    ObjectVersion(ObjectVersion),
    /// Orders in the inbox.
    Inbox(Vec<SiteItem>),
    /// The request cannot be read or carried out.
    Error(String),
    /// The condition of the audit archive.
    Archive(Box<ArchiveStatus>),
    /// The snapshots that too few other nodes vouch for.
    WaitingSnapshots(Vec<SnapshotOffer>),
    /// The hash of the state right after an entry.
    StateHash { index: u64, hash: Sha256 },
    /// The consent to a replacement is in the log, and must not be added to the order.
    ConsentLogged,
    /// The hash of the roster chain that this node has applied.
    RosterPin(Sha256),
    /// The backups of the cluster and of this site.
    Backups(Box<BackupStatus>),
    /// The roster file.
    Roster(RosterFile),
    /// The time of a doubted clock, and the jump in words.
    DoubtedTime { now: UnixMillis, lines: Vec<String> },
}

/// Entries of the audit log in one reply.
pub const AUDIT_PAGE_MAX: u32 = 1000;
/// Longest request line: an order as large as a log entry, in base64.
const LINE_BYTES_MAX: u64 = 2 * LOG_ENTRY_BYTES_MAX as u64;
/// Connections at once; a further one waits.
const CONNECTIONS_MAX: usize = 8;
/// A connection that says nothing for so long is closed.
const IDLE_MAX: Duration = Duration::from_secs(60);
/// Time for a whole exchange of a client.
const CLIENT_DEADLINE: Duration = Duration::from_secs(15);
/// The same for a submission, which waits for the other nodes, a leader and the journals in turn.
const CLIENT_DEADLINE_SUBMIT: Duration = Duration::from_secs(60);
/// The same where the whole store is read: some 200 MB for 800,000 credentials.
const CLIENT_DEADLINE_BACKUP: Duration = Duration::from_secs(600);

/// Answers the administrator.
pub struct AdminService {
    pub context: NodeContext,
    /// Status and snapshots.
    pub orders: Arc<OrderService>,
    /// Nonces.
    pub signing: Arc<SignService>,
    /// The key-encryption key.
    pub kek_manager: Arc<KekManager>,
    /// Cosignatures.
    pub witness: Arc<WitnessService>,
    /// The audit archive.
    pub archiver: Arc<Archiver>,
    /// The journal check.
    pub journal: Arc<JournalWatch>,
    /// Snapshots that wait for vouchers.
    pub snapshots: Arc<SnapshotOffers>,
    /// Orders without a coordinator.
    pub submissions: SubmissionService,
    /// Consent of this site.
    pub consent: ConsentService,
    /// Backup points.
    pub backups: Arc<BackupService>,
    /// Held during a drain, so that a second one does not undo it.
    pub drain_turn: tokio::sync::Mutex<()>,
}

/// Why the socket does not work.
#[derive(Debug, thiserror::Error)]
#[error("the admin socket {path}")]
pub struct AdminError {
    /// Which socket.
    path: PathBuf,
    #[source]
    source: std::io::Error,
}

impl AdminError {
    pub(crate) fn kind(&self) -> std::io::ErrorKind {
        self.source.kind()
    }
}

impl AdminService {
    /// Serves until the shutdown; removes the socket then.
    ///
    /// # Errors
    /// When the socket cannot be made.
    pub async fn run(self: Arc<Self>, path: PathBuf, mut shutdown: watch::Receiver<bool>) -> Result<(), AdminError> {
        let failed = |source| AdminError { path: path.clone(), source };
        match std::fs::remove_file(&path) {
            Ok(()) => {}
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => return Err(failed(error)),
        }
        let listener = UnixListener::bind(&path).map_err(failed)?;
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).map_err(failed)?;
        let connections = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        loop {
            let Ok(permit) = Arc::clone(&connections).acquire_owned().await else { break };
            let stream = tokio::select! {
                _ = shutdown.wait_for(|is_due| *is_due) => break,
                accepted = listener.accept() => match accepted {
                    Ok((stream, _)) => stream,
                    Err(_) => continue,
                },
            };
            let service = Arc::clone(&self);
            tokio::spawn(async move {
                if let Err(error) = service.converse(stream).await {
                    tracing::debug!(%error, "admin connection ended");
                }
                drop(permit);
            });
        }
        // Best effort: a stale socket is removed at the next start.
        let _ = std::fs::remove_file(&path);
        Ok(())
    }

    async fn converse(&self, stream: UnixStream) -> std::io::Result<()> {
        let (read, mut write) = stream.into_split();
        let mut read = BufReader::new(read);
        loop {
            let mut line = String::new();
            let taken = tokio::time::timeout(IDLE_MAX, (&mut read).take(LINE_BYTES_MAX).read_line(&mut line)).await??;
            if taken == 0 {
                return Ok(());
            }
            let reply = match serde_json::from_slice(line.as_bytes()) {
                Ok(request) => {
                    self.answer(request).await.unwrap_or_else(|error| AdminReply::Error(format!("{error:#}")))
                }
                Err(error) => AdminReply::Error(format!("the request cannot be read: {error}")),
            };
            say(&mut write, &reply).await?;
        }
    }

    async fn cosign(&self, since: Option<u64>) -> anyhow::Result<AdminReply> {
        let local = &self.context.local;
        let cosigned = self.witness.cosigned(local.run_blocking(LocalStore::checkpoint).await??.size).await?;
        let size = cosigned.checkpoint.size;
        let proof = match since {
            Some(old) => {
                ensure!((1..=size).contains(&old), "the earlier size must be between 1 and {size}");
                local.run_blocking(move |local| local.consistency_proof(size, old)).await??
            }
            None => Vec::new(),
        };
        Ok(AdminReply::Cosigned { note: cosigned.note, proof })
    }

    fn why_refused(&self, request: &AdminRequest) -> Option<String> {
        let waiting = || self.context.gate.waiting().filter(|_| !request.helps_to_start());
        self.orders.stopped_for_good().or_else(waiting).filter(|_| !request.outlasts_a_stop())
    }

    async fn answer(&self, request: AdminRequest) -> anyhow::Result<AdminReply> {
        if let Some(reason) = self.why_refused(&request) {
            bail!(reason);
        }
        let (local, state, consent) = (&self.context.local, self.context.state.clone(), self.consent.clone());
        Ok(match request {
            AdminRequest::Status => AdminReply::Status(Box::new(self.orders.ask_status().await)),
            AdminRequest::PreviewTime => {
                let (now, lines) = clock_doubt::preview()?;
                AdminReply::DoubtedTime { now, lines }
            }
            AdminRequest::ConfirmTime { shown } => {
                clock_doubt::confirm(&self.context, shown).await?;
                AdminReply::Done
            }
            AdminRequest::Drain => {
                let _turn = self.drain_turn.lock().await;
                drain::drain(&self.orders).await?;
                AdminReply::Done
            }
            AdminRequest::CancelDrain => {
                let _turn = self.drain_turn.lock().await;
                self.context.gate.set_drain(Drain::Off);
                AdminReply::Done
            }
            AdminRequest::Work => AdminReply::Work(Box::new(self.orders.work())),
            AdminRequest::Checkpoint => AdminReply::Checkpoint(local.run_blocking(LocalStore::checkpoint).await??),
            AdminRequest::Cosign { since } => self.cosign(since).await?,
            AdminRequest::Witnessed => {
                let witness = Arc::clone(&self.witness);
                AdminReply::Witnessed(blocking::run(move || witness.witnessed()).await??)
            }
            AdminRequest::Audit { from, limit } => {
                let limit = limit.min(AUDIT_PAGE_MAX) as usize;
                AdminReply::Audit(local.run_blocking(move |local| local.entries(from, limit)).await??)
            }
            AdminRequest::Archive(request) => {
                match request {
                    ArchiveRequest::Status => {}
                    ArchiveRequest::Close => self.archiver.close().await?,
                    ArchiveRequest::Check => self.archiver.request_check(),
                }
                AdminReply::Archive(Box::new(self.archiver.status().await?))
            }
            AdminRequest::Snapshot => {
                self.orders.raft.snapshot_now().await;
                AdminReply::Done
            }
            AdminRequest::WaitingSnapshots => AdminReply::WaitingSnapshots(self.snapshots.waiting()),
            AdminRequest::StateHash { index } => blocking::run(move || state_hash(&state, index)).await??,
            AdminRequest::AcceptSnapshot { index, hash } => {
                self.snapshots.accept(local, index, hash).await?;
                AdminReply::Done
            }
            AdminRequest::PreviewOverrule => AdminReply::Preview(self.journal.preview_overrule()?),
            AdminRequest::OverruleJournal => {
                self.journal.overrule().await?;
                AdminReply::Done
            }
            AdminRequest::DropNonces => {
                self.signing.drop_nonces();
                AdminReply::Done
            }
            AdminRequest::Kek => self.kek_status().await?,
            AdminRequest::RotateKek => {
                ensure!(
                    local.is_unlocked(),
                    "the shares are locked: the key-encryption key has been unreachable since the node started"
                );
                self.kek_manager.rotate();
                self.kek_status().await?
            }
            AdminRequest::PreviewConsent { order } => {
                AdminReply::Preview(blocking::run(move || consent.preview(&order)).await??)
            }
            AdminRequest::Consent { order } => match consent.give(&order).await? {
                Given::ForOrder(consent) => AdminReply::Consent(Box::new(consent)),
                Given::Logged => AdminReply::ConsentLogged,
            },
            AdminRequest::Submit { order } => AdminReply::Submitted(Box::new(self.submissions.submit(*order).await?)),
            AdminRequest::Find { text } => {
                AdminReply::Found(blocking::run(move || site_lookup::holders(&state, text)).await??)
            }
            AdminRequest::ObjectVersion(object) => {
                AdminReply::ObjectVersion(blocking::run(move || site_lookup::version(&state, &object)).await??)
            }
            AdminRequest::Roster => AdminReply::Roster(blocking::run(move || roster_file(&state)).await??),
            AdminRequest::RosterPin => AdminReply::RosterPin(blocking::run(move || consent.roster_pin()).await??),
            AdminRequest::Backups(request) => AdminReply::Backups(Box::new(self.backups.answer(request).await?)),
            AdminRequest::Inbox(request) => AdminReply::Inbox(site_inbox::answer(&consent, request).await?),
        })
    }

    async fn kek_status(&self) -> anyhow::Result<AdminReply> {
        let kek_manager = Arc::clone(&self.kek_manager);
        Ok(AdminReply::Kek(Box::new(blocking::run(move || kek_manager.status()).await??)))
    }
}

async fn say(stream: &mut (impl AsyncWrite + Unpin), message: &impl Serialize) -> std::io::Result<()> {
    stream.write_all(format!("{}\n", serde_json::to_string(message)?).as_bytes()).await
}

fn state_hash(state: &StateDatabase, index: u64) -> anyhow::Result<AdminReply> {
    let Some(hash) = state.mark_at(index)? else {
        bail!(
            "this node does not know its state at index {index}: it has not come so far, or that is too long ago; have the leader's site take a new snapshot"
        )
    };
    Ok(AdminReply::StateHash { index, hash })
}

fn roster_file(state: &StateDatabase) -> anyhow::Result<RosterFile> {
    let view = state.view()?;
    Ok(RosterFile { consents: applied_consents(&view)?, orders: view.roster_orders(0, usize::MAX)? })
}

/// As [`ask`], but the node's refusal is an error too.
pub async fn exchange(path: &Path, request: &AdminRequest) -> anyhow::Result<AdminReply> {
    match ask(path, request).await? {
        AdminReply::Error(error) => bail!(error),
        reply => Ok(reply),
    }
}

/// Asks a running node.
///
/// # Errors
/// When the socket cannot be opened or does not answer in time.
pub async fn ask(path: &Path, request: &AdminRequest) -> Result<AdminReply, AdminError> {
    let failed = |source| AdminError { path: path.to_owned(), source };
    let conversation = async {
        let mut stream = UnixStream::connect(path).await?;
        say(&mut stream, request).await?;
        let mut line = String::new();
        BufReader::new(stream).read_line(&mut line).await?;
        serde_json::from_slice(line.as_bytes()).map_err(std::io::Error::other)
    };
    let deadline = match request {
        AdminRequest::Archive(_) | AdminRequest::Backups(_) => CLIENT_DEADLINE_BACKUP,
        AdminRequest::Submit { .. } => CLIENT_DEADLINE_SUBMIT,
        _ => CLIENT_DEADLINE,
    };
    tokio::time::timeout(deadline, conversation).await.map_err(|elapsed| failed(elapsed.into()))?.map_err(failed)
}
