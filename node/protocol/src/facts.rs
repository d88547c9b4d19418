//! Facts: answers about the replicated state that t confirmed nodes have signed for an asker's fresh nonce.
//!
//! Nodes sign their answers and the hash of their roster chain, but not their position in the log, so they agree under
//! load. Each question is counted by itself, so a change to one credential does not spoil a batch.
//!
//! # Security
//! A fact shows what one honest node has applied, and may be old: a node that is cut off stays confirmed. An asker may
//! rely on it for what has happened, but not for what has not, or for what is still so.

use std::collections::BTreeSet;

use derive_more::TryInto;
use serde::{Deserialize, Serialize};

use crate::canonical::{TAG_FACT_QUERY, TAG_FACTS, postcard_message, sha256};
use crate::directory::{Annotation, CardStatus, FacilityRow, HolderRow, Lookup, SEARCH_BYTES_MAX, TerminalRow};
use crate::wire::ObjectRef;
use crate::{
    Challenge, ClusterRecord, CredentialId, Name, NodeId, NodeSigned, NodeStatement, ObjectVersion, Sha256, TerminalId,
    UnixMillis,
};

/// Questions in one query, where each row of a page counts as one. An asker with more sends several.
pub const QUESTIONS_MAX: usize = 256;
/// A question with a certificate counts as this many, because every node parses the certificate.
const CERTIFICATE_WEIGHT: usize = QUESTIONS_MAX / crate::limits::REVOCATION_QUERIES_MAX;

/// Questions for every node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct FactQuery {
    /// Random, so that no earlier answer fits.
    pub nonce: Challenge,
    /// At most 256. Without any, the nodes sign only their roster chain.
    pub questions: Vec<Question>,
}

/// A question. Its answer is the variant of `Answer` with the same name.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Question {
    /// Which credentials have this key?
    Credentials(Lookup),
    /// Which nodes took shares of this credential's key?
    Shares(CredentialId),
    /// Does the credential's history have this note?
    Note(Annotation),
    /// How is this facility enrolled?
    Facility(Name),
    /// How is this terminal enrolled?
    Terminal(TerminalId),
    /// Which version does this object have?
    Version(ObjectRef),
    /// What has become of the order with this digest?
    Order(Sha256),
    /// Which CRLs of this series are active?
    Crls(Sha256),
    /// Where does this credential's key come from?
    Origin(CredentialId),
    /// Does the complete backup point have this credential's key?
    BackedUp(CredentialId),
    /// Has the site just journalled the order with this digest?
    Journalled(Sha256),
    /// Are this credential's cards valid?
    Cards(CredentialId),
    /// Which credential has the card with this digest of issuer and serial number?
    CardOwner(Sha256),
    /// How far is the conversion to a strict cluster?
    Conversion,
    /// Did a recovery lose the order with this digest?
    Lost(Sha256),
    /// Could the cluster be recovered now, and to when?
    #[serde(rename = "recovery-light")]
    RecoveryStatus,
    /// Which keys does this credential have, and which has it had?
    Keys(CredentialId),
    /// Which handovers does this credential have?
    Handovers(CredentialId),
    /// Whose handovers were made or used after this position?
    HandoverNews(crate::handover::HandoverNews),
    /// Which ordered keys wait for a new approval?
    WaitingKeys,
    /// Did the sites write the order with this digest, for such keys?
    Redrafted(Sha256),
    /// To whom is this duty owed?
    Due(crate::credential_history::DueQuery),
    /// What does this credential have, and what has it had?
    #[serde(rename = "career")]
    CredentialHistory(CredentialId),
    /// Which credentials has this holder had?
    CredentialsOf(Name),
    /// Does an active CRL of this issuer list this certificate, which has at most 8,192 bytes? Nodes do not verify that
    /// the issuer signed it. It counts as 8 questions.
    Revocation(crate::wire::RevocationQuery),
    /// Why was this credential stopped, and which of its keys are marked as leaked? Since version 6.
    Stops(CredentialId),
    /// Which version does the log have? Since version 6.
    LogVersion,
    /// Which changes to clients follow this many? It fills a query. Since version 6.
    ClientChanges(u64),
}

/// A node's answer to a question.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, TryInto)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    /// As in a lookup of the directory.
    Credentials(Vec<HolderRow>),
    /// The nodes whose present store took a share, ascending.
    Shares(Vec<NodeId>),
    /// True if the history has the note.
    Note(bool),
    /// Absent if the facility was never enrolled.
    Facility(Option<FacilityRow>),
    /// Absent if the terminal was never enrolled.
    Terminal(Option<TerminalRow>),
    /// The version; 0 for an object that does not exist.
    Version(ObjectVersion),
    /// The progress of the order.
    Order(OrderProgress),
    /// One CRL for each CA key that has issued the series.
    Crls(Vec<CrlIssue>),
    /// Absent if there is no such credential.
    Origin(Option<crate::Origin>),
    /// Absent if no node keeps a journal, and no backup point was ever complete.
    BackedUp(Option<bool>),
    /// Absent as for `backed-up`. Only true makes a fact, and only from as many nodes as a stop needs.
    Journalled(Option<bool>),
    /// Empty if there is no such credential.
    Cards(Cards),
    /// Absent if the card is neither bound nor pending.
    CardOwner(Option<CredentialId>),
    /// The stage of the conversion.
    Conversion(ConversionStage),
    /// True if the order is lost. Nodes remember that at least until it expires.
    Lost(bool),
    /// The state of the backups.
    #[serde(rename = "recovery-light")]
    RecoveryStatus(crate::recovery_status::RecoveryStatus),
    /// Absent if there is no such credential.
    Keys(Option<Box<crate::key_directory::KeysRow>>),
    /// A node shows a handover as void while it holds a stop that voids it.
    Handovers(crate::handover::Handovers),
    /// At most 128, ascending by time and credential.
    HandoverNews(Vec<crate::handover::HandoverNews>),
    /// Absent while the log is below version 5, where a change of the roster abandons the queue.
    WaitingKeys(Option<crate::generation::WaitingKeys>),
    /// True if they did, and the inbox still has it.
    Redrafted(bool),
    /// One page of the list.
    Due(crate::credential_history::DuePage),
    /// Absent if there is no such credential.
    #[serde(rename = "career")]
    CredentialHistory(Option<Box<crate::credential_history::CredentialHistory>>),
    /// The oldest first, including destroyed ones.
    CredentialsOf(Vec<CredentialId>),
    /// Null if the certificate cannot be read.
    Revocation(Option<crate::wire::RevocationView>),
    /// Empty if no stop had a reason.
    Stops(crate::stop_reason::StopRecord),
    /// The version in use, which never falls.
    LogVersion(u16),
    /// One page, the oldest first.
    ClientChanges(crate::clients::ClientChanges),
}

/// How far a cluster is on its way to being strict.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ConversionStage {
    /// The log is below version 5.
    NeedsUpgrade,
    /// The cluster has no complete backup point that would count in a strict cluster.
    NeedsBackup,
    /// The order can be written.
    Possible,
    /// The cluster is strict, but no complete backup point has the order.
    Applied,
    /// The genesis is strict, or a complete backup point and the journals of its sites have the order.
    Done,
}

/// The cards of one credential.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct Cards {
    /// The time at which the credential was enrolled.
    pub enrolled_at: Option<UnixMillis>,
    /// Those that are bound, suspended or pending.
    pub cards: Vec<CardStatus>,
}

/// The progress of an order.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct OrderProgress {
    /// True if it was applied. Nodes remember that at least until the order expires.
    pub is_applied: bool,
    /// True if the inbox has it.
    pub is_in_inbox: bool,
    /// True if an officer declined it there.
    pub is_declined: bool,
    /// The officers who approved it there.
    pub approved_by: Vec<Name>,
    /// The sites that have consented to it, if it replaces a store and is not applied yet.
    pub consented_by: Vec<NodeId>,
}

/// One issue of a series of CRLs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct CrlIssue {
    /// CRLNumber, decimal.
    pub number: String,
    /// thisUpdate.
    pub this_update: UnixMillis,
}

/// One node's answers to a query.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct Answers {
    /// The digest of the query, with its nonce.
    pub query: Sha256,
    /// The hash of the roster chain that the node has applied.
    pub chain: Sha256,
    /// One for each question, in sequence.
    pub answers: Vec<Answer>,
}

impl NodeStatement for Answers {
    const TAG: &'static str = TAG_FACTS;
}

/// Signed answers make no facts.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TallyError {
    #[error("{signed} of the {needed} required nodes signed the answer{}", .faults.iter().map(|fault| format!("; {fault}")).collect::<String>())]
    TooFew {
        signed: usize,
        needed: usize,
        /// The reasons why other answers do not count.
        faults: Vec<AnswerFault>,
    },
    #[error("no {needed} nodes agree on the answer")]
    Disagreement { needed: usize },
}

/// One node's answers do not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AnswerFault {
    #[error("the answer in the name of node {0} is not signed by a node of this cluster's roster")]
    Signature(NodeId),
    #[error("node {0} answered another query")]
    OtherQuery(NodeId),
    #[error("node {0} has applied another roster")]
    OtherChain(NodeId),
}

impl Question {
    /// Returns the number of questions that this one counts as, or `None` if no query may have it.
    fn weight(&self) -> Option<usize> {
        match self {
            Self::Credentials(Lookup::SerialNumber(text)) if text.len() > SEARCH_BYTES_MAX => None,
            Self::Due(query) => (query.limit > 0).then_some(usize::from(query.limit)),
            Self::Revocation(query) => (query.certificate.as_slice().len() <= crate::limits::CERTIFICATE_BYTES_MAX)
                .then_some(CERTIFICATE_WEIGHT),
            Self::ClientChanges(_) => Some(QUESTIONS_MAX),
            _ => Some(1),
        }
    }
}

impl FactQuery {
    /// The hash that the nodes sign with their answers.
    #[must_use]
    pub fn digest(&self) -> Sha256 {
        Sha256::new(sha256(&postcard_message(TAG_FACT_QUERY, self)))
    }

    /// Returns true if the query is small enough to be answered.
    #[must_use]
    pub fn is_within_limits(&self) -> bool {
        self.questions.iter().map(Question::weight).sum::<Option<usize>>().is_some_and(|all| all <= QUESTIONS_MAX)
    }

    /// Splits questions, in sequence, into parts that each fill one query. A question that is too large for any query
    /// gets a part of its own, which the nodes refuse.
    pub fn parts(questions: &[Question]) -> impl Iterator<Item = &[Question]> {
        let mut rest = questions;
        std::iter::from_fn(move || {
            let mut total = 0;
            let fitting = rest.iter().take_while(|question| {
                total += question.weight().unwrap_or(QUESTIONS_MAX);
                total <= QUESTIONS_MAX
            });
            rest.split_off(..fitting.count().max(1))
        })
    }

    /// Returns the answer that t nodes of `cluster` have signed for each question. `chain` is the hash of the roster
    /// chain that leads to `cluster`. Each node counts once.
    pub fn tally(
        &self,
        cluster: &ClusterRecord,
        chain: Sha256,
        all: &[NodeSigned<Answers>],
    ) -> Result<Vec<Answer>, TallyError> {
        let (query, needed) = (self.digest(), usize::from(cluster.threshold.0));
        let (mut valid, mut faults, mut seen) = (Vec::new(), Vec::new(), BTreeSet::new());
        for signed in all.iter().filter(|signed| seen.insert(signed.node)) {
            let (node, body) = (signed.node, &signed.body);
            if cluster.node(node).is_none_or(|entry| signed.verify(cluster.cluster, &entry.identity).is_err()) {
                faults.push(AnswerFault::Signature(node));
            } else if body.query != query || body.answers.len() != self.questions.len() {
                // The digest covers the asker's nonce, so a coordinator cannot replay an earlier answer.
                faults.push(AnswerFault::OtherQuery(node));
            } else if body.chain != chain {
                // A coordinator could otherwise show the asker an outdated roster, or one that was never applied.
                faults.push(AnswerFault::OtherChain(node));
            } else {
                valid.push(&body.answers);
            }
        }
        if valid.len() < needed {
            return Err(TallyError::TooFew { signed: valid.len(), needed, faults });
        }
        let agreed = |place: usize| {
            let given = || valid.iter().map(|answers| &answers[place]);
            let votes = given().map(|answer| (given().filter(|other| *other == answer).count(), answer));
            let (count, answer) = votes.max_by_key(|(count, _)| *count)?;
            let is_enough = match answer {
                // A recovery may use any t sites, and keeps the stop only if an honest one of them has journalled it.
                Answer::Journalled(Some(has)) => *has && count >= cluster.stop_quorum(),
                _ => count >= needed,
            };
            is_enough.then(|| answer.clone())
        };
        (0..self.questions.len()).map(agreed).collect::<Option<_>>().ok_or(TallyError::Disagreement { needed })
    }
}
