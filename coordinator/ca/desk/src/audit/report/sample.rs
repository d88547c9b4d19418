//! Draws sessions at random, and fetches what their checks need.

use std::collections::BTreeMap;

use rand::seq::SliceRandom as _;
use warifu_pki::Certificate;
use warifu_protocol::audit_query::{BUCKET_MILLIS_MIN, BUCKETS_MAX, Filter, KIND_SIGNATURE, Records};
use warifu_protocol::limits::SESSION_MILLIS_MAX;
use warifu_protocol::wire::{Read, View};
use warifu_protocol::{AuditEvent, Blob, CertificateHash, Command, CredentialId, SessionId, UnixMillis};
use warifu_report::facts::{Sample, SampledSignature};

use super::events::RosterHistory;
use super::reader::Reader;
use super::scope::Members;
use crate::audit::AuditError;
use crate::audit::entries::{kept, kept_order, of_kinds};
use crate::audit::evidence::{INSTALLATIONS, installed_by};

/// Signatures that are drawn.
const DRAWS: usize = 24;
/// Entries of one session that are read from each log: more than a physician signs in a day.
const SESSION_ENTRIES_MAX: usize = 500;
/// A session's entries lie within this distance of each other, whatever the clocks' skew.
const SESSION_SPAN_MILLIS: u64 = SESSION_MILLIS_MAX + 60 * 60 * 1000;

pub(super) async fn check(
    reader: &Reader<'_>,
    history: &RosterHistory<'_>,
    members: &Members<'_>,
) -> Result<Sample, AuditError> {
    let mut sample = Sample::default();
    for (session, at) in draw(reader).await? {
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
        if !members.has(opening.statement.credential) {
            sample.of_other_cas.insert(session);
        }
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

/// Returns the sessions of signatures that are drawn with equal chances, each with the time of that signature. The draws
/// are shared out over ever shorter times by their counts, down to one minute.
async fn draw(reader: &Reader<'_>) -> Result<BTreeMap<SessionId, UnixMillis>, AuditError> {
    let (mut sessions, mut open) = (BTreeMap::new(), vec![(reader.period.from, reader.period.to, DRAWS)]);
    while let Some((from, to, draws)) = open.pop() {
        if to.distance(from) > BUCKET_MILLIS_MIN {
            let step = to.distance(from).div_ceil(BUCKETS_MAX / 10).next_multiple_of(BUCKET_MILLIS_MIN);
            let mut counts = reader.auditor.counts(from, to, step).await?.signatures();
            counts.retain(|(at, _)| (from..to).contains(at));
            let mut drawn = Vec::from_iter(
                (0..draws)
                    .filter_map(|_| counts.choose_weighted(&mut rand::thread_rng(), |(_, count)| *count as f64).ok()),
            );
            drawn.sort_unstable();
            open.extend(
                drawn.chunk_by(PartialEq::eq).map(|same| (same[0].0, same[0].0.plus(step).min(to), same.len())),
            );
            continue;
        }
        let found = reader
            .look_up(&Filter { from: Some(from), to: Some(to), ..of_kinds(&[KIND_SIGNATURE]) }, Records::Omit, None)
            .await?;
        for found in found.choose_multiple(&mut rand::thread_rng(), draws) {
            if let AuditEvent::DocumentShare { request, .. } = &found.entry.event {
                sessions.insert(request.request.session, found.entry.at);
            }
        }
    }
    Ok(sessions)
}

/// Returns the certificates that a credential has or had. They are looked up by hash, so their source need not be
/// trusted.
pub(super) async fn certificates(
    reader: &Reader<'_>,
    credential: CredentialId,
) -> Result<BTreeMap<CertificateHash, Certificate>, AuditError> {
    let filter = Filter { credential: Some(credential), ..of_kinds(&INSTALLATIONS) };
    let mut found: Vec<Blob> = Vec::new();
    for order in reader.look_up(&filter, Records::Include, None).await?.iter().filter_map(kept_order) {
        found.extend(installed_by(&order.body.command, credential).map(|(certificate, _)| certificate.clone()));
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
