//! The configuration files of the agents and the gateway. The first start writes them, and a vendor may edit them.

use std::net::SocketAddr;
use std::path::Path;

use serde::Serialize;
use toml::Value;
use warifu_agent::gateway::GatewayConfig;
use warifu_agent::{AgentConfig, TrustConfig};
use warifu_client::files::{self, FileError, MODE_PUBLIC};
use warifu_trial::cluster::{Holder, LocalCluster, TrialGateway, check_port, free_addresses};

use super::directory::{CLINIC, Directory, GATEWAY, PHARMACY, TIMESTAMP_CA};
use super::error::SandboxError;
use super::people::{DOCTOR, PHARMACIST, REVOKED_DOCTOR};
use crate::examples;

const AGENT_FILE: &str = "agent.toml";
const GATEWAY_FILE: &str = "gateway.toml";

/// The addresses of the clinic's agent, the pharmacy's agent, the gateway and the vendor's own pages.
pub(super) struct Addresses([SocketAddr; 4]);

impl Addresses {
    /// Returns those that the guides name.
    pub(super) fn usual() -> Result<Self, SandboxError> {
        let all = [18750, 18751, 18752, 18753].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        let [own @ .., _pages] = all;
        let taken = own.into_iter().find(|address| check_port(*address).is_err());
        taken.map_or(Ok(Self(all)), |address| Err(SandboxError::UsualPortTaken { address }))
    }

    pub(super) fn free() -> Result<Self, SandboxError> {
        Ok(Self(free_addresses(4)?.try_into().expect("four were asked for")))
    }
}

pub(super) struct Settings {
    pub(super) clinic: AgentConfig,
    pub(super) pharmacy: AgentConfig,
    pub(super) gateway: GatewayConfig,
}

impl Settings {
    /// Enrols the terminals, and writes the files.
    pub(super) async fn create(
        cluster: &LocalCluster,
        directory: &Directory,
        Addresses([clinic, pharmacy, https, pages]): Addresses,
        [doctor, revoked, pharmacist]: [&Holder; 3],
    ) -> Result<(), SandboxError> {
        let timestamp_anchors = vec![directory.join(TIMESTAMP_CA).join("ca.crt")];
        let trust = Some(TrustConfig { timestamp_anchors, ..TrustConfig::default() });
        let home = directory.join(GATEWAY);
        let mut gateway = TrialGateway::create(cluster, &home).await?;
        gateway.add_pharmacy(cluster).await?;
        let (config, origins) = (&mut gateway.config, vec![format!("http://{pages}")]);
        (config.url, config.https.listen) = (format!("https://{https}"), https);
        (config.agent_port, config.trust) = (clinic.port(), trust.clone());
        config.applications.iter_mut().for_each(|application| application.origins.clone_from(&origins));
        write(directory, &home.join(GATEWAY_FILE), config)?;
        examples::write_cloud_ehr(&home)?;

        for (listen, staff) in
            [(clinic, vec![(DOCTOR, doctor), (REVOKED_DOCTOR, revoked)]), (pharmacy, vec![(PHARMACIST, pharmacist)])]
        {
            let (person, holder) = &staff[0];
            let home = directory.join(person.workplace);
            let holders = staff.iter().map(|(person, holder)| holder.at_agent(person.id, Some(person.kanji)));
            let mut config = AgentConfig {
                listen,
                facility: person.facility(),
                origins: origins.clone(),
                cards: vec![holder.card_file.clone()],
                gateways: vec![gateway.at_agent()],
                trust: trust.clone(),
                ..cluster.agent_config(&home, &home.join("terminal.key"), holders.collect())
            };
            if listen == clinic {
                // A gateway leads every login to one port.
                config.cards.extend([pharmacist, revoked].map(|other| other.card_file.clone()));
            }
            let client = cluster.identity(holder.client).files.clone();
            (config.coordinators.certificate, config.coordinators.key) = (client.certificate, client.key);
            cluster.new_terminal(&config.facility, &config.terminal_key).await?;
            write(directory, &home.join(AGENT_FILE), &config)?;
        }
        Ok(())
    }

    /// Reads the files, and checks that their ports are free.
    pub(super) fn load(directory: &Directory) -> Result<Self, SandboxError> {
        let mut clinic = AgentConfig::load(&directory.join(CLINIC).join(AGENT_FILE))?;
        let mut pharmacy = AgentConfig::load(&directory.join(PHARMACY).join(AGENT_FILE))?;
        let mut gateway = GatewayConfig::load(&directory.join(GATEWAY).join(GATEWAY_FILE))?;
        [clinic.listen, pharmacy.listen, gateway.https.listen, gateway.metrics].into_iter().try_for_each(check_port)?;
        for switches in [&mut clinic.error_switches, &mut pharmacy.error_switches, &mut gateway.error_switches] {
            *switches = Some(directory.path.clone());
        }
        Ok(Self { clinic, pharmacy, gateway })
    }
}

/// Writes a configuration with relative paths, so that the sandbox can be moved or copied.
fn write(directory: &Directory, file: &Path, config: &impl Serialize) -> Result<(), FileError> {
    let mut value =
        Value::try_from(config).map_err(|error| files::malformed(file, "configuration", &error.to_string()))?;
    make_relative(&mut value, &directory.path);
    files::write_new(file, toml::to_string(&value).expect("a table is TOML").as_bytes(), MODE_PUBLIC)
}

fn make_relative(value: &mut Value, root: &Path) {
    match value {
        Value::String(text) => {
            if let Ok(inside) = Path::new(text).strip_prefix(root) {
                *text = format!("../{}", inside.display());
            }
        }
        Value::Array(all) => all.iter_mut().for_each(|one| make_relative(one, root)),
        Value::Table(all) => all.iter_mut().for_each(|(_, one)| make_relative(one, root)),
        _ => {}
    }
}
