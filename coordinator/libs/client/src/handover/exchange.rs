//! Making and ending a handover, and cancelling a waiting card.
//!
//! # Security
//! A holder who has a code goes to the municipal office, which erases her card's key. A draft therefore gives its code
//! away only after t nodes have signed that the handover holds.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use warifu_api::{ApiClient, CardShown};
use warifu_protocol::facts::{Answer, Answers, FactQuery, Question};
use warifu_protocol::handover::{HANDOVER_MILLIS_MAX, HandoverAction, HandoverStatement, Handovers, SignedHandover};
use warifu_protocol::{
    Blob, CertificateHash, Challenge, ClusterId, CredentialId, Name, NodeSigned, RosterChain, TerminalId, UnixMillis,
};

use super::code::HandoverCode;
use crate::card::{Card, CardError, Pin};
use crate::keys::TerminalKey;
use crate::terminal::{TerminalError, show};

/// The time for t nodes to apply a statement. After it, the holder must try again.
const CONFIRM_WAIT: Duration = Duration::from_secs(10);
const CONFIRM_PAUSE: Duration = Duration::from_millis(200);

/// A holder's credential at a terminal.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HandoverPlace {
    pub credential: CredentialId,
    pub facility: Name,
    pub terminal: TerminalId,
}

/// A statement for a card to sign. It stays on the card's machine.
#[derive(Debug)]
pub struct HandoverDraft {
    statement: HandoverStatement,
    code: Option<HandoverCode>,
    nonce: Challenge,
}

/// A statement that a card has signed, on its way to the terminal. It has no secret.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HandoverRequest {
    pub statement: HandoverStatement,
    pub card: CardShown,
    pub card_signature: Blob,
    /// The nonce for the nodes' answers.
    pub nonce: Challenge,
}

impl HandoverDraft {
    /// Draws a code for a handover of the longest life.
    #[must_use]
    pub fn make(cluster: ClusterId, place: HandoverPlace, at: UnixMillis) -> Self {
        let code = HandoverCode::generate();
        let mut draft = Self::end(cluster, place, at);
        draft.statement.action = HandoverAction::Make { key: code.public(), not_after: at.plus(HANDOVER_MILLIS_MAX) };
        Self { code: Some(code), ..draft }
    }

    /// Drafts the end of all the credential's handovers.
    #[must_use]
    pub fn end(cluster: ClusterId, place: HandoverPlace, at: UnixMillis) -> Self {
        let HandoverPlace { credential, facility, terminal } = place;
        let statement = HandoverStatement { cluster, credential, facility, terminal, at, action: HandoverAction::End };
        Self { statement, code: None, nonce: Challenge::new(rand::random()) }
    }

    /// Drafts the cancellation of a card that waits to be bound.
    #[must_use]
    pub fn cancel_card(cluster: ClusterId, place: HandoverPlace, at: UnixMillis, card: CertificateHash) -> Self {
        let mut draft = Self::end(cluster, place, at);
        draft.statement.action = HandoverAction::CancelCard { card };
        draft
    }

    /// Has the card sign the statement.
    pub fn sign(&self, card: &mut dyn Card, pin: &Pin) -> Result<HandoverRequest, CardError> {
        Ok(HandoverRequest {
            card: show(card, Vec::new())?,
            card_signature: Blob(card.sign(pin, &self.statement.message())?),
            statement: self.statement.clone(),
            nonce: self.nonce,
        })
    }

    /// Checks that t nodes show the statement in effect. Returns the code and its last instant, if it made one.
    pub fn confirm(
        self,
        chain: &RosterChain,
        answers: &[NodeSigned<Answers>],
    ) -> Result<Option<(HandoverCode, UnixMillis)>, TerminalError> {
        let HandoverStatement { credential, at, action, .. } = self.statement;
        let all = tally(&query(credential, self.nonce), chain, answers)?;
        if all.stated_at < Some(at) {
            return Err(unconfirmed("they do not have the card's statement"));
        }
        let mut holding = all.handovers.iter().filter(|one| one.holds_at(at));
        let (is_in_effect, not_after) = match action {
            HandoverAction::Make { key, not_after } => (holding.any(|one| one.key == key), Some(not_after)),
            HandoverAction::End => (holding.next().is_none(), None),
            // The nodes note the time of such a statement only if it has cancelled the card.
            HandoverAction::CancelCard { .. } => (all.stated_at == Some(at), None),
        };
        if !is_in_effect {
            return Err(unconfirmed("a stop or a later statement has overruled it"));
        }
        Ok(self.code.zip(not_after))
    }
}

impl HandoverRequest {
    /// Adds the terminal's signature.
    pub fn countersign(self, terminal: &TerminalKey) -> Result<SignedHandover, TerminalError> {
        Ok(SignedHandover {
            terminal_signature: terminal.key.sign(&self.statement.terminal_message())?,
            statement: self.statement,
            card_certificate: self.card.card_certificate,
            intermediates: self.card.intermediates,
            card_signature: self.card_signature,
        })
    }

    /// Returns true if these answers to [`Self::send`] show that the nodes have applied the statement.
    #[must_use]
    pub fn is_applied(&self, chain: &RosterChain, answers: &[NodeSigned<Answers>]) -> bool {
        let all = tally(&query(self.statement.credential, self.nonce), chain, answers);
        all.is_ok_and(|all| all.stated_at == Some(self.statement.at))
    }

    /// Brings the statement into the log, and returns the nodes' answers for [`HandoverDraft::confirm`].
    pub async fn send(
        self,
        terminal: &TerminalKey,
        client: &ApiClient,
        chain: &RosterChain,
    ) -> Result<Vec<NodeSigned<Answers>>, TerminalError> {
        let query = query(self.statement.credential, self.nonce);
        let signed = self.countersign(terminal)?;
        if let Err(error) = client.send_handover(&signed).await
            && !error.is_outcome_unknown()
        {
            return Err(error.into());
        }
        let is_applied = |all: Handovers| all.stated_at >= Some(signed.statement.at);
        let until = Instant::now() + CONFIRM_WAIT;
        loop {
            let answers = client.facts(&query).await.map(|answer| answer.signed);
            let is_settled = answers.as_ref().is_ok_and(|answers| tally(&query, chain, answers).is_ok_and(is_applied));
            if is_settled || Instant::now() >= until {
                return answers.map_err(unconfirmed);
            }
            sleep(CONFIRM_PAUSE).await;
        }
    }
}

/// Returns a credential's handovers, as t nodes sign them.
pub async fn read_handovers(
    client: &ApiClient,
    chain: &RosterChain,
    credential: CredentialId,
) -> Result<Handovers, TerminalError> {
    let query = query(credential, Challenge::new(rand::random()));
    tally(&query, chain, &client.facts(&query).await?.signed)
}

fn query(credential: CredentialId, nonce: Challenge) -> FactQuery {
    FactQuery { nonce, questions: vec![Question::Handovers(credential)] }
}

fn tally(query: &FactQuery, chain: &RosterChain, answers: &[NodeSigned<Answers>]) -> Result<Handovers, TerminalError> {
    match query.tally(chain.cluster(), chain.hash(), answers).map_err(unconfirmed)?.pop() {
        Some(Answer::Handovers(all)) => Ok(all),
        _ => Err(unconfirmed("they answered another question")),
    }
}

fn unconfirmed(reason: impl ToString) -> TerminalError {
    TerminalError::HandoverUnconfirmed { reason: reason.to_string() }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::handover::{Handover, HandoverState, HandoverVoid};
    use warifu_testkit::{DESK, NOW, Officers, identity, name};

    use super::*;

    type NewDraft = fn(ClusterId, HandoverPlace, UnixMillis) -> HandoverDraft;

    /// Returns whether a draft gives a code, after this many nodes have signed that one handover is open.
    fn confirmed(new: NewDraft, nodes: u8, edit: fn(&mut Handovers, &mut Challenge)) -> Option<bool> {
        let genesis = Officers::default().found(|_| {});
        let chain = RosterChain::founded(&genesis);
        let credential = CredentialId::new([1; 16]);
        let draft =
            new(genesis.cluster(), HandoverPlace { credential, facility: name("clinic-1"), terminal: DESK }, NOW);
        let open = Handover {
            card: [2; 32].into(),
            card_ends: NOW,
            is_superseded: false,
            key: draft.code.clone().unwrap_or_else(HandoverCode::generate).public(),
            made_at: NOW,
            not_after: NOW.plus(HANDOVER_MILLIS_MAX),
            state: HandoverState::Open,
        };
        let mut all = Handovers { stated_at: Some(NOW), handovers: vec![open] };
        let mut nonce = draft.nonce;
        edit(&mut all, &mut nonce);
        let body = Answers {
            query: query(credential, nonce).digest(),
            chain: chain.hash(),
            answers: vec![Answer::Handovers(all)],
        };
        let answers = Vec::from_iter((1..=nodes).map(|node| identity(genesis.cluster(), node).sign(body.clone())));
        draft.confirm(&chain, &answers).ok().map(|code| code.is_some())
    }

    fn void(all: &mut Handovers, _: &mut Challenge) {
        all.handovers[0].state = HandoverState::Void(HandoverVoid::Ended);
    }

    #[test]
    fn the_code_is_given_only_if_enough_nodes_sign_that_it_holds() {
        let make = HandoverDraft::make;
        assert_eq!(confirmed(make, 3, |_, _| {}), Some(true));
        assert_eq!(confirmed(make, 2, |_, _| {}), None);
        assert_eq!(confirmed(make, 3, |_, nonce| *nonce = Challenge::new([0; 32])), None);
        assert_eq!(confirmed(make, 3, |all, _| all.handovers[0].key = HandoverCode::generate().public()), None);
        assert_eq!(confirmed(make, 3, void), None);
    }

    #[test]
    fn a_later_statement_confirms_no_cancellation() {
        let cancel: NewDraft = |cluster, place, at| HandoverDraft::cancel_card(cluster, place, at, [3; 32].into());
        assert_eq!(confirmed(cancel, 3, |_, _| {}), Some(false));
        assert_eq!(confirmed(cancel, 3, |all, _| all.stated_at = Some(NOW.plus(1))), None);
    }

    #[test]
    fn nodes_that_are_behind_confirm_no_ending() {
        assert_eq!(confirmed(HandoverDraft::end, 3, void), Some(false));
        assert_eq!(confirmed(HandoverDraft::end, 3, |_, _| {}), None);
        assert_eq!(confirmed(HandoverDraft::end, 3, |all, _| *all = Handovers::default()), None);
    }
}
