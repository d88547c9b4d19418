//! The files of a gateway for a local cluster.

use std::path::{Path, PathBuf};

use warifu_agent::GatewayEntry;
use warifu_agent::gateway::{ApplicationConfig, ClientConfig, FacilityConfig, GatewayConfig, HttpsConfig};
use warifu_client::files;
use warifu_protocol::Name;

use super::error::LocalClusterError;
use super::local::LocalCluster;
use super::ports::free_addresses;
use crate::pki::create_https;

/// A gateway that is configured but not started. It is a terminal of the clinic, anyone with a bound card can log in,
/// and its one application is `ehr`.
#[derive(Debug)]
pub struct TrialGateway {
    pub config: GatewayConfig,
    /// The CA of its HTTPS certificate.
    pub ca_file: PathBuf,
    /// The origin of the application's pages: a free port on this machine.
    pub origin: String,
}

impl TrialGateway {
    /// Writes the gateway's keys into `directory`, and enrols its terminal. The clinic must be enrolled.
    pub async fn create(cluster: &LocalCluster, directory: &Path) -> Result<Self, LocalClusterError> {
        files::make_directory(directory)?;
        let &[listen, metrics, pages] = free_addresses(3)?.as_slice() else { unreachable!("three were asked for") };
        let [ca_file, certificate, key, terminal_key] =
            ["ca.pem", "https.pem", "https.key", "terminal.key"].map(|name| directory.join(name));
        create_https(&[listen.ip().to_string()], &ca_file, &certificate, &key)?;
        let agent = cluster.agent_config(directory, &terminal_key, Vec::new());
        cluster.new_terminal(&agent.facility, &terminal_key).await?;
        let origin = format!("http://{pages}");
        let config = GatewayConfig {
            error_switches: None,
            log: Default::default(),
            url: format!("https://{listen}"),
            state: agent.state,
            genesis: agent.genesis,
            roster: None,
            metrics,
            agent_port: 18750,
            https: HttpsConfig { listen, mutual_listen: None, certificate, key },
            coordinators: agent.coordinators,
            trust: agent.trust,
            facilities: vec![FacilityConfig {
                id: agent.facility.clone(),
                terminal_key,
                holders_by_card: true,
                allowed_holders: None,
                refuse_mismatch: true,
                client: None,
                holders: Vec::new(),
            }],
            applications: vec![ApplicationConfig {
                name: "ehr".parse().expect("a name"),
                facilities: vec![agent.facility],
                origins: vec![origin.clone()],
                desktop: false,
                token_file: None,
                spki: None,
            }],
        };
        Ok(Self { config, ca_file, origin })
    }

    /// Makes it a terminal of the pharmacy too, for a second application, `pharmacy`. The pharmacy must be enrolled.
    pub async fn add_pharmacy(&mut self, cluster: &LocalCluster) -> Result<(), LocalClusterError> {
        let (id, terminal_key) = (pharmacy(), self.ca_file.with_file_name("pharmacy-terminal.key"));
        cluster.new_terminal(&id, &terminal_key).await?;
        let files = cluster.identity(LocalCluster::CLIENT_PHARMACY).files.clone();
        let client = Some(ClientConfig { certificate: files.certificate, key: files.key });
        let GatewayConfig { facilities, applications, .. } = &mut self.config;
        let name = "pharmacy".parse().expect("a name");
        applications.push(ApplicationConfig { name, facilities: vec![id.clone()], ..applications[0].clone() });
        facilities.push(FacilityConfig { id, terminal_key, client, ..facilities[0].clone() });
        Ok(())
    }

    /// Returns this gateway's entry for an agent's configuration.
    #[must_use]
    pub fn at_agent(&self) -> GatewayEntry {
        let pharmacies = self.config.facilities.iter().filter(|facility| facility.id == pharmacy());
        GatewayEntry {
            url: self.config.url.clone(),
            ca: self.ca_file.clone(),
            facilities: self.config.facilities.iter().map(|facility| facility.id.clone()).collect(),
            label: Some("試験病院".to_owned()),
            labels: pharmacies.map(|facility| (facility.id.clone(), "試験薬局".to_owned())).collect(),
            proxy: None,
        }
    }
}

fn pharmacy() -> Name {
    LocalCluster::PHARMACY.parse().expect("the facilities' names are names")
}
