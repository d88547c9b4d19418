//! Orders, their CRLs and packets, and stops, on their way to the sites.

use std::time::{Duration, Instant};

use warifu_api::{PacketState, Problem, StopReportState};
use warifu_coordinator::limits::PROPOSE_CALL_DEADLINE;
use warifu_core::import::{ImportSeed, prepare};
use warifu_core::registry::Registry as _;
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::limits::{CRL_CHUNK_BYTES, IMPORT_PACKET_BYTES_MAX};
use warifu_protocol::wire::{Applied, OrderCall};
use warifu_protocol::{
    Command, CredentialId, Enrolment, ImportPacket, OrderBody, OrderCommand, OrderId, Sha256, StopId, canonical,
    seal_packet,
};
use warifu_testkit::{name, node, until};

use super::support::{CREDENTIAL, Fault, Fixture, code, give_order, must_fixture_of, must_signing_fixture, order};

/// Announces a CRL that has so many pieces, of which the last is nearly full.
async fn announce_crl(fixture: &Fixture, pieces: usize) -> (OrderId, Vec<u8>) {
    const ENTRY_BYTES: usize = 36;
    let serials = Vec::from_iter((100_000..).take((pieces * CRL_CHUNK_BYTES - 1_000) / ENTRY_BYTES));
    let crl = fixture.sites.change(|world| world.card_ca.crl(2, world.now, &serials));
    assert_eq!(crl.len().div_ceil(CRL_CHUNK_BYTES), pieces);
    let announced = order(fixture, OrderCommand::update_crl(&crl, 2, None));
    let answer = fixture.client("authority").order(&announced).await.unwrap();
    assert_eq!(answer.applied, Applied::CrlExpected { order: announced.body.id, next: 0 });
    (announced.body.id, crl)
}

async fn must_be_active(fixture: &Fixture, crl: &[u8]) {
    let active = fixture.client("authority").crl_details().await.unwrap();
    assert!(active.iter().any(|one| one.hash == Sha256::new(canonical::sha256(crl))), "{active:?}");
}

fn proposals(fixture: &Fixture) -> usize {
    fixture.sites.calls(|_, call| matches!(call, OrderCall::Propose(_)))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_whose_verdict_was_lost_is_found_applied() {
    let fixture = must_signing_fixture("").await;
    // The leader is tried first, and loses what it brought into the log.
    fixture.sites.fault(1, Some(Fault::LosesVerdicts));
    let opened = fixture.open().await.unwrap();
    assert_eq!((opened.session, opened.index), (fixture.statement.session(), None));
    let closed = fixture.client("clinic").close_session(&fixture.closing()).await.unwrap();
    assert_eq!(closed.applied, Applied::Done);
    let retire = order(&fixture, OrderCommand::RetireTerminal { terminal: fixture.statement.terminal });
    let answer = fixture.client("authority").order(&retire).await.unwrap();
    assert_eq!((answer.index, answer.applied), (None, Applied::Done));
    fixture.sites.fault(1, None);
    let again = fixture.client("authority").order(&retire).await.unwrap_err();
    assert_eq!(code(&again), ("order-replayed", 409), "a repetition by the caller is no lost verdict");
}

#[tokio::test(flavor = "multi_thread")]
async fn command_goes_to_another_node_when_leader_is_silent() {
    for fault in [Fault::Hang, Fault::SwallowsVerdicts] {
        let fixture = must_signing_fixture("").await;
        let index = (fault == Fault::Hang).then(|| fixture.sites.world().entries.len() as u64 + 1);
        // The leader is tried first.
        fixture.sites.fault(1, Some(fault));
        let started = Instant::now();
        let opened = fixture.open().await.unwrap();
        // Of two that have it, each may be the one that counts.
        assert_eq!((opened.session, opened.index), (fixture.statement.session(), index), "{fault:?}");
        assert!(started.elapsed() < PROPOSE_CALL_DEADLINE, "the first call was waited for: {:?}", started.elapsed());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_crl_travels_in_pieces_after_its_order() {
    let fixture = must_signing_fixture("").await;
    let (announced, crl) = announce_crl(&fixture, 3).await;
    // The verdict of the first pieces is lost, which is no reason to fail.
    fixture.sites.fault(1, Some(Fault::LosesVerdicts));
    let answer = fixture.client("authority").upload_crl(announced, crl.clone()).await.unwrap();
    assert!(matches!(answer.applied, Applied::CrlActive | Applied::CrlExpected { next: 3, .. }));
    must_be_active(&fixture, &crl).await;
    fixture.sites.fault(1, None);
    let again = fixture.client("authority").upload_crl(announced, vec![0]).await.unwrap_err();
    assert_eq!(code(&again), ("crl-chunk-unexpected", 409));
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_crl_piece_is_logged_once() {
    let fixture = must_signing_fixture("").await;
    let (announced, crl) = announce_crl(&fixture, 1).await;
    let (client, before) = (fixture.client("authority"), proposals(&fixture));
    *fixture.sites.delay.lock() = PROPOSE_CALL_DEADLINE + Duration::from_millis(100);
    assert_eq!(client.upload_crl(announced, crl).await.unwrap().applied, Applied::CrlActive);
    assert_eq!(proposals(&fixture) - before, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_crl_upload_resumes_from_log() {
    let fixture = must_signing_fixture("").await;
    let (announced, crl) = announce_crl(&fixture, 4).await;
    let client = fixture.client("authority");
    // What a sender leaves that is gone after two pieces.
    let part = client.upload_crl(announced, crl[..2 * CRL_CHUNK_BYTES].to_vec()).await.unwrap();
    assert_eq!(part.applied, Applied::CrlExpected { order: announced, next: 2 });
    let before = proposals(&fixture);
    let whole = client.upload_crl(announced, crl.clone()).await.unwrap();
    assert_eq!(whole.applied, Applied::CrlActive);
    must_be_active(&fixture, &crl).await;
    let proposed = proposals(&fixture) - before;
    assert_eq!(proposed, 3, "the first piece asks how far it came, the two that are missing follow");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_counts_as_applied_only_when_more_nodes_than_may_lie_say_so() {
    let fixture = must_signing_fixture("").await;
    // Whichever node is asked lies in its verdict. All answer reads truthfully.
    fixture.sites.faults(1..=5, Some(Fault::InventsVerdicts));
    let (client, facility) = (fixture.client("authority"), |id| OrderCommand::EnrolFacility { facility: name(id) });
    let enrolment = order(&fixture, facility("clinic-2"));
    let invented = client.order(&enrolment).await.unwrap_err();
    assert_eq!(code(&invented), ("outcome-unknown", 503));
    fixture.sites.faults(1..=5, None);
    let answer = client.order(&enrolment).await.unwrap();
    assert_eq!(answer.applied, Applied::Done);

    // A first try without a verdict may be the one that was applied. The leader stays up, so it is asked first.
    fixture.sites.fault(1, Some(Fault::LosesCommands));
    fixture.sites.faults(2..=5, Some(Fault::InventsReplays));
    let invented = give_order(&fixture, facility("clinic-3")).await.unwrap_err();
    assert_eq!(code(&invented), ("outcome-unknown", 503));
}

#[tokio::test(flavor = "multi_thread")]
async fn import_names_nodes_that_missed_their_packet() {
    let fixture = must_fixture_of(KeyAlgorithm::Ed25519).await;
    let order = OrderId::new([0x1a; 16]);
    let sealed = fixture.sites.change_sites(|sites| {
        let mut cluster = sites.world.store.cluster().unwrap();
        cluster.nodes.iter_mut().for_each(|entry| entry.sealing_key = sites.sites[&entry.id.get()].sealing_key.clone());
        let enrolment =
            Enrolment { credential: [7; 16].into(), holder: name("holder-2"), ..fixture.holder.enrolment() };
        let seed = ImportSeed::parse(hex::encode(canonical::sha256(b"a key that existed already")).as_bytes()).unwrap();
        let (import, packets) = prepare(&cluster, order, enrolment, &seed, &mut sites.rng, seal_packet).unwrap();
        let body = OrderBody { id: order, ..sites.world.order_body(OrderCommand::Import { import }) };
        sites.world.must(Command::Order(sites.world.officers.approve(body, &[])));
        packets
    });
    let packet = |number: u8, sealed: &[u8]| ImportPacket { order, node: node(number), sealed: sealed.into() };
    fixture.sites.fault(3, Some(Fault::Down));
    fixture.sites.fault(4, Some(Fault::Unconfirmed));
    let packets = vec![sealed[0].clone(), packet(2, b"another"), sealed[2].clone(), sealed[3].clone()];
    let answer = fixture.client("authority").bring_packets(order, packets).await.unwrap();
    let deliveries = answer.deliveries.iter();
    let told = deliveries.map(|one| (one.node.get(), one.state, one.problem.as_ref().map(Problem::code)));
    let expected = [
        (1, PacketState::Taken, None),
        (2, PacketState::Refused, Some("packet-refused")),
        (3, PacketState::Pending, Some("packet-pending")),
        (4, PacketState::Pending, Some("packet-pending")),
    ];
    assert_eq!(told.collect::<Vec<_>>(), expected);

    let other = OrderId::new([2; 16]);
    let large = packet(1, &vec![0; IMPORT_PACKET_BYTES_MAX + 1]);
    for (what, path, packets) in [
        ("none", order, vec![]),
        ("two for one node", order, vec![packet(1, b"a"), packet(1, b"b")]),
        ("another order's", other, vec![packet(1, b"a")]),
        ("too large", order, vec![large]),
    ] {
        let refused = fixture.client("authority").bring_packets(path, packets).await.unwrap_err();
        assert_eq!(code(&refused), ("malformed", 400), "{what}");
    }
    for client in ["clinic", "watch", "auditor"] {
        let refused = fixture.client(client).bring_packets(order, vec![packet(1, b"a")]).await.unwrap_err();
        assert_eq!(code(&refused).1, 403, "{client}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stop_with_receipts_reaches_absent_nodes_later() {
    let fixture = must_signing_fixture("").await;
    let client = fixture.client("authority");
    fixture.sites.fault(5, Some(Fault::Down));
    let revoke = order(&fixture, OrderCommand::Revoke { credential: CREDENTIAL });
    let answer = client.order(&revoke).await.unwrap();
    let report = answer.stop.expect("a stop");
    assert_eq!((report.state, report.receipts.len() as u64), (StopReportState::Draining, report.needed));
    assert_eq!(report.missing.iter().map(|missing| missing.node.get()).collect::<Vec<_>>(), [5]);
    assert!(report.until.is_some() && report.logged == answer.index);
    fixture.sites.fault(5, None);
    until("it is pursued", async || Ok(client.stop(report.stop).await?.missing.is_empty())).await.unwrap();
    let again = client.stop(report.stop).await.unwrap();
    assert_eq!(again.until, report.until, "a late receipt does not begin it anew");
    assert_eq!(code(&client.stop(StopId::new([9; 32])).await.unwrap_err()), ("stop-unknown", 404));
    let foreign = fixture.client("clinic").stop(report.stop).await.unwrap_err();
    assert_eq!(code(&foreign), ("stop-unknown", 404), "another's business");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stop_that_too_few_nodes_obey_is_said_to_be_incomplete() {
    let fixture = must_signing_fixture("").await;
    let stop = async |command| give_order(&fixture, command).await.unwrap().stop.unwrap();
    let needed = stop(OrderCommand::Suspend { credential: CREDENTIAL }).await.needed;
    let lost = 5 - u8::try_from(needed).unwrap() + 1;
    for number in 0..lost {
        fixture.sites.fault(5 - number, Some(if number == 0 { Fault::Down } else { Fault::Unconfirmed }));
    }
    let report = stop(OrderCommand::Revoke { credential: CREDENTIAL }).await;
    assert_eq!((report.state, report.until), (StopReportState::Incomplete, None));
    assert_eq!(report.missing.len(), usize::from(lost));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_suspension_that_was_undone_is_refused_when_it_is_sent_again() {
    let fixture = must_signing_fixture("").await;
    let client = fixture.client("authority");
    let suspend = order(&fixture, OrderCommand::Suspend { credential: CREDENTIAL });
    for _ in 0..2 {
        let report = client.order(&suspend).await.unwrap().stop.unwrap();
        assert_eq!(report.state, StopReportState::Draining, "nodes that still obey say so again: {report:?}");
    }
    client.order(&order(&fixture, OrderCommand::Resume { credential: CREDENTIAL })).await.unwrap();
    assert_eq!(code(&client.order(&suspend).await.unwrap_err()), ("order-replayed", 409));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stop_that_the_log_refused_is_not_brought_to_a_node_that_returns() {
    let fixture = must_signing_fixture("").await;
    fixture.sites.fault(5, Some(Fault::Down));
    let unknown = OrderCommand::Suspend { credential: CredentialId::new([99; 16]) };
    assert_eq!(code(&give_order(&fixture, unknown).await.unwrap_err()).0, "credential-unknown");
    let later = give_order(&fixture, OrderCommand::Revoke { credential: CREDENTIAL }).await.unwrap().stop.unwrap().stop;
    fixture.sites.fault(5, None);
    let arrived = || Vec::from_iter(fixture.sites.stops(5).iter().map(|record| record.stop.id()));
    until("the later stop arrives", async || Ok(arrived().contains(&later))).await.unwrap();
    assert_eq!(arrived(), [later]);
}
