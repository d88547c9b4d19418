//! Every acknowledged write is in every node's final state: keys and sessions exist, stopped sessions are closed, and
//! revoked keys are revoked.

use warifu_protocol::StopObject;
use warifu_protocol::wire::CredentialState;

use super::{Checked, Evidence};
use crate::torment::writers::Write;

pub(super) fn check(evidence: &Evidence, checked: &mut Checked) {
    for state in &evidence.states {
        let node = state.node;
        for session in &evidence.said.opened {
            checked
                .look(state.sessions.contains_key(session), || format!("node {node} does not know session {session}"));
        }
        for credential in &evidence.said.keys {
            let has_key = state.credentials.get(credential).is_some_and(|state| *state != CredentialState::Generating);
            checked.look(has_key, || format!("node {node} knows no key of credential {credential}"));
        }
        for Write { order, facility, .. } in evidence.said.writes.iter().filter(|write| write.is_acknowledged) {
            checked.look(state.facilities.contains(facility), || format!("node {node} lacks the order {order}"));
        }
        for stop in &evidence.said.stopped {
            let holds = match stop.object {
                StopObject::Session(session) => state.sessions.get(&session).copied() == Some(true),
                StopObject::Credential(credential) => {
                    let state = state.credentials.get(&credential);
                    matches!(state, Some(CredentialState::Revoked | CredentialState::Destroyed))
                }
                StopObject::Card { .. } => true,
            };
            checked.look(holds, || {
                format!("the stop of {} was acknowledged, but node {node} has not applied it", stop.object)
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::OrderId;

    use super::*;
    use crate::torment::checker::testing::{acknowledged, evidence, must_session, violations};

    #[test]
    fn an_acknowledged_session_or_stop_that_a_site_lost_is_seen() {
        let mut evidence = evidence();
        acknowledged(&mut evidence, 1, 4);
        evidence.said.opened.push(must_session(1));
        for state in &mut evidence.states {
            state.sessions.insert(must_session(1), true);
        }
        assert_eq!(violations(check, &evidence), 0);
        evidence.states[0].sessions.insert(must_session(1), false);
        assert_eq!(violations(check, &evidence), 1);
        evidence.states[0].sessions.clear();
        assert_eq!(violations(check, &evidence), 2);
    }

    #[test]
    fn an_acknowledged_key_or_order_that_a_site_lost_or_never_had_is_seen() {
        let mut evidence = evidence();
        let write = |is_acknowledged| Write {
            order: OrderId::new([1; 16]),
            facility: "clinic-1".parse().expect("a name"),
            is_acknowledged,
        };
        evidence.said.writes = vec![write(false)];
        let key = *evidence.states[0].credentials.keys().next().expect("a credential");
        evidence.said.keys.push(key);
        assert_eq!(violations(check, &evidence), 0);
        evidence.said.writes = vec![write(true)];
        evidence.states.iter_mut().skip(1).for_each(|state| state.facilities = [write(true).facility].into());
        assert_eq!(violations(check, &evidence), 1);
        evidence.said.writes.clear();
        evidence.states[0].credentials.clear();
        evidence.states[1].credentials.insert(key, CredentialState::Generating);
        assert_eq!(violations(check, &evidence), 2);
    }
}
