//! Limits and timeouts of connections.

use std::time::Duration;

/// Time for a client to finish its TLS handshake, and for the head of a request to arrive. When three quarters of the
/// connections are taken, one that has no request for as long is closed.
pub const CLIENT_HEAD_DEADLINE: Duration = Duration::from_secs(10);
/// Idle timeout of a connection while there are free slots. It exceeds the 5 minutes for which common HTTP clients keep
/// an idle connection at most, so that none is closed just as a request is sent.
pub const CLIENT_IDLE_MAX: Duration = Duration::from_secs(600);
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
