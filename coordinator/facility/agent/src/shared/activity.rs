//! Refused documents and waiting files, for the log and the status page.
//!
//! A document is identified only by its id, which the nodes also see. Its content, or a file name that is not an id,
//! may identify a patient.

use std::collections::{BTreeSet, VecDeque};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use warifu_protocol::{DocumentId, Name, Sha256, UnixMillis};

use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::result_cache::is_same_day;

/// The latest documents that were not signed.
#[derive(Debug, Default)]
pub(crate) struct Refusals(Mutex<VecDeque<Refusal>>);

/// A document that was not signed. Holder and id are absent if the request had no valid ones.
#[derive(Clone, Debug)]
pub(crate) struct Refusal {
    pub(crate) at: UnixMillis,
    pub(crate) holder: Option<Name>,
    pub(crate) id: Option<DocumentId>,
    pub(crate) failure: ErrorBody,
}

impl Refusal {
    fn is_of(&self, holder: Option<&Name>, id: Option<&DocumentId>) -> bool {
        id.is_some() && (self.holder.as_ref(), self.id.as_ref()) == (holder, id)
    }
}

impl Refusals {
    /// Records a refusal, replacing the document's earlier one, and logs it unless the code is unchanged.
    pub(crate) fn add(&self, holder: Option<&Name>, id: Option<&DocumentId>, failure: &ErrorBody, at: UnixMillis) {
        let mut all = self.0.lock();
        let earlier = all.iter().position(|earlier| earlier.is_of(holder, id)).and_then(|index| all.remove(index));
        all.truncate(REFUSALS_MAX - 1);
        all.push_front(Refusal { at, holder: holder.cloned(), id: id.cloned(), failure: failure.clone() });
        drop(all);
        if earlier.is_none_or(|earlier| earlier.failure.code != failure.code) {
            let (holder, id) = (holder.map(Name::as_str), id.map(DocumentId::as_str));
            let detail = failure.detail_for_log();
            tracing::warn!(holder, id, code = failure.code, detail, "a document was not signed");
        }
    }

    /// Removes a document's refusal once it is signed. `id-in-use` stays, because that content is still unsigned.
    pub(crate) fn signed(&self, holder: &Name, id: &DocumentId) {
        self.0.lock().retain(|refusal| !refusal.is_of(Some(holder), Some(id)) || refusal.failure.is(Code::IdInUse));
    }

    /// Returns the refusals on the day of `now`, latest first.
    pub(crate) fn today(&self, now: UnixMillis) -> Vec<Refusal> {
        self.0.lock().iter().filter(|refusal| is_same_day(refusal.at, now)).cloned().collect()
    }
}

/// Logs requests that access control has refused. Anybody can cause those, and must not fill the log with them.
#[derive(Debug, Default)]
pub(crate) struct RefusalLog(Mutex<Option<Instant>>);

impl RefusalLog {
    pub(crate) fn add(&self, failure: &ErrorBody, origin: Option<&str>) {
        let mut logged = self.0.lock();
        if logged.is_none_or(|at| at.elapsed() >= LOG_PAUSE) {
            *logged = Some(Instant::now());
            tracing::warn!(code = failure.code, origin, "refused a request");
        }
    }
}

/// A watched folder as it was last seen.
#[derive(Clone, Debug, Default)]
pub(crate) struct FolderState {
    pub(crate) error: Option<String>,
    /// Start of the directory listing that is in progress.
    pub(crate) listing_since: Option<Instant>,
    pub(crate) waiting: Vec<(ListedFile, Wait)>,
    /// The latest files that were refused for a check which the signer may waive.
    pub(crate) refused: VecDeque<(ListedFile, ErrorBody)>,
    /// The versions of the files that a person has released since the last listing.
    pub(crate) released: BTreeSet<Sha256>,
}

/// A request in a folder.
#[derive(Clone, Debug)]
pub(crate) struct ListedFile {
    /// It may name a patient.
    pub(crate) path: PathBuf,
    pub(crate) bytes: u64,
    pub(crate) modified: UnixMillis,
    /// It changes with the file, so that a release covers only what the page has shown.
    pub(crate) version: Sha256,
}

impl FolderState {
    /// Returns the reason why the folder's files are not being signed, if there is one.
    pub(crate) fn problem(&self) -> Option<String> {
        let hangs = self.listing_since.is_some_and(|since| since.elapsed() > LISTING_TIME_MAX);
        if hangs { Some("the folder is not responding".to_owned()) } else { self.error.clone() }
    }
}

/// The event that a file in a folder is waiting for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Wait {
    Writer,
    /// Its software has not said that it is complete.
    Completion,
    Login,
    Retry,
}

const LOG_PAUSE: Duration = Duration::from_secs(10);
/// Refusals on the page; older ones are in the log.
const REFUSALS_MAX: usize = 100;
/// A network share whose server is down may block forever without an error.
const LISTING_TIME_MAX: Duration = Duration::from_secs(15);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_is_listed_once_until_it_is_signed() {
        let (refusals, holder, now) = (Refusals::default(), "dr-1".parse().expect("a name"), UnixMillis(0));
        let id = |id: &str| id.parse::<DocumentId>().expect("an id");
        let refuse = |name: &str, code| refusals.add(Some(&holder), Some(&id(name)), &ErrorBody::new(code), now);
        let codes = || refusals.today(now).into_iter().map(|refusal| refusal.failure.code).collect::<Vec<_>>();
        refuse("a", Code::LoginNeeded);
        refuse("a", Code::OutcomeUnknown);
        refuse("b", Code::IdInUse);
        assert_eq!(codes(), ["id-in-use", "outcome-unknown"]);
        ["a", "b"].into_iter().for_each(|name| refusals.signed(&holder, &id(name)));
        assert_eq!(codes(), ["id-in-use"]);
        (0..2 * REFUSALS_MAX).for_each(|number| refuse(&number.to_string(), Code::CsvEmpty));
        assert_eq!((codes().len(), refusals.today(now.plus(24 * 60 * 60 * 1000)).len()), (REFUSALS_MAX, 0));
    }
}
