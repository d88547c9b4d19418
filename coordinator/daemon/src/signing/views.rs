//! Caches of the credentials and sessions that the nodes agree on. The caches authorize nothing, because the nodes
//! check every item themselves.

use std::sync::Arc;

use moka::sync::Cache;
use parking_lot::Mutex;
use tokio::time::sleep;
use warifu_api::{Problem, ProblemCode};
use warifu_coordinator_core::{GroupKey, MonotonicMillis, is_view_due, lacks_share_nodes};
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::wire::{CredentialView, Read, SessionView, View};
use warifu_protocol::{
    Blob, CredentialId, Epoch, Fault, Name, NodeId, ObjectVersion, OpenSession, Refusal, SessionId, Statement,
    SubjectFields, UnixMillis,
};

use crate::limits::{CACHE_LIFE, CREDENTIAL_CACHE_ENTRIES, HOLDERS_LOOK_PAUSE, SESSION_CACHE_ENTRIES};
use crate::nodes::{Intermediates, Nodes};

/// The data needed to gather a signature for a credential.
#[derive(Debug)]
pub(crate) struct SigningView {
    pub(crate) version: ObjectVersion,
    pub(crate) epoch: Epoch,
    pub(crate) key: Arc<GroupKey>,
    pub(crate) subject: SubjectFields,
    pub(crate) certificate: Option<Blob>,
    /// The time of the last attempt to read it from the nodes, successful or not. This does not affect its cache
    /// lifetime.
    asked_at: Mutex<MonotonicMillis>,
}

impl SigningView {
    /// Returns true if the caller must read it again. Other callers keep using this view meanwhile.
    fn take_due(&self, now: MonotonicMillis, is_short: bool, nodes: &[NodeId]) -> bool {
        let mut asked_at = self.asked_at.lock();
        let is_due = is_view_due(now.since(*asked_at), is_short, self.key.share_nodes(), nodes);
        if is_due {
            *asked_at = now;
        }
        is_due
    }
}

/// Caches of what does not change, and of what nodes say when it has.
pub(crate) struct Views {
    nodes: Arc<Nodes>,
    sessions: Cache<SessionId, Arc<Statement>>,
    credentials: Cache<CredentialId, Arc<SigningView>>,
    intermediates: Intermediates,
}

impl Views {
    pub(crate) fn new(nodes: Arc<Nodes>) -> Self {
        let sessions = Cache::builder().max_capacity(SESSION_CACHE_ENTRIES).time_to_live(CACHE_LIFE).build();
        let credentials = Cache::builder().max_capacity(CREDENTIAL_CACHE_ENTRIES).time_to_live(CACHE_LIFE).build();
        Self { intermediates: Intermediates::new(Arc::clone(&nodes)), nodes, sessions, credentials }
    }

    /// See [`Intermediates::of`].
    pub(crate) async fn intermediates(&self, certificate: &Blob) -> Result<Vec<Blob>, Problem> {
        self.intermediates.of(certificate).await
    }

    /// Fills both caches for a session with one read. If that fails, they are filled from all nodes when they are used.
    pub(crate) async fn prefetch(&self, session: SessionId) {
        if self.sessions.get(&session).is_some_and(|statement| self.credentials.contains_key(&statement.credential)) {
            return;
        }
        if let Some(View::SessionWithCredential(found, credential)) =
            self.nodes.read_nearest(Read::SessionWithCredential(session)).await
        {
            self.remember(found.statement);
            // A cached view may be newer. A key that is unusable is reported when it is needed.
            if !self.credentials.contains_key(&credential.credential) {
                let _ = self.keep(*credential);
            }
        }
    }

    /// The statement that opened a session at one of these facilities; any other session does not exist for the caller.
    pub(crate) async fn statement(
        &self,
        session: SessionId,
        facility: impl Fn(&Name) -> bool,
    ) -> Result<Arc<Statement>, Problem> {
        let statement = match self.sessions.get(&session) {
            Some(statement) => statement,
            None => Arc::new(self.session(session, &facility).await?.statement),
        };
        if facility(&statement.facility) { Ok(statement) } else { Err(Problem::from(&Refusal::SessionUnknown)) }
    }

    /// A session as the nodes know it now.
    pub(crate) async fn session(
        &self,
        session: SessionId,
        facility: impl Fn(&Name) -> bool,
    ) -> Result<SessionView, Problem> {
        let unknown = || Problem::from(&Refusal::SessionUnknown);
        let view = self.nodes.read::<Box<SessionView>>(Read::Session(session)).await?;
        let view =
            *view.filter(|view| view.session == session && view.statement.session() == session).ok_or_else(unknown)?;
        self.sessions.insert(session, Arc::new(view.statement.clone()));
        if facility(&view.statement.facility) { Ok(view) } else { Err(unknown()) }
    }

    /// The sessions that are open for a credential at an instant, the earliest first.
    pub(crate) async fn open_sessions(
        &self,
        credential: CredentialId,
        now: UnixMillis,
    ) -> Result<Vec<OpenSession>, Problem> {
        let open = self.nodes.read::<Vec<OpenSession>>(Read::OpenSessions(credential)).await?;
        let mut open = open.ok_or_else(|| Problem::from(&Refusal::CredentialUnknown { credential }))?;
        open.retain(|open| open.statement.credential == credential && open.statement.not_after > now);
        open.sort_by_key(|open| (open.statement.not_before, open.session));
        Ok(open)
    }

    /// A session that this coordinator saw being opened.
    pub(crate) fn remember(&self, statement: Statement) {
        self.sessions.insert(statement.session(), Arc::new(statement));
    }

    /// A credential as the nodes know it now.
    pub(crate) async fn credential(&self, credential: CredentialId) -> Result<CredentialView, Problem> {
        match self.nodes.read::<Box<CredentialView>>(Read::Credential(credential)).await? {
            Some(view) if view.credential == credential => Ok(*view),
            Some(_) | None => Err(Problem::from(&Refusal::CredentialUnknown { credential })),
        }
    }

    /// The parts of a credential that are needed to gather, read anew unless they are kept.
    pub(crate) async fn signing_view(&self, credential: CredentialId) -> Result<Arc<SigningView>, Problem> {
        self.kept_or_read(credential, false).await
    }

    /// Ends when a node holds a share that did not by this view; for a document that is short of signers.
    pub(crate) async fn until_more_share_nodes(&self, credential: CredentialId, used: &SigningView) {
        let holders = used.key.share_nodes();
        loop {
            sleep(HOLDERS_LOOK_PAUSE).await;
            if lacks_share_nodes(holders, &self.nodes.cluster().node_ids())
                && let Ok(view) = self.kept_or_read(credential, true).await
                && !view.key.share_nodes().is_subset(holders)
            {
                return;
            }
        }
    }

    async fn kept_or_read(&self, credential: CredentialId, is_short: bool) -> Result<Arc<SigningView>, Problem> {
        let kept = self.credentials.get(&credential);
        if let Some(view) = &kept
            && !view.take_due(self.nodes.clock.now(), is_short, &self.nodes.cluster().node_ids())
        {
            return Ok(Arc::clone(view));
        }
        match (self.credential(credential).await, kept) {
            (Ok(view), _) => self.keep(view),
            // The nodes that still respond may be enough to sign.
            (Err(_), Some(kept)) => Ok(kept),
            (Err(problem), None) => Err(problem),
        }
    }

    /// Reads a credential's next key, which is never cached.
    pub(crate) async fn next_key(&self, credential: CredentialId) -> Result<(KeyHandle, SigningView), Problem> {
        let Some(view) = self.nodes.read::<Box<CredentialView>>(Read::NextKey(credential)).await? else {
            let state = self.credential(credential).await?.state.to_string();
            return Err(Problem::from(&Refusal::CredentialState { state, needs: "a next key".to_owned() }));
        };
        if view.public_key_package.is_none() {
            return Err(Problem::from(&Refusal::NextKeyNotGenerated));
        }
        Ok((view.credential, self.parse(*view)?))
    }

    fn parse(&self, view: CredentialView) -> Result<SigningView, Problem> {
        let Some(package) = &view.public_key_package else {
            let (state, needs) = (view.state.to_string(), "a generated key".to_owned());
            return Err(Problem::from(&Refusal::CredentialState { state, needs }));
        };
        let key = GroupKey::parse(package.as_slice(), self.nodes.facts.threshold)
            .and_then(|key| key.held_by(&view.holders))
            .map_err(|error| {
                Problem::of(503, ProblemCode::KeyUnusable, Fault::Cluster, error.to_string()).retry_after(1)
            })?;
        let CredentialView { version, epoch, subject, certificate, .. } = view;
        let asked_at = Mutex::new(self.nodes.clock.now());
        Ok(SigningView { version, epoch, key: Arc::new(key), subject, certificate, asked_at })
    }

    fn keep(&self, view: CredentialView) -> Result<Arc<SigningView>, Problem> {
        let credential = view.credential;
        let view = Arc::new(self.parse(view)?);
        // A certificate is about to come where there is none; no node would say that the view is old.
        if view.certificate.is_some() {
            self.credentials.insert(credential, Arc::clone(&view));
        }
        Ok(view)
    }

    /// Forgets a credential of which the nodes have another view.
    pub(crate) fn forget(&self, credential: CredentialId) {
        self.credentials.invalidate(&credential);
    }
}
