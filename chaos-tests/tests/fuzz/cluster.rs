//! A cluster that the targets read their inputs into.

use std::sync::{Arc, OnceLock};

use anyhow::Context as _;
use frost_ed25519::keys::{IdentifierList, KeyPackage, generate_with_dealer};
use rand::rngs::OsRng;
use tempfile::TempDir;
use warifu_core::identity::NodeIdentity;
use warifu_core::registry::{MemoryStore, Registry as _};
use warifu_node::disk::store::DatabaseOptions;
use warifu_node::replicated::state::StateDatabase;
use warifu_pki::{Certificate, TrustAnchor};
use warifu_protocol::SealingKey;
pub(crate) use warifu_testkit::NOW;

use super::ceremony::Ceremony;
use super::life::{Life, live};
use super::trial::Trial;

/// A cluster in which everything has happened.
pub(crate) struct Ground {
    pub(crate) trial: Trial,
    pub(crate) life: Life,
    /// All that are pinned in the end.
    pub(crate) anchors: Vec<TrustAnchor>,
    pub(crate) authorities: Vec<Certificate>,
    /// One signing share and one pair of commitments.
    pub(crate) share: KeyPackage,
    pub(crate) commitments: Vec<u8>,
    /// A site that signs what others read.
    pub(crate) witness: NodeIdentity,
    /// Opens what is sealed for a site.
    pub(crate) sealing: SealingKey,
    pub(crate) ceremony: Ceremony,
    /// The registry on disk, as founded, for whoever reads snapshots.
    pub(crate) store: (TempDir, StateDatabase),
}

impl Ground {
    /// One for the whole process: its keys are slow to make.
    pub(crate) fn get() -> &'static Self {
        static GROUND: OnceLock<Ground> = OnceLock::new();
        GROUND.get_or_init(|| Self::new().expect("a trial cluster can be made"))
    }

    fn new() -> anyhow::Result<Self> {
        let mut trial = Trial::found()?;
        let life = live(&mut trial)?;
        let pinned = trial.world.store.cluster()?.anchors;
        let anchors = pinned.iter().map(TrustAnchor::from_entry).collect::<Result<_, _>>()?;
        let authorities =
            pinned.iter().map(|anchor| Certificate::parse(anchor.certificate.as_slice())).collect::<Result<_, _>>()?;
        let (mut shares, _) = generate_with_dealer(5, 3, IdentifierList::Default, OsRng)?;
        let share = KeyPackage::try_from(shares.pop_first().context("five shares")?.1)?;
        let commitments = warifu_threshold::ed25519::NonceHedge::new(&mut OsRng).draw(&mut OsRng).encoded_commitments();
        let witness = trial.sites.first().context("a site")?.clone();
        let sealing = SealingKey::generate()?;
        let directory = TempDir::new()?;
        let database = StateDatabase::open(
            &directory.path().join("state.redb"),
            DatabaseOptions::default(),
            Arc::new(trial.world.genesis.clone()),
        )?;
        let store = (directory, database);
        let ceremony = Ceremony::begin(&trial)?;
        Ok(Self { trial, life, anchors, authorities, share, commitments, witness, sealing, ceremony, store })
    }

    /// Where the log has its latest entry of a kind, and what that was applied to; its end for what is of no kind.
    pub(crate) fn before(&self, kind: &str) -> (u64, &MemoryStore) {
        let end = (self.trial.world.entries.len() as u64 + 1, &self.trial.world.store);
        self.trial.latest.get(kind).map_or(end, |moment| (moment.index, &moment.before))
    }
}
