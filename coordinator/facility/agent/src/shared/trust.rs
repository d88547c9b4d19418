//! The CAs whose prescriptions are accepted, and the upkeep of their CRLs.

mod addresses;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::block_in_place;
use warifu_api::ApiClient;
use warifu_client::clock::now;
use warifu_client::crl::{FetchError, Web, fetch_crls};
use warifu_client::error::chain;
use warifu_client::trust::{
    FetchedCrl, LoadError, Loaded, describe, load_anchors, load_crls, load_timestamp_anchors, parse_policy, store_crls,
};
use warifu_client::verify::{CrlRefused, Report, Verifier, VerifyOptions};
use warifu_pki::{Certificate, Crl, Profile, TrustAnchor};
use warifu_protocol::{AnchorKind, RosterChain, Sha256, UnixMillis};

use self::addresses::Addresses;
use crate::shared::config::{TrustConfig, inconsistent, is_url, proxy_of};
use crate::shared::error::AgentError;
use crate::shared::roster::Roster;

/// A CA may issue a CRL before its nextUpdate.
const FETCH_MILLIS: u64 = 60 * 60 * 1000;
/// The wait after a failure, and between two readings of a file.
const RETRY_MILLIS: u64 = 60 * 1000;
/// However many verdicts lack a CRL, its address is asked no more often.
const PAUSE_MILLIS: u64 = 10 * 1000;
/// A pharmacist waits this long for a CRL. The fetch goes on, so that her next try finds it.
const VERDICT_WAIT: Duration = Duration::from_secs(10);
const FETCHES_MAX: usize = 8;

/// The setting `[trust]` at work. All facilities of a gateway share it.
#[derive(Debug)]
pub(crate) struct Trust {
    roster: Arc<Roster>,
    options: VerifyOptions,
    /// Remarks on the CAs of the setting.
    remarks: Vec<String>,
    authorities: Mutex<Arc<Authorities>>,
    web: Web,
    /// The place of the stored CRLs.
    directory: PathBuf,
    sources: Mutex<BTreeMap<String, Source>>,
    /// The sources that the setting does not list.
    found: Addresses,
    /// The sources that are being fetched. No verdict waits for one that has failed the last time, which has `false`.
    fetching: watch::Sender<BTreeMap<String, bool>>,
}

#[derive(Debug, Default)]
struct Source {
    due: UnixMillis,
    problem: Option<String>,
    skipped: Vec<String>,
    /// The hashes of its CRLs that need not be stored again.
    stored: BTreeSet<Sha256>,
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
    fn new(chain: &RosterChain, options: &VerifyOptions, earlier: Option<&Self>) -> Arc<Self> {
        let pinned = &chain.cluster().anchors;
        let mut verifier = Verifier::new(options.clone(), pinned);
        if let Some(earlier) = earlier {
            verifier = verifier.succeeding(&earlier.verifier);
        }
        // A CA that only newer nodes can read must not take the others out of service.
        let signing = TrustAnchor::usable(pinned.iter().filter(|anchor| anchor.kind == AnchorKind::HpkiSigning));
        Arc::new(Self { chain: chain.hash(), signing, verifier })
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
        let (options, mut remarks) = read_options(config)?;
        remarks.extend(cas_of_cards_among_stampers(&options, &roster.chain()));
        let TrustConfig { crls, proxy, .. } = config.cloned().unwrap_or_default();
        let authorities = Authorities::new(&roster.chain(), &options, earlier.map(Self::authorities).as_deref());
        let directory = state.join("crls");
        let found = Addresses::open(state, &authorities.verifier, &crls);
        // A copy that is damaged, or whose CA is no longer trusted, proves nothing.
        for stored in load_crls(&directory, Profile::RelyingParty).unwrap_or_default().usable() {
            let _ = authorities.verifier.add_crl(&stored.crl, now());
        }
        if crls.is_empty() {
            found.add(authorities.verifier.crls_of_listed_cas(now()));
        }
        let source = |name: String| {
            let known = earlier.and_then(|earlier| Some(earlier.sources.lock().get(&name)?.problem.clone()));
            let problem = known.unwrap_or_else(|| Some(format!("{name} has not been fetched yet")));
            (name, Source { problem, ..Source::default() })
        };
        let (web, sources) = (Web::new(proxy_of(proxy.as_deref())?, &[])?, crls.into_iter().map(source).collect());
        let trust = Self {
            roster,
            options,
            remarks,
            authorities: Mutex::new(authorities),
            web,
            directory,
            sources: Mutex::new(sources),
            found,
            fetching: watch::Sender::default(),
        };
        for (name, source) in trust.sources.lock().iter_mut().filter(|(name, _)| !is_url(name)) {
            *source = trust.take(name, read_local(name), None);
        }
        Ok(trust)
    }

    /// Returns the CAs under the roster in force.
    pub(crate) fn authorities(&self) -> Arc<Authorities> {
        let mut authorities = self.authorities.lock();
        let chain = self.roster.chain();
        if authorities.chain != chain.hash() {
            *authorities = Authorities::new(&chain, &self.options, Some(&authorities));
        }
        Arc::clone(&authorities)
    }

    /// Completes the verdicts with the cluster's answers, and with the CRLs that they lack.
    pub(crate) async fn judge(self: &Arc<Self>, verifier: &Verifier, cluster: &ApiClient, reports: &mut [Report]) {
        let missing = block_in_place(|| verifier.missing_crls(reports));
        let urls = BTreeSet::from_iter(missing.iter().map(|address| address.url.clone()));
        let may_have_it = |source: &str| urls.contains(source) || !self.found.has(source);
        if !missing.is_empty() {
            self.found.add(missing);
            // It outlives the request, and a CRL that arrives late serves the next one.
            let (trust, due) = (Arc::clone(self), self.take_due(is_url));
            tokio::spawn(async move { trust.fetch(due, true).await });
        }
        let answers = verifier.check_revocation_at(cluster, reports, now()).await;
        let (mut fetching, end) = (self.fetching.subscribe(), tokio::time::Instant::now() + VERDICT_WAIT);
        while reports.iter().any(Report::lacks_crl) {
            let is_expected = fetching.borrow_and_update().iter().any(|(name, works)| *works && may_have_it(name));
            verifier.judge_again(reports, &answers);
            let lacks_crl = reports.iter().any(Report::lacks_crl);
            if !lacks_crl || !is_expected || tokio::time::timeout_at(end, fetching.changed()).await.is_err() {
                break;
            }
        }
    }

    /// Returns a text for each listed source that fails, wholly or in part, and for each CA that no fresh CRL covers.
    pub(crate) fn problems(&self) -> Vec<String> {
        [self.failures(|name| !self.found.has(name)), self.authorities().verifier.gaps(now())].concat()
    }

    /// Returns what an administrator should know, but needs no alert for. Another source may have a found address's CRL.
    pub(crate) fn remarks(&self) -> Vec<String> {
        let skipped = Vec::from_iter(self.sources.lock().values().flat_map(|source| source.skipped.clone()));
        [self.remarks.clone(), skipped, self.failures(|name| self.found.has(name))].concat()
    }

    fn failures(&self, of: impl Fn(&str) -> bool) -> Vec<String> {
        self.sources.lock().iter().filter(|(name, _)| of(name)).filter_map(|(_, one)| one.problem.clone()).collect()
    }

    /// Returns the problems and remarks that are known without a request. A URL may have any CA's CRL.
    pub(crate) fn offline_warnings(&self) -> Vec<String> {
        let has_url = !self.found.is_empty() || self.sources.lock().keys().any(|name| is_url(name));
        let problems = if has_url { self.failures(|name| !is_url(name)) } else { self.problems() };
        [problems, self.remarks()].concat()
    }

    /// Keeps the CRLs fresh, forever.
    pub(crate) async fn follow(&self) {
        let mut logged = Vec::new();
        loop {
            self.refresh(true).await;
            let problems = [self.problems(), self.remarks()].concat();
            for problem in problems.iter().filter(|problem| !logged.contains(*problem)) {
                tracing::warn!(problem, "[trust] needs attention");
            }
            logged = problems;
            tokio::time::sleep(Duration::from_millis(RETRY_MILLIS)).await;
        }
    }

    /// Fetches the sources that are due.
    pub(crate) async fn refresh(&self, stores: bool) {
        let dropped = self.found.drop_outdated(&self.authorities().verifier);
        self.sources.lock().retain(|name, _| !dropped.contains(name));
        self.fetch(self.take_due(|_| true), stores).await;
    }

    /// Returns the wanted sources that are due, which the caller must then fetch.
    fn take_due(&self, is_wanted: fn(&str) -> bool) -> Vec<String> {
        let (mut sources, mut due) = (self.sources.lock(), Vec::new());
        for url in self.found.urls() {
            sources.entry(url).or_default();
        }
        self.fetching.send_modify(|fetching| {
            for (name, source) in sources.iter().filter(|(name, source)| is_wanted(name) && source.due <= now()) {
                if !fetching.contains_key(name) {
                    fetching.insert(name.clone(), source.problem.is_none() || source.due == UnixMillis(0));
                    due.push(name.clone());
                }
            }
        });
        due
    }

    async fn fetch(&self, names: Vec<String>, stores: bool) {
        if stores && let Err(error) = block_in_place(|| self.found.store()) {
            tracing::warn!(error = chain(&error), "cannot store the addresses of CRLs");
        }
        let fetch = |name: String| async move {
            let fetched = if is_url(&name) {
                fetch_crls(&name, &self.web, Profile::RelyingParty).await
            } else {
                block_in_place(|| read_local(&name))
            };
            let stored = self.sources.lock().get(&name).filter(|_| stores).map(|source| source.stored.clone());
            let mut source = block_in_place(|| self.take(&name, fetched, stored.as_ref()));
            if is_url(&name) {
                source.due = source.due.max(now().plus(PAUSE_MILLIS));
            }
            self.sources.lock().insert(name.clone(), source);
            self.fetching.send_if_modified(|fetching| fetching.remove(&name).is_some());
        };
        futures::stream::iter(names).for_each_concurrent(FETCHES_MAX, fetch).await;
    }

    /// Uses a source's CRLs, stale ones too. With `stored`, it stores those that are not among them.
    fn take(&self, name: &str, fetched: Fetched, stored: Option<&BTreeSet<Sha256>>) -> Source {
        let (authorities, mut latest) = (self.authorities(), BTreeMap::new());
        let add = |crl: &Crl| authorities.verifier.add_crl(crl, now());
        let found = match fetched {
            Ok(found) => found.refine(|one| {
                if add(&one.crl).map_err(|error| chain(&error))? {
                    latest.insert(one.crl.series(), one.crl.next_update());
                }
                Ok(one)
            }),
            Err(error) => return Source { problem: Some(chain(&error)), ..Source::default() },
        };
        let mut source = Source { skipped: describe(&found.skipped), ..Source::default() };
        let mut problems = describe(&found.unusable);
        match latest.into_values().min() {
            None if problems.is_empty() => problems.push(format!("the CRL of {name} is no newer than the one in use")),
            Some(until) if until < now() => {
                let place = found.place_of(|one| one.crl.next_update() == until).unwrap_or(name);
                problems.push(format!("the CRL in {place} has been stale since {until}"));
            }
            Some(until) if is_url(name) => source.due = until.minus(FETCH_MILLIS).min(now().plus(FETCH_MILLIS)),
            _ => {}
        }
        if let Some(stored) = stored {
            let new = found.usable().filter(|one| !stored.contains(&one.crl.hash()));
            match store_crls(&self.directory, new, |crl| !matches!(add(crl), Err(CrlRefused::Untrusted(_)))) {
                Ok(()) => source.stored = found.usable().map(|one| one.crl.hash()).collect(),
                Err(error) => {
                    problems.push(chain(&error));
                    source.due = UnixMillis(0);
                }
            }
        }
        Source { problem: (!problems.is_empty()).then(|| problems.join("; ")), ..source }
    }
}

type Fetched = Result<Loaded<FetchedCrl>, FetchError>;

fn read_local(source: &str) -> Fetched {
    Ok(load_crls(Path::new(source), Profile::RelyingParty)?)
}

/// Returns the CAs and policies of the setting, and the remarks on them.
/// Names each timestamp CA that the cluster pins for cards, since such a CA certifies no timestamp authority.
fn cas_of_cards_among_stampers(options: &VerifyOptions, chain: &RosterChain) -> Vec<String> {
    let of_cards =
        TrustAnchor::usable(chain.cluster().anchors.iter().filter(|one| one.kind != AnchorKind::HpkiSigning));
    let is_of_cards = |ca: &&Certificate| of_cards.iter().any(|pin| pin.certificate.spki_hash() == ca.spki_hash());
    let remark = |ca: &Certificate| {
        format!(
            "`timestamp_anchors` has `{}`, which is a CA of cards; list the CA of the service's timestamps",
            ca.subject()
        )
    };
    options.timestamp_anchors.iter().filter(is_of_cards).map(remark).collect()
}

fn read_options(section: Option<&TrustConfig>) -> Result<(VerifyOptions, Vec<String>), AgentError> {
    let config = section.cloned().unwrap_or_default();
    let invalid = |key: &'static str| {
        move |error: LoadError| inconsistent(format!("has invalid `{key}` in [trust]: {}", chain(&error)))
    };
    let mut anchors = load_anchors(&config.anchors).map_err(invalid("anchors"))?;
    let mut timestamp_anchors =
        load_timestamp_anchors(&config.timestamp_anchors).map_err(invalid("timestamp_anchors"))?;
    let mut crl_signers = load_anchors(&config.crl_signers).map_err(invalid("crl_signers"))?;
    let policies: Result<_, _> = config.policies.iter().map(|text| parse_policy(text)).collect();
    let options = VerifyOptions {
        anchors: anchors.take_usable(),
        policies: policies.map_err(invalid("policies"))?,
        timestamp_anchors: timestamp_anchors.take_usable(),
        crl_signers: crl_signers.take_usable(),
        allow_test_policy: config.allow_test_policy,
        finds_crls: config.crls.is_empty(),
        at: None,
    };
    let mut remarks = [anchors.unused(), timestamp_anchors.unused(), crl_signers.unused()].concat();
    let is_http = |url: &str| ["http://", "https://"].iter().any(|scheme| url.to_ascii_lowercase().starts_with(scheme));
    let unfetchable = config.crls.iter().filter(|source| is_url(source) && !is_http(source));
    remarks.extend(
        unfetchable.map(|url| format!("`crls` has {url}, which cannot be fetched; give an HTTP address or a file")),
    );
    if options.timestamp_anchors.is_empty() {
        remarks.push(
            "no timestamp CA is trusted, so a prescription is not dispensed once its certificate has expired or been \
             revoked; a pharmacy should set `timestamp_anchors` in [trust]"
                .to_owned(),
        );
    }
    Ok((options, remarks))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests fail by panicking")]
mod tests {
    use std::fs;

    use warifu_client::terminal::FollowedRoster;
    use warifu_testkit::{Ca, HOUR, Officers};

    use super::*;

    /// A directory with the certificates of a root and of a signing CA, whose serial number is 2.
    struct Pharmacy {
        directory: tempfile::TempDir,
        root: Ca,
    }

    impl Pharmacy {
        fn new() -> Self {
            let root = Ca::at(AnchorKind::HpkiSigning, "Root", now());
            let ca = root.under(2, "Signing", |_| {});
            let pharmacy = Self { directory: tempfile::tempdir().unwrap(), root };
            fs::create_dir(pharmacy.directory.path().join("lists")).unwrap();
            pharmacy.put("cas", &[pharmacy.root.der.as_slice(), ca.der.as_slice()].concat());
            pharmacy.put("lists/signing.crl", &ca.crl(1, now(), &[]));
            pharmacy
        }

        fn put(&self, name: &str, content: &[u8]) {
            fs::write(self.directory.path().join(name), content).unwrap();
        }

        fn open(&self, settings: &str) -> Result<Trust, AgentError> {
            let mut config: TrustConfig = toml::from_str(settings).unwrap();
            config.resolve_paths(self.directory.path());
            let followed = FollowedRoster::open(Officers::default().found(|_| {}), None, None).unwrap();
            Trust::open(Some(&config), Arc::new(Roster::new(followed)), self.directory.path(), None)
        }
    }

    const LISTED: &str = "anchors = ['cas']\ncrls = ['lists']";

    #[track_caller]
    fn assert_lines(lines: &[String], parts: &[&str]) {
        assert!(
            lines.len() == parts.len() && lines.iter().zip(parts).all(|(line, part)| line.contains(part)),
            "{lines:#?}"
        );
    }

    #[test]
    fn a_url_that_was_not_fetched_is_no_problem_offline() {
        let trust = Pharmacy::new().open("anchors = ['cas']\ncrls = ['absent.crl', 'http://ca.invalid/crl']").unwrap();
        assert_lines(&trust.offline_warnings(), &["absent.crl", "no timestamp CA"]);
    }

    #[test]
    fn a_stale_crl_in_a_directory_is_named_by_its_file() {
        let pharmacy = Pharmacy::new();
        pharmacy.put("lists/root.arl", &pharmacy.root.crl(1, now().minus(30 * 24 * HOUR), &[]));
        let problems = pharmacy.open(LISTED).unwrap().problems();
        assert!(problems[0].contains("root.arl") && problems[0].contains("stale since"), "{problems:?}");
    }

    #[test]
    fn each_setting_is_applied_or_named() {
        let pharmacy = Pharmacy::new();
        let trust =
            pharmacy.open("timestamp_anchors = ['cas']\npolicies = ['1.2.392.1']\nallow_test_policy = true").unwrap();
        assert_lines(&trust.offline_warnings(), &[]);
        let options = trust.options;
        assert_eq!((options.timestamp_anchors.len(), options.policies.len(), options.allow_test_policy), (2, 1, true));
        for key in ["anchors", "timestamp_anchors", "policies"] {
            assert_lines(&[chain(&pharmacy.open(&format!("{key} = ['lists']")).unwrap_err())], &[&format!("`{key}`")]);
        }
    }

    #[test]
    fn uncovered_ca_is_reported_beside_failing_source() {
        let pharmacy = Pharmacy::new();
        pharmacy.put("lists/readme.txt", b"");
        pharmacy.put("lists/root.arl", &pharmacy.root.crl(1, now(), &[]));
        let trust = pharmacy.open(LISTED).unwrap();
        assert_lines(&trust.problems(), &[]);
        assert_lines(&trust.remarks(), &["no timestamp CA", "readme.txt"]);

        let for_itself = pharmacy.root.crl_with(1, now(), &[], |crl| {
            let distribution_point = rcgen::CrlDistributionPoint { uris: vec!["http://ca.invalid/root".to_owned()] };
            crl.issuing_distribution_point =
                Some(rcgen::CrlIssuingDistributionPoint { distribution_point, scope: None });
        });
        pharmacy.put("lists/root.arl", &[for_itself, vec![0x30, 0]].concat());
        assert_lines(&pharmacy.open(LISTED).unwrap().problems(), &["object 2 of", "Signing"]);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_restart_forgets_no_revocation_that_a_restored_ca_has_dropped() {
        let pharmacy = Pharmacy::new();
        for (number, hours, serials) in [(500, 3, &[2][..]), (470, 2, &[]), (471, 1, &[])] {
            pharmacy.put("lists/root.crl", &pharmacy.root.crl(number, now().minus(hours * HOUR), serials));
            let trust = pharmacy.open(LISTED).unwrap();
            trust.refresh(true).await;
            assert_lines(&trust.problems(), &["revoked"]);
        }
    }
}
