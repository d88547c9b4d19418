//! The handover with which an application binds a renewed card.

use warifu_application::{Reason, Refusal};
use warifu_protocol::handover::{HandoverApproval, HandoverObstacle, Handovers};
use warifu_protocol::{CertificateHash, UnixMillis};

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
