//! Login: checking the card, choosing the session's length, and waiting for the PIN.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tokio::task::block_in_place;
use warifu_agent_core::{Outcome, Purpose};
use warifu_api::{ApiError, CardShown, HolderCredential, Problem, ProblemCode};
use warifu_client::card::{CardChoice, Pin};
use warifu_client::clock::now;
use warifu_client::files::{self, MODE_SECRET};
use warifu_client::handover::read_handovers;
use warifu_client::keys::{KeyKind, LocalKey};
use warifu_client::terminal::{
    LoginTerms, SessionSecret, TerminalError, check_clock, clock_ahead, countersign, open_session,
};
use warifu_protocol::canonical::sha256;
use warifu_protocol::directory::CARD_NOTICE_MILLIS;
use warifu_protocol::limits::HOUR_MILLIS;
use warifu_protocol::request_id::RequestId;
use warifu_protocol::{Blob, CertificateHash, CredentialId, Name, Policy, Statement, UnixMillis};

use crate::shared::cards::{card_end, card_hash, pin_for, read_card};
use crate::shared::config::HolderConfig;
use crate::shared::disk::{ROOM_BYTES, probe};
use crate::shared::driver::Work;
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::error_texts::Message;
use crate::shared::holder_state::HolderState;
use crate::shared::messages::{HOURS_DEFAULT, SessionResponse};
use crate::shared::obstacles::answer;
use crate::shared::session_state::{SessionFiles, card_path, erase_session};
use crate::shared::sessions::Agent;
use crate::shared::signer::{Signer, SignerDetails};

impl Agent {
    /// Opens a session with the holder's card, replacing any open one. Each call uses at most one PIN try, and another
    /// person's card is refused before the PIN is sent.
    ///
    /// # Errors
    /// Fails if the card, PIN or clock is wrong, or if the cluster does not confirm the session.
    pub async fn log_in(&self, holder: &Name, hours: u64, pin: Option<Pin>) -> Result<(), ErrorBody> {
        let state = self.holder(holder)?;
        let (work, _one) = begin_login(&state).await;
        self.complete(work, self.prepare_login(&state, hours, pin).await).await
    }

    /// Logs a trial card in with the PIN in its file, unless another call has done so meanwhile.
    pub(crate) async fn log_in_unattended(&self, state: &HolderState, hours: u64) -> Result<(), ErrorBody> {
        let (work, _one) = begin_login(state).await;
        if state.report().is_some_and(|session| !session.renew) {
            return Ok(());
        }
        self.complete(work, self.prepare_login(state, hours, None).await).await
    }

    /// Activates a login that was signed, and logs the outcome.
    async fn complete(&self, work: Work<'_>, signed: Result<(LoginOffer, Blob), ErrorBody>) -> Result<(), ErrorBody> {
        let state = work.state;
        let outcome = match signed {
            Ok((offer, card_signature)) => self.activate(work, offer, card_signature).await,
            Err(failure) => Err(failure),
        };
        let holder = &state.config.name;
        match &outcome {
            Ok(()) => {
                let credential = state.signer.current().map(|signer| signer.credential.to_string());
                let hours = state.session(|session| hours_of(&session.statement));
                tracing::info!(%holder, credential, hours, "logged in");
            }
            Err(failure) => {
                let (detail, request_id) = (failure.detail_for_log(), failure.request_id.map(tracing::field::display));
                tracing::warn!(%holder, code = failure.code, detail, request_id, "a login failed");
            }
        }
        outcome
    }

    /// Checks the clock and the card's owner, and only then signs the login statement with the card.
    async fn prepare_login(
        &self,
        state: &HolderState,
        hours: u64,
        pin: Option<Pin>,
    ) -> Result<(LoginOffer, Blob), ErrorBody> {
        let ahead_millis = self.check_clock().await?;
        let (mut card, shown) = read_card(&self.card_of(state).await)?;
        let offer = self.offer(state, hours, shown, ahead_millis).await?;
        let signature = block_in_place(|| {
            let pin = pin_for(card.as_ref(), pin, state.config.trial_pin_file.as_deref())?;
            card.sign(&pin, &offer.statement.message())
        })?;
        Ok((offer, Blob(signature)))
    }

    /// Returns the holder's own card, if several lie on the readers.
    pub(crate) async fn card_of(&self, state: &HolderState) -> CardChoice {
        let mut each = self.cards(Some(state)).each();
        if each.len() > 1 {
            for card in &each {
                if let Ok((_, shown)) = read_card(card)
                    && self.identify(state, &shown).await.is_ok()
                {
                    return card.clone();
                }
            }
        }
        each.swap_remove(0)
    }

    /// Returns the CA's identifier of the holder whose card is on the reader.
    pub(crate) async fn holder_of_card(&self) -> Result<Name, ErrorBody> {
        let (_, shown) = read_card(&self.cards(None).first())?;
        Ok(self.coordinators.credential_by_card(&shown).await?.holder)
    }

    /// Refuses a cluster that takes no logins, and a clock that the policy does not allow. Returns the milliseconds by which
    /// that is ahead of the nodes'.
    pub(crate) async fn check_clock(&self) -> Result<i64, ErrorBody> {
        let status = self.coordinators.status().await?;
        check_clock(&status, now(), self.roster.clock_skew_millis_max())
            .map_err(|error| self.name_clock(ErrorBody::from(error)))?;
        let (ahead_millis, start) = (clock_ahead(&status, now()).unwrap_or(0), Instant::now());
        while !status.login_reasons.is_empty()
            && let Some(outage) = self.outage(|status| status.login_reasons).await
        {
            if start.elapsed() > ELECTION_WAIT || self.is_in_outage.load(Ordering::Relaxed) {
                return Err(outage);
            }
            tokio::time::sleep(ELECTION_WAIT / 16).await;
        }
        Ok(ahead_millis)
    }

    /// Checks the card's owner, and generates a session key and the statement that the card is to sign.
    pub(crate) async fn offer(
        &self,
        state: &HolderState,
        hours: u64,
        card: CardShown,
        ahead_millis: i64,
    ) -> Result<LoginOffer, ErrorBody> {
        let (identified, terminal, checked, _) = tokio::join!(
            self.identify(state, &card),
            self.check_terminal(),
            answer(self.coordinators.check_card(&card)),
            self.roster.check_now(&self.coordinators)
        );
        let ((signer, found), checked) = (terminal.and(identified)?, checked.unwrap_or_default());
        if let Some(problem) = checked.problem {
            return Err(ErrorBody::card_stopped(problem, checked.usable_from));
        }
        self.check_holder(&found).await?;
        block_in_place(|| probe(&self.config.state, ROOM_BYTES)).map_err(|error| self.disk_failed(&error))?;
        let details = SignerDetails {
            certificate_ends: found.certificate_ends,
            certificate: found
                .certificates
                .iter()
                .flatten()
                .next()
                .map(|own| CertificateHash::new(sha256(own.as_slice()))),
            waiting_cards: found.waiting_cards.clone(),
            card_ends: card_end(card.card_certificate.as_slice()),
            handover_ends: self.handover_end(signer.credential, &card.card_certificate).await,
            name: checked.name,
        };
        if signer.refuses_clock(ahead_millis) {
            *state.refused_for_clock.lock() = Some(signer);
            return Err(self.name_clock(ErrorBody::from(TerminalError::Clock { ahead_millis })));
        }
        let terms = LoginTerms {
            cluster: self.roster.configured().cluster,
            credential: signer.credential,
            facility: self.config.facility.clone(),
            not_before: now(),
            life_millis: self.life_millis(hours),
            max_signatures: self.session_limit(|policy| policy.session_signatures_max),
        };
        let key = LocalKey::generate(KeyKind::Ed25519).map_err(TerminalError::Key)?;
        Ok(LoginOffer { statement: terms.statement(&self.terminal, &key), signer, card, details, key })
    }

    /// Returns the end of a card's handover code. It asks the nodes only for a card whose holder would be reminded.
    async fn handover_end(&self, credential: CredentialId, certificate: &Blob) -> Option<UnixMillis> {
        card_end(certificate.as_slice()).filter(|ends| *ends < now().plus(CARD_NOTICE_MILLIS))?;
        let known = answer(read_handovers(&self.coordinators, &self.roster.chain(), credential)).await?;
        let card = card_hash(certificate);
        let own = known.handovers.iter().rfind(|one| one.holds_at(now()) && one.card.as_bytes() == card.as_bytes());
        own.map(|one| one.not_after)
    }

    /// Opens the session of an offer that a card on another machine has signed.
    #[cfg(feature = "gateway")]
    pub(crate) async fn accept(&self, holder: &Name, offer: LoginOffer, card_signature: Blob) -> Result<(), ErrorBody> {
        let state = self.holder(holder)?;
        let (work, _one) = begin_login(&state).await;
        // A reload may have given the name to somebody else since the offer.
        let is_hers = if state.by_card() {
            offer.signer.holder.as_ref() == Some(holder)
        } else {
            state.signer.current().is_some_and(|own| own.credential == offer.signer.credential)
        };
        if !is_hers {
            return Err(ErrorBody::with_detail(Code::CardRefused, "the name now belongs to another credential"));
        }
        self.complete(work, Ok((offer, card_signature))).await
    }

    /// Finds the card's credential, and refuses it unless it may sign under this name.
    async fn identify(&self, state: &HolderState, card: &CardShown) -> Result<(Signer, HolderCredential), ErrorBody> {
        let found = self.coordinators.credential_by_card(card).await?;
        let name = &state.config.name;
        let reason = match state.config.credential.filter(|_| !state.by_card()) {
            Some(own) if own != found.credential => Some(format!("{name} is tied to credential {own}")),
            None if found.holder != *name => {
                Some(format!("the CA knows its holder as {}, not as {name}", found.holder))
            }
            _ => None,
        };
        if let Some(reason) = reason {
            return Err(card_of_another(found.credential, &reason));
        }
        // A name that is the CA's identifier follows the holder to a new credential.
        let known = state.signer.current().filter(|own| own.credential == found.credential);
        let signer = known.unwrap_or_else(|| Signer::new(found.credential));
        Ok((signer.with_details(&found), found))
    }

    /// A stored session may be from a time when the name stood for another credential. It signs until its end, unless the CA
    /// knows somebody else by that name.
    pub(crate) async fn check_stored_signer(&self, state: &HolderState) -> Result<(), ErrorBody> {
        let HolderConfig { name, credential, .. } = &state.config;
        let stored =
            state.signer.current().filter(|signer| credential.is_none() && signer.holder.as_ref() != Some(name));
        let Some(stored) = stored else { return Ok(()) };
        let found = self.coordinators.credential_of_holder(name).await.map(|found| found.credential);
        let is_free = names_nobody_else(found, stored.credential)?;
        if is_free { Ok(()) } else { Err(self.login_needed(name)) }
    }

    /// Opens the session in the cluster, and replaces the holder's earlier sessions with it.
    async fn activate(&self, mut work: Work<'_>, offer: LoginOffer, card_signature: Blob) -> Result<(), ErrorBody> {
        let (LoginOffer { statement, signer, card, details, key }, state) = (offer, work.state);
        let opening =
            countersign(statement.clone(), card, card_signature, &self.terminal, &key).map_err(TerminalError::Key)?;
        let secret = SessionSecret::new(statement, key, self.roster.chain().cluster());
        for (outcome, request_id) in self.drive(&mut work, Vec::new()).await.outcomes {
            if let Outcome::NotSigned(_, ErrorBody { code, .. }) = outcome {
                let (holder, request_id) = (&state.config.name, request_id.map(tracing::field::display));
                tracing::warn!(%holder, request_id, code, "a new login is replacing the session while a document's outcome is unknown");
            }
        }
        let (path, opening) = (state.directory.join(format!("{}.json", secret.session())), &opening);
        files::make_directory(&state.directory).map_err(|error| self.disk_failed(&error))?;
        if self.at_gateway {
            let card = files::json_bytes(&card_hash(&opening.card_certificate));
            block_in_place(|| files::replace(&card_path(&path), &card, MODE_SECRET))
                .map_err(|error| self.disk_failed(&error))?;
        }
        let call = self.coordinators.open_session(opening);
        let outcome = open_session(&secret, &path, call).await;
        let is_unopened = !path.exists() || matches!(outcome, Err(TerminalError::File(_)));
        let request_id = Some(RequestId::of_login(secret.session()));
        let outcome = outcome.map_err(|error| ErrorBody { request_id, ..self.session_failed(error) });
        if is_unopened {
            erase_session(&path, &self.stores.disk);
            return outcome.map(drop);
        }
        if state.signer.current().is_none_or(|own| own.credential != signer.credential) {
            // Documents under this name, such as those that release 0.1 left, may be another credential's.
            state.core.lock().drop_documents();
            self.stores.results.remove_except(&state.config.name, &[]);
        }
        let stored = self.stores.disk.erase_leftovers().and_then(|()| state.signer.store(signer, details));
        let session = stored
            .map_err(TerminalError::File)
            .and_then(|()| SessionFiles::open(path.clone(), self.roster.chain().cluster()));
        let session = session.map_err(|error| {
            // No logout would find this session, and the next start would resume it.
            self.stores.closings.close(&secret);
            erase_session(&path, &self.stores.disk);
            self.session_failed(error)
        })?;
        let mut core = state.core.lock();
        match core.open(work.place(), session, outcome.is_ok()) {
            Ok(earlier) => earlier.iter().for_each(|earlier| earlier.files.erase(&self.stores.disk)),
            Err(session) => {
                drop(core);
                self.stores.closings.end(&session, &self.stores.disk);
                return Err(self.logged_out(&state.config.name));
            }
        }
        drop(core);
        outcome?;
        if let Ok(mut status) = state.status.try_lock() {
            *status = None;
        }
        state.requests.lock().clear_hours();
        state.was_asked.store(false, Ordering::Relaxed);
        state.logins.send_replace(());
        Ok(())
    }

    fn life_millis(&self, hours: u64) -> u64 {
        hours.max(1).saturating_mul(HOUR_MILLIS).min(self.session_limit(|policy| policy.session_millis_max))
    }

    /// Returns a limit of the policy on sessions. A gateway also stays within its own files: the holders' machines reach no
    /// coordinator, and would refuse a login beyond theirs.
    fn session_limit<T: Ord>(&self, limit: impl Fn(&Policy) -> T) -> T {
        let current = limit(&self.roster.chain().cluster().policy);
        if self.at_gateway { current.min(limit(&self.roster.configured().policy)) } else { current }
    }

    /// Returns the hours of the next login: those that an application requested, or else those of the current session.
    pub(crate) fn hours_of_next_login(&self, state: &HolderState) -> u64 {
        let asked = state.requests.lock().hours(Instant::now());
        match (asked, state.session(|session| hours_of(&session.statement))) {
            (None, Some(hours)) => hours,
            (asked, _) => self.life_millis(asked.unwrap_or(HOURS_DEFAULT)).div_ceil(HOUR_MILLIS),
        }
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
        renew: bool,
    ) -> Result<SessionResponse, ErrorBody> {
        let state = self.holder(holder)?;
        self.check_error_switch(holder)?;
        let mut login = state.logins.subscribe();
        self.check_holder_status(&state).await?;
        let before = state.session(|session| session.id);
        if state.config.trial_pin_file.is_some() {
            if renew { self.log_in(holder, hours, None).await? } else { self.log_in_unattended(&state, hours).await? }
        } else if renew || state.report().is_none_or(|session| session.renew) {
            state.requests.lock().add(hours, wait, Instant::now());
            self.open_pin_page(&state);
            // After a timeout, the response carries the URL of the PIN page.
            let _ = tokio::time::timeout(wait, login.changed()).await;
        }
        let mut session = self.session(holder)?;
        if renew && state.session(|session| session.id) == before {
            (session.renew, session.login_url) = (true, Some(self.login_url(holder)));
        }
        Ok(session)
    }

    /// Opens the PIN page in this machine's browser. If that fails, the response still carries the URL.
    pub(crate) fn open_pin_page(&self, state: &HolderState) {
        let is_due = self.config.browser && state.requests.lock().should_open_page(Instant::now());
        if is_due && let Err(error) = open::that_detached(self.login_url(&state.config.name)) {
            tracing::warn!(%error, "cannot open a browser for the PIN page");
        }
    }
}

/// A statement for a card to sign, and the key of the session that it would open.
pub(crate) struct LoginOffer {
    pub(crate) statement: Statement,
    pub(crate) signer: Signer,
    pub(crate) card: CardShown,
    pub(crate) details: SignerDetails,
    key: LocalKey,
}

/// Waits for the holder's earlier logins. A logout from now on makes this one fail.
async fn begin_login(state: &HolderState) -> (Work<'_>, tokio::sync::MutexGuard<'_, ()>) {
    (Work::new(state, Purpose::LogIn, Vec::new()), state.login.lock().await)
}

/// Judges the lookup of a name. Only the answer that the holder is unknown shows that nobody has it.
fn names_nobody_else(found: Result<CredentialId, ApiError>, own: CredentialId) -> Result<bool, ApiError> {
    match found {
        Err(error) if error.problem().and_then(Problem::known_code) == Some(ProblemCode::HolderUnknown) => Ok(true),
        found => Ok(found? == own),
    }
}

fn card_of_another(credential: CredentialId, reason: &str) -> ErrorBody {
    let detail = format!(
        "the card belongs to credential {credential}, but {reason}; if this is the right card, set `credential` for \
         this holder in the configuration and restart the agent or gateway"
    );
    ErrorBody::with_detail(Code::CardRefused, detail).with_message(Message::CardOfAnother)
}

fn hours_of(statement: &Statement) -> u64 {
    statement.not_after.distance(statement.not_before).div_ceil(HOUR_MILLIS)
}

/// A login waits this long for a cluster that takes none, so that nobody notices the election of a leader.
const ELECTION_WAIT: Duration = Duration::from_secs(8);

#[cfg(test)]
mod tests {
    use warifu_protocol::Fault;

    use super::*;

    #[test]
    fn a_failed_lookup_does_not_show_that_a_name_is_free() {
        let [own, other] = [1, 2].map(|byte| CredentialId::new([byte; 16]));
        let problem = |status, code| Err(ApiError::Problem(Box::new(Problem::of(status, code, Fault::Request, ""))));
        let lookups =
            [Ok(own), Ok(other), problem(404, ProblemCode::HolderUnknown), problem(500, ProblemCode::Internal)];
        let judged = lookups.map(|found| names_nobody_else(found, own).ok());
        assert_eq!(judged, [Some(true), Some(false), Some(true), None]);
    }
}
