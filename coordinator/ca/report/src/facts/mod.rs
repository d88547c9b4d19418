//! The facts that a report is judged from. They are also the `facts` of its JSON form.

mod activity;
mod addendum;
mod changes;
mod endings;
mod keys;
mod renewals;
mod roster;
mod sample;
mod status_sources;
mod stops;
mod supplement;
mod whole;
mod withholding;

pub use activity::{Activity, EventCount, Refreshes, RefusalCount, RefusalOf};
pub use addendum::{Addendum, Issuer, Scope, Withheld};
pub(crate) use changes::class_name;
pub use changes::{ClusterChange, cluster_changes, policy_settings};
pub use endings::{ERASURE_MILLIS_MAX, Ending, EndingKind, Erasure, SiteReceipt};
pub use keys::{KeyCensus, KeyGroup, KeyOrigin, Keys};
pub use renewals::{
    HandoverEvent, HandoverStep, OwedRevocation, REVOCATION_MILLIS_MAX, Renewals, Switch, WithdrawnMark,
};
pub use roster::{Replacement, RosterFacts, StrictRoster};
pub use sample::{Defect, DefectKind, Sample, SampledSignature};
pub use status_sources::CaKey;
pub use stops::{Leak, LeakSource, StopCount, StopOrder, Stops};
pub use supplement::{Listing, Retained, RetentionChange, Supplement, Unread};
pub use whole::{
    Anchor, Binding, Crls, Facts, Holder, Incident, IncidentKind, LogGap, RetentionYears, Site, SiteStatus, Source,
};
