//! A daemon's settings file. It is read as plain TOML, because a bundle is also wanted when the daemon refuses the file.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;

use toml::{Table, Value};
use warifu_client::error::chain;
use warifu_client::files;

use super::redaction::{self, LEFT_OUT};

/// More than any daemon accepts.
const FILE_BYTES_MAX: usize = 128 * 1024 * 1024;

/// A kind of daemon. Its settings are given as dotted paths, in which `*` is a node's number.
pub(super) struct Kind {
    pub(super) name: &'static str,
    /// A top-level setting that no kind before it in [`KINDS`] has.
    mark: &'static str,
    /// The setting with the address of its health pages, and that setting's default.
    health: (&'static str, Option<&'static str>),
    /// The settings whose values are kept, separated by spaces.
    shown: &'static str,
    /// The settings of which the bundle says only that they are set.
    named: &'static str,
}

const KINDS: [Kind; 4] = [
    Kind {
        name: "node",
        mark: "node",
        health: ("listen.http", None),
        shown: "node.id node.data node.journal node.allow_backups_on_data_disk node.allow_unprotected_memory \
            listen.quic listen.http peers.* store.state_cache_bytes store.log_cache_bytes store.local_cache_bytes \
            archive.directory archive.segment_entries archive.segment_age kek.provider kek.module kek.rotate_every_days \
            raft.heartbeat raft.election_min raft.election_max raft.snapshot_entries raft.snapshot_bytes_max \
            background.batch background.sign_latency_max background.normal_priority log.format log.filter",
        named: "node.roster node.roster_pin node.vm_generation_id_file listen.admin archive.keys kek.directory kek.token \
            kek.pin_file kek.move_from",
    },
    Kind {
        name: "coordinator",
        mark: "identity",
        health: ("metrics", None),
        shown: "name metrics shutdown_deadline node_addresses.* https.listen clients.role limits.documents_in_flight \
            limits.requests_per_second limits.requests_burst limits.connections ocsp.ca log.format log.filter",
        named: "roster clients.facilities ocsp.url ocsp.certificate ocsp.key ocsp.server_ca",
    },
    Kind {
        name: "gateway",
        mark: "url",
        health: ("metrics", Some("127.0.0.1:9401")),
        shown: "url state metrics agent_port https.listen https.mutual_listen coordinators.urls trust.policies \
            trust.allow_test_policy facilities.id facilities.holders_by_card facilities.refuse_mismatch applications.name \
            applications.facilities applications.desktop log.format log.filter",
        named: "roster roster_pin coordinators.proxy trust.anchors trust.timestamp_anchors trust.crls trust.crl_signers \
            trust.proxy facilities.holders facilities.allowed_holders facilities.client applications.origins \
            applications.token_file applications.spki",
    },
    Kind {
        name: "registrar",
        mark: "sealing_key",
        health: ("metrics", None),
        shown: "data keep_years application_days crl_hours metrics https.listen coordinator.url clients.role issuers.kind \
            issuers.policies keys.suite keys.at_sites keys.next_keys ca.workers ocsp.ca log.format log.filter",
        named: "roster_pin coordinator.proxy licences.register licences.command keys.dealer ca.directory ca.command \
            notices.command ocsp.url ocsp.certificate ocsp.key ocsp.server_ca",
    },
];

pub(super) struct Settings {
    pub(super) kind: &'static Kind,
    table: Table,
}

impl Settings {
    pub(super) fn read(path: &Path) -> Result<Self, String> {
        let text = files::read_text(path, "settings", FILE_BYTES_MAX).map_err(|error| chain(&error))?;
        Self::parse(&text).map_err(|reason| format!("`{}` {reason}", path.display()))
    }

    fn parse(text: &str) -> Result<Self, String> {
        // The parser's message quotes the line, which may have a password.
        let table: Table = toml::from_str(text).map_err(|error| {
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            format!("is not valid TOML, at line {}", before.matches('\n').count() + 1)
        })?;
        let kind = KINDS.iter().find(|kind| table.contains_key(kind.mark));
        let kind = kind.ok_or("is not the settings file of a node, coordinator, gateway or registrar")?;
        Ok(Self { kind, table })
    }

    /// Returns the address at which this machine reaches the daemon's health pages.
    pub(super) fn health_address(&self) -> Result<SocketAddr, String> {
        let (setting, default) = self.kind.health;
        let value = match setting.split_once('.') {
            Some((table, key)) => self.table.get(table).and_then(|table| table.get(key)),
            None => self.table.get(setting),
        };
        let address = value.map_or(default, Value::as_str).and_then(|text| text.parse::<SocketAddr>().ok());
        let mut address = address.filter(|address| address.port() != 0).ok_or_else(|| {
            format!("the setting `{setting}` has no fixed address: the daemon's administrator must set one")
        })?;
        if address.ip().is_unspecified() {
            address.set_ip(if address.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() });
        }
        Ok(address)
    }

    /// Returns the settings that are known to hold no secret and to name no holder.
    pub(super) fn shown(&self) -> String {
        let kept = self.kind.keep_of_table("", &self.table);
        format!("# Only some settings are shown. The file may have others.\n{kept}")
    }
}

impl Kind {
    fn keep_of_table(&self, prefix: &str, table: &Table) -> Table {
        let keep = |(key, value): (&String, &Value)| {
            let step = if key.parse::<u8>().is_ok() { "*" } else { key };
            Some((key.clone(), self.keep(&format!("{prefix}{step}"), value)?))
        };
        table.iter().filter_map(keep).collect()
    }

    fn keep(&self, path: &str, value: &Value) -> Option<Value> {
        if self.named.split(' ').any(|named| named == path) {
            return Some(LEFT_OUT.into());
        }
        let is_shown = self.shown.split(' ').any(|shown| shown == path);
        match value {
            Value::Table(table) => {
                let kept = self.keep_of_table(&format!("{path}."), table);
                (!kept.is_empty()).then_some(Value::Table(kept))
            }
            Value::Array(items) => {
                let kept = Vec::from_iter(items.iter().filter_map(|item| self.keep(path, item)));
                (!kept.is_empty()).then_some(Value::Array(kept))
            }
            Value::String(text) => is_shown.then(|| redaction::text(text).into()),
            other => is_shown.then(|| other.clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_sample_is_recognised_with_its_page_address() {
        for (kind, port) in [("node", 7500), ("coordinator", 9400), ("gateway", 9401), ("registrar", 9402)] {
            let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../deploy/config/{kind}.toml"));
            let settings = Settings::read(&path).expect("a sample");
            assert_eq!((settings.kind.name, settings.health_address()), (kind, Ok(([127, 0, 0, 1], port).into())));
            assert!(settings.shown().contains("filter = \"info\""), "{}", settings.shown());
        }
    }

    #[test]
    fn bundled_settings_omit_sensitive_or_unknown_values() {
        let text = r#"
            url = "https://gateway"
            yamada = "unknown"
            coordinators = { urls = ["https://user:hunter2@one"], proxy = "http://user:hunter2@proxy" }
            facilities = [{ id = "1310000001", allowed_holders = ["yamada"], holders = [{ name = "yamada" }] }]
            yamada-table = { url = "yamada" }
        "#;
        let shown = Settings::parse(text).expect("a gateway's settings").shown();
        assert!(!shown.contains("yamada") && !shown.contains("hunter2"), "{shown}");
        assert!(shown.contains("1310000001") && shown.contains("proxy = \"(left out)\""), "{shown}");
    }

    #[test]
    fn an_agents_settings_are_not_taken_for_a_gateways() {
        let error = Settings::parse("[coordinators]\nurls = []\n[gateway]\nurl = 'https://gateway'\n").err();
        assert!(error.is_some_and(|error| error.starts_with("is not the settings file")));
    }

    #[test]
    fn an_error_in_bundled_settings_does_not_quote_the_file() {
        let error = Settings::parse("[coordinators]\nproxy = http://user:hunter2@proxy\n").err();
        assert_eq!(error.as_deref(), Some("is not valid TOML, at line 2"));
    }
}
