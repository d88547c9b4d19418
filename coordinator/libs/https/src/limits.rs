//! Limits and timeouts of OCSP and of the end of a request or connection. The others are in
//! [`warifu_daemon::connections`].

use std::time::Duration;

/// Most bytes of a request body that are drained after an early response, so that the client receives the response
/// rather than a reset.
pub const BODY_DROP_MAX: usize = 2 * warifu_api::limits::BODY_BYTES_MAX;
/// Time limit for draining a body.
pub const BODY_DROP_DEADLINE: Duration = Duration::from_secs(30);
/// A connection that is closed is still read from until the client has been quiet for this long: more than a packet
/// takes to any place.
pub const LINGER_QUIET: Duration = Duration::from_secs(1);
/// Longest time for which a closed connection lingers, even if the client keeps sending.
pub const LINGER_MAX: Duration = Duration::from_secs(10);
/// Connections that linger at once; further ones are closed at once.
pub const LINGERING_MAX: usize = 1_024;
/// Time for an OCSP responder to answer, including the connection. A doctor waits this long for a silent one.
pub const OCSP_DEADLINE: Duration = Duration::from_secs(3);
