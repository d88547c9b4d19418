//! Binding a card to a credential: the new card's signature, and the approval by a card that is already bound.

use warifu_api::{AuthenticatorView, CredentialEvent};
use warifu_client::card::{Card, Pin};
use warifu_client::clock::now;
use warifu_client::connection::Connection;
use warifu_pki::{Certificate, PathError, TrustAnchor, verify_path};
use warifu_protocol::{
    AuthenticatorKind, Binding, Blob, BoundCardApproval, CertificateHash, Challenge, ClusterId, ClusterRecord,
    CredentialChange, CredentialId, OrderCommand,
};

use super::error::CredentialError;
use crate::orders::{OrderError, OrderFile, RequestFault};

/// Has a card sign its own binding. The message is built locally from the fields, so the card never signs data from
/// another party.
///
/// # Errors
/// [`CredentialError::Certificate`] or [`CredentialError::Card`].
pub fn bind_command(
    cluster: ClusterId,
    credential: CredentialId,
    kind: AuthenticatorKind,
    intermediates: Vec<Blob>,
    card: &mut dyn Card,
    pin: &Pin,
) -> Result<OrderCommand, CredentialError> {
    let certificate = card.certificate()?;
    let binding =
        Binding { cluster, credential, kind, card: card_of(&certificate)?, nonce: Challenge::new(rand::random()) };
    let card_signature = Blob(card.sign(pin, &binding.message())?);
    Ok(OrderCommand::BindAuthenticator {
        binding,
        certificate: Blob(certificate),
        intermediates,
        card_signature,
        bound_card: None,
    })
}

/// Returns the hash by which the cluster identifies the card with this certificate.
///
/// # Errors
/// [`CredentialError::Certificate`].
pub fn card_of(certificate: &[u8]) -> Result<CertificateHash, CredentialError> {
    Ok(Certificate::parse(certificate).map_err(|source| CredentialError::Certificate { source })?.hash())
}

/// Returns the reason why this card has no valid path to a CA that the cluster pins now.
#[must_use]
pub fn obstacle_to_binding(
    certificate: &[u8],
    intermediates: &[Blob],
    kind: AuthenticatorKind,
    cluster: &ClusterRecord,
) -> Option<PathError> {
    let between = Vec::from_iter(intermediates.iter().filter_map(|der| Certificate::parse(der.as_slice()).ok()));
    let (card, anchors) = (Certificate::parse(certificate).ok()?, TrustAnchor::usable(&cluster.anchors));
    verify_path(&card, &between, &anchors, kind.anchor_kind(), now()).err()
}

/// Turns a first binding into one with notice, for a holder who has no bound card left to agree. Other orders stay as
/// they are.
#[must_use]
pub fn with_notice(command: OrderCommand) -> OrderCommand {
    match command {
        OrderCommand::BindAuthenticator { binding, certificate, intermediates, card_signature, bound_card: None } => {
            OrderCommand::BindWithNotice { binding, certificate, intermediates, card_signature }
        }
        other => other,
    }
}

/// The position of a new card among the holder's cards. A holder has a first card only once.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CardPosition {
    /// The card is bound, or will be when its notice period ends.
    Bound { suspended: bool },
    /// The first card. This is also the result if no coordinator responds; the nodes then decide.
    First,
    /// An additional card, which one of these cards must approve.
    Further(Vec<CertificateHash>),
    /// The holder had cards and has none that could agree.
    AfterAll,
}

impl CardPosition {
    /// Determines the position from a coordinator's view of the credential.
    pub async fn ask(connection: &Connection, credential: CredentialId, card: CertificateHash) -> Self {
        let Ok(client) = connection.client() else { return Self::First };
        match (client.credential(credential).await, client.history(credential).await) {
            (Ok(view), _) if view.pending.iter().any(|pending| pending.card == card) => {
                Self::Bound { suspended: false }
            }
            (Ok(view), Ok(history)) => Self::of(card, &view.authenticators, &history),
            _ => Self::First,
        }
    }

    fn of(card: CertificateHash, cards: &[AuthenticatorView], history: &[CredentialEvent]) -> Self {
        if let Some(bound) = cards.iter().find(|bound| bound.card == card) {
            return Self::Bound { suspended: bound.suspended };
        }
        let able: Vec<_> = cards.iter().filter(|bound| !bound.suspended).map(|bound| bound.card).collect();
        let is_bound = |event: &CredentialEvent| matches!(event.change.known(), Some(CredentialChange::Bound { .. }));
        match (able.is_empty(), history.iter().any(is_bound)) {
            (false, _) => Self::Further(able),
            (true, true) => Self::AfterAll,
            (true, false) => Self::First,
        }
    }
}

/// Adds the signature of a bound card to an order that binds an additional card. The order must have no officer
/// approvals yet.
///
/// # Errors
/// [`OrderError::Approved`], [`OrderError::Unfit`] for another order, or [`CredentialError::Card`].
pub fn agree(order: &mut OrderFile, card: &mut dyn Card, pin: &Pin) -> Result<(), CredentialError> {
    if !order.0.approvals.is_empty() {
        return Err(OrderError::Approved.into());
    }
    let OrderCommand::BindAuthenticator { binding, bound_card, .. } = &mut order.0.body.command else {
        return Err(OrderError::Unfit(RequestFault::NoBinding).into());
    };
    let certificate = Blob(card.certificate()?);
    let signature = Blob(card.sign(pin, &binding.message())?);
    *bound_card = Some(BoundCardApproval { certificate, signature });
    Ok(())
}

#[cfg(test)]
mod tests {
    use warifu_client::card::{CardAlgorithm, SoftwareCard};
    use warifu_client::clock::now;
    use warifu_pki::verify_card_signature;
    use warifu_protocol::{AnchorKind, ObjectVersion, UnixMillis};
    use warifu_testkit::Ca;

    use super::*;
    use crate::test_support::operator;

    #[test]
    fn a_card_is_the_first_the_next_or_one_after_all_others_are_lost() {
        let bound = |byte, suspended| AuthenticatorView {
            card: CertificateHash::new([byte; 32]),
            kind: AuthenticatorKind::MyNumberCard.into(),
            suspended,
        };
        let event = CredentialEvent {
            index: 1,
            at: UnixMillis(1),
            change: CredentialChange::Bound {
                card: CertificateHash::new([1; 32]),
                kind: AuthenticatorKind::MyNumberCard,
            }
            .into(),
            order: None,
            officers: Vec::new(),
        };
        let further = CardPosition::Further(vec![CertificateHash::new([2; 32])]);
        for (cards, history, place) in [
            (vec![], vec![], CardPosition::First),
            (vec![], vec![event.clone()], CardPosition::AfterAll),
            (vec![bound(1, true)], vec![event.clone()], CardPosition::AfterAll),
            (vec![bound(1, true), bound(2, false)], vec![event.clone()], further),
            (vec![bound(3, true)], vec![event.clone()], CardPosition::Bound { suspended: true }),
            (vec![bound(2, false), bound(3, false)], vec![event], CardPosition::Bound { suspended: false }),
        ] {
            assert_eq!(CardPosition::of(CertificateHash::new([3; 32]), &cards, &history), place, "{cards:?}");
        }
    }

    #[test]
    fn cards_sign_binding_before_any_officer() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let jpki = Ca::new(AnchorKind::JpkiUserAuthentication, "Card CA");
        let pin = Pin::new("4711".to_owned()).expect("a PIN");
        let mut cards = ["new", "old"].map(|name| {
            let path = directory.path().join(name);
            let spki = SoftwareCard::create(&path, AuthenticatorKind::MyNumberCard, CardAlgorithm::RsaSha256, &pin)
                .expect("a card");
            let key = spki::SubjectPublicKeyInfoRef::try_from(spki.as_slice()).expect("a key").subject_public_key;
            let key = warifu_testkit::RawKey(&rcgen::PKCS_RSA_SHA256, key.raw_bytes().to_vec());
            SoftwareCard::set_certificate(&path, jpki.issue_card(1, &key, |_| {}).as_slice()).expect("a certificate");
            SoftwareCard::open(&path).expect("opens")
        });
        let [new, old] = &mut cards;
        let (cluster, credential) = (ClusterId::new([1; 32]), CredentialId::new([2; 16]));
        let command =
            bind_command(cluster, credential, AuthenticatorKind::MyNumberCard, Vec::new(), new, &pin).expect("binds");
        let mut order = OrderFile::draft(cluster, command, ObjectVersion(4), now(), 60_000);
        agree(&mut order, old, &pin).expect("agrees");
        let OrderCommand::BindAuthenticator { binding, certificate, card_signature, bound_card: Some(bound), .. } =
            &order.0.body.command
        else {
            panic!("not a binding with a bound card's signature");
        };
        for (certificate, signature) in [(certificate, card_signature), (&bound.certificate, &bound.signature)] {
            let certificate = Certificate::parse(certificate.as_slice()).expect("readable");
            verify_card_signature(certificate.key(), &binding.message(), signature.as_slice()).expect("holds");
        }

        order.approve(&operator("o1"), now()).expect("approves");
        assert!(matches!(agree(&mut order, old, &pin), Err(CredentialError::Order(OrderError::Approved))));
        let facility = OrderCommand::EnrolFacility { facility: "f".parse().expect("a name") };
        let mut other = OrderFile::draft(cluster, facility, ObjectVersion(0), UnixMillis(0), 1);
        assert!(matches!(
            agree(&mut other, old, &pin),
            Err(CredentialError::Order(OrderError::Unfit(RequestFault::NoBinding)))
        ));
    }
}
