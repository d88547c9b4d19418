//! The facts as a whole, and those that need no computation.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use warifu_pages::Text;
use warifu_pki::{Certificate, CrlIssuers, pinned_cas};
use warifu_protocol::card_status::StatusSource;
use warifu_protocol::crl_status::KnownCrl;
use warifu_protocol::health::RefreshProgress;
use warifu_protocol::wire::{CrlDetails, CrlPlace};
use warifu_protocol::{AnchorKind, ClusterRecord, CredentialId, Name, NodeId, Note, Sha256, UnixMillis};

use super::activity::Activity;
use super::addendum::Addendum;
use super::changes::ClusterChange;
use super::endings::Ending;
use super::keys::Keys;
use super::renewals::Renewals;
use super::roster::{RosterFacts, StrictRoster};
use super::sample::Sample;
use super::status_sources::CaKey;
use super::supplement::{Listing, Supplement};
use crate::time::Period;

/// Everything that was read for one report. Logs describe the period; the registry and the sites describe the time of
/// preparation. A fact that could not be read is `None`, or has an entry in `gaps`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Facts {
    pub period: Period,
    pub prepared_at: UnixMillis,
    pub source: Source,
    /// The cluster after all orders that changed it.
    pub cluster: ClusterRecord,
    pub anchors: Vec<Anchor>,
    /// Every node of the roster.
    pub sites: Vec<Site>,
    pub gaps: Vec<LogGap>,
    pub keys: Option<Keys>,
    pub crls: Option<Crls>,
    /// The refreshes that are due. This is the only fact that rests on the coordinator's word.
    pub refresh: Option<RefreshProgress>,
    /// Whether replacing a store needs the consent of t sites. A report has it only as a finding, because the released
    /// format takes no further fact.
    #[serde(skip)]
    pub replacements_need_consent: Option<bool>,
    /// The backup points and drills, which only the findings keep too.
    #[serde(skip)]
    pub backups: Option<warifu_protocol::backup::Backups>,
    /// Whether the cluster could be recovered, which only the findings keep too.
    #[serde(skip)]
    pub recovery_status: Option<warifu_protocol::recovery_status::RecoveryStatus>,
    /// The replacements and the conversion, which only the findings keep too.
    #[serde(skip)]
    pub roster: RosterFacts,
    pub bindings: Vec<Binding>,
    pub endings: Vec<Ending>,
    pub changes: Vec<ClusterChange>,
    pub incidents: Vec<Incident>,
    pub activity: Activity,
    pub sample: Sample,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub supplement: Option<Supplement>,
}

impl Facts {
    /// Returns true if every site, every log and the registry were read in full.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.has_every_log()
            && self.unheard().is_empty()
            && self.keys.is_some()
            && self.crls.is_some()
            && self.supplement.iter().all(|more| more.listings.is_some())
            && self.addendum().is_none_or(|more| more.stops.leaks.is_some())
    }

    /// Returns the facts of the fourth format.
    #[must_use]
    pub fn addendum(&self) -> Option<&Addendum> {
        self.supplement.as_ref()?.addendum.as_ref()
    }

    pub(crate) fn is_without_names(&self) -> bool {
        self.addendum().is_some_and(|more| more.scope.without_names)
    }

    pub(crate) fn listings(&self) -> Option<&[Listing]> {
        self.supplement.as_ref()?.listings.as_deref()
    }

    pub(crate) fn strict_roster(&self) -> Option<&StrictRoster> {
        self.supplement.as_ref()?.strict.as_ref()
    }

    pub(crate) fn status_sources(&self) -> &[StatusSource] {
        self.supplement.as_ref().map_or(&[], |more| &more.status_sources)
    }

    pub(crate) fn renewals(&self) -> Option<&Renewals> {
        self.supplement.as_ref()?.renewals.as_ref()
    }

    pub(crate) fn has_every_log(&self) -> bool {
        self.gaps.is_empty() && self.supplement.iter().all(|more| more.retired_logs.is_empty())
    }

    /// Returns the nodes that described themselves.
    pub(crate) fn statuses(&self) -> impl Iterator<Item = (NodeId, &SiteStatus)> {
        self.sites.iter().filter_map(|site| Some((site.node, site.status.as_ref()?)))
    }

    /// Returns the nodes that did not.
    pub(crate) fn unheard(&self) -> Vec<NodeId> {
        self.sites.iter().filter(|site| site.status.is_none()).map(|site| site.node).collect()
    }

    pub(crate) fn incidents_of(&self, kinds: &[IncidentKind]) -> u64 {
        self.incidents.iter().filter(|incident| kinds.contains(&incident.kind)).count() as u64
    }
}

/// The place where the facts were read.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Source {
    Cluster,
    /// Copies of archives, which have logs but no registry.
    Archives,
}

/// A pinned CA.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Anchor {
    pub kind: AnchorKind,
    pub subject: String,
    pub not_after: UnixMillis,
    /// Its source of status, unless that is its own CRLs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Text>,
}

impl Anchor {
    /// Describes the pinned CAs of a cluster.
    #[must_use]
    pub fn all_of(cluster: &ClusterRecord) -> Vec<Self> {
        let described = cluster.anchors.iter().map(|anchor| {
            let (subject, not_after) = match Certificate::parse(anchor.certificate.as_slice()) {
                Ok(certificate) => (certificate.subject().to_string(), certificate.not_after()),
                Err(error) => (format!("({error})"), UnixMillis(0)),
            };
            // Signing certificates go by CRLs, also under a key whose cards go by OCSP.
            let key = CaKey::all_of(std::slice::from_ref(anchor), &cluster.status_sources)
                .pop()
                .filter(|one| one.source.is_some() && anchor.kind != AnchorKind::HpkiSigning);
            Self { kind: anchor.kind, subject, not_after, source: key.as_ref().map(CaKey::source_text) }
        });
        described.collect()
    }
}

/// A node of the roster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Site {
    pub node: NodeId,
    /// `None` if the node was not heard.
    pub status: Option<SiteStatus>,
}

/// A node's signed description of itself.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SiteStatus {
    pub version: String,
    /// The least amount by which its clock is ahead of the preparer's; negative if it is behind.
    pub clock_offset_millis: i64,
    /// True if its key-encryption key is in a PKCS#11 token, false if it is in a file.
    pub kek_in_token: bool,
    pub alarm: Option<String>,
    /// Entries in its audit log.
    pub entries: u64,
    /// Entries under a checkpoint whose cosignatures the preparer verified; `None` if it showed none.
    pub cosigned: Option<u64>,
    /// Other nodes whose logs it found cut or rewritten.
    pub accuses: Vec<NodeId>,
    /// Damaged or missing segments, and failures of its archiver.
    pub archive_problems: Vec<String>,
    /// Closed segments in its archive.
    pub segments: u64,
    /// The start of the last complete round of its archive's check.
    pub archive_checked_at: Option<UnixMillis>,
    /// Applied log entries of which it has no record.
    pub records_missing: u64,
    /// Entries that an earlier release logged without keeping their records.
    pub entries_before_records: u64,
    pub retention: RetentionYears,
}

/// The rule of retention.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RetentionYears {
    pub logs: u8,
    /// For records that contain cards' certificates.
    pub cards: u8,
}

/// A reason why entries of the period may be missing from the report.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct LogGap {
    /// `None` if it concerns all logs.
    pub node: Option<NodeId>,
    pub reason: String,
}

/// The freshness of the active CRLs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Crls {
    pub active: u64,
    pub stale: u64,
    /// The earliest time until which a CRL is fresh.
    pub fresh_until: Option<UnixMillis>,
}

impl Crls {
    /// Judges CRLs as the nodes do, which ignore those that nobody needs. Cards need the stale ones at `needed`.
    #[must_use]
    pub fn of(crls: &[CrlDetails], needed: &BTreeSet<CrlPlace>, cluster: &ClusterRecord, now: UnixMillis) -> Self {
        let known = crls.iter().map(|CrlDetails { place, view, .. }| KnownCrl {
            key: place.0,
            issuer: &view.issuer,
            fresh_until: cluster.policy.crl_fresh_until(view.this_update, view.next_update),
            is_needed: needed.contains(place),
        });
        let issuers = CrlIssuers::new(&pinned_cas(cluster), known, now);
        Self {
            active: issuers.lists().count() as u64,
            stale: issuers.stale(now).count() as u64,
            fresh_until: issuers.lists().map(|list| list.fresh_until).min(),
        }
    }
}

/// The holder of a credential. A log of an earlier release may name none of this.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Holder {
    pub credential: Option<CredentialId>,
    /// The CA's identifier.
    pub id: Option<Name>,
    pub name: Option<String>,
}

/// A card that was bound in the period.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Binding {
    pub at: UnixMillis,
    pub holder: Holder,
    /// Empty if the order was not kept.
    pub officers: Vec<Name>,
    /// SHA-256 of the holder's signed application for this card.
    pub application: Option<Sha256>,
}

impl Binding {
    /// Returns the application that a note in a credential's history names.
    #[must_use]
    pub fn application_in(note: &Note) -> Option<Sha256> {
        note.as_str().strip_prefix("application ")?.split(' ').next()?.parse().ok()
    }
}

/// A rare event at one node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Incident {
    pub at: UnixMillis,
    pub node: NodeId,
    /// The entry's position in the node's audit log.
    pub position: u64,
    pub kind: IncidentKind,
    pub detail: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum IncidentKind {
    Alarm,
    /// The node found another node's log cut or rewritten.
    LogBroken,
    SnapshotForged,
    ShareDamaged,
    BackedUp,
    Restored,
    /// The node carried out an order to erase old records.
    Erased,
}

impl IncidentKind {
    /// The kinds that mean that a guarantee appeared to be broken.
    pub(crate) const ALARMS: [Self; 4] = [Self::Alarm, Self::LogBroken, Self::SnapshotForged, Self::ShareDamaged];
}
