//! What spare cores gain in the search for an RSA key. The sites take turns, as if each had this machine to itself.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Instant;

use anyhow::ensure;
use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use serde::Serialize;
use warifu_node::base::bulk::spare_cores::SpareCores;
use warifu_threshold::rsa::generate::{Generation, Mail, Next, OneThread, OneTimeKey, Parameters, Workers};
use zeroize::Zeroizing;

/// The measurement ends after so many batches, unless they give a key.
const BATCHES: u32 = 3;

/// A site's mean time for the same rounds.
#[derive(Debug, Serialize)]
pub(crate) struct SearchSpeed {
    threads: usize,
    seconds_on_one: f64,
    seconds_on_all: f64,
}

impl SearchSpeed {
    /// Alternates between the two runs after each round, so that other load meets both alike.
    pub(crate) fn measure(parameters: Parameters) -> anyhow::Result<Self> {
        let cores = SpareCores::all();
        let mut on_one = Run::start(parameters)?;
        let mut on_all = Run::start(parameters)?;
        let mut speed = Self { threads: cores.threads(), seconds_on_one: 0.0, seconds_on_all: 0.0 };
        while on_one.sites.values().any(|site| site.batches() <= BATCHES) {
            speed.seconds_on_one += on_one.round(&OneThread)?;
            speed.seconds_on_all += on_all.round(&cores)?;
            ensure!(on_one.sent == on_all.sent, "the messages depend on the number of threads");
        }
        Ok(speed)
    }
}

impl fmt::Display for SearchSpeed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { threads, seconds_on_one, seconds_on_all } = self;
        write!(
            f,
            "a site's search: {seconds_on_one:.2} s on one thread, {seconds_on_all:.2} s on {threads}, so {:.2} times as fast",
            seconds_on_one / seconds_on_all
        )
    }
}

/// An attempt of all sites in one process, always with the same candidates.
#[derive(Default)]
pub(crate) struct Run {
    pub(crate) sites: BTreeMap<u8, Generation<Unsealed>>,
    pub(crate) sent: BTreeMap<u8, Mail>,
}

impl Run {
    pub(crate) fn start(parameters: Parameters) -> anyhow::Result<Self> {
        let mut run = Self::default();
        let mut rng = ChaCha20Rng::seed_from_u64(1);
        for site in parameters.members().sites().iter() {
            let (generation, mail) = Generation::start(parameters, [0; 32], site, Unsealed, &mut rng)?;
            run.sites.insert(site, generation);
            run.sent.insert(site, mail);
        }
        Ok(run)
    }

    /// Returns the mean of the sites' seconds.
    pub(crate) fn round(&mut self, workers: &dyn Workers) -> anyhow::Result<f64> {
        let Self { sites, mut sent } = std::mem::take(self);
        let started = Instant::now();
        for (site, generation) in sites {
            let received = sent.iter_mut().filter_map(|(sender, mail)| Some((*sender, mail.remove(&site)?)));
            if let Next::Round(generation, mail) = generation.advance(received.collect(), workers)? {
                self.sites.insert(site, generation);
                self.sent.insert(site, mail);
            }
        }
        Ok(started.elapsed().as_secs_f64() / sent.len() as f64)
    }
}

/// Both runs must send the same bytes, and nobody uses their key.
pub(crate) struct Unsealed;

impl OneTimeKey for Unsealed {
    fn public(&self) -> &[u8] {
        &[0; 1216]
    }

    fn seal(&self, _: &[u8], _: &[u8], plaintext: &[u8]) -> Option<Vec<u8>> {
        Some(plaintext.to_vec())
    }

    fn open(&self, _: &[u8], sealed: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        Some(sealed.to_vec().into())
    }
}
