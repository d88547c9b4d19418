//! The reasons why a login would not help, which a holder is told before her PIN. The nodes decide, so a check that gets
//! no answer stops nobody.

use std::time::{Duration, Instant};

use futures::future::join_all;
use tokio::time::timeout;
use warifu_api::{ApiClient, HolderCredential, ProblemCode, StatusAnswer, TerminalShown, TerminalsBody};
use warifu_client::clock::now;
use warifu_client::keys::TerminalKey;
use warifu_pki::{Certificate, PathError, verify_path};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{AnchorKind, Name, UnixMillis};

use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::error_texts::Message;
use crate::shared::holder_state::HolderState;
use crate::shared::sessions::Agent;

/// A person waits for these checks.
const CHECK_DEADLINE: Duration = Duration::from_secs(3);
/// An application that polls must not use up the facility's rate at the coordinators.
const HOLDER_STATUS_LIFE: Duration = Duration::from_secs(2);

impl Agent {
    /// Asks the cluster whether the holder could sign here, and discards a session that it has ended.
    pub(crate) async fn check_holder_status(&self, state: &HolderState) -> Result<(), ErrorBody> {
        let mut known = state.status.lock().await;
        if let Some((_, obstacle)) = known.as_ref().filter(|(at, _)| at.elapsed() < HOLDER_STATUS_LIFE) {
            return obstacle.clone().map_or(Ok(()), Err);
        }
        let credential = async {
            let signer = state.signer.current()?;
            let found = answer(self.coordinators.credential_of_holder(&signer.holder?)).await?;
            (found.credential == signer.credential).then_some(found)
        };
        let session = async {
            let (id, began) = state.session(|session| (session.id, session.statement.not_before))?;
            let is_over = match timeout(CHECK_DEADLINE, self.coordinators.session(id)).await.ok()? {
                Ok(view) => view.closed,
                // Nodes that lag do not know an open session either, so that answer alone ends none.
                Err(error) if error.is(ProblemCode::SessionUnknown) => {
                    state.core.lock().find(id).is_some_and(|session| session.may_be_unopened())
                        || self.has_recovered_since(began).await
                }
                Err(_) => false,
            };
            is_over.then_some(id)
        };
        let (terminal, credential, session) = tokio::join!(self.check_terminal(), credential, session);
        // A login closes the earlier session a moment before it has replaced it here.
        if let Some(closed) = session.filter(|_| terminal.is_ok()) {
            let _no_login = state.login.lock().await;
            state.discard(closed, &self.stores.disk);
        }
        let outcome = match (terminal, credential) {
            (Ok(()), Some(found)) => self.check_holder(&found).await,
            (terminal, _) => terminal,
        };
        *known = Some((Instant::now(), outcome.clone().err()));
        outcome
    }

    /// Refuses a credential that is stopped, or whose signatures this machine would have to discard.
    pub(crate) async fn check_holder(&self, found: &HolderCredential) -> Result<(), ErrorBody> {
        check_credential(found)?;
        let parsed = found.certificates.iter().flatten().map_while(|der| Certificate::parse(der.as_slice()).ok());
        let certificates = Vec::from_iter(parsed);
        let Some((own, above)) = certificates.split_first() else { return Ok(()) };
        let mismatch =
            || verify_path(own, above, &self.trust.authorities().signing, AnchorKind::HpkiSigning, now()).err();
        if mismatch().is_none() || !self.roster.check_now(&self.coordinators).await {
            return Ok(());
        }
        mismatch().and_then(|error| self.unknown_ca(&error)).map_or(Ok(()), Err)
    }

    /// Returns the advice for a certificate that the newest roster within reach does not cover, unless time will mend that.
    pub(crate) fn unknown_ca(&self, error: &PathError) -> Option<ErrorBody> {
        if matches!(error, PathError::NotYetValid { .. }) {
            return None;
        }
        let mut causes = self.roster.problems();
        if causes.is_empty() {
            causes.push("the CA's desk must pin that CA, or load its CRL with its certificate".to_owned());
        }
        Some(
            ErrorBody::with_detail(Code::Refused, format!("{error}; {}", causes.join("; ")))
                .with_message(Message::CaUnknown),
        )
    }

    /// Returns true if the roster shows a recovery after this time. A recovery replaces every store, by orders that
    /// end at the time of its plan.
    async fn has_recovered_since(&self, time: UnixMillis) -> bool {
        self.roster.check_now(&self.coordinators).await;
        let chain = self.roster.chain();
        let later = chain.orders().iter().filter(|order| order.body.not_after > time);
        later.filter(|order| order.body.command.replaces_store()).count() >= chain.cluster().nodes.len()
    }

    /// Checks the logged-in holder whose last check is the oldest. One at a time stays within the facility's rate.
    pub(crate) async fn check_next_session(&self) {
        let logged_in = self.holders().filter(|state| state.has_session());
        let checked = logged_in.filter_map(|state| {
            let at = state.status.try_lock().ok()?.as_ref().map(|(at, _)| *at);
            Some((at, state))
        });
        let next = checked.min_by_key(|(at, _)| *at);
        if let Some((_, state)) = next {
            // She is told the obstacle when she logs in again.
            let _ = self.check_holder_status(&state).await;
        }
    }

    pub(crate) async fn check_terminal(&self) -> Result<(), ErrorBody> {
        check_terminal(&self.coordinators, &self.config.facility, &self.terminal).await
    }

    /// Returns the advice to use paper if every coordinator that responds has `reasons` for it.
    pub(crate) async fn outage(&self, reasons: impl Fn(StatusAnswer) -> Vec<String>) -> Option<ErrorBody> {
        let ask = |one: ApiClient| async move { answer(one.status()).await };
        let all = join_all(self.coordinators.each().into_iter().map(ask)).await;
        let fewest = all.into_iter().flatten().map(reasons).min_by_key(Vec::len).filter(|fewest| !fewest.is_empty())?;
        Some(ErrorBody::with_detail(Code::ClusterUnreachable, fewest.join("; ")).with_message(Message::Outage))
    }
}

pub(crate) async fn check_terminal(
    coordinators: &ApiClient,
    facility: &Name,
    key: &TerminalKey,
) -> Result<(), ErrorBody> {
    let body = TerminalsBody { terminals: vec![shown(facility, key)] };
    let problem = answer(coordinators.check_terminals(&body)).await.and_then(|mut all| all.problems.pop()?);
    problem.map_or(Ok(()), |problem| {
        Err(ErrorBody::with_detail(Code::Refused, problem).with_message(Message::TerminalRefused))
    })
}

fn check_credential(found: &HolderCredential) -> Result<(), ErrorBody> {
    use CredentialState::{Destroyed, Revoked, Suspended};
    let detail = match found.state.known() {
        Some(state @ (Suspended | Revoked | Destroyed)) => format!("the credential is {state}"),
        _ if found.certificate_ends.is_some_and(|ends| ends < now()) => "the certificate has expired".to_owned(),
        _ => return Ok(()),
    };
    Err(ErrorBody::with_detail(Code::Refused, detail).with_message(Message::HolderStopped))
}

pub(crate) fn shown(facility: &Name, key: &TerminalKey) -> TerminalShown {
    TerminalShown { facility: facility.clone(), terminal: key.terminal, key: key.public() }
}

pub(crate) async fn answer<T, E>(call: impl Future<Output = Result<T, E>>) -> Option<T> {
    timeout(CHECK_DEADLINE, call).await.ok()?.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expired_certificate_is_an_obstacle() {
        let found = |ends| HolderCredential {
            credential: [1; 16].into(),
            holder: warifu_testkit::name("dr-1"),
            state: CredentialState::Active.into(),
            certificate_ends: Some(ends),
            common_name: None,
            suite: None,
            certificates: None,
            waiting_cards: Vec::new(),
        };
        assert_eq!(
            [now().minus(1), now().plus(warifu_testkit::DAY)].map(|ends| check_credential(&found(ends)).is_ok()),
            [false, true]
        );
    }
}
