//! Bindings of cards that were collected as order files.

use std::collections::{BTreeMap, BTreeSet};

use warifu_client::clock::now;
use warifu_pages::{Detail, Explain as _, Language, glossary, text};
use warifu_pki::{Certificate, TrustAnchor, serial_digest, verify_card_signature, verify_path};
use warifu_protocol::directory::{HolderRow, Lookup};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{Binding, Blob, CertificateHash, ClusterRecord, OrderCertificates, OrderCommand, Sha256};

use super::draft::{Changes, Draft};
use super::error::BatchError;
use super::input::Input;
use super::line::Line;
use super::reason::{Mention, Reason};
use crate::delivery::REMAINING_MILLIS_MIN;
use crate::directory::card_kind;
use crate::facts::{FactsError, Sites};
use crate::orders::OrderFile;

pub(super) async fn plan(draft: &mut Draft<'_>, sites: &Sites, inputs: &[Input]) -> Result<(), BatchError> {
    let orders: Vec<Result<(OrderFile, Binding), Reason>> =
        inputs.iter().map(|input| read(draft, &input.bytes)).collect();
    let keys: Vec<Lookup> =
        orders.iter().flatten().map(|(_, binding)| Lookup::Credential(binding.credential)).collect();
    let mut rows = sites.look_up(&keys).await?.into_iter();
    let taken = taken_cards(&draft.desk.cluster, sites, &orders).await?;
    let digests = Vec::from_iter(orders.iter().flatten().map(|(order, _)| order.0.body.digest()));
    let lost = sites.lost_orders(&digests).await;
    let (mut by_credential, mut by_card) = (BTreeMap::<_, Mention>::new(), BTreeMap::<_, Mention>::new());
    for (input, order) in inputs.iter().zip(orders) {
        let mut line = Line::of(&input.name);
        let changes = order.and_then(|(order, Binding { credential, card, kind, .. })| {
            let row = rows.next().and_then(|mut rows| rows.pop());
            let row = row.ok_or(Reason::CredentialUnknown { credential })?;
            line.identify(&row);
            // One operator can record a name in kanji, so the approvers also need the name in the subject.
            if row.kanji.is_some() {
                line.name = format!("{} ({})", row.name(), row.subject.common_name());
            }
            let (ja, en) = (glossary::card(Language::Japanese, kind), card_kind(kind));
            line.action = if matches!(order.0.body.command, OrderCommand::BindWithNotice { .. }) {
                text!("{ja}を予告付きでひも付け", "bind the {en} WITH NOTICE")
            } else {
                text!("{ja}をひも付け", "bind the {en}")
            };
            if [&row.cards, &row.suspended_cards, &row.pending_cards].iter().any(|cards| cards.contains(&card)) {
                return Ok(Changes::default());
            }
            let mut order = current(draft, order, &row)?;
            // A key that was imported again after a recovery can reach the version that the lost order names.
            if lost.contains(&order.0.body.digest()) {
                order = draft.desk.draft(order.0.body.command, row.version).for_row(&row);
            }
            if taken.contains(&card) {
                return Err(Reason::CardTaken);
            }
            match (by_credential.get(&credential), by_card.get(&card)) {
                (Some(earlier), Some(same)) if earlier == same => {
                    line.detail = Reason::Repeats { earlier: earlier.clone() }.text();
                    Ok(Changes::default())
                }
                (_, Some(earlier)) => Err(Reason::SameCard { earlier: earlier.clone() }),
                (Some(earlier), _) => Err(Reason::SecondCard { earlier: earlier.clone() }),
                (None, None) => {
                    by_credential.insert(credential, line.mention());
                    by_card.insert(card, line.mention());
                    Ok(Changes { order: Some(order), ..Changes::default() })
                }
            }
        });
        draft.add(line, changes);
    }
    Ok(())
}

/// Returns the orders' cards that are bound already.
async fn taken_cards(
    cluster: &ClusterRecord,
    sites: &Sites,
    orders: &[Result<(OrderFile, Binding), Reason>],
) -> Result<BTreeSet<CertificateHash>, FactsError> {
    let anchors = TrustAnchor::usable(cluster.node_anchors());
    let (cards, digests): (Vec<_>, Vec<_>) =
        orders.iter().flatten().filter_map(|(order, _)| card_of(order, &anchors)).unzip();
    let owners = sites.card_owners(&digests).await?;
    Ok(cards.into_iter().zip(owners).filter_map(|(card, owner)| owner.map(|_| card)).collect())
}

/// Returns the order's card, and the digest of its issuer and serial number.
fn card_of(order: &OrderFile, anchors: &[TrustAnchor]) -> Option<(CertificateHash, Sha256)> {
    let OrderCertificates::Card { kind, certificate, intermediates, .. } = order.0.body.command.spec().certificates
    else {
        return None;
    };
    let parse = |der: &Blob| Certificate::parse(der.as_slice()).ok();
    let (card, intermediates) = (parse(certificate)?, Vec::from_iter(intermediates.iter().filter_map(parse)));
    let issuer = verify_path(&card, &intermediates, anchors, kind.anchor_kind(), now()).ok()?.issuer().spki_hash();
    Some((card.hash(), serial_digest(issuer, card.serial())))
}

/// Reads an order that binds a card, and verifies the card's signature.
pub(super) fn read(draft: &Draft<'_>, bytes: &[u8]) -> Result<(OrderFile, Binding), Reason> {
    let order = OrderFile::parse(bytes).map_err(|reason| Reason::NoOrderFile { reason: Detail(reason) })?;
    let (OrderCommand::BindAuthenticator { binding, certificate, card_signature, .. }
    | OrderCommand::BindWithNotice { binding, certificate, card_signature, .. }) = &order.0.body.command
    else {
        return Err(Reason::NoBinding);
    };
    if binding.cluster != draft.desk.cluster.cluster || order.0.body.cluster != binding.cluster {
        return Err(Reason::OtherCluster);
    }
    if !is_signed(binding, certificate, card_signature) {
        return Err(Reason::CardSignature);
    }
    let binding = binding.clone();
    Ok((order, binding))
}

fn is_signed(binding: &Binding, certificate: &Blob, signature: &Blob) -> bool {
    Certificate::parse(certificate.as_slice()).is_ok_and(|card| {
        card.hash() == binding.card
            && verify_card_signature(card.key(), &binding.message(), signature.as_slice()).is_ok()
    })
}

/// Returns an order that the nodes can apply now. The card signed only the binding, so an order that has expired or
/// whose credential has changed is written again, without its approvals.
pub(super) fn current(draft: &Draft<'_>, order: OrderFile, row: &HolderRow) -> Result<OrderFile, Reason> {
    if !matches!(row.state, CredentialState::Certified | CredentialState::Active) {
        return Err(Reason::NotBindable { state: row.state });
    }
    if let Some(named) = order.1.as_ref().filter(|named| named.holder != row.holder) {
        return Err(Reason::CardOfAnother { holder: named.holder.clone() });
    }
    let has_cards = !row.cards.is_empty() || !row.suspended_cards.is_empty();
    if has_cards && matches!(order.0.body.command, OrderCommand::BindAuthenticator { bound_card: None, .. }) {
        return Err(Reason::BoundCardNeeded);
    }
    let is_current =
        order.0.body.object_version == row.version && order.0.body.not_after > now().plus(REMAINING_MILLIS_MIN);
    Ok(if is_current { order } else { draft.desk.draft(order.0.body.command, row.version).for_row(row) })
}
