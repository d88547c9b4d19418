//! A platform with several coordinators: it asks another one when the first cannot be reached or goes away, with the
//! same request.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use warifu_api::{ApiClient, ApiError, SignAnswerBody, SignBody, SignDocument, SignResult};
use warifu_client::error::chain;
use warifu_client::terminal::{Prepared, TerminalError, check_answer};
use warifu_pki::{Certificate, TrustAnchor};
use warifu_protocol::Request;
use warifu_trial::cluster::{LocalCluster, OpenSession};

use super::oracle::{Asked, Oracle};
use crate::load::NotSigned;
use crate::load::request::prepare_checked;

/// Longer than a coordinator tries.
const CALL_DEADLINE: Duration = Duration::from_secs(8);

/// Clients of one platform at all coordinators. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct Platform {
    clients: Vec<ApiClient>,
    oracle: Oracle,
    distrust: Arc<Mutex<Distrust>>,
    /// When each coordinator last signed a single document.
    last_signatures: Arc<Mutex<BTreeMap<usize, Instant>>>,
}

#[derive(Debug, Default)]
struct Distrust {
    /// The coordinator that is cut off.
    place: Option<usize>,
    /// When the documents were sent that such a coordinator answered with a failure.
    refusals: Vec<Instant>,
}

impl Platform {
    /// The clinic's.
    pub(super) fn new(cluster: &LocalCluster, coordinators: u8, oracle: Oracle) -> anyhow::Result<Self> {
        let client = |place| Ok(cluster.client_of(place, LocalCluster::CLIENT_CLINIC, CALL_DEADLINE)?);
        let clients = (0..coordinators.into()).map(client).collect::<anyhow::Result<_>>()?;
        Ok(Self { clients, oracle, distrust: Arc::default(), last_signatures: Arc::default() })
    }

    /// A client, another one with every number, but not that of a distrusted coordinator.
    pub(super) fn client(&self, number: usize) -> &ApiClient {
        let skip = usize::from(self.distrusts(number % self.clients.len()));
        &self.clients[(number + skip) % self.clients.len()]
    }

    /// Names the one coordinator whose failures are not final. To pass over every failure would hide those that no
    /// fault explains.
    pub(super) fn distrust(&self, place: Option<usize>) {
        self.distrust.lock().place = place;
    }

    fn distrusts(&self, place: usize) -> bool {
        self.distrust.lock().place == Some(place)
    }

    /// When the documents were sent that a distrusted coordinator refused. Its light must show that.
    pub(super) fn refusals_passed_over(&self) -> Vec<Instant> {
        self.distrust.lock().refusals.clone()
    }

    /// Has documents signed in one call to one coordinator, and no other: why those that it does not sign are not. What
    /// became of them is in the oracle if it answers; if it does not, the same documents are to be asked for again.
    pub(super) async fn sign_batch(
        &self,
        place: usize,
        batch: &[Prepared],
        anchors: &[TrustAnchor],
    ) -> Result<Vec<String>, ApiError> {
        let document = |one: &Prepared| SignDocument::new(one.xml.clone(), one.request.clone());
        let SignAnswerBody { results, intermediates } =
            self.client(place).sign(&SignBody { documents: batch.iter().map(document).collect() }).await?;
        let above =
            Vec::from_iter(intermediates.iter().flatten().filter_map(|der| Certificate::parse(der.as_slice()).ok()));
        if results.len() != batch.len() {
            self.oracle.lock().broken.push(format!("{} results for {} documents", results.len(), batch.len()));
        }
        let mut unsigned: Vec<String> =
            batch.iter().skip(results.len()).map(|_| "it has no result".to_owned()).collect();
        for (Prepared { xml, request, .. }, result) in batch.iter().zip(results) {
            let request = &request.request;
            let signed = match result {
                SignResult::Failed { problem, .. } => Err(problem.detail),
                SignResult::Signed { xml: signed, signature, .. } => {
                    let checked = check_answer(xml, request, &signed, signature.as_slice(), anchors, &above);
                    checked
                        .map(|_| signed)
                        .map_err(|error| chain(&error))
                        .inspect_err(|reason| self.misled(request, reason))
                }
            };
            unsigned.extend(signed.as_ref().err().cloned());
            self.oracle.lock().requests.push(Asked { request: request.clone(), signed: signed.ok() });
        }
        Ok(unsigned)
    }

    /// Has a fresh document signed under a number of the session: the sets of nodes that a coordinator asked, or why it
    /// is not signed. A coordinator's no is final, and so is its silence beyond its deadline; only one that is gone or
    /// distrusted is passed over.
    pub(super) async fn sign(&self, session: &OpenSession, seq: u32) -> Result<u32, NotSigned> {
        let prepared = prepare_checked(session, seq).map_err(NotSigned::of)?;
        let request = &prepared.request.request;
        for step in 0..self.clients.len() {
            let (place, sent) = ((seq as usize + step) % self.clients.len(), Instant::now());
            let was_distrusted = self.distrusts(place);
            let last_signature = self.last_signatures.lock().get(&place).copied();
            let outcome = prepared.sign(&self.clients[place], &session.anchors).await;
            let has_next = step + 1 < self.clients.len();
            let passes_over = has_next && (was_distrusted || self.distrusts(place));
            match &outcome {
                Err(TerminalError::Api(ApiError::Unreachable { .. })) if has_next => continue,
                Err(TerminalError::Api(ApiError::Deadline { .. })) if passes_over => continue,
                Err(error @ TerminalError::Answer { .. }) => self.misled(request, &chain(error)),
                Err(_) if passes_over => {
                    self.distrust.lock().refusals.push(sent);
                    continue;
                }
                Err(_) => {}
                Ok(_) => {
                    self.last_signatures.lock().insert(place, Instant::now());
                }
            }
            let signed = outcome.as_ref().ok().map(|signed| signed.xml.clone());
            self.oracle.lock().requests.push(Asked { request: request.clone(), signed });
            return outcome.map(|signed| signed.attempts).map_err(|error| NotSigned::of(error).after(last_signature));
        }
        unreachable!("the last client's outcome ends the loop, and there is one")
    }

    /// Notes that the answer to a request failed the terminal's check.
    fn misled(&self, request: &Request, reason: &str) {
        self.oracle.lock().broken.push(format!("document {} of session {}: {reason}", request.seq, request.session));
    }
}
