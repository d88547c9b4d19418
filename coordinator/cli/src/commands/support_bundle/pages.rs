//! Reading a daemon's health pages.

use std::net::SocketAddr;
use std::time::Duration;

use http_body_util::{BodyExt as _, Limited};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use serde_json::Value;
use warifu_client::error::chain;

/// The time for one page. All pages are read at once.
pub(super) const DEADLINE: Duration = Duration::from_secs(5);
/// Far more than the metrics of a gateway with thousands of facilities.
const PAGE_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Returns a page's text, or why there is none. The daemon is on this machine, so no proxy is used.
pub(super) async fn get(address: SocketAddr, path: &str) -> Result<String, String> {
    let url = format!("http://{address}{path}");
    match tokio::time::timeout(DEADLINE, read(&url)).await {
        Ok(Ok(text)) => Ok(text),
        Ok(Err(error)) => Err(format!("cannot read {url}: {}", chain(&*error))),
        Err(_) => Err(format!("{url} did not respond within {} s: the daemon may hang", DEADLINE.as_secs())),
    }
}

async fn read(url: &str) -> anyhow::Result<String> {
    let response = Client::builder(TokioExecutor::new()).build_http::<String>().get(url.parse()?).await?;
    match response.status().as_u16() {
        // A daemon that is not ready gives its reasons with 503.
        200 | 503 => {}
        404 => anyhow::bail!("the daemon has no such page, so it may be an older version"),
        status => anyhow::bail!("the response has status {status}"),
    }
    let body =
        Limited::new(response.into_body(), PAGE_BYTES_MAX).collect().await.map_err(|error| anyhow::anyhow!(error))?;
    Ok(String::from_utf8_lossy(&body.to_bytes()).into_owned())
}

/// Puts each event of `/logz` on a line. The daemon has already left out all that could name a person.
pub(super) fn log_lines(page: &str) -> Result<String, String> {
    let events: Vec<Value> = serde_json::from_str(page).map_err(|_| "`/logz` is not a list of events".to_owned())?;
    Ok(events.iter().map(|event| event.to_string() + "\n").collect())
}
