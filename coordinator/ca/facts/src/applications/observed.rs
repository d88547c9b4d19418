//! What the cluster shows of an application.

use std::collections::{BTreeMap, BTreeSet};

use warifu_api::ApiClient;
use warifu_application::{Dossier, Issued, Outlook, Stage, Task};
use warifu_pki::Certificate;
use warifu_pki::ocsp::Authority;
use warifu_protocol::directory::Annotation;
use warifu_protocol::facts::{Answer, Cards, Question};
use warifu_protocol::handover::Handovers;
use warifu_protocol::key_directory::KeysRow;
use warifu_protocol::wire::{CredentialState, RevocationQuery};
use warifu_protocol::{Blob, ClusterRecord, CredentialId, InboxEntry, InboxQuery, InboxSelection, UnixMillis};

use super::orders::carries_out;
use crate::directory::{DirectoryError, HolderRow, Lookup};
use crate::{Fact, FactsError, Sites};

/// The state of one application in the cluster.
#[derive(Clone, Debug, Default)]
pub struct Observed {
    /// The credential that it names.
    pub row: Option<Fact<HolderRow>>,
    /// True if the applicant's identifier has a credential.
    pub is_enrolled: bool,
    pub cards: Cards,
    /// True if the CA of its card goes by OCSP.
    pub goes_by_ocsp: bool,
    /// True if the credential's history names the application.
    pub is_noted: bool,
    /// True if nodes refuse its binding.
    pub is_void: bool,
    /// True if the cluster was recovered after the application came in.
    pub was_recovered: bool,
    /// The time that names the cluster's latest recovery.
    pub recovery: Option<UnixMillis>,
    /// For an open renewal: the credential's keys.
    pub keys: Option<Fact<KeysRow>>,
    /// For an open renewal: true if the key in use is marked as leaked.
    pub has_leaked: bool,
    /// For an open application with a handover: those of the credential.
    pub handovers: Handovers,
    /// For display, on a coordinator's word: the end of its card's notice period.
    pub notice_ends: Option<UnixMillis>,
    /// For a withdrawal, on a coordinator's word: true if an order for it is open.
    pub has_open_order: bool,
    /// For a withdrawal: true if a CRL lists the certificate that the CA issued for it.
    pub is_issued_revoked: bool,
    /// At any stage: true if a CRL lists its unused certificate.
    pub is_unused_revoked: bool,
}

const QUESTIONS: usize = 7;
/// A million open orders. A coordinator that returns more pages never ends.
const INBOX_PAGES_MAX: usize = 4_096;

impl Observed {
    pub(super) fn questions(dossier: &Dossier) -> [Question; QUESTIONS] {
        let credential = dossier.application.binding.credential;
        // The registrar must not hide an earlier note by naming another source of the licence.
        let [first, second, third] =
            dossier.possible_notes().map(|note| Question::Note(Annotation { credential, note }));
        [
            Question::Note(dossier.application.binding.void_note()),
            Question::Credentials(Lookup::Credential(credential)),
            Question::Credentials(Lookup::Holder(dossier.application.holder())),
            Question::Cards(credential),
            first,
            second,
            third,
        ]
    }

    pub(super) fn of(answers: &[Answer]) -> Option<Self> {
        let [
            Answer::Note(is_void),
            Answer::Credentials(named),
            Answer::Credentials(own),
            Answer::Cards(cards),
            notes @ ..,
        ] = answers
        else {
            return None;
        };
        Some(Self {
            row: named.first().cloned().map(Fact),
            is_enrolled: own.iter().any(|row| row.state != CredentialState::Destroyed),
            cards: cards.clone(),
            is_noted: notes.contains(&Answer::Note(true)),
            is_void: *is_void,
            ..Self::default()
        })
    }
}

/// Observes each application, in sequence.
pub async fn observe(
    sites: &Sites,
    cluster: &ClusterRecord,
    dossiers: &[Dossier],
) -> Result<Vec<Observed>, FactsError> {
    let client = sites.client();
    // The inbox is read first, so that an order which is applied meanwhile is not missed by both reads.
    let open = if dossiers.iter().any(withdraws) { open_entries(client).await? } else { Vec::new() };
    let open = Vec::from_iter(open.iter().filter_map(|entry| Some(&entry.order.as_ref()?.body.command)));
    // Likewise, a handover must not be seen as used before its card is seen as bound.
    let with_code = open_credentials(dossiers, |one| one.application.handover.is_some());
    let signed = sites.handovers(&with_code).await?;
    let handovers = BTreeMap::from_iter(with_code.into_iter().zip(signed));
    let questions = Vec::from_iter(dossiers.iter().flat_map(Observed::questions));
    let answers = sites.ask(&questions).await?;
    let recovered_at = sites.recovered_at();
    let renewals = open_credentials(dossiers, |one| matches!(one.task, Task::Renewal { .. }));
    let keys = sites.keys(&renewals).await?;
    let leaked = sites.with_leaked_key(&Vec::from_iter(keys.values().map(|row| &row.holder))).await?;
    let revoked = revoked_certificates(sites, cluster, dossiers).await?;
    let mut all = Vec::with_capacity(dossiers.len());
    for (dossier, answers) in dossiers.iter().zip(answers.chunks(QUESTIONS)) {
        let mut observed = Observed::of(answers).ok_or(DirectoryError::Unexpected)?;
        observed.was_recovered = recovered_at > Some(dossier.status.received_at);
        observed.recovery = recovered_at;
        observed.goes_by_ocsp = goes_by_ocsp(cluster, dossier);
        let binding = &dossier.application.binding;
        observed.keys = keys.get(&binding.credential).cloned();
        observed.has_leaked = leaked.contains(&binding.credential);
        observed.handovers = handovers.get(&binding.credential).cloned().unwrap_or_default();
        if let Some(keys) = &observed.keys {
            // A switch between the two reads would otherwise look like a certificate for a foreign key.
            observed.row = Some(keys.holder_row());
        }
        if observed.row.iter().any(|row| row.pending_cards.contains(&binding.card)) {
            observed.notice_ends = notice_end(client, dossier).await;
        }
        if withdraws(dossier) {
            observed.has_open_order = open.iter().any(|command| carries_out(command, dossier));
            observed.is_issued_revoked = dossier.issued.iter().any(|one| revoked.contains(&one.certificate));
        }
        observed.is_unused_revoked = dossier.findings.unused.iter().any(|one| revoked.contains(&one.certificate));
        all.push(observed);
    }
    Ok(all)
}

pub(super) fn goes_by_ocsp(cluster: &ClusterRecord, dossier: &Dossier) -> bool {
    Certificate::parse(dossier.application.card_certificate.as_slice())
        .is_ok_and(|card| Authority::of_card(cluster, &card).is_some())
}

fn withdraws(dossier: &Dossier) -> bool {
    dossier.status.stage == Stage::Withdrawal
}

fn open_credentials(dossiers: &[Dossier], is_wanted: fn(&Dossier) -> bool) -> Vec<CredentialId> {
    let open = dossiers.iter().filter(|one| one.status.stage < Stage::Done && is_wanted(one));
    open.map(|one| one.application.binding.credential).collect()
}

async fn notice_end(client: &ApiClient, Dossier { status, application, .. }: &Dossier) -> Option<UnixMillis> {
    if let Some(Outlook::From(known)) = status.outlook {
        return Some(known);
    }
    let pending = client.credential(application.binding.credential).await.ok()?.pending;
    pending.iter().find(|one| one.card == application.binding.card).map(|one| one.effective_at)
}

/// Returns the certificates that a CRL lists, of those that are unused or were issued for a withdrawn application.
async fn revoked_certificates(
    sites: &Sites,
    cluster: &ClusterRecord,
    dossiers: &[Dossier],
) -> Result<BTreeSet<Blob>, FactsError> {
    let mut queries = Vec::new();
    for dossier in dossiers {
        if let Some(issued) = dossier.issued.as_ref().filter(|_| withdraws(dossier)) {
            queries.extend(revocation_queries(cluster, &issued.certificate, &issued.intermediates));
        }
        if let Some(unused) = &dossier.findings.unused {
            queries.extend(revocation_queries(cluster, &unused.certificate, &unused.intermediates));
        }
    }
    let views = sites.revocations(&queries).await?;
    Ok(queries.into_iter().zip(views).filter(|(_, view)| view.listed).map(|(query, _)| query.certificate).collect())
}

/// Returns true if a CRL of the cluster lists a certificate that was issued.
pub async fn is_listed(sites: &Sites, cluster: &ClusterRecord, issued: &Issued) -> Result<bool, FactsError> {
    let queries = revocation_queries(cluster, &issued.certificate, &issued.intermediates);
    Ok(sites.revocations(&queries).await?.iter().any(|view| view.listed))
}

/// Returns one query for each key of the certificate's CA.
fn revocation_queries(cluster: &ClusterRecord, certificate: &Blob, intermediates: &[Blob]) -> Vec<RevocationQuery> {
    let own = Certificate::parse(certificate.as_slice());
    cluster
        .node_anchors()
        .map(|anchor| &anchor.certificate)
        .chain(intermediates)
        .filter_map(|der| Certificate::parse(der.as_slice()).ok())
        .filter(|authority| own.as_ref().is_ok_and(|own| own.issuer() == authority.subject()))
        .map(|issuer| RevocationQuery { certificate: certificate.clone(), issuer: issuer.spki_hash() })
        .collect()
}

/// Lists the open orders of the inbox, without verifying them.
pub async fn open_entries(client: &ApiClient) -> Result<Vec<InboxEntry>, FactsError> {
    read_entries(client, InboxSelection::Open, |_| true).await
}

/// Lists the wanted orders of the inbox, without verifying them.
pub async fn read_entries(
    client: &ApiClient,
    select: InboxSelection,
    is_wanted: impl Fn(&InboxEntry) -> bool,
) -> Result<Vec<InboxEntry>, FactsError> {
    let (mut all, mut from) = (Vec::new(), 0);
    for _ in 0..INBOX_PAGES_MAX {
        let page = client.read_inbox(&InboxQuery { select: select.clone(), from }).await?;
        all.extend(page.entries.into_iter().filter(&is_wanted));
        let Some(next) = page.next else { return Ok(all) };
        from = next;
    }
    Err(DirectoryError::Unexpected.into())
}
