//! Opening and closing a session.

use std::path::Path;

use warifu_api::{ApiError, CardShown, SessionOpened, StatusAnswer};
use warifu_protocol::limits::{RSA_REQUEST_AGE_MILLIS_MAX, RSA_REQUEST_AHEAD_MILLIS_MAX};
use warifu_protocol::{
    Blob, CardClosing, Challenge, ClusterId, CredentialId, Name, Purpose, SessionClosing, SessionEnquiry, SessionId,
    SessionOpening, SignedEnquiry, Statement, UnixMillis, card_closing_message, closing_message,
};
use warifu_threshold::Suite;

use super::error::TerminalError;
use super::session_file::{SessionFile, SessionSecret};
use crate::card::{Card, CardError, Pin};
use crate::files;
use crate::keys::{LocalKey, LocalKeyError, TerminalKey};

/// The authority that the holder delegates to the session's key.
#[derive(Clone, Debug)]
pub struct LoginTerms {
    pub cluster: ClusterId,
    /// The holder's credential.
    pub credential: CredentialId,
    /// The terminal's facility.
    pub facility: Name,
    /// The start of the session.
    pub not_before: UnixMillis,
    /// The session's lifetime. The policy allows at most 18 hours.
    pub life_millis: u64,
    /// The most documents that the session may sign.
    pub max_signatures: u32,
}

impl LoginTerms {
    /// Returns a new statement for these terms and keys.
    #[must_use]
    pub fn statement(&self, terminal: &TerminalKey, session_key: &LocalKey) -> Statement {
        Statement {
            cluster: self.cluster,
            credential: self.credential,
            session_key: session_key.public(),
            facility: self.facility.clone(),
            terminal: terminal.terminal,
            purpose: Purpose::EPrescription,
            not_before: self.not_before,
            not_after: self.not_before.plus(self.life_millis),
            max_signatures: self.max_signatures,
            nonce: Challenge::new(rand::random()),
        }
    }
}

/// Renders the statement from the terms and the terminal's own keys, and has card, terminal and session key sign it.
///
/// # Errors
/// [`TerminalError::Card`] or [`TerminalError::Key`].
pub fn prepare(
    terms: &LoginTerms,
    terminal: &TerminalKey,
    session_key: &LocalKey,
    card: &mut dyn Card,
    pin: &Pin,
    intermediates: Vec<Blob>,
) -> Result<SessionOpening, TerminalError> {
    let statement = terms.statement(terminal, session_key);
    let shown = show(card, intermediates)?;
    let card_signature = Blob(card.sign(pin, &statement.message())?);
    Ok(countersign(statement, shown, card_signature, terminal, session_key)?)
}

/// Adds the signatures of terminal and session key to a statement that a card has signed.
pub fn countersign(
    statement: Statement,
    CardShown { card_certificate, intermediates }: CardShown,
    card_signature: Blob,
    terminal: &TerminalKey,
    session_key: &LocalKey,
) -> Result<SessionOpening, LocalKeyError> {
    let terminal_signature = terminal.key.sign(&statement.terminal_message())?;
    let possession = session_key.sign(&statement.possession_message())?;
    Ok(SessionOpening {
        statement,
        card_certificate,
        intermediates,
        card_signature,
        terminal_signature,
        possession,
        ocsp: None,
    })
}

/// Returns how many milliseconds this machine's clock is ahead of the median of the nodes' clocks (negative: behind),
/// or `None` if no node reports its time.
#[must_use]
pub fn clock_ahead(status: &StatusAnswer, now: UnixMillis) -> Option<i64> {
    let signed = |at: UnixMillis| i64::try_from(at.0).unwrap_or(i64::MAX);
    let mut ahead: Vec<i64> = status
        .nodes
        .iter()
        .filter(|node| node.clock_wrong != Some(true))
        .filter_map(|node| Some(signed(now).saturating_sub(signed(node.status.as_ref()?.now))))
        .collect();
    ahead.sort_unstable();
    ahead.get(ahead.len() / 2).copied()
}

/// Refuses a login that would open a session in which no document can be signed: the signing time comes from this
/// machine's clock.
///
/// # Errors
/// [`TerminalError::Clock`] if it differs from the nodes' clocks by more than the cluster's policy allows for a signing
/// time.
pub fn check_clock(status: &StatusAnswer, now: UnixMillis, skew_millis_max: u64) -> Result<(), TerminalError> {
    match clock_ahead(status, now) {
        Some(ahead_millis) if ahead_millis.unsigned_abs() > skew_millis_max.saturating_add(STATUS_AGE_MILLIS_MAX) => {
            Err(TerminalError::Clock { ahead_millis })
        }
        _ => Ok(()),
    }
}

/// Returns whether the nodes refuse documents of this suite from a clock that is this far ahead (negative: behind),
/// whatever the policy allows. Returns false for an unknown suite.
#[must_use]
pub fn suite_refuses_clock(suite: Option<&str>, ahead_millis: i64) -> bool {
    let limit =
        if ahead_millis > 0 { RSA_REQUEST_AHEAD_MILLIS_MAX + STATUS_AGE_MILLIS } else { RSA_REQUEST_AGE_MILLIS_MAX };
    let suite = suite.and_then(|suite| suite.parse::<Suite>().ok());
    suite.is_some_and(|suite| !suite.has_nonces()) && ahead_millis.unsigned_abs() > limit
}

/// The nodes' times in a coordinator's status are about a second old, which makes this machine's clock look ahead.
const STATUS_AGE_MILLIS: u64 = 1_500;
/// The greatest age of the node reports in a coordinator's status.
const STATUS_AGE_MILLIS_MAX: u64 = 5_000;

/// Writes the session to its file, then awaits the `call` that opens it. A refusal restores the file. If the outcome is
/// unknown the file is kept, so that the session can still be used and closed.
///
/// # Errors
/// As [`SessionFile::in_the_way`], [`TerminalError::Api`] or [`TerminalError::SessionMismatch`].
pub async fn open_session(
    secret: &SessionSecret,
    path: &Path,
    call: impl Future<Output = Result<SessionOpened, ApiError>>,
) -> Result<SessionOpened, TerminalError> {
    let Statement { terminal, credential, not_before, .. } = secret.statement;
    let before = SessionFile::in_the_way(path, terminal, credential, not_before)?;
    match &before {
        Some(before) => before.overwrite_with(secret)?,
        None => SessionFile::create(path, secret)?,
    }
    let undo = || before.as_ref().map_or_else(|| files::remove(path), SessionFile::save);
    let answer = match call.await {
        Ok(answer) => answer,
        Err(error) => {
            if error.problem().is_some() && !error.is_outcome_unknown() {
                undo()?;
            }
            return Err(error.into());
        }
    };
    let expected = secret.session();
    if answer.session != expected {
        undo()?;
        return Err(TerminalError::SessionMismatch { found: answer.session, expected });
    }
    Ok(answer)
}

/// The session key's request to end its session.
pub fn close(session: SessionId, key: &LocalKey) -> Result<SessionClosing, LocalKeyError> {
    Ok(SessionClosing { session, signature: key.sign(&closing_message(session))? })
}

/// The card's request to end a session that it opened, for a holder who does not have the session's key.
pub fn close_by_card(session: SessionId, card: &mut dyn Card, pin: &Pin) -> Result<CardClosing, CardError> {
    let card_certificate = Blob(card.certificate()?);
    let card_signature = Blob(card.sign(pin, &card_closing_message(session))?);
    Ok(CardClosing { session, card_certificate, card_signature })
}

/// Has the card sign a query, dated `at`, for the open sessions of a credential.
pub fn enquire(
    cluster: ClusterId,
    credential: CredentialId,
    at: UnixMillis,
    card: &mut dyn Card,
    pin: &Pin,
) -> Result<SignedEnquiry, CardError> {
    let enquiry = SessionEnquiry { cluster, credential, at };
    let card_certificate = Blob(card.certificate()?);
    let card_signature = Blob(card.sign(pin, &enquiry.message())?);
    Ok(SignedEnquiry { enquiry, card_certificate, card_signature })
}

/// Builds the request that identifies a card to a coordinator. The certificate is read without a PIN.
pub fn show(card: &mut dyn Card, intermediates: Vec<Blob>) -> Result<CardShown, CardError> {
    Ok(CardShown { card_certificate: Blob(card.certificate()?), intermediates })
}

#[cfg(test)]
mod tests {
    use warifu_protocol::{Fault, TerminalId};
    use warifu_testkit::{cluster_record, statement};

    use super::*;
    use crate::keys::KeyKind;
    use warifu_api::Problem;

    /// A session of a terminal, from one millisecond to a thousand later.
    fn secret(terminal: u8, from: u64) -> SessionSecret {
        let key = LocalKey::generate(KeyKind::Ed25519).expect("a key");
        let cluster = cluster_record(ClusterId::new([1; 32]));
        let statement = Statement {
            terminal: TerminalId::new([terminal; 16]),
            not_after: UnixMillis(from + 1000),
            ..statement(cluster.cluster, CredentialId::new([2; 16]), key.public(), UnixMillis(from))
        };
        SessionSecret::new(statement, key, &cluster)
    }

    #[tokio::test]
    async fn login_retry_leaves_other_sessions_intact() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("session.json");
        let kept = || SessionFile::open(&path).ok().map(|file| file.secret.session());
        let log_in = async |secret: &SessionSecret, outcome: Result<(), ApiError>| {
            let opened = SessionOpened { session: secret.session(), index: None };
            open_session(secret, &path, async { outcome.map(|()| opened) }).await
        };
        let problem = || Box::new(Problem::new(409, "crl-stale", Fault::Cluster, "stale"));
        let refused = || Err(ApiError::Problem(problem()));
        let lost = || Err(ApiError::Unreachable { url: String::new(), reason: "lost".to_owned() });

        let [first, second, third] = [1, 1, 1].map(|terminal| secret(terminal, 1000));
        log_in(&first, refused()).await.expect_err("refused");
        assert_eq!(kept(), None, "nothing is left of what was refused");
        log_in(&first, lost()).await.expect_err("nobody knows");
        assert_eq!(kept(), Some(first.session()), "it may be open");
        log_in(&second, Ok(())).await.expect("it takes the place of the first");
        log_in(&third, refused()).await.expect_err("refused");
        assert_eq!(kept(), Some(second.session()), "it is open as before");

        let elsewhere = secret(7, 1500);
        let said = log_in(&elsewhere, Ok(())).await.expect_err("another terminal's").to_string();
        assert!(said.contains("is open until") && kept() == Some(second.session()), "{said}");
        let next_day = secret(7, 2001);
        log_in(&next_day, Ok(())).await.expect("yesterday's session is over");
        assert_eq!(kept(), Some(next_day.session()));
        std::fs::write(&path, "notes").expect("written");
        log_in(&secret(7, 9000), Ok(())).await.expect_err("no session's file");
        assert_eq!(std::fs::read(&path).expect("read"), b"notes");
    }
}
