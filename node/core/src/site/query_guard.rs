//! Authorization of audit queries: the grant, the call's signature, replays, and what each asker may see.

use std::collections::{BTreeMap, BTreeSet};

use warifu_protocol::audit_query::{
    Asker, AuditCall, AuditRefusal, CALL_AGE_MILLIS_MAX, CALL_BYTES_MAX, CARD_GRANT_MILLIS_MAX, CallBody,
    FILTER_KINDS_MAX, OFFICER_GRANT_MILLIS_MAX, Records, SignedCall, SignedGrant,
};
use warifu_protocol::{Challenge, ClusterRecord, Name, NodeId, OfficerRole, Refusal, Sha256, UnixMillis};

use crate::registry::{Registry as _, StateStore, StateStoreError, check_holder_card};

/// Recent calls of one officer. Each is remembered for about two minutes and takes an audit entry; further ones are
/// refused as busy. A search takes one call for a thousand rows.
const OFFICER_CALLS_MAX: usize = 20_000;
/// Recent calls of one holder.
const HOLDER_CALLS_MAX: usize = 200;
/// Holders with recent calls. Officers are not counted, so that holders cannot keep an auditor out.
const HOLDERS_MAX: usize = 1_000;

/// Admits each authorized call once.
#[derive(Debug)]
pub struct QueryGuard {
    node: NodeId,
    challenge: Challenge,
    /// The time and hash of each asker's recent calls.
    answered: BTreeMap<Asker, BTreeSet<(UnixMillis, Sha256)>>,
    /// The time of the latest call that was forgotten. It keeps a clock that is set back from admitting a replay.
    forgotten: UnixMillis,
}

/// The asker's right to see entries.
enum Access {
    Everything,
    Counts(Name),
    OwnEntries(Name),
}

impl QueryGuard {
    /// Creates the guard of one start of a node. `challenge` must be random.
    #[must_use]
    pub const fn new(node: NodeId, challenge: Challenge) -> Self {
        Self { node, challenge, answered: BTreeMap::new(), forgotten: UnixMillis(0) }
    }

    /// Checks a call, and returns it restricted to what its asker may see.
    ///
    /// # Errors
    /// [`AuditRefusal::Failed`] if the store fails; otherwise the first check that the call does not pass.
    pub fn admit<S: StateStore>(
        &mut self,
        state: &S,
        now: UnixMillis,
        signed: &SignedCall,
    ) -> Result<AuditCall, AuditRefusal> {
        if signed.body.len() > CALL_BYTES_MAX {
            return Err(too_large("the call", CALL_BYTES_MAX));
        }
        let cluster = state.cluster().map_err(failed)?;
        let access = check_grant(state, &cluster, now, &signed.grant)?;
        let grant = &signed.grant.grant;
        if grant.key.verify(&SignedCall::message(grant, &signed.body), signed.signature.as_slice()).is_err() {
            return Err(Refusal::SignatureInvalid { signer: "the grant's key".to_owned() }.into());
        }
        let body = CallBody::decode(&signed.body).ok_or_else(|| Refusal::Malformed {
            what: "the call".to_owned(),
            reason: "this version cannot decode it".to_owned(),
        })?;
        let call = restrict(body.call, access)?;
        let window = CALL_AGE_MILLIS_MAX.saturating_add(cluster.policy.clock_skew_millis_max);
        if body.at.distance(now) > window {
            return Err(AuditRefusal::Expired { what: "call".to_owned(), now });
        }
        // A restart forgets the answered calls. The challenge is new at each start, so they cannot be replayed then.
        if body.challenges.get(&self.node) != Some(&self.challenge) {
            return Err(AuditRefusal::ChallengeNeeded { challenge: self.challenge });
        }
        self.forget_before(now.minus(window));
        self.remember(&grant.asker, body.at, signed.digest())?;
        Ok(call)
    }

    fn forget_before(&mut self, time: UnixMillis) {
        for calls in self.answered.values_mut() {
            while let Some((at, _)) = calls.first().copied().filter(|(at, _)| *at < time) {
                calls.pop_first();
                self.forgotten = self.forgotten.max(at);
            }
        }
        self.answered.retain(|_, calls| !calls.is_empty());
    }

    fn remember(&mut self, asker: &Asker, at: UnixMillis, call: Sha256) -> Result<(), AuditRefusal> {
        let known = self.answered.get(asker);
        if at <= self.forgotten || known.is_some_and(|calls| calls.contains(&(at, call))) {
            return Err(AuditRefusal::Replayed);
        }
        let is_busy = match (asker, known) {
            (Asker::Officer(_), calls) => calls.is_some_and(|calls| calls.len() >= OFFICER_CALLS_MAX),
            (Asker::Holder(_), Some(calls)) => calls.len() >= HOLDER_CALLS_MAX,
            (Asker::Holder(_), None) => {
                self.answered.keys().filter(|asker| matches!(asker, Asker::Holder(_))).count() >= HOLDERS_MAX
            }
        };
        if is_busy {
            return Err(AuditRefusal::Busy);
        }
        self.answered.entry(asker.clone()).or_default().insert((at, call));
        Ok(())
    }
}

fn check_grant<S: StateStore>(
    state: &S,
    cluster: &ClusterRecord,
    now: UnixMillis,
    SignedGrant { grant, certificates, signature }: &SignedGrant,
) -> Result<Access, AuditRefusal> {
    if grant.cluster != cluster.cluster {
        return Err(Refusal::WrongCluster { found: grant.cluster }.into());
    }
    let (access, life_max) = match &grant.asker {
        Asker::Officer(name) => {
            let officer = cluster.officer(name).ok_or_else(|| Refusal::OfficerUnknown { officer: name.clone() })?;
            if officer.key.verify(&grant.message(), signature.as_slice()).is_err() {
                return Err(Refusal::SignatureInvalid { signer: format!("officer {name}") }.into());
            }
            if cluster.only_loads_crls(officer.role) {
                let reason = format!("officer {name} is an administrator, who may only load CRLs");
                return Err(AuditRefusal::Forbidden { reason });
            }
            let access = match officer.role {
                OfficerRole::Auditor | OfficerRole::SecurityOfficer => Access::Everything,
                OfficerRole::Administrator | OfficerRole::Operator => Access::Counts(name.clone()),
                OfficerRole::Assessor => {
                    let reason = format!("officer {name} is an assessor, who may only sign reports");
                    return Err(AuditRefusal::Forbidden { reason });
                }
            };
            (access, OFFICER_GRANT_MILLIS_MAX)
        }
        Asker::Holder(credential) => {
            let checked = check_holder_card(state, now, *credential, certificates, &grant.message(), signature);
            (Access::OwnEntries(checked.map_err(failed)??), CARD_GRANT_MILLIS_MAX)
        }
    };
    // The asker writes her own grant, so its stated end is not trusted.
    let not_after = grant.not_after.min(grant.not_before.plus(life_max));
    if now.plus(cluster.policy.clock_skew_millis_max) < grant.not_before || now >= not_after {
        return Err(AuditRefusal::Expired { what: "grant".to_owned(), now });
    }
    Ok(access)
}

fn restrict(mut call: AuditCall, access: Access) -> Result<AuditCall, AuditRefusal> {
    let forbidden = |reason: String| Err(AuditRefusal::Forbidden { reason });
    if matches!(&call, AuditCall::Search { filter, .. } if filter.kinds.len() > FILTER_KINDS_MAX) {
        return Err(too_large("the number of kinds", FILTER_KINDS_MAX));
    }
    match (access, &mut call) {
        (Access::Everything, _) | (Access::Counts(_), AuditCall::Count { .. }) => {}
        (Access::Counts(officer), _) => {
            return forbidden(format!(
                "officer {officer} may not read the audit log: it needs the role auditor or security officer"
            ));
        }
        (Access::OwnEntries(holder), AuditCall::Search { filter, records: Records::Omit, .. })
            if filter.holder.as_ref().is_none_or(|asked| *asked == holder) =>
        {
            filter.holder = Some(holder);
        }
        (Access::OwnEntries(_), _) => {
            return forbidden("a card may only search for the entries of its own holder".to_owned());
        }
    }
    Ok(call)
}

fn too_large(what: &str, limit: usize) -> AuditRefusal {
    Refusal::TooLarge { what: what.to_owned(), limit: limit as u64 }.into()
}

fn failed(error: StateStoreError) -> AuditRefusal {
    AuditRefusal::Failed { reason: error.to_string() }
}
