//! The addresses of a local cluster.

use std::net::{SocketAddr, TcpListener, UdpSocket};

use warifu_daemon::ports::{PORTS, free_address};

use super::error::LocalClusterError;

/// Fails if another program has this port, over TCP or UDP.
pub fn check_port(address: SocketAddr) -> Result<(), LocalClusterError> {
    let bound = TcpListener::bind(address).and_then(|_| UdpSocket::bind(address));
    bound.map(drop).map_err(|source| LocalClusterError::PortTaken { address, source })
}

/// Finds `count` loopback addresses, as [`free_address`] does.
pub fn free_addresses(count: usize) -> Result<Vec<SocketAddr>, LocalClusterError> {
    let found: Option<Vec<_>> = (0..count).map(|_| free_address()).collect();
    found.ok_or(LocalClusterError::Ports { wanted: count, from: PORTS.start, to: PORTS.end - 1 })
}
