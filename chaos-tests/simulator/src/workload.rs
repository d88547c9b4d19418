//! The users' workload and the responses that they get: enrol, certify, log in, sign, stop, resume, destroy and
//! refresh. Cards have their own module.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use warifu_core::registry::{CredentialRecord, KeyReads as _, Registry as _, SessionRecord, crls_after};
use warifu_pki::{Certificate, assemble_csr, verify_csr};
use warifu_protocol::canonical::sha256;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    Blob, CardClosing, Command, CredentialId, DocumentDigest, DocumentKind, Enrolment, NodeId, OrderCommand, OrderId,
    Policy, Request, SessionClosing, SessionId, SignedRequest, StopCommand, StopId, StopKind, StopObject,
    SubjectFields, UnixMillis, card_closing_message, closing_message,
};
use warifu_testkit::{Dice, SeedTree, name};

use super::attack::Stolen;
use super::coordinator::Wish;
use super::dealings::Dealing;
use super::fact::{AskedFor, Fact};
use super::imports::Importing;
use super::knowledge::is_retired;
use super::people::{CLINIC, desk, policy, public, sign};
use super::pki::{Card, EPOCH, TrialPki};
use super::plan::{FaultPlan, Focus};
use super::world::World;

/// The people do something about so often.
const WORK_MILLIS: (u64, u64) = (20, 200);
/// Documents that a holder writes at once.
const DOCUMENTS_AT_ONCE: (u64, u64) = (1, 3);
/// Chance in a thousand that the holder of an RSA key writes any: its signatures cost as much as a dozen others.
const RSA_SIGNS: u32 = 150;
pub(super) const SESSION_SIGNATURES: u32 = 40;
/// Of these, those that the holder asks for; few, so that holders log in again. The others are left to whoever steals
/// the session.
pub(super) const SESSION_SIGNATURES_USED: u32 = 20;
/// Sessions that a holder leaves open behind the current one, for whoever steals them; the oldest is closed then. Fewer
/// than the registry takes, or nobody could log in again once signing had been impossible for a while.
const SESSIONS_LEFT_MAX: usize = 8;
/// One in so many sessions is closed by the card that opened it.
const CLOSED_BY_CARD_EVERY: u64 = 3;
/// Deadlines of ceremonies that a policy sets.
const CEREMONY_MILLIS: (u64, u64) = (5_000, 9_000);
/// Ages at which a policy has keys refreshed; 0 is never.
const REFRESH_AFTER_MILLIS: [u64; 3] = [0, 20_000, 40_000];
/// Life of a signing certificate that is to end during a run: long enough to be installed first.
const BRIEF_CERTIFICATE_MILLIS: (u64, u64) = (15_000, 40_000);
/// Cards of one credential: fewer than the registry takes.
const CARDS_MAX: usize = 3;
/// Chance in a thousand that officers act of their own accord, and in a run about custody.
const OFFICERS_ACT: u32 = 15;
const OFFICERS_ACT_CUSTODY: u32 = 60;
/// Documents, of a thousand, that a client asks for once more although it has the signature: its platform lost the
/// answer.
const ASKED_AGAIN: u32 = 40;
/// Numbers, of a thousand, under which a client that misbehaves asks for a second document, at the same time by any
/// coordinator.
const NUMBER_TWICE: u32 = 40;
/// Keys that exist already, of a thousand.
const IMPORTS: u32 = 250;
/// Enrolments, of a thousand, that take along whoever else waits for a key; those are left alone for so long, and then
/// enrolled by themselves.
const ENROLLED_TOGETHER: u32 = 500;
const TOGETHER_MILLIS: u64 = 3_000;
const ED25519_SIGNATURE_BYTES: usize = 64;
pub(super) const YEAR: u64 = 365 * 24 * 60 * 60 * 1000;
/// Nobody waits longer for an answer before doing something else.
pub(super) const PATIENCE_MILLIS: u64 = 15_000;

/// The message and its signature, or why there is none.
pub(super) type WishOutcome = Result<(Vec<u8>, Vec<u8>), String>;

/// The holders, and what clients were told.
pub(super) struct Workload {
    pub(super) dice: Dice,
    pub(super) holders: Vec<Holder>,
    next: u64,
    /// Errands under way, and what they are for.
    pub(super) errands: BTreeMap<u64, Errand>,
    /// Signatures under way, with the holder who waits, and since when.
    requested: BTreeMap<u64, (usize, Wish, u64)>,
    /// Documents whose clients heard nothing, to be asked for again with the same request.
    unanswered: VecDeque<(usize, Wish)>,
    /// The same, until one of their tries is answered.
    unknown: BTreeSet<AskedFor>,
    /// What clients were told is in the log, or will be: orders, sessions and their ends, and stops that nodes obey.
    pub(super) acknowledged: Vec<Acknowledged>,
    /// Requests seen on the way, for whoever replays them.
    pub(super) seen: Vec<(CredentialId, SignedRequest)>,
    /// Lists of the CAs that are not in the log yet.
    pub(super) lists_wanted: Vec<WantedList>,
    /// Serials of cards that their CA has listed.
    pub(super) revoked: Vec<u64>,
    /// Cards that are, or will be, of no use: the adversary has them.
    pub(super) lost: Vec<Card>,
    /// Number of the terminal that the clinic uses; those before it are retired.
    pub(super) desk: u8,
    /// Imports that are not over.
    pub(super) imports: Vec<Importing>,
    /// RSA keys that are being dealt.
    pub(super) dealings: Vec<Dealing>,
    /// The length of the next session, in place of one that is drawn.
    pub(super) session_millis: Option<u64>,
    refreshed_at: u64,
    pub(super) last_signed_at: Option<u64>,
}

pub(super) struct Holder {
    number: u64,
    pub(super) credential: CredentialId,
    pub(super) card: Card,
    /// A second card, which ends soon.
    pub(super) brief: Option<Card>,
    subject: SubjectFields,
    pub(super) role: &'static str,
    pub(super) serial: u64,
    certificate: Option<Blob>,
    pub(super) session: Option<OpenSession>,
    /// Those before it, the oldest first.
    left: VecDeque<OpenSession>,
    pub(super) busy_until: u64,
    /// Signed at least one document since faults ended.
    pub(super) has_signed: bool,
}

impl Holder {
    fn new(number: u64, credential: CredentialId) -> Self {
        let clinic = Some("Trial Clinic".to_owned());
        let subject = SubjectFields::new("JP", clinic, format!("Holder {number}"), format!("TRIAL-{number:04}"));
        Self {
            number,
            credential,
            card: TrialPki::get().card(1_000 + number, EPOCH.plus(YEAR)),
            brief: None,
            subject: subject.expect("a subject in the closed set"),
            role: if number.is_multiple_of(2) { "Medical Doctor" } else { "Pharmacist" },
            serial: 2_000 + 100 * number,
            certificate: None,
            session: None,
            left: VecDeque::new(),
            busy_until: 0,
            has_signed: false,
        }
    }

    pub(super) fn enrolment(&self) -> Enrolment {
        let holder = name(&format!("holder-{}", self.number));
        Enrolment { credential: self.credential, holder, subject: self.subject.clone() }
    }

    pub(super) const fn kind(&self) -> DocumentKind {
        if self.number.is_multiple_of(2) { DocumentKind::Prescription } else { DocumentKind::Dispensing }
    }
}

/// A session that a holder believes to be open.
#[derive(Clone, Debug)]
pub(super) struct OpenSession {
    pub(super) id: SessionId,
    pub(super) key: u64,
    pub(super) next: u32,
    pub(super) is_open: bool,
}

/// A list of a CA that is to be brought into the log.
#[derive(Clone, Debug)]
pub(super) struct WantedList {
    /// Whether it is that of the cards' CA.
    pub(super) of_cards: bool,
    pub(super) number: u64,
    pub(super) revoked: Vec<u64>,
}

pub(super) struct Errand {
    pub(super) holder: Option<usize>,
    pub(super) command: Command,
    pub(super) tries: u32,
}

/// Something that a client was told is in the log.
#[derive(Clone, Copy, Debug)]
pub(super) enum Acknowledged {
    Order(OrderId),
    Session(SessionId),
    SessionEnd(SessionId),
    /// A stop that so many nodes obey that none can be signed against it; they see to it that the log has it.
    Stop(StopId, StopObject, StopKind),
}

impl Workload {
    pub(super) fn new(plan: &FaultPlan, tree: &SeedTree) -> Self {
        let mut dice = tree.rng("workload", 0);
        let holders =
            (0..plan.holders).map(|number| Holder::new(number.into(), CredentialId::new(dice.bytes()))).collect();
        Self {
            dice,
            holders,
            next: 0,
            errands: BTreeMap::new(),
            requested: BTreeMap::new(),
            unanswered: VecDeque::new(),
            unknown: BTreeSet::new(),
            acknowledged: Vec::new(),
            seen: Vec::new(),
            lists_wanted: [false, true].map(|of_cards| WantedList { of_cards, number: 1, revoked: Vec::new() }).into(),
            revoked: Vec::new(),
            lost: Vec::new(),
            desk: 0,
            imports: Vec::new(),
            dealings: Vec::new(),
            session_millis: None,
            refreshed_at: 0,
            last_signed_at: None,
        }
    }

    /// Keeps the cards, the terminal and the CRLs from before a recovery. Holders find their keys in the new state.
    pub(super) fn continue_from(&mut self, before: &Self) {
        for (holder, before) in self.holders.iter_mut().zip(&before.holders) {
            holder.card = before.card.clone();
            holder.serial = before.serial + 1;
        }
        self.next = before.next;
        self.desk = before.desk;
        self.lost.clone_from(&before.lost);
        self.revoked.clone_from(&before.revoked);
        for list in self.lists_wanted.iter_mut().filter(|list| list.of_cards) {
            list.number += before.revoked.len() as u64;
            list.revoked.clone_from(&before.revoked);
        }
    }

    /// A number that was not used before.
    pub(super) fn next(&mut self) -> u64 {
        self.next += 1;
        self.next
    }
}

impl World {
    pub(super) fn work(&mut self) {
        let pause = self.workload.dice.within(WORK_MILLIS);
        self.after(pause, Self::work);
        self.tend();
        self.ask_again();
        self.replay_lost();
        self.bring_packets();
        self.go_on_dealing();
        self.approve_redrafts();
        if self.convert() || self.bring_lists() || self.equip_clinic() || self.officers_act() {
            return;
        }
        let number = self.workload.dice.below(self.workload.holders.len() as u64) as usize;
        if self.now >= self.workload.holders[number].busy_until {
            self.advance(number);
        }
    }

    /// Brings the CAs' lists into the log, before anything else. Says whether it is at it.
    fn bring_lists(&mut self) -> bool {
        let Some(wanted) = self.workload.lists_wanted.first().cloned() else { return false };
        // Nobody logs in before there are lists at all; later ones come beside everything else.
        let is_first = wanted.number == 1;
        if !self.workload.errands.is_empty() {
            return is_first;
        }
        let der = self.make_list(&wanted);
        let hash = sha256(&der);
        if self.active_lists().any(|active| active == hash) {
            self.workload.lists_wanted.remove(0);
            return is_first;
        }
        self.order(None, OrderCommand::update_crl(&der, wanted.number, None));
        true
    }

    /// Hashes of the lists that are active.
    pub(super) fn active_lists(&self) -> impl Iterator<Item = [u8; 32]> + use<> {
        crls_after(self.truth(), None, usize::MAX).unwrap_or_default().into_iter().map(|(_, crl)| *crl.hash.as_bytes())
    }

    fn equip_clinic(&mut self) -> bool {
        let (facility, terminal) = (name(CLINIC), desk(self.workload.desk));
        let (has_facility, has_desk) = (self.truth().facility(&facility), self.truth().terminal(terminal));
        let order = match (has_facility, has_desk) {
            (Ok(None), _) => OrderCommand::EnrolFacility { facility },
            (_, Ok(None)) => {
                OrderCommand::EnrolTerminal { terminal, facility, key: public(&self.people.desk(terminal)) }
            }
            _ => return false,
        };
        if self.workload.errands.is_empty() {
            self.order(None, order);
        }
        true
    }

    /// Now and then security officers have all keys refreshed, or change the policy.
    fn officers_act(&mut self) -> bool {
        let chance = if self.plan.focus == Some(Focus::Custody) { OFFICERS_ACT_CUSTODY } else { OFFICERS_ACT };
        if self.is_quiet
            || self.is_warming
            || !self.workload.dice.permille(chance)
            || self.now < self.workload.refreshed_at + 8_000
        {
            return false;
        }
        self.workload.refreshed_at = self.now;
        if self.workload.dice.permille(600) {
            let sites: Vec<NodeId> = self.reached.keys().copied().collect();
            let held_by = self.workload.dice.pick(&sites).copied().filter(|site| site.get().is_multiple_of(2));
            self.order(None, OrderCommand::RefreshAll { held_by });
            return true;
        }
        let ceremony_millis_max = self.workload.dice.within(CEREMONY_MILLIS);
        let refresh_after_millis = *self.workload.dice.pick(&REFRESH_AFTER_MILLIS).unwrap_or(&0);
        let policy = Policy { ceremony_millis_max, refresh_after_millis, ..policy() };
        self.order_with_consents(OrderCommand::UpdatePolicy { policy });
        true
    }

    /// The next step of one holder's life.
    fn advance(&mut self, number: usize) {
        let holder = &self.workload.holders[number];
        let credential = holder.credential;
        let Some(record) = self.truth().credential(credential).ok().flatten() else {
            if let Some(known) = self.key_of(number) {
                return self.begin_anew(number, known);
            }
            let enrolment = holder.enrolment();
            if !self.takes_keys() || self.order_generation(number) || (self.is_for_rsa(number) && self.deal(number)) {
                return;
            }
            if self.workload.dice.permille(IMPORTS) {
                return self.import(number, enrolment);
            }
            let enrolments = std::iter::once(enrolment).chain(self.others_to_enrol(number)).collect();
            return self.order(Some(number), OrderCommand::Enrol { enrolments });
        };
        if self.renew_key(number, credential, &record) {
            return;
        }
        match record.state {
            CredentialState::Generating => {
                // A ceremony that was given up leaves nothing behind: the holder is enrolled anew.
                self.maybe_withdraw(number, credential, &record);
            }
            CredentialState::Generated => match &self.workload.holders[number].certificate {
                None => self.want(number, Wish::Csr(credential)),
                Some(certificate) if has_ended(certificate, self.unix()) => {
                    self.renew_certificate(number, credential, &record)
                }
                Some(certificate) => self.install_certificate(number, credential, certificate.clone()),
            },
            CredentialState::Certified => {
                if !self.has_card(number, &record) {
                    self.resume_card(number, credential, &record);
                }
            }
            CredentialState::Active => self.be_active(number, credential, &record),
            CredentialState::Suspended => {
                if self.is_quiet || self.workload.dice.permille(400) {
                    if record.certificate_ended {
                        return self.renew_certificate(number, credential, &record);
                    }
                    self.order(Some(number), OrderCommand::Resume { credential });
                }
            }
            CredentialState::Revoked => {
                if self.is_quiet || self.workload.dice.permille(300) {
                    self.stop_something(number, OrderCommand::Destroy { credential });
                }
            }
            CredentialState::Destroyed => {
                let fresh = CredentialId::new(self.workload.dice.bytes());
                self.begin_anew(number, fresh);
            }
        }
    }

    /// Whoever else waits for a key comes into the same order, now and then.
    fn others_to_enrol(&mut self, number: usize) -> Vec<Enrolment> {
        if !self.workload.dice.permille(ENROLLED_TOGETHER) {
            return Vec::new();
        }
        let (now, truth) = (self.now, self.log.truth());
        let mut enrolments = Vec::new();
        let is_meant = |other: usize| other != number && (self.is_quiet || other >= usize::from(self.plan.rsa_holders));
        for (_, holder) in self.workload.holders.iter_mut().enumerate().filter(|(other, _)| is_meant(*other)) {
            if now >= holder.busy_until && truth.credential(holder.credential).is_ok_and(|record| record.is_none()) {
                holder.busy_until = now + TOGETHER_MILLIS;
                enrolments.push(holder.enrolment());
            }
        }
        enrolments
    }

    /// A credential that the log has for a holder: one that was ordered as a second, and applied once the first was
    /// destroyed.
    fn key_of(&self, number: usize) -> Option<CredentialId> {
        let name = self.workload.holders[number].enrolment().holder;
        let is_theirs = |record: &CredentialRecord| record.holder == name && record.state != CredentialState::Destroyed;
        self.keys.iter().find(|(_, record)| is_theirs(record)).and_then(|(id, _)| self.truth().owner_of_key(*id).ok())
    }

    pub(super) fn begin_anew(&mut self, number: usize, credential: CredentialId) {
        let holder = &mut self.workload.holders[number];
        holder.credential = credential;
        holder.certificate = None;
        holder.brief = None;
        holder.session = None;
        holder.left.clear();
        holder.serial += 1;
    }

    /// Officers who do not know of a holder's key order another one.
    fn enrol_twice(&mut self, number: usize) {
        let credential = CredentialId::new(self.workload.dice.bytes());
        let enrolment = Enrolment { credential, ..self.workload.holders[number].enrolment() };
        self.counters.injected("second key ordered for a holder", 1);
        self.order(None, OrderCommand::Enrol { enrolments: vec![enrolment] });
    }

    fn be_active(&mut self, number: usize, credential: CredentialId, record: &CredentialRecord) {
        if record.certificate.as_ref().is_some_and(|certificate| certificate.not_after < self.unix()) {
            // The log has had no entry since.
            return self.renew_certificate(number, credential, record);
        }
        let what = self.workload.dice.below(1_000);
        if self.is_quiet && self.workload.holders[number].has_signed {
            return;
        }
        if !self.is_quiet && !self.is_warming {
            match what {
                0..40 => return self.stop_something(number, OrderCommand::Suspend { credential }),
                40..60 => return self.stop_something(number, OrderCommand::Revoke { credential }),
                60..130 => return self.close_session(number),
                130..170 if self.now > self.workload.refreshed_at + 6_000 => {
                    self.workload.refreshed_at = self.now;
                    return self.order(None, OrderCommand::Refresh { credentials: vec![credential] });
                }
                170..182 if record.authenticators.len() < CARDS_MAX => return self.lose_card(number),
                182..200 if record.authenticators.len() < CARDS_MAX => return self.take_brief_card(number),
                200..212 => return self.retire_desk(),
                212..240 => return self.suspend_card(number, credential),
                240..250 => return self.enrol_twice(number),
                _ => {}
            }
        }
        if !self.has_card(number, record) {
            return self.resume_card(number, credential, record);
        }
        if self.renew_card(number) {
            return;
        }
        let is_usable = self.workload.holders[number].session.as_ref().is_some_and(|session| {
            let known = self.truth().session(session.id).ok().flatten();
            let is_over = |record: &SessionRecord| {
                let statement = &record.statement;
                record.closed
                    || statement.not_after < self.unix().plus(1_000)
                    || is_retired(self.truth(), statement.terminal)
            };
            session.is_open && session.next <= SESSION_SIGNATURES_USED && known.is_none_or(|record| !is_over(&record))
        });
        if !is_usable {
            return self.open_session(number);
        }
        if record.is_rsa() && !self.is_quiet && !self.workload.dice.permille(RSA_SIGNS) {
            return;
        }
        for _ in 0..self.workload.dice.within(DOCUMENTS_AT_ONCE) {
            self.sign_document(number);
        }
    }

    /// The CA certifies the same key for longer.
    fn renew_certificate(&mut self, number: usize, credential: CredentialId, record: &CredentialRecord) {
        let Some(key) = &record.key else { return };
        let ends = self.certificate_ends();
        let holder = &mut self.workload.holders[number];
        holder.serial += 1;
        let certificate = TrialPki::get().certify(holder.serial, &key.public_key(), &record.subject, holder.role, ends);
        holder.certificate = Some(certificate.clone());
        self.install_certificate(number, credential, certificate);
    }

    fn install_certificate(&mut self, number: usize, credential: CredentialId, certificate: Blob) {
        let order = OrderCommand::InstallCertificate { credential, certificate, intermediates: Vec::new() };
        self.order(Some(number), order);
    }

    /// The end of a certificate that is issued now: some are short-lived while there are faults.
    fn certificate_ends(&mut self) -> UnixMillis {
        let brief = (!self.is_quiet && !self.plan.has_agent() && self.workload.dice.permille(150))
            .then(|| self.workload.dice.within(BRIEF_CERTIFICATE_MILLIS));
        brief.map_or_else(|| EPOCH.plus(YEAR), |millis| UnixMillis(self.unix().plus(millis).as_secs() * 1_000))
    }

    /// The clinic's terminal is given up; another takes its place.
    fn retire_desk(&mut self) {
        let terminal = desk(self.workload.desk);
        self.workload.desk += 1;
        self.order(None, OrderCommand::RetireTerminal { terminal });
    }

    fn suspend_card(&mut self, number: usize, credential: CredentialId) {
        let card = self.workload.holders[number].card.hash();
        self.stop_something(number, OrderCommand::SuspendBinding { credential, card });
    }

    /// The card was found again.
    fn resume_card(&mut self, number: usize, credential: CredentialId, record: &CredentialRecord) {
        let card = self.workload.holders[number].card.hash();
        let is_suspended = record.authenticators.iter().any(|bound| bound.card == card && bound.suspended);
        if is_suspended && self.workload.holders[number].busy_until <= self.now {
            self.order(Some(number), OrderCommand::ResumeBinding { credential, card });
        }
    }

    fn open_session(&mut self, number: usize) {
        let holder = &mut self.workload.holders[number];
        holder.left.extend(holder.session.take());
        if holder.left.len() > SESSIONS_LEFT_MAX
            && let Some(oldest) = holder.left.pop_front()
        {
            return self.close(number, &oldest);
        }
        let key = self.workload.next();
        let now = self.unix();
        let takes_brief = self.workload.dice.permille(500);
        let holder = &self.workload.holders[number];
        let (credential, kind) = (holder.credential, holder.kind());
        let brief = holder.brief.clone().filter(|card| takes_brief && now.plus(1_000) < card.ends);
        let card = brief.filter(|card| self.is_bound(credential, card)).unwrap_or_else(|| holder.card.clone());
        let opening = self.login(credential, &card, self.workload.desk, key);
        let session = opening.statement.session();
        self.workload.holders[number].session = Some(OpenSession { id: session, key, next: 1, is_open: false });
        self.adversary.steal(Stolen { session, credential, key, kind });
        self.begin_errand(Some(number), Command::SessionOpened(opening));
    }

    fn close_session(&mut self, number: usize) {
        if let Some(session) = self.workload.holders[number].session.clone().filter(|session| session.is_open) {
            self.close(number, &session);
        }
    }

    fn close(&mut self, number: usize, session: &OpenSession) {
        let id = session.id;
        let Some(record) = self.truth().session(id).ok().flatten().filter(|record| !record.closed) else { return };
        let card = &self.workload.holders[number].card;
        let stop = if session.key.is_multiple_of(CLOSED_BY_CARD_EVERY) && card.hash() == record.card {
            // The session's key is lost, with the terminal's file.
            let card_signature = TrialPki::get().card_sign(&card_closing_message(id));
            StopCommand::CardClosing(CardClosing { session: id, card_certificate: card.der.clone(), card_signature })
        } else {
            let key = self.people.session(session.key);
            StopCommand::SessionClosing(SessionClosing { session: id, signature: sign(&key, &closing_message(id)) })
        };
        self.begin_stop(number, stop);
    }

    fn sign_document(&mut self, number: usize) {
        let seconds = self.unix().as_secs();
        let digest = DocumentDigest::new(self.workload.dice.bytes());
        let holder = &mut self.workload.holders[number];
        let (credential, kind) = (holder.credential, holder.kind());
        let Some(session) = holder.session.as_mut() else { return };
        let (seq, key) = (session.next, self.people.session(session.key));
        session.next += 1;
        let Ok(document_id) = format!("document-{seq}").parse() else { return };
        let request =
            Request { session: session.id, seq, kind, document_id, digest, signing_time: UnixMillis(seconds * 1000) };
        let second = (!self.is_quiet && self.workload.dice.permille(NUMBER_TWICE))
            .then(|| Request { digest: DocumentDigest::new(self.workload.dice.bytes()), ..request.clone() });
        self.counters.injected("second document under a number", u64::from(second.is_some()));
        for request in [Some(request), second].into_iter().flatten() {
            let signed = SignedRequest { signature: sign(&key, &request.message()), request };
            self.workload.seen.push((credential, signed.clone()));
            self.want(number, Wish::Document(credential, signed));
        }
    }

    /// A platform that heard nothing asks another coordinator, with the same request.
    fn ask_again(&mut self) {
        if self.coordinators.iter().any(|one| one.is_up)
            && let Some((number, wish)) = self.workload.unanswered.pop_front()
        {
            self.counters.injected("request repeated after no answer", 1);
            self.want(number, wish);
        }
    }

    /// Whether every client has heard of what it asked for.
    pub(super) fn is_answered(&self) -> bool {
        self.workload.unknown.is_empty() && self.workload.requested.is_empty()
    }

    /// Asks a coordinator for a signature.
    pub(super) fn want(&mut self, number: usize, wish: Wish) {
        let job = self.workload.next();
        if matches!(wish, Wish::Csr(_)) {
            self.workload.holders[number].busy_until = self.now + PATIENCE_MILLIS;
        }
        self.counters.requests += 1;
        if let Some(request) = wish.asked_for() {
            self.tell(Fact::Asked { request, by_client: true });
        }
        self.workload.requested.insert(job, (number, wish.clone(), self.now));
        let coordinator = self.pick_coordinator();
        self.wish(coordinator, job, wish);
    }

    /// A signature came, or a reason why there is none, or nothing at all.
    pub(super) fn wish_over(&mut self, job: u64, outcome: Option<WishOutcome>) {
        let Some((number, wish, asked)) = self.workload.requested.remove(&job) else { return };
        self.timeline.asked(asked, self.now, matches!(outcome, Some(Ok(_))));
        let (is_quiet, now) = (self.is_quiet, self.now);
        let ends = self.certificate_ends();
        match &outcome {
            Some(Ok((_, signature))) => {
                self.counters.signed += 1;
                self.counters.signed_with_rsa += u64::from(signature.len() > ED25519_SIGNATURE_BYTES);
                if !is_quiet {
                    let since = self.workload.last_signed_at.replace(now).map_or(0, |last| now - last);
                    self.counters.longest_gap_millis = self.counters.longest_gap_millis.max(since);
                }
            }
            Some(Err(_)) => self.counters.failed += 1,
            None => self.counters.unknown += 1,
        }
        self.note_outcome(number, &wish, outcome.as_ref());
        let holder = &mut self.workload.holders[number];
        match (wish, outcome) {
            (Wish::Csr(credential), outcome) => {
                holder.busy_until = now;
                let Some(Ok((info, signature))) = outcome else { return };
                if holder.credential != credential || holder.certificate.is_some() {
                    return;
                }
                let verified = assemble_csr(&info, &signature).and_then(|csr| verify_csr(&csr));
                let Ok((subject, key)) = verified else { return };
                holder.certificate = Some(TrialPki::get().certify(holder.serial, &key, &subject, holder.role, ends));
            }
            (Wish::KeyTest { order, credential, .. }, Some(Ok((_, signature)))) => {
                self.key_has_signed(order, credential, signature)
            }
            (Wish::NextCsr { key, .. }, Some(Ok((info, signature)))) => {
                self.certify_next_key(number, key, &info, &signature)
            }
            (Wish::Document(credential, _), Some(Ok(_))) => {
                holder.has_signed |= is_quiet;
                self.count_document(credential);
            }
            (Wish::Document(..) | Wish::KeyTest { .. } | Wish::NextCsr { .. }, _) => {}
        }
    }

    /// What a client does that heard nothing, or whose platform lost what it was given.
    fn note_outcome(&mut self, number: usize, wish: &Wish, outcome: Option<&WishOutcome>) {
        let Some(request) = wish.asked_for() else { return };
        let Some(outcome) = outcome else {
            self.tell(Fact::Unanswered { request });
            self.workload.unknown.insert(request);
            self.workload.unanswered.push_back((number, wish.clone()));
            return;
        };
        self.workload.unknown.remove(&request);
        if outcome.is_ok() && !self.is_quiet && self.workload.dice.permille(ASKED_AGAIN) {
            self.counters.injected("request repeated by its client", 1);
            self.want(number, wish.clone());
        }
    }
}

/// Whether a certificate is past its end: one that was issued and not installed in time is issued anew.
fn has_ended(der: &Blob, now: UnixMillis) -> bool {
    Certificate::parse(der.as_slice()).is_ok_and(|certificate| certificate.not_after() < now)
}
