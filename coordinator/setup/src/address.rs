//! The `host:port` addresses of a set-up file.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::str::FromStr;

use serde::Deserialize;

/// The address at which other machines reach a daemon. Its host has only letters, digits and `-_.:`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Deserialize)]
#[serde(try_from = "String")]
pub struct Address {
    /// A DNS name in lower case, or an IP address in its canonical form.
    host: String,
    port: u16,
}

impl Address {
    /// Returns the DNS name or IP address, without brackets.
    #[must_use]
    pub fn host(&self) -> &str {
        &self.host
    }

    pub(crate) fn ip(&self) -> Option<IpAddr> {
        self.host.parse().ok()
    }

    /// Returns the socket address that the daemon binds: all interfaces, unless this address is a loopback address.
    pub(crate) fn listen(&self) -> SocketAddr {
        let ip = match self.ip() {
            Some(ip) if ip.is_loopback() => ip,
            Some(IpAddr::V6(_)) => Ipv6Addr::UNSPECIFIED.into(),
            _ if self.host == "localhost" => Ipv4Addr::LOCALHOST.into(),
            _ => Ipv4Addr::UNSPECIFIED.into(),
        };
        SocketAddr::new(ip, self.port)
    }

    pub(crate) fn is_loopback(&self) -> bool {
        self.listen().ip().is_loopback()
    }
}

impl FromStr for Address {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (host, port) = match text.parse::<SocketAddr>() {
            Ok(socket) if socket.ip().is_unspecified() => {
                return Err(format!("`{text}` is not an address that other machines can reach"));
            }
            Ok(socket) if !text.contains('%') => (socket.ip().to_string(), Some(socket.port())),
            _ => match text.rsplit_once(':') {
                Some((host, port)) if is_dns_name(host) => (host.to_ascii_lowercase(), port.parse().ok()),
                _ => return Err(format!("`{text}` is not a host and a port such as `site-1.example:7400`")),
            },
        };
        match port {
            Some(port @ 1..) => Ok(Self { host, port }),
            _ => Err(format!("the port of `{text}` is not a number from 1 to 65535")),
        }
    }
}

impl TryFrom<String> for Address {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.ip() {
            Some(ip) => SocketAddr::new(ip, self.port).fmt(f),
            None => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

fn is_dns_name(host: &str) -> bool {
    let is_label = |label: &str| {
        (1..=LABEL_BYTES_MAX).contains(&label.len())
            && !label.starts_with('-')
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    // A name that ends in a number is a mistyped IPv4 address.
    let is_number = |label: &str| label.bytes().all(|byte| byte.is_ascii_digit());
    host.len() <= NAME_BYTES_MAX && host.split('.').all(is_label) && !host.rsplit('.').take(1).any(is_number)
}

/// The limits of DNS (RFC 1035).
const NAME_BYTES_MAX: usize = 253;
const LABEL_BYTES_MAX: usize = 63;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_daemon_listens_on_all_interfaces_unless_its_address_is_loopback() {
        for (text, shown, listen) in [
            ("Site-1.Example:7400", "site-1.example:7400", "0.0.0.0:7400"),
            ("192.0.2.1:1", "192.0.2.1:1", "0.0.0.0:1"),
            ("[2001:DB8:0::1]:7400", "[2001:db8::1]:7400", "[::]:7400"),
            ("127.0.3.1:7400", "127.0.3.1:7400", "127.0.3.1:7400"),
            ("localhost:7400", "localhost:7400", "127.0.0.1:7400"),
        ] {
            let address: Address = text.parse().expect(text);
            assert_eq!((address.to_string(), address.listen().to_string()), (shown.to_owned(), listen.to_owned()));
        }
    }

    #[test]
    fn addresses_that_nobody_could_reach_are_refused() {
        let texts = "site site: :7400 site:0 site:65536 0.0.0.0:1 [::]:1 192.0.2:1 192.0.2.256:1 2001:db8::1:7400 \
                     [fe80::1%2]:1 https://site:1 -site:1 a..b:1 $(id):1 site：7400";
        for text in texts.split(' ') {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn accepted_address_round_trips_with_plain_characters(text in r"(\PC{0,3}|[a-cF0-9.:_\[\]-]{1,12}):[0-9]{1,5}") {
            if let Ok(address) = text.parse::<Address>() {
                prop_assert!(address.host().bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.:".contains(&byte)));
                prop_assert_eq!(address.to_string().parse(), Ok(address));
            }
        }
    }
}
