//! A handover binds a card only with the latest code of a card that has expired or is listed as superseded. It does so
//! once, and never after its end by the holder, a binding, a stop of its card or credential, or a recovery.

use std::collections::BTreeMap;

use warifu_core::registry::Registry as _;
use warifu_protocol::canonical::sha256;
use warifu_protocol::handover::HandoverAction;
use warifu_protocol::{CertificateHash, Command, CredentialId, OrderCommand, PublicKey};

use super::{Fact, Ground, Invariant, Unshown};

/// The keys of the open handovers, by credential and card. A recovered cluster begins with none.
#[derive(Debug, Default)]
pub(super) struct Promise(BTreeMap<CredentialId, BTreeMap<CertificateHash, PublicKey>>);

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        let Fact::Committed { index, refused: None, command: Unshown(Some(command)), .. } = fact else { return Ok(()) };
        self.follow(command, ground).map_err(|reason| format!("entry {index} binds by a handover, but {reason}"))
    }
}

impl Promise {
    fn follow(&mut self, command: &Command, ground: &Ground<'_>) -> Result<(), &'static str> {
        if let Command::Handover(signed) = command {
            let open = self.0.entry(signed.statement.credential).or_default();
            let card = CertificateHash::new(sha256(signed.card_certificate.as_slice()));
            match signed.statement.action {
                HandoverAction::Make { key, .. } => _ = open.insert(card, key),
                HandoverAction::End => open.clear(),
                HandoverAction::CancelCard { .. } => {}
            }
        }
        let Command::Order(order) = command else { return Ok(()) };
        let Some(credential) = order.body.command.credential() else { return Ok(()) };
        let open = self.0.entry(credential).or_default();
        match &order.body.command {
            OrderCommand::BindByHandover { old_card, handover, .. } => {
                if std::mem::take(open).get(old_card) != Some(&handover.key) {
                    return Err("its code is wrong, used or void");
                }
                return check_old_card(credential, *old_card, ground);
            }
            OrderCommand::SuspendBinding { card, .. } | OrderCommand::UnbindAuthenticator { card, .. } => {
                _ = open.remove(card)
            }
            OrderCommand::BindAuthenticator { .. } | OrderCommand::Suspend { .. } | OrderCommand::Revoke { .. } => {
                open.clear()
            }
            _ => {}
        }
        Ok(())
    }
}

fn check_old_card(credential: CredentialId, card: CertificateHash, ground: &Ground<'_>) -> Result<(), &'static str> {
    let life = ground.cards.get(&card).ok_or("its card was never made")?;
    let record = ground.truth.credential(credential).ok().flatten().ok_or("its credential is unknown")?;
    match life.listed_at {
        Some(_) if !life.is_renewed => Err("its card is listed as lost"),
        None if ground.truth.time().is_ok_and(|now| now <= life.ends) => Err("its card is still valid"),
        _ if record.authenticators.iter().any(|bound| bound.card == card) => Err("its card is still bound"),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::LogEntry;
    use warifu_testkit::{Card, DAY, World};

    use super::super::testing::ground;
    use super::*;
    use crate::fact::CardLife;

    #[test]
    fn ineligible_or_reused_handover_is_breach() {
        let (mut world, [holder, _]) = World::ready();
        world.upgrade();
        let renewed = Card::rsa(&world.card_ca, 7, |_| {});
        world.must_hand_over(holder.credential, &holder.card, &renewed, 2);
        let follow = |listed_at, is_renewed, repeats| {
            let life = CardLife { serial: 1, ends: world.now.plus(DAY), listed_at, is_renewed };
            let cards = BTreeMap::from([(holder.card.hash(), life)]);
            let ground = Ground { cards: &cards, ..ground(&world.store) };
            let mut promise = Promise::default();
            let mut entries = world.entries.iter().chain(world.entries.iter().rev().take(repeats));
            entries.try_for_each(|bytes| promise.follow(&LogEntry::decode(bytes).expect("an entry").command, &ground))
        };
        assert_eq!(follow(Some(1), true, 0), Ok(()));
        assert_eq!(follow(None, true, 0), Err("its card is still valid"));
        assert_eq!(follow(Some(1), false, 0), Err("its card is listed as lost"));
        assert_eq!(follow(Some(1), true, 1), Err("its code is wrong, used or void"));
    }
}
