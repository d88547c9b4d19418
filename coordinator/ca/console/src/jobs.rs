//! Work that outlasts a request. It runs to its end even if the browser leaves the page.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use maud::Markup;
use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use warifu_client::clock::now;
use warifu_desk::Progress;
use warifu_pages::forms::secret;
use warifu_pages::{Text, text};
use warifu_protocol::UnixMillis;

use crate::failure::Failure;
use crate::page::{Page, Tab, View};
use crate::widgets::Tone;

/// The running and the latest finished jobs, the oldest first.
#[derive(Default)]
pub(crate) struct Jobs(Mutex<Vec<Job>>);

/// A handle of one job.
#[derive(Clone)]
pub(crate) struct Job {
    pub(crate) id: String,
    pub(crate) tab: Tab,
    pub(crate) title: Text,
    pub(crate) started: UnixMillis,
    state: Arc<Mutex<JobState>>,
    ended: CancellationToken,
}

#[derive(Default)]
pub(crate) struct JobState {
    pub(crate) activity: Option<Text>,
    /// Steps done, and steps in all.
    pub(crate) count: Option<(usize, usize)>,
    pub(crate) notes: VecDeque<Text>,
    pub(crate) warnings: VecDeque<Text>,
    pub(crate) outcome: Option<Result<Done, Failure>>,
}

/// The result of a job.
pub(crate) struct Done {
    pub(crate) tone: Tone,
    pub(crate) text: Text,
    pub(crate) details: Option<View>,
    pub(crate) downloads: Vec<Download>,
    /// The page to offer next.
    pub(crate) next: Option<(String, Text)>,
    /// The page to go to instead of showing the result.
    pub(crate) forward: Option<String>,
}

/// A file for the browser to save.
#[derive(Clone)]
pub(crate) struct Download {
    /// Only letters, digits, `-` and `.`.
    pub(crate) name: String,
    pub(crate) bytes: Bytes,
}

impl Jobs {
    /// Starts a job on a thread of its own, because signing on a token and generating keys block.
    pub(crate) fn start<F: Future<Output = Result<Done, Failure>>>(
        &self,
        tab: Tab,
        title: Text,
        work: impl FnOnce(Job) -> F + Send + 'static,
    ) -> Result<Job, Failure> {
        let mut jobs = self.0.lock();
        if jobs.iter().filter(|job| !job.has_ended()).count() >= RUNNING_MAX {
            return Err(Failure::input(text!(
                "実行中の処理が多すぎます。どれかが終わってから、もう一度操作してください。",
                "Too many jobs are running. Wait until one has ended, then start again.",
            )));
        }
        if jobs.len() >= KEPT_MAX
            && let Some(oldest) = jobs.iter().position(Job::has_ended)
        {
            jobs.remove(oldest);
        }
        let job =
            Job { id: secret(), tab, title, started: now(), state: Arc::default(), ended: CancellationToken::new() };
        let (runtime, own) = (Handle::current(), job.clone());
        std::thread::Builder::new().name("job".to_owned()).stack_size(STACK_BYTES).spawn(move || {
            // It also ends the job if the work panics.
            let _ending = own.ended.clone().drop_guard();
            let outcome = runtime.block_on(async { work(own.clone()).await });
            own.state().outcome = Some(outcome);
        })?;
        jobs.push(job.clone());
        Ok(job)
    }

    pub(crate) fn find(&self, id: &str) -> Result<Job, Failure> {
        self.0.lock().iter().find(|job| job.id == id).cloned().ok_or_else(Failure::gone)
    }

    pub(crate) fn all(&self) -> Vec<Job> {
        self.0.lock().clone()
    }
}

impl Job {
    pub(crate) fn path(&self) -> String {
        format!("/jobs/{}", self.id)
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, JobState> {
        self.state.lock()
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.ended.is_cancelled()
    }

    pub(crate) async fn ended(&self) {
        self.ended.cancelled().await;
    }
}

impl Progress for Job {
    fn note(&self, text: &Text) {
        keep_latest(&mut self.state().notes, text);
    }

    fn warn(&self, text: &Text) {
        keep_latest(&mut self.state().warnings, text);
    }

    fn activity(&self, text: Option<&Text>) {
        let mut state = self.state();
        state.activity = text.cloned();
        state.count = state.count.filter(|_| text.is_some());
    }

    fn count(&self, done: usize, total: usize) {
        self.state().count = Some((done, total));
    }
}

impl Done {
    pub(crate) const fn new(text: Text) -> Self {
        Self { tone: Tone::Good, text, details: None, downloads: Vec::new(), next: None, forward: None }
    }

    /// A result that is another page.
    pub(crate) fn forward(path: String) -> Self {
        Self { forward: Some(path), ..Self::new(text!("", "")) }
    }

    pub(crate) fn tone(self, tone: Tone) -> Self {
        Self { tone, ..self }
    }

    /// Adds a part below the earlier ones.
    pub(crate) fn details(self, view: impl Fn(&Page) -> Markup + Send + Sync + 'static) -> Self {
        let earlier = self.details;
        let both = move |page: &Page| maud::html! { @if let Some(earlier) = &earlier { (earlier(page)) } (view(page)) };
        Self { details: Some(Box::new(both)), ..self }
    }

    pub(crate) fn download(mut self, name: impl Into<String>, bytes: impl Into<Bytes>) -> Self {
        self.downloads.push(Download { name: name.into(), bytes: bytes.into() });
        self
    }

    pub(crate) fn next(self, path: String, text: Text) -> Self {
        Self { next: Some((path, text)), ..self }
    }
}

fn keep_latest(lines: &mut VecDeque<Text>, text: &Text) {
    if lines.len() == LINES_MAX {
        lines.pop_front();
    }
    lines.push_back(text.clone());
}

/// More than one person follows. A further job is refused.
const RUNNING_MAX: usize = 16;
/// Jobs whose results stay in memory. The oldest finished one makes room.
const KEPT_MAX: usize = 64;
/// Notes, and warnings, of one job. Older ones are dropped; a batch's report is complete without them.
const LINES_MAX: usize = 200;
/// As much as a command's main thread has.
const STACK_BYTES: usize = 8 << 20;
