//! The markers of a site's consent to a recovery plan. They outlast the machine, so its old store never starts again, and
//! it never helps to recover a second cluster.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use warifu_core::recovery::{Plan, store_of};
use warifu_protocol::{PublicKey, Sha256};

use crate::config::NodeConfig;
use crate::durable;

/// The markers of one identity key. Each has the digest of the plan.
pub(super) struct Fence(Vec<PathBuf>);

impl Fence {
    pub(super) fn new(config: &NodeConfig, keys: Option<&Path>, identity: &PublicKey) -> Self {
        let places = [config.node.journal.as_deref(), keys, Some(&config.node.data)];
        Self(places.into_iter().flatten().map(|place| place.join(format!("retired-{}", store_of(identity)))).collect())
    }

    /// Fails if the site has consented to a plan that is neither this one nor given up for it.
    pub(super) fn admits(&self, plan: &Plan) -> anyhow::Result<()> {
        match self.plans()?.into_iter().find(|other| *other != plan.digest && !plan.body.replaces.contains(other)) {
            Some(other) => bail!(
                "this site has consented to the plan {other}; a new plan must give that one up with `--replaces {other}`"
            ),
            None => Ok(()),
        }
    }

    pub(super) fn raise(&self, plan: &Plan) -> anyhow::Result<()> {
        self.admits(plan)?;
        self.0.iter().try_for_each(|path| durable::write(path, format!("{}\n", plan.digest).as_bytes()))
    }

    /// Fails unless this is the plan to which the site has consented last.
    pub(super) fn require(&self, plan: &Plan) -> anyhow::Result<()> {
        let plans = self.plans()?;
        ensure!(
            plans.len() == self.0.len(),
            "a marker of this site's consent is missing: use the machine and the directories of the consent"
        );
        match plans.into_iter().find(|other| *other != plan.digest) {
            Some(other) => bail!("this site has since consented to the plan {other}, and applies no other"),
            None => Ok(()),
        }
    }

    fn plans(&self) -> anyhow::Result<Vec<Sha256>> {
        let read = |path: &PathBuf| match std::fs::read_to_string(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            text => Some(
                (|| anyhow::Ok(text?.trim().parse()?))().with_context(|| format!("cannot read {}", path.display())),
            ),
        };
        self.0.iter().filter_map(read).collect()
    }
}

/// Fails if the site has consented to a plan that retires this identity key.
pub(crate) fn refuse_retired(config: &NodeConfig, identity: &PublicKey) -> anyhow::Result<()> {
    match Fence::new(config, None, identity).0.into_iter().find(|path| path.exists()) {
        Some(path) => bail!(
            "{} shows that a recovery has retired this node's store and keys: finish `recover apply`, or take this old disk out of use",
            path.display()
        ),
        None => Ok(()),
    }
}
