//! `warifu-coordinator drain`, and the socket on which the running coordinator takes it.
//!
//! The socket is an abstract one, so that the coordinator needs no directory that it can write. Such a socket has no
//! permissions, so each side checks the other's user.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::timeout;
use warifu_protocol::Name;

use crate::http::App;
use crate::limits::DRAIN_DEADLINE;

/// The time for a request to arrive.
const REQUEST_DEADLINE: Duration = Duration::from_secs(2);
/// More than any request or answer has.
const MESSAGE_BYTES_MAX: u64 = 4096;

/// The result of `drain`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Drained {
    drained: bool,
    /// The coordinators that take over.
    serving: Vec<Name>,
}

/// The reason why `drain` has failed.
#[derive(Debug, thiserror::Error)]
pub enum DrainError {
    #[error("the coordinator does not answer; run this on its machine, as root or as its user, while it runs")]
    NoAnswer(#[from] io::Error),
    #[error("{0}")]
    Refused(String),
}

/// The metrics address is unique wherever the abstract name must be.
fn name(metrics: SocketAddr) -> String {
    format!("\0warifu-coordinator-{metrics}")
}

/// Root may drain any coordinator, and any user its own.
fn check_users(client: u32, daemon: u32) -> io::Result<()> {
    if client == 0 || client == daemon { Ok(()) } else { Err(io::ErrorKind::PermissionDenied.into()) }
}

pub(crate) fn listen(metrics: SocketAddr) -> io::Result<UnixListener> {
    UnixListener::bind(name(metrics))
}

/// Takes one request at a time, forever.
pub(crate) async fn serve(listener: UnixListener, app: Arc<App>) {
    loop {
        if let Err(error) = converse(&listener, &app).await {
            tracing::debug!(%error, "a request to drain was not taken");
            // The process may be out of descriptors.
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

async fn converse(listener: &UnixListener, app: &App) -> io::Result<()> {
    let (mut stream, _) = listener.accept().await?;
    check_users(stream.peer_cred()?.uid(), rustix::process::geteuid().as_raw())?;
    let wanted: bool = timeout(REQUEST_DEADLINE, receive(&mut stream)).await??;
    let answer = if wanted { drain(app).await } else { Ok(cancel(app).await) };
    stream.write_all(&serde_json::to_vec(&answer)?).await
}

async fn drain(app: &App) -> Result<Drained, String> {
    // It says so first, so that two coordinators which are drained at once do not count on each other.
    app.nodes.announce_leaving(true).await;
    let serving = app.nodes.others_serving().await;
    // Nobody loses anything with a coordinator that refuses all work already.
    if serving.is_empty() && app.why_refusing().is_none() {
        cancel(app).await;
        return Err(
            "this coordinator is not drained, and keeps serving: signing and logins would stop, because too few \
                    nodes see another coordinator that serves"
                .to_owned(),
        );
    }
    app.set_drained(true);
    tracing::info!("this coordinator is drained");
    let finished = timeout(DRAIN_DEADLINE, app.in_hand.closed()).await;
    finished.map_err(|_| "this coordinator takes no new work, but still has some in hand: repeat the command")?;
    Ok(Drained { drained: true, serving })
}

async fn cancel(app: &App) -> Drained {
    app.set_drained(false);
    app.nodes.announce_leaving(false).await;
    Drained { drained: false, serving: Vec::new() }
}

/// Asks the coordinator with this metrics address to drain, or to serve again.
pub(crate) async fn ask(metrics: SocketAddr, wanted: bool) -> Result<Drained, DrainError> {
    let exchange = async {
        let mut stream = UnixStream::connect(name(metrics)).await?;
        check_users(rustix::process::geteuid().as_raw(), stream.peer_cred()?.uid())?;
        stream.write_all(&serde_json::to_vec(&wanted)?).await?;
        stream.shutdown().await?;
        receive::<Result<Drained, String>>(&mut stream).await
    };
    timeout(2 * DRAIN_DEADLINE, exchange).await.map_err(io::Error::from)??.map_err(DrainError::Refused)
}

async fn receive<T: serde::de::DeserializeOwned>(stream: &mut UnixStream) -> io::Result<T> {
    let mut bytes = Vec::new();
    stream.take(MESSAGE_BYTES_MAX).read_to_end(&mut bytes).await?;
    Ok(serde_json::from_slice(&bytes)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_root_or_own_user_may_drain() {
        assert_eq!([0, 997, 1000].map(|client| check_users(client, 997).is_ok()), [true, true, false]);
    }
}
