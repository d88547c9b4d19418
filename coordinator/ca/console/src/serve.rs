//! Starts the console's server.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::task::JoinSet;
use warifu_daemon::connections::{Port, serve_plain};
use warifu_desk::work::Extent;
use warifu_protocol::OfficerEntry;

use crate::access::Access;
use crate::app::App;
use crate::config::{ConsoleConfig, ConsoleError};
use crate::jobs::Job;
use crate::pages::router;

/// A running console. Dropping it stops the server.
pub struct Serving {
    app: Arc<App>,
    _tasks: JoinSet<()>,
}

impl Serving {
    /// Returns the officer whose console it is.
    #[must_use]
    pub fn officer(&self) -> &OfficerEntry {
        &self.app.officer
    }

    /// Returns a new one-time address, which replaces an unused one.
    ///
    /// # Security
    /// The first browser that opens the address can read everything that the desk can. Show it only to the officer.
    #[must_use]
    pub fn invite(&self) -> String {
        self.app.access.invite()
    }

    /// Returns true while approved work is being carried out.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        !self.app.jobs.all().iter().all(Job::has_ended)
    }

    /// Waits for the work that is being carried out.
    pub async fn finish(&self) {
        for job in self.app.jobs.all() {
            job.ended().await;
        }
    }
}

/// Starts a console on 127.0.0.1. It also starts while the cluster is unreachable, and its pages say so.
pub async fn start(config: ConsoleConfig) -> Result<Serving, ConsoleError> {
    let failed = |source| ConsoleError::Listen { port: config.port, source };
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, config.port)).await.map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    spawn(config, listener, address)
}

/// This function is not async, so the server is compiled in this crate and not again in each caller's.
fn spawn(config: ConsoleConfig, listener: TcpListener, address: SocketAddr) -> Result<Serving, ConsoleError> {
    let app = Arc::new(App::open(config, Access::new(address))?);
    let (router, counting, mut tasks) = (router(Arc::clone(&app)), Arc::clone(&app), JoinSet::new());
    tasks.spawn(async move {
        // It ends only with the process.
        let _ = serve_plain(listener, Port::new(CONNECTIONS_MAX), router).await;
    });
    tasks.spawn(async move {
        loop {
            let _ = tokio::time::timeout(RECOUNT_PAUSE, counting.recount.notified()).await;
            // This keeps the known roster current. The pages report a cluster that cannot be read.
            let _ = counting.desk().await;
            counting.work(Extent::First).await;
        }
    });
    Ok(Serving { app, _tasks: tasks })
}

/// The age that the work list's number in the navigation can reach.
const RECOUNT_PAUSE: Duration = Duration::from_secs(60);
/// Many times the connections of one officer's browser.
const CONNECTIONS_MAX: u32 = 256;
