//! Asks a responder about one card, verifies the answer, and remembers which responders fail.

use std::collections::BTreeMap;
use std::sync::Arc;

use moka::sync::Cache;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, timeout};
use warifu_api::Problem;
use warifu_https::ocsp::{AskError, Responders};
use warifu_pki::CertificateSerial;
use warifu_pki::ocsp::{Authority, CertificateStatus, OcspError};
use warifu_protocol::card_status::{CardAnswer, CardSerial};
use warifu_protocol::printable::error_chain;
use warifu_protocol::{Blob, CertificateHash, Command, CredentialId, Refusal, Sha256, SpkiHash, UnixMillis};

use crate::clock::wall_now;
use crate::limits::{
    CACHE_LIFE, OCSP_ASKED_ENTRIES, OCSP_ASKED_LIFE, OCSP_QUESTIONS_MAX, OCSP_WAIT_MAX, SESSION_CACHE_ENTRIES,
};
use crate::metrics::OcspOutcome;
use crate::nodes::Nodes;
use crate::readiness::ResponderFault;

pub(crate) struct Ocsp {
    pub(super) nodes: Arc<Nodes>,
    responders: Responders,
    started: UnixMillis,
    /// By the key of a pinned CA.
    states: Mutex<BTreeMap<SpkiHash, ResponderState>>,
    /// Cards that the nodes have recently shown as bound, so that a login costs no further read.
    pub(super) bound: Cache<CertificateHash, CredentialId>,
    /// The time of the last answer about each card, for some hours. The upkeep leaves these cards alone.
    pub(super) asked: Cache<Card, Instant>,
    /// Digests of the grants for which an answer was brought. One grant serves many queries of the audit logs.
    pub(super) grants: Cache<Sha256, ()>,
    pub(crate) inbox_changed: Notify,
}

/// A card as a responder knows it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Card {
    pub(super) ca: SpkiHash,
    pub(super) serial: CertificateSerial,
}

/// An answer that this coordinator has verified.
pub(super) struct Verified {
    pub(super) card: Card,
    pub(super) der: Blob,
    pub(super) is_good: bool,
}

/// The reason why this coordinator has no answer about a card.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum NoAnswer {
    #[error("the card's CA no longer goes by OCSP")]
    NotPinned,
    #[error("this coordinator has no address of an OCSP responder for the card's CA")]
    NoAddress,
    #[error("too many questions wait for the OCSP responder")]
    Crowded,
    #[error("the OCSP responder does not know the card")]
    Unknown,
    #[error(transparent)]
    Failed(AskError),
    #[error("the OCSP responder's answer is refused ({0})")]
    Invalid(String),
}

struct ResponderState {
    /// One permit for each question under way. Each CA has its own, so a silent responder holds up no other.
    turns: Arc<Semaphore>,
    /// Present while the last question has failed.
    failure: Option<Failure>,
    /// The card of the last answer.
    answered: Option<Card>,
    /// Present while the nodes do not count the responder's good answers.
    outdated: Option<Outdated>,
}

/// A login whose good answer dated from before a recovery.
#[derive(Clone)]
pub(super) struct Outdated {
    pub(super) card: Card,
    pub(super) certificate: Blob,
    pub(super) since: UnixMillis,
}

struct Failure {
    card: Card,
    cause: NoAnswer,
    since: UnixMillis,
}

impl Default for ResponderState {
    fn default() -> Self {
        Self { turns: Arc::new(Semaphore::new(OCSP_QUESTIONS_MAX)), failure: None, answered: None, outdated: None }
    }
}

impl Ocsp {
    pub(crate) fn new(nodes: Arc<Nodes>, responders: Responders) -> Self {
        Self {
            nodes,
            responders,
            started: wall_now(),
            states: Mutex::default(),
            bound: Cache::builder().max_capacity(SESSION_CACHE_ENTRIES).time_to_live(CACHE_LIFE).build(),
            asked: Cache::builder().max_capacity(OCSP_ASKED_ENTRIES).time_to_live(OCSP_ASKED_LIFE).build(),
            grants: Cache::builder().max_capacity(SESSION_CACHE_ENTRIES).time_to_live(CACHE_LIFE).build(),
            inbox_changed: Notify::new(),
        }
    }

    /// Returns the keys of the pinned CAs that go by OCSP.
    pub(super) fn cas(&self) -> Vec<SpkiHash> {
        let cluster = self.nodes.cluster();
        cluster
            .status_sources
            .iter()
            .map(|source| source.ca)
            .filter(|ca| cluster.ocsp_responders(*ca).is_some())
            .collect()
    }

    /// Asks about a card that the caller has found to be bound or being bound. It ends within [`OCSP_WAIT_MAX`].
    pub(super) async fn ask(&self, card: Card) -> Result<Verified, NoAnswer> {
        let cluster = self.nodes.cluster();
        let authority = Authority::pinned(&cluster, card.ca).ok_or(NoAnswer::NotPinned)?;
        let responder = self.responders.of(card.ca).ok_or(NoAnswer::NoAddress)?;
        let turns = Arc::clone(&self.states.lock().entry(card.ca).or_default().turns);
        let started = Instant::now();
        let exchange = async {
            let _turn = turns.acquire().await;
            responder.ask(authority.request(&card.serial)).await
        };
        let verify = |der: Vec<u8>| match authority.verify(&der, &card.serial, wall_now(), &cluster.policy) {
            Ok(answer) => Ok(Verified { card, der: der.into(), is_good: answer.status == CertificateStatus::Good }),
            Err(OcspError::Unknown) => Err(NoAnswer::Unknown),
            Err(error) => Err(NoAnswer::Invalid(error_chain(&error))),
        };
        let response = timeout(OCSP_WAIT_MAX, exchange).await.map_err(|_| NoAnswer::Crowded);
        let result = response.and_then(|response| response.map_err(NoAnswer::Failed)).and_then(verify);
        let outcome = match &result {
            Ok(answer) if answer.is_good => OcspOutcome::Good,
            Ok(_) => OcspOutcome::Revoked,
            Err(NoAnswer::Unknown) => OcspOutcome::Unknown,
            Err(NoAnswer::Invalid(_)) => OcspOutcome::Refused,
            Err(_) => OcspOutcome::Failed,
        };
        self.nodes.metrics.observe_ocsp(outcome, started.elapsed());
        // A responder that does not know one card works.
        self.note(card, result.as_ref().err().filter(|cause| !matches!(cause, NoAnswer::Unknown)));
        result
    }

    fn note(&self, card: Card, cause: Option<&NoAnswer>) {
        let mut states = self.states.lock();
        let state = states.entry(card.ca).or_default();
        match (cause, state.failure.take()) {
            (Some(cause), before) => {
                if before.is_none() {
                    tracing::warn!(ca = %card.ca, %cause, "an OCSP responder fails");
                }
                let since = before.map_or_else(wall_now, |before| before.since);
                state.failure = Some(Failure { card, cause: cause.clone(), since });
            }
            (None, before) => {
                if before.is_some() {
                    tracing::info!(ca = %card.ca, "an OCSP responder answers again");
                }
                state.answered = Some(card);
            }
        }
    }

    /// Brings an answer into the log, and returns the nodes' refusal of it.
    pub(super) async fn store(&self, answer: Verified) -> Result<Option<Refusal>, Problem> {
        let card = CardSerial { ca: answer.card.ca, serial: answer.card.serial.as_bytes().into() };
        let refusal = self.nodes.log(Command::CardStatus(CardAnswer { card, answer: answer.der })).await?.outcome.err();
        if let Some(refusal) = &refusal {
            tracing::warn!(ca = %answer.card.ca, %refusal, "the nodes refuse an OCSP answer that verifies here");
        }
        Ok(refusal)
    }

    /// Returns the cards whose answer would show that a failing responder works again: that of the failed question, and
    /// that of the last answer, since a responder may fail for one card only.
    pub(super) fn cards_to_repeat(&self, ca: SpkiHash) -> Vec<Card> {
        let states = self.states.lock();
        let Some(ResponderState { failure: Some(failure), answered, .. }) = states.get(&ca) else { return Vec::new() };
        answered.filter(|card| *card != failure.card).into_iter().chain([failure.card]).collect()
    }

    /// Reads or changes the login that shows the answers of this CA as outdated.
    pub(super) fn with_outdated<T>(&self, ca: SpkiHash, look: impl FnOnce(&mut Option<Outdated>) -> T) -> T {
        look(&mut self.states.lock().entry(ca).or_default().outdated)
    }

    /// Returns what is wrong with the responder of each CA that goes by OCSP.
    pub(crate) fn faults(&self) -> BTreeMap<SpkiHash, ResponderFault> {
        let (cas, states) = (self.cas(), self.states.lock());
        let fault = |ca| match self.responders.of(ca) {
            None => {
                let cause = "no `[[ocsp]]` table in the coordinator's configuration has its responder's address";
                Some(ResponderFault { cause: cause.to_owned(), since: self.started })
            }
            Some(_) => match states.get(&ca)? {
                ResponderState { failure: Some(Failure { cause, since, .. }), .. } => {
                    Some(ResponderFault { cause: cause.to_string(), since: *since })
                }
                ResponderState { outdated, .. } => {
                    let cause =
                        "the responder's answers date from before the recovery, and the nodes do not count them";
                    outdated.as_ref().map(|outdated| ResponderFault { cause: cause.to_owned(), since: outdated.since })
                }
            },
        };
        cas.into_iter().filter_map(|ca| Some((ca, fault(ca)?))).collect()
    }
}
