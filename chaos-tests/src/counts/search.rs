//! The search for an RSA key, by all sites in one process.

use std::collections::BTreeMap;

use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use warifu_threshold::rsa::generate::{Generation, Mail, Next, OneThread, OneTimeKey, Parameters};
use zeroize::Zeroizing;

/// An attempt that always has the same candidates.
#[derive(Default)]
pub(super) struct Run {
    pub(super) sites: BTreeMap<u8, Generation<Unsealed>>,
    pub(super) sent: BTreeMap<u8, Mail>,
}

impl Run {
    pub(super) fn start(parameters: Parameters) -> anyhow::Result<Self> {
        let mut run = Self::default();
        let mut rng = ChaCha20Rng::seed_from_u64(2);
        for site in parameters.members().sites().iter() {
            let (generation, mail) = Generation::start(parameters, [0; 32], site, Unsealed, &mut rng)?;
            run.sites.insert(site, generation);
            run.sent.insert(site, mail);
        }
        Ok(run)
    }

    pub(super) fn round(&mut self) -> anyhow::Result<()> {
        let Self { sites, mut sent } = std::mem::take(self);
        for (site, generation) in sites {
            let received = sent.iter_mut().filter_map(|(sender, mail)| Some((*sender, mail.remove(&site)?)));
            if let Next::Round(generation, mail) = generation.advance(received.collect(), &OneThread)? {
                self.sites.insert(site, generation);
                self.sent.insert(site, mail);
            }
        }
        Ok(())
    }
}

/// Every run must send the same bytes, and nobody uses its key.
pub(super) struct Unsealed;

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
