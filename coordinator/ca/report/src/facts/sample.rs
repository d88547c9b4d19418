//! A sample of sessions, whose signatures the preparer checks again from the records.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use warifu_pki::{Certificate, verify_card_signature};
use warifu_protocol::{
    ClusterRecord, CredentialId, SessionId, SessionOpening, SignedRequest, UnixMillis, VerifiedHeads,
};

/// The results of the checks.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Sample {
    /// The sessions that were checked.
    pub sessions: Vec<SessionId>,
    /// Sessions that could not be checked, because no site has their opening.
    pub sessions_without_opening: u64,
    /// Documents of the checked sessions.
    pub documents: u64,
    /// Those among them whose signing certificate was found, so that its role was checked.
    pub roles_checked: u64,
    pub defects: BTreeSet<Defect>,
    /// The checked sessions of holders whom the report does not cover. They are judged, but not listed.
    #[serde(skip)]
    pub of_other_cas: BTreeSet<SessionId>,
}

/// A check that a session failed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Defect {
    pub session: SessionId,
    pub kind: DefectKind,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DefectKind {
    /// The card did not sign the statement, or its certificate was not valid at the login.
    Card,
    /// A request is not the session key's, or is for another session or credential, or is outside the session's time.
    Consent,
    /// A request number is out of range, or signed two documents.
    Replay,
    /// The session key is an officer's key.
    OfficerKey,
    /// The certificate has no role that may sign the document.
    Role,
}

/// A partial signature in a log.
#[derive(Clone, Copy, Debug)]
pub struct SampledSignature<'a> {
    pub request: &'a SignedRequest,
    pub credential: CredentialId,
    /// The signing certificate, if it was found.
    pub certificate: Option<&'a Certificate>,
}

impl Sample {
    /// Checks one session. `logged_at` is the time of the log entry that opened it.
    pub fn check(
        &mut self,
        cluster: &ClusterRecord,
        (opening, logged_at): (&SessionOpening, UnixMillis),
        signatures: &[SampledSignature<'_>],
    ) {
        let statement = &opening.statement;
        let session = statement.session();
        self.sessions.push(session);
        let mut require = |kind, holds: bool| {
            if !holds {
                self.defects.insert(Defect { session, kind });
            }
        };
        let is_signed_by_card = Certificate::parse(opening.card_certificate.as_slice()).is_ok_and(|card| {
            let signature = opening.card_signature.as_slice();
            card.is_valid_at(logged_at) && verify_card_signature(card.key(), &statement.message(), signature).is_ok()
        });
        require(DefectKind::Card, is_signed_by_card && statement.cluster == cluster.cluster);
        require(DefectKind::OfficerKey, cluster.officers.iter().all(|officer| officer.key != statement.session_key));

        // The node's clock may be off by the skew from the session's start, and the terminal's from the node's.
        let skew = cluster.policy.clock_skew_millis_max;
        let times = statement.not_before.minus(2 * skew)..=statement.not_after.plus(skew);
        let (heads, mut numbers) = (VerifiedHeads::default(), BTreeMap::new());
        for SampledSignature { request: signed, credential, certificate } in signatures {
            let request = &signed.request;
            let is_of_session = request.session == session && *credential == statement.credential;
            let is_signed = signed.verify(&request.message(), &statement.session_key, &heads).is_ok();
            require(DefectKind::Consent, is_of_session && is_signed && times.contains(&request.signing_time));
            let earlier = numbers.insert(request.seq, request);
            let is_in_range = (1..=statement.max_signatures).contains(&request.seq);
            require(DefectKind::Replay, is_in_range && earlier.is_none_or(|earlier| earlier == request));
            if let Some(certificate) = certificate {
                let roles = certificate.hc_roles().unwrap_or_default();
                require(DefectKind::Role, roles.iter().any(|role| request.kind.roles().contains(&role.as_str())));
                self.roles_checked += u64::from(earlier.is_none());
            }
        }
        self.documents += numbers.len() as u64;
    }
}
