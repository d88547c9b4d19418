//! The link between a coordinator and all its clients: a TCP relay that can fall silent.

use std::net::SocketAddr;

use anyhow::{Context as _, ensure};
use tokio::io::{self, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use warifu_coordinator::config::Config;
use warifu_trial::cluster::{LocalCluster, free_addresses};

const BUFFER_BYTES: usize = 16 * 1024;

#[derive(Debug)]
pub(crate) struct ClientLink {
    is_cut: watch::Sender<bool>,
    _relay: JoinSet<()>,
}

impl ClientLink {
    /// Moves a coordinator that has not started to another port, and takes the one that its clients know.
    pub(crate) async fn lay(cluster: &LocalCluster, place: usize) -> anyhow::Result<Self> {
        let path = cluster.coordinator_directory(place).context("no such coordinator")?.join("config.toml");
        let known = Config::load(&path)?.https.listen;
        let hidden = free_addresses(1)?.pop().context("no free port")?;
        let text = std::fs::read_to_string(&path)?;
        let moved = text.replace(&format!("listen = \"{known}\""), &format!("listen = \"{hidden}\""));
        ensure!(moved != text, "the configuration in {} is not as expected", path.display());
        std::fs::write(&path, moved)?;
        Ok(Self::open(TcpListener::bind(known).await?, hidden))
    }

    fn open(listener: TcpListener, server: SocketAddr) -> Self {
        let (is_cut, watched) = watch::channel(false);
        Self { is_cut, _relay: accept_all(listener, move |client| relay(client, server, watched.clone())) }
    }

    /// Holds every byte back, and closes nothing: a client learns of it only by its own deadline.
    pub(crate) fn cut(&self) {
        self.is_cut.send_replace(true);
    }

    pub(crate) fn mend(&self) {
        self.is_cut.send_replace(false);
    }
}

/// Serves each connection in a task of its own, until the result is dropped.
pub(crate) fn accept_all<F>(listener: TcpListener, serve: impl Fn(TcpStream) -> F + Send + 'static) -> JoinSet<()>
where
    F: Future<Output = io::Result<()>> + Send + 'static,
{
    JoinSet::from_iter([async move {
        let mut connections = JoinSet::new();
        while let Ok((client, _)) = listener.accept().await {
            connections.spawn(serve(client));
            while connections.try_join_next().is_some() {}
        }
    }])
}

async fn relay(client: TcpStream, server: SocketAddr, mut is_cut: watch::Receiver<bool>) -> io::Result<()> {
    until_open(&mut is_cut).await?;
    let server = TcpStream::connect(server).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let ((from_client, to_client), (from_server, to_server)) = (client.into_split(), server.into_split());
    tokio::try_join!(forward(from_client, to_server, is_cut.clone()), forward(from_server, to_client, is_cut))?;
    Ok(())
}

async fn forward(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, mut is_cut: watch::Receiver<bool>) -> io::Result<()> {
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        let read = from.read(&mut buffer).await;
        // The end of a connection does not cross a cut link either.
        until_open(&mut is_cut).await?;
        match read? {
            0 => return to.shutdown().await,
            length => to.write_all(&buffer[..length]).await?,
        }
    }
}

async fn until_open(is_cut: &mut watch::Receiver<bool>) -> io::Result<()> {
    is_cut.wait_for(|is_cut| !is_cut).await.map(drop).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn cut_link_delivers_only_after_mending() -> anyhow::Result<()> {
        let (server, front) = (TcpListener::bind("127.0.0.1:0").await?, TcpListener::bind("127.0.0.1:0").await?);
        let mut client = TcpStream::connect(front.local_addr()?).await?;
        let link = ClientLink::open(front, server.local_addr()?);
        let (mut served, _) = server.accept().await?;
        served.write_u8(1).await?;
        assert_eq!(client.read_u8().await?, 1);

        link.cut();
        client.write_u8(2).await?;
        assert!(tokio::time::timeout(Duration::from_millis(200), served.read_u8()).await.is_err());
        link.mend();
        assert_eq!(served.read_u8().await?, 2);
        Ok(())
    }
}
