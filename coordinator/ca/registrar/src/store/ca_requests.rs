//! The records of what the CA was asked without an application. They keep it from being asked twice.

use rusqlite::{OptionalExtension as _, params};
use warifu_application::{CaRequest, CaRequestPage, CaTask};
use warifu_protocol::{CredentialId, UnixMillis};

use super::{PAGE_ROWS, Store, number};
use crate::error::Failure;

/// Names the key or the certificate that a request is about.
pub(crate) fn request_id(task: &CaTask) -> String {
    match task {
        CaTask::Certificate { key, .. } | CaTask::Unused { key, .. } => format!("key {key}"),
        CaTask::Revocation { certificate, .. } => format!("certificate {certificate}"),
    }
}

impl Store {
    /// Returns the record for the same key or certificate as `task`, be it open or closed.
    pub(crate) fn ca_request(&self, task: &CaTask) -> Result<Option<CaRequest>, Failure> {
        let (id, sql) = (request_id(task), "SELECT sealed FROM ca_requests WHERE id = ?1");
        let sealed: Option<Vec<u8>> = self.database.query_row(sql, [&id], |row| row.get(0)).optional()?;
        sealed.map(|sealed| self.open_request(&id, &sealed)).transpose()
    }

    /// Stores a request as open. It writes nothing if that is so already.
    pub(crate) fn save_ca_request(&self, request: &CaRequest) -> Result<(), Failure> {
        let id = request_id(&request.task);
        let is_open =
            self.database.prepare("SELECT 1 FROM ca_requests WHERE id = ?1 AND closed_until IS NULL")?.exists([&id])?;
        if !is_open || self.ca_request(&request.task)?.as_ref() != Some(request) {
            let sql = "INSERT INTO ca_requests (id, credential, sealed) VALUES (?1, ?2, ?3)
                       ON CONFLICT (id) DO UPDATE SET sealed = ?3, closed_until = NULL";
            let sealed = self.sealer.seal(&format!("request {id}"), request);
            self.database.execute(sql, params![id, request.credential.to_string(), sealed])?;
        }
        Ok(())
    }

    /// Takes a request off the list. It is remembered until `until`, since a recovery may make it due again.
    pub(crate) fn close_ca_request(&self, task: &CaTask, until: UnixMillis) -> Result<(), Failure> {
        let sql = "UPDATE ca_requests SET closed_until = ?2 WHERE id = ?1";
        Ok(self.database.execute(sql, params![request_id(task), number(until)]).map(drop)?)
    }

    pub(crate) fn forget_ca_requests(&self, now: UnixMillis) -> Result<(), Failure> {
        Ok(self.database.execute("DELETE FROM ca_requests WHERE closed_until < ?1", [number(now)]).map(drop)?)
    }

    /// Returns the open requests of one credential, or of all, that follow the position `after`.
    pub(crate) fn ca_requests(&self, credential: Option<CredentialId>, after: i64) -> Result<CaRequestPage, Failure> {
        let source = match credential {
            Some(credential) => format!("ca_requests WHERE credential = '{credential}' AND +closed_until IS NULL"),
            None => "ca_requests WHERE closed_until IS NULL".to_owned(),
        };
        let sql =
            format!("SELECT position, id, sealed FROM {source} AND position > ?1 ORDER BY position LIMIT {PAGE_ROWS}");
        let rows: Vec<(i64, String, Vec<u8>)> =
            self.database.prepare(&sql)?.query_map([after], |row| row.try_into())?.collect::<Result<_, _>>()?;
        let total: i64 = self.database.query_row(&format!("SELECT count(*) FROM {source}"), [], |row| row.get(0))?;
        Ok(CaRequestPage {
            requests: rows.iter().map(|(_, id, sealed)| self.open_request(id, sealed)).collect::<Result<_, _>>()?,
            total: total.unsigned_abs(),
            next: rows.get(PAGE_ROWS - 1).map(|(position, ..)| *position),
        })
    }

    fn open_request(&self, id: &str, sealed: &[u8]) -> Result<CaRequest, Failure> {
        let damaged = || Failure::Unavailable(format!("the record of {id} is damaged; restore the registrar's store"));
        self.sealer.open(&format!("request {id}"), sealed).ok_or_else(damaged)
    }
}
