//! The configuration of an agent at this cluster's clinic.

use std::path::Path;

use warifu_agent::{AgentConfig, ApplicationEntry, CoordinatorsConfig, HolderConfig, TrustConfig};

use super::holder::Holder;
use super::local::LocalCluster;
use super::setup::HPKI_DIRECTORY;

impl LocalCluster {
    /// Returns the configuration of an agent with its state in `directory` and this terminal's key. It listens on any
    /// free port and opens no browser.
    ///
    /// # Panics
    /// Never: the clinic's name is a name.
    #[must_use]
    pub fn agent_config(&self, directory: &Path, terminal_key: &Path, holders: Vec<HolderConfig>) -> AgentConfig {
        let client = &self.identity(Self::CLIENT_CLINIC).files;
        AgentConfig {
            listen: ([127, 0, 0, 1], 0).into(),
            state: directory.join("state"),
            facility: Self::CLINIC.parse().expect("the facilities' names are names"),
            terminal_key: terminal_key.to_owned(),
            genesis: self.genesis_file(),
            roster: None,
            applications: vec![ApplicationEntry::ForEveryHolder("ehr".parse().expect("a name"))],
            origins: Vec::new(),
            browser: false,
            coordinators: CoordinatorsConfig {
                urls: self.urls(),
                ca: self.ca_file(),
                certificate: client.certificate.clone(),
                key: client.key.clone(),
                proxy: None,
            },
            registrar: None,
            holders,
            holders_by_card: false,
            allowed_holders: None,
            cards: vec!["mnc".into()],
            gateways: Vec::new(),
            reader: None,
            refuse_mismatch: true,
            // A prescription does not carry the CA between its signer and a pinned root.
            trust: self.intermediate().map(|_| TrustConfig {
                anchors: vec![self.directory().join(HPKI_DIRECTORY).join("ca.crt")],
                ..TrustConfig::default()
            }),
            folders: Vec::new(),
            adapter: None,
            error_switches: None,
        }
    }
}

impl Holder {
    /// Returns this holder's entry for an agent, which reads the PIN from its file and finds the credential by the
    /// card.
    ///
    /// # Panics
    /// When `name` is no name.
    #[must_use]
    pub fn at_agent(&self, name: &str, label: Option<&str>) -> HolderConfig {
        HolderConfig {
            name: name.parse().expect("a name"),
            label: label.map(str::to_owned),
            credential: Some(self.credential),
            card: self.card_file.clone(),
            trial_pin_file: Some(self.pin_file.clone()),
        }
    }
}
