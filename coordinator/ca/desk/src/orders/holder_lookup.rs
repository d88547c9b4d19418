//! Lookup of the holders that orders affect. An order names credentials, sessions and terminals by identifier, but an
//! officer needs to know the person.
//!
//! Each statement is shown with its source. Three sources are signed: the sites' facts, the holder that the order itself
//! commits to, and the order that enrolled the credential. A coordinator's own answer is shown only beside a stop.
//! If no source knows the holder, an officer without a network is warned and can still approve.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use futures::stream::{self, StreamExt as _};
use tokio::time::timeout;
use warifu_api::{ApiClient, ApiError, ProblemCode};
use warifu_client::error::chain;
use warifu_client::files::FileError;
use warifu_protocol::directory::{HolderRow, Lookup};
use warifu_protocol::key_directory::KeysRow;
use warifu_protocol::stop_reason::StopRecord;
use warifu_protocol::wire::{CredentialState, SessionView};
use warifu_protocol::{ClusterRecord, CredentialId, NamedHolder, OrderCommand, SessionId, Statement};

use super::departures::{NodesNow, concerns_nodes};
use super::desk::Desk;
use super::file::OrderFile;
use super::holder_sources::{Identification, Named, SourceFile, holder_claim, named, row_claim, session_claim};
use crate::directory::look_up;
use crate::facts::{Fact, FactsError, Sites};
use crate::renewal::KeyNote;

/// What the sources say about the holders of some orders.
#[derive(Default)]
pub struct HolderLookup {
    source_files: Vec<(PathBuf, SourceFile)>,
    signed: BTreeMap<CredentialId, Fact<HolderRow>>,
    /// The keys of the credentials whose keys the orders change.
    pub(super) keys: BTreeMap<CredentialId, Fact<KeysRow>>,
    /// The reasons for which those credentials are stopped that the orders would let sign again.
    reasons: BTreeMap<CredentialId, Fact<StopRecord>>,
    /// The statements of the coordinator at `url`.
    unsigned: BTreeMap<CredentialId, HolderRow>,
    url: String,
    /// A session's identifier is the hash of its statement, so the statement is authentic.
    sessions: BTreeMap<SessionId, SessionView>,
    /// The reason why the cluster did not identify everybody.
    reason: Option<String>,
    /// The failure to get the facts for orders that are not stops.
    failure: Option<FactsError>,
    pub(super) nodes: Option<NodesNow>,
}

impl HolderLookup {
    /// Reads the files and asks the cluster, once for all orders. Before an approval, call [`Self::take_failure`].
    ///
    /// # Errors
    /// [`FileError`] for a file that is neither an order nor a listing of credentials.
    pub async fn ask(desk: &Desk, orders: &[OrderFile], source_files: &[PathBuf]) -> Result<Self, FileError> {
        let read = |path: &PathBuf| Ok((path.clone(), SourceFile::read(path)?));
        let source_files = source_files.iter().map(read).collect::<Result<_, FileError>>()?;
        let mut lookup = Self { source_files, ..Self::default() };
        match (&desk.connection.url, desk.sites()) {
            (None, _) => lookup.reason = Some("no coordinator is configured".to_owned()),
            (Some(_), Err(error)) => lookup.reason = Some(chain(&error)),
            (Some(_), Ok(sites)) => lookup.ask_cluster(sites, orders).await,
        }
        if orders.iter().any(|order| concerns_nodes(&order.0.body.command)) {
            lookup.nodes = timeout(LOOKUPS_DEADLINE, NodesNow::ask(desk)).await.ok().flatten();
        }
        Ok(lookup)
    }

    /// Returns the error if facts are missing for an order that is not a stop. Such an order may then be approved only by
    /// an officer who [is offline](FactsError::is_offline).
    pub const fn take_failure(&mut self) -> Option<FactsError> {
        self.failure.take()
    }

    /// Returns a credential, and whether the sites have signed for it.
    #[must_use]
    pub fn row(&self, credential: CredentialId) -> Option<(&HolderRow, bool)> {
        let unsigned = || Some((self.unsigned.get(&credential)?, false));
        self.signed.get(&credential).map(|row| (&**row, true)).or_else(unsigned)
    }

    /// Says why the credential of an order is stopped, if the order would let it sign again.
    pub(super) fn stop_notes(&self, command: &OrderCommand) -> Vec<KeyNote> {
        let found = revived_by(command).and_then(|id| self.signed.get(&id).zip(self.reasons.get(&id)));
        found.map(|(row, reasons)| KeyNote::of_stops(row, reasons)).unwrap_or_default()
    }

    /// Returns the statement of a session that an order closes.
    #[must_use]
    pub fn session(&self, session: SessionId) -> Option<&Statement> {
        self.sessions.get(&session).map(|view| &view.statement)
    }

    async fn ask_cluster(&mut self, sites: &Sites, orders: &[OrderFile]) {
        let (mut stopped, mut changed, mut sessions) = (Vec::new(), Vec::new(), Vec::new());
        for order in orders {
            let command = &order.0.body.command;
            for one in named(command) {
                match one {
                    Named::Credential(id) if command.is_stopping() => stopped.push(id),
                    Named::Credential(id) => changed.push(id),
                    Named::Session(id) => sessions.push(sites.client().session(id)),
                    Named::Terminal(_) => {}
                }
            }
        }
        for view in self.gather(sessions).await {
            stopped.push(view.statement.credential);
            self.sessions.insert(view.statement.session(), view);
        }
        self.signed = sites.by_id_at_once(&stopped).await;
        match sites.by_id(&changed).await {
            Ok(rows) => self.signed.extend(rows),
            Err(error) => (self.reason, self.failure) = (Some(chain(&error)), Some(error)),
        }
        let renewed = Vec::from_iter(orders.iter().flat_map(|order| KeyNote::credentials_of(&order.0.body.command)));
        if !renewed.is_empty() && self.failure.is_none() {
            match sites.keys(&renewed).await {
                Ok(rows) => self.keys = rows,
                Err(error) => self.failure = Some(error),
            }
        }
        let mut revived = Vec::from_iter(orders.iter().filter_map(|order| revived_by(&order.0.body.command)));
        revived.retain(|id| self.signed.get(id).is_some_and(|row| row.state == CredentialState::Suspended));
        if !revived.is_empty() && self.failure.is_none() {
            match sites.stops(&revived).await {
                Ok(reasons) => self.reasons = reasons,
                Err(error) => self.failure = Some(error),
            }
        }
        stopped.retain(|id| !self.signed.contains_key(id));
        self.ask_coordinator(sites.client(), &stopped).await;
    }

    async fn ask_coordinator(&mut self, client: &ApiClient, credentials: &[CredentialId]) {
        let keys: Vec<Lookup> = credentials.iter().copied().map(Lookup::Credential).collect();
        match timeout(Duration::from_secs(LOOKUP_SECONDS), look_up(client, &keys)).await {
            Ok(Ok(found)) => self.unsigned.extend(found.into_iter().flatten().map(|row| (row.credential, row))),
            Ok(Err(error)) => self.reason = Some(chain(&error)),
            Err(_) => self.reason = Some(LATE.to_owned()),
        }
        client.url().clone_into(&mut self.url);
    }

    /// Returns the answers that arrive in time, and keeps the reason why others do not.
    async fn gather<T>(&mut self, calls: Vec<impl Future<Output = Result<T, ApiError>>>) -> Vec<T> {
        let (count, until) = (calls.len(), tokio::time::sleep(LOOKUPS_DEADLINE));
        let answers: Vec<_> = stream::iter(calls).buffered(LOOKUPS_AT_ONCE).take_until(until).collect().await;
        // The nodes word this refusal for the holder, who can log in again.
        let describe = |error: &ApiError| {
            if error.is(ProblemCode::SessionUnknown) {
                "the coordinator knows no such session".to_owned()
            } else {
                chain(error)
            }
        };
        let failed = answers.iter().find_map(|answer| answer.as_ref().err()).map(describe);
        self.reason =
            failed.or_else(|| (answers.len() < count).then(|| LATE.to_owned())).or_else(|| self.reason.take());
        answers.into_iter().flatten().collect()
    }

    /// Describes the holders that an order affects. The result is empty if the order enrols them or affects none.
    pub(super) fn describe(&self, cluster: &ClusterRecord, OrderFile(order, holder): &OrderFile) -> Vec<String> {
        let (body, named) = (&order.body, named(&order.body.command));
        if named.is_empty() {
            return Vec::new();
        }
        let (mut lines, credential) = (vec!["AFFECTED HOLDERS:".to_owned()], body.command.credential());
        let mut own = Vec::from_iter(credential.zip(holder.clone()).map(|(id, holder)| holder_claim(id, holder)));
        for one in body.command.next_keys() {
            own.push(holder_claim(one.credential, NamedHolder { holder: one.holder.clone(), subject: None }));
        }
        let mut claims = push_claims("signed with the order; the nodes refuse it if this is false", own, &mut lines);
        for (path, file) in &self.source_files {
            let (source, found) = file.claims(path, cluster, &named);
            claims.extend(push_claims(&source, found, &mut lines));
        }
        let signed = self.claims(&named, |id| self.signed.get(&id).map(|row| row_claim(row)));
        claims.extend(push_claims(&format!("signed by {} sites", cluster.threshold.0), signed, &mut lines));
        let unsigned = self.claims(&named, |id| self.unsigned.get(&id).map(row_claim));
        let source = format!("according to the coordinator at {}; nobody has signed this", self.url);
        claims.extend(push_claims(&source, unsigned, &mut lines));
        let reason = self.reason.as_deref().unwrap_or("the cluster returned no information");
        for one in named {
            let about_it: Vec<&Identification> = claims.iter().filter(|claim| claim.named == one).collect();
            let holders: BTreeSet<_> = about_it.iter().map(|claim| &claim.holder).collect();
            if holders.len() > 1 {
                lines.push(format!("  THE SOURCES NAME DIFFERENT HOLDERS OF {one}: do not approve until you know why"));
            } else if about_it.iter().all(|claim| claim.is_invalid) {
                lines.push(format!(
                    "  NOT CHECKED: NO SOURCE IDENTIFIES {one} ({reason}). Look it up in the CA's own register \
                     before you approve"
                ));
            }
        }
        lines
    }

    /// Returns one source's statements about the named objects, from its statements about credentials.
    fn claims(&self, named: &[Named], about: impl Fn(CredentialId) -> Option<Identification>) -> Vec<Identification> {
        let claim = |one: &Named| match one {
            Named::Credential(id) => about(*id),
            Named::Session(id) => {
                let view = self.sessions.get(id)?;
                Some(session_claim(view, about(view.statement.credential)?))
            }
            Named::Terminal(_) => None,
        };
        named.iter().filter_map(claim).collect()
    }
}

const fn revived_by(command: &OrderCommand) -> Option<CredentialId> {
    match command {
        OrderCommand::Resume { credential }
        | OrderCommand::InstallCertificate { credential, .. }
        | OrderCommand::WithdrawMark { credential, .. } => Some(*credential),
        _ => None,
    }
}

/// Appends the statements of one source. A single object gets one line for each detail; several objects get one line
/// each.
fn push_claims(source: &str, claims: Vec<Identification>, lines: &mut Vec<String>) -> Vec<Identification> {
    if claims.is_empty() {
        return claims;
    }
    lines.push(format!("  {source}:"));
    for Identification { named, summary, details, .. } in &claims {
        if claims.len() == 1 {
            lines.push(format!("    {named} is {summary}"));
            details.iter().for_each(|detail| lines.push(format!("      {detail}")));
        } else {
            let details: String = details.iter().map(|detail| format!("; {detail}")).collect();
            lines.push(format!("    {named} is {summary}{details}"));
        }
    }
    claims
}

const LATE: &str = "the coordinator did not respond in time";
/// The timeout of one lookup. It is short, because an approval does not depend on it.
pub const LOOKUP_SECONDS: u64 = 5;
/// The timeout of all lookups: a refresh may name 256 credentials.
const LOOKUPS_DEADLINE: Duration = Duration::from_secs(10);
/// The number of concurrent lookups, below a coordinator's limit per client and second.
const LOOKUPS_AT_ONCE: usize = 8;
