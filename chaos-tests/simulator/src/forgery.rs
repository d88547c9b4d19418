//! Unauthorized commands that a Byzantine leader puts into the log.

use ed25519_dalek::SigningKey;
use warifu_core::identity::NodeIdentity;
use warifu_protocol::{Blob, Command, CredentialId, NodeSigned, OfficerRole, OrderCommand, OrderId, UnixMillis};
use warifu_testkit::Dice;

use super::people::{People, sign};

/// Makes a false command out of a true one; `None` where every change of it would still be somebody's word, or none at
/// all.
pub(super) fn forge(command: &Command, people: &People, dice: &mut Dice) -> Option<Command> {
    let mut forged = command.clone();
    match &mut forged {
        Command::Order(order) => match dice.below(6) {
            // Somebody else's order under these approvals.
            0 => order.body.id = OrderId::new(dice.bytes()),
            1 => worsen(&mut order.body.command)?,
            // Too few approvals.
            2 => drop(order.approvals.pop()),
            // One officer twice.
            3 => {
                let first = order.approvals.first()?.clone();
                if order.approvals.len() < 2 {
                    order.body.not_after = UnixMillis(order.body.not_after.0 + 1);
                }
                order.approvals.iter_mut().for_each(|approval| *approval = first.clone());
            }
            // Officers of another role.
            4 => {
                order.approvals = match order.body.command.class().default_approvals().role {
                    OfficerRole::SecurityOfficer => people.approvals(&order.body, OfficerRole::Operator, 2),
                    _ => people.approvals(&order.body, OfficerRole::SecurityOfficer, 2),
                }
            }
            // A key that is nobody's.
            _ => {
                let message = order.body.message();
                let key = SigningKey::from_bytes(&dice.bytes());
                order.approvals.iter_mut().for_each(|approval| approval.signature = sign(&key, &message));
            }
        },
        Command::SessionOpened(opening) => match dice.below(5) {
            0 => flip(&mut opening.card_signature),
            1 => flip(&mut opening.terminal_signature),
            2 => flip(&mut opening.possession),
            3 => opening.statement.max_signatures += 1,
            _ => opening.statement.credential = CredentialId::new(dice.bytes()),
        },
        Command::SessionClosed(closing) => flip(&mut closing.signature),
        Command::SessionClosedByCard(closing) => match dice.below(2) {
            0 => flip(&mut closing.card_signature),
            // Another card's, and a good signature.
            _ => flip(&mut closing.card_certificate),
        },
        Command::Handover(signed) => flip(&mut signed.card_signature),
        Command::CardStatus(status) => flip(&mut status.answer),
        Command::NodeStarted(signed) => forge_signed(signed, dice),
        Command::CeremonyRound1(signed) => forge_signed(signed, dice),
        Command::CeremonyRound2Hash(signed) => forge_signed(signed, dice),
        Command::CeremonyConfirm(signed) => forge_signed(signed, dice),
        Command::CeremonyAbort(signed) => forge_signed(signed, dice),
        Command::CheckpointWitnessed(signed) => forge_signed(signed, dice),
        Command::CeremonyAccused(signed) => forge_signed(signed, dice),
        Command::CeremonyOverdue(signed) => forge_signed(signed, dice),
        Command::RepairStarted(signed) => forge_signed(signed, dice),
        Command::RepairCommitted(signed) => forge_signed(signed, dice),
        Command::RepairAccused(signed) => forge_signed(signed, dice),
        Command::RepairConfirmed(signed) => forge_signed(signed, dice),
        Command::RepairAborted(signed) => forge_signed(signed, dice),
        Command::EpochReceived(signed) => forge_signed(signed, dice),
        Command::EpochRetired(signed) => forge_signed(signed, dice),
        Command::RefreshStarted(signed) => forge_signed(signed, dice),
        Command::SharesLost(signed) => forge_signed(signed, dice),
        Command::ImportConfirmed(signed) => forge_signed(signed, dice),
        Command::ImportAborted(signed) => forge_signed(signed, dice),
        Command::SharesFound(signed) => forge_signed(signed, dice),
        Command::OneTimeKey(signed) => forge_signed(signed, dice),
        Command::KeysReady(signed) => forge_signed(signed, dice),
        Command::DealingOverdue(signed) => forge_signed(signed, dice),
        Command::RsaGeneration(signed) => forge_signed(signed, dice),
        Command::RsaRefresh(signed) => forge_signed(signed, dice),
        Command::Backup(signed) => forge_signed(signed, dice),
        Command::ConsentDemanded(signed) => forge_signed(signed, dice),
        Command::ReplacementConsented(signed) => forge_signed(signed, dice),
        // The simulated officers submit their orders directly.
        Command::Inbox(_) => return None,
        Command::KeyDealt(dealt) => flip(&mut dealt.dealing),
        Command::KeyTested(tested) => flip(&mut tested.signature),
        // Pieces of a list are recognised by their hash: a wrong one is refused like a late one.
        Command::CrlChunk { bytes, .. } => flip(bytes),
    }
    Some(forged)
}

/// In another node's name, or with another signature.
fn forge_signed<T: warifu_protocol::NodeStatement>(signed: &mut NodeSigned<T>, dice: &mut Dice) {
    match dice.below(3) {
        0 => flip(&mut signed.signature),
        1 => signed.signature = Blob::default(),
        _ => {
            let key = SigningKey::from_bytes(&dice.bytes());
            let stranger = NodeIdentity::new(signed.node, warifu_protocol::ClusterId::new(dice.bytes()), key);
            signed.signature = Blob(stranger.public_key().to_string().into_bytes());
        }
    }
}

/// The same approvals for something worse, if there is anything.
fn worsen(order: &mut OrderCommand) -> Option<()> {
    match order {
        OrderCommand::Suspend { credential } | OrderCommand::Resume { credential } => {
            *order = OrderCommand::Revoke { credential: *credential }
        }
        OrderCommand::Revoke { credential } => *order = OrderCommand::Destroy { credential: *credential },
        OrderCommand::Destroy { credential } => *order = OrderCommand::Resume { credential: *credential },
        OrderCommand::InstallCertificate { certificate, .. } => flip(certificate),
        OrderCommand::BindAuthenticator { card_signature, .. } => flip(card_signature),
        _ => return None,
    }
    Some(())
}

fn flip(bytes: &mut Blob) {
    if let Some(byte) = bytes.0.first_mut() {
        *byte ^= 1;
    }
}
