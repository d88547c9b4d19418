//! The channel between nodes and coordinators: accepted peers, and the handling of everything else.

mod bad_links;

use std::assert_matches;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, aws_lc_rs as provider};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{DigitallySignedStruct, SignatureScheme};
use tokio::net::UdpSocket;
use warifu_protocol::ClusterId;
use warifu_protocol::transport::{
    BodyStream, CallError, IdentityError, PeerClient, PeerEntry, PeerId, PeerRoster, REFUSAL_DETAIL_MAX, Role,
    RpcHandler, RpcRefusal, STREAM_HEAD_MAX, SUITE_FROST_ED25519_SHA512, Server, TlsIdentity, server_name,
};
use warifu_protocol::versions::{PROTOCOL_VERSION as V, speaks};
use warifu_testkit::{node, until};

const PATIENCE: Duration = Duration::from_secs(30);

/// To whom, in which role, what, and why.
type Refused = (PeerId, Role, Option<Bytes>, RpcRefusal);

/// Answers `caller|role|request`, and remembers how often it was asked.
#[derive(Default)]
struct Echo {
    asked: AtomicU32,
    bodies: Mutex<Vec<usize>>,
    refused: Mutex<Vec<Refused>>,
}

impl RpcHandler for Echo {
    async fn handle(&self, peer: PeerId, role: Role, request: Bytes) -> Result<Vec<u8>, RpcRefusal> {
        self.asked.fetch_add(1, Ordering::SeqCst);
        match request.as_ref() {
            b"sleep" => tokio::time::sleep(PATIENCE).await,
            b"too large" => return Ok(vec![0; role.frame_max() + 1]),
            b"refuse" => return Err(RpcRefusal::Denied { detail: "x".repeat(10 * REFUSAL_DETAIL_MAX) }),
            _ => {}
        }
        Ok([format!("{peer}|{role}|").as_bytes(), &request].concat())
    }

    async fn handle_stream(
        &self,
        _: PeerId,
        _: Role,
        head: Bytes,
        mut body: BodyStream,
    ) -> Result<Vec<u8>, RpcRefusal> {
        self.asked.fetch_add(1, Ordering::SeqCst);
        body.allow(1_000_000);
        let mut len = 0;
        while let Some(chunk) = body.next().await.map_err(|error| RpcRefusal::malformed(error.to_string()))? {
            len += chunk.len();
        }
        self.bodies.lock().unwrap().push(len);
        Ok(head.to_vec())
    }

    async fn refused(&self, peer: PeerId, role: Role, request: Option<Bytes>, refusal: RpcRefusal) {
        self.refused.lock().unwrap().push((peer, role, request, refusal));
    }
}

/// One server, node 1, and a roster with node 2 and the coordinator `c1`.
struct World {
    roster: Arc<PeerRoster>,
    echo: Arc<Echo>,
    server: Server,
    server_identity: TlsIdentity,
    node: TlsIdentity,
    coordinator: TlsIdentity,
}

const CLUSTER: ClusterId = ClusterId::new([0x11; 32]);

fn coordinator() -> PeerId {
    PeerId::Coordinator("c1".parse().unwrap())
}

fn serve(address: SocketAddr, identity: &TlsIdentity, roster: &Arc<PeerRoster>, echo: &Arc<Echo>) -> Server {
    Server::start(address, identity, Arc::clone(roster) as _, &Role::ALL, Arc::clone(echo)).unwrap()
}

impl World {
    fn start() -> Self {
        let [server_identity, node_identity, coordinator_identity] = [(); 3].map(|()| TlsIdentity::generate().unwrap());
        let roster = Arc::new(PeerRoster::new(CLUSTER, BTreeMap::new()));
        let echo = Arc::new(Echo::default());
        let server = serve("127.0.0.1:0".parse().unwrap(), &server_identity, &roster, &echo);
        let world =
            Self { roster, echo, server, server_identity, node: node_identity, coordinator: coordinator_identity };
        world.roster.replace(world.entries());
        world
    }

    fn entries(&self) -> BTreeMap<PeerId, PeerEntry> {
        let entry = |identity: &TlsIdentity, address: String| PeerEntry { spki: identity.spki_hash(), address };
        BTreeMap::from([
            (PeerId::Node(node(1)), entry(&self.server_identity, self.server.local_addr().to_string())),
            (PeerId::Node(node(2)), entry(&self.node, String::new())),
            (coordinator(), entry(&self.coordinator, String::new())),
        ])
    }

    fn set_address(&self, number: u8, address: String) {
        let mut entries = self.entries();
        entries.get_mut(&PeerId::Node(node(number))).unwrap().address = address;
        self.roster.replace(entries);
    }

    fn client(&self, identity: &TlsIdentity) -> PeerClient {
        PeerClient::new(identity, Arc::clone(&self.roster) as _).unwrap()
    }

    fn asked(&self) -> u32 {
        self.echo.asked.load(Ordering::SeqCst)
    }

    /// What the handler heard of refusals, which it does after the peer, once there are so many.
    async fn refused(&self, count: usize) -> Vec<Refused> {
        until("it is heard of", async || Ok(self.echo.refused.lock().unwrap().len() >= count)).await.unwrap();
        self.echo.refused.lock().unwrap().clone()
    }
}

async fn hello(client: &PeerClient) -> Result<Vec<u8>, CallError> {
    client.call(node(1), Role::Raft, b"hello", PATIENCE).await
}

async fn must_be_found_again(client: &PeerClient, by: Instant) {
    while client.call(node(1), Role::Raft, b"hello", Duration::from_secs(2)).await.is_err() {
        assert!(Instant::now() < by, "it must be found again soon");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test]
async fn a_request_arrives_with_the_proved_name_of_its_caller() {
    let world = World::start();
    let from_node = hello(&world.client(&world.node)).await.unwrap();
    assert_eq!(from_node, b"node 2|raft|hello");
    let from_coordinator = world.client(&world.coordinator).call(node(1), Role::Sign, b"", PATIENCE).await.unwrap();
    assert_eq!(from_coordinator, b"coordinator c1|sign|");
    let large = vec![7; Role::Sign.frame_max() - 100];
    let echoed = world.client(&world.coordinator).call(node(1), Role::Sign, &large, PATIENCE).await.unwrap();
    assert_eq!(echoed.len(), large.len() + 20);
    world.server.shutdown().await;
}

#[tokio::test]
async fn a_known_key_that_means_another_cluster_cannot_open_a_stream() {
    let world = World::start();
    for role in Role::ALL {
        let elsewhere = PeerRoster::new(ClusterId::new([0xfe; 32]), world.entries());
        let client = PeerClient::new(&world.node, Arc::new(elsewhere)).unwrap();
        let answer = client.call(node(1), role, b"hello", PATIENCE).await;
        assert_eq!(answer, Err(CallError::OtherCluster { node: node(1) }));
    }
    assert_eq!(world.asked(), 0);
    hello(&world.client(&world.node)).await.unwrap();
}

#[tokio::test]
async fn an_unknown_key_cannot_open_a_stream() {
    let world = World::start();
    for role in Role::ALL {
        let stranger = TlsIdentity::generate().unwrap();
        let answer = world.client(&stranger).call(node(1), role, b"hello", PATIENCE).await;
        // By TLS itself, before the server looks at anything else.
        assert_matches!(answer, Err(CallError::NotAdmitted { reason, .. }) if reason.contains("certificate"));
    }
    assert_eq!(world.asked(), 0);
}

#[tokio::test]
async fn a_known_peer_is_turned_away_from_a_role_that_is_not_its_own() {
    let world = World::start();
    let me = &world.coordinator;
    let table = [
        (&world.node, PeerId::Node(node(2)), Role::Sign),
        (me, coordinator(), Role::Raft),
        (me, coordinator(), Role::Ceremony),
    ];
    let mut told = Vec::new();
    for (identity, peer, role) in table {
        let answer = world.client(identity).call(node(1), role, b"hello", PATIENCE).await;
        assert_matches!(answer, Err(CallError::NotAdmitted { reason, .. }) if reason == "role not allowed", "{role}");
        let refusal = RpcRefusal::denied(format!("{peer} may not use {role}"));
        told.push((peer, role, None, refusal));
        assert_eq!(world.refused(told.len()).await, told, "the handler hears of it");
    }
    assert_eq!(world.asked(), 0);
    world.client(&world.coordinator).call(node(1), Role::Order, b"hello", PATIENCE).await.unwrap();
}

#[tokio::test]
async fn a_server_must_hold_the_key_of_exactly_the_node_that_is_called() {
    let world = World::start();
    // Node 2 is a member, but it is node 1 that answers at this address.
    world.set_address(2, world.server.local_addr().to_string());
    let client = world.client(&world.node);
    let answer = client.call(node(2), Role::Raft, b"hello", PATIENCE).await;
    assert_eq!(answer, Err(CallError::OtherKey { node: node(2) }));
    let answer = client.call(node(3), Role::Raft, b"hello", PATIENCE).await;
    assert_eq!(answer, Err(CallError::UnknownPeer { node: node(3) }));
    assert_eq!(world.asked(), 0);
}

#[tokio::test]
async fn a_peer_that_leaves_the_roster_loses_its_open_connection() {
    let world = World::start();
    let client = world.client(&world.node);
    hello(&client).await.unwrap();
    let mut entries = world.entries();
    entries.remove(&PeerId::Node(node(2)));
    world.roster.replace(entries);
    assert_matches!(hello(&client).await, Err(CallError::NotAdmitted { .. }));
    assert_eq!(world.asked(), 1);
}

#[tokio::test]
async fn call_failures_are_distinguished() {
    let world = World::start();
    let client = world.client(&world.coordinator);
    let call = async |request: &'static [u8], deadline| client.call(node(1), Role::Sign, request, deadline).await;
    // The short deadline below is for a call alone, not for a handshake too.
    call(b"hello", PATIENCE).await.unwrap();
    assert!(matches!(call(b"sleep", Duration::from_millis(300)).await, Err(CallError::Deadline { .. })));
    let answer = call(b"too large", PATIENCE).await;
    assert!(matches!(answer, Err(CallError::Refused { refusal: RpcRefusal::Failed { .. }, .. })), "{answer:?}");
    let refusal = RpcRefusal::Denied { detail: "x".repeat(REFUSAL_DETAIL_MAX) };
    assert_eq!(call(b"refuse", PATIENCE).await, Err(CallError::Refused { node: node(1), refusal }));
    let oversized = vec![0; Role::Sign.frame_max() + 1];
    let asked = world.asked();
    assert!(matches!(client.call(node(1), Role::Sign, &oversized, PATIENCE).await, Err(CallError::TooLarge { .. })));
    assert_eq!(world.asked(), asked);
    assert!(call(b"hello", PATIENCE).await.is_ok());
}

#[tokio::test]
async fn a_streamed_body_is_taken_up_to_what_the_handler_allows() {
    let world = World::start();
    let client = world.client(&world.node);
    let call = async |head: &[u8], len: usize| {
        client.call_streaming(node(1), Role::Raft, head, &mut vec![1; len].as_slice(), PATIENCE).await
    };
    assert_eq!(call(b"head", 1_000_000).await.unwrap(), b"head");
    let answer = call(b"head", 1_000_001).await;
    assert!(matches!(answer, Err(CallError::Refused { refusal: RpcRefusal::Malformed { .. }, .. })), "{answer:?}");
    assert!(matches!(call(&vec![0; STREAM_HEAD_MAX + 1], 1).await, Err(CallError::TooLarge { .. })));
    assert_eq!(*world.echo.bodies.lock().unwrap(), [1_000_000]);
}

#[tokio::test]
async fn a_server_that_restarts_is_called_again_without_waiting_for_silence() {
    let world = World::start();
    let client = world.client(&world.node);
    hello(&client).await.unwrap();
    let address = world.server.local_addr();
    world.server.shutdown().await;
    let answer = client.call(node(1), Role::Raft, b"hello", Duration::from_secs(2)).await;
    assert!(matches!(answer, Err(CallError::Unreachable { .. } | CallError::Lost { .. })), "{answer:?}");
    let _server = serve(address, &world.server_identity, &world.roster, &world.echo);
    must_be_found_again(&client, Instant::now() + Duration::from_secs(15)).await;
}

/// A loopback port at which nobody is, in IPv6 where the machine has it.
fn closed() -> SocketAddr {
    let bound = std::net::UdpSocket::bind("[::1]:0").or_else(|_| std::net::UdpSocket::bind("127.0.0.1:0"));
    bound.unwrap().local_addr().unwrap()
}

#[tokio::test]
async fn node_is_reached_at_any_answering_address() {
    let world = World::start();
    world.set_address(1, "site-1.test:7400".to_owned());
    let call = async |addresses: Vec<SocketAddr>| {
        let resolver = move |name: String| {
            let addresses = addresses.clone();
            Box::pin(async move {
                if name == "site-1.test:7400" { Ok(addresses) } else { Err(std::io::ErrorKind::NotFound.into()) }
            }) as _
        };
        let client =
            PeerClient::with_resolver(&world.node, Arc::clone(&world.roster) as _, Box::new(resolver)).unwrap();
        hello(&client).await
    };
    let (server, listener) = (world.server.local_addr(), std::net::UdpSocket::bind("127.0.0.1:0").unwrap());
    let (closed, silent) = (closed(), listener.local_addr().unwrap());
    for addresses in [vec![closed, server], vec![silent, server], vec![closed, silent, server]] {
        let answer = call(addresses.clone()).await;
        assert_eq!(answer.as_deref(), Ok(b"node 2|raft|hello".as_slice()), "{addresses:?}");
    }
    let answer = call(vec![closed, silent]).await;
    let Err(CallError::Unreachable { reason, .. }) = answer else { panic!("{answer:?}") };
    assert!([closed, silent].iter().all(|address| reason.contains(&format!("{address}: "))), "{reason}");
    assert!(matches!(call(Vec::new()).await, Err(CallError::Unreachable { .. })));
}

const NOTHING_KEPT: Range<usize> = 0..0;

/// Passes datagrams between one client and the server at `target`, and swallows them while there is none. Those of
/// `kept_sizes`, which only one request is to have, it keeps until two have come, and then sends both in one go.
async fn relay(target: Arc<Mutex<Option<SocketAddr>>>, kept_sizes: Range<usize>) -> SocketAddr {
    let (front, back) = (UdpSocket::bind("127.0.0.1:0").await.unwrap(), UdpSocket::bind("127.0.0.1:0").await.unwrap());
    let address = front.local_addr().unwrap();
    tokio::spawn(async move {
        let (mut up, mut down) = ([0; 65_536], [0; 65_536]);
        let (mut client, mut kept) = (None, Vec::new());
        loop {
            tokio::select! {
                Ok((len, from)) = front.recv_from(&mut up) => {
                    client = Some(from);
                    let Some(to) = *target.lock().unwrap() else { continue };
                    if kept.len() < 2 && kept_sizes.contains(&len) {
                        kept.push(up[..len].to_vec());
                        if let [first, second] = kept.as_slice() {
                            back.try_send_to(first, to).unwrap();
                            back.try_send_to(second, to).unwrap();
                        }
                    } else {
                        back.send_to(&up[..len], to).await.unwrap();
                    }
                }
                Ok((len, from)) = back.recv_from(&mut down) => {
                    let to = client.filter(|_| *target.lock().unwrap() == Some(from));
                    if let Some(to) = to {
                        front.send_to(&down[..len], to).await.unwrap();
                    }
                }
            }
        }
    });
    address
}

impl World {
    /// A client of node 1 whose packets go through a relay to wherever the target is set, at first to the server.
    async fn relayed(&self, kept_sizes: Range<usize>) -> (PeerClient, Arc<Mutex<Option<SocketAddr>>>) {
        let target = Arc::new(Mutex::new(Some(self.server.local_addr())));
        self.set_address(1, relay(Arc::clone(&target), kept_sizes).await.to_string());
        let client = self.client(&self.node);
        hello(&client).await.unwrap();
        (client, target)
    }
}

#[tokio::test]
async fn restarted_server_resets_old_connection_immediately() {
    let world = World::start();
    let (client, target) = world.relayed(NOTHING_KEPT).await;
    let restarted = serve("127.0.0.1:0".parse().unwrap(), &world.server_identity, &world.roster, &world.echo);
    *target.lock().unwrap() = Some(restarted.local_addr());
    let answer = client.call(node(1), Role::Raft, b"hello", Duration::from_secs(10)).await;
    assert!(matches!(answer, Err(CallError::Lost { .. })), "{answer:?}");
    assert_eq!(hello(&client).await.unwrap(), b"node 2|raft|hello");
}

#[tokio::test]
async fn silent_connection_is_given_up_within_seconds() {
    let world = World::start();
    let (client, target) = world.relayed(NOTHING_KEPT).await;
    assert_eq!(client.link(node(1)).round_trip, None, "there is no connection for orders");
    *target.lock().unwrap() = None;
    let (started, sent) = (Instant::now(), client.link(node(1)).packets_sent);
    // As long as the connection is thought to live the deadline is what ends a call.
    loop {
        match client.call(node(1), Role::Raft, b"hello", Duration::from_millis(400)).await {
            Err(CallError::Deadline { .. }) => {
                assert!(started.elapsed() < Duration::from_secs(10), "it is never given up")
            }
            Err(CallError::Unreachable { .. }) => break,
            other => panic!("{other:?}"),
        }
    }
    assert!(sent > 0 && client.link(node(1)).packets_sent > sent, "the packets of a closed connection still count");
    *target.lock().unwrap() = Some(world.server.local_addr());
    must_be_found_again(&client, started + Duration::from_secs(30)).await;
}

#[tokio::test]
async fn a_request_that_arrives_twice_before_it_is_read_is_answered_once() {
    let world = World::start();
    let large = [7; 700];
    let (client, _) = world.relayed(large.len()..large.len() + 300).await;
    let calling = {
        let client = client.clone();
        tokio::spawn(async move { client.call(node(1), Role::Raft, &large, PATIENCE).await })
    };
    // What is sent and answered after it shows the client that it is lost, so that the client sends it again.
    let mut calls = 1;
    while !calling.is_finished() {
        hello(&client).await.unwrap();
        calls += 1;
    }
    assert_eq!(calling.await.unwrap().unwrap(), [b"node 2|raft|".as_slice(), &large].concat());
    assert_eq!(world.asked(), calls + 1);
    let link = client.link(node(1));
    assert!((1..link.packets_sent).contains(&link.packets_lost), "{link:?}");
}

/// Accepts any server: the tests below are about what the server does with a client that is not ours.
#[derive(Debug)]
struct AnyServer(Arc<CryptoProvider>);

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }
    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }
    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }
    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

pub(crate) fn chain(identity: &TlsIdentity) -> Vec<CertificateDer<'static>> {
    vec![CertificateDer::from_pem_slice(identity.certificate_pem().as_bytes()).unwrap()]
}

/// An identity gives its key only to a file.
pub(crate) fn private_key(identity: &TlsIdentity) -> PrivateKeyDer<'static> {
    let dir = tempfile::tempdir().unwrap();
    identity.save(&dir.path().join("c"), &dir.path().join("k")).unwrap();
    PrivateKeyDer::from_pem_file(dir.path().join("k")).unwrap()
}

/// A QUIC connection with settings of its own; `key` signs, `certificate` is shown.
async fn raw(
    world: &World,
    certificate: &TlsIdentity,
    key: Option<&TlsIdentity>,
    alpn: &[u8],
    group: &'static dyn rustls::crypto::SupportedKxGroup,
) -> Result<quinn::Connection, String> {
    let mut crypto = provider::default_provider();
    crypto.kx_groups = vec![group];
    let crypto = Arc::new(crypto);
    let builder = rustls::ClientConfig::builder_with_provider(Arc::clone(&crypto))
        .with_protocol_versions(&[&rustls::version::TLS13])
        .unwrap()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyServer(crypto)));
    let mut tls = match key {
        Some(key) => {
            let signer = provider::sign::any_supported_type(&private_key(key)).unwrap();
            let certified = rustls::sign::CertifiedKey::new(chain(certificate), signer);
            builder.with_client_cert_resolver(Arc::new(rustls::sign::SingleCertAndKey::from(certified)))
        }
        None => builder.with_no_client_auth(),
    };
    tls.alpn_protocols = vec![alpn.to_vec()];
    let quic = quinn::crypto::rustls::QuicClientConfig::try_from(tls).unwrap();
    let endpoint = quinn::Endpoint::client("127.0.0.1:0".parse().unwrap()).unwrap();
    let config = quinn::ClientConfig::new(Arc::new(quic));
    endpoint
        .connect_with(config, world.server.local_addr(), &server_name(CLUSTER))
        .unwrap()
        .await
        .map_err(|error| error.to_string())
}

/// Sends bytes as they are and gives the answer's status and refusal.
async fn send_raw(connection: &quinn::Connection, bytes: &[u8]) -> Result<(u8, Option<RpcRefusal>), String> {
    let exchange = async {
        let (mut send, mut recv) = connection.open_bi().await.map_err(|error| error.to_string())?;
        // The server may stop reading.
        let _ = send.write_all(bytes).await;
        let _ = send.finish();
        let answer = recv.read_to_end(64 * 1024).await.map_err(|error| error.to_string())?;
        let spoken = bytes.first().filter(|version| speaks(**version));
        assert_eq!(answer[..2], [*spoken.unwrap_or(&V), SUITE_FROST_ED25519_SHA512]);
        Ok((answer[2], postcard::from_bytes(&answer[3..]).ok()))
    };
    tokio::time::timeout(PATIENCE, exchange).await.unwrap()
}

#[tokio::test]
async fn raft_accepts_frame_5_only_while_the_log_is_at_5() {
    let world = World::start();
    let me = &world.node;
    let wrong_version = Some(RpcRefusal::WrongVersion { version: V, suite: SUITE_FROST_ED25519_SHA512 });
    for role in [Role::Raft, Role::Ceremony] {
        let connection = raw(&world, me, Some(me), role.alpn(), provider::kx_group::X25519MLKEM768).await.unwrap();
        for log_version in [4, 5, 6] {
            world.roster.follow_log(log_version);
            // A unary request, and a streamed one such as a snapshot.
            for frame in [&[5, 1, 0][..], &[5, 1, 1, 0, 0, 0, 0]] {
                let asked = world.asked();
                let answer = send_raw(&connection, frame).await.unwrap();
                let is_fenced = role == Role::Raft && log_version != 5;
                assert_eq!(answer == (1, wrong_version.clone()), is_fenced, "{role} at {log_version}: {answer:?}");
                assert_eq!(world.asked() == asked, is_fenced, "{role} at {log_version}");
            }
        }
    }
}

#[tokio::test]
async fn malformed_frames_get_typed_refusal() {
    let world = World::start();
    let me = &world.coordinator;
    let connection = raw(&world, me, Some(me), Role::Sign.alpn(), provider::kx_group::X25519MLKEM768).await.unwrap();
    let wrong_version = RpcRefusal::WrongVersion { version: V, suite: SUITE_FROST_ED25519_SHA512 };
    type Expected = fn(&RpcRefusal) -> bool;
    let malformed: Expected = |refusal| matches!(refusal, RpcRefusal::Malformed { .. });
    let too_large: Expected = |refusal| matches!(refusal, RpcRefusal::TooLarge { .. });
    let table = [
        ("empty", vec![], malformed),
        ("cut header", vec![V, 1], malformed),
        ("unknown kind", vec![V, 1, 7], malformed),
        ("cut head", vec![V, 1, 1, 0, 0, 0, 9, 1], malformed),
        ("oversized head", vec![V, 1, 1, 0xff, 0xff, 0xff, 0xff], too_large),
        ("oversized", [vec![V, 1, 0], vec![0; Role::Sign.frame_max() + 1]].concat(), too_large),
    ];
    let mut told = Vec::new();
    for (what, bytes, expected) in table {
        let (status, refusal) = send_raw(&connection, &bytes).await.unwrap();
        assert!(status == 1 && refusal.as_ref().is_some_and(expected), "{what}: {refusal:?}");
        told.push((coordinator(), Role::Sign, None, refusal.unwrap()));
        assert_eq!(world.refused(told.len()).await, told, "{what}: the handler hears of it");
    }
    // Once for the connection, however many frames are of that version.
    told.push((coordinator(), Role::Sign, None, wrong_version.clone()));
    for header in [[V + 1, 1, 0], [4, 1, 0], [V, 2, 0]] {
        assert_eq!(send_raw(&connection, &header).await, Ok((1, Some(wrong_version.clone()))), "{header:?}");
        assert_eq!(world.refused(told.len()).await, told, "{header:?}: the handler hears of it");
    }
    assert_eq!(world.asked(), 0);
    assert_eq!(send_raw(&connection, &[V, 1, 0]).await.unwrap().0, 0);

    let (mut send, mut recv) = connection.open_bi().await.unwrap();
    send.write_all(&[V]).await.unwrap();
    send.reset(0_u32.into()).unwrap();
    let answer = recv.read_to_end(64 * 1024).await.unwrap();
    let taken_back = postcard::from_bytes::<RpcRefusal>(&answer[3..]).unwrap();
    assert_matches!(taken_back, RpcRefusal::Failed { .. }, "what the caller takes back is nobody's fault");
    let refused = [&[V, 1, 0], b"refuse".as_slice()].concat();
    let (_, refusal) = send_raw(&connection, &refused).await.unwrap();
    told.push((coordinator(), Role::Sign, None, taken_back));
    told.push((coordinator(), Role::Sign, Some(Bytes::from_static(b"refuse")), refusal.unwrap()));
    assert_eq!(world.refused(told.len()).await, told, "the handler hears of its own refusals too");
}

#[tokio::test]
async fn a_certificate_without_its_key_or_no_certificate_at_all_is_refused() {
    let world = World::start();
    let group = provider::kx_group::X25519MLKEM768;
    let stranger = TlsIdentity::generate().unwrap();
    // It shows the coordinator's certificate but can sign only with another key.
    let thief = raw(&world, &world.coordinator, Some(&stranger), Role::Sign.alpn(), group).await;
    let nobody = raw(&world, &world.coordinator, None, Role::Sign.alpn(), group).await;
    for connection in [thief, nobody].into_iter().flatten() {
        assert!(send_raw(&connection, &[V, 1, 0]).await.is_err());
    }
    assert_eq!(world.asked(), 0);
}

#[tokio::test]
async fn handshake_offers_hybrid_exchange_without_legacy_options() {
    let world = World::start();
    let me = &world.coordinator;
    let table: [(&'static dyn rustls::crypto::SupportedKxGroup, &[u8], bool); 4] = [
        (provider::kx_group::X25519MLKEM768, Role::Sign.alpn(), true),
        (provider::kx_group::SECP256R1, Role::Sign.alpn(), false),
        (provider::kx_group::X25519MLKEM768, b"warifu-sign/2", false),
        (provider::kx_group::X25519MLKEM768, b"h3", false),
    ];
    for (group, alpn, accepted) in table {
        let connection = raw(&world, me, Some(me), alpn, group).await;
        assert_eq!(connection.is_ok(), accepted, "{:?} {alpn:?}: {connection:?}", group.name());
    }
}

#[test]
fn exposed_or_mismatched_identity_is_refused() {
    use std::os::unix::fs::PermissionsExt;
    let dir = tempfile::tempdir().unwrap();
    let (certificate, key) = (dir.path().join("c.pem"), dir.path().join("k.pem"));
    let identity = TlsIdentity::generate().unwrap();
    identity.save(&certificate, &key).unwrap();
    assert!(matches!(identity.save(&certificate, &key), Err(IdentityError::File { .. })));
    assert_eq!(TlsIdentity::load(&certificate, &key).unwrap().spki_hash(), identity.spki_hash());
    let key_pem = std::fs::read_to_string(&key).unwrap();
    assert!(!format!("{identity:?}").contains(key_pem.lines().nth(1).unwrap()));

    std::fs::set_permissions(&key, PermissionsExt::from_mode(0o644)).unwrap();
    assert!(matches!(TlsIdentity::load(&certificate, &key), Err(IdentityError::Exposed { mode: 0o644, .. })));
    let other = TlsIdentity::generate().unwrap();
    let loaded = TlsIdentity::from_pem(other.certificate_pem().as_bytes(), key_pem.as_bytes());
    assert!(matches!(loaded, Err(IdentityError::Mismatch)), "{loaded:?}");
    assert!(matches!(TlsIdentity::from_pem(b"", key_pem.as_bytes()), Err(IdentityError::Unusable { .. })));
    let loaded = TlsIdentity::from_pem(identity.certificate_pem().as_bytes(), b"junk");
    assert!(matches!(loaded, Err(IdentityError::Unusable { .. })), "{loaded:?}");
}
