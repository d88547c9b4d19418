//! The addresses, names and files that a ready sandbox prints.

use std::path::{Path, PathBuf};

use serde::Serialize;
use warifu_agent::Serving;
use warifu_protocol::{CredentialId, Name};
use warifu_trial::cluster::Holder;

use super::directory::{Directory, GATEWAY, TIMESTAMP_CA};
use super::people::{DOCTOR, PHARMACIST, Person, REVOKED_DOCTOR};
use super::services::Services;
use crate::console::table;
use crate::examples::{DISPENSING_FILE, PRESCRIPTION_FILE, TOKEN_FILE};

/// The output of `warifu sandbox --json`. It names the files of secrets, and holds none.
#[derive(Serialize)]
pub(super) struct Summary {
    directory: PathBuf,
    first_start: bool,
    seconds: f64,
    cluster: String,
    genesis: PathBuf,
    coordinator: Server,
    gateway: Server,
    timestamp_ca: PathBuf,
    clinic: Facility,
    pharmacy: Facility,
}

#[derive(Serialize)]
struct Server {
    url: String,
    ca: PathBuf,
    /// The origin of the pages on which a login at the gateway may begin.
    #[serde(skip_serializing_if = "Option::is_none")]
    origin: Option<String>,
}

#[derive(Serialize)]
struct Facility {
    facility: Name,
    holder: Name,
    agent: String,
    token_file: PathBuf,
    gateway_token_file: PathBuf,
    csv: PathBuf,
    credential: CredentialId,
    card: PathBuf,
    pin_file: PathBuf,
    /// An enrolled terminal that neither the agent nor the gateway uses.
    terminal_key: PathBuf,
    client_certificate: PathBuf,
    client_key: PathBuf,
}

impl Summary {
    pub(super) fn new(services: &Services, directory: &Directory, first_start: bool, seconds: f64) -> Self {
        let (cluster, gateway) = (&services.cluster, &services.settings.gateway);
        let facility = |person: Person, holder: &Holder, agent: &Serving, csv: &str, gateway_token: &str| {
            let (home, client) = (directory.join(person.workplace), cluster.identity(holder.client).files.clone());
            Facility {
                facility: person.facility(),
                holder: person.name(),
                agent: format!("http://{}", agent.address),
                token_file: home.join(TOKEN_FILE),
                gateway_token_file: directory.join(GATEWAY).join(gateway_token),
                csv: home.join(csv),
                credential: holder.credential,
                card: holder.card_file.clone(),
                pin_file: holder.pin_file.clone(),
                terminal_key: holder.terminal_file.clone(),
                client_certificate: client.certificate,
                client_key: client.key,
            }
        };
        let origin = gateway.applications.iter().find_map(|application| application.origins.first()).cloned();
        Self {
            directory: directory.path.clone(),
            first_start,
            seconds,
            cluster: cluster.genesis().cluster().to_string(),
            genesis: cluster.genesis_file(),
            coordinator: Server { url: cluster.url(), ca: cluster.ca_file(), origin: None },
            gateway: Server { url: gateway.url.clone(), ca: directory.join(GATEWAY).join("ca.pem"), origin },
            timestamp_ca: directory.join(TIMESTAMP_CA),
            clinic: facility(DOCTOR, &services.doctor, &services.clinic, PRESCRIPTION_FILE, TOKEN_FILE),
            pharmacy: facility(PHARMACIST, &services.pharmacist, &services.pharmacy, DISPENSING_FILE, "pharmacy.token"),
        }
    }

    pub(super) fn text(&self) -> String {
        let short = |path: &Path| path.strip_prefix(&self.directory).unwrap_or(path).display().to_string();
        let row = |label: &str, cell: &dyn Fn(&Facility) -> String| {
            [label.to_owned(), cell(&self.clinic), cell(&self.pharmacy)]
        };
        let rows = [
            row("facility", &|one| one.facility.to_string()),
            row("holder", &|one| one.holder.to_string()),
            row("agent", &|one| one.agent.clone()),
            row("token at the agent", &|one| short(&one.token_file)),
            row("token at the gateway", &|one| short(&one.gateway_token_file)),
            row("today's sample", &|one| short(&one.csv)),
            row("PIN", &|one| short(&one.pin_file)),
        ];
        [
            format!("TRIAL ONLY. The files are in {}", self.directory.display()),
            table(["", "clinic", "pharmacy"], rows),
            format!("gateway         {} (CA: {})", self.gateway.url, short(&self.gateway.ca)),
            format!("your web pages  {}", self.gateway.origin.as_deref().unwrap_or("none")),
            format!("coordinator     {} (CA: {})", self.coordinator.url, short(&self.coordinator.ca)),
            format!("registration    warifu trial-ca stamp signed.xml --dir {TIMESTAMP_CA} --out stamped.xml"),
            format!("revoked doctor  {}, who signed pharmacy/revoked*.xml", REVOKED_DOCTOR.id),
            "another CA      its doctor signed pharmacy/other-ca.xml".to_owned(),
            "errors          write a code into the file `error`, or into `next-error` for one request".to_owned(),
            "guide           \"From a prescription to its dispensing record\" in the manual".to_owned(),
            format!(
                "The sandbox is ready after {:.1} s. Ctrl-C stops it, and the same command starts it again.",
                self.seconds
            ),
        ]
        .join("\n")
    }
}
