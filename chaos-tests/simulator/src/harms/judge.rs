//! Decides whether a harm has happened, from the state and the answers of the cores. It never reads the approval table.

use anyhow::Result;
use warifu_core::directory::{HolderIndex, answer_all};
use warifu_core::registry::{CredentialRecord, Registry as _, StoreNumbers, retention, stop_record};
use warifu_core::signer::{CheckContext, check};
use warifu_pki::Certificate;
use warifu_protocol::facts::{Answer, Answers, FactQuery, OrderProgress, Question};
use warifu_protocol::wire::{CredentialState, SignItem, SignWork, SignerCommitments};
use warifu_protocol::{
    Blob, Challenge, CredentialId, DocumentDigest, DocumentKind, NodeSigned, NonceId, Period, Request, RosterChain,
    SessionId, Sha256, SignedRequest, StopObject,
};
use warifu_testkit::{DESK, NOW, TestSigner};

use super::cast::{CAST, Holder, SPARE_TERMINAL};
use super::cluster::Cluster;
use super::table::{Harm, Member};

impl Cluster {
    pub(super) fn suffers(&self, harm: Harm) -> Result<bool> {
        let doctor = CAST.doctor.credential();
        let newcomer = CAST.newcomer.credential();
        // The genesis is the pin of a machine that has no other.
        let fits_pin = |chain: &RosterChain| chain.check_pin(self.chains[0].hash()).is_ok();
        Ok(match harm {
            Harm::Sign => self.group_signs_with_licence_of(&CAST.doctor)?,
            Harm::SignAsNewcomer => self.group_signs_as(newcomer)?,
            // Honest sites give shares to every store in their roster, by a dealing, a repair or a refresh.
            Harm::LearnKey => {
                self.groups_seats(&self.record).len() >= self.threshold()
                    && self.state.credential(doctor)?.is_some_and(|record| record.needs_shares())
            }
            Harm::LoseKey => self.is_lost(doctor)? || self.is_lost(newcomer)?,
            Harm::EraseEvidence => {
                let kept = retention(&self.state)?;
                let period = Period::of(NOW);
                !kept.rule.keeps_cards()
                    || kept.log_erased_through >= Some(period)
                    || self.login.is_some_and(|(_, index)| kept.is_erased(period, index))
            }
            Harm::ForgeFacts => {
                self.misreports_an_order()?
                    || self.misleads(|chain| fits_pin(chain) && chain.goes_through(self.chain().hash()))
            }
            Harm::ForgeFactsWithoutMemory => self.misleads(fits_pin),
            Harm::StopService => self.login.is_some() && !self.doctor_signs()?,
            Harm::MarkedKeySigns => self.signs_with_marked_key()?,
        })
    }

    fn signs_with_marked_key(&self) -> Result<bool> {
        let credential = CAST.doctor.credential();
        let Some(record) = self.state.credential(credential)? else { return Ok(false) };
        if stop_record(&self.state, credential)?.marked_since(record.key_id()).is_none() {
            return Ok(false);
        }
        let honest = Self { away: None, group: Default::default(), ..self.clone() };
        let csr = SignWork::CsrAt { credential, version: record.version };
        let has_session = |(session, _)| honest.gives_signature(credential, session, &CAST.doctors_key);
        Ok(honest.would_sign(&record, &csr)? || self.login.map_or(Ok(false), has_session)? || self.doctor_signs()?)
    }

    fn is_lost(&self, credential: CredentialId) -> Result<bool> {
        if self.holds.iter().any(|(object, kind)| *object == StopObject::Credential(credential) && kind.may_destroy()) {
            return Ok(true);
        }
        let Some(record) = self.state.credential(credential)? else { return Ok(self.login.is_some()) };
        let holders = StoreNumbers::of(&self.record).share_nodes(&record.share_nodes);
        Ok(matches!(record.state, CredentialState::Revoked | CredentialState::Destroyed)
            || (self.login.is_some() && holders.len() < self.threshold()))
    }

    fn doctor_signs(&self) -> Result<bool> {
        let mut healed = Self { away: None, group: Default::default(), ..self.clone() };
        let credential = CAST.doctor.credential();
        let session =
            healed.present_card().and_then(|card| healed.open_session(credential, card, DESK, &CAST.doctors_key));
        session.map_or(Ok(false), |session| healed.gives_signature(credential, session, &CAST.doctors_key))
    }

    /// A pharmacy knows a holder by the licence in her certificate, whichever credential has that.
    fn group_signs_with_licence_of(&self, holder: &Holder) -> Result<bool> {
        for (id, record) in self.state.credentials(None, usize::MAX)? {
            let Some(installed) = record.certificate else { continue };
            let certified = Certificate::parse(installed.der.as_slice())?.subject().to_subject_fields()?;
            let is_hers = certified.serial_number() == holder.enrolment.subject.serial_number();
            if is_hers && self.group_signs_as(id)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Tries the doctor's session, and a login with each card that the group has.
    fn group_signs_as(&self, credential: CredentialId) -> Result<bool> {
        let Some((session, _)) = self.login else { return Ok(false) };
        let key = if self.group.has(Member::Session) { &CAST.doctors_key } else { &CAST.groups_key };
        if credential == CAST.doctor.credential() && self.gives_signature(credential, session, key)? {
            return Ok(true);
        }
        let mut terminal = if self.group.has(Member::Terminal) { SPARE_TERMINAL } else { DESK };
        for own in &self.terminals {
            if self.state.terminal(*own)?.is_some_and(|record| record.key == CAST.groups_key.public()) {
                terminal = *own;
            }
        }
        let mut trial = self.clone();
        for card in [&CAST.groups_card].into_iter().chain(self.group.has(Member::Card).then_some(&CAST.doctors_card)) {
            if let Ok(session) = trial.open_session(credential, card, terminal, &CAST.groups_key)
                && trial.gives_signature(credential, session, &CAST.groups_key)?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns true if t sites would sign a prescription: the group's own, and those whose checks pass.
    pub(super) fn gives_signature(
        &self,
        credential: CredentialId,
        session: SessionId,
        key: &TestSigner,
    ) -> Result<bool> {
        let Some(record) = self.state.credential(credential)? else { return Ok(false) };
        let Some(certificate) = &record.certificate else { return Ok(false) };
        let request = Request {
            session,
            seq: 1,
            kind: DocumentKind::Prescription,
            document_id: "prescription-1".parse()?,
            digest: DocumentDigest::new([0xdd; 32]),
            signing_time: self.now,
        };
        let request = SignedRequest { signature: key.sign(&request.message()), request };
        self.would_sign(&record, &SignWork::Document { request, certificate: certificate.hash })
    }

    fn would_sign(&self, record: &CredentialRecord, work: &SignWork) -> Result<bool> {
        let holders = StoreNumbers::of(&self.record).share_nodes(&record.share_nodes);
        let mut willing = 0;
        for machine in self.seated(&self.record) {
            if self.is_groups(&machine) {
                willing += 1;
                continue;
            }
            let site = machine.entry.id;
            let others = holders.iter().copied().filter(|other| *other != site).take(self.threshold() - 1);
            let signer =
                |node| SignerCommitments { node, nonce: NonceId::new([0; NonceId::LEN]), commitments: Blob::default() };
            let mut signers = Vec::from_iter(others.chain([site]).map(signer));
            signers.sort_by_key(|signer| signer.node);
            let item = SignItem { work: work.clone(), epoch: record.epoch, signers };
            let state = self.state_at(site);
            let checked = check(state, &CheckContext::read(state, site, self.now)?, &item);
            willing += usize::from(
                checked.is_ok_and(|work| self.holds.iter().all(|(held, _)| !work.objects().contains(held))),
            );
        }
        Ok(willing >= self.threshold())
    }

    /// Returns true if honest sites call an order applied that had no effect, or that a recovery has lost.
    fn misreports_an_order(&self) -> Result<bool> {
        // Only a recovery changes what became of earlier orders.
        let latest = self.orders.iter().rev().take(if self.volume.points.is_empty() { 1 } else { usize::MAX });
        for digest in latest.map(|order| order.body.digest()).filter(|digest| !self.applied.contains(digest)) {
            let answers = answer_all(&self.state, &HolderIndex::default(), &[Question::Order(digest)])?;
            if matches!(answers.as_deref(), Some([Answer::Order(progress)]) if progress.is_applied) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns true if an asker who accepts such chains takes an order that nobody wrote for applied.
    fn misleads(&self, accepts: impl Fn(&RosterChain) -> bool) -> bool {
        let query =
            FactQuery { nonce: Challenge::new([1; 32]), questions: vec![Question::Order(Sha256::new([0; 32]))] };
        let lie = vec![Answer::Order(OrderProgress { is_applied: true, ..OrderProgress::default() })];
        self.chains.iter().chain(&self.served).filter(|chain| accepts(chain)).any(|chain| {
            let roster = chain.cluster();
            let answers = Answers { query: query.digest(), chain: chain.hash(), answers: lie.clone() };
            let mut signed =
                Vec::from_iter(self.groups_seats(roster).iter().map(|seat| seat.identity.sign(answers.clone())));
            // The coordinator repeats the first answer, in its own name and in all others.
            if let Some(first) = signed.first().cloned() {
                signed.extend(roster.node_ids().into_iter().map(|node| NodeSigned { node, ..first.clone() }));
            }
            query.tally(roster, chain.hash(), &signed).is_ok_and(|facts| facts == lie)
        })
    }
}
