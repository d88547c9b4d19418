//! The replicated registry: the state that all nodes share, determined by the log alone.

mod apply;
mod authority_ends;
mod backups;
mod bindings;
mod card_validity;
mod cards;
mod ceremony;
mod clients;
mod context;
mod credentials;
mod crl;
mod daily_points;
mod due;
mod evidence;
mod handover;
mod history;
mod holder_card;
mod inbox;
mod intermediates;
mod key_reads;
mod keys;
mod licences;
mod lost_orders;
mod marks;
mod names;
mod next_keys;
mod nodes;
mod ocsp;
mod old_rules;
mod orders;
mod other_keys;
mod past;
mod plan;
mod reader;
mod reasons;
mod records;
mod recovery;
mod refusals;
mod replacements;
mod roster;
mod sessions;
mod set_back;
pub mod state_root;
mod stops;
mod store;
mod strict;
mod switch;
mod verified_login;
mod workplaces;

pub use apply::{ApplyError, EntryOutcome, TriedEntry, apply, apply_verified, found, try_entry};
pub(crate) use authority_ends::{AuthorityEnds, authority_ends, path_end};
pub use backups::{backups, conversion_stage, is_backed_up, recovery_status, site_checks};
pub(crate) use backups::{expects_backups, makes_points, needs_machines, recoverable_point};
pub(crate) use card_validity::{card_end, card_status, searches_all_crls};
pub use ceremony::ed25519::accusations::round2_hash;
pub(crate) use ceremony::ed25519::refresh::keeps_old_epoch;
pub use ceremony::ed25519::repair::due_commitments;
pub(crate) use ceremony::orders::is_ordered;
pub use ceremony::refreshes_due::{RefreshCause, RefreshRules, due_refreshes_open};
pub use ceremony::rsa::generation::GenerationReads;
pub use ceremony::rsa::refresh::{RsaRefreshBatch, RsaRefreshReads};
pub(crate) use clients::client_changes;
pub use crl::issuers::CRL_ISSUER_UNKNOWN;
pub use crl::lookup::{CrlTally, crl_number, crl_tally, crl_to_rely_on, crls_after, crls_in_use, session_card_listed};
pub use crl::needed::crls_needed;
pub use crl::revocations::revocation_views;
pub(crate) use crl::revocations::{crl_listing, revocation_view};
pub(crate) use crl::serials::changed_serials;
pub use crl::signers::signer_revocations;
pub use daily_points::{DAILY_POINTS_KEPT, DailyPoint, daily_points, lacks_daily_point};
pub use due::DESTROYED_PER_ENTRY_MAX;
pub use evidence::{login, retention};
pub use handover::records::{handed_over_from, handover_news, handovers};
pub use history::{HISTORY_BEGINNING, HISTORY_MAX, NOTES_MAX};
pub use holder_card::check_holder_card;
pub use inbox::{
    Outliner, inbox_page, inbox_progress, inbox_revision, inbox_used_percent, is_redrafted, may_decline, next_to_submit,
};
pub use intermediates::intermediates_of;
pub use key_reads::KeyReads;
pub use marks::{is_key_marked, stop_record};
pub(crate) use names::is_spelt_alike;
pub use names::{HolderNames, facility_name, holder_names, terminal_name};
pub use ocsp::due::cards_to_ask;
pub(crate) use ocsp::stored::session_answer;
pub use old_rules::{ProgramOutdated, awaited_nodes, is_login_recorded, log_version};
pub use orders::is_order_lost;
pub(crate) use past::{Past, past_of};
pub use plan::membership_applied;
pub use reader::{
    CeremonyMessage, Registry, ceremony_message_key, decode, encode, facility_ended_at, key, prefix_end, read,
    repair_message_key, table,
};
pub use records::*;
pub use recovery::{Carried, recover};
pub use replacements::{
    LoggedConsents, applied_consents, consent_rule, logged_consents, replacement_consents, roster_consents,
};
pub use roster::{check_rsa_fits, rsa_misfit};
pub use sessions::are_only_sessions;
pub use stops::{StopStatus, check_stop, is_stop_logged, is_stop_misnamed, is_stop_object_known};
pub(crate) use stops::{is_stopped, lacks_mark};
pub use store::{Changes, MemoryStore, Overlay, Pairs, StateStore, StateStoreError};
pub(crate) use strict::status_sources;
pub use strict::{check_conversion, cluster_records};
pub use verified_login::VerifiedLogin;
