//! The history of the trial cluster, in which every kind of entry and order is applied.
//!
//! The kept inputs name a legacy genesis, so the history begins with its upgrade and conversion. All else happens in a
//! strict cluster at the newest version.

use anyhow::{Context as _, bail};
use aws_lc_rs::encoding::{AsDer as _, PublicKeyX509Der};
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use frost_ed25519::SigningKey;
use rand::rngs::OsRng;
use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use warifu_client::card::{Card, CardDescription, CardError, Pin, PinEntry, PinState};
use warifu_client::handover::HandoverCode;
use warifu_client::keys::{KeyKind, LocalKey, TerminalKey};
use warifu_client::terminal::{LoginTerms, close, close_by_card, prepare};
use warifu_core::import::{ImportSeed, packet_plaintext};
use warifu_core::registry::Registry as _;
use warifu_desk::credential::{bind_command, with_notice};
use warifu_pki::{CertificateKey, CertificateSerial, assemble_csr, render_csr};
use warifu_protocol::canonical::sha256;
use warifu_protocol::clients::{ClientAction, ClientChange, OrderedRole};
use warifu_protocol::directory::{Annotation, Naming};
use warifu_protocol::handover::{HandoverAction, HandoverStatement, SignedHandover};
use warifu_protocol::stop_reason::{CredentialStop, LeakedKey, OrderedReason};
use warifu_protocol::wire::Applied;
use warifu_protocol::{
    AuthenticatorKind, Blob, BootId, CeremonyAbort, CeremonyAccusation, CeremonyId, CeremonyOverdue, CertificateHash,
    Checkpoint, Command, Conversion, CredentialId, CrlSet, EncodedPoint, Enrolment, Epoch, EpochReceipt, EpochRetired,
    ImportAbort, ImportConfirm, ImportFailure, ImportPacket, KeyImport, KeyRules, LOG_ENTRY_VERSION_SERVED, NodeId,
    NodeStarted, OrderCommand, OrderId, Policy, RefreshStart, RepairAbort, RepairAccusation, RepairConfirm, RepairPart,
    RepairPartKind, RepairStart, RosterChain, SessionId, SessionOpening, Sha256, SharesFound, SharesLost, StoreId,
    SubjectFields, TerminalId, log_entry_version,
};
use warifu_testkit::{HOUR, coordinator_entry, node_entry_of};
use warifu_trial::pki::{RevocationReason, Revoked};

use super::dealing::deal as deal_keys;
use super::trial::{SECOND_KEYS, Trial, ceremony_of};

const CLINIC: &str = "clinic-1";

/// What is left of it beside the log.
pub(crate) struct Life {
    pub(crate) doctor: CredentialId,
    /// The doctor's key, whole, as only a trial has it.
    pub(crate) key: SigningKey,
    pub(crate) card: Vec<u8>,
    /// A session that is still open, and its key.
    pub(crate) session: (SessionId, LocalKey),
    /// An import, the first site's packet of it, and what that holds once it is opened.
    pub(crate) import: (KeyImport, ImportPacket, Vec<u8>),
    /// A credential whose key is dealt and not in use, and its epoch.
    pub(crate) being_dealt: (CredentialId, Epoch),
}

/// A card in memory that takes any PIN.
struct TrialCard {
    key: EcdsaKeyPair,
    certificate: Vec<u8>,
}

impl TrialCard {
    fn issue(trial: &Trial, serial: u8) -> anyhow::Result<Self> {
        let key = EcdsaKeyPair::generate(&ECDSA_P384_SHA384_FIXED_SIGNING)?;
        let spki: PublicKeyX509Der<'_> = key.public_key().as_der()?;
        let certificate =
            trial.jpki.issue_card_certificate(spki.as_ref(), &CertificateSerial::new(&[serial])?, trial.validity())?;
        Ok(Self { key, certificate })
    }

    fn hash(&self) -> CertificateHash {
        CertificateHash::new(sha256(&self.certificate))
    }
}

impl Card for TrialCard {
    fn describe(&self) -> CardDescription {
        let (name, location) = ("trial".to_owned(), "memory".to_owned());
        CardDescription {
            name,
            location,
            trial: true,
            kind: None,
            pin_state: PinState::Unknown,
            pin_entry: PinEntry::Here,
        }
    }

    fn certificate(&mut self) -> Result<Vec<u8>, CardError> {
        Ok(self.certificate.clone())
    }

    fn sign(&mut self, _: &Pin, message: &[u8]) -> Result<Vec<u8>, CardError> {
        let signature = self.key.sign(&SystemRandom::new(), message);
        signature.map(|signature| signature.as_ref().to_vec()).map_err(|_| CardError::Crypto { doing: "signing" })
    }
}

pub(crate) fn live(trial: &mut Trial) -> anyhow::Result<Life> {
    upgrade(trial)?;
    convert(trial)?;
    pin_authorities(trial)?;
    load_lists(trial)?;
    let desk = equip(trial)?;
    let (doctor, ceremony) = enrol(trial, 1)?;
    let key = SigningKey::new(&mut trial.rng);
    trial.finish(ceremony, &key)?;
    certify(trial, doctor, &key)?;
    let old_card = use_cards(trial, doctor, &desk)?;
    let mut card = hand_over(trial, doctor, &desk, old_card)?;
    generate_with_trouble(trial)?;
    refresh(trial, doctor, &key)?;
    let import = import(trial)?;
    let being_dealt = deal_keys(trial)?;
    super::next_key::change_key(trial, doctor)?;
    super::inbox::use_inbox(trial)?;
    revise(trial)?;
    let answer = super::ocsp::change_source(trial, &card.certificate)?;
    let session = open(trial, doctor, &desk, &mut card, Some(answer))?;
    name_members(trial)?;
    Ok(Life { doctor, key, card: card.certificate, session, import, being_dealt })
}

fn name_members(trial: &mut Trial) -> anyhow::Result<()> {
    let id = *trial.site_ids().first().context("a site")?;
    let sites = vec![warifu_protocol::SiteName { id, name: "大阪".parse()? }];
    trial
        .order(OrderCommand::SetRosterNames { names: warifu_protocol::RosterNames { officers: Vec::new(), sites } })?;
    Ok(())
}

fn upgrade(trial: &mut Trial) -> anyhow::Result<()> {
    let site = *trial.site_ids().first().context("a site")?;
    start(trial, 1, LOG_ENTRY_VERSION_SERVED)?;
    trial.testify(site, warifu_protocol::ConsentDemand {}, Command::ConsentDemanded)?;
    start(trial, 2, log_entry_version())?;
    trial.testify(site, warifu_protocol::backup::BackupStep::Open { after: 0 }, Command::Backup)?;
    Ok(())
}

fn start(trial: &mut Trial, incarnation: u8, log_version: u16) -> anyhow::Result<()> {
    for site in trial.site_ids() {
        let started = NodeStarted {
            store: StoreId::new([site.get(); StoreId::LEN]),
            incarnation: incarnation.into(),
            boot: BootId::new([incarnation << 4 | site.get(); BootId::LEN]),
            earlier: trial.world.store.node(site)?.iter().map(|record| record.boot).collect(),
            audit_size: 3,
            raft_index: 1,
            log_version,
        };
        trial.testify(site, started, Command::NodeStarted)?;
        trial.testify(site, Checkpoint { size: 3, root: Sha256::new([3; 32]) }, Command::CheckpointWitnessed)?;
    }
    Ok(())
}

fn convert(trial: &mut Trial) -> anyhow::Result<()> {
    // The kept inputs depend on the draws of the later steps.
    let draws = std::mem::replace(&mut trial.rng, ChaCha20Rng::seed_from_u64(1));
    trial.order(OrderCommand::MakeStrict(Conversion {
        chain: RosterChain::founded(&trial.world.genesis).hash(),
        unconsented: Vec::new(),
        applicant_cas: Vec::new(),
        administrators: Vec::new(),
    }))?;
    trial.order(OrderCommand::SetKeyRules { rules: KeyRules::ALLOW_ALL })?;
    trial.rng = draws;
    Ok(())
}

/// Those of this run come to those of the genesis, which issue nothing any more.
fn pin_authorities(trial: &mut Trial) -> anyhow::Result<()> {
    let pinned = trial.world.store.cluster()?.anchors;
    let own = [trial.hpki.anchor(), trial.jpki.anchor()].into_iter().filter(|anchor| !pinned.contains(anchor));
    let anchors = pinned.iter().cloned().chain(own).collect();
    trial.order(OrderCommand::UpdateAnchors { anchors })?;
    Ok(())
}

/// The revocation lists, without which nothing is certified or bound.
fn load_lists(trial: &mut Trial) -> anyhow::Result<()> {
    let (now, until) = (trial.world.now, trial.world.now.plus(24 * HOUR));
    for der in [trial.hpki.crl(1, &[], now, until)?, trial.jpki.crl(1, &[], now, until)?] {
        load_list(trial, der, 1)?;
    }
    let newer = [trial.hpki.crl(2, &[], now, until)?, trial.jpki.crl(2, &[], now, until)?];
    let set = CrlSet::pack(newer.iter().map(Vec::as_slice));
    let Applied::CrlExpected { order, .. } = trial.order(set.announce(Vec::new()))? else {
        bail!("no lists are expected")
    };
    for (index, piece) in (0..).zip(set.pieces()) {
        trial.say(Command::CrlChunk { order, index, bytes: Blob(piece.clone()) })?;
    }
    Ok(())
}

pub(crate) fn load_list(trial: &mut Trial, der: Vec<u8>, number: u64) -> anyhow::Result<()> {
    let Applied::CrlExpected { order, next } = trial.order(OrderCommand::update_crl(&der, number, None))? else {
        bail!("no list is expected")
    };
    trial.say(Command::CrlChunk { order, index: next, bytes: Blob(der) })?;
    Ok(())
}

/// A clinic with one terminal, and one that was taken out of use.
fn equip(trial: &mut Trial) -> anyhow::Result<TerminalKey> {
    let desk = TerminalKey::generate(KeyKind::Ed25519)?;
    let old = TerminalId::new([0x7e; TerminalId::LEN]);
    trial.order(OrderCommand::EnrolFacility { facility: CLINIC.parse()? })?;
    for terminal in [old, desk.terminal] {
        trial.order(OrderCommand::EnrolTerminal { terminal, facility: CLINIC.parse()?, key: desk.public() })?;
    }
    trial.order(OrderCommand::RetireTerminal { terminal: old })?;
    let (role, facilities) = (OrderedRole::Platform, vec![CLINIC.parse()?]);
    for action in [
        ClientAction::Admit { role, key: [0x5b; 32].into(), facilities: Vec::new() },
        ClientAction::AddFacilities { facilities: facilities.clone() },
        ClientAction::WithdrawFacilities { facilities },
        ClientAction::Remove { role },
    ] {
        trial.order(OrderCommand::ChangeClient(ClientChange { client: "ehr".parse()?, action }))?;
    }
    trial.order(OrderCommand::EnrolFacility { facility: "closed".parse()? })?;
    trial.order(OrderCommand::EndFacility { facility: "closed".parse()? })?;
    Ok(desk)
}

pub(crate) fn enrolment(number: u8) -> anyhow::Result<Enrolment> {
    let subject = SubjectFields::new("JP", None, "TRIAL Ishi", number.to_string())?;
    Ok(Enrolment {
        credential: CredentialId::new([number; CredentialId::LEN]),
        holder: format!("dr-{number}").parse()?,
        subject,
    })
}

fn enrol(trial: &mut Trial, number: u8) -> anyhow::Result<(CredentialId, CeremonyId)> {
    let enrolment = enrolment(number)?;
    let credential = enrolment.credential;
    Ok((credential, trial.begin(OrderCommand::Enrol { enrolments: vec![enrolment] })?))
}

/// A signature of a whole key, as t sites would make it.
pub(crate) fn sign(key: &SigningKey, message: &[u8]) -> anyhow::Result<[u8; 64]> {
    key.sign(OsRng, message).serialize()?.try_into().ok().context("a signature has 64 bytes")
}

fn certify(trial: &mut Trial, credential: CredentialId, key: &SigningKey) -> anyhow::Result<()> {
    let record = trial.world.store.credential(credential)?.context("a credential")?;
    let info =
        render_csr(&record.subject, &CertificateKey::Ed25519(record.key.context("a generated key")?.group_key)).info;
    let csr = assemble_csr(&info, &sign(key, &info)?)?;
    let certificate = Blob(trial.hpki.issue_signing_certificate(&csr, &["Medical Doctor"], trial.validity())?);
    trial.order(OrderCommand::InstallCertificate { credential, certificate, intermediates: Vec::new() })?;
    Ok(())
}

fn pin() -> anyhow::Result<Pin> {
    Ok(Pin::new("4711".to_owned())?)
}

fn open(
    trial: &mut Trial,
    credential: CredentialId,
    desk: &TerminalKey,
    card: &mut TrialCard,
    ocsp: Option<Blob>,
) -> anyhow::Result<(SessionId, LocalKey)> {
    let terms = LoginTerms {
        cluster: trial.world.cluster(),
        credential,
        facility: CLINIC.parse()?,
        not_before: trial.world.now,
        life_millis: HOUR,
        max_signatures: 10,
    };
    let key = LocalKey::generate(KeyKind::Ed25519)?;
    let opening = SessionOpening { ocsp, ..prepare(&terms, desk, &key, card, &pin()?, Vec::new())? };
    match trial.say(Command::SessionOpened(opening))? {
        Applied::SessionOpened(session) => Ok((session, key)),
        other => bail!("no session but {other:?}"),
    }
}

/// A card is bound, used, stopped and found again; another one is on its way and comes to nothing.
fn use_cards(trial: &mut Trial, credential: CredentialId, desk: &TerminalKey) -> anyhow::Result<TrialCard> {
    let (cluster, kind) = (trial.world.cluster(), AuthenticatorKind::MyNumberCard);
    let (mut bound, mut further) = (TrialCard::issue(trial, 1)?, TrialCard::issue(trial, 2)?);
    trial.order(bind_command(cluster, credential, kind, Vec::new(), &mut bound, &pin()?)?)?;
    let (session, key) = open(trial, credential, desk, &mut bound, None)?;
    trial.say(Command::SessionClosed(close(session, &key)?))?;
    let (session, _) = open(trial, credential, desk, &mut bound, None)?;
    trial.order(OrderCommand::CloseSession { session })?;
    let (session, _) = open(trial, credential, desk, &mut bound, None)?;
    trial.say(Command::SessionClosedByCard(close_by_card(session, &mut bound, &pin()?)?))?;
    trial.order(OrderCommand::Suspend { credential })?;
    trial.order(OrderCommand::Resume { credential })?;
    trial.order(with_notice(bind_command(cluster, credential, kind, Vec::new(), &mut further, &pin()?)?))?;
    trial.order(OrderCommand::SuspendBinding { credential, card: bound.hash() })?;
    trial.order(OrderCommand::ResumeBinding { credential, card: bound.hash() })?;
    trial.order(OrderCommand::UnbindAuthenticator { credential, card: further.hash() })?;
    trial.order(OrderCommand::Rename { credential, subject: SubjectFields::new("JP", None, "TRIAL Yakuzai", "1")? })?;
    trial.order(OrderCommand::Annotate { credential, note: "married".parse()? })?;
    trial.order(OrderCommand::AnnotateAll { notes: vec![Annotation { credential, note: "moved".parse()? }] })?;
    let names = vec![Naming::Holder { credential, kanji: Some("薬剤 花子".parse()?), kana: None }];
    trial.order(OrderCommand::RecordNames { names, with_keys: false })?;
    Ok(bound)
}

/// The card makes a handover and is renewed.
fn hand_over(
    trial: &mut Trial,
    credential: CredentialId,
    desk: &TerminalKey,
    mut old: TrialCard,
) -> anyhow::Result<TrialCard> {
    let cluster = trial.world.cluster();
    let at = trial.world.now;
    let code = HandoverCode::generate();
    let action = HandoverAction::Make { key: code.public(), not_after: at.plus(HOUR) };
    let statement =
        HandoverStatement { cluster, credential, facility: CLINIC.parse()?, terminal: desk.terminal, at, action };
    trial.say(Command::Handover(SignedHandover {
        card_certificate: Blob(old.certificate.clone()),
        intermediates: Vec::new(),
        card_signature: Blob(old.sign(&pin()?, &statement.message())?),
        terminal_signature: desk.key.sign(&statement.terminal_message())?,
        statement,
    }))?;
    let superseded = Revoked { serial: CertificateSerial::new(&[1])?, since: at, reason: RevocationReason::Superseded };
    let der = trial.jpki.authority().dated_crl(None, 3, &[superseded], at, at.plus(24 * HOUR))?;
    load_list(trial, der, 3)?;
    let mut renewed = TrialCard::issue(trial, 3)?;
    let first = bind_command(cluster, credential, AuthenticatorKind::MyNumberCard, Vec::new(), &mut renewed, &pin()?)?;
    let OrderCommand::BindAuthenticator { binding, certificate, intermediates, card_signature, .. } = first else {
        bail!("no binding")
    };
    let handover = code.approve(&binding);
    trial.order(OrderCommand::BindByHandover {
        binding,
        certificate,
        intermediates,
        card_signature,
        old_card: old.hash(),
        handover,
    })?;
    Ok(renewed)
}

/// A key is generated at the fourth attempt, by all sites but the last, which is given its share by a repair. Then the
/// key is destroyed.
fn generate_with_trouble(trial: &mut Trial) -> anyhow::Result<()> {
    let (credential, ceremony) = enrol(trial, 2)?;
    let sites = trial.site_ids();
    let (first, last) = (*sites.first().context("a site")?, *sites.last().context("a site")?);
    trial.testify(
        last,
        CeremonyAbort { ceremony, attempt: 1, culprit: None, credential: None },
        Command::CeremonyAbort,
    )?;
    trial.world.now = trial.world.now.plus(trial.world.genesis.body().policy.ceremony_millis_max);
    trial.testify(first, CeremonyOverdue { ceremony, attempt: 2 }, Command::CeremonyOverdue)?;
    trial.broadcast(ceremony)?;
    // Nothing is wrong with the package, so that the accuser is left out.
    let accusation = CeremonyAccusation { ceremony, attempt: 3, culprit: first, credential, round2: None };
    trial.testify(last, accusation, Command::CeremonyAccused)?;
    let key = SigningKey::new(&mut trial.rng);
    let shares = trial.finish(ceremony, &key)?;

    let boot = trial.world.store.node(last)?.context("it has started")?.boot;
    let repair = ceremony_of(trial.testify(
        last,
        RepairStart { boot, credentials: vec![credential] },
        Command::RepairStarted,
    )?)?;
    let begun = trial.help(repair, &shares)?;
    let (scalar, liar) = ([1; 32], *begun.helpers.first().context("a helper")?);
    let hashes = vec![Sha256::new(sha256(&scalar))];
    let part = RepairPart { ceremony: repair, attempt: begun.attempt, to: last, kind: RepairPartKind::Sigma, hashes };
    let part = trial.signed(liar, part)?;
    trial.testify(last, RepairAccusation { part, place: 0, scalar }, Command::RepairAccused)?;
    let abort = RepairAbort { ceremony: repair, attempt: begun.attempt + 1, silent: Vec::new() };
    trial.testify(last, abort, Command::RepairAborted)?;
    let attempt = trial.help(repair, &shares)?.attempt;
    trial.testify(last, RepairConfirm { ceremony: repair, attempt }, Command::RepairConfirmed)?;

    let (number, shares) = (
        trial.world.store.node(last)?.context("it has started")?.next_share_report_seq(),
        vec![(credential, Epoch(1))],
    );
    trial.testify(last, SharesLost { number, shares: shares.clone() }, Command::SharesLost)?;
    trial.testify(last, SharesFound { number: number + 1, shares }, Command::SharesFound)?;
    let key = trial.world.store.credential(credential)?.and_then(|record| record.key_id()).context("it has a key")?;
    trial.order(CredentialStop::Suspend.order(credential, Some(OrderedReason::Leak(LeakedKey::Key(key)))))?;
    trial.order(OrderCommand::WithdrawMark { credential, key, entries: Vec::new() })?;
    trial.order(OrderCommand::Revoke { credential })?;
    trial.order(OrderCommand::Destroy { credential })?;
    Ok(())
}

/// Shares are refreshed by order; a further refresh is due, and has begun.
fn refresh(trial: &mut Trial, credential: CredentialId, key: &SigningKey) -> anyhow::Result<()> {
    let (sites, credentials) = (trial.site_ids(), vec![credential]);
    let first = *sites.first().context("a site")?;
    let ceremony = trial.begin(OrderCommand::Refresh { credentials: credentials.clone() })?;
    trial.finish(ceremony, key)?;
    for site in sites {
        trial.testify(site, EpochReceipt { ceremony, attempt: 1 }, Command::EpochReceived)?;
    }
    trial.testify(first, EpochRetired { ceremony, attempt: 1 }, Command::EpochRetired)?;
    trial.order(OrderCommand::RefreshAll { held_by: None })?;
    trial.testify(first, RefreshStart { credentials }, Command::RefreshStarted)?;
    Ok(())
}

/// An import comes to nothing, and goes well at the second attempt.
fn import(trial: &mut Trial) -> anyhow::Result<(KeyImport, ImportPacket, Vec<u8>)> {
    let sites = trial.site_ids();
    let first = *sites.first().context("a site")?;
    let seed = ImportSeed::parse(hex::encode(sha256(b"a key that existed already")).as_bytes())?;
    let numbers: Vec<u8> = sites.iter().map(|site| site.get()).collect();
    let dealt = seed.deal(trial.world.genesis.body().threshold.0, &numbers, &mut trial.rng)?;
    let commitment = dealt.commitment.iter().copied().map(EncodedPoint::new).collect();
    let sealed = |site: NodeId| Blob(vec![site.get(); 40]);
    let packets = sites.iter().map(|site| (*site, Sha256::new(sha256(sealed(*site).as_slice())))).collect();
    let import = KeyImport { enrolment: enrolment(3)?, commitment, packets };
    let ceremony = trial.begin(OrderCommand::Import { import: import.clone() })?;
    trial.testify(first, ImportAbort { ceremony, cause: ImportFailure::PacketUnusable }, Command::ImportAborted)?;
    let ceremony = trial.begin(OrderCommand::Import { import: import.clone() })?;
    let transcript = import.transcript(trial.world.cluster(), ceremony);
    for site in sites {
        trial.testify(site, ImportConfirm { ceremony, transcript }, Command::ImportConfirmed)?;
    }
    let plaintext = packet_plaintext(dealt.share(first.get()).context("a share for each site")?).to_vec();
    let packet = ImportPacket { order: OrderId::new(*ceremony.as_bytes()), node: first, sealed: sealed(first) };
    Ok((import, packet, plaintext))
}

/// The cluster itself is changed, and the last site loses its disk.
fn revise(trial: &mut Trial) -> anyhow::Result<()> {
    let cluster = trial.world.store.cluster()?;
    let last = *trial.site_ids().last().context("a site")?;
    trial.order(OrderCommand::UpdatePolicy { policy: Policy { session_signatures_max: 100, ..cluster.policy } })?;
    let coordinators = [cluster.coordinators, vec![coordinator_entry(2)]].concat();
    trial.order(OrderCommand::UpdateRoster { nodes: cluster.nodes, coordinators, officers: cluster.officers })?;
    trial.order(OrderCommand::SetMinorityThreshold { allowed: true })?;
    trial.order(OrderCommand::Retention(warifu_protocol::RetentionOrder::EraseLog { through: "2000-01".parse()? }))?;
    let store = StoreId::new([0xbb; StoreId::LEN]);
    trial.order(OrderCommand::ReplaceStore { node: node_entry_of(last, SECOND_KEYS + last.get()), store })?;
    Ok(())
}
