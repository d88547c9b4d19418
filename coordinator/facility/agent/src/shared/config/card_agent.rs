//! The settings with which an agent logs holders in at gateways.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use warifu_client::files;
use warifu_protocol::Name;

use super::{
    AgentConfig, CONFIG_BYTES_MAX, WHAT, check_loopback, directory_of, gateway_url, inconsistent, listen_default,
    parse, require_some, resolve_card,
};
use crate::shared::error::AgentError;

/// The contents of `agent.toml` on a machine that is no terminal itself.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CardAgentConfig {
    /// The loopback address that the agent listens on.
    #[serde(default = "listen_default")]
    pub listen: SocketAddr,
    /// The cluster's signed genesis.toml.
    pub genesis: PathBuf,
    /// The orders that changed the cluster since, as `warifu roster export` writes them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub roster: Option<PathBuf>,
    /// The cards to look for, in this order: `hpki`, `mnc`, a PKCS#11 module, or a trial card's file.
    #[serde(default = "cards_default")]
    pub cards: Vec<PathBuf>,
    /// The name of the only card reader to use, or a part of it. Default: all readers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reader: Option<String>,
    pub gateways: Vec<GatewayEntry>,
    /// The registrar that the application page sends to. Without it, the agent has no such page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registrar: Option<PortalConfig>,
}

/// A registrar, and the client certificate by which it knows this machine as a portal.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PortalConfig {
    /// `https://host:port`.
    pub url: String,
    /// PEM of the CA that certified the registrar.
    pub ca: PathBuf,
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// As for a gateway.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<String>,
}

/// A gateway at which holders may log in from this machine.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GatewayEntry {
    /// `https://host:port`, as in the gateway's own configuration.
    pub url: String,
    /// PEM of the CA that certified it.
    pub ca: PathBuf,
    /// The facilities of this machine. A card signs for no other tenant of the gateway.
    pub facilities: Vec<Name>,
    /// The name that the PIN page shows with the facility.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// The names of single facilities, in the place of `label`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<Name, String>,
    /// The HTTP proxy that leads to it, or `none`. Default: the environment's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<String>,
}

/// An agent's configuration of either kind.
#[derive(Debug)]
pub enum AnyAgentConfig {
    Terminal(AgentConfig),
    Card(CardAgentConfig),
}

impl AnyAgentConfig {
    /// Reads and checks the file. One that has gateways and no terminal key configures a card agent.
    pub fn load(path: &Path) -> Result<Self, AgentError> {
        let (text, directory) = (files::read_text(path, WHAT, CONFIG_BYTES_MAX)?, directory_of(path));
        let settings: toml::Table = parse(&text, path, WHAT)?;
        if settings.contains_key("terminal_key") || !settings.contains_key("gateways") {
            return parse::<AgentConfig>(&text, path, WHAT)?.settle(directory).map(Self::Terminal);
        }
        let mut config: CardAgentConfig = parse(&text, path, WHAT)?;
        super::proxy_of(config.registrar.as_ref().and_then(|own| own.proxy.as_deref()))?;
        let portal = config.registrar.iter_mut().flat_map(|own| [&mut own.ca, &mut own.certificate, &mut own.key]);
        for path in config.roster.iter_mut().chain([&mut config.genesis]).chain(portal) {
            *path = directory.join(&path);
        }
        settle_cards(directory, &mut config.cards, &mut config.gateways)?;
        check_loopback(config.listen)?;
        require_some("gateway", &config.gateways)?;
        Ok(Self::Card(config))
    }
}

/// Resolves and checks the settings that both kinds of agent have.
pub(super) fn settle_cards(
    directory: &Path,
    cards: &mut [PathBuf],
    gateways: &mut [GatewayEntry],
) -> Result<(), AgentError> {
    require_some("card in `cards`", cards)?;
    cards.iter_mut().for_each(|card| resolve_card(directory, card));
    let mut urls = BTreeSet::new();
    for gateway in gateways {
        (gateway.url, gateway.ca) = (gateway_url(&gateway.url)?, directory.join(&gateway.ca));
        if !urls.insert(gateway.url.clone()) {
            return Err(inconsistent(format!("lists the gateway {} twice", gateway.url)));
        }
        require_some("facility for a gateway", &gateway.facilities)?;
    }
    Ok(())
}

pub(super) fn cards_default() -> Vec<PathBuf> {
    vec!["hpki".into(), "mnc".into()]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shared::config::tests::{load_with, must_refuse};

    const SAMPLE: &str = include_str!("../../../../../../deploy/config/agent-for-gateway.toml");

    #[test]
    fn the_samples_configure_the_two_kinds_of_agent() {
        let saved = format!("\u{feff}{}", SAMPLE.replace('\n', "\r\n").replace("jp:8445", "JP:443/"));
        let Ok(AnyAgentConfig::Card(config)) = load_with(&saved, AnyAgentConfig::load) else { panic!("no card agent") };
        assert_eq!((config.gateways[0].url.as_str(), config.cards), ("https://gateway.example.jp", cards_default()));
        assert!(config.genesis.is_absolute() && config.gateways[0].ca.is_absolute());
        let terminal = include_str!("../../../../../../deploy/config/agent.toml");
        let both = format!("{terminal}[[gateways]]{}", SAMPLE.split_once("[[gateways]]").expect("a gateway").1);
        assert!(
            matches!(load_with(&both, AnyAgentConfig::load), Ok(AnyAgentConfig::Terminal(config)) if config.gateways.len() == 1)
        );
    }

    #[test]
    fn invalid_settings_are_refused_with_their_cause() {
        let gateway = SAMPLE.split_once("[[gateways]]").expect("a gateway").1;
        let rows = [
            (SAMPLE.replace("127.0.0.1", "0.0.0.0"), "must be a loopback address"),
            (SAMPLE.replace("https://gateway", "http://gateway"), "write it like"),
            (SAMPLE.replace(":8445", ":8445/warifu"), "without a path"),
            (SAMPLE.replace("[\"1310000001\"]", "[]"), "no facility"),
            (SAMPLE.replace("[\"hpki\", \"mnc\"]", "[]"), "no card"),
            (format!("{SAMPLE}[[gateways]]{gateway}"), "twice"),
            ("genesis = \"genesis.toml\"\ngateways = []".to_owned(), "no gateway"),
        ];
        must_refuse(&rows, AnyAgentConfig::load);
    }
}
