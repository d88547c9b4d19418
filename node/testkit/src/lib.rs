//! Fixtures from which tests build their clusters. Keys here derive from small numbers, so no product binary links this
//! crate.
//!
//! | a test needs | it takes |
//! |---|---|
//! | certificates and revocation lists, right or wrong | [`Ca`], [`Card`] |
//! | a roster, a genesis, approved orders | [`cluster_record`], [`Officers`] |
//! | a registry with holders, cards and sessions | [`World`] |
//! | sites that sign and run ceremonies on its log | [`sites::Sites`] |
//! | those sites behind a coordinator | `warifu_coordinator_testkit` |
//! | a finished recovery plan | [`Recovery`] |
//! | a token over PKCS#11 | [`with_softhsm`], [`Emulation`] |
//! | an HTTPS server with scripted answers | [`MockTls`] |
//! | to send or answer an HTTP request | [`http`] |
//! | a UDP link that is slow, lossy or cut | [`proxy`] |
//! | a disk that fails, or forgets what was not fsynced | [`disk`] |
//! | an RSA key | [`trial_key`], [`trial_key_pair`] |
//! | a message of each kind | [`golden`] |
//! | the value of a metric | [`metric_value`] |
//! | to wait for real processes | [`until`], [`eventually`], [`Wait`] |
//! | an assertion that shows what it got | [`ensure_eq!`], [`ensure_matches!`], [`ensure_contains!`], [`ensure_lacks!`] |
//! | a directory whose logs outlive a failure | [`cluster_directory`] |
//! | files that are not in the repository | [`public_sample`], [`released_command`] |
//! | documents | `warifu_document::sample` |
//! | a cluster of processes | `warifu_trial::cluster::LocalCluster` |
//! | calls at a fixed rate, or one after another | `warifu_trial::cluster::LoadGenerator` |
//!
//! Unit tests of a crate that this one depends on see another build of their own types here. They take bytes, and the
//! types of `warifu_protocol`.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod assertions;
mod ca;
mod card;
pub mod deploy;
#[cfg(unix)]
pub mod disk;
mod generation;
mod handover;
pub mod http;
mod kek_tokens;
mod kept;
mod metrics;
mod mock_server;
mod officers;
mod outside;
mod own_process;
pub mod proxy;
mod recovery;
mod roster;
mod rsa_keys;
mod samples;
mod seed;
mod signer;
pub mod sites;
mod softhsm;
mod status;
mod strict;
mod waiting;
mod world;

pub use ca::{
    Ca, DAY, HOUR, NOW, RawKey, card_params, hc_roles, japanese_name, now, policies, resign, resign_crl, revoked,
    set_validity, signing_params,
};
pub use card::{Card, statement};
pub use generation::trial_confirmation;
pub use kek_tokens::Emulation;
pub use kept::{TEST_DIRECTORY, cluster_directory, test_directory};
pub use metrics::{metric_value, must_list_metrics};
pub use mock_server::MockTls;
pub use officers::{Officers, order_body, unapproved};
pub use outside::{must_signal, public_sample, released_command};
pub use own_process::{must_pass, must_pass_with, this_test};
pub use recovery::Recovery;
pub use roster::{cluster_record, coordinator_entry, identity, name, node, node_entry, node_entry_of, node_key};
pub use rsa_keys::{trial_ca_keys, trial_key, trial_key_der, trial_key_pair};
pub use samples::{assert_each_variant, golden, golden_lines, variants};
pub use seed::{Dice, SeedTree};
pub use signer::TestSigner;
pub use softhsm::{SoftHsm, USER_PIN, with_softhsm};
pub use status::node_status;
pub use strict::make_legacy;
pub use waiting::{Wait, eventually, until, until_some};
pub use world::{
    COUNTER, DESK, Holder, NODES, RETIRED, World, apply_to, bytes16, change, dealt, founded_store, hashes_for,
    rebuilt_root, reload, session_key,
};
