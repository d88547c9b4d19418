//! The handover with which an application binds a renewed card.

use warifu_application::{Reason, Refusal};
use warifu_protocol::handover::{HandoverApproval, HandoverObstacle, Handovers};
use warifu_protocol::{CertificateHash, UnixMillis};

use super::holder::has_card;
use crate::directory::HolderRow;

/// Returns true if a handover could approve this My Number Card, now or once the old one is reported as renewed.
#[must_use]
pub fn could_hand_over(row: &HolderRow, handovers: &Handovers, card: CertificateHash, now: UnixMillis) -> bool {
    !has_card(row, card) && handovers.handovers.iter().any(|handover| handover.holds_at(now))
}

/// Returns the card that the new one replaces, or `None` until that card has expired or is reported as superseded.
pub(super) fn old_card(
    approval: &HandoverApproval,
    handovers: &Handovers,
    now: UnixMillis,
) -> Result<Option<CertificateHash>, Refusal> {
    match handovers.usable(&approval.key, now) {
        Ok(handover) => Ok(Some(handover.card)),
        Err(HandoverObstacle::CardStillValid) => Ok(None),
        Err(HandoverObstacle::WrongCode | HandoverObstacle::CardKind) => Err(Reason::HandoverUnknown.into()),
        Err(HandoverObstacle::Used) => Err(Reason::HandoverUsed.into()),
        Err(HandoverObstacle::Expired) => Err(Reason::HandoverVoid.because("it has expired")),
        Err(HandoverObstacle::Void(cause)) => Err(Reason::HandoverVoid.because(cause.text().en)),
    }
}
