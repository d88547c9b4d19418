//! Settings of an agent at this cluster's clinic.

use std::path::Path;

use warifu_agent::{AgentConfig, CoordinatorsConfig, HolderConfig};

use super::holder::Holder;
use super::local::LocalCluster;

impl LocalCluster {
    /// Settings for an agent with its state in `directory` and this terminal's key, on any free port. Nobody is asked
    /// anything.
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
            applications: vec!["ehr".parse().expect("a name")],
            origins: Vec::new(),
            browser: false,
            coordinators: CoordinatorsConfig {
                urls: self.urls(),
                ca: self.ca_file(),
                certificate: client.certificate.clone(),
                key: client.key.clone(),
                proxy: None,
            },
            holders,
            folders: Vec::new(),
        }
    }
}

impl Holder {
    /// What an agent has to know of this holder, whose PIN it reads from its file. It finds the credential by the card.
    ///
    /// # Panics
    /// When `name` is no name.
    #[must_use]
    pub fn at_agent(&self, name: &str, label: Option<&str>) -> HolderConfig {
        HolderConfig {
            name: name.parse().expect("a name"),
            label: label.map(str::to_owned),
            credential: None,
            card: self.card_file.clone(),
            trial_pin_file: Some(self.pin_file.clone()),
        }
    }
}
