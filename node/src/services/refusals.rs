//! Auditing of refusals that leave no trace in the replicated log.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::join_all;
use tokio::sync::Semaphore;
use warifu_core::site::RateBound;
use warifu_protocol::audit_query::{AuditRefusal, SignedCall};
use warifu_protocol::transport::{Role, RpcRefusal};
use warifu_protocol::wire::{CeremonyCall, CeremonySecret};
use warifu_protocol::{
    AuditEntry, AuditEvent, AuditSubject, CallRefusal, Command, ImportPacket, KeyPacket, PeerId, Refusal, Sha256,
    canonical,
};

use crate::base::clock;
use crate::base::metrics::NodeMetrics;
use crate::disk::local::{AuditWrite, LocalStore};
use crate::disk::store::StoreHealth;

/// Refusals written to the audit log in one second, of all peers together; more are only counted, so that nobody can
/// fill the disk with them.
const AUDITED_PER_SECOND: u32 = 50;
/// Refusals that wait for the disk at a time: what comes in a second, so that a slow disk does not gather more of them
/// in memory.
const WRITING_MAX: usize = AUDITED_PER_SECOND as usize;

/// Records refusals, up to a bound a second.
pub struct Refusals {
    local: Arc<LocalStore>,
    metrics: NodeMetrics,
    bound: RateBound,
    writing: Semaphore,
}

impl Refusals {
    /// Records into this store's audit log.
    #[must_use]
    pub const fn new(local: Arc<LocalStore>, metrics: NodeMetrics) -> Self {
        Self { local, metrics, bound: RateBound::new(AUDITED_PER_SECOND), writing: Semaphore::const_new(WRITING_MAX) }
    }

    /// Records that a command of this peer was refused. Returns when that is durable, or is not recorded.
    pub async fn command(&self, peer: PeerId, command: &Command, refusal: &Refusal) {
        self.record(|| AuditEvent::CommandRefused {
            peer,
            kind: command.kind().to_owned(),
            subject: command.subject(),
            command: command.digest(),
            refusal: refusal.clone(),
        })
        .await;
    }

    /// Records whose login the log has refused, because the log's own entry names nobody. That entry counts as the
    /// refusal, so this one has only its code.
    pub(super) async fn logged_login(&self, peer: PeerId, login: &Command, refusal: &Refusal) {
        self.record(|| AuditEvent::CallRefused {
            peer,
            call: login.kind().to_owned(),
            subject: login.subject(),
            request: Some(login.digest()),
            refusal: CallRefusal::Denied { detail: refusal.code() },
        })
        .await;
    }

    /// Records the CRLs that were refused in a piece of a set, each with its SHA-256. The log's own entry shows the
    /// piece as accepted, and must be the same at nodes of every release.
    pub(super) async fn crls(&self, peer: PeerId, piece: &Command, refused: &[(Sha256, Refusal)]) {
        let mut writes = Vec::with_capacity(refused.len());
        for (crl, refusal) in refused {
            let event = AuditEvent::CallRefused {
                peer: peer.clone(),
                call: "CRL of a set".to_owned(),
                subject: piece.subject(),
                request: Some(*crl),
                refusal: CallRefusal::Refused(refusal.clone()),
            };
            writes.push(self.record(move || event));
        }
        join_all(writes).await;
    }

    /// Records that something else of this peer was looked at and refused; `request` is what came.
    pub(super) async fn call(&self, peer: PeerId, call: &Call, request: &[u8], refusal: Refusal) {
        self.record(|| AuditEvent::CallRefused {
            peer,
            call: call.what.to_owned(),
            subject: call.subject,
            request: Some(digest(request)),
            refusal: CallRefusal::Refused(refusal),
        })
        .await;
    }

    /// Records that a query of the audit log was refused.
    pub(super) async fn query(&self, peer: PeerId, call: &SignedCall, refusal: &AuditRefusal) {
        let refusal = match refusal {
            AuditRefusal::Refused(refusal) => CallRefusal::Refused(refusal.clone()),
            AuditRefusal::Busy | AuditRefusal::Failed { .. } => return,
            denied => CallRefusal::Denied { detail: denied.to_string() },
        };
        self.record(|| AuditEvent::CallRefused {
            peer,
            call: format!("audit query in the name of {}", call.grant.grant.asker),
            subject: AuditSubject::default(),
            request: Some(call.digest()),
            refusal,
        })
        .await;
    }

    /// Records that a request of this peer was turned away unread, or in a role that is not the peer's. What this node
    /// only put off is no refusal.
    pub(super) async fn frame(&self, peer: PeerId, role: Role, request: Option<Bytes>, refusal: RpcRefusal) {
        let refusal = match refusal {
            RpcRefusal::WrongVersion { .. } => CallRefusal::WrongVersion,
            RpcRefusal::Malformed { detail } => CallRefusal::Malformed { detail },
            RpcRefusal::TooLarge { limit } => CallRefusal::TooLarge { limit },
            RpcRefusal::Unsupported { detail } => CallRefusal::Unsupported { detail },
            RpcRefusal::Denied { detail } => CallRefusal::Denied { detail },
            RpcRefusal::TooSlow | RpcRefusal::Busy { .. } | RpcRefusal::Failed { .. } => return,
        };
        // The request goes with its digest: it may be large, and the disk slow.
        self.record(move || AuditEvent::CallRefused {
            peer,
            call: role.to_string(),
            subject: AuditSubject::default(),
            request: request.map(|request| digest(&request)),
            refusal,
        })
        .await;
    }

    async fn record(&self, event: impl FnOnce() -> AuditEvent) {
        let now = clock::now();
        let writing = self.writing.try_acquire();
        // A store that has failed has logged that once.
        let may_write = self.bound.admits(now.as_secs()) && !matches!(self.local.health(), StoreHealth::Failed { .. });
        let (true, Ok(_writing)) = (may_write, writing) else {
            self.metrics.refusals_unrecorded.inc();
            return;
        };
        if let Err(error) = self.local.record(vec![AuditWrite::plain(AuditEntry::new(now, event()))]).await {
            tracing::error!(error = &error as &dyn std::error::Error, "a refusal cannot be recorded");
        }
    }
}

fn digest(request: &[u8]) -> Sha256 {
    Sha256::new(canonical::sha256(request))
}

/// A description of a request that may be refused, taken before the request is handed over.
pub(super) struct Call {
    pub(super) what: &'static str,
    subject: AuditSubject,
}

impl From<&CeremonyCall> for Call {
    fn from(call: &CeremonyCall) -> Self {
        let what = match call {
            CeremonyCall::Bound(bound) => return Self::from(&bound.secret),
            CeremonyCall::Round2(_) | CeremonyCall::Repair(_) | CeremonyCall::Seeds { .. } => "secret without terms",
            CeremonyCall::StateRoot { .. } => "state root",
            CeremonyCall::Remembered => "what is remembered",
            CeremonyCall::Starting { .. } => "start",
            CeremonyCall::StateMark { .. } => "state mark",
            CeremonyCall::Records { .. } => "kept records",
            CeremonyCall::Shares { .. } => "lost shares",
            CeremonyCall::Witness(_) => "checkpoint",
            CeremonyCall::Generation(_) => "message of a key generation",
            CeremonyCall::OriginProofs(_) => "proofs of origin",
            CeremonyCall::FindJournal(_) => "journal check",
        };
        Self { what, subject: AuditSubject::default() }
    }
}

impl From<&CeremonySecret> for Call {
    fn from(secret: &CeremonySecret) -> Self {
        let (what, ceremony, node) = match secret {
            CeremonySecret::Round2(message) => ("round-2 packages", Some(message.body.ceremony), Some(message.node)),
            CeremonySecret::Repair(message) => {
                ("parts of a repair", Some(message.part.body.ceremony), Some(message.part.node))
            }
            CeremonySecret::Seeds { .. } => ("seeds of a refresh", None, None),
        };
        Self { what, subject: AuditSubject { ceremony, node, ..AuditSubject::default() } }
    }
}

impl From<&KeyPacket> for Call {
    fn from(packet: &KeyPacket) -> Self {
        let subject =
            AuditSubject { order: Some(packet.order), credential: Some(packet.credential), ..AuditSubject::default() };
        Self { what: "packet of a dealt key", subject }
    }
}

impl From<&ImportPacket> for Call {
    fn from(packet: &ImportPacket) -> Self {
        Self { what: "import packet", subject: AuditSubject { order: Some(packet.order), ..AuditSubject::default() } }
    }
}
