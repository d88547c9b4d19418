//! Calls over links that are slow or down.

use std::io;
use std::net::Ipv4Addr;
use std::sync::atomic::AtomicBool;

use tokio::time::timeout;
use warifu_protocol::transport::{REQUEST_READ_DEADLINE, Resolver};
use warifu_testkit::proxy::{Mesh, Party};

use super::*;

/// 1 Mbit/s.
const BYTES_PER_SECOND: u32 = 125_000;

/// A connected client behind a link of 1 Mbit/s, which lasts as long as the mesh.
async fn slow_client(world: &World) -> (PeerClient, Mesh) {
    let mesh = Mesh::open(&[(node(1), world.server.local_addr())].into(), 1, Ipv4Addr::LOCALHOST, 0).await.unwrap();
    mesh.link_faults().throttle(Party::Node(node(1)), 8 * BYTES_PER_SECOND);
    world.set_address(1, mesh.addresses_for(Party::Coordinator(0))[&node(1)].to_string());
    let client = world.client(&world.node);
    hello(&client).await.unwrap();
    (client, mesh)
}

#[tokio::test]
async fn steady_transfer_outlasts_deadlines() {
    let world = World::start();
    let (client, _link) = slow_client(&world).await;
    let large = vec![7; (REQUEST_READ_DEADLINE.as_secs_f64() * 1.02 * f64::from(BYTES_PER_SECOND)) as usize];
    let answer = client.call(node(1), Role::Raft, &large, Duration::from_secs(2)).await.unwrap();
    assert!(answer.ends_with(&large));
}

#[tokio::test]
async fn a_large_request_that_is_abandoned_stops_occupying_the_link() {
    let world = World::start();
    let (client, _link) = slow_client(&world).await;
    let large = vec![7; 2_000_000];
    timeout(Duration::from_millis(300), client.call(node(1), Role::Raft, &large, PATIENCE)).await.unwrap_err();
    assert_eq!(world.refused(1).await[0].3, RpcRefusal::failed("the stream was interrupted"));
    assert_eq!(world.asked(), 1, "only the greeting was carried out");
}

#[tokio::test]
async fn a_large_request_to_a_silent_peer_fails_at_its_deadline() {
    let world = World::start();
    let (client, target) = world.relayed(NOTHING_KEPT).await;
    *target.lock().unwrap() = None;
    let answer = client.call(node(1), Role::Raft, &vec![7; 2_000_000], Duration::from_millis(300)).await;
    // Without a deadline it would be lost with the connection, much later.
    assert!(matches!(answer, Err(CallError::Deadline { .. })), "{answer:?}");
}

#[tokio::test]
async fn node_is_found_behind_nat_that_misroutes_first_port() {
    let world = World::start();
    let (nat, server) = (UdpSocket::bind("127.0.0.1:0").await.unwrap(), world.server.local_addr());
    world.set_address(1, nat.local_addr().unwrap().to_string());
    tokio::spawn(async move {
        let (mut buffer, mut stale, mut client) = (vec![0; 65_536], None, server);
        while let Ok((len, from)) = nat.recv_from(&mut buffer).await {
            if *stale.get_or_insert(from) == from {
                continue;
            }
            client = if from == server { client } else { from };
            let _ = nat.send_to(&buffer[..len], if from == server { client } else { server }).await;
        }
    });
    let client = world.client(&world.node);
    must_be_found_again(&client, Instant::now() + PATIENCE).await;
    client.shutdown().await;
    hello(&client).await.unwrap_err();
}

#[tokio::test]
async fn unreachable_peer_is_logged_once_per_outage() {
    const ADDRESS: &str = "site-that-is-down.invalid:7400";
    let log = tempfile::NamedTempFile::new().unwrap();
    tracing_subscriber::fmt().with_ansi(false).with_writer(Mutex::new(log.reopen().unwrap())).init();
    let lines = || -> Vec<String> {
        let text = std::fs::read_to_string(log.path()).unwrap();
        text.lines().filter(|line| line.contains(ADDRESS)).map(str::to_owned).collect()
    };
    let world = World::start();
    world.set_address(1, ADDRESS.to_owned());
    let (is_up, server) = (Arc::new(AtomicBool::new(false)), world.server.local_addr());
    let resolves = Arc::clone(&is_up);
    let resolver: Box<Resolver> = Box::new(move |_| {
        let found = resolves.load(Ordering::SeqCst).then(|| vec![server]);
        Box::pin(async move { found.ok_or_else(|| io::Error::other("no such name")) })
    });
    let client = PeerClient::with_resolver(&world.node, Arc::clone(&world.roster) as _, resolver).unwrap();
    for role in [Role::Raft, Role::Ceremony, Role::Order] {
        client.call(node(1), role, b"hello", PATIENCE).await.unwrap_err();
    }
    assert!(
        matches!(&lines()[..], [line] if line.contains("is unreachable") && line.contains("peer=1")),
        "{:?}",
        lines()
    );

    is_up.store(true, Ordering::SeqCst);
    until("it is found without a call", async || Ok(lines().len() > 1)).await.unwrap();
    hello(&client).await.unwrap();
    assert!(matches!(&lines()[..], [_, line] if line.contains("reachable again")), "{:?}", lines());
}
