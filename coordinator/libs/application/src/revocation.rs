//! The file with which the registrar asks a CA to revoke a certificate, and the CA's check of it.
//!
//! The officers' order names a credential. The answers of t sites tie that to the certificate, and show that it has ended.
//! An end is final, so the file needs no fresh nonce, and a copy of it can only repeat the same revocation.

use serde::{Deserialize, Serialize};
use warifu_client::cluster::{RosterError, Trust};
use warifu_protocol::credential_history::CredentialHistory;
use warifu_protocol::facts::{Answer, Answers, FactQuery, Question, TallyError};
use warifu_protocol::stop_reason::{CredentialStop, StopReason, StopRecord};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CertificateHash, Challenge, Consent, CredentialId, Name, NodeSigned, Order, RosterChain};

/// Largest file. Nearly all of a large one is the roster chain.
pub const REVOCATION_BYTES_MAX: usize = 64 * 1024 * 1024;
/// A revocation voids her open prescriptions for good, so a policy that lets one officer revoke does not reach the CA.
const OFFICERS_MIN: usize = 2;
const FORMAT: &str = "warifu-revocation-v1";

/// A request to revoke one certificate.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignedRevocation {
    format: String,
    /// What the rest of the file proves, if [`Self::check`] passes.
    pub revocation: Revocation,
    order: Order,
    nonce: Challenge,
    answers: Vec<NodeSigned<Answers>>,
    roster: Vec<Order>,
    consents: Vec<NodeSigned<Consent>>,
}

/// The entry that a CA is to put on its CRL.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Revocation {
    pub issuer: String,
    /// In hexadecimal digits.
    pub serial: String,
    pub reason: CrlReason,
    pub certificate: CertificateHash,
    pub holder: Name,
    /// The reason that the officers gave.
    pub officers_reason: StopReason,
    pub approved_by: Vec<Name>,
}

/// A reason code of RFC 5280.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum CrlReason {
    KeyCompromise,
    CessationOfOperation,
}

impl CrlReason {
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::KeyCompromise => "keyCompromise",
            Self::CessationOfOperation => "cessationOfOperation",
        }
    }
}

/// The CA must not act on the file.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum RevocationFault {
    #[error("the file's format must be {FORMAT}")]
    Format,
    #[error("the file's roster is not this cluster's")]
    Roster(#[from] RosterError),
    #[error("the order neither revokes nor destroys a credential")]
    OtherOrder,
    #[error("the order is not approved by the cluster's present officers")]
    Approvals(#[source] Box<warifu_protocol::Refusal>),
    #[error("only one officer has approved the order, and the CA needs two")]
    OneOfficer,
    #[error("the sites have not signed for the order's credential")]
    Sites(#[from] TallyError),
    #[error("the sites do not show that the order's credential has ended")]
    NotEnded,
    #[error("the sites do not show this certificate for the order's credential")]
    OtherCertificate,
    #[error("the file states another serial number, reason or name than the officers and the sites have signed")]
    Misstated,
    #[error("the certificate is not from this CA, but from `{issuer}`")]
    OtherIssuer { issuer: String },
}

impl SignedRevocation {
    /// Returns the query whose signed answers the file needs.
    #[must_use]
    pub fn query(credential: CredentialId, nonce: Challenge) -> FactQuery {
        FactQuery { nonce, questions: vec![Question::CredentialHistory(credential), Question::Stops(credential)] }
    }

    /// Returns the credential that an order ends for good.
    #[must_use]
    pub fn ended_by(order: &Order) -> Option<CredentialId> {
        let (credential, stop) = order.body.command.credential_stop()?;
        (stop != CredentialStop::Suspend).then_some(credential)
    }

    /// Makes the file from the answers to [`Self::query`], unless a CA would refuse it.
    pub fn new(
        certificate: CertificateHash,
        order: Order,
        nonce: Challenge,
        answers: Vec<NodeSigned<Answers>>,
        roster: &RosterChain,
    ) -> Result<Self, RevocationFault> {
        Ok(Self {
            format: FORMAT.to_owned(),
            revocation: proved(certificate, &order, nonce, &answers, roster)?,
            order,
            nonce,
            answers,
            roster: roster.orders().to_vec(),
            consents: roster.consents().to_vec(),
        })
    }

    /// Verifies the file for a CA with one of these names. It needs neither a network nor a clock.
    pub fn check(&self, trust: &Trust, issuers: &[String]) -> Result<&Revocation, RevocationFault> {
        if self.format != FORMAT {
            return Err(RevocationFault::Format);
        }
        let (stated, roster) = (&self.revocation, trust.newest(self.roster.clone(), &self.consents)?);
        if proved(stated.certificate, &self.order, self.nonce, &self.answers, &roster)? != *stated {
            return Err(RevocationFault::Misstated);
        }
        // Several CAs may share a cluster, and the same serial number is another doctor's at another CA.
        if !issuers.contains(&stated.issuer) {
            return Err(RevocationFault::OtherIssuer { issuer: stated.issuer.clone() });
        }
        Ok(stated)
    }
}

fn proved(
    certificate: CertificateHash,
    order: &Order,
    nonce: Challenge,
    answers: &[NodeSigned<Answers>],
    roster: &RosterChain,
) -> Result<Revocation, RevocationFault> {
    let credential = SignedRevocation::ended_by(order).ok_or(RevocationFault::OtherOrder)?;
    // This also refuses a second approval by the same officer.
    roster.cluster().check_authority(order).map_err(|refusal| RevocationFault::Approvals(refusal.into()))?;
    if order.approvals.len() < OFFICERS_MIN {
        return Err(RevocationFault::OneOfficer);
    }
    let facts = SignedRevocation::query(credential, nonce).tally(roster.cluster(), roster.hash(), answers)?;
    let [Answer::CredentialHistory(Some(history)), Answer::Stops(stops)] = &facts[..] else {
        return Err(RevocationFault::NotEnded);
    };
    if !matches!(history.keys.holder.state, CredentialState::Revoked | CredentialState::Destroyed) {
        return Err(RevocationFault::NotEnded);
    }
    let row = history.certificates.iter().find(|row| row.hash == certificate);
    let row = row.ok_or(RevocationFault::OtherCertificate)?;
    Ok(Revocation {
        issuer: row.issuer.clone(),
        serial: row.serial.clone(),
        reason: reason_for(row.key, history, stops),
        certificate,
        holder: history.keys.holder.holder.clone(),
        officers_reason: order.body.command.stop_reason().map_or(StopReason::Other, StopReason::from),
        approved_by: order.approvals.iter().map(|approval| approval.officer.clone()).collect(),
    })
}

/// A leak belongs to one key, so the certificates of her other keys get the ordinary code.
fn reason_for(handle: CredentialId, history: &CredentialHistory, stops: &StopRecord) -> CrlReason {
    let former = history.keys.keys.former.iter().find(|former| former.handle == handle);
    match stops.marked_since(former.map(|former| former.key).or(history.keys.holder.key)) {
        Some(_) => CrlReason::KeyCompromise,
        None => CrlReason::CessationOfOperation,
    }
}
