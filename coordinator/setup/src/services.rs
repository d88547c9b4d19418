//! The configurations of the registrar and of a platform's agents. Names and addresses need no escaping in TOML.

use std::path::PathBuf;

use warifu_coordinator::config::{ClientEntry, ClientRole};
use warifu_protocol::{AnchorKind, Name};

use crate::configs::Layout;
use crate::file::Setup;
use crate::https::certificate_pem;
use crate::person::{GENESIS_FILE, HTTPS_CA_FILE, Person};

/// The directory from which the registrar reads its issuers' CRLs.
pub const CRLS: &str = "crls";

/// Returns the registrar's configuration and its issuers' certificates, or nothing if this person is another client.
pub(crate) fn registrar(
    setup: &Setup,
    person: &Person<'_>,
    layout: Layout,
    clients: &[ClientEntry],
) -> Vec<(PathBuf, String)> {
    let Some(address) = setup.registrar_of(person) else { return Vec::new() };
    let state = if layout == Layout::Package { "/var/lib/warifu-registrar/" } else { "" };
    let (listen, urls, [certificate, key]) = (address.listen(), setup.urls().join(","), setup.client_files(person));
    let mut config = format!(
        r#"# The sample deploy/config/registrar.toml describes every setting. Add the licence register, the CA's command and
# the command for notices; until then, officers check each licence and carry each certificate, and nobody is told.

genesis = "{GENESIS_FILE}"
data = "{state}data"
sealing_key = "sealing.key"
# Years for which an application is kept. Check this against your CA's policy.
keep_years = 10

[https]
listen = "{listen}"
certificate = "https.crt"
key = "https.key"

[coordinator]
url = "{urls}"
ca = "{HTTPS_CA_FILE}"
certificate = "{certificate}"
key = "{key}"

[ca]
directory = "{state}ca"
"#
    );
    let mut texts = Vec::new();
    for (name, anchor) in setup.cas.keys().zip(&setup.anchors).filter(|(_, ca)| ca.kind.is_for_applicants()) {
        let kind = if anchor.kind == AnchorKind::ApplicantJpki { "jpki" } else { "hpki" };
        let (file, policies) = (format!("issuer-{name}.pem"), toml::Value::from(anchor.policies.clone()));
        config += &format!("\n[[issuers]]\nkind = \"{kind}\"\ncertificate = \"{file}\"\npolicies = {policies}\n");
        if !setup.has_responder(anchor) {
            config += &format!("crls = \"{CRLS}\"\n");
        }
        texts.push((file.into(), certificate_pem(&anchor.certificate)));
    }
    config.extend(setup.responders.iter().map(ToString::to_string));
    for ClientEntry { name, role, spki, .. } in clients.iter().filter(|client| client.name != person.name) {
        let role = match role {
            ClientRole::Platform => "portal",
            _ if setup.decides_applications(name, *role) => "desk",
            _ => continue,
        };
        config += &format!("\n[[clients]]\nname = \"{name}\"\nrole = \"{role}\"\nspki = \"{spki}\"\n");
    }
    texts.push(("registrar.toml".into(), config));
    texts
}

/// Returns the configuration of an agent at one of a platform's facilities.
pub(crate) fn agent(
    setup: &Setup,
    person: &Person<'_>,
    registrar_ca: Option<&str>,
    facility: &Name,
) -> (PathBuf, String) {
    let (urls, [certificate, key]) = (setup.urls(), setup.client_files(person));
    let mut config = format!(
        r#"# The sample deploy/config/agent.toml describes every setting.

facility = "{facility}"
# Each machine generates this key with `warifu terminal new-key`, and asks to be enrolled with `warifu terminal request`.
terminal_key = "terminal-{facility}.key"
state = "state-{facility}"
genesis = "{GENESIS_FILE}"
applications = ["ehr"]
# Anyone with a bound card can log in. To narrow that, add `allowed_holders`.
holders_by_card = true

[coordinators]
urls = {urls:?}
ca = "{HTTPS_CA_FILE}"
certificate = "{certificate}"
key = "{key}"
"#
    );
    if let Some(address) = &setup.registrar {
        let ca = registrar_ca.unwrap_or(HTTPS_CA_FILE);
        config += &format!("\n[registrar]\nurl = \"https://{address}\"\nca = \"{ca}\"\n");
    }
    (format!("agent-{facility}.toml").into(), config)
}
