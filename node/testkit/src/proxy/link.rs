//! The proxy from one client to one node: its own socket, and a flow for each source address.

use std::collections::HashMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::UdpSocket;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;

use super::lane::{Lane, Sent};
use super::link_faults::{LinkFaults, Party};
use crate::SeedTree;

/// Largest datagram of UDP.
const DATAGRAM_MAX: usize = 65_535;
/// Datagrams between the link's socket and a flow; a further one is lost, as in a full socket buffer.
const QUEUE_MAX: usize = 1_024;
/// A flow without a datagram for so long is forgotten: longer than a silent connection lives.
const IDLE_MAX: Duration = Duration::from_secs(60);
/// Flows of one link. A caller that restarts begins a new one; datagrams of further ones are lost.
const FLOWS_MAX: usize = 256;

/// A running link; it ends when it is dropped.
#[derive(Debug)]
pub struct Link {
    address: SocketAddr,
    running: AbortHandle,
}

#[derive(Debug, Clone)]
pub struct Route {
    pub from: Party,
    pub to: Party,
    pub target: SocketAddr,
    /// The address of this machine that the link has its sockets at.
    pub at: Ipv4Addr,
    /// What happens to datagrams.
    pub link_faults: Arc<LinkFaults>,
    pub seeds: SeedTree,
}

/// One flow, as the link's socket sees it.
struct Flow {
    datagrams: mpsc::Sender<Vec<u8>>,
    running: AbortHandle,
}

impl Link {
    /// Opens a route on a free port.
    pub async fn open(route: Route) -> io::Result<Self> {
        let socket = UdpSocket::bind((route.at, 0)).await?;
        let address = socket.local_addr()?;
        let running = tokio::spawn(route.serve(socket)).abort_handle();
        Ok(Self { address, running })
    }

    pub const fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.running.abort();
    }
}

impl Route {
    async fn serve(self, socket: UdpSocket) {
        let socket = Arc::new(socket);
        let (mut flows, mut tasks) = (HashMap::<SocketAddr, Flow>::new(), JoinSet::new());
        let (mut buffer, mut opened) = (vec![0; DATAGRAM_MAX], 0);
        loop {
            // An error tells of a datagram that was sent before; the socket stays good.
            let Ok((len, source)) = socket.recv_from(&mut buffer).await else { continue };
            while tasks.try_join_next().is_some() {}
            if flows.get(&source).is_none_or(|flow| flow.running.is_finished()) {
                flows.retain(|_, flow| !flow.running.is_finished());
                if flows.len() >= FLOWS_MAX {
                    self.link_faults.counts.lock().overflowed += 1;
                    continue;
                }
                let Ok(upstream) = self.upstream().await else { continue };
                let (datagrams, incoming) = mpsc::channel(QUEUE_MAX);
                opened += 1;
                let running = tasks.spawn(self.clone().carry(opened, source, Arc::clone(&socket), upstream, incoming));
                flows.insert(source, Flow { datagrams, running });
            }
            if flows.get(&source).is_some_and(|flow| flow.datagrams.try_send(buffer[..len].to_vec()).is_err()) {
                self.link_faults.counts.lock().overflowed += 1;
            }
        }
    }

    async fn upstream(&self) -> io::Result<UdpSocket> {
        let socket = UdpSocket::bind((self.at, 0)).await?;
        socket.connect(self.target).await?;
        Ok(socket)
    }

    /// Carries one flow in both directions. What cannot be sent is lost, as datagrams are.
    async fn carry(
        self,
        number: u64,
        source: SocketAddr,
        listener: Arc<UdpSocket>,
        upstream: UdpSocket,
        mut incoming: mpsc::Receiver<Vec<u8>>,
    ) {
        let part = |way: &str| self.seeds.rng(&format!("{way} between {} and {}", self.from, self.to), number);
        let mut there = Lane::new(self.from, self.to, Arc::clone(&self.link_faults), part("there"));
        let mut back = Lane::new(self.to, self.from, Arc::clone(&self.link_faults), part("back"));
        let mut buffer = vec![0; DATAGRAM_MAX];
        loop {
            let now = Instant::now();
            let due = [there.next_due(), back.next_due()].into_iter().flatten().min();
            tokio::select! {
                datagram = incoming.recv() => {
                    let Some(datagram) = datagram else { return };
                    if there.take(&datagram, Instant::now()) == Sent::Now {
                        let _ = upstream.send(&datagram).await;
                    }
                }
                received = upstream.recv(&mut buffer) => {
                    if let Ok(len) = received
                        && back.take(&buffer[..len], Instant::now()) == Sent::Now
                    {
                        let _ = listener.send_to(&buffer[..len], source).await;
                    }
                }
                () = tokio::time::sleep_until(due.unwrap_or(now + IDLE_MAX)) => if due.is_none() { return },
            }
            let now = Instant::now();
            while let Some(datagram) = there.due(now) {
                let _ = upstream.send(&datagram).await;
            }
            while let Some(datagram) = back.due(now) {
                let _ = listener.send_to(&datagram, source).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::NodeId;

    use super::*;
    use crate::proxy::Faults;

    const PATIENCE: Duration = Duration::from_secs(10);

    /// A caller, the node that it calls, and the link between them.
    struct Pair {
        caller: UdpSocket,
        node: UdpSocket,
        link: Link,
        link_faults: Arc<LinkFaults>,
    }

    const CALLER: Party = Party::Coordinator(0);
    const CALLED: Party = Party::Node(NodeId::new(1).expect("a node id"));

    impl Pair {
        async fn must_open() -> Self {
            let (caller, node) = (must_bind().await, must_bind().await);
            let link_faults = Arc::new(LinkFaults::default());
            let target = node.local_addr().expect("it is bound");
            let (at, seeds) = (Ipv4Addr::LOCALHOST, SeedTree::new(1));
            let route = Route { from: CALLER, to: CALLED, target, at, link_faults: Arc::clone(&link_faults), seeds };
            let link = Link::open(route).await.expect("a socket");
            Self { caller, node, link, link_faults }
        }

        async fn must_call(&self, text: &[u8]) {
            self.caller.send_to(text, self.link.address()).await.expect("loopback takes it");
        }
    }

    async fn must_bind() -> UdpSocket {
        UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a free port")
    }

    async fn must_receive(socket: &UdpSocket) -> (Vec<u8>, SocketAddr) {
        let mut buffer = [0; 2048];
        let received = tokio::time::timeout(PATIENCE, socket.recv_from(&mut buffer)).await;
        let (len, from) = received.expect("it arrives").expect("the socket works");
        (buffer[..len].to_vec(), from)
    }

    #[tokio::test]
    async fn answers_return_to_their_sender() {
        let pair = Pair::must_open().await;
        pair.must_call(b"one").await;
        let (text, first) = must_receive(&pair.node).await;
        assert_eq!(text, b"one");
        pair.node.send_to(b"answer", first).await.expect("loopback takes it");
        assert_eq!(must_receive(&pair.caller).await, (b"answer".to_vec(), pair.link.address()));

        let restarted = must_bind().await;
        restarted.send_to(b"two", pair.link.address()).await.expect("loopback takes it");
        let (text, second) = must_receive(&pair.node).await;
        assert_eq!(text, b"two");
        assert_ne!(first, second, "a flow of its own");
        pair.node.send_to(b"to the second", second).await.expect("loopback takes it");
        assert_eq!(must_receive(&restarted).await.0, b"to the second");
        assert_eq!(pair.link_faults.injected().passed, 4);
        assert_eq!([CALLER, CALLED].map(|party| pair.link_faults.bytes_from(party)), [6, 19]);
    }

    #[tokio::test]
    async fn one_way_cut_blocks_only_answers() {
        let pair = Pair::must_open().await;
        pair.link_faults.set(CALLED, CALLER, Faults::CUT);
        pair.must_call(b"one").await;
        let (text, from) = must_receive(&pair.node).await;
        assert_eq!(text, b"one");
        pair.node.send_to(b"lost", from).await.expect("loopback takes it");
        while pair.link_faults.injected().cut == 0 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        pair.link_faults.clear();
        pair.node.send_to(b"arrives", from).await.expect("loopback takes it");
        assert_eq!(must_receive(&pair.caller).await.0, b"arrives");
    }

    #[tokio::test]
    async fn a_slow_line_brings_everything_later() {
        let pair = Pair::must_open().await;
        let delay = Duration::from_millis(120);
        pair.link_faults.set(CALLER, CALLED, Faults { delay, ..Faults::CLEAR });
        let start = Instant::now();
        for number in 0..20_u8 {
            pair.must_call(&[number]).await;
        }
        for number in 0..20_u8 {
            assert_eq!(must_receive(&pair.node).await.0, [number]);
        }
        assert!(start.elapsed() >= delay);
        assert_eq!(pair.link_faults.injected().delayed, 20);
    }

    #[tokio::test]
    async fn a_node_that_is_down_for_a_while_is_reached_when_it_is_back() {
        let Pair { caller, node, link, link_faults } = Pair::must_open().await;
        let target = node.local_addr().expect("it is bound");
        drop(node);
        for _ in 0..5 {
            caller.send_to(b"nobody", link.address()).await.expect("loopback takes it");
        }
        while link_faults.injected().passed < 5 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        let node = UdpSocket::bind(target).await.expect("its port is free");
        caller.send_to(b"back", link.address()).await.expect("loopback takes it");
        let mut text = must_receive(&node).await.0;
        while text == b"nobody" {
            text = must_receive(&node).await.0;
        }
        assert_eq!(text, b"back");
    }
}
