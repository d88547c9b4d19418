//! The inbox and new RSA keys, in the trial cluster.

use anyhow::Context as _;
use warifu_core::registry::Registry as _;
use warifu_protocol::generation::{GenerationFailure, GenerationStep, RsaGeneration};
use warifu_protocol::{
    Command, Declining, Endorsement, Epoch, InboxCommand, KeyMaking, KeyToDeal, Note, Order, OrderBody, OrderCommand,
    OrderId, Posting, Sha256, SiteDeclining,
};
use warifu_testkit::{HOUR, name, order_body, unapproved};

use super::life::enrolment;
use super::trial::Trial;

/// An order is posted, approved and declined; then a dealing of new keys is opened.
pub(crate) fn use_inbox(trial: &mut Trial) -> anyhow::Result<()> {
    let (cluster, not_after) = (trial.world.store.cluster()?, trial.world.now.plus(HOUR));
    let draft = |id, command| order_body(cluster.cluster, id, not_after, command);
    let change = draft(0x71, OrderCommand::SetMinorityThreshold { allowed: true });
    let body = OrderBody { object_version: trial.world.store.version_for(&change.command)?, ..change };
    let (order, reason) = (body.digest(), "not now".parse::<Note>()?);
    let (officers, site) = (&trial.world.officers, *trial.site_ids().first().context("a site")?);
    let approvals = vec![officers.approval(&body, "security-1")];
    let by = officers.signature(&Posting::message(order, order), "operator-1");
    let declined = officers.signature(&Declining::message(cluster.cluster, &[order], &reason), "security-2");
    for command in [
        InboxCommand::Post(vec![Posting { order: unapproved(body), batch: order, by }]),
        InboxCommand::Endorse(vec![Endorsement { order, approvals, consents: Vec::new() }]),
        InboxCommand::Object(trial.signed(site, SiteDeclining { order, reason: reason.clone() })?),
        InboxCommand::Decline(Declining { orders: vec![order], reason, by: declined }),
    ] {
        trial.say(Command::Inbox(command))?;
    }

    let (enrolment, bits) = (enrolment(0x53)?, 2048);
    let keys = OrderCommand::NewRsaKeys { enrolments: vec![enrolment.clone()], bits, dealer: name("operator-1") };
    let ordered = trial.world.officers.approve(draft(0x72, keys), &[]);
    let order = ordered.body.digest();
    trial.say(Command::Order(ordered))?;
    let (key, made) = (Sha256::new([0x53; 32]), KeyMaking::Dealt);
    let keys = vec![KeyToDeal { enrolment, key, bits, made, certificate: None, intermediates: Vec::new() }];
    let id = OrderId::of_dealing(cluster.roster_version, [0x73; 8]);
    let body = OrderBody { id, ..draft(0, OrderCommand::DealNewKeys { order, keys }) };
    let approvals = vec![trial.world.officers.approval(&body, "operator-1")];
    trial.say(Command::Order(Order { approvals, ..unapproved(body) }))?;

    let keys = OrderCommand::GenerateRsaKeys { enrolments: vec![self::enrolment(0x54)?], bits };
    let body = OrderBody { id: OrderId::of_dealing(cluster.roster_version, [0x74; 8]), ..draft(0, keys) };
    trial.say(Command::Order(trial.world.officers.approve(body, &[])))?;
    let (site, epoch) = (trial.site_ids()[0], Epoch(trial.world.store.dealing_epoch()?.0 + 1));
    let abort = GenerationStep::Abort { cause: GenerationFailure::Silence, suspects: vec![site] };
    for step in [GenerationStep::Start, GenerationStep::Join, abort] {
        trial.testify(site, RsaGeneration { epoch, step }, Command::RsaGeneration)?;
    }
    Ok(())
}
