//! Login: checking the card, choosing the session's length, and waiting for the PIN.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::task::block_in_place;
use warifu_api::{CardShown, HolderCredential};
use warifu_client::card::{Card, CardError, Pin, PinEntry, open_card};
use warifu_client::clock::now;
use warifu_client::keys::{KeyKind, LocalKey};
use warifu_client::terminal::{
    LoginTerms, SessionSecret, TerminalError, check_clock, clock_ahead, open_session, prepare, show,
};
use warifu_protocol::{CredentialId, Name, SessionOpening};

use crate::config::HolderConfig;
use crate::error_body::ErrorBody;
use crate::holder_state::{HolderState, has_logged_out};
use crate::messages::{HOURS_DEFAULT, SessionResponse};
use crate::session_state::Session;
use crate::sessions::Agent;
use crate::signer::Signer;

impl Agent {
    /// Opens a session with the holder's card, replacing any open one. Each call uses at most one PIN try, and another
    /// person's card is refused before the PIN is sent.
    ///
    /// # Errors
    /// Fails if the card, PIN or clock is wrong, or if the cluster does not confirm the session.
    pub async fn log_in(&self, holder: &Name, hours: u64, pin: Option<Pin>) -> Result<(), ErrorBody> {
        let state = self.holder(holder)?;
        let logout = state.logouts.subscribe();
        let _one = state.login.lock().await;
        self.log_in_locked(state, hours, pin, logout).await
    }

    /// Logs a trial card in with the PIN in its file, unless another call has done so meanwhile.
    pub(crate) async fn log_in_unattended(&self, state: &HolderState, hours: u64) -> Result<(), ErrorBody> {
        let logout = state.logouts.subscribe();
        let _one = state.login.lock().await;
        if state.report().is_some_and(|session| !session.renew) {
            return Ok(());
        }
        self.log_in_locked(state, hours, None, logout).await
    }

    async fn log_in_locked(
        &self,
        state: &HolderState,
        hours: u64,
        pin: Option<Pin>,
        logout: watch::Receiver<()>,
    ) -> Result<(), ErrorBody> {
        let outcome = match self.prepare_login(state, hours, pin).await {
            Ok(login) => self.activate(state, login, logout).await,
            Err(failure) => Err(failure),
        };
        let holder = &state.config.name;
        match &outcome {
            Ok(()) => {
                let credential = state.signer.current().map(|signer| signer.credential.to_string());
                tracing::info!(%holder, credential, hours, "logged in");
            }
            Err(failure) => {
                tracing::warn!(%holder, code = failure.code, detail = failure.detail_for_log(), "a login failed");
            }
        }
        outcome
    }

    /// Checks the clock and the card's owner, and only then signs the login statement with the card.
    async fn prepare_login(&self, state: &HolderState, hours: u64, pin: Option<Pin>) -> Result<Login, ErrorBody> {
        let policy = &self.cluster.policy;
        let status = self.coordinators.ask(|client| async move { client.status().await });
        let status = status.await.map_err(|error| ErrorBody::from(&error))?;
        check_clock(&status, now(), policy.clock_skew_millis_max).map_err(|error| ErrorBody::from(&error))?;
        let ahead_millis = clock_ahead(&status, now()).unwrap_or(0);
        let (mut card, shown) = block_in_place(|| {
            let mut card = open_card(&state.config.card, None)?;
            let shown = show(card.as_mut(), Vec::new())?;
            Ok((card, shown))
        })
        .map_err(|error: CardError| ErrorBody::from(&error))?;
        let (signer, found) = self.identify(state, &shown).await?;
        if signer.refuses_clock(ahead_millis) {
            *state.refused_for_clock.lock() = Some(signer);
            return Err(ErrorBody::from(&TerminalError::Clock { ahead_millis }));
        }
        let terms = LoginTerms {
            cluster: self.cluster.cluster,
            credential: signer.credential,
            facility: self.config.facility.clone(),
            not_before: now(),
            life_millis: self.life_millis(hours),
            max_signatures: policy.session_signatures_max,
        };
        let login = block_in_place(|| {
            let key = LocalKey::generate(KeyKind::Ed25519)?;
            let pin = pin_for(&state.config, card.as_ref(), pin)?;
            let opening = prepare(&terms, &self.terminal, &key, card.as_mut(), &pin, Vec::new())?;
            let secret = SessionSecret::new(opening.statement.clone(), key, &self.cluster);
            Ok::<_, TerminalError>(Login { signer, found, secret, opening })
        });
        login.map_err(|error| ErrorBody::from(&error))
    }

    /// Finds the card's credential, and refuses it unless it may sign under this name.
    async fn identify(
        &self,
        state: &HolderState,
        card: &CardShown,
    ) -> Result<(Signer, Option<HolderCredential>), ErrorBody> {
        let found = self.coordinators.ask(|client| async move { client.credential_by_card(card).await }).await;
        let (signer, found) = match (state.signer.current(), found) {
            // A coordinator of the first release cannot look up cards. The nodes still refuse a card of another
            // credential.
            (Some(own), Err(error)) if error.problem().is_some_and(|problem| problem.code() == "not-found") => {
                return Ok((own, None));
            }
            (_, Err(error)) => return Err(ErrorBody::from(&error)),
            (Some(own), Ok(found)) if own.credential == found.credential => (own, found),
            (Some(own), Ok(found)) => {
                let reason = format!("{} is tied to credential {}", state.config.name, own.credential);
                return Err(card_of_another(found.credential, &reason));
            }
            (None, Ok(found)) => {
                let has_it =
                    |other: &&HolderState| other.signer.current().is_some_and(|it| it.credential == found.credential);
                let mut others = self.holders().filter(has_it).map(|other| &other.config);
                if let Some(other) = others.find(|other| are_colleagues(&state.config, other)) {
                    return Err(card_of_another(
                        found.credential,
                        &format!("that credential already signs on this machine as {}", other.name),
                    ));
                }
                (Signer::new(found.credential), found)
            }
        };
        Ok((signer.with_details(&found), Some(found)))
    }

    /// Opens the session in the cluster, and replaces the holder's earlier sessions with it.
    async fn activate(&self, state: &HolderState, login: Login, logout: watch::Receiver<()>) -> Result<(), ErrorBody> {
        let Login { signer, found, secret, opening } = login;
        // The new session ends the old one, so documents that are being signed must finish first.
        let _alone = state.signing.write().await;
        let earlier = state.sessions.lock().clone();
        for session in &earlier {
            self.finish_unanswered(state, session, &logout).await;
        }
        let (path, opening) = (state.directory.join(format!("{}.json", secret.session())), &opening);
        let call = self.coordinators.ask(|client| async move { client.open_session(opening).await });
        let outcome = open_session(&secret, &path, call).await.map_err(|error| ErrorBody::from(&error));
        if !path.exists() {
            return outcome.map(drop);
        }
        let session = Session::open(path, &self.cluster).map_err(|error| ErrorBody::from(&error))?;
        if state.signer.current().is_none() {
            // Release 0.1 may have left documents under this name that another credential signed.
            self.results.remove_except(&state.config.name, &[]);
        }
        state.remember(signer);
        *state.certificate_ends.lock() = found.and_then(|found| found.certificate_ends);
        let mut sessions = state.sessions.lock();
        if has_logged_out(&logout) {
            drop(sessions);
            self.closings.end(&session)?;
            return Err(self.logged_out(&state.config.name));
        }
        if outcome.is_ok() {
            sessions.drain(..).for_each(|earlier| earlier.discard());
        }
        sessions.push(Arc::new(session));
        drop(sessions);
        outcome?;
        state.requests.lock().clear_hours();
        state.was_asked.store(false, Ordering::Relaxed);
        state.logins.send_replace(());
        Ok(())
    }

    fn life_millis(&self, hours: u64) -> u64 {
        hours.max(1).saturating_mul(HOUR_MILLIS).min(self.cluster.policy.session_millis_max)
    }

    /// Returns the hours of the next login: those that an application requested, or else those of the current session.
    pub(crate) fn hours_of_next_login(&self, state: &HolderState) -> u64 {
        let asked = state.requests.lock().hours(Instant::now());
        let millis = match (asked, state.session()) {
            (None, Some(session)) => session.statement.not_after.distance(session.statement.not_before),
            (asked, _) => self.life_millis(asked.unwrap_or(HOURS_DEFAULT)),
        };
        millis.div_ceil(HOUR_MILLIS)
    }

    /// Waits for any login in progress. Returns true if the holder then has a session that is not due for renewal.
    pub(crate) async fn is_logged_in(&self, holder: &Name) -> bool {
        let Ok(state) = self.holder(holder) else { return false };
        let _over = state.login.lock().await;
        state.report().is_some_and(|session| !session.renew)
    }

    /// Waits for the holder to log in on the PIN page, and opens that page if the configuration allows it.
    pub(crate) async fn wait_for_login(
        &self,
        holder: &Name,
        hours: u64,
        wait: Duration,
    ) -> Result<SessionResponse, ErrorBody> {
        let state = self.holder(holder)?;
        let mut login = state.logins.subscribe();
        if state.config.trial_pin_file.is_some() {
            self.log_in_unattended(state, hours).await?;
        } else if state.report().is_none_or(|session| session.renew) {
            state.requests.lock().add(hours, wait, Instant::now());
            self.open_pin_page(state);
            // After a timeout, the response carries the URL of the PIN page.
            let _ = tokio::time::timeout(wait, login.changed()).await;
        }
        self.session(holder)
    }

    /// Opens the PIN page in this machine's browser. If that fails, the response still carries the URL.
    pub(crate) fn open_pin_page(&self, state: &HolderState) {
        let is_due = self.config.browser && state.requests.lock().should_open_page(Instant::now());
        if is_due && let Err(error) = open::that_detached(self.login_url(&state.config.name)) {
            tracing::warn!(%error, "cannot open a browser for the PIN page");
        }
    }
}

/// A login that the card has signed.
struct Login {
    signer: Signer,
    found: Option<HolderCredential>,
    secret: SessionSecret,
    opening: SessionOpening,
}

fn card_of_another(credential: CredentialId, reason: &str) -> ErrorBody {
    ErrorBody::card_of_another(format!(
        "the card belongs to credential {credential}, but {reason}; if this is the right card, set `credential` for \
         this holder in the agent's configuration and restart the agent"
    ))
}

/// Returns true if two names belong to different people who share a reader. A first login must not tie one's card to
/// the other's name. One person may have two names: with the same label, for two kinds of card, or with a trial card's
/// file.
fn are_colleagues(one: &HolderConfig, other: &HolderConfig) -> bool {
    let share_a_reader = one.card == other.card && !one.card.exists();
    share_a_reader && (one.label.is_none() || one.label != other.label)
}

/// The PIN that was typed, or a trial card's from its file, or one that is typed on the reader.
fn pin_for(config: &HolderConfig, card: &dyn Card, typed: Option<Pin>) -> Result<Pin, CardError> {
    match (typed, &config.trial_pin_file) {
        (Some(pin), _) => Ok(pin),
        (None, Some(path)) if card.describe().trial => Ok(Pin::from_file(path)?),
        (None, _) if card.describe().pin_entry == PinEntry::Reader => Ok(Pin::on_reader()),
        (None, _) => Err(warifu_client::card::PinError::Malformed.into()),
    }
}

const HOUR_MILLIS: u64 = 60 * 60 * 1000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_names_at_one_reader_are_two_people_unless_they_have_one_label() {
        let holder = |label: Option<&str>, card: &str| HolderConfig {
            name: "dr".parse().expect("a name"),
            label: label.map(str::to_owned),
            credential: None,
            card: card.into(),
            trial_pin_file: None,
        };
        assert!(are_colleagues(&holder(Some("A"), "mnc"), &holder(Some("B"), "mnc")));
        assert!(are_colleagues(&holder(None, "hpki"), &holder(None, "hpki")));
        assert!(!are_colleagues(&holder(Some("A"), "mnc"), &holder(Some("A"), "mnc")));
        assert!(!are_colleagues(&holder(None, "mnc"), &holder(None, "hpki")));
    }
}
