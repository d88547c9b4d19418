//! A document's share needs a session that a card opened, that the node knows and does not know to be closed, at its
//! time, within its numbers, and a credential that is active and whose certificate has a role for such a document. A
//! login at the same terminal closes the session before it.

use std::collections::BTreeMap;

use warifu_core::registry::{CredentialRecord, Registry as _};
use warifu_protocol::wire::{CredentialState, SignWork};
use warifu_protocol::{Command, CredentialId, SessionId, TerminalId};

use super::{Fact, Ground, Invariant, Unshown};

#[derive(Debug, Default)]
pub(super) struct Promise {
    /// The latest login of each credential at each terminal.
    latest: BTreeMap<(CredentialId, TerminalId), SessionId>,
    /// Log index at which another session took the place of one.
    replaced: BTreeMap<SessionId, u64>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        if let Fact::Committed {
            index, refused: None, command: Unshown(Some(Command::SessionOpened(opening))), ..
        } = fact
        {
            let statement = &opening.statement;
            let before = self.latest.insert((statement.credential, statement.terminal), statement.session());
            self.replaced.extend(before.map(|before| (before, *index)));
        }
        let Fact::ShareGiven(given) = fact else { return Ok(()) };
        let SignWork::Document { request, certificate: named } = &given.item.work else { return Ok(()) };
        if ground.suspects.contains(&given.site) {
            return Ok(());
        }
        let body = &request.request;
        let wrong = |what: &str| {
            Err(format!("node {} gave a share for number {} of session {}: {what}", given.site, body.seq, body.session))
        };
        let Ok(Some(session)) = ground.truth.session(body.session) else { return wrong("no card has opened it") };
        let statement = &session.statement;
        let checked = &given.checked;
        if checked.session_closed != Some(false) {
            return wrong("the node does not know it, or knows that it is closed");
        }
        if self.replaced.get(&body.session).is_some_and(|index| *index <= checked.applied) {
            return wrong("a later login at its terminal has closed it");
        }
        if checked.credential_state != Some(CredentialState::Active) {
            return wrong("the credential is not active");
        }
        if checked.terminal_retired {
            return wrong("its terminal was retired");
        }
        let listed_at = ground.cards.get(&session.card).and_then(|card| card.listed_at);
        if listed_at.is_some_and(|index| index <= checked.applied) {
            return wrong("its card is revoked");
        }
        // What a stop ended while the audit entry was written gives no share either. Lists and the ends of bindings and
        // certificates are no stops: they end what is checked from then on.
        let is_bound = |record: &CredentialRecord| record.authenticators.iter().any(|bound| bound.card == session.card);
        let has_ended = |record: &CredentialRecord| {
            record.certificate_ended || record.certificate.as_ref().is_none_or(|certificate| certificate.hash != *named)
        };
        let credential = ground.truth.credential(statement.credential).ok().flatten();
        let by_stop =
            listed_at.is_none() && credential.as_ref().is_some_and(|record| is_bound(record) && !has_ended(record));
        if by_stop && (given.session_closed != Some(false) || given.credential_state != Some(CredentialState::Active)) {
            return wrong("it was stopped before the share was made");
        }
        let Some(certificate) = credential.and_then(|record| record.certificate) else {
            return wrong("it has no certificate");
        };
        if checked.clock > certificate.not_after {
            return wrong("its certificate has expired");
        }
        // A holder's later certificates have the same role.
        if !certificate.roles.iter().any(|role| body.kind.roles().contains(&role.as_str())) {
            return wrong("its holder may not write such a document");
        }
        if checked.clock > statement.not_after || checked.clock.plus(SKEW_MILLIS_MAX) < statement.not_before {
            return wrong("it is outside its validity period");
        }
        if body.seq == 0 || body.seq > statement.max_signatures {
            return wrong("the request number is out of range");
        }
        if body.signing_time.distance(checked.clock) > SKEW_MILLIS_MAX {
            return wrong("the signing time is not current");
        }
        Ok(())
    }
}

/// Clock skew by the default policy.
const SKEW_MILLIS_MAX: u64 = 30_000;

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;
    use crate::fact::{CardLife, ShareGiven};
    use std::collections::BTreeMap;
    use warifu_core::registry::{MemoryStore, encode, key, table};
    use warifu_protocol::{Blob, Challenge, DocumentKind, SessionOpening, Statement};

    #[test]
    fn a_share_for_a_session_that_no_card_has_opened_is_a_breach() {
        assert!(check_all::<Promise>(&[given(1, 1, |_| {})]).is_err());
    }

    #[test]
    fn a_share_for_what_the_site_knows_to_be_over_is_a_breach() {
        let truth = with_session();
        let check = |change: &dyn Fn(&mut ShareGiven)| check_in::<Promise>(&truth, &[in_session(1, change)]);
        assert_eq!(check(&|_| {}), Ok(()));
        assert!(check(&|given| given.checked.session_closed = Some(true)).is_err());
        assert!(check(&|given| given.checked.credential_state = Some(CredentialState::Suspended)).is_err());
        assert!(check(&|given| given.checked.terminal_retired = true).is_err());
        assert!(check(&|given| given.checked.clock = NOW.plus(SKEW_MILLIS_MAX + 1)).is_err());
        assert!(check(&|given| given.checked.clock = NOW.plus(CERTIFIED_MILLIS + 1)).is_err());
        assert!(check(&|given| given.session_closed = Some(true)).is_err(), "stopped between check and share");
    }

    #[test]
    fn a_share_of_a_record_of_dispensing_for_a_physician_is_a_breach() {
        let dispensing = in_session(1, |given| request_of(given).request.kind = DocumentKind::Dispensing);
        assert!(check_in::<Promise>(&with_session(), &[dispensing]).is_err());
    }

    #[test]
    fn a_certificate_that_ends_while_the_audit_entry_is_written_is_no_stop() {
        let mut truth = with_session();
        let closed = |given: &mut ShareGiven| given.session_closed = Some(true);
        let check = |truth: &MemoryStore| check_in::<Promise>(truth, &[in_session(1, closed)]);
        assert!(check(&truth).is_err());
        let mut record = truth.credential(CREDENTIAL).expect("a map in memory").expect("the credential");
        record.certificate_ended = true;
        truth.0.insert(key(table::CREDENTIAL, &[CREDENTIAL.as_ref()]), encode(&record));
        assert_eq!(check(&truth), Ok(()));
    }

    #[test]
    fn share_under_known_revoked_card_is_breach() {
        let truth = with_session();
        let listed = BTreeMap::from([(
            CARD,
            CardLife { serial: 1, ends: NOW.plus(3_600_000), listed_at: Some(7), is_renewed: false },
        )]);
        let check = |applied| {
            let fact = in_session(1, |given| given.checked.applied = applied);
            Promise::default().check(&fact, &Ground { cards: &listed, ..ground(&truth) })
        };
        assert_eq!(check(6), Ok(()));
        assert!(check(7).is_err());
    }

    #[test]
    fn share_for_known_replaced_session_is_breach() {
        let truth = with_session();
        let first = truth.session(session_id()).expect("a map in memory").expect("the session").statement;
        let later = Statement { nonce: Challenge::new([2; 32]), ..first.clone() };
        let elsewhere = Statement { terminal: TerminalId::new([2; 16]), ..later.clone() };
        let login = |index, statement: &Statement| {
            let blank = Blob::default();
            let opening = SessionOpening {
                statement: statement.clone(),
                card_certificate: blank.clone(),
                intermediates: Vec::new(),
                card_signature: blank.clone(),
                terminal_signature: blank.clone(),
                possession: blank,
                ocsp: None,
            };
            logged(index, &Command::SessionOpened(opening))
        };
        let check = |second: &Statement, applied| {
            let share = in_session(1, |given| given.checked.applied = applied);
            assert_eq!(check_in::<Promise>(&truth, &[login(4, &first), login(5, second)]), Ok(()));
            check_in::<Promise>(&truth, &[login(4, &first), login(5, second), share])
        };
        assert!(check(&later, 5).is_err());
        assert_eq!(check(&later, 4), Ok(()), "the node does not have it yet");
        assert_eq!(check(&elsewhere, 5), Ok(()), "at another terminal");
    }
}
