//! Synthetic working days, written into the store and archive of a stopped node. The entries have real sizes, and random
//! bytes in place of signatures.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use tokio::task::block_in_place;
use warifu_archive::{Archive, AuditLog as _, StoreInfo};
use warifu_node::disk::config::StoreSection;
use warifu_node::disk::local::{AppliedWrite, LocalStore};
use warifu_node::disk::store::{Database, DatabaseOptions};
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::CEREMONY_CREDENTIALS_MAX;
use warifu_protocol::{
    AuditEntry, AuditEvent, Blob, CertificateHash, ClusterId, Command, CredentialId, DocumentDigest, DocumentKind,
    Enrolment, Epoch, LogEntry, Login, Name, NodeId, NonceId, OrderCommand, Request, Retention, SessionId,
    SessionOpening, Sha256, SignedRequest, Statement, SubjectFields, UnixMillis,
};
use warifu_testkit::{DAY, bytes16, name, node, order_body, session_key, statement, unapproved};

/// A holder's day: an opening, its login, and signatures.
pub(super) const ENTRIES_PER_HOLDER: u64 = 100;
pub(super) const SIGNATURES_PER_HOLDER: u32 = 98;
pub(super) const HOLDERS_PER_FACILITY: u32 = 20;
/// A holder signs every six minutes.
const PAUSE_MILLIS: u64 = 6 * 60 * 1000;
/// A node's default.
const SEGMENT_ENTRIES: u64 = 32_768;
/// The sizes of a My Number Card's certificate and signature.
const CARD_CERTIFICATE_BYTES: usize = 1_600;
const CARD_SIGNATURE_BYTES: usize = 256;

/// The working days of a number of holders.
pub(super) struct History {
    pub(super) cluster: ClusterId,
    pub(super) holders: u32,
    /// The start of day 0.
    pub(super) start: UnixMillis,
}

impl History {
    pub(super) fn holder(number: u32) -> Name {
        name(&format!("holder-{number}"))
    }

    pub(super) fn facility(holder: u32) -> Name {
        name(&format!("facility-{}", holder / HOLDERS_PER_FACILITY))
    }

    pub(super) const fn day(&self, day: u64) -> Range<UnixMillis> {
        self.start.plus(day * DAY)..self.start.plus((day + 1) * DAY)
    }

    /// Appends days to the log in a node's data directory, and moves the whole log into its archive.
    pub(super) async fn write(&self, data: &Path, node: NodeId, days: u64) -> anyhow::Result<()> {
        let options = DatabaseOptions { cache_bytes: StoreSection::default().local_cache_bytes };
        let open = || {
            anyhow::Ok(LocalStore::open_locked(Database::open(&data.join("local.redb"), options)?, node, self.cluster)?)
        };
        let local = block_in_place(open)?;
        let info = StoreInfo { cluster: self.cluster, node, store: local.meta().store, number: 0 };
        local.attach_archive(Archive::new(&data.join("archive"), Some(&data.join("archive-keys"))).store(info));
        let through = local.recorded_through()?;
        let close =
            || anyhow::Ok(local.close_segments(local.positions()?.end, SEGMENT_ENTRIES, &Retention::default())?);
        let mut unclosed = 0;
        local.record_applied(self.enrolments()?, through).await?;
        for day in 0..days {
            let (logins, sessions) = self.logins(day)?;
            local.record_applied(logins, through).await?;
            for seq in 1..=SIGNATURES_PER_HOLDER {
                local.record_applied(self.signatures(day, seq, &sessions)?, through).await?;
                unclosed += u64::from(self.holders);
                if unclosed >= SEGMENT_ENTRIES {
                    block_in_place(close)?;
                    unclosed = 0;
                }
            }
        }
        block_in_place(close)
    }

    fn enrolments(&self) -> anyhow::Result<Vec<AppliedWrite>> {
        let mut all = Vec::new();
        for number in 0..self.holders {
            let subject = SubjectFields::new("JP", None, format!("TRIAL Doctor {number}"), number.to_string())?;
            all.push(Enrolment { credential: credential(number), holder: Self::holder(number), subject });
        }
        let enrol = |part: &[Enrolment]| {
            let body = order_body(self.cluster, 1, self.start, OrderCommand::Enrol { enrolments: part.to_vec() });
            applied(self.start.minus(1), Command::Order(unapproved(body)))
        };
        all.chunks(CEREMONY_CREDENTIALS_MAX).map(enrol).collect()
    }

    fn logins(&self, day: u64) -> anyhow::Result<(Vec<AppliedWrite>, Vec<SessionId>)> {
        let (mut writes, mut sessions, key) = (Vec::new(), Vec::new(), session_key().public());
        for holder in 0..self.holders {
            let (at, credential, facility) = (self.time(day, 0, holder), credential(holder), Self::facility(holder));
            let statement = Statement { facility: facility.clone(), ..statement(self.cluster, credential, key, at) };
            let (session, terminal) = (statement.session(), statement.terminal);
            let opening = SessionOpening {
                statement,
                card_certificate: random(CARD_CERTIFICATE_BYTES),
                intermediates: Vec::new(),
                card_signature: random(CARD_SIGNATURE_BYTES),
                terminal_signature: random(64),
                possession: random(64),
                ocsp: None,
            };
            let (card, crls) = (CertificateHash::new(rand::random()), vec![Sha256::new(rand::random())]);
            let login = AuditEvent::Login(Login { index: 1, at, session, credential, facility, terminal, card, crls });
            writes.push(applied(at, Command::SessionOpened(opening))?);
            writes.push(AppliedWrite { entry: AuditEntry::new(at, login), record: None });
            sessions.push(session);
        }
        Ok((writes, sessions))
    }

    fn signatures(&self, day: u64, seq: u32, sessions: &[SessionId]) -> anyhow::Result<Vec<AppliedWrite>> {
        let sign = |(holder, session): (u32, &SessionId)| {
            let at = self.time(day, seq, holder);
            let request = Request {
                session: *session,
                seq,
                kind: DocumentKind::Prescription,
                document_id: format!("rx-{day}-{holder}-{seq}").parse()?,
                digest: DocumentDigest::new(rand::random()),
                signing_time: at,
            };
            let event = AuditEvent::DocumentShare {
                request: SignedRequest { request, signature: random(64) },
                credential: credential(holder),
                epoch: Epoch(1),
                certificate: CertificateHash::new(rand::random()),
                rendered: Sha256::new(rand::random()),
                nonce: NonceId::new([0; 16]),
                signers: [1, 2, 3].map(node).into(),
                coordinator: name("coordinator-1"),
            };
            Ok(AppliedWrite { entry: AuditEntry::new(at, event), record: None })
        };
        (0..).zip(sessions).map(sign).collect()
    }

    fn time(&self, day: u64, step: u32, holder: u32) -> UnixMillis {
        let within = u64::from(holder) * PAUSE_MILLIS / u64::from(self.holders);
        self.day(day).start.plus(u64::from(step) * PAUSE_MILLIS + within)
    }
}

fn applied(at: UnixMillis, command: Command) -> anyhow::Result<AppliedWrite> {
    let (kind, record) = (command.kind().to_owned(), LogEntry::new(at, command).encode()?);
    let event = AuditEvent::EntryApplied { index: 1, entry: Sha256::new(sha256(&record)), kind, refusal: None };
    Ok(AppliedWrite { entry: AuditEntry::new(at, event), record: Some(Arc::from(record)) })
}

fn credential(holder: u32) -> CredentialId {
    CredentialId::new(bytes16(holder.into()))
}

fn random(len: usize) -> Blob {
    let mut bytes = vec![0; len];
    rand::RngCore::fill_bytes(&mut rand::thread_rng(), &mut bytes);
    Blob(bytes)
}
