//! Opens a local cluster that an earlier process has founded and started.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use serde::Deserialize;
use warifu_client::cluster::load_genesis;
use warifu_client::files;
use warifu_client::keys::{OfficerKeyFile, Passphrase};
use warifu_node::disk::config::NodeConfig;
use warifu_setup::{GENESIS_FILE, client_key};

use super::founding::{CLIENTS, CRL_LOADER};
use super::responders::Responder;
use super::{
    CONFIG_BYTES_MAX, CONFIG_FILE, CoordinatorProcess, Daemon, LOG_FILE, LocalCluster, NodeProcess, POLL_INTERVAL,
};
use crate::cluster::clients::{ClientFiles, ClientIdentity};
use crate::cluster::error::LocalClusterError;
use crate::cluster::officers::{Officers, PASSPHRASE_FILE};
use crate::cluster::ports::check_port;
use crate::cluster::process::has_writer;
use crate::cluster::setup::{HPKI_DIRECTORY, JPKI_DIRECTORY};
use crate::pki::{TrialHpki, TrialJpki};

/// The addresses in a coordinator's configuration.
#[derive(Deserialize)]
struct Addresses {
    metrics: SocketAddr,
    https: Https,
}

#[derive(Deserialize)]
struct Https {
    listen: SocketAddr,
}

impl LocalCluster {
    /// Waits until no daemon runs in `directory`. Those of a killed process take a moment to shut down.
    pub async fn wait_vacated(directory: &Path, wait: Duration) -> Result<(), LocalClusterError> {
        let end = Instant::now() + wait;
        for log in fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path().join(LOG_FILE)) {
            while has_writer(&log) {
                if Instant::now() >= end {
                    return Err(LocalClusterError::StillRunning { log });
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    /// Opens the founding nodes and the first coordinator, and checks that their ports are free. Nothing is started.
    ///
    /// The result can load CRLs and approve nothing else, because opening each officer's key is slow by design.
    pub fn reopen(directory: &Path, program: &Path) -> Result<Self, LocalClusterError> {
        let genesis = load_genesis(&directory.join(GENESIS_FILE))?;
        let config = |home: &Path| files::read_text(&home.join(CONFIG_FILE), "configuration", CONFIG_BYTES_MAX);
        let mut nodes = BTreeMap::new();
        for node in &genesis.body().nodes {
            let home = directory.join(format!("node-{}", node.id));
            let listen = NodeConfig::from_toml(&config(&home)?)?.listen;
            [listen.quic, listen.http].into_iter().try_for_each(check_port)?;
            nodes.insert(node.id, NodeProcess { daemon: Daemon::at(home), http: listen.http, founded: true });
        }
        let home = directory.join("coordinator");
        let Addresses { metrics, https } = toml::from_str(&config(&home)?)
            .map_err(|error| files::malformed(&home.join(CONFIG_FILE), "configuration", error.message()))?;
        [metrics, https.listen].into_iter().try_for_each(check_port)?;
        let (url, ca) = (format!("https://{}", https.listen), directory.join("clients/ca.pem"));
        let responders = Responder::read_all(directory)?;
        responders.iter().map(|responder| responder.address).try_for_each(check_port)?;

        let mut clients = Vec::new();
        for (name, ..) in CLIENTS {
            let files = ClientFiles::at(&directory.join("clients"), name);
            clients.push(ClientIdentity { name, spki: client_key(&files.certificate)?, files });
        }
        let loader = directory.join(format!("officers/{}.key", CRL_LOADER.0));
        let passphrase_file = loader.with_file_name(PASSPHRASE_FILE);
        let key = OfficerKeyFile::read(&loader)?.open(&Passphrase::read(&passphrase_file)?)?;
        let cluster = Self {
            directory: directory.to_owned(),
            program: program.to_owned(),
            genesis,
            officers: Officers { keys: vec![key], files: vec![loader], passphrase_file },
            hpki: TrialHpki::load(&directory.join(HPKI_DIRECTORY))?,
            jpki: TrialJpki::load(&directory.join(JPKI_DIRECTORY))?,
            clients,
            nodes,
            coordinators: vec![CoordinatorProcess { daemon: Daemon::at(home), url, ca }],
            responders,
        };
        // A cluster of 0.5.0 lacks the setting.
        cluster.configure_nodes(|config| config.node.allow_unprotected_memory = true)?;
        Ok(cluster)
    }
}
