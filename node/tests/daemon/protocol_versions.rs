//! Clients and servers of different protocol versions: they agree on the older one, or each learns the other's version.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rustls::crypto::aws_lc_rs as provider;
use warifu_protocol::ClusterId;
use warifu_protocol::transport::{CallError, PeerClient, PeerEntry, PeerId, PeerRoster, Role, RpcRefusal, TlsIdentity};
use warifu_protocol::versions::{PROTOCOL_VERSION, PROTOCOL_VERSION_OLDEST, VARIABLE, is_next, protocol_version};
use warifu_testkit::node;

use super::transport::{chain, private_key};

const PATIENCE: Duration = Duration::from_secs(30);
const STATUS_REFUSED: u8 = 1;

/// A server of one version, as another release has it. Answers every frame of its version with what it was asked; notes
/// the version of each frame.
struct OtherRelease {
    identity: TlsIdentity,
    endpoint: quinn::Endpoint,
    heard: Arc<Mutex<Vec<u8>>>,
}

impl OtherRelease {
    fn start(version: u8) -> Self {
        let identity = TlsIdentity::generate().unwrap();
        let mut tls = rustls::ServerConfig::builder_with_provider(Arc::new(provider::default_provider()))
            .with_protocol_versions(&[&rustls::version::TLS13])
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(chain(&identity), private_key(&identity))
            .unwrap();
        tls.alpn_protocols = vec![Role::Raft.alpn().to_vec()];
        let quic = quinn::crypto::rustls::QuicServerConfig::try_from(tls).unwrap();
        let config = quinn::ServerConfig::with_crypto(Arc::new(quic));
        let endpoint = quinn::Endpoint::server(config, "127.0.0.1:0".parse().unwrap()).unwrap();
        let heard = Arc::new(Mutex::new(Vec::new()));
        tokio::spawn(serve(endpoint.clone(), version, Arc::clone(&heard)));
        Self { identity, endpoint, heard }
    }

    /// A client that knows this server as node 1.
    fn caller(&self) -> PeerClient {
        self.caller_with_roster().0
    }

    fn caller_with_roster(&self) -> (PeerClient, Arc<PeerRoster>) {
        let entry =
            PeerEntry { spki: self.identity.spki_hash(), address: self.endpoint.local_addr().unwrap().to_string() };
        let roster = PeerRoster::new(ClusterId::new([1; 32]), BTreeMap::from([(PeerId::Node(node(1)), entry)]));
        let roster = Arc::new(roster);
        (PeerClient::new(&TlsIdentity::generate().unwrap(), Arc::clone(&roster) as _).unwrap(), roster)
    }
}

async fn serve(endpoint: quinn::Endpoint, version: u8, heard: Arc<Mutex<Vec<u8>>>) {
    let connection = endpoint.accept().await.unwrap().await.unwrap();
    while let Ok((mut send, mut recv)) = connection.accept_bi().await {
        let frame = recv.read_to_end(64 * 1024).await.unwrap();
        heard.lock().unwrap().push(frame[0]);
        if frame[0] == version {
            send.write_all(&[&[version, 1, 0], &frame[3..]].concat()).await.unwrap();
        } else {
            let refusal = postcard::to_vec(&RpcRefusal::WrongVersion { version, suite: 1 }).unwrap();
            send.write_all(&[&[version, 1, STATUS_REFUSED], refusal.as_slice()].concat()).await.unwrap();
        }
        send.finish().unwrap();
    }
}

#[tokio::test]
async fn version_mismatch_reports_both_sides() {
    for theirs in [4, 99] {
        let server = OtherRelease::start(theirs);
        let error = server.caller().call(node(1), Role::Raft, b"hello", PATIENCE).await.unwrap_err();
        let (oldest, newest) = (PROTOCOL_VERSION_OLDEST, protocol_version());
        assert_eq!(error, CallError::WrongVersion { node: node(1), theirs, oldest, newest });
        let words = format!("node 1 speaks protocol version {theirs}, but this request needs {oldest} to {newest}");
        assert!(error.to_string().contains(&words) && error.to_string().contains("upgrade.md"), "{error}");
        assert_eq!(*server.heard.lock().unwrap(), [newest], "it is not asked twice");
    }
}

/// Runs once more, in a process that is the program of the next version.
#[tokio::test]
async fn newer_caller_falls_back_once_per_connection() {
    if !is_next() {
        warifu_testkit::must_pass_with([(VARIABLE, "next".into())]);
    }
    let (newest, older) = (protocol_version(), protocol_version() - 1);
    assert_eq!(newest, PROTOCOL_VERSION + u8::from(is_next()));
    let server = OtherRelease::start(older);
    let client = server.caller();
    let mut body = [b"body".as_slice(); 3];
    let streamed = client.call_streaming(node(1), Role::Raft, b"head", &mut body[0], PATIENCE).await.unwrap_err();
    assert!(
        matches!(streamed, CallError::Refused { refusal: RpcRefusal::WrongVersion { .. }, .. }),
        "{streamed}: its body is spent"
    );
    client.call_streaming(node(1), Role::Raft, b"head", &mut body[1], PATIENCE).await.unwrap();
    for text in [b"one", b"two"] {
        assert_eq!(client.call(node(1), Role::Raft, text, PATIENCE).await.unwrap(), text);
    }
    assert_eq!(*server.heard.lock().unwrap(), [newest, older, older, older]);
    let again = OtherRelease::start(older);
    let answer = again.caller().call(node(1), Role::Raft, b"unary", PATIENCE).await.unwrap();
    assert_eq!(answer, b"unary", "a unary call is sent again");
    assert_eq!(*again.heard.lock().unwrap(), [newest, older]);
}

#[tokio::test]
async fn raft_sends_frame_5_only_while_the_log_is_at_5() {
    let server = OtherRelease::start(5);
    let (client, roster) = server.caller_with_roster();
    for (log_version, frames) in [(4, &[6][..]), (5, &[6, 5]), (6, &[6])] {
        roster.follow_log(log_version);
        let answer = client.call(node(1), Role::Raft, b"start", PATIENCE).await;
        let fenced = CallError::WrongVersion { node: node(1), theirs: 5, oldest: 6, newest: 6 };
        assert_eq!(answer.err(), (log_version != 5).then_some(fenced));
        assert_eq!(std::mem::take(&mut *server.heard.lock().unwrap()), frames, "log version {log_version}");
    }
}
