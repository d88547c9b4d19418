//! The steps of a handover on the card's machine, whether that is a terminal or uses a gateway.

use std::sync::Arc;

use tokio::task::block_in_place;
use warifu_api::CardShown;
use warifu_client::card::{Card, CardChoice};
use warifu_client::clock::now;
use warifu_client::handover::{HandoverCode, HandoverDraft, HandoverPlace, read_handovers};
use warifu_protocol::handover::Handovers;
use warifu_protocol::{AuthenticatorKind, CertificateHash, Name, RosterChain, UnixMillis};

use crate::agent::relay::Relay;
use crate::shared::cards::{card_hash, pin_for, read_card, typed_pin};
use crate::shared::error_body::ErrorBody;
use crate::shared::sessions::Agent;

/// The ways from this machine to the cluster.
pub(super) struct Machine {
    pub(super) agent: Option<Arc<Agent>>,
    pub(super) relay: Arc<Relay>,
}

/// The card on the reader.
pub(super) struct PresentCard {
    pub(super) choice: CardChoice,
    pub(super) is_my_number_card: bool,
    card: Box<dyn Card>,
    pub(super) shown: CardShown,
}

/// The card's holder, and the terminal that serves her.
pub(super) struct Owner {
    pub(super) name: String,
    /// `None` at a gateway, which asks the cluster nothing before the card has signed.
    pub(super) known: Option<Handovers>,
    place: HandoverPlace,
    chain: Arc<RosterChain>,
    terminal: Terminal,
}

/// What the holder asks for.
#[derive(Clone, Copy)]
pub(super) enum Wish {
    Make,
    End,
    CancelCard(CertificateHash),
}

enum Terminal {
    Own(Arc<Agent>),
    Gateway { url: String },
}

impl PresentCard {
    fn read(choice: CardChoice) -> Result<Self, ErrorBody> {
        let (card, shown) = read_card(&choice)?;
        let is_my_number_card = choice.kind(card.as_ref()) == AuthenticatorKind::MyNumberCard;
        Ok(Self { choice, is_my_number_card, card, shown })
    }
}

impl Machine {
    /// Returns a holder's card. Without a name, it prefers a My Number Card.
    pub(super) async fn card(&self, holder: Option<&Name>) -> Result<PresentCard, ErrorBody> {
        let mut cards = self.relay.cards.clone();
        if let Some(agent) = &self.agent {
            if let Some(holder) = holder {
                let state = agent.holder(holder)?;
                return PresentCard::read(agent.card_of(&state).await);
            }
            for own in agent.holders().flat_map(|state| agent.cards(Some(&state)).0) {
                if cards.0.iter().all(|known| known.name != own.name) {
                    cards.0.push(own);
                }
            }
        }
        let present = cards.each().into_iter().map(PresentCard::read);
        let best = present.min_by_key(|card| !card.as_ref().is_ok_and(|card| card.is_my_number_card));
        best.expect("`each` returns at least one card")
    }

    /// Finds the card's holder at this terminal, or else at a gateway.
    pub(super) async fn owner(&self, card: &CardShown) -> Result<Owner, ErrorBody> {
        if let Some(agent) = &self.agent
            && let Some(owner) = owner_at(agent, card).await?
        {
            return Ok(owner);
        }
        let login = self.relay.login_of(card_hash(&card.card_certificate)).await?;
        let terminal = Terminal::Gateway { url: login.url };
        Ok(Owner { name: login.name, known: None, place: login.place, chain: Arc::new(login.chain), terminal })
    }

    /// Tries the PIN once. Returns the confirmed code and its end, if one was to be made.
    pub(super) async fn carry_out(
        &self,
        mut present: PresentCard,
        owner: Owner,
        wish: Wish,
        pin: &str,
    ) -> Result<Option<(HandoverCode, UnixMillis)>, ErrorBody> {
        let credential = owner.place.credential;
        let cluster = owner.chain.cluster().cluster;
        let draft = match wish {
            Wish::Make => HandoverDraft::make(cluster, owner.place, now()),
            Wish::End => HandoverDraft::end(cluster, owner.place, now()),
            Wish::CancelCard(card) => HandoverDraft::cancel_card(cluster, owner.place, now(), card),
        };
        let typed = typed_pin(pin)?;
        let request = block_in_place(|| {
            let pin = pin_for(present.card.as_ref(), typed, None)?;
            draft.sign(present.card.as_mut(), &pin)
        })?;
        drop(present);
        let answers = match &owner.terminal {
            Terminal::Own(agent) => agent.send_handover(request).await?,
            Terminal::Gateway { url } => self.relay.send_handover(url, &request).await?,
        };
        let made = draft.confirm(&owner.chain, &answers)?;
        if let (Terminal::Own(agent), Wish::Make | Wish::End) = (&owner.terminal, wish) {
            let ends = made.as_ref().map(|(_, ends)| *ends);
            block_in_place(|| agent.holders().for_each(|state| state.signer.note_handover(credential, ends)));
        }
        Ok(made)
    }
}

/// Returns `None` for a holder who does not sign at this terminal.
async fn owner_at(agent: &Arc<Agent>, card: &CardShown) -> Result<Option<Owner>, ErrorBody> {
    agent.check_clock().await?;
    let found = agent.coordinators.credential_by_card(card).await?;
    let credential = found.credential;
    let is_named = agent.holders().any(|state| state.signer.current().is_some_and(|own| own.credential == credential));
    if !is_named && !agent.holder(&found.holder).is_ok_and(|state| state.by_card()) {
        return Ok(None);
    }
    agent.roster.check_now(&agent.coordinators).await;
    let chain = agent.roster.chain();
    let known = read_handovers(&agent.coordinators, &chain, credential).await?;
    Ok(Some(Owner {
        name: found.common_name.unwrap_or_else(|| found.holder.to_string()),
        known: Some(known),
        place: HandoverPlace { credential, facility: agent.config.facility.clone(), terminal: agent.terminal.terminal },
        chain,
        terminal: Terminal::Own(Arc::clone(agent)),
    }))
}
