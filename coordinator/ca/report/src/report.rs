//! A report, and its chain of attestations.

use std::fmt;

use serde::{Deserialize, Serialize};
use warifu_pages::Text;
use warifu_protocol::canonical::{json_message, sha256};
use warifu_protocol::{
    Blob, Consent, Genesis, Name, NodeSigned, OfficerEntry, OfficerRole, Order, RosterChain, Sha256, UnixMillis,
};

use crate::answers::Answers;
use crate::attestation::{Attestation, AttestationBody, ChainError};
use crate::criteria::{Criterion, Outcome, Status, judge};
use crate::facts::{Facts, RosterFacts};
use crate::page::{v1, v2, v3, v4};
use crate::party::Party;

/// The judged criteria and their facts.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Report {
    /// The version of the program that prepared it.
    pub program: String,
    pub criteria: Vec<Criterion>,
    pub facts: Facts,
    /// Every order that changed the cluster. They lead from the genesis to the officers who may sign.
    pub roster_orders: Vec<Order>,
}

/// The number of criteria with each status.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
pub struct Tally {
    pub met: usize,
    pub not_met: usize,
    pub to_attest: usize,
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} met, {} not met, {} for a person to attest", self.met, self.not_met, self.to_attest)
    }
}

impl Report {
    pub(crate) fn format(&self) -> &'static str {
        match &self.facts.supplement {
            Some(more) if more.addendum.is_some() => v4::FORMAT,
            Some(more) if more.strict.is_some() || more.renewals.is_some() => v3::FORMAT,
            Some(_) => v2::FORMAT,
            None => v1::FORMAT,
        }
    }

    /// Returns the consents to the replacements among its orders. The report of a legacy cluster has no room for them.
    #[must_use]
    pub fn roster_consents(&self) -> &[NodeSigned<Consent>] {
        self.facts.strict_roster().map_or(&[], |strict| &strict.consents)
    }

    /// Returns the hash that the first attestation names.
    #[must_use]
    pub fn digest(&self) -> Sha256 {
        Sha256::new(sha256(&json_message(self.format(), self)))
    }

    #[must_use]
    pub fn tally(&self) -> Tally {
        let count = |status| self.criteria.iter().filter(|criterion| criterion.status == status).count();
        Tally { met: count(Status::Met), not_met: count(Status::NotMet), to_attest: count(Status::ToAttest) }
    }

    /// Lists the criteria that a party must confirm or deny.
    pub fn questions_for(&self, party: Party) -> impl Iterator<Item = &Criterion> {
        self.criteria.iter().filter(move |criterion| party.attests(criterion.part) && criterion.has(Outcome::ToAttest))
    }

    /// Returns the statement about the earlier party that a party must confirm or deny.
    #[must_use]
    pub fn review_for(&self, party: Party) -> Option<Text> {
        self.facts.addendum().and_then(|_| party.review())
    }

    /// Lists the criteria from which a party may accept a deviation. Data that could not be read are no deviation.
    pub fn deviations_for(&self, party: Party) -> impl Iterator<Item = &Criterion> {
        let has_place = self.facts.addendum().is_some();
        self.criteria.iter().filter(move |one| has_place && party.may_accept(one.part) && one.has(Outcome::Failed))
    }

    /// Returns the organization that the roster gives an officer. Without one, she states her own.
    #[must_use]
    pub fn organization_of(&self, officer: &Name) -> Option<&str> {
        self.facts.cluster.names.officer(officer).map(|named| named.organization.as_str())
    }

    fn check_answers(&self, party: Party, officer: &Name, answers: &Answers) -> Result<(), ChainError> {
        if let Some(organization) = self.organization_of(officer).filter(|known| *known != answers.organization) {
            return Err(ChainError::OtherOrganization {
                officer: officer.clone(),
                organization: organization.to_owned(),
            });
        }
        Ok(answers.check(party, self)?)
    }

    /// Checks that the report's roster follows from the genesis.
    pub fn check_roster(&self, genesis: &Genesis) -> Result<RosterChain, ChainError> {
        let found = self.facts.cluster.cluster;
        if found != genesis.cluster() {
            return Err(ChainError::OtherCluster { found, expected: genesis.cluster() });
        }
        let chain = RosterChain::verify(genesis, self.roster_orders.clone(), self.roster_consents())?;
        if *chain.cluster() != self.facts.cluster {
            return Err(ChainError::RosterDiffers);
        }
        Ok(chain)
    }
}

/// A report with the attestations that it has so far: the content of a report file.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SignedReport {
    pub(crate) format: String,
    pub report: Report,
    pub attestations: Vec<Attestation>,
}

impl SignedReport {
    /// Judges the criteria, and then removes the facts that the scope excludes. Nobody has signed the result.
    #[must_use]
    pub fn new(facts: Facts, roster_orders: Vec<Order>) -> Self {
        let program = env!("CARGO_PKG_VERSION").to_owned();
        let criteria = judge(&facts);
        // The result equals what is read back from its file.
        let mut facts = Facts {
            replacements_need_consent: None,
            backups: None,
            recovery_status: None,
            roster: RosterFacts::default(),
            ..facts
        };
        if let Some(renewals) = facts.supplement.as_mut().and_then(|more| more.renewals.as_mut()) {
            renewals.withdrawn_marks.clear();
        }
        facts.withhold();
        let report = Report { program, criteria, facts, roster_orders };
        Self { format: report.format().to_owned(), report, attestations: Vec::new() }
    }

    /// Returns the attestation of a party, if it has signed.
    #[must_use]
    pub fn signed_by(&self, party: Party) -> Option<&AttestationBody> {
        self.attestations.iter().map(|attestation| &attestation.body).find(|body| body.party == party)
    }

    /// Returns the party that must sign next; `None` once the CA has signed.
    #[must_use]
    pub fn awaits(&self) -> Option<Party> {
        [Party::Custodian, Party::Ca].into_iter().find(|party| self.signed_by(*party).is_none())
    }

    /// Checks the roster and every attestation.
    pub fn check(&self, genesis: &Genesis) -> Result<(), ChainError> {
        self.report.check_roster(genesis)?;
        (0..self.attestations.len()).try_for_each(|place| self.check_attestation(place))
    }

    /// Checks that it is a party's turn.
    pub fn check_turn(&self, party: Party) -> Result<(), ChainError> {
        self.check_turn_after(&self.attestations, party)
    }

    /// Checks that this officer may sign next for a party, whatever her answers are.
    pub fn check_signer(&self, party: Party, officer: &OfficerEntry) -> Result<(), ChainError> {
        if self.signer(&self.attestations, party, &officer.id)?.key != officer.key {
            return Err(ChainError::OtherKey { officer: officer.id.clone() });
        }
        Ok(())
    }

    /// Drafts the next attestation, and checks all of it but the signature. The officer signs its
    /// [digest](AttestationBody::digest).
    pub fn draft(
        &self,
        party: Party,
        officer: &OfficerEntry,
        mut answers: Answers,
        at: UnixMillis,
    ) -> Result<AttestationBody, ChainError> {
        self.check_signer(party, officer)?;
        if answers.organization.is_empty() {
            answers.organization += self.report.organization_of(&officer.id).unwrap_or_default();
        }
        self.report.check_answers(party, &officer.id, &answers)?;
        let previous = self.previous(self.attestations.len());
        Ok(AttestationBody { previous, party, officer: officer.id.clone(), at, answers })
    }

    /// Appends an attestation. If it is refused, the report is unchanged.
    pub fn add(&mut self, body: AttestationBody, signature: Blob) -> Result<(), ChainError> {
        self.attestations.push(Attestation { body, signature });
        self.check_attestation(self.attestations.len() - 1).inspect_err(|_| {
            self.attestations.pop();
        })
    }

    pub(crate) fn check_attestation(&self, place: usize) -> Result<(), ChainError> {
        let Attestation { body, signature } = &self.attestations[place];
        if body.previous != self.previous(place) {
            return Err(ChainError::Changed { party: body.party });
        }
        let officer = self.signer(&self.attestations[..place], body.party, &body.officer)?;
        self.report.check_answers(body.party, &body.officer, &body.answers)?;
        let invalid = |_| ChainError::SignatureInvalid { officer: body.officer.clone() };
        officer.key.verify(&body.message(), signature.as_slice()).map_err(invalid)
    }

    /// Returns the hash that the attestation at a place must name.
    fn previous(&self, place: usize) -> Sha256 {
        self.attestations[..place].last().map_or_else(|| self.report.digest(), |earlier| earlier.body.digest())
    }

    /// Returns the roster's entry of an officer who may sign for a party after these attestations.
    fn signer(&self, earlier: &[Attestation], party: Party, officer: &Name) -> Result<&OfficerEntry, ChainError> {
        self.check_turn_after(earlier, party)?;
        let officer = officer.clone();
        let Some(entry) = self.report.facts.cluster.officer(&officer) else {
            return Err(ChainError::OfficerUnknown { officer });
        };
        if !matches!(entry.role, OfficerRole::Auditor | OfficerRole::Assessor | OfficerRole::SecurityOfficer) {
            return Err(ChainError::OfficerRole { officer, role: entry.role });
        }
        match earlier.iter().find(|other| other.body.party != Party::Preparer && other.body.officer == officer) {
            Some(other) => Err(ChainError::SameOfficer { officer, earlier: other.body.party, party }),
            None => Ok(entry),
        }
    }

    fn check_turn_after(&self, earlier: &[Attestation], party: Party) -> Result<(), ChainError> {
        match (earlier.last().map(|attestation| attestation.body.party), party) {
            (_, Party::Meeting) if self.report.facts.addendum().is_none() => Err(ChainError::NoPlaceForMeeting),
            (Some(last), _) if last >= party => Err(ChainError::SignedAlready { party: last }),
            (None | Some(Party::Preparer), Party::Ca) => Err(ChainError::CustodianFirst),
            (last, Party::Meeting) if last != Some(Party::Ca) => Err(ChainError::CaFirst),
            _ => Ok(()),
        }
    }
}
