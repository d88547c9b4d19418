//! Evidence from the archive of a real registry, across switches of keys and handovers of cards.

use std::ops::Range;

use rcgen::SigningKey as _;
use warifu_archive::{Archive, ArchiveError, AuditLog, Kept, LoggedEntry, StoreInfo};
use warifu_core::audit::{MemoryTree, checkpoint_note, cosignature};
use warifu_core::registry::login;
use warifu_document::{Embedding, canonical_digest, sample};
use warifu_pki::ocsp::CertificateStatus;
use warifu_prescription::{SignatureFields, render_with};
use warifu_protocol::audit_query::{Filter, KIND_SIGNATURE};
use warifu_protocol::canonical::sha256;
use warifu_protocol::directory::Naming;
use warifu_protocol::{
    AuditEntry, AuditEvent, Blob, Command, CredentialId, DocumentKind, Epoch, LogEntry, OrderCommand, Period, Request,
    Retention, RetentionOrder, RetentionRule, RosterChain, SessionId, SessionOpening, Sha256, SignedRequest,
    SubjectFields,
};
use warifu_report::facts::HandoverStep;
use warifu_testkit::{Card, DAY, HOUR, NOW, World, identity, name, node, session_key, trial_key_pair};
use warifu_threshold::Suite;
use warifu_threshold::rsa::KeySize;

use super::super::{ReportVerdict, Verification, prove, verify};
use super::named;
use super::story::recorded;
use crate::Silent;
use crate::audit::report::prepare;
use crate::audit::{ArchiveCopy, Auditor};

#[derive(Default)]
struct Log {
    entries: Vec<(Vec<u8>, Option<Blob>)>,
    tree: MemoryTree,
}

impl AuditLog for Log {
    fn positions(&self) -> Result<Range<u64>, ArchiveError> {
        Ok(0..self.entries.len() as u64)
    }

    fn read(&self, from: u64, limit: usize) -> Result<Vec<LoggedEntry>, ArchiveError> {
        let entries = (0..).zip(&self.entries).skip(from as usize).take(limit);
        Ok(entries.map(|(position, (bytes, _))| LoggedEntry { position, bytes: bytes.clone() }).collect())
    }

    /// The log is closed as one segment, which needs no earlier hashes.
    fn hashes(&self, indexes: &[u64]) -> Result<Vec<Sha256>, ArchiveError> {
        assert!(indexes.is_empty());
        Ok(Vec::new())
    }

    fn root(&self, _: u64) -> Result<Sha256, ArchiveError> {
        Ok(self.tree.checkpoint().root)
    }

    fn kept(&self, position: u64) -> Result<Kept, ArchiveError> {
        Ok(self.entries[position as usize].1.clone().map_or(Kept::Absent, |record| Kept::Record(record.0)))
    }
}

/// Node 1, and one holder.
struct Site {
    world: World,
    credential: CredentialId,
    log: Log,
    /// The entries of the world that the log has.
    applied: usize,
    directory: tempfile::TempDir,
}

/// The number of a trial key, and its certificate.
type Key = (usize, Blob);

impl Site {
    fn new() -> (Self, Card) {
        let (world, [holder, _]) = World::ready();
        let directory = tempfile::tempdir().unwrap();
        (Self { world, credential: holder.credential, log: Log::default(), applied: 0, directory }, holder.card)
    }

    fn archive(&self) -> Archive {
        Archive::new(&self.directory.path().join("archive"), Some(&self.directory.path().join("keys")))
    }

    /// Logs the commands that were applied meanwhile, and then an event.
    fn log(&mut self, event: AuditEvent) {
        let commands = (1..).zip(&self.world.entries).skip(self.applied).map(|(index, bytes)| {
            let entry = LogEntry::decode(bytes).unwrap();
            let (event, record) = recorded(index, &entry);
            (AuditEntry::new(entry.at, event), record.filter(|_| entry.command.is_kept()))
        });
        for (entry, record) in commands.chain([(AuditEntry::new(self.world.now, event), None)]) {
            self.log.tree.push(&entry.encode());
            self.log.entries.push((entry.encode(), record));
        }
        self.applied = self.world.entries.len();
    }

    fn switch(&mut self, number: u8) -> Key {
        let proof = self.world.switch_as_if(self.credential, [0xa0 + number; 16].into(), number.into());
        self.archive().keep_origin_proof(&proof).unwrap();
        (number.into(), self.world.credential(self.credential).certificate.unwrap().der)
    }

    /// Opens a session, and returns its first request.
    fn log_in(&mut self, card: &Card) -> Request {
        let session = self.world.must_open(self.credential, card);
        self.logged_in(session)
    }

    /// Logs the login that has just opened a session, and returns its first request.
    fn logged_in(&mut self, session: SessionId) -> Request {
        self.log(AuditEvent::Login(login(&self.world.store, self.world.entries.len() as u64, session).unwrap()));
        let kind = DocumentKind::Prescription;
        let digest = canonical_digest(sample::prescription("rx-1").as_bytes(), kind).unwrap();
        Request { session, seq: 1, kind, document_id: "rx-1".parse().unwrap(), digest, signing_time: self.world.now }
    }

    fn sign(&mut self, request: &Request, (number, certificate): &Key) -> Vec<u8> {
        let Request { kind, digest: document, signing_time, .. } = *request;
        let certificate = certificate.as_slice();
        let fields = SignatureFields { kind, request: request.hash(), document, signing_time, certificate };
        let rendered = render_with(&fields, Suite::Rsa(KeySize::Rsa2048)).unwrap();
        self.log(AuditEvent::DocumentShare {
            request: SignedRequest { request: request.clone(), signature: session_key().sign(&request.message()) },
            credential: self.credential,
            epoch: Epoch(1),
            certificate: sha256(certificate).into(),
            rendered: sha256(&rendered.signed_info).into(),
            nonce: [0; 16].into(),
            signers: vec![node(1)],
            coordinator: name("coordinator-1"),
        });
        let signature = trial_key_pair(number + 1).sign(&rendered.signed_info).unwrap();
        let element = rendered.signature_element(&signature);
        Embedding::new(sample::prescription("rx-1"), kind).unwrap().signed(&element).into_bytes()
    }

    /// Writes the archive, without what this retention has erased.
    fn close(&self, retention: &Retention) {
        let World { genesis, now, .. } = &self.world;
        let cluster = genesis.cluster();
        let store = self.archive().store(StoreInfo { cluster, node: node(1), store: [7; 16].into(), number: 0 });
        let checkpoint = self.log.tree.checkpoint();
        let orders = self.world.entries.iter().filter_map(|bytes| match LogEntry::decode(bytes).unwrap().command {
            Command::Order(order) if matches!(order.body.command, OrderCommand::SetStatusSources { .. }) => Some(order),
            _ => None,
        });
        store.describe(genesis, &RosterChain::verify(genesis, orders.collect(), &[]).unwrap(), retention).unwrap();
        store.close(&self.log, 0, checkpoint.size, retention).unwrap();
        let note = checkpoint_note(&identity(cluster, 1), 0, &checkpoint);
        let line = cosignature(&identity(cluster, 2), 0, &note, *now);
        store.store_checkpoint(checkpoint.size, &(note + &line)).unwrap();
    }

    fn copy(&self) -> ArchiveCopy {
        let path = self.directory.path();
        ArchiveCopy { directory: path.join("archive"), keys: Some(path.join("keys")), index: None }
    }
}

async fn judged(auditor: &Auditor, document: &[u8]) -> Verification {
    let evidence = prove(auditor, document, &Silent).await.unwrap();
    assert_eq!(evidence.format, "warifu-evidence-v3", "release 0.5.0 would call a record of version 6 refuted");
    verify(&evidence.to_bytes(), document, auditor.genesis())
}

#[tokio::test]
async fn request_under_two_keys_proves_both_signatures() {
    let (mut site, card) = Site::new();
    let former = site.switch(1);
    let request = site.log_in(&card);
    let present = site.switch(2);
    let record = site.world.credential(site.credential);
    let warifu_pki::CertificateKey::Rsa { pkcs1, .. } = record.key.unwrap().public_key() else { panic!("an RSA key") };
    let certificate = site.world.signing_ca.certify(77, &pkcs1, &record.subject, "Medical Doctor", |_| {});
    let again = (2, certificate.clone());
    let credential = site.credential;
    site.world.must_order(OrderCommand::InstallCertificate { credential, certificate, intermediates: Vec::new() });
    // The former key signs last, and well after the switch, as at sites that are behind.
    site.world.now = site.world.now.plus(HOUR);
    let request = Request { signing_time: site.world.now, ..request };
    let documents = [present, again, former].map(|key| site.sign(&request, &key));
    site.close(&Retention::default());
    let auditor = Auditor::of_archives(&site.world.genesis, &[site.copy()], &Silent).await.unwrap();
    for document in documents {
        let verification = judged(&auditor, &document).await;
        assert_eq!(verification.verdict, ReportVerdict::Proved, "{:#?}", verification.lines());
        assert!(named(&verification, ReportVerdict::Proved).contains(&"origin"), "{:#?}", verification.lines());
    }
    let signatures = Filter { kinds: vec![KIND_SIGNATURE.to_owned()], ..Filter::default() };
    assert_eq!(auditor.search(&signatures, 10, &Silent).await.unwrap().rows.len(), 1);
    let period = warifu_report::Period { from: NOW, to: NOW.plus(DAY) };
    let sample = prepare(&auditor, period, &Silent).await.unwrap().report.facts.sample;
    assert_eq!((sample.documents, sample.roles_checked, sample.defects.len()), (1, 1, 0));
}

#[tokio::test]
async fn evidence_spans_two_handovers_after_login_erasure() {
    let (mut site, first) = Site::new();
    let key = site.switch(1);
    let request = site.log_in(&first);
    let early = site.sign(&request, &key);
    let [second, third] = [7_001, 7_002].map(|serial| Card::p384(&site.world.card_ca, serial, |_| {}));
    site.world.must_hand_over(site.credential, &first, &second, 10);
    site.world.must_hand_over(site.credential, &second, &third, 11);
    site.world.now = NOW.plus(40 * DAY);
    site.world.renew_lists(12);
    let request = site.log_in(&third);
    let late = site.sign(&request, &key);
    let mut retention = Retention { rule: RetentionRule { log_years: 10, card_years: 0 }, ..Retention::default() };
    retention.apply(RetentionOrder::EraseCards { through: Period::of(NOW) }, 1_000, site.world.now).unwrap();
    site.close(&retention);

    let auditor = Auditor::of_archives(&site.world.genesis, &[site.copy()], &Silent).await.unwrap();
    assert_eq!(judged(&auditor, &early).await.verdict, ReportVerdict::Incomplete, "its login is erased");
    let verification = judged(&auditor, &late).await;
    assert_eq!(verification.verdict, ReportVerdict::Proved, "{:#?}", verification.lines());
    let links = Vec::from_iter(verification.checks.iter().filter(|check| check.name == "handover"));
    assert_eq!(links.len(), 2);
    for (link, card) in links.into_iter().zip([second, first]) {
        let start = format!("My Number Card {:.12}", card.hash().to_string());
        assert!(link.reason.starts_with(&start) && link.reason.contains("op-1 and op-2 bound"), "{link:?}");
    }
    let period = warifu_report::Period { from: NOW, to: NOW.plus(DAY) };
    let facts = prepare(&auditor, period, &Silent).await.unwrap().report.facts;
    let handovers = facts.supplement.unwrap().renewals.unwrap().handovers;
    assert_eq!(
        Vec::from_iter(handovers.iter().map(|one| one.step)),
        [HandoverStep::Made, HandoverStep::Used].repeat(2)
    );
    assert_eq!(facts.bindings.len(), 4, "two first cards and two renewed ones");

    let sealed = [ArchiveCopy { keys: None, ..site.copy() }];
    let auditor = Auditor::of_archives(&site.world.genesis, &sealed, &Silent).await.unwrap();
    let made = Filter { kinds: vec![HandoverStep::Made.kind().to_owned()], ..Filter::default() };
    let rows = auditor.search(&made, 10, &Silent).await.unwrap().rows;
    assert_eq!(Vec::from_iter(rows.iter().map(|row| row.labels.credential)), [None; 2], "the records are sealed");
}

#[tokio::test]
async fn a_search_says_which_name_certificate_or_card_an_order_changed() {
    let (mut site, card) = Site::new();
    let credential = site.credential;
    let certificate = warifu_pki::Certificate::parse(site.switch(1).1.as_slice()).unwrap();
    let subject = SubjectFields::new("JP", None, "Hanako Suzuki", "7").unwrap();
    let names = vec![Naming::Holder { credential, kanji: "鈴木 花子".parse().ok(), kana: None }];
    site.world.must_order(OrderCommand::Rename { credential, subject });
    site.world.must_order(OrderCommand::RecordNames { names, with_keys: false });
    site.world.must_order(OrderCommand::SuspendBinding { credential, card: card.hash() });
    site.log(AuditEvent::Alarm { text: String::new() });
    site.close(&Retention::default());

    let auditor = Auditor::of_archives(&site.world.genesis, &[site.copy()], &Silent).await.unwrap();
    let hers = Filter { credential: Some(credential), ..Filter::default() };
    let rows = auditor.search(&hers, 100, &Silent).await.unwrap().rows;
    let digits = format!("card {:.12}", card.hash().to_string());
    for (kind, change) in [
        ("credential-renamed", "now Hanako Suzuki, number 7"),
        ("names-recorded", "now 鈴木 花子"),
        ("key-switched", &format!("serial {}", hex::encode(certificate.serial().as_bytes()))),
        ("authenticator-bound", &digits),
        ("authenticator-suspended", &digits),
    ] {
        assert!(rows.iter().any(|row| row.kind == kind && row.full_detail().ends_with(change)), "{kind}: {rows:#?}");
    }
    let mut exported = Vec::new();
    auditor.export(&hers, 100, |part| exported.extend_from_slice(&part.rows), &Silent).await.unwrap();
    assert_eq!(exported, rows);
}

#[tokio::test]
async fn evidence_has_the_answer_of_a_login_whichever_record_brought_it() {
    let (mut site, card) = Site::new();
    let key = site.switch(1);
    site.world.must_order(OrderCommand::SetStatusSources { sources: vec![site.world.card_ca.ocsp_source()] });
    let [stapled, brought] = [NOW.minus(2 * HOUR), NOW.minus(HOUR)]
        .map(|at| site.world.card_ca.answer(card.der.as_slice(), CertificateStatus::Good, at, None));
    let mut signed = Vec::new();
    // The second login uses the answer of the first one, and the third one an answer that came by itself.
    for (before, ocsp, used) in
        [(None, Some(&stapled), &stapled), (None, None, &stapled), (Some(&brought), None, &brought)]
    {
        if let Some(answer) = before {
            site.world.must(Command::CardStatus(answer.clone()));
        }
        let statement = site.world.statement(site.credential);
        let (session, ocsp) = (statement.session(), ocsp.map(|one| one.answer.clone()));
        site.world.must(Command::SessionOpened(SessionOpening { ocsp, ..site.world.opening(statement, &card) }));
        let request = site.logged_in(session);
        signed.push((site.sign(&request, &key), used.answer.clone()));
    }
    site.close(&Retention::default());

    let auditor = Auditor::of_archives(&site.world.genesis, &[site.copy()], &Silent).await.unwrap();
    for (document, answer) in signed {
        assert_eq!(prove(&auditor, &document, &Silent).await.unwrap().crls, [answer]);
        let verification = judged(&auditor, &document).await;
        assert_eq!(verification.verdict, ReportVerdict::Proved, "{:#?}", verification.lines());
    }
    let answers = Filter { kinds: vec!["card-status".to_owned()], ..Filter::default() };
    assert_eq!(auditor.search(&answers, 10, &Silent).await.unwrap().rows.len(), 1);
    let period = warifu_report::Period { from: NOW, to: NOW.plus(DAY) };
    let report = prepare(&auditor, period, &Silent).await.unwrap();
    assert!(report.to_html().contains("its own CRLs → OCSP"));
    assert_eq!(report.report.facts.supplement.unwrap().status_sources, [site.world.card_ca.ocsp_source()]);
}
