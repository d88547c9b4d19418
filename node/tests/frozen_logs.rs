//! Logs whose verdicts and state roots are frozen. A new store replays its cluster's log from the genesis, so the old rules
//! of the registry are part of the stored format.
//!
//! A failure means that a stored cluster could no longer take a new store. Undo the change that caused it.
//!
//! `frozen_logs/6e432e56.tar.xz` is never rewritten; a later release adds its own archive. It has:
//!
//! - `cluster-*`: the Raft logs of the stored clusters. Each ends at the root that its release left in `state.redb`.
//! - `seed-*`: simulator runs, with each log version and each kind of recovery plan.
//! - `test-*`: what that release's registry tests applied, where inverting a switch between versions changed a result.
//!
//! They reach neither side of `ListedIssuer`, of `RsaRefresh` in a change of the roster, of `MoreInCertificates` for HPKI
//! cards, and of two places where a recovery follows version 4. They reach only the new side of `WiderProfile`, of one
//! place each of `RsaRefresh`, `HoldsReleased`, `CeremonyOrders` and `PinnedCrlsFirst`, and of three more in a recovery.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirEntry};
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use serde::Deserialize;
use warifu_core::recovery::{PlanFile, RecoveryPlan};
use warifu_core::registry::{self, Changes, MemoryStore, Overlay, PlanMember, state_root, table};
use warifu_protocol::canonical::sha256;
use warifu_protocol::wire::Applied;
use warifu_protocol::{Genesis, NodeId, Sha256};

const ARCHIVE_HASH: &str = "74995a46574d4cde82cad7aaff42992b1c5d8e3269a7f574dbad0abf4d2abc2b";
const LOGS: usize = 66;

#[derive(Deserialize)]
struct FrozenLog {
    /// As TOML.
    genesis: String,
    first_root: Sha256,
    /// Each with its verdict and the root after it.
    steps: Vec<(Step, Verdict, Sha256)>,
}

#[derive(Deserialize)]
enum Step {
    Command {
        index: u64,
        bytes: Vec<u8>,
    },
    Members {
        voters: Vec<BTreeSet<NodeId>>,
        nodes: BTreeMap<NodeId, PlanMember>,
    },
    /// A finished plan as JSON, whose backup point is the state before this step.
    Recovery(String),
    /// The log has this version from now on, without the nodes' reports.
    Version(u16),
}

/// What a command has done, or the code of its refusal.
type Verdict = Option<Result<Applied, String>>;

impl Step {
    fn apply(&self, store: &mut MemoryStore, genesis: &Genesis) -> anyhow::Result<Verdict> {
        let (mut state, mut verdict) = (Overlay::new(&*store), None);
        match self {
            Self::Command { index, bytes } => {
                let outcome = registry::apply(&mut state, *index, bytes)?.verdict.outcome;
                verdict = Some(outcome.map_err(|refusal| refusal.code()));
            }
            Self::Members { voters, nodes } => registry::membership_applied(&mut state, voters, nodes)?,
            Self::Recovery(json) => return recover(store, genesis, &serde_json::from_str(json)?).map(|()| None),
            Self::Version(version) => {
                let changes = Changes::from([(vec![table::LOG_VERSION], Some(registry::encode(version)))]);
                state.absorb(changes.clone());
                state_root::update(&mut state, &changes)?;
            }
        }
        let changes = state.into_changes();
        store.write(&changes);
        Ok(verdict)
    }
}

fn recover(store: &mut MemoryStore, genesis: &Genesis, file: &PlanFile) -> anyhow::Result<()> {
    let plan = RecoveryPlan::of(genesis, file.plan.clone())?;
    let write = |store: &mut MemoryStore, changes: &Changes| {
        store.write(changes);
        Ok(())
    };
    registry::recover(store, write, &plan, &plan.signed_chain(genesis, file)?)?;
    Ok(())
}

fn replay(path: &Path) -> anyhow::Result<()> {
    let log: FrozenLog = postcard::from_bytes(&fs::read(path)?)?;
    let genesis = Genesis::from_toml(&log.genesis)?;
    let mut store = warifu_testkit::founded_store(&genesis);
    ensure!(state_root::root(&store)? == log.first_root, "the genesis leads to another state");
    for (number, (step, verdict, root)) in log.steps.iter().enumerate() {
        let found = step.apply(&mut store, &genesis).with_context(|| format!("step {number}"))?;
        ensure!(found == *verdict, "step {number} comes to {found:?} instead of {verdict:?}");
        ensure!(
            state_root::root(&store)? == *root,
            "step {number}, with the verdict {found:?}, leads to another state"
        );
    }
    Ok(())
}

#[test]
#[ignore = "needs xz"]
fn frozen_logs_replay_identically() -> anyhow::Result<()> {
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/frozen_logs/6e432e56.tar.xz");
    assert_eq!(Sha256::new(sha256(&fs::read(archive)?)).to_string(), ARCHIVE_HASH, "the logs were rewritten");
    let directory = tempfile::tempdir()?;
    assert!(Command::new("tar").args(["-xJf", archive]).current_dir(&directory).status()?.success());
    let files: Vec<_> = fs::read_dir(&directory)?.collect::<Result<_, _>>()?;
    assert_eq!(files.len(), LOGS);
    let failure = |file: &DirEntry| Some(format!("{}: {:#}", file.file_name().display(), replay(&file.path()).err()?));
    let failures = Vec::from_iter(files.iter().filter_map(failure));
    assert!(failures.is_empty(), "{failures:#?}");
    Ok(())
}
