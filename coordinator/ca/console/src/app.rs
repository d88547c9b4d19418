//! The state that handlers share.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use axum::response::{IntoResponse as _, Redirect, Response};
use parking_lot::Mutex;
use tokio::sync::Notify;
use warifu_api::ApiClient;
use warifu_application::RegistrarClient;
use warifu_client::keys::OfficerKeyFile;
use warifu_desk::Desk;
use warifu_desk::audit::Auditor;
use warifu_desk::facts::Sites;
use warifu_desk::inbox::Inbox;
use warifu_desk::work::{Extent, WorkList};
use warifu_pages::Text;
use warifu_protocol::OfficerEntry;

use crate::access::Access;
use crate::config::{ConsoleConfig, ConsoleError};
use crate::failure::{Failure, Reply};
use crate::jobs::{Done, Job, Jobs};
use crate::offers::{ApprovalOffer, Offers};
use crate::page::Tab;

/// One officer's console. It holds her key only in its encrypted form.
pub(crate) struct App {
    pub(crate) officer: OfficerEntry,
    pub(crate) key_file: OfficerKeyFile,
    /// For answers that are only shown.
    pub(crate) client: ApiClient,
    pub(crate) sites: Sites,
    pub(crate) registrar: Option<RegistrarClient>,
    pub(crate) access: Access,
    pub(crate) offers: Offers,
    pub(crate) jobs: Jobs,
    /// The desk with the latest roster that was verified.
    desk: Mutex<Desk>,
    /// The officer's grant to read the audit logs, once she has signed one.
    grant: Mutex<Option<Arc<Auditor>>>,
    waiting: AtomicU64,
    pub(crate) recount: Notify,
}

impl App {
    pub(crate) fn open(config: ConsoleConfig, access: Access) -> Result<Self, ConsoleError> {
        let key_file = OfficerKeyFile::read(&config.officer_key)?;
        Ok(Self {
            officer: key_file.officer.clone(),
            key_file,
            client: config.desk.connection.client()?,
            sites: config.desk.sites()?.clone(),
            registrar: config.registrar,
            access,
            offers: Offers::default(),
            jobs: Jobs::default(),
            desk: Mutex::new(config.desk),
            grant: Mutex::default(),
            waiting: AtomicU64::new(0),
            recount: Notify::new(),
        })
    }

    /// Returns the desk without asking a coordinator.
    pub(crate) fn known_desk(&self) -> Desk {
        self.desk.lock().clone()
    }

    /// Returns the inbox, with the current roster.
    pub(crate) async fn inbox(&self) -> Result<Inbox, Failure> {
        let inbox = Inbox::open(&self.known_desk()).await?;
        let mut known = self.desk.lock();
        if inbox.desk().cluster.revision() > known.cluster.revision() {
            *known = inbox.desk().clone();
        }
        Ok(inbox)
    }

    /// As [`Self::inbox`], but a stop goes on under the known roster if the current one is missing or refused.
    pub(crate) async fn inbox_for(&self, is_stop: bool) -> Result<Inbox, Failure> {
        if is_stop { Ok(Inbox::for_orders(&self.known_desk(), true).await?) } else { self.inbox().await }
    }

    /// Returns the desk with the current roster.
    pub(crate) async fn desk(&self) -> Result<Desk, Failure> {
        Ok(self.inbox().await?.desk().clone())
    }

    /// Returns the number of rows that waited for this officer when the work list was last read.
    pub(crate) fn waiting(&self) -> u64 {
        self.waiting.load(Ordering::Relaxed)
    }

    /// Reads the work list, and counts this officer's rows if it has every topic.
    pub(crate) async fn work(&self, extent: Extent) -> WorkList {
        let list = WorkList::read(&self.known_desk(), self.registrar.as_ref(), extent).await;
        if extent == Extent::First {
            self.waiting.store(list.count_for(&self.officer.id).number(), Ordering::Relaxed);
        }
        list
    }

    /// Hides the number until it is counted again. A job's result must not wait for that.
    pub(crate) fn outdate_waiting(&self) {
        self.waiting.store(0, Ordering::Relaxed);
        self.recount.notify_one();
    }

    /// Returns the auditor while its grant lasts.
    pub(crate) fn auditor(&self) -> Option<Arc<Auditor>> {
        let now = warifu_client::clock::now();
        self.grant.lock().clone().filter(|auditor| auditor.expires().is_none_or(|end| now < end))
    }

    pub(crate) fn set_auditor(&self, auditor: Option<Auditor>) {
        *self.grant.lock() = auditor.map(Arc::new);
    }

    /// Keeps an offer, and sends the browser to its page.
    pub(crate) fn offer(&self, offer: ApprovalOffer) -> Response {
        Redirect::to(&self.offers.add(offer).path()).into_response()
    }

    /// Starts a job that needs no key, and sends the browser to its page.
    pub(crate) fn start<F: Future<Output = Result<Done, Failure>>>(
        &self,
        tab: Tab,
        title: Text,
        work: impl FnOnce(Job) -> F + Send + 'static,
    ) -> Reply {
        Ok(Redirect::to(&self.jobs.start(tab, title, work)?.path()).into_response())
    }
}
