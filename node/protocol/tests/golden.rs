//! Frozen encodings of everything that is logged, hashed, signed or sent.
//!
//! The files in `golden` are named after the version that brought their samples; those of a release never change. Each
//! line has a type, hashes, and a value as JSON. The hashes (eight bytes of SHA-256) are of the value's bytes, and then
//! of whatever in it is signed. For a new sample write `-`, and the failure prints its line.
//!
//! A changed hash is a change of format: nodes of two versions would no longer read each other, and signatures made
//! before would no longer verify.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fmt::Debug;

use serde::Serialize;
use serde::de::DeserializeOwned;
use warifu_protocol::audit_query::{CallBody, SignedCall};
use warifu_protocol::canonical::sha256;
use warifu_protocol::facts::{Answer, FactQuery, Question};
use warifu_protocol::wire::{
    CeremonyCall, CeremonyReply, OrderCall, OrderReply, PacketAnswer, Read, SignAnswer, SignCall, SignReply,
    StopAnswer, View, Workplace,
};
use warifu_protocol::{
    AuditEntry, AuditEvent, CeremonyId, ClusterId, Command, LogEntry, LogEntryError, NodeSigned, NodeStatement, Order,
    OrderCommand, OrderDocument, Policy, SessionEnquiry, card_closing_message, chain_hash, closing_message,
};
use warifu_testkit::{assert_each_variant, golden, golden_lines, node};

const CLUSTER: ClusterId = ClusterId::new([0x0c; 32]);

/// Hashes of a sample's bytes, which must read back as the same value, and of what is `signed` in it.
fn hashes<T: Serialize + DeserializeOwned + PartialEq + Debug>(json: &str, signed: fn(T) -> Vec<Vec<u8>>) -> String {
    let value: T = serde_json::from_str(json).expect(json);
    let bytes = postcard::to_vec(&value).unwrap();
    assert_eq!(postcard::from_bytes::<T>(&bytes).as_ref(), Ok(&value));
    Vec::from_iter([bytes].into_iter().chain(signed(value)).map(|bytes| hex::encode(&sha256(&bytes)[..8]))).join(",")
}

fn by_node<T: NodeStatement>(body: &T) -> Vec<Vec<u8>> {
    vec![NodeSigned::<T>::message(CLUSTER, node(3), body)]
}

fn signed_in_order(Order { body, consents, .. }: Order) -> Vec<Vec<u8>> {
    let more = match &body.command {
        OrderCommand::BindAuthenticator { binding, .. } => vec![binding.message()],
        OrderCommand::Import { import } => {
            let transcript = import.transcript(CLUSTER, CeremonyId::new([0xce; 16]));
            vec![import.packet_context(CLUSTER, body.id, node(3)), transcript.as_bytes().to_vec()]
        }
        _ => consents.iter().flat_map(|consent| by_node(&consent.body)).collect(),
    };
    [vec![body.message()], more].concat()
}

fn signed_in_inbox(command: warifu_protocol::InboxCommand) -> Vec<Vec<u8>> {
    use warifu_protocol::{Declining, InboxCommand, Posting, batch_of};

    match command {
        InboxCommand::Post(all) => all.iter().map(|one| Posting::message(one.order.body.digest(), one.batch)).collect(),
        InboxCommand::Endorse(_) => Vec::new(),
        InboxCommand::Decline(Declining { orders, reason, .. }) => {
            vec![Declining::message(CLUSTER, &orders, &reason), batch_of(&orders).as_bytes().to_vec()]
        }
        InboxCommand::Object(said) => by_node(&said.body),
    }
}

fn signed_in_entry(entry: LogEntry) -> Vec<Vec<u8>> {
    macro_rules! or_said_by_a_node {
        ($($variant:ident)*) => {
            match entry.command {
                Command::Order(order) => signed_in_order(order),
                Command::SessionOpened(warifu_protocol::SessionOpening { statement, .. }) => {
                    vec![statement.message(), statement.terminal_message(), statement.possession_message()]
                }
                Command::SessionClosed(closing) => vec![closing_message(closing.session)],
                Command::SessionClosedByCard(closing) => vec![card_closing_message(closing.session)],
                Command::CrlChunk { .. } | Command::CardStatus(_) | Command::KeyDealt(_) | Command::KeyTested(_) => Vec::new(),
                Command::Handover(signed) => vec![signed.statement.message(), signed.statement.terminal_message()],
                Command::Inbox(command) => signed_in_inbox(command),
                $(Command::$variant(said) => by_node(&said.body),)*
            }
        };
    }
    or_said_by_a_node! {
        NodeStarted CheckpointWitnessed CeremonyRound1 CeremonyRound2Hash CeremonyConfirm CeremonyAbort CeremonyAccused
        CeremonyOverdue RepairStarted RepairCommitted RepairAccused RepairConfirmed RepairAborted EpochReceived
        EpochRetired RefreshStarted SharesLost SharesFound ImportConfirmed ImportAborted OneTimeKey KeysReady
        DealingOverdue RsaRefresh ConsentDemanded ReplacementConsented RsaGeneration Backup
    }
}

fn signed_in_audit_entry(entry: AuditEntry) -> Vec<Vec<u8>> {
    assert_eq!(AuditEntry::new(entry.at, entry.event.clone()).encode(), postcard::to_vec(&entry).unwrap());
    match entry.event {
        AuditEvent::DocumentShare { request, .. } => vec![request.request.message()],
        AuditEvent::ReceiptGiven { receipt } => by_node(&receipt),
        AuditEvent::GoneGiven { gone } => by_node(&gone),
        AuditEvent::KeyGoneGiven { gone } => by_node(&gone),
        _ => Vec::new(),
    }
}

#[test]
fn encodings_match_frozen_samples() {
    let mut changed = Vec::new();
    for [of, frozen, json] in &golden_lines() {
        let seen = match of.as_str() {
            "LogEntry" => hashes(json, signed_in_entry),
            // As release 0.5.0 stored it in a log of version 5.
            "LoggedUnder5" => hashes(json, |entry: LogEntry| {
                assert_eq!(LogEntry::decode(&entry.encode().unwrap()).as_ref(), Ok(&entry));
                signed_in_entry(entry)
            }),
            "AuditEntry" => hashes(json, signed_in_audit_entry),
            "SessionEnquiry" => hashes(json, |enquiry: SessionEnquiry| vec![enquiry.message()]),
            "SignedCall" => hashes(json, |SignedCall { grant, body, .. }| {
                vec![grant.grant.message(), SignedCall::message(&grant.grant, &body)]
            }),
            "CallBody" => hashes(json, |_: CallBody| Vec::new()),
            "Workplace" => hashes(json, |_: Workplace| Vec::new()),
            "SignCall" => hashes(json, |_: SignCall| Vec::new()),
            "SignAnswer" => hashes(json, |_: SignAnswer| Vec::new()),
            "SignReply" => hashes(json, |_: SignReply| Vec::new()),
            // With the version that a peer must speak to be asked so.
            // Older samples have a second hash, of the version of frames that brought the call.
            "OrderCall" => hashes(json, |_: OrderCall| Vec::new()) + frozen.get(16..).unwrap_or_default(),
            "OrderReply" => hashes(json, |reply| match reply {
                OrderReply::View(Some(View::Facts(said))) => by_node(&said.body),
                _ => Vec::new(),
            }),
            "FactQuery" => hashes(json, |query: FactQuery| vec![query.digest().as_bytes().to_vec()]),
            // With the identifier that names its holder, and the hash of a chain of this order alone.
            "OrderDocument" => hashes(json, |document: OrderDocument| {
                let (order, holder) = document.into_parts();
                let id = order.body.clone().naming(&holder.unwrap()).id;
                vec![id.as_bytes().to_vec(), chain_hash(CLUSTER, &[order]).as_bytes().to_vec()]
            }),
            "CeremonyCall" => hashes(json, |call| match call {
                CeremonyCall::Round2(said) => by_node(&said.body),
                CeremonyCall::Seeds { epoch, .. } => {
                    vec![warifu_protocol::seeds_context(CLUSTER, epoch, node(3), node(2))]
                }
                CeremonyCall::Repair(scalars) => by_node(&scalars.part.body),
                CeremonyCall::Bound(bound) => {
                    [by_node(&bound.binding.body), vec![bound.secret.digest().as_bytes().to_vec()]].concat()
                }
                _ => Vec::new(),
            }),
            "CeremonyReply" => hashes(json, |reply| match reply {
                CeremonyReply::StateRoot(said) => by_node(&said.body),
                CeremonyReply::StateMark(said) => by_node(&said.body),
                CeremonyReply::JournalFound(said) => by_node(&said.body),
                _ => Vec::new(),
            }),
            other => panic!("no type is called {other}"),
        };
        changed.extend((seen != *frozen).then(|| format!("{of} {seen} {json}")));
    }
    assert!(changed.is_empty(), "encodings changed, and are now:\n{}", changed.join("\n"));
    assert!(orders().any(|order| order.body.command == OrderCommand::UpdatePolicy { policy: Policy::default() }));
}

#[test]
fn the_samples_of_releases_never_change() {
    const RELEASED_LINES: usize = 352;
    let released = String::from_iter(golden_lines()[..RELEASED_LINES].iter().map(|line| line.join(" ") + "\n"));
    let hash = "3e995f2e2a2c44b77b2802745d0c3fe1f28e1927ca7b4448bf5535a9809a4ee3";
    assert_eq!(hex::encode(sha256(released.as_bytes())), hash, "undo it; new samples go into a file of version 6");
}

#[test]
fn every_encoded_kind_has_sample() {
    assert_each_variant::<Command>(golden::<LogEntry>(), "/command");
    assert_each_variant::<OrderCommand>(orders(), "/body/order");
    assert_each_variant::<AuditEvent>(golden::<AuditEntry>(), "/event");
    assert_each_variant::<SignAnswer>(golden::<SignReply>().into_iter().flat_map(|reply| reply.answers), "");
    assert_each_variant::<OrderCall>(golden::<OrderCall>(), "");
    assert_each_variant::<Read>(golden::<OrderCall>(), "/Read");
    assert_each_variant::<OrderReply>(golden::<OrderReply>(), "");
    assert_each_variant::<View>(golden::<OrderReply>(), "/View");
    assert_each_variant::<Question>(golden::<FactQuery>().into_iter().flat_map(|query| query.questions), "");
    let answers =
        |reply| if let OrderReply::View(Some(View::Facts(said))) = reply { said.body.answers } else { Vec::new() };
    assert_each_variant::<Answer>(golden::<OrderReply>().into_iter().flat_map(answers), "");
    assert_each_variant::<StopAnswer>(golden::<OrderReply>(), "/Stop");
    assert_each_variant::<PacketAnswer>(golden::<OrderReply>(), "/ImportPacket");
    assert_each_variant::<CeremonyCall>(golden::<CeremonyCall>(), "");
    assert_each_variant::<CeremonyReply>(golden::<CeremonyReply>(), "");
}

fn orders() -> impl Iterator<Item = Order> {
    let order = |entry: LogEntry| if let Command::Order(order) = entry.command { Some(order) } else { None };
    golden().into_iter().filter_map(order)
}

#[test]
fn an_order_with_a_field_that_nobody_knows_is_refused_at_every_depth() {
    let order = orders().find(|order| matches!(order.body.command, OrderCommand::Suspend { .. }));
    for place in ["", "/body", "/body/order/suspend", "/approvals/0"] {
        let mut more = serde_json::to_value(&order).unwrap();
        more.pointer_mut(place).unwrap()["unheard_of"] = true.into();
        let refused = serde_json::from_value::<Order>(more).expect_err(place).to_string();
        assert!(refused.contains("unheard_of"), "{refused}");
    }
}

#[test]
fn entry_uses_oldest_version_supporting_its_command() {
    for entry in golden::<LogEntry>() {
        assert_eq!(entry.command.since(), entry.version);
        let bytes = postcard::to_vec(&entry).unwrap();
        assert_eq!((LogEntry::decode(&bytes), entry.encode()), (Ok(entry.clone()), Ok(bytes)));
        if entry.version > 1 {
            let needs = entry.version;
            let earlier = entry.in_version(needs - 1);
            assert_eq!(earlier.encode(), Err(LogEntryError::TooNew { needs, version: needs - 1 }));
            assert_eq!(LogEntry::decode(&postcard::to_vec(&earlier).unwrap()), Err(LogEntryError::Malformed));
        }
    }
}
