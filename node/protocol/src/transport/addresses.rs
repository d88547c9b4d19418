//! Trying every address of a name: Happy Eyeballs, RFC 8305.
//!
//! A name may have an IPv6 and an IPv4 address of which one leads nowhere, and says nothing. So the next is tried
//! beside one that does not answer soon, and the first connection counts.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::timeout;

/// Time that an address has before the next is tried beside it (RFC 8305, section 5).
const ADDRESS_DELAY: Duration = Duration::from_millis(250);

/// Addresses of one name that are tried. Further ones are left out, so that a name cannot make a caller busy.
const ADDRESSES_MAX: usize = 8;

/// The addresses of `host:port`, by the system's resolver and in the order in which they are to be tried.
///
/// # Errors
/// When the name cannot be resolved, or has no address.
pub(super) async fn resolve(name: &str) -> io::Result<Vec<SocketAddr>> {
    let found = by_turns(tokio::net::lookup_host(name).await?);
    if found.is_empty() {
        Err(io::Error::new(io::ErrorKind::NotFound, "the host name resolves to no address"))
    } else {
        Ok(found)
    }
}

/// Each address once, in the resolver's order but for the families, which take turns (RFC 8305, section 4).
#[must_use]
pub(super) fn by_turns(resolved: impl IntoIterator<Item = SocketAddr>) -> Vec<SocketAddr> {
    let mut all: Vec<SocketAddr> = Vec::new();
    for address in resolved {
        if !all.contains(&address) {
            all.push(address);
        }
    }
    let first_is_v6 = all.first().is_some_and(SocketAddr::is_ipv6);
    let (preferred, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|address| address.is_ipv6() == first_is_v6);
    let (mut preferred, mut others) = (preferred.into_iter(), others.into_iter());
    let mut ordered = Vec::new();
    while preferred.len() + others.len() > 0 && ordered.len() < ADDRESSES_MAX {
        ordered.extend(preferred.next());
        ordered.extend(others.next());
    }
    ordered.truncate(ADDRESSES_MAX);
    ordered
}

/// The first connection, and which address it is to. Attempts that have not ended by then are dropped.
///
/// `attempt` must end by itself. It runs as a task.
///
/// # Errors
/// What came of each address, when none can be connected to.
pub(super) async fn first_of<C, E, F>(
    addresses: Vec<SocketAddr>,
    mut attempt: impl FnMut(SocketAddr) -> F,
) -> Result<(SocketAddr, C), Vec<(SocketAddr, E)>>
where
    C: Send + 'static,
    E: Send + 'static,
    F: Future<Output = Result<C, E>> + Send + 'static,
{
    let (mut waiting, mut tried, mut failed) = (addresses.into_iter(), JoinSet::new(), Vec::new());
    loop {
        if let Some(address) = waiting.next() {
            let attempt = attempt(address);
            tried.spawn(async move { (address, attempt.await) });
        }
        let ended = if waiting.len() > 0 {
            timeout(ADDRESS_DELAY, tried.join_next()).await
        } else {
            Ok(tried.join_next().await)
        };
        match ended {
            Ok(Some(Ok((address, Ok(connection))))) => return Ok((address, connection)),
            Ok(Some(Ok((address, Err(error))))) => failed.push((address, error)),
            Ok(None) => return Err(failed),
            // One that panicked is none; and one that takes long goes on beside the next.
            Ok(Some(Err(_))) | Err(_) => {}
        }
    }
}

/// Describes the result for each address, in one line.
pub(super) fn describe<E: std::fmt::Display>(failed: &[(SocketAddr, E)]) -> String {
    failed.iter().map(|(address, error)| format!("{address}: {error}")).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    /// Longer than anything here takes on a busy machine.
    const PATIENCE: Duration = Duration::from_secs(60);

    fn address(text: &str) -> SocketAddr {
        text.parse().expect("an address")
    }

    #[test]
    fn address_families_alternate_without_duplicates() {
        let resolved = ["[::1]:1", "[::2]:1", "[::1]:1", "127.0.0.1:1", "127.0.0.2:1", "[::3]:1"].map(address);
        let expected = ["[::1]:1", "127.0.0.1:1", "[::2]:1", "127.0.0.2:1", "[::3]:1"].map(address);
        assert_eq!(by_turns(resolved), expected);
        let many = (1..=100).map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        assert_eq!(by_turns(many).len(), ADDRESSES_MAX);
        assert_eq!(by_turns([]), []);
    }

    /// Tries addresses whose port says what comes of them: 1 nothing for ever, 2 a refusal, 3 a refusal that takes a
    /// while, others a connection.
    async fn tried(addresses: &[&str]) -> Result<SocketAddr, String> {
        let outcome = first_of(addresses.iter().map(|text| address(text)).collect(), |address| async move {
            match address.port() {
                1 => std::future::pending().await,
                2 => Err("refused"),
                3 => {
                    sleep(2 * ADDRESS_DELAY).await;
                    Err("silent")
                }
                _ => Ok(()),
            }
        });
        let outcome = timeout(PATIENCE, outcome).await.expect("it ends");
        outcome.map(|(address, ())| address).map_err(|failed| describe(&failed))
    }

    #[tokio::test]
    async fn failing_address_does_not_block_others() {
        assert_eq!(tried(&["[::1]:2", "127.0.0.1:7"]).await, Ok(address("127.0.0.1:7")));
        assert_eq!(tried(&["[::1]:1", "127.0.0.1:1", "127.0.0.1:7"]).await, Ok(address("127.0.0.1:7")));
        assert_eq!(tried(&["[::1]:3", "127.0.0.1:2"]).await, Err("127.0.0.1:2: refused; [::1]:3: silent".to_owned()));
        assert_eq!(tried(&[]).await, Err(String::new()));
    }
}
