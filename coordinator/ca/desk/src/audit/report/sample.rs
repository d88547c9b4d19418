//! Draws sessions at random, and fetches what their checks need.

use std::collections::BTreeMap;

use rand::Rng as _;
use rand::distributions::WeightedIndex;
use warifu_pki::Certificate;
use warifu_protocol::audit_query::{Filter, KIND_SIGNATURE, Records};
use warifu_protocol::limits::SESSION_MILLIS_MAX;
use warifu_protocol::wire::{Read, View};
use warifu_protocol::{AuditEvent, Blob, CertificateHash, Command, CredentialId, OrderCommand, SessionId, UnixMillis};
use warifu_report::facts::{Activity, Sample, SampledSignature};

use super::events::RosterHistory;
use super::reader::{Reader, kept, of_kinds};
use crate::audit::AuditError;

/// Random times at which a session is drawn. Each takes up to four searches.
const DRAWS: usize = 24;
/// Entries of one session that are read from each log: more than a physician signs in a day.
const SESSION_ENTRIES_MAX: usize = 500;
/// A session's entries lie within this distance of each other, whatever the clocks' skew.
const SESSION_SPAN_MILLIS: u64 = SESSION_MILLIS_MAX + 60 * 60 * 1000;

pub(super) async fn check(
    reader: &Reader<'_>,
    history: &RosterHistory<'_>,
    activity: &Activity,
) -> Result<Sample, AuditError> {
    let mut sample = Sample::default();
    for (session, at) in draw(reader, activity).await? {
        let (from, to) = (Some(at.minus(SESSION_SPAN_MILLIS)), Some(at.plus(SESSION_SPAN_MILLIS)));
        let filter = Filter { session: Some(session), from, to, ..of_kinds(&["session-opened", KIND_SIGNATURE]) };
        let found = reader.look_up(&filter, Records::Include, Some(SESSION_ENTRIES_MAX)).await?;
        let opening = found.iter().filter_map(kept).find_map(|entry| match entry.command {
            Command::SessionOpened(opening) if opening.statement.session() == session => Some((opening, entry.at)),
            _ => None,
        });
        let Some((opening, logged_at)) = opening else {
            sample.sessions_without_opening += 1;
            continue;
        };
        let certificates = certificates(reader, opening.statement.credential).await?;
        let signatures = found.iter().filter_map(|found| match &found.entry.event {
            AuditEvent::DocumentShare { request, credential, certificate, .. } => {
                Some(SampledSignature { request, credential: *credential, certificate: certificates.get(certificate) })
            }
            _ => None,
        });
        sample.check(history.at(logged_at), (&opening, logged_at), &signatures.collect::<Vec<_>>());
    }
    Ok(sample)
}

/// Returns the sessions that signed next after random times, each with the time of that signature. Busy times are drawn
/// more often.
async fn draw(reader: &Reader<'_>, activity: &Activity) -> Result<BTreeMap<SessionId, UnixMillis>, AuditError> {
    let mut sessions = BTreeMap::new();
    let Ok(weights) = WeightedIndex::new(activity.signatures.iter().map(|count| *count as f64)) else {
        return Ok(sessions);
    };
    for _ in 0..DRAWS {
        let bucket = rand::thread_rng().sample(&weights);
        let start = activity.buckets.start_of(bucket).max(reader.period.from);
        let end = activity.buckets.start_of(bucket + 1).min(reader.period.to);
        let random = UnixMillis(rand::thread_rng().gen_range(start.0..end.0));
        for from in [random, start] {
            let filter = Filter { from: Some(from), to: Some(end), ..of_kinds(&[KIND_SIGNATURE]) };
            if let Some(found) = reader.look_up(&filter, Records::Omit, Some(1)).await?.first()
                && let AuditEvent::DocumentShare { request, .. } = &found.entry.event
            {
                sessions.insert(request.request.session, found.entry.at);
                break;
            }
        }
    }
    Ok(sessions)
}

/// Returns the certificates that a credential has or had. They are looked up by hash, so their source need not be
/// trusted.
async fn certificates(
    reader: &Reader<'_>,
    credential: CredentialId,
) -> Result<BTreeMap<CertificateHash, Certificate>, AuditError> {
    let filter = Filter { credential: Some(credential), ..of_kinds(&["certificate-installed", "dealing-ordered"]) };
    let mut found: Vec<Blob> = Vec::new();
    for entry in reader.look_up(&filter, Records::Include, None).await?.iter().filter_map(kept) {
        let Command::Order(order) = entry.command else { continue };
        match order.body.command {
            OrderCommand::InstallCertificate { certificate, .. } => found.push(certificate),
            OrderCommand::DealKeys { keys } => found.extend(
                keys.into_iter().filter(|key| key.enrolment.credential == credential).filter_map(|key| key.certificate),
            ),
            _ => {}
        }
    }
    // An earlier release kept no orders.
    if reader.auditor.is_live() {
        for (_, view) in reader.auditor.state(Read::Credential(credential)).await?.heard {
            if let Some(View::Credential(view)) = view {
                found.extend(view.certificate);
            }
        }
    }
    let parsed = found.iter().filter_map(|der| Certificate::parse(der.as_slice()).ok());
    Ok(parsed.map(|certificate| (certificate.hash(), certificate)).collect())
}
