//! Folders whose files are signed: `req/NAME.csv` or `req/NAME.xml` becomes `res/NAME.xml` or `res/NAME.err.json`.

mod error;
mod ids;
mod requests;
mod responses;
mod writers;

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::task::block_in_place;
use warifu_client::clock::now;
use warifu_client::files::{self, FileError};
use warifu_document::DOCUMENT_FILE_BYTES_MAX;
use warifu_protocol::{Blob, DocumentId};

use self::error::{FolderError, cannot};
pub(super) use self::ids::FileIds;
use self::requests::{FileStamp, Requests, Stage, extension, list};
use self::responses::Responses;
use self::writers::Writers;
use crate::shared::activity::{FolderState, Wait};
use crate::shared::config::FolderConfig;
use crate::shared::error_body::{Code, ErrorBody, Retry};
use crate::shared::messages::{DocumentRequest, SignedResponse};
use crate::shared::result_cache::Reference;
use crate::shared::sessions::Agent;

/// Signs the files in a folder for as long as the agent runs. It polls, because network shares send no change
/// notifications.
pub(super) async fn watch(agent: &Agent, ids: &FileIds, folder: &FolderConfig, state: &Mutex<FolderState>) {
    let mut watcher = Watcher {
        agent,
        ids,
        folder,
        directory: folder.path.join("req"),
        responses: Responses::new(folder.path.join("res")),
        requests: Requests::default(),
        writers: Writers::default(),
    };
    loop {
        state.lock().listing_since = Some(Instant::now());
        let listed = block_in_place(|| watcher.scan());
        state.lock().listing_since = None;
        let is_logged_in = agent.session(&folder.holder).is_ok();
        let due = watcher.requests.next_due(Instant::now(), is_logged_in).filter(|_| listed.is_ok());
        if let Some((request, stamp)) = &due {
            let stage = watcher.process(request, stamp).await.unwrap_or_else(|error| Stage::Failed(error.to_string()));
            watcher.requests.set(request, stage, Instant::now());
        }
        let error = listed.err().map(|error| error.to_string()).or_else(|| watcher.requests.failure());
        let waiting = watcher.requests.waiting().map(|(request, wait)| (watcher.id(request), wait)).collect();
        let before =
            std::mem::replace(&mut *state.lock(), FolderState { error: error.clone(), listing_since: None, waiting });
        match &error {
            Some(error) if before.error.as_ref() != Some(error) => tracing::warn!(error, "a folder cannot be used"),
            None if before.error.is_some() => {
                tracing::info!(folder = %folder.path.display(), "a folder is usable again")
            }
            _ => {}
        }
        if due.is_none() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

struct Watcher<'a> {
    agent: &'a Agent,
    ids: &'a FileIds,
    folder: &'a FolderConfig,
    /// The `req` directory.
    directory: PathBuf,
    responses: Responses,
    requests: Requests,
    writers: Writers,
}

impl Watcher<'_> {
    fn id(&self, request: &Path) -> Option<DocumentId> {
        let FolderConfig { holder, kind, .. } = self.folder;
        self.ids
            .of(request, |id| self.agent.was_sent(&Reference { holder: holder.clone(), kind: *kind, id: id.clone() }))
    }

    /// Lists the requests, and immediately clears the earlier results of new ones.
    fn scan(&mut self) -> Result<(), FolderError> {
        responses::make_shared_directory(&self.directory)?;
        self.responses.make_directory()?;
        self.writers.follow(&self.directory);
        let found = list(&self.directory, self.folder.marker.as_deref()).map_err(cannot("list", &self.directory))?;
        for request in self.requests.update(found, Instant::now()) {
            if let Err(error) = self.responses.clear(&request) {
                self.requests.set(&request, Stage::Failed(error.to_string()), Instant::now());
            }
        }
        Ok(())
    }

    /// Signs one file and publishes its result, unless the file changes meanwhile.
    async fn process(&mut self, request: &Path, stamp: &FileStamp) -> Result<Stage, FolderError> {
        let marker = self.folder.marker.as_deref();
        let is_unchanged = || FileStamp::at(request, marker).as_ref() == Some(stamp);
        let read = block_in_place(|| {
            let call = read(self.folder, request, self.id(request));
            // After the read, so that a writer who opened the file during it is seen too.
            (!self.writers.is_writing(request) && is_unchanged()).then_some(call)
        });
        let outcome = match read {
            None => return Ok(Stage::Waiting(Wait::Writer)),
            Some(Ok(call)) => self.agent.sign_one(call).await,
            Some(Err(failure)) => {
                self.agent.refusals.add(Some(&self.folder.holder), self.id(request).as_ref(), &failure, now());
                Err(failure)
            }
        };
        block_in_place(|| {
            // A file that replaced this one during signing must neither get its result nor be removed.
            if !self.responses.publish(request, &outcome, is_unchanged)? || !is_unchanged() {
                return Ok(Stage::Waiting(Wait::Writer));
            }
            if let Some(wait) = wait_after(&outcome) {
                return Ok(Stage::Waiting(wait));
            }
            if let Err(error) = self.remove_request(request, outcome.is_ok()) {
                let folder = self.directory.display();
                tracing::warn!(%folder, %error, "cannot remove a request file after writing its result");
            }
            Ok(Stage::Answered)
        })
    }

    /// Removes a completed request. A refused one moves next to its result, so that it can be resubmitted.
    fn remove_request(&self, request: &Path, is_signed: bool) -> io::Result<()> {
        // The marker goes first. Otherwise it could mark the next file of this name as complete.
        if let Some(marker) = &self.folder.marker {
            std::fs::remove_file(request.with_extension(marker))?;
        }
        if is_signed {
            std::fs::remove_file(request)
        } else {
            std::fs::rename(request, self.responses.refused(request))
        }
    }
}

/// Returns the event that a request waits for after this outcome, or `None` if the outcome is final.
fn wait_after(outcome: &Result<SignedResponse, ErrorBody>) -> Option<Wait> {
    let failure = outcome.as_ref().err()?;
    match failure.retry {
        Retry::Login if failure.is(Code::LoginNeeded) => Some(Wait::Login),
        // A person must correct a wrong clock, and each retry would use a sequence number of the session.
        Retry::Same if !failure.is(Code::ClockWrong) => Some(Wait::Retry),
        _ => None,
    }
}

fn read(folder: &FolderConfig, request: &Path, id: Option<DocumentId>) -> Result<DocumentRequest, ErrorBody> {
    // The error's own text has the file's name, and a refusal goes to the log and the agent's page.
    let content = files::read(request, "document", DOCUMENT_FILE_BYTES_MAX).map_err(|error| match &error {
        FileError::System { source, .. } => {
            ErrorBody::with_detail(Code::Internal, format!("cannot read the file: {source}"))
        }
        FileError::TooLarge { limit, .. } => {
            ErrorBody::with_detail(Code::CsvTooLarge, format!("the file has more than {limit} bytes"))
        }
        _ => ErrorBody::new(Code::Internal),
    })?;
    let is_csv = extension(request).as_deref() == Some("csv");
    let (csv, xml) = if is_csv { (Some(Blob(content)), None) } else { (None, Some(Blob(content))) };
    let (holder, kind) = (folder.holder.clone(), folder.kind);
    Ok(DocumentRequest { holder, kind, id, csv, xml, prescription: None, accept_unverified_prescription: false })
}

/// Interval at which the folder is listed.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
