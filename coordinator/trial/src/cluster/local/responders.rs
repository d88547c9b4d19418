//! The OCSP responders of a local cluster. They run inside this process.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use warifu_client::files::{self, MODE_PUBLIC};
use warifu_protocol::AnchorKind;
use warifu_setup::ResponderEntry;

use super::{CONFIG_BYTES_MAX, LocalCluster};
use crate::cluster::error::LocalClusterError;
use crate::cluster::setup::{APPLICANTS_CA_DIRECTORY, JPKI_DIRECTORY, REGISTRAR_DIRECTORY};
use crate::pki::{ResponderWork, TrialResponder};

/// A cluster that goes by CRLs alone lacks this file, as do those of earlier releases.
const RESPONDERS_FILE: &str = "responders.json";

/// A trial CA that can go by OCSP.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OcspCa {
    /// The CA of the certificates with which My Number Cards log in.
    Cards,
    /// The CA of the certificates with which they sign applications.
    Applicants,
}

impl OcspCa {
    pub(crate) const fn kind(self) -> AnchorKind {
        match self {
            Self::Cards => AnchorKind::JpkiUserAuthentication,
            Self::Applicants => AnchorKind::ApplicantJpki,
        }
    }

    /// Returns the CA's directory in that of a cluster.
    #[must_use]
    pub fn directory(self, cluster: &Path) -> PathBuf {
        match self {
            Self::Cards => cluster.join(JPKI_DIRECTORY),
            Self::Applicants => cluster.join(REGISTRAR_DIRECTORY).join(APPLICANTS_CA_DIRECTORY),
        }
    }
}

/// The address of a CA's responder, and the responder while it runs.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Responder {
    ca: OcspCa,
    pub(super) address: SocketAddr,
    #[serde(skip)]
    running: Option<TrialResponder>,
}

impl Responder {
    /// Gives each CA an address, and records them for a later process.
    pub(super) fn place(cluster: &Path, cas: &[OcspCa], at: &[SocketAddr]) -> Result<Vec<Self>, LocalClusterError> {
        let all = Vec::from_iter(cas.iter().zip(at).map(|(&ca, &address)| Self { ca, address, running: None }));
        if !all.is_empty() {
            files::write_new(&cluster.join(RESPONDERS_FILE), &files::json_bytes(&all), MODE_PUBLIC)?;
        }
        Ok(all)
    }

    /// Reads what [`Self::place`] has recorded.
    pub(super) fn read_all(cluster: &Path) -> Result<Vec<Self>, LocalClusterError> {
        let file = cluster.join(RESPONDERS_FILE);
        Ok(if file.exists() { files::read_json(&file, "list of responders", CONFIG_BYTES_MAX)? } else { Vec::new() })
    }

    /// Returns the setting with which a daemon finds this CA's responder, if it has one.
    pub(super) fn entry(all: &[Self], ca: OcspCa, cluster: &Path) -> Result<Option<ResponderEntry>, LocalClusterError> {
        let Some(Self { address, .. }) = all.iter().find(|one| one.ca == ca) else { return Ok(None) };
        let certificate = files::read_authority(&ca.directory(cluster).join("ca.crt"))?;
        Ok(Some(ResponderEntry { ca: certificate.spki_hash(), url: format!("http://{address}/") }))
    }
}

impl LocalCluster {
    /// Starts every responder that is not running.
    pub fn start_responders(&mut self) -> Result<(), LocalClusterError> {
        for responder in self.responders.iter_mut().filter(|responder| responder.running.is_none()) {
            responder.running =
                Some(TrialResponder::start(&responder.ca.directory(&self.directory), responder.address)?);
        }
        Ok(())
    }

    /// Stops the responders, and frees their ports.
    pub fn stop_responders(&mut self) {
        self.responders.iter_mut().for_each(|responder| responder.running = None);
    }

    /// Returns the address of a CA's responder, or `None` if the CA was pinned with CRLs.
    #[must_use]
    pub fn responder_address(&self, ca: OcspCa) -> Option<SocketAddr> {
        self.responder(ca).map(|responder| responder.address)
    }

    /// Returns what a CA's responder has done, if it is running.
    #[must_use]
    pub fn responder_work(&self, ca: OcspCa) -> Option<ResponderWork> {
        self.responder(ca)?.running.as_ref().map(TrialResponder::work)
    }

    pub(crate) fn responder_entry(&self, ca: OcspCa) -> Result<Option<ResponderEntry>, LocalClusterError> {
        Responder::entry(&self.responders, ca, &self.directory)
    }

    fn responder(&self, ca: OcspCa) -> Option<&Responder> {
        self.responders.iter().find(|responder| responder.ca == ca)
    }
}
