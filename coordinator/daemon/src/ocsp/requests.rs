//! Gets the answers that a client's request needs before the nodes judge it. Without an answer the request still goes to
//! the nodes, whose stored answer may serve.

use futures::future::{join_all, try_join_all};
use tokio::time::{Instant, timeout};
use warifu_api::Problem;
use warifu_pki::ocsp::Authority;
use warifu_pki::{Certificate, verify_card_signature};
use warifu_protocol::audit_query::{Asker, SignedGrant};
use warifu_protocol::canonical::sha256;
use warifu_protocol::handover::{HandoverAction, SignedHandover};
use warifu_protocol::limits::INBOX_COMMAND_ORDERS_MAX;
use warifu_protocol::wire::{CredentialView, Read, RevocationQuery, RevocationView};
use warifu_protocol::{
    Blob, CertificateHash, CredentialId, Endorsement, InboxCommand, InboxPage, InboxQuery, InboxSelection, Order,
    OrderCommand, Refusal, SessionOpening, Sha256, SpkiHash,
};

use super::asking::{Card, Ocsp, Outdated, Verified};
use crate::clock::wall_now;
use crate::limits::{OCSP_CHECK_WAIT, OCSP_INBOX_WAIT, OCSP_UPKEEP_CARDS_MAX};

/// The reason why a request goes to the nodes without a new answer, if there is one.
#[derive(Default)]
pub(crate) struct Lack(Option<String>);

impl Lack {
    pub(crate) fn because(cause: &impl ToString) -> Self {
        Self(Some(cause.to_string()))
    }

    /// Returns the problem for a refusal. Only the coordinator knows why the nodes have no answer, so it adds that.
    pub(crate) fn explain(&self, refusal: &Refusal) -> Problem {
        let problem = Problem::from(refusal);
        match (&self.0, refusal) {
            (Some(cause), Refusal::OcspMissing { .. }) => {
                Problem { detail: format!("{cause}, so {}", problem.detail), ..problem }
            }
            _ => problem,
        }
    }
}

/// A card that has signed a request.
struct Signer {
    card: Card,
    hash: CertificateHash,
}

impl Ocsp {
    /// Staples a good answer to a login. A refused login is not logged, so any other answer goes into the log first.
    pub(crate) async fn before_login(&self, opening: &mut SessionOpening) -> Result<Lack, Problem> {
        let SessionOpening { statement, card_certificate, card_signature, .. } = &*opening;
        let signer = self.signer(card_certificate, || statement.message(), card_signature);
        let Some(card) = self.if_bound(signer, statement.credential).await? else { return Ok(Lack::default()) };
        let answer = match self.ask(card).await {
            Ok(answer) => answer,
            Err(cause) => return Ok(Lack::because(&cause)),
        };
        self.asked.insert(card, Instant::now());
        // The client's own answer may be older.
        opening.ocsp = answer.is_good.then(|| answer.der.clone());
        if answer.is_good { Ok(Lack::default()) } else { self.store_for_request(answer).await }
    }

    /// Stores an answer about the card of a handover statement.
    pub(crate) async fn before_handover(&self, signed: &SignedHandover) -> Result<Lack, Problem> {
        // Even a revoked card may end its handovers.
        if signed.statement.action == HandoverAction::End {
            return Ok(Lack::default());
        }
        let signer = self.signer(&signed.card_certificate, || signed.statement.message(), &signed.card_signature);
        self.bring(self.if_bound(signer, signed.statement.credential).await?).await
    }

    /// Stores answers about the cards of a binding order: the new one, and the one that approves it.
    pub(crate) async fn before_order(&self, order: &Order) -> Result<Lack, Problem> {
        let command = &order.body.command;
        let (OrderCommand::BindAuthenticator { binding, certificate, card_signature, .. }
        | OrderCommand::BindWithNotice { binding, certificate, card_signature, .. }
        | OrderCommand::BindByHandover { binding, certificate, card_signature, .. }) = command
        else {
            return Ok(Lack::default());
        };
        // A card is being bound only once the officers have approved that.
        if self.cas().is_empty() || self.nodes.cluster().check_approvals(order, command.class()).is_err() {
            return Ok(Lack::default());
        }
        let mut cards =
            Vec::from_iter(self.signer(certificate, || binding.message(), card_signature).map(|new| new.card));
        match command {
            OrderCommand::BindAuthenticator { bound_card: Some(approval), .. } => {
                let signer = self.signer(&approval.certificate, || binding.message(), &approval.signature);
                cards.extend(self.if_bound(signer, binding.credential).await?);
            }
            OrderCommand::BindByHandover { .. } => cards.extend(self.cards_with_handover(binding.credential).await),
            _ => {}
        }
        self.bring(cards).await
    }

    /// Stores answers for the binding orders that this change completes. The leader submits such an order at once, and the
    /// desk would otherwise see it as blocked. What fails here, or takes too long, is left to the upkeep.
    pub(crate) async fn before_inbox_change(&self, command: &InboxCommand) {
        if self.cas().is_empty() {
            return;
        }
        let bring_all = async {
            let orders: Vec<Order> = match command {
                InboxCommand::Post(postings) if postings.len() <= INBOX_COMMAND_ORDERS_MAX => {
                    postings.iter().map(|posting| posting.order.clone()).collect()
                }
                InboxCommand::Endorse(endorsements) if endorsements.len() <= INBOX_COMMAND_ORDERS_MAX => {
                    self.endorsed(endorsements).await
                }
                _ => Vec::new(),
            };
            for some in orders.chunks(OCSP_UPKEEP_CARDS_MAX) {
                let mut bringing = Vec::new();
                for order in some {
                    bringing.push(self.before_order(order));
                }
                join_all(bringing).await;
            }
        };
        let _ = timeout(OCSP_INBOX_WAIT, bring_all).await;
    }

    /// Returns the orders of the inbox as they will be with these approvals.
    async fn endorsed(&self, endorsements: &[Endorsement]) -> Vec<Order> {
        let digests: Vec<Sha256> = endorsements.iter().map(|endorsement| endorsement.order).collect();
        let (mut orders, mut next) = (Vec::new(), Some(0));
        while let Some(from) = next {
            let query = InboxQuery { select: InboxSelection::Orders(digests.clone()), from };
            let Ok(Some(page)) = self.nodes.read::<InboxPage>(Read::Inbox(query)).await else { break };
            next = page.next;
            for entry in page.entries {
                let Some(mut order) = entry.order else { continue };
                let of_order = endorsements.iter().filter(|endorsement| endorsement.order == entry.digest);
                for approval in of_order.flat_map(|endorsement| &endorsement.approvals) {
                    if order.approvals.iter().all(|known| known.officer != approval.officer) {
                        order.approvals.push(approval.clone());
                    }
                }
                orders.push(order);
            }
        }
        orders
    }

    /// Stores an answer about the card with which a holder reads the audit logs.
    pub(crate) async fn before_audit_call(&self, signed: &SignedGrant) -> Result<(), Problem> {
        let (Asker::Holder(credential), Some(certificate)) = (&signed.grant.asker, signed.certificates.first()) else {
            return Ok(());
        };
        let message = signed.grant.message();
        let grant = Sha256::new(sha256(&message));
        if self.grants.contains_key(&grant) {
            return Ok(());
        }
        let signer = self.signer(certificate, || message, &signed.signature);
        let Some(card) = self.if_bound(signer, *credential).await? else { return Ok(()) };
        if self.bring([card]).await?.0.is_none() {
            self.grants.insert(grant, ());
            // Each node judges the call by its own state. This read waits for those that have not applied the answer yet.
            self.is_listed(certificate, card.ca).await?;
        }
        Ok(())
    }

    /// Returns whether a bound card is revoked or on hold, or `None` if the nodes cannot say. Anybody who has the card's
    /// certificate can cause this check, so an answer goes into the log only if it changes the result.
    pub(crate) async fn check_card(&self, certificate: &Blob, issuer: SpkiHash) -> Result<Option<bool>, Problem> {
        let asked = async {
            let card = self.card(&Certificate::parse(certificate.as_slice()).ok()?)?;
            timeout(OCSP_CHECK_WAIT, self.ask(card)).await.ok()?.ok()
        };
        match tokio::join!(self.is_listed(certificate, issuer), asked) {
            (Ok(Some(is_listed)), Some(answer)) if is_listed == answer.is_good => {
                self.store(answer).await?;
                self.is_listed(certificate, issuer).await
            }
            (is_listed, _) => is_listed,
        }
    }

    /// Notes a card that the nodes have shown as bound or pending.
    pub(crate) fn note_bound(&self, card: CertificateHash, credential: CredentialId) {
        self.bound.insert(card, credential);
    }

    /// Notes that the nodes refuse a card as not bound.
    pub(crate) fn note_unbound(&self, certificate: &Blob) {
        self.bound.invalidate(&CertificateHash::new(sha256(certificate.as_slice())));
    }

    /// Notes that the nodes lack an answer about this card, although its login brought a good one.
    pub(crate) fn note_outdated(&self, certificate: &Blob) {
        let Some(card) = Certificate::parse(certificate.as_slice()).ok().and_then(|parsed| self.card(&parsed)) else {
            return;
        };
        self.with_outdated(card.ca, |known| {
            let since = known.as_ref().map_or_else(wall_now, |earlier| earlier.since);
            *known = Some(Outdated { card, certificate: certificate.clone(), since });
        });
    }

    async fn is_listed(&self, certificate: &Blob, issuer: SpkiHash) -> Result<Option<bool>, Problem> {
        Ok(self.revocation(certificate, issuer).await?.map(|views| views.iter().any(|view| view.listed)))
    }

    pub(super) async fn revocation(
        &self,
        certificate: &Blob,
        issuer: SpkiHash,
    ) -> Result<Option<Vec<RevocationView>>, Problem> {
        self.nodes.read(Read::Revocations(vec![RevocationQuery { certificate: certificate.clone(), issuer }])).await
    }

    /// Returns the card if a CA that goes by OCSP has issued it, and it has not expired.
    fn card(&self, certificate: &Certificate) -> Option<Card> {
        let authority = Authority::of_card(&self.nodes.cluster(), certificate)?;
        let card = Card { ca: authority.certificate.spki_hash(), serial: *certificate.serial() };
        (wall_now() <= certificate.not_after()).then_some(card)
    }

    /// As [`Self::card`], if it has made this signature. A certificate alone can be read from a card without its PIN.
    fn signer(&self, der: &Blob, message: impl FnOnce() -> Vec<u8>, signature: &Blob) -> Option<Signer> {
        if self.cas().is_empty() {
            return None;
        }
        let certificate = Certificate::parse(der.as_slice()).ok()?;
        let card = self.card(&certificate)?;
        verify_card_signature(certificate.key(), &message(), signature.as_slice()).ok()?;
        Some(Signer { card, hash: certificate.hash() })
    }

    /// Returns the card if it is bound to the credential, or pending.
    async fn if_bound(&self, signer: Option<Signer>, credential: CredentialId) -> Result<Option<Card>, Problem> {
        let Some(Signer { card, hash }) = signer else { return Ok(None) };
        if self.bound.get(&hash) == Some(credential) {
            return Ok(Some(card));
        }
        let has_card = |view: &CredentialView| {
            view.authenticators.iter().any(|one| one.card == hash) || view.pending.iter().any(|one| one.card == hash)
        };
        let is_bound = self.nodes.confirm(Read::Credential(credential), |view: Box<_>| has_card(&view)).await?;
        if is_bound {
            self.note_bound(hash, credential);
        }
        Ok(is_bound.then_some(card))
    }

    /// Asks about the cards at the same time, and stores the answers.
    async fn bring(&self, cards: impl IntoIterator<Item = Card>) -> Result<Lack, Problem> {
        let bring_one = |card| async move {
            match self.ask(card).await {
                Ok(answer) => self.store_for_request(answer).await,
                Err(cause) => Ok(Lack::because(&cause)),
            }
        };
        Ok(Lack(
            try_join_all(Vec::from_iter(cards).into_iter().map(bring_one)).await?.into_iter().find_map(|lack| lack.0),
        ))
    }

    async fn store_for_request(&self, answer: Verified) -> Result<Lack, Problem> {
        let is_good = answer.is_good;
        match self.store(answer).await? {
            None => Ok(Lack::default()),
            Some(refusal) if is_good => Ok(Lack::because(&refusal)),
            // The stored answer must not serve a card that is known to be revoked.
            Some(_) => Err(Problem::from(&Refusal::CardRevoked)),
        }
    }
}
