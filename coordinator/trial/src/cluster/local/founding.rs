//! Founds a local cluster by a trial set-up, and moves its files to where users of the quickstart expect them.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use warifu_client::cluster::load_genesis;
use warifu_client::files::{self, MODE_PUBLIC};
use warifu_client::keys::OfficerKey;
use warifu_protocol::{Genesis, GenesisBody, GenesisDocument, KeyRule, Name, NodeId};
use warifu_setup::{
    ClientEntry, ClientRole, CoordinatorConfig, CoordinatorFiles, GENESIS_FILE, ResponderEntry, SETUP_FILE, client_key,
};

use super::responders::{OcspCa, Responder};
use super::{
    CONFIG_FILE, CoordinatorProcess, Daemon, LocalCluster, LocalClusterOptions, NodeProcess, write_node_config,
};
use crate::cluster::clients::{ClientFiles, ClientIdentity};
use crate::cluster::error::LocalClusterError;
use crate::cluster::officers::{Officers, PASSPHRASE_FILE};
use crate::cluster::ports::free_addresses;
use crate::cluster::setup::{
    APPLICANTS_CA_DIRECTORY, HPKI_DIRECTORY, HTTPS_CA_FILE, JPKI_DIRECTORY, REGISTRAR_DIRECTORY, TrialCas,
    set_up_with_keys,
};
use crate::pki::{TrialHpki, TrialJpki};

/// The officers' names and roles. Only some clusters have the last.
const OFFICERS: [(&str, &str); 5] = [
    ("operator-1", "operator"),
    ("operator-2", "operator"),
    ("security-1", "security-officer"),
    ("security-2", "security-officer"),
    ("auditor", "auditor"),
];
/// The last officer of every cluster.
pub(super) const CRL_LOADER: (&str, &str) = ("crl-loader", "administrator");
pub(super) const CLIENTS: [(&str, ClientRole, &[&str]); 4] = [
    (LocalCluster::CLIENT_CLINIC, ClientRole::Platform, &[LocalCluster::CLINIC]),
    (LocalCluster::CLIENT_PHARMACY, ClientRole::Platform, &[LocalCluster::PHARMACY]),
    (LocalCluster::CLIENT_CA, ClientRole::Ca, &[]),
    (LocalCluster::CLIENT_OPERATIONS, ClientRole::Operations, &[]),
];
/// The output directory of the set-up, in the cluster's directory.
const OUTPUT: &str = "setup";

/// A daemon's address, and that of its metrics.
type Addresses = [SocketAddr; 2];

impl LocalCluster {
    /// Creates keys, trial CAs, the genesis and the configuration files. Nothing is started.
    pub fn found(options: &LocalClusterOptions) -> Result<Self, LocalClusterError> {
        Self::found_with_coordinators(options, 1)
    }

    /// As [`Self::found`], with several coordinators, which the same clients may use.
    pub fn found_with_coordinators(options: &LocalClusterOptions, coordinators: u8) -> Result<Self, LocalClusterError> {
        Self::found_with(options, coordinators, &OFFICERS[..4])
    }

    /// As [`Self::found`], with a fifth officer, who is an auditor.
    pub fn found_with_auditor(options: &LocalClusterOptions) -> Result<Self, LocalClusterError> {
        Self::found_with(options, 1, &OFFICERS)
    }

    /// Changes the genesis of a cluster that has not started, and has the officers sign it again. Tests of an upgrade
    /// or a conversion get a genesis of a stored format this way. No command calls it.
    pub fn amend_genesis(&mut self, change: impl FnOnce(&mut GenesisBody)) -> Result<(), LocalClusterError> {
        let mut genesis = self.genesis.body().clone();
        change(&mut genesis);
        let signatures = self.officers.keys.iter().map(|key| key.sign_genesis(&genesis)).collect::<Result<_, _>>()?;
        let document = GenesisDocument { genesis, signatures };
        files::replace(&self.genesis_file(), document.to_toml().as_bytes(), MODE_PUBLIC)?;
        self.genesis = Genesis::new(document)?;
        Ok(())
    }

    fn found_with(
        options: &LocalClusterOptions,
        coordinators: u8,
        officers: &[(&str, &str)],
    ) -> Result<Self, LocalClusterError> {
        let directory = empty_directory(&options.directory)?;
        let officers = &[officers, &[CRL_LOADER]].concat();
        let addresses = free_addresses(2 * (usize::from(options.nodes) + usize::from(coordinators)))?;
        let (sites, coordinators) = addresses.as_chunks().0.split_at(options.nodes.into());
        let (file, output) = (directory.join(SETUP_FILE), directory.join(OUTPUT));
        files::write_new(&file, setup_file(options, sites, coordinators, officers).as_bytes(), MODE_PUBLIC)?;
        let kinds = options.by_ocsp.iter().map(|ca| ca.kind()).collect();
        let cas = TrialCas { pins_root: options.pins_root, by_ocsp: kinds, keys: options.ca_keys.clone() };
        let (_, mut keys) = set_up_with_keys(Some(&file), &output, cas)?;
        keys.sort_by_key(|key| officers.iter().position(|(name, _)| *name == key.officer().id.as_str()));

        let layout = Layout(&directory);
        layout.take(APPLICANTS_CA_DIRECTORY, &format!("{REGISTRAR_DIRECTORY}/{APPLICANTS_CA_DIRECTORY}"))?;
        let jpki = TrialJpki::load(&layout.take(JPKI_DIRECTORY, JPKI_DIRECTORY)?)?;
        let responders = Responder::place(&directory, options.by_ocsp, &free_addresses(options.by_ocsp.len())?)?;
        let of_cards = Responder::entry(&responders, OcspCa::Cards, &directory)?;
        let (clients, entries): (Vec<_>, Vec<_>) =
            CLIENTS.into_iter().map(|client| layout.client(client)).collect::<Result<_, _>>()?;
        let nodes =
            (1..=options.nodes).filter_map(NodeId::new).zip(sites).map(|(id, addresses)| layout.node(id, *addresses));
        let coordinators = (1..)
            .zip(coordinators)
            .map(|(number, addresses)| layout.coordinator(number, *addresses, &entries, of_cards.as_slice()));
        let cluster = Self {
            program: options.program.clone(),
            genesis: load_genesis(&layout.take(GENESIS_FILE, GENESIS_FILE)?)?,
            officers: layout.officers(keys)?,
            hpki: TrialHpki::load(&layout.take(HPKI_DIRECTORY, HPKI_DIRECTORY)?)?,
            jpki,
            clients,
            nodes: nodes.collect::<Result<_, _>>()?,
            coordinators: coordinators.collect::<Result<_, _>>()?,
            responders,
            directory,
        };
        files::remove(&file)?;
        fs::remove_dir_all(&output).map_err(|source| LocalClusterError::Layout { path: output, source })?;
        Ok(cluster)
    }
}

fn setup_file(
    options: &LocalClusterOptions,
    sites: &[Addresses],
    coordinators: &[Addresses],
    officers: &[(&str, &str)],
) -> String {
    let mut lines =
        vec![format!("name = 'local-trial'\nthreshold = {}\nallow_no_key_generation = true", options.threshold)];
    for (prefix, machines) in [("sites.", sites), ("coordinators.coordinator-", coordinators)] {
        for (number, [address, metrics]) in (1..).zip(machines) {
            lines.push(format!("{prefix}{number} = {{ address = '{address}', metrics = '{metrics}' }}"));
        }
    }
    lines.extend(officers.iter().map(|(name, role)| format!("officers.{name} = '{role}'")));
    lines.extend(CLIENTS.map(|(name, role, facilities)| {
        format!("clients.{name} = {{ role = '{}', facilities = {facilities:?} }}", role.word())
    }));
    if let Some(rules) = options.key_rules {
        lines.extend(KeyRule::ALL.map(|rule| format!("key_rules.{rule} = {}", rules.allows(rule))));
        lines.push(format!("key_rules.rsa_bits = {}", rules.rsa_bits));
        lines.push(format!("key_rules.approvers = '{}'", rules.approvers));
    }
    lines.push(toml::to_string(&BTreeMap::from([("policy", &options.policy)])).expect("a policy is TOML in a genesis"));
    lines.join("\n")
}

/// The cluster's directory.
struct Layout<'a>(&'a Path);

impl Layout<'_> {
    /// Moves a file or directory out of the set-up's output, and returns its new path.
    fn take(&self, from: &str, to: &str) -> Result<PathBuf, LocalClusterError> {
        let path = self.0.join(to);
        files::make_directory(path.parent().unwrap_or(self.0))?;
        fs::rename(self.0.join(OUTPUT).join(from), &path)
            .map_err(|source| LocalClusterError::Layout { path: path.clone(), source })?;
        Ok(path)
    }

    fn officers(&self, keys: Vec<OfficerKey>) -> Result<Officers, LocalClusterError> {
        let take = |id: &Name| self.take(&format!("{id}/{id}.key"), &format!("officers/{id}.key"));
        let files = keys.iter().map(|key| take(&key.officer().id)).collect::<Result<_, _>>()?;
        Ok(Officers {
            keys,
            files,
            passphrase_file: self.take(PASSPHRASE_FILE, &format!("officers/{PASSPHRASE_FILE}"))?,
        })
    }

    fn client(
        &self,
        (name, role, facilities): (&'static str, ClientRole, &[&str]),
    ) -> Result<(ClientIdentity, ClientEntry), LocalClusterError> {
        let take = |extension| self.take(&format!("{name}/{name}.{extension}"), &format!("clients/{name}.{extension}"));
        let files = ClientFiles { certificate: take("pem")?, key: take("key")? };
        let (spki, facilities) = (client_key(&files.certificate)?, facilities.iter().copied().map(parse).collect());
        Ok((ClientIdentity { name, spki, files }, ClientEntry { name: parse(name), role, spki, facilities }))
    }

    fn node(&self, id: NodeId, [quic, http]: Addresses) -> Result<(NodeId, NodeProcess), LocalClusterError> {
        let mut directory = self.take(&format!("site-{id}/keys"), &format!("node-{id}/keys"))?;
        directory.pop();
        write_node_config(&directory, id, quic, http, None)?;
        Ok((id, NodeProcess { daemon: Daemon::at(directory), http, founded: false }))
    }

    fn coordinator(
        &self,
        number: u8,
        [listen, metrics]: Addresses,
        clients: &[ClientEntry],
        responders: &[ResponderEntry],
    ) -> Result<CoordinatorProcess, LocalClusterError> {
        let name = format!("coordinator-{number}");
        let home = if number == 1 { "coordinator" } else { &name };
        for file in ["identity.pem", "identity.key", "https.key", "https.crt"] {
            self.take(&format!("{name}/{file}"), &format!("{home}/{}", file.replace(".crt", ".pem")))?;
        }
        let ca = if number == 1 { self.take(HTTPS_CA_FILE, "clients/ca.pem")? } else { self.0.join("clients/ca.pem") };
        let files = CoordinatorFiles { genesis: "../genesis.toml", keys: "", https_certificate: "https.pem" };
        let (config, directory) =
            (CoordinatorConfig { name: &parse(&name), listen, metrics, files, clients, responders }, self.0.join(home));
        files::write_new(&directory.join(CONFIG_FILE), config.to_string().as_bytes(), MODE_PUBLIC)?;
        Ok(CoordinatorProcess { daemon: Daemon::at(directory), url: format!("https://{listen}"), ca })
    }
}

fn parse(name: &str) -> Name {
    name.parse().expect("the names in this file are valid")
}

fn empty_directory(path: &Path) -> Result<PathBuf, LocalClusterError> {
    files::make_directory(path)?;
    if !files::is_empty_directory(path)? {
        return Err(LocalClusterError::NotEmpty { path: path.to_owned() });
    }
    Ok(files::absolute(path)?)
}
