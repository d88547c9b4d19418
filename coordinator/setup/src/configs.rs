//! The daemons' configuration files and Prometheus' targets. Names and addresses need no escaping in TOML.

use std::fmt;
use std::net::SocketAddr;

use serde_json::json;
use warifu_coordinator::config::ClientEntry;
use warifu_protocol::{Name, NodeId};

use crate::file::Machine;
use crate::responder::ResponderEntry;

/// Where a daemon has its files.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Layout {
    /// At the paths of the Debian package.
    Package,
    /// Beside its configuration, and without a node's checks of volumes and memory. This is for trials and rehearsals.
    Directory,
}

/// Returns a node's configuration.
pub(crate) fn node(layout: Layout, id: NodeId, machine: &Machine) -> String {
    let (etc, keys, data, journal) = if layout == Layout::Directory {
        (
            "",
            "keys",
            "data",
            "journal = \"journal\"\nallow_backups_on_data_disk = true\nallow_unprotected_memory = true",
        )
    } else {
        ("/etc/warifu/", "/etc/warifu/node/keys", "/var/lib/warifu-node", "journal = \"/var/backups/warifu-journal\"")
    };
    let (quic, http) = (machine.address.listen(), machine.metrics_socket());
    format!(
        r#"# The sample deploy/config/node.toml describes every setting.

[node]
id = {id}
genesis = "{etc}genesis.toml"
#roster = "{etc}roster.json"
keys = "{keys}"
data = "{data}"
{journal}

[listen]
quic = "{quic}"
http = "{http}"
"#
    )
}

/// The paths in a coordinator's configuration. They must need no escaping in TOML.
#[derive(Clone, Copy, Debug)]
pub struct CoordinatorFiles {
    pub genesis: &'static str,
    /// The prefix of `identity.pem`, `identity.key` and `https.key`: empty, or a directory with its final slash.
    pub keys: &'static str,
    pub https_certificate: &'static str,
}

impl CoordinatorFiles {
    /// The HTTPS certificate is public. It lies beside the configuration, so that one command installs both.
    const PACKAGE: Self = Self {
        genesis: "/etc/warifu/genesis.toml",
        keys: "/etc/warifu/coordinator/",
        https_certificate: "/etc/warifu/https.crt",
    };

    #[must_use]
    pub const fn of(layout: Layout) -> Self {
        match layout {
            Layout::Package => Self::PACKAGE,
            Layout::Directory => Self { genesis: "genesis.toml", keys: "", https_certificate: "https.crt" },
        }
    }
}

/// A coordinator's configuration, which `Display` writes as TOML.
#[derive(Clone, Copy, Debug)]
pub struct CoordinatorConfig<'a> {
    pub name: &'a Name,
    pub listen: SocketAddr,
    pub metrics: SocketAddr,
    pub files: CoordinatorFiles,
    pub clients: &'a [ClientEntry],
    pub responders: &'a [ResponderEntry],
}

impl fmt::Display for CoordinatorConfig<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, listen, metrics, files, clients, responders } = self;
        let CoordinatorFiles { genesis, keys, https_certificate } = files;
        write!(
            f,
            r#"# The sample deploy/config/coordinator.toml describes every setting.

name = "{name}"
genesis = "{genesis}"
metrics = "{metrics}"

[identity]
certificate = "{keys}identity.pem"
key = "{keys}identity.key"

[https]
listen = "{listen}"
certificate = "{https_certificate}"
key = "{keys}https.key"
"#
        )?;
        responders.iter().try_for_each(|responder| write!(f, "{responder}"))?;
        for ClientEntry { name, role, spki, facilities } in *clients {
            writeln!(f, "\n[[clients]]\nname = \"{name}\"\nrole = \"{}\"\nspki = \"{spki}\"", role.word())?;
            if !facilities.is_empty() {
                writeln!(f, "facilities = {:?}", facilities.iter().map(Name::as_str).collect::<Vec<_>>())?;
            }
        }
        Ok(())
    }
}

/// Returns a file for Prometheus' `file_sd_configs`, in which each target has its key as the value of `label`.
pub(crate) fn targets<'a, K: fmt::Display>(
    label: &str,
    machines: impl IntoIterator<Item = (K, &'a Machine)>,
) -> String {
    let target = |(key, machine): (K, &Machine)| {
        json!({ "targets": [machine.metrics.to_string()], "labels": { label: key.to_string() } }).to_string()
    };
    format!("[\n  {}\n]\n", machines.into_iter().map(target).collect::<Vec<_>>().join(",\n  "))
}
