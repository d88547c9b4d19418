//! The network between an agent or a gateway and the coordinator.

use std::io::{self, Read as _, Take, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

#[derive(Default)]
pub(super) struct Link {
    /// Connections so far.
    opened: AtomicUsize,
    /// Those with a lower number carry nothing any more, and stay open.
    dead_below: AtomicUsize,
    /// Whether a dead connection is closed when it is used, as a router does that has forgotten it.
    pub(super) resets: AtomicBool,
    /// New connections are closed at once.
    pub(super) is_down: AtomicBool,
    pub(super) has_stalled: AtomicBool,
}

impl Link {
    /// Relays to the coordinator at `url`, and returns the URL to use in its place. A connection stalls for good once
    /// it has sent `bytes_max`.
    pub(super) fn start(url: &str, bytes_max: u64) -> anyhow::Result<(Arc<Self>, String)> {
        let (link, listener) = (Arc::new(Self::default()), TcpListener::bind("127.0.0.1:0")?);
        let (own, target) = (listener.local_addr()?, url.trim_start_matches("https://").to_owned());
        let shared = Arc::clone(&link);
        std::thread::spawn(move || -> io::Result<()> {
            for near in listener.incoming().flatten().filter(|_| !shared.is_down.load(Ordering::SeqCst)) {
                let Ok(far) = TcpStream::connect(&target) else { continue };
                let number = shared.opened.fetch_add(1, Ordering::SeqCst);
                for (from, to) in [(near.try_clone()?.take(bytes_max), far.try_clone()?), (far.take(u64::MAX), near)] {
                    let link = Arc::clone(&shared);
                    std::thread::spawn(move || link.carry(number, from, to));
                }
            }
            Ok(())
        });
        Ok((link, format!("https://{own}")))
    }

    fn carry(&self, number: usize, mut from: Take<TcpStream>, mut to: TcpStream) -> io::Result<()> {
        let mut buffer = [0; 16 * 1024];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            if number >= self.dead_below.load(Ordering::SeqCst) {
                to.write_all(&buffer[..length])?;
            } else if self.resets.load(Ordering::SeqCst) {
                return from.get_ref().shutdown(Shutdown::Both);
            }
        }
        if from.limit() == 0 {
            self.has_stalled.store(true, Ordering::SeqCst);
            return Ok(());
        }
        to.shutdown(Shutdown::Both)
    }

    pub(super) fn kill_connections(&self) {
        self.dead_below.store(self.opened.load(Ordering::SeqCst), Ordering::SeqCst);
    }
}
