//! Two applications of one holder. Only one is carried out at a time, because a withdrawal would undo the other's steps.

use warifu_application::{Dossier, Doubt, Reason, Stage, Task};
use warifu_pages::Explain as _;

use super::obstacle::Obstacle;

/// What stops an accepted application when a card is lost.
const LOSSES: [Obstacle; 5] = [
    Obstacle::CardSuspended,
    Obstacle::CardUnbound,
    Obstacle::BindingCancelled,
    Obstacle::ApproverEnded,
    Obstacle::HandoverEnded,
];

/// Returns true if a new application corrects an earlier one that no officer has decided. Only the same signature
/// certificate can do that, so nobody displaces her application by stating her number.
#[must_use]
pub fn replaces(earlier: &Dossier, new: &Dossier) -> bool {
    earlier.status.stage == Stage::Review
        && earlier.signer.certificate == new.signer.certificate
        && earlier.application.created_at <= new.application.created_at
}

/// Returns true if a new application is taken in although an earlier one is open. A lost card must not keep its owner
/// from applying with another. The earlier one must have been checked and observed just now, since its problem is compared.
#[must_use]
pub fn gives_way(earlier: &Dossier, new: &Dossier) -> bool {
    let is_lost = match earlier.status.stage {
        Stage::Review => earlier.doubts.contains(&Doubt::FormerCard),
        // Its refusal destroys the key that the new one names.
        _ if earlier.task == Task::New => false,
        Stage::Withdrawal => true,
        _ => {
            earlier.failed_check() == Some(Reason::CardRefused)
                || LOSSES.iter().any(|loss| earlier.problem_text() == Some(loss.text()))
        }
    };
    is_lost
        && earlier.application.binding.card != new.application.binding.card
        && !new.doubts.contains(&Doubt::FormerCard)
}
