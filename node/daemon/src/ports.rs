//! Loopback ports for the daemons of trials and tests, which must find their port free again after a restart.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{self, UnixDatagram};
use std::sync::{Mutex, PoisonError};

use rand::seq::SliceRandom as _;

/// The range lies below the ephemeral ports, which outgoing connections take, and below those that trial clusters of
/// earlier releases have in their configurations.
pub const PORTS: Range<u16> = 10_000..18_000;
/// Ports that one file descriptor reserves.
const BLOCK: u16 = 32;

/// This process's reservations, and their ports that it has not given out.
static RESERVED: Mutex<(Vec<UnixDatagram>, Vec<u16>)> = Mutex::new((Vec::new(), Vec::new()));

/// Returns an address that is free over UDP and TCP. No caller on this machine gets it again while this process lives.
#[must_use]
pub fn free_address() -> Option<SocketAddr> {
    let (reservations, unused) = &mut *RESERVED.lock().unwrap_or_else(PoisonError::into_inner);
    loop {
        while let Some(port) = unused.pop() {
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
            if UdpSocket::bind(address).is_ok() && TcpListener::bind(address).is_ok() {
                return Some(address);
            }
        }
        let (first, reservation) =
            shuffled(PORTS.step_by(BLOCK.into())).into_iter().find_map(|first| Some((first, reserve(first)?)))?;
        reservations.push(reservation);
        *unused = shuffled(first..first + BLOCK);
    }
}

/// An abstract socket is exclusive within a network namespace, as a port is, and ends with its process.
fn reserve(block: u16) -> Option<UnixDatagram> {
    UnixDatagram::bind_addr(&net::SocketAddr::from_abstract_name(format!("warifu-ports-{block}")).ok()?).ok()
}

fn shuffled(ports: impl Iterator<Item = u16>) -> Vec<u16> {
    let mut ports = Vec::from_iter(ports);
    ports.shuffle(&mut rand::thread_rng());
    ports
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn reserved_ports_are_free_without_duplicates() {
        let found = BTreeSet::from_iter((0..2 * BLOCK).map(|_| free_address().expect("a free port")));
        assert_eq!(found.len(), usize::from(2 * BLOCK));
        for address in found {
            TcpListener::bind(address).expect("it is free");
            assert!(reserve(address.port() - (address.port() - PORTS.start) % BLOCK).is_none());
        }
    }
}
