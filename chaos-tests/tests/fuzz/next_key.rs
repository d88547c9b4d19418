//! A holder's change of key in the trial cluster.

use anyhow::Context as _;
use warifu_core::registry::Registry as _;
use warifu_protocol::generation::{GenerationStep, RsaGeneration};
use warifu_protocol::renewal::{KeyHandle, NextKeyOrder};
use warifu_protocol::{AnchorKind, Command, CredentialId, Epoch, OrderBody, OrderCommand, OrderId};
use warifu_testkit::{Ca, HOUR, order_body, trial_confirmation};

use super::life::load_list;
use super::trial::Trial;

/// Cancels one next key and switches to another. It then goes back to the state for which the kept inputs were written.
pub(crate) fn change_key(trial: &mut Trial, credential: CredentialId) -> anyhow::Result<()> {
    let before = (trial.world.store.clone(), trial.rng.clone());
    let earlier = std::mem::take(&mut trial.latest);
    let ca = Ca::new(AnchorKind::HpkiSigning, "New CA");
    let anchors = [trial.world.store.cluster()?.anchors, vec![ca.anchor()]].concat();
    trial.order(OrderCommand::UpdateAnchors { anchors })?;
    let crl = ca.crl(1, trial.world.now, &[]);
    load_list(trial, crl, 1)?;
    let key = order_key(trial, credential, 0x4b)?;
    trial.order(OrderCommand::CancelNextKey { credential, key })?;

    order_key(trial, credential, 0x4c)?;
    let sites = trial.site_ids();
    let epoch = Epoch(trial.world.store.dealing_epoch()?.0 + 1);
    trial.testify(sites[0], RsaGeneration { epoch, step: GenerationStep::Start }, Command::RsaGeneration)?;
    for step in [GenerationStep::Join, trial_confirmation(&trial.world.store, 0)] {
        for site in &sites {
            trial.testify(*site, RsaGeneration { epoch, step: step.clone() }, Command::RsaGeneration)?;
        }
    }
    trial.order(ca.switch_command(&trial.world.store, credential, 1))?;
    (trial.world.store, trial.rng) = before;
    trial.latest.extend(earlier);
    Ok(())
}

fn order_key(trial: &mut Trial, credential: CredentialId, number: u8) -> anyhow::Result<KeyHandle> {
    let cluster = trial.world.store.cluster()?;
    let holder = trial.world.store.credential(credential)?.context("a credential")?.holder;
    let key = KeyHandle::new([number; 16]);
    let command = OrderCommand::GenerateNextKeys { keys: vec![NextKeyOrder { credential, holder, key }], bits: 2048 };
    let id = OrderId::of_dealing(cluster.roster_version, [number; 8]);
    let body = OrderBody { id, ..order_body(cluster.cluster, 0, trial.world.now.plus(HOUR), command) };
    trial.say(Command::Order(trial.world.officers.approve(body, &[])))?;
    Ok(key)
}
