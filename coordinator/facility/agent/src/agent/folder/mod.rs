//! Folders whose files are signed: `req/NAME.csv` or `req/NAME.xml` becomes `res/NAME.xml` or `res/NAME.err.json`.

mod error;
mod ids;
pub(super) mod link;
mod requests;
mod responses;
mod writers;

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::task::block_in_place;
use warifu_client::clock::now;
use warifu_client::files::{self, FileError, retry_while_held};
use warifu_client::verify::Waivers;
use warifu_document::DOCUMENT_FILE_BYTES_MAX;
use warifu_protocol::{Blob, DocumentId, Sha256};

use self::error::{FolderError, cannot};
pub(super) use self::ids::FileIds;
use self::requests::{FileStamp, Requests, Stage, extension, list};
use self::responses::Responses;
use self::writers::Writers;
use crate::shared::activity::{FolderState, ListedFile, Wait};
use crate::shared::config::FolderConfig;
use crate::shared::error_body::{Code, ErrorBody, Retry};
use crate::shared::messages::{DocumentRequest, SignedResponse, SigningOutcome};
use crate::shared::sessions::Agent;

/// Returns a warning if the folder's files would wait although their software renames them into place.
pub(super) fn warning(folder: &FolderConfig) -> Option<String> {
    (folder.marker.is_none() && !folder.software_renames && !Writers::sees_renames(&folder.path)).then(|| {
        format!(
            "the agent cannot see renames in `{}`, so a file there waits for its `NAME.{MARKER}`; if the software \
             renames each file into place, set `software_renames = true`",
            folder.path.display()
        )
    })
}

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
        refused: VecDeque::new(),
        has_link: false,
    };
    loop {
        state.lock().listing_since = Some(Instant::now());
        let released = std::mem::take(&mut state.lock().released);
        let listed = block_in_place(|| watcher.scan(&released));
        state.lock().listing_since = None;
        let is_logged_in = agent.session(&folder.holder).is_ok();
        let due = watcher.requests.next_due(Instant::now(), is_logged_in).filter(|_| listed.is_ok());
        if let Some((request, stamp, waive)) = &due {
            let stage =
                watcher.process(request, stamp, *waive).await.unwrap_or_else(|error| Stage::Failed(error.to_string()));
            watcher.requests.set(request, stage, Instant::now());
        }
        let error = listed.err().map(|error| error.to_string()).or_else(|| watcher.requests.failure());
        let before = {
            let mut state = state.lock();
            state.waiting = watcher.requests.waiting(Instant::now()).collect();
            state.refused.clone_from(&watcher.refused);
            std::mem::replace(&mut state.error, error.clone())
        };
        match &error {
            Some(error) if before.as_ref() != Some(error) => tracing::warn!(error, "a folder cannot be used"),
            None if before.is_some() => {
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
    /// The latest refused files that a person can release, each with the version that lies in `res`.
    refused: VecDeque<(ListedFile, ErrorBody)>,
    /// True once the folder has the link to its page.
    has_link: bool,
}

impl Watcher<'_> {
    fn id(&self, request: &Path) -> Option<DocumentId> {
        self.ids.in_folder(self.agent, self.folder, request)
    }

    /// Lists the requests, and immediately clears the earlier results of new ones.
    fn scan(&mut self, released: &BTreeSet<Sha256>) -> Result<(), FolderError> {
        responses::make_shared_directory(&self.directory)?;
        self.writers.follow(&self.directory);
        self.responses.make_directory()?;
        if !std::mem::replace(&mut self.has_link, true) {
            let content = link::content(self.agent.config.listen, &self.ids.token(&self.folder.path));
            if let Err(error) = self.responses.publish_beside(link::LINK_FILE, content.as_bytes()) {
                tracing::warn!(%error, "nobody can release this folder's files");
            }
        }
        self.resubmit(released)?;
        let found = list(&self.directory).map_err(cannot("list", &self.directory))?;
        for request in self.requests.update(found, Instant::now()) {
            self.refused.retain(|(file, _)| file.path.file_stem() != request.file_stem());
            if let Err(error) = self.responses.clear(&request) {
                self.requests.set(&request, Stage::Failed(error.to_string()), Instant::now());
            }
        }
        let FolderConfig { marker, software_renames, .. } = self.folder;
        self.requests.find_complete(|file, stamp| {
            let is_renamed = marker.is_none() && (*software_renames || self.writers.was_renamed(&file.path));
            is_renamed
                || released.contains(&file.version)
                || stamp.is_marked(&file.path, marker.as_deref().unwrap_or(MARKER))
        });
        Ok(())
    }

    /// Moves released files back from `res`, unless they have changed, or a new request has their name.
    fn resubmit(&mut self, released: &BTreeSet<Sha256>) -> Result<(), FolderError> {
        while let Some(position) = self.refused.iter().position(|(file, _)| released.contains(&file.version)) {
            let Some((ListedFile { path, version, .. }, refusal)) = self.refused.remove(position) else { break };
            let refused = self.responses.refused(&path);
            if FileStamp::at(&refused).is_some_and(|stamp| stamp.listed(&path).version == version) && !path.exists() {
                retry_while_held(|| std::fs::rename(&refused, &path))
                    .map_err(cannot("move a released file to", &self.directory))?;
                if let Some(stamp) = FileStamp::at(&path) {
                    self.requests.resubmit(&path, stamp, refusal.waive, Instant::now());
                }
            }
        }
        Ok(())
    }

    /// Signs one file and publishes its result, unless the file changes meanwhile.
    async fn process(&mut self, request: &Path, stamp: &FileStamp, waive: Waivers) -> Result<Stage, FolderError> {
        let is_unchanged = || FileStamp::at(request).as_ref() == Some(stamp);
        let read = block_in_place(|| {
            let call = read(self.folder, request, self.id(request), waive);
            // After the read, so that a writer who opened the file during it is seen too.
            (!self.writers.is_writing(request) && is_unchanged()).then_some(call)
        });
        let outcome = match read {
            None => return Ok(Stage::Waiting(Wait::Writer)),
            Some(Ok(call)) => SigningOutcome::only(self.agent.sign(vec![Ok(call)]).await),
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
            if let Err(error) = self.remove_request(request, stamp, outcome.is_ok()) {
                let folder = self.directory.display();
                tracing::warn!(%folder, %error, "cannot remove a request file after writing its result");
            }
            if let Some(refusal) = outcome.err().filter(|refusal| !refusal.waive.is_empty())
                && let Some(stamp) = FileStamp::at(&self.responses.refused(request))
            {
                self.refused.truncate(REFUSED_MAX - 1);
                self.refused.push_front((stamp.listed(request), refusal));
            }
            Ok(Stage::Answered)
        })
    }

    /// Removes a completed request. A refused one moves next to its result, so that it can be resubmitted.
    fn remove_request(&self, request: &Path, stamp: &FileStamp, is_signed: bool) -> io::Result<()> {
        // The marker goes first. Otherwise it could mark the next file of this name as complete.
        let marker = request.with_extension(self.folder.marker.as_deref().unwrap_or(MARKER));
        if marker.exists() {
            retry_while_held(|| std::fs::remove_file(&marker))?;
        }
        retry_while_held(|| {
            // The software may have put its next file there during the wait.
            if FileStamp::at(request).as_ref() != Some(stamp) {
                Ok(())
            } else if is_signed {
                std::fs::remove_file(request)
            } else {
                std::fs::rename(request, self.responses.refused(request))
            }
        })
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

fn read(
    folder: &FolderConfig,
    request: &Path,
    id: Option<DocumentId>,
    waive: Waivers,
) -> Result<DocumentRequest, ErrorBody> {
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
    Ok(DocumentRequest { id, csv, xml, waive, ..DocumentRequest::new(folder.holder.clone(), folder.kind) })
}

/// The extension of the file that marks a request as complete, unless the folder has its own.
const MARKER: &str = "ready";
/// Refused files on the page. An older one must be put into `req` again.
const REFUSED_MAX: usize = 100;
/// Interval at which the folder is listed.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
