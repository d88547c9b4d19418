//! The clients that orders admit: their keys, their list, and their removal.

use std::path::Path;

use der::{Decode as _, Encode as _};
use serde::Serialize;
use warifu_client::files::{self, FileError};
use warifu_protocol::canonical::sha256;
use warifu_protocol::clients::{ClientAction, ClientChange, OrderedRole};
use warifu_protocol::{Name, OrderCommand, Refusal, SpkiHash};

use crate::directory::Tabular;
use crate::facts::{FactsError, Sites};
use crate::orders::OrderError;

/// A client, as the sites have signed it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct ClientRow {
    pub client: Name,
    pub role: OrderedRole,
    pub spki: SpkiHash,
    pub removed: bool,
    pub facilities: Vec<Name>,
}

impl Tabular for ClientRow {
    const HEADER: &'static [&'static str] = &["client", "role", "state", "facilities", "spki"];

    fn cells(&self) -> Vec<String> {
        let state = if self.removed { "removed" } else { "admitted" };
        let facilities = if self.role.has_facilities() { self.facilities.len().to_string() } else { String::new() };
        vec![self.client.to_string(), self.role.word().to_owned(), state.to_owned(), facilities, self.spki.to_string()]
    }
}

/// Lists the clients by name, with a row for each key that was removed.
pub async fn list(sites: &Sites) -> Result<Vec<ClientRow>, FactsError> {
    let mut rows = Vec::from_iter(sites.clients().await?.by_key.into_iter().map(|(spki, client)| {
        let added = client.facilities.into_iter().filter(|(_, is_added)| *is_added && !client.is_removed);
        let facilities = added.map(|(facility, _)| facility).collect();
        ClientRow { client: client.name, role: client.role, spki, removed: client.is_removed, facilities }
    }));
    rows.sort_by_key(|row| (row.client.clone(), row.removed));
    Ok(rows)
}

/// Returns the order that admits a client. It refuses what the nodes would, before anybody approves it.
pub async fn admission(
    sites: &Sites,
    client: Name,
    role: OrderedRole,
    key: SpkiHash,
    facilities: Vec<Name>,
) -> Result<OrderCommand, OrderError> {
    let (clients, enrolled) = tokio::try_join!(sites.clients(), sites.facilities(&facilities))?;
    if clients.named(&client).is_some() {
        return Err(refused(&Refusal::ClientExists { client }));
    }
    if let Some(other) = clients.by_key.get(&key).filter(|other| other.name != client) {
        return Err(refused(&Refusal::ClientKeyUsed { client: other.name.clone() }));
    }
    let is_enrolled =
        |facility: &&Name| enrolled.iter().any(|row| row.facility == **facility && row.ended_at.is_none());
    if let Some(facility) = facilities.iter().find(|facility| !is_enrolled(facility)) {
        return Err(refused(&Refusal::FacilityUnknown { facility: facility.clone() }));
    }
    Ok(OrderCommand::ChangeClient(ClientChange { client, action: ClientAction::Admit { role, key, facilities } }))
}

/// Returns the order that removes a client.
pub async fn removal(sites: &Sites, client: Name) -> Result<OrderCommand, OrderError> {
    let Some(role) = sites.clients().await?.named(&client).map(|found| found.role) else {
        return Err(refused(&Refusal::ClientUnknown { client }));
    };
    Ok(OrderCommand::ChangeClient(ClientChange { client, action: ClientAction::Remove { role } }))
}

pub(crate) fn refused(refusal: &Refusal) -> OrderError {
    warifu_api::ApiError::Problem(Box::new(refusal.into())).into()
}

/// Returns the hash by which services know the client whose certificate is in this file.
///
/// # Errors
/// [`FileError`] if the file holds no certificate, or several: a CA's certificate must not be taken for the client's.
pub fn client_key(file: &Path) -> Result<SpkiHash, FileError> {
    client_key_in(file, &files::read(file, "certificate", files::CERTIFICATES_BYTES_MAX)?)
}

/// As [`client_key`], for the content of that file.
pub fn client_key_in(file: &Path, bytes: &[u8]) -> Result<SpkiHash, FileError> {
    let malformed = |reason: &str| files::malformed(file, "certificate", reason);
    let all = files::parse_certificates_der(bytes).map_err(|reason| malformed(&reason))?;
    let [certificate] = <[Vec<u8>; 1]>::try_from(all)
        .map_err(|all| malformed(&format!("it has {} certificates, and must have only the client's own", all.len())))?;
    let key = x509_cert::Certificate::from_der(&certificate)
        .and_then(|it| it.tbs_certificate.subject_public_key_info.to_der());
    key.map(|der| SpkiHash::new(sha256(&der))).map_err(|_| malformed("it is damaged"))
}
