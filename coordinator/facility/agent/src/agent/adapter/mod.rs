//! The three calls of the national remote-signing adapter, for software that is written against it.
//!
//! `certificate` has the TLS files, `calls` the routes, and `machine` the changes that lead such software here.

mod calls;
mod certificate;
mod hosts;
pub(crate) mod machine;

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use axum_server::accept::NoDelayAcceptor;
use axum_server::tls_rustls::{RustlsAcceptor, RustlsConfig};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use warifu_daemon::connections::{LimitConnections, Port};

pub(crate) use self::certificate::server_tls;
use crate::shared::config::AdapterConfig;
use crate::shared::error::AgentError;
use crate::shared::sessions::Agent;

/// The name under which software calls the adapter.
const HOST: &str = "hpkicardless-clientadapter-server";
/// For each port. A clinic's software has a few at a time.
const CONNECTIONS_MAX: u32 = 256;

/// The two ports, bound and not yet served.
pub(crate) struct Adapter {
    config: AdapterConfig,
    tls: RustlsConfig,
    listeners: [TcpListener; 2],
}

impl Adapter {
    pub(crate) async fn listen(config: AdapterConfig) -> Result<Self, AgentError> {
        let bind = async |port| {
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
            TcpListener::bind(address).await.map_err(|source| AgentError::AdapterPort { address, source })
        };
        let tls = RustlsConfig::from_config(Arc::new(server_tls(&config.directory)?));
        Ok(Self { tls, listeners: [bind(config.token_port).await?, bind(config.sign_port).await?], config })
    }

    pub(crate) fn serve(self, agent: Arc<Agent>, tasks: &mut JoinSet<()>) -> Result<(), AgentError> {
        for (listener, router) in self.listeners.into_iter().zip(calls::routers(agent, self.config.holders)?) {
            let inner = RustlsAcceptor::new(self.tls.clone()).acceptor(NoDelayAcceptor::new());
            let acceptor = LimitConnections { inner, port: Port::new(CONNECTIONS_MAX), is_favoured: is_never_favoured };
            let server = axum_server::Server::<SocketAddr>::from_listener(listener).acceptor(acceptor).http1_only();
            // It ends only with the process.
            tasks.spawn(async move { drop(server.serve(router.into_make_service()).await) });
        }
        Ok(())
    }
}

const fn is_never_favoured<S>(_: &S) -> bool {
    false
}
