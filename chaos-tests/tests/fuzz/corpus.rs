//! One test for each target, and a valid input for each, so that no target refuses everything unnoticed.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use warifu_api::{PacketsBody, SignBody};
use warifu_coordinator_core::GroupKey;
use warifu_core::import::ImportSeed;
use warifu_desk::receipts::ReceiptsFile;
use warifu_node::base::vm_clone::says_new_generation;
use warifu_node::daemon::admin::{AdminReply, AdminRequest};
use warifu_node::replicated::raft::MembershipView;
use warifu_pki::{ecdsa_p384_raw_from_der, parse_hc_roles, verify_csr};
use warifu_protocol::audit_query::CallBody;
use warifu_protocol::wire::{CeremonyCall, CeremonyReply, OrderCall, OrderReply, SignReply};
use warifu_protocol::{AuditEntry, Threshold};

use super::files;
use super::neighbours::Neighbours;
use super::seeds::{KEPT, seeds};
use super::targets::{self, is_json, is_message};

macro_rules! fuzz {
    ($($name:ident: $target:expr,)*) => {
        $(
            #[test]
            fn $name() {
                const TARGET: fn(&[u8]) -> bool = $target;
                bolero::check!().for_each(|bytes: &[u8]| {
                    TARGET(bytes);
                });
            }
        )*

        const TARGETS: &[(&str, fn(&[u8]) -> bool)] = &[$((stringify!($name), $target)),*];
    };
}

fuzz![
    log_entry: targets::log_entry,
    order: targets::order,
    session_opening: targets::session_opening,
    session_closing: targets::session_closing,
    request: targets::request,
    sign_call: targets::sign_call,
    sign_reply: is_message::<SignReply>,
    order_call: is_message::<OrderCall>,
    order_reply: is_message::<OrderReply>,
    ceremony_call: is_message::<CeremonyCall>,
    ceremony_reply: is_message::<CeremonyReply>,
    stop_command: targets::stop_command,
    frame_head: targets::frame_head,
    uevent: says_new_generation,
    rpc_refusal: targets::rpc_refusal,
    audit_call: is_message::<CallBody>,
    audit_entry: is_message::<AuditEntry>,
    membership: |bytes| MembershipView::decode(bytes).is_ok(),
    raft_frame: targets::raft_frame,
    genesis: targets::genesis,
    peer_certificate: targets::peer_certificate,
    card_certificate: targets::card_certificate,
    certificate: targets::certificate,
    pki_file: files::pki_file,
    crl: targets::crl,
    ocsp_answer: super::ocsp::answer,
    ocsp_request: super::ocsp::request,
    csr: |bytes| verify_csr(bytes).is_ok(),
    hc_roles: |bytes| parse_hc_roles(bytes).is_ok(),
    ecdsa_signature: |bytes| ecdsa_p384_raw_from_der(bytes).is_ok(),
    document: targets::document,
    sign_body: is_json::<SignBody>,
    packets_body: is_json::<PacketsBody>,
    answers: targets::answers,
    receipts_file: |bytes| serde_json::from_slice::<ReceiptsFile>(bytes).is_ok(),
    node_config: targets::node_config,
    coordinator_config: targets::coordinator_config,
    group_key: |bytes| GroupKey::parse(bytes, Threshold(3)).is_ok(),
    commitments: targets::commitments,
    round1_package: targets::round1_package,
    round2_package: targets::round2_package,
    repair_parts: targets::repair_parts,
    share_record: targets::share_record,
    import_seed: |bytes| ImportSeed::parse(bytes).is_ok(),
    import_plaintext: targets::import_plaintext,
    sealed_packet: targets::sealed_packet,
    sealing_key: targets::sealing_key,
    key_file: files::key_file,
    backup: files::backup,
    enrolment_rows: targets::enrolment_rows,
    roster_file: targets::roster_file,
    roster_entry: files::roster_entry,
    admin_request: is_json::<AdminRequest>,
    admin_reply: is_json::<AdminReply>,
    checkpoint_note: targets::checkpoint_note,
    snapshot: targets::snapshot,
    kernel: super::kernel::powers,
];

/// Where the inputs of a target are kept; the tool that searches for new ones names the directory.
pub(crate) fn kept(target: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fuzz/__fuzz__").join(format!("corpus__{target}")).join("corpus")
}

/// Whether this run puts its seeds into the corpus, in place of those before: after a change of a format.
pub(crate) fn is_written_anew() -> bool {
    std::env::var_os("WARIFU_SEED_CORPUS").is_some()
}

#[test]
fn every_target_takes_what_is_right() {
    let seeds = seeds();
    let mut refused = Vec::new();
    for (name, target) in TARGETS {
        let inputs = seeds.get(name).unwrap_or_else(|| panic!("{name} has no seed"));
        let wrong = inputs.iter().filter(|input| !target(input));
        refused.extend(wrong.map(|input| format!("{name}: {}", hex::encode(&input[..input.len().min(64)]))));
    }
    assert!(refused.is_empty(), "refused:\n{}", refused.join("\n"));
    assert_eq!(seeds.len(), TARGETS.len());
}

/// Targets whose valid inputs are secrets: they are made anew in every run and kept nowhere.
const SECRET: [&str; 5] = ["share_record", "import_seed", "import_plaintext", "round2_package", "key_file"];

/// Targets whose valid inputs are sealed for keys that every run makes anew: kept ones are refused there.
const SEALED: [&str; 2] = ["sealed_packet", "backup"];

/// The seeds that are kept in a directory.
pub(crate) fn kept_seeds(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut inputs = inputs_in(directory);
    inputs.retain(|path, _| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("seed-")));
    inputs
}

fn inputs_in(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let files =
        std::fs::read_dir(directory).into_iter().flatten().map(|file| file.expect("the corpus can be read").path());
    let read = |path: PathBuf| {
        let input = std::fs::read(&path).expect("the corpus can be read");
        (path, input)
    };
    files.map(read).collect()
}

fn write_seeds(directory: &Path, seeds: &[Vec<u8>]) {
    std::fs::create_dir_all(directory).expect("the corpus can be written");
    for (seed, place) in seeds.iter().zip(0..) {
        std::fs::write(directory.join(format!("seed-{place:02}")), seed).expect("the corpus can be written");
    }
    for surplus in kept_seeds(directory).into_keys().skip(seeds.len()) {
        std::fs::remove_file(surplus).expect("the corpus can be written");
    }
}

/// A replay does not look at what a target says, so that without this a corpus of an old format, or of another cluster,
/// would go unnoticed.
#[test]
fn every_target_has_kept_inputs_that_it_still_takes() {
    let seeds = seeds();
    let mut refused = Vec::new();
    for (name, target) in TARGETS.iter().filter(|(name, _)| !SECRET.contains(name)) {
        let directory = kept(name);
        if is_written_anew() && !KEPT.contains(name) {
            write_seeds(&directory, &seeds[name]);
        }
        let inputs = kept_seeds(&directory);
        assert!(!inputs.is_empty(), "nothing is kept in {}", directory.display());
        let is_taken = |input: &[u8]| {
            targets::is_of_this_cluster(name, input).unwrap_or_else(|| SEALED.contains(name) || target(input))
        };
        refused.extend(
            inputs.into_iter().filter(|(_, input)| !is_taken(input)).map(|(path, _)| path.display().to_string()),
        );
    }
    assert!(refused.is_empty(), "refused, until WARIFU_SEED_CORPUS=1 makes them anew:\n{}", refused.join("\n"));
}

/// Inputs near valid ones for each target; WARIFU_FUZZ_INPUTS asks for another number.
const NEIGHBOURS: u64 = 400;

#[test]
fn every_target_survives_kept_or_mutated_inputs() {
    let count = std::env::var("WARIFU_FUZZ_INPUTS")
        .map_or(NEIGHBOURS, |text| text.parse().expect("WARIFU_FUZZ_INPUTS is a number"));
    let seeds = seeds();
    for (name, target) in TARGETS {
        let mut inputs = seeds[name].clone();
        inputs.push(Vec::new());
        let mut neighbours = Neighbours::new(&inputs, count);
        let found = [kept(name), kept(name).with_file_name("crashes")].map(|directory| inputs_in(&directory));
        for input in found.into_iter().flat_map(BTreeMap::into_values).chain((0..count).map(|_| neighbours.draw())) {
            let outcome = std::panic::catch_unwind(|| target(&input));
            assert!(outcome.is_ok(), "{name} panics at {}", hex::encode(&input));
        }
    }
}
