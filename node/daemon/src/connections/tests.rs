//! A plain port, with real sockets and short deadlines.

use std::time::Duration;

use axum::body::Bytes;
use axum::routing::post;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::*;

const WHOLE: &str = "POST / HTTP/1.1\r\nconnection: close\r\ncontent-length: 2\r\n\r\nhi";

async fn start(slots: u32, head_deadline: Duration) -> io::Result<(SocketAddr, Arc<Port>)> {
    let (listener, port) = (TcpListener::bind("127.0.0.1:0").await?, Port::with_deadline(slots, head_deadline));
    let (address, echo) = (listener.local_addr()?, Router::new().route("/", post(async |body: Bytes| body)));
    tokio::spawn(serve_plain(listener, Arc::clone(&port), echo));
    Ok((address, port))
}

async fn send(address: SocketAddr, text: &str) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(text.as_bytes()).await?;
    Ok(stream)
}

/// Returns what the server sends until it closes the connection.
async fn rest(mut stream: TcpStream) -> String {
    let mut text = String::new();
    // A reset is a close too.
    let _ = timeout(Duration::from_secs(60), stream.read_to_string(&mut text)).await.expect("the server closes it");
    text
}

#[tokio::test]
async fn stalled_connections_are_closed() -> io::Result<()> {
    let (address, port) = start(8, Duration::from_millis(200)).await?;
    let parts = [(Closed::Silent, 0), (Closed::HalfRequest, 20), (Closed::StalledUpload, WHOLE.len() - 1)];
    for (reason, length) in parts {
        assert_eq!(port.closed(reason), 0);
        assert!(!rest(send(address, &WHOLE[..length]).await?).await.contains("200 OK"));
        assert_eq!(port.closed(reason), 1, "{reason:?}");
    }
    Ok(())
}

#[tokio::test]
async fn idle_connections_do_not_lock_out_clients() -> io::Result<()> {
    let (address, port) = start(1, Duration::from_secs(600)).await?;
    let mut silent = Vec::new();
    for _ in 0..300 {
        silent.push(send(address, "").await?);
    }
    assert!(rest(send(address, WHOLE).await?).await.ends_with("hi"));
    assert_eq!(rest(silent.remove(0)).await, "");
    assert!(port.closed(Closed::Silent) > 0);

    let (address, port) = start(1, Duration::from_secs(600)).await?;
    let _half = send(address, &WHOLE[..20]).await?;
    while port.used_percent() < 100 {
        tokio::task::yield_now().await;
    }
    assert_eq!(rest(send(address, WHOLE).await?).await, "");
    assert_eq!(port.closed(Closed::Full), 1);
    Ok(())
}
