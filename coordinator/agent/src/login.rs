//! Logging in: whose card may, for how long, and how programs wait for it.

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
use crate::desk::Agent;
use crate::messages::{HOURS_DEFAULT, SessionAnswer};
use crate::seat::{Seat, has_happened};
use crate::session_state::Session;
use crate::signer::Signer;
use crate::trouble::Trouble;

impl Agent {
    /// Opens a session with the holder's card, which takes the place of an open one. One PIN is one try, and somebody
    /// else's card is refused before it.
    ///
    /// # Errors
    /// [`Trouble`]; then nothing is left of it.
    pub async fn log_in(&self, holder: &Name, hours: u64, pin: Option<Pin>) -> Result<(), Trouble> {
        let seat = self.seat(holder)?;
        let logout = seat.logouts.subscribe();
        let _one = seat.login.lock().await;
        self.log_in_locked(seat, hours, pin, logout).await
    }

    /// Logs a trial card in with the PIN in its file, unless another call has done so meanwhile.
    pub(crate) async fn log_in_unattended(&self, seat: &Seat, hours: u64) -> Result<(), Trouble> {
        let logout = seat.logouts.subscribe();
        let _one = seat.login.lock().await;
        if seat.report().is_some_and(|session| !session.renew) {
            return Ok(());
        }
        self.log_in_locked(seat, hours, None, logout).await
    }

    async fn log_in_locked(
        &self,
        seat: &Seat,
        hours: u64,
        pin: Option<Pin>,
        logout: watch::Receiver<()>,
    ) -> Result<(), Trouble> {
        let outcome = match self.prepare_login(seat, hours, pin).await {
            Ok(login) => self.take_effect(seat, login, logout).await,
            Err(trouble) => Err(trouble),
        };
        let holder = &seat.settings.name;
        match &outcome {
            Ok(()) => {
                let credential = seat.signer.current().map(|signer| signer.credential.to_string());
                tracing::info!(%holder, credential, hours, "logged in");
            }
            Err(trouble) => {
                tracing::warn!(%holder, code = trouble.code, detail = trouble.detail_for_log(), "a login failed");
            }
        }
        outcome
    }

    /// Checks the clock and whose card it is, and only then has the card sign.
    async fn prepare_login(&self, seat: &Seat, hours: u64, pin: Option<Pin>) -> Result<Login, Trouble> {
        let policy = &self.cluster.policy;
        let status = self.coordinators.ask(|client| async move { client.status().await });
        let status = status.await.map_err(|error| Trouble::from(&error))?;
        check_clock(&status, now(), policy.clock_skew_millis_max).map_err(|error| Trouble::from(&error))?;
        let ahead_millis = clock_ahead(&status, now()).unwrap_or(0);
        let (mut card, shown) = block_in_place(|| {
            let mut card = open_card(&seat.settings.card, None)?;
            let shown = show(card.as_mut(), Vec::new())?;
            Ok((card, shown))
        })
        .map_err(|error: CardError| Trouble::from(&error))?;
        let (signer, found) = self.identify(seat, &shown).await?;
        if signer.refuses_clock(ahead_millis) {
            *seat.refused_for_clock.lock() = Some(signer);
            return Err(Trouble::from(&TerminalError::Clock { ahead_millis }));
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
            let pin = pin_for(&seat.settings, card.as_ref(), pin)?;
            let opening = prepare(&terms, &self.terminal, &key, card.as_mut(), &pin, Vec::new())?;
            let secret = SessionSecret::new(opening.statement.clone(), key, &self.cluster);
            Ok::<_, TerminalError>(Login { signer, found, secret, opening })
        });
        login.map_err(|error| Trouble::from(&error))
    }

    /// Finds the card's credential, and refuses it unless it may sign under this name.
    async fn identify(&self, seat: &Seat, card: &CardShown) -> Result<(Signer, Option<HolderCredential>), Trouble> {
        let found = self.coordinators.ask(|client| async move { client.credential_by_card(card).await }).await;
        let (signer, found) = match (seat.signer.current(), found) {
            // A coordinator of the first release cannot tell. The sites still refuse a card of another credential.
            (Some(own), Err(error)) if error.problem().is_some_and(|problem| problem.code() == "not-found") => {
                return Ok((own, None));
            }
            (_, Err(error)) => return Err(Trouble::from(&error)),
            (Some(own), Ok(found)) if own.credential == found.credential => (own, found),
            (Some(own), Ok(found)) => {
                let reason = format!("{} belongs to credential {}", seat.settings.name, own.credential);
                return Err(card_of_another(found.credential, &reason));
            }
            (None, Ok(found)) => {
                let has_it = |other: &&Seat| other.signer.current().is_some_and(|it| it.credential == found.credential);
                let mut others = self.seats().filter(has_it).map(|other| &other.settings);
                if let Some(other) = others.find(|other| are_colleagues(&seat.settings, other)) {
                    return Err(card_of_another(found.credential, &format!("it signs here as {}", other.name)));
                }
                (Signer::new(found.credential), found)
            }
        };
        Ok((signer.with_details(&found), Some(found)))
    }

    /// Has the cluster open the session, and puts it in the place of the holder's earlier ones.
    async fn take_effect(&self, seat: &Seat, login: Login, logout: watch::Receiver<()>) -> Result<(), Trouble> {
        let Login { signer, found, secret, opening } = login;
        // The new session ends the old one, so documents that are being signed get their answers first.
        let _alone = seat.signing.write().await;
        let earlier = seat.sessions.lock().clone();
        for session in &earlier {
            self.finish_unanswered(seat, session, &logout).await;
        }
        let (path, opening) = (seat.directory.join(format!("{}.json", secret.session())), &opening);
        let call = self.coordinators.ask(|client| async move { client.open_session(opening).await });
        let outcome = open_session(&secret, &path, call).await.map_err(|error| Trouble::from(&error));
        if !path.exists() {
            return outcome.map(drop);
        }
        let session = Session::open(path, &self.cluster).map_err(|error| Trouble::from(&error))?;
        if seat.signer.current().is_none() {
            // Release 0.1 may have left documents under this name that another credential signed.
            self.kept.end_except(&seat.settings.name, &[]);
        }
        seat.remember(signer);
        *seat.certificate_ends.lock() = found.and_then(|found| found.certificate_ends);
        let mut sessions = seat.sessions.lock();
        if has_happened(&logout) {
            drop(sessions);
            self.closings.end(&session)?;
            return Err(self.logged_out(&seat.settings.name));
        }
        if outcome.is_ok() {
            sessions.drain(..).for_each(|earlier| earlier.discard());
        }
        sessions.push(Arc::new(session));
        drop(sessions);
        outcome?;
        seat.requests.lock().clear_hours();
        seat.was_asked.store(false, Ordering::Relaxed);
        seat.logins.send_replace(());
        Ok(())
    }

    fn life_millis(&self, hours: u64) -> u64 {
        hours.max(1).saturating_mul(HOUR_MILLIS).min(self.cluster.policy.session_millis_max)
    }

    /// The hours of the holder's next login: what a program asked for, or else those of the session that is renewed.
    pub(crate) fn hours_of_next_login(&self, seat: &Seat) -> u64 {
        let asked = seat.requests.lock().hours(Instant::now());
        let millis = match (asked, seat.session()) {
            (None, Some(session)) => session.statement.not_after.distance(session.statement.not_before),
            (asked, _) => self.life_millis(asked.unwrap_or(HOURS_DEFAULT)),
        };
        millis.div_ceil(HOUR_MILLIS)
    }

    /// Waits for a login that is going on, and says whether the holder needs no other one.
    pub(crate) async fn is_logged_in(&self, holder: &Name) -> bool {
        let Ok(seat) = self.seat(holder) else { return false };
        let _over = seat.login.lock().await;
        seat.report().is_some_and(|session| !session.renew)
    }

    /// Waits for the holder to log in on the agent's own page, which is opened where the configuration wants it.
    pub(crate) async fn wait_for_login(
        &self,
        holder: &Name,
        hours: u64,
        wait: Duration,
    ) -> Result<SessionAnswer, Trouble> {
        let seat = self.seat(holder)?;
        let mut login = seat.logins.subscribe();
        if seat.settings.trial_pin_file.is_some() {
            self.log_in_unattended(seat, hours).await?;
        } else if seat.report().is_none_or(|session| session.renew) {
            seat.requests.lock().add(hours, wait, Instant::now());
            self.open_pin_page(seat);
            // Whoever does not log in in time gets the page's address with the answer.
            let _ = tokio::time::timeout(wait, login.changed()).await;
        }
        self.session(holder)
    }

    /// Opens the PIN page in this machine's browser. Without one, the address is in the answer.
    pub(crate) fn open_pin_page(&self, seat: &Seat) {
        let is_due = self.config.browser && seat.requests.lock().should_open_page(Instant::now());
        if is_due && let Err(error) = open::that_detached(self.login_url(&seat.settings.name)) {
            tracing::warn!(%error, "no browser can be opened");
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

fn card_of_another(credential: CredentialId, reason: &str) -> Trouble {
    Trouble::card_of_another(format!(
        "the card is of credential {credential}, and {reason}; if it is the right card, set `credential` for this holder in the agent's settings and restart the agent"
    ))
}

/// Whether two names are those of two people at one reader, so that one's card must not become the other's at a first
/// login. One person may have two names: under one label, for two kinds of card, or with a trial card's file.
fn are_colleagues(one: &HolderConfig, other: &HolderConfig) -> bool {
    let share_a_reader = one.card == other.card && !one.card.exists();
    share_a_reader && (one.label.is_none() || one.label != other.label)
}

/// The PIN that was typed, or a trial card's from its file, or one that is typed on the reader.
fn pin_for(settings: &HolderConfig, card: &dyn Card, typed: Option<Pin>) -> Result<Pin, CardError> {
    match (typed, &settings.trial_pin_file) {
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
