//! The checks of the card: its signature and its binding.

use warifu_pages::{Text, text};
use warifu_pki::{Certificate, verify_card_signature};
use warifu_protocol::canonical::sha256;
use warifu_protocol::handover::HandoverApproval;
use warifu_protocol::{
    AuthenticatorKind, Binding, Blob, BoundCardApproval, CertificateHash, Order, OrderCommand, SessionOpening,
    UnixMillis,
};

use super::checks::{Case, NOT_KEPT, Opened};
use super::flaw::{Finding, Flaw, in_japanese, refuted, require, short, time};
use super::logs::{Chain, name_of};

/// The kinds of the orders that bind a card.
pub(in crate::audit) const BINDINGS: [&str; 3] =
    ["authenticator-bound", "authenticator-pending", "authenticator-handed-over"];

/// An order that binds a card.
pub(super) struct BindingOrder<'a> {
    pub(super) binding: &'a Binding,
    certificate: &'a Blob,
    card_signature: &'a Blob,
    pub(super) warrant: Warrant<'a>,
}

/// What allows a binding beside the officers' approvals.
#[derive(Clone, Copy)]
pub(super) enum Warrant<'a> {
    FirstCard,
    BoundCard(&'a BoundCardApproval),
    Notice,
    Handover { old_card: CertificateHash, approval: &'a HandoverApproval },
}

/// A binding as a log has it.
pub(super) struct LoggedBinding<'a> {
    /// Its index in the Raft log.
    pub(super) index: u64,
    pub(super) at: UnixMillis,
    order: &'a Order,
    pub(super) bound: BindingOrder<'a>,
}

/// The card that opened the session, with a valid certificate.
pub(super) struct Card<'a> {
    pub(super) opened: Opened<'a>,
    pub(super) certificate: Certificate,
    kind: AuthenticatorKind,
    pub(super) chain: Chain,
}

impl<'a> BindingOrder<'a> {
    pub(super) fn of(order: &'a Order) -> Option<Self> {
        match &order.body.command {
            OrderCommand::BindAuthenticator { binding, certificate, card_signature, bound_card, .. } => {
                let warrant = bound_card.as_ref().map_or(Warrant::FirstCard, Warrant::BoundCard);
                Some(Self { binding, certificate, card_signature, warrant })
            }
            OrderCommand::BindWithNotice { binding, certificate, card_signature, .. } => {
                Some(Self { binding, certificate, card_signature, warrant: Warrant::Notice })
            }
            OrderCommand::BindByHandover { binding, certificate, card_signature, old_card, handover, .. } => {
                let warrant = Warrant::Handover { old_card: *old_card, approval: handover };
                Some(Self { binding, certificate, card_signature, warrant })
            }
            _ => None,
        }
    }
}

impl<'a> Case<'a> {
    pub(super) fn card(&self) -> Finding {
        let Card { opened: Opened { opening, .. }, certificate, kind, chain } =
            self.valid_card(&format!("the card's signature cannot be shown: {NOT_KEPT}"))?;
        verify_card_signature(certificate.key(), &opening.statement.message(), opening.card_signature.as_slice())
            .map_err(refuted("the card did not sign the session's statement"))?;
        let [kind_ja, kind] = match kind {
            AuthenticatorKind::MyNumberCard => ["マイナンバーカード", "My Number Card"],
            AuthenticatorKind::HpkiCard => ["HPKI カード", "HPKI card"],
        };
        let (card, issuer) = (short(certificate.hash()), name_of(chain.issuer()));
        Ok(text!(
            "{kind_ja} {card}（発行者 {issuer}）が、このセッションの鍵に署名を委任しました。",
            "{kind} {card}, issued by {issuer}, signed the statement that names this session key"
        ))
    }

    pub(super) fn binding(&self) -> Finding {
        let (logged, login_at) = self.binding_at_login()?;
        self.check_binding(&logged, login_at)
    }

    /// Returns the binding of the card that logged in, and the time of the login.
    pub(super) fn binding_at_login(&self) -> Result<(LoggedBinding<'a>, UnixMillis), Flaw> {
        let opened = self.opened("the card is unknown").map(|it| (hash_of(it.opening), it.index, it.at));
        let (card, login_index, login_at) =
            opened.or_else(|flaw| self.logged_login().map(|login| (login.card, login.index, login.at)).ok_or(flaw))?;
        let logged = self.binding_of(card, login_index).ok_or_else(|| {
            Flaw::Missing(format!("the order that bound card {} is missing: {NOT_KEPT}", short(card)))
        })?;
        Ok((logged, login_at))
    }

    /// Checks the binding of a card that signed something at `used_at`.
    pub(super) fn check_binding(&self, logged: &LoggedBinding<'_>, used_at: UnixMillis) -> Finding {
        let LoggedBinding { at, order, bound, .. } = logged;
        let officers = self.revisions.approvers(order, "the order that bound the card")?;
        let message = bound.binding.message();
        require(bound.binding.cluster == order.body.cluster, "the binding is for another cluster")?;
        let signer = signer_of(bound.certificate, &message, bound.card_signature)?;
        require(signer == bound.binding.card, "the binding has the certificate of another card")?;
        let Text { ja, en } = match bound.warrant {
            Warrant::BoundCard(approval) => {
                let approver = short(signer_of(&approval.certificate, &message, &approval.signature)?);
                text!("カード {approver} も承認しています。", ", with the approval of card {approver}")
            }
            Warrant::Notice => {
                self.revisions.under_any(|cluster| {
                    let is_over = at.plus(cluster.policy.binding_delay_millis) <= used_at;
                    require(is_over, "the card was used before the notice period of its binding was over")
                })?;
                text!("予告期間を経ています。", ", after a notice period")
            }
            Warrant::Handover { old_card, approval } => {
                approval.verify(bound.binding).map_err(refuted("the handover key did not sign the binding"))?;
                let old = short(old_card);
                text!("カード {old} からの引き継ぎです。", ", by the handover of card {old}")
            }
            Warrant::FirstCard => Text::default(),
        };
        let (at, officers_ja) = (time(*at), in_japanese(&officers));
        Ok(text!(
            "{at} に、{officers_ja} がカードをこの鍵にひも付けました。{ja}",
            "{officers} bound the card to this credential on {at}{en}"
        ))
    }

    /// Returns the last order before a Raft index that bound a card to the credential.
    pub(super) fn binding_of(&self, card: CertificateHash, before: u64) -> Option<LoggedBinding<'a>> {
        let bindings = self.orders().filter_map(|(index, at, order)| {
            let bound = BindingOrder::of(order)?;
            (index < before && (bound.binding.credential, bound.binding.card) == (self.credential, card))
                .then_some(LoggedBinding { index, at, order, bound })
        });
        bindings.max_by_key(|logged| logged.index)
    }

    pub(super) fn valid_card(&self, consequence: &str) -> Result<Card<'a>, Flaw> {
        let opened = self.opened(consequence)?;
        let SessionOpening { card_certificate, intermediates, .. } = opened.opening;
        let certificate =
            Certificate::parse(card_certificate.as_slice()).map_err(refuted("the card's certificate is malformed"))?;
        let of_kind = |kind: AuthenticatorKind| {
            self.revisions.chain(&certificate, intermediates, kind.anchor_kind(), opened.at).map(|chain| (kind, chain))
        };
        let (kind, chain) = match self.binding_of(certificate.hash(), opened.index) {
            Some(LoggedBinding { bound, .. }) => of_kind(bound.binding.kind),
            None => of_kind(AuthenticatorKind::HpkiCard).or_else(|_| of_kind(AuthenticatorKind::MyNumberCard)),
        }?;
        Ok(Card { opened, certificate, kind, chain })
    }
}

/// Returns the hash by which bindings name the card of an opening.
pub(super) fn hash_of(opening: &SessionOpening) -> CertificateHash {
    CertificateHash::new(sha256(opening.card_certificate.as_slice()))
}

/// Verifies a card's signature of a binding, and returns the card's hash.
fn signer_of(certificate: &Blob, message: &[u8], signature: &Blob) -> Result<CertificateHash, Flaw> {
    let certificate =
        Certificate::parse(certificate.as_slice()).map_err(refuted("a certificate in the binding is malformed"))?;
    verify_card_signature(certificate.key(), message, signature.as_slice())
        .map_err(refuted(format!("card {} did not sign the binding", short(certificate.hash()))))?;
    Ok(certificate.hash())
}
