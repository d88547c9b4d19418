//! The CAs whose prescriptions are accepted, and the upkeep of their CRLs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use parking_lot::Mutex;
use tokio::task::block_in_place;
use warifu_client::clock::now;
use warifu_client::crl::{FetchError, FetchedCrl, Web, fetch_crls, parse_crls};
use warifu_client::error::chain;
use warifu_client::files::{self, MODE_SECRET};
use warifu_client::terminal::trust_anchors;
use warifu_client::verify::{Verifier, VerifyOptions, load_anchors};
use warifu_pki::{Certificate, Crl, TrustAnchor};
use warifu_protocol::{AnchorKind, RosterChain, Sha256, UnixMillis};

use crate::shared::config::{TrustConfig, inconsistent, is_url, proxy_of};
use crate::shared::error::AgentError;
use crate::shared::roster::Roster;

/// A CA may issue a CRL before its nextUpdate.
const FETCH_MILLIS: u64 = 60 * 60 * 1000;
/// The wait after a failure, and between two readings of a file.
const RETRY_MILLIS: u64 = 60 * 1000;
const FETCHES_MAX: usize = 8;

/// The setting `[trust]` at work. All facilities of a gateway share it.
#[derive(Debug)]
pub(crate) struct Trust {
    roster: Arc<Roster>,
    /// The CAs of the setting.
    anchors: Vec<Certificate>,
    authorities: Mutex<Arc<Authorities>>,
    web: Web,
    /// Keeps the latest CRLs, so that a restart forgets no revocation.
    directory: PathBuf,
    sources: Mutex<BTreeMap<String, Source>>,
}

#[derive(Debug)]
struct Source {
    due: UnixMillis,
    problem: Option<String>,
}

/// The trusted CAs under one roster chain.
#[derive(Debug)]
pub(crate) struct Authorities {
    chain: Sha256,
    /// The CAs that the certificates in the coordinators' responses must chain to.
    pub(crate) signing: Vec<TrustAnchor>,
    pub(crate) verifier: Verifier,
}

impl Authorities {
    fn new(chain: &RosterChain, others: &[Certificate], earlier: Option<&Self>) -> Arc<Self> {
        let pinned = &chain.cluster().anchors;
        let mut verifier = Verifier::new(VerifyOptions { anchors: others.to_vec(), at: None }, pinned);
        if let Some(earlier) = earlier {
            verifier = verifier.succeeding(&earlier.verifier);
        }
        // A CA that only newer nodes can read must not take the others out of service.
        let signing = pinned.iter().filter(|anchor| anchor.kind == AnchorKind::HpkiSigning);
        let signing = signing.flat_map(|anchor| trust_anchors(std::slice::from_ref(anchor)).unwrap_or_default());
        Arc::new(Self { chain: chain.hash(), signing: signing.collect(), verifier })
    }
}

impl Trust {
    /// Reads the anchors, and the CRLs that are on this machine. It writes nothing, and sends no request.
    pub(crate) fn open(
        config: Option<&TrustConfig>,
        roster: Arc<Roster>,
        state: &Path,
        earlier: Option<&Self>,
    ) -> Result<Self, AgentError> {
        let TrustConfig { anchors, crls, proxy } = config.cloned().unwrap_or_default();
        let anchors = load_anchors(&anchors)
            .map_err(|error| inconsistent(format!("has invalid `anchors` in [trust]: {error:#}")))?;
        let authorities = Authorities::new(&roster.chain(), &anchors, earlier.map(Self::authorities).as_deref());
        let directory = state.join("crls");
        let stored = files::files_in(&directory, &["crl"]).unwrap_or_default();
        for der in
            stored.iter().filter(|_| !crls.is_empty()).flat_map(|file| files::read_crls(file).unwrap_or_default())
        {
            // A copy that is damaged, or whose CA is no longer trusted, proves nothing.
            let _ = Crl::parse(&der).map(|crl| authorities.verifier.add_crl(crl, now()));
        }
        let source = |name: String| {
            let known = earlier.and_then(|earlier| Some(earlier.sources.lock().get(&name)?.problem.clone()));
            let problem = known.unwrap_or_else(|| Some(format!("{name} has not been fetched yet")));
            (name, Source { due: UnixMillis(0), problem })
        };
        let (web, sources) = (Web::new(proxy_of(proxy.as_deref())?, &[])?, crls.into_iter().map(source).collect());
        let trust = Self {
            roster,
            anchors,
            authorities: Mutex::new(authorities),
            web,
            directory,
            sources: Mutex::new(sources),
        };
        for (name, source) in trust.sources.lock().iter_mut().filter(|(name, _)| !is_url(name)) {
            source.problem = trust.take(name, read_local(name), false).err();
        }
        Ok(trust)
    }

    /// Returns the CAs under the roster in force.
    pub(crate) fn authorities(&self) -> Arc<Authorities> {
        let mut authorities = self.authorities.lock();
        let chain = self.roster.chain();
        if authorities.chain != chain.hash() {
            *authorities = Authorities::new(&chain, &self.anchors, Some(&authorities));
        }
        Arc::clone(&authorities)
    }

    /// Returns a text for each source that has not given a fresh CRL, or else for each CA that no source covers.
    pub(crate) fn problems(&self) -> Vec<String> {
        let of_sources = Vec::from_iter(self.sources.lock().values().filter_map(|source| source.problem.clone()));
        let lacks = |name| {
            format!("`crls` in [trust] has no fresh CRL of `{name}`, so revocation is not checked below that CA")
        };
        if of_sources.is_empty() {
            self.authorities().verifier.without_crl(now()).into_iter().map(lacks).collect()
        } else {
            of_sources
        }
    }

    /// Returns those of the [`Self::problems`] that are known without a request. A URL may have any CA's CRL.
    pub(crate) fn offline_problems(&self) -> Vec<String> {
        if !self.sources.lock().keys().any(|name| is_url(name)) {
            return self.problems();
        }
        self.sources
            .lock()
            .iter()
            .filter(|(name, _)| !is_url(name))
            .filter_map(|(_, file)| file.problem.clone())
            .collect()
    }

    /// Keeps the CRLs fresh, forever.
    pub(crate) async fn follow(&self) {
        let mut logged = Vec::new();
        loop {
            self.refresh(true).await;
            let problems = self.problems();
            for problem in problems.iter().filter(|problem| !logged.contains(*problem)) {
                tracing::warn!(problem, "a CRL of [trust] cannot be renewed");
            }
            logged = problems;
            tokio::time::sleep(Duration::from_millis(RETRY_MILLIS)).await;
        }
    }

    /// Fetches the sources that are due.
    pub(crate) async fn refresh(&self, stores: bool) {
        let due = Vec::from_iter(
            self.sources.lock().iter().filter(|(_, source)| source.due <= now()).map(|(name, _)| name.clone()),
        );
        let fetch = |name: String| async move {
            let (fetched, pause) = if is_url(&name) {
                (vec![fetch_crls(&name, &self.web).await], FETCH_MILLIS)
            } else {
                (block_in_place(|| read_local(&name)), 0)
            };
            let taken = block_in_place(|| self.take(&name, fetched, stores));
            let due = taken.as_ref().map_or(UnixMillis(0), |until| until.minus(FETCH_MILLIS).min(now().plus(pause)));
            self.sources.lock().insert(name, Source { due, problem: taken.err() });
        };
        futures::stream::iter(due).for_each_concurrent(FETCHES_MAX, fetch).await;
    }

    /// Uses a source's CRLs, stale ones too. Returns the time until which all of them are fresh.
    fn take(&self, name: &str, all: Vec<Fetched>, stores: bool) -> Result<UnixMillis, String> {
        let (mut latest, mut problem) = (BTreeMap::new(), all.iter().find_map(|one| Some(chain(one.as_ref().err()?))));
        for FetchedCrl { der, crl } in all.into_iter().flatten().flatten() {
            let (path, until) = (self.directory.join(format!("{}.crl", crl.series())), crl.next_update());
            match self.authorities().verifier.add_crl(crl, now()) {
                Ok(true) => drop(latest.insert(path, (der, until))),
                Ok(false) => {}
                Err(error) => problem = Some(format!("{name}: {error}")),
            }
        }
        for (path, (der, _)) in latest.iter().filter(|_| stores) {
            if !std::fs::read(path).is_ok_and(|stored| stored == *der) {
                let stored =
                    files::make_directory(&self.directory).and_then(|()| files::replace(path, der, MODE_SECRET));
                problem = problem.or_else(|| stored.err().map(|error| chain(&error)));
            }
        }
        match (problem, latest.values().map(|(_, until)| *until).min()) {
            (Some(problem), _) => Err(problem),
            (None, None) => Err(format!("the CRL of {name} is no newer than the one in use")),
            (None, Some(until)) if until < now() => Err(format!("a CRL of {name} has been stale since {until}")),
            (None, Some(until)) => Ok(until),
        }
    }
}

type Fetched = Result<Vec<FetchedCrl>, FetchError>;

/// Reads each file of a directory on its own, so that a damaged one hides no revocation in the others.
fn read_local(source: &str) -> Vec<Fetched> {
    let read = |file: PathBuf| parse_crls(files::read_crls(&file)?, &file.display().to_string());
    files::crls::crl_files(Path::new(source)).into_iter().map(read).collect()
}

#[cfg(test)]
mod tests {
    use warifu_client::terminal::FollowedRoster;
    use warifu_testkit::Officers;

    use super::*;

    #[test]
    fn a_url_that_was_not_fetched_is_no_problem_offline() {
        let source = |name: &str| (name.to_owned(), Source { due: UnixMillis(0), problem: Some(name.to_owned()) });
        let followed = FollowedRoster::open(Officers::default().found(|_| {}), None, None).expect("opens");
        let trust = Trust::open(None, Arc::new(Roster::new(followed)), Path::new("nowhere"), None).expect("opens");
        *trust.sources.lock() = ["absent.crl", "http://ca.example/crl"].map(source).into();
        assert_eq!(trust.offline_problems(), ["absent.crl"]);
    }
}
