//! The throughput limit set by the product's arithmetic alone, on all processors at once.
//!
//! For each Ed25519 signature: t pairs of nonces, t checks of a request, t shares, aggregation and one strict verification. In
//! the cluster, the requests of one call share one check.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use ed25519_dalek::{Signer as _, SigningKey};
use frost_ed25519::keys::{IdentifierList, KeyPackage, generate_with_dealer};
use rand_core::OsRng;
use warifu_protocol::PublicKey;
use warifu_threshold::ed25519::NonceHedge;
use warifu_threshold::{Combination, Combined, Contribution, Given, GroupKey, KeyShare};

/// Keys and a request of which signatures are made.
pub(super) struct Trial {
    threshold: u8,
    material: Vec<u8>,
    group_key: [u8; 32],
    shares: Vec<(u8, Vec<u8>, u8)>,
    public: GroupKey,
    hedge: NonceHedge,
    request: (PublicKey, Vec<u8>),
}

/// Makes one signature, with all the arithmetic of t sites and a coordinator.
pub(super) type Arithmetic<'a> = &'a (dyn Fn() -> anyhow::Result<()> + Sync);

/// Signatures a second that all processors make together in `time`.
pub(crate) fn floor(sign: Arithmetic<'_>, processors: usize, time: Duration) -> anyhow::Result<f64> {
    sign()?;
    let (made, is_over) = (AtomicU64::new(0), AtomicBool::new(false));
    let start = Instant::now();
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..processors)
            .map(|_| {
                scope.spawn(|| {
                    while !is_over.load(Ordering::Relaxed) {
                        sign()?;
                        made.fetch_add(1, Ordering::Relaxed);
                    }
                    anyhow::Ok(())
                })
            })
            .collect();
        std::thread::sleep(time);
        is_over.store(true, Ordering::Relaxed);
        workers.into_iter().try_for_each(|worker| worker.join().expect("arithmetic does not panic"))
    })?;
    Ok(made.into_inner() as f64 / start.elapsed().as_secs_f64())
}

impl Trial {
    pub(super) fn new(message: &[u8], nodes: u8, threshold: u8) -> anyhow::Result<Self> {
        let (shares, public) = generate_with_dealer(nodes.into(), threshold.into(), IdentifierList::Default, OsRng)?;
        let signers = (1..=threshold).zip(shares.into_values());
        let shares = signers.map(|(site, share)| {
            let (form, bytes) = KeyShare::encode_ed25519(&KeyPackage::try_from(share)?);
            Ok((site, bytes.to_vec(), form))
        });
        let material = public.serialize()?;
        let key = SigningKey::generate(&mut OsRng);
        Ok(Self {
            threshold,
            group_key: public.verifying_key().serialize()?.try_into().ok().context("a group key has 32 bytes")?,
            public: GroupKey::decode(&material)?,
            material,
            shares: shares.collect::<anyhow::Result<_>>()?,
            hedge: NonceHedge::new(&mut OsRng),
            request: (PublicKey::Ed25519(key.verifying_key().to_bytes()), key.sign(message).to_vec()),
        })
    }

    pub(super) fn sign(&self, message: &[u8]) -> anyhow::Result<()> {
        let nonces: Vec<_> = self.shares.iter().map(|(site, ..)| (*site, self.hedge.draw(&mut OsRng))).collect();
        let told: Vec<_> = nonces.iter().map(|(site, nonces)| (*site, nonces.encoded_commitments())).collect();
        let signers = told.iter().map(|(site, commitments)| (*site, Some(commitments.clone())));
        let mut combination = Combination::new(&self.public, signers);
        for (((site, nonces), (_, own)), (_, share, form)) in nonces.into_iter().zip(&told).zip(&self.shares) {
            self.request.0.verify(message, &self.request.1)?;
            let signers = told.iter().map(|(site, commitments)| (*site, commitments.as_slice()));
            let material = (self.material.as_slice(), self.group_key);
            let mut contribution = Contribution::new(material, self.threshold, site, signers)?;
            ensure!(contribution.takes(&nonces, own), "the site's own commitments");
            let share = KeyShare::decode(*form, share)?;
            let Given::Share { share, commitment } = contribution.give(message, &share, Some(nonces), [0; 32])? else {
                anyhow::bail!("a part of another suite")
            };
            combination.take(site, [share, commitment].concat());
        }
        let combined = combination.combine(&self.public, message, None);
        ensure!(matches!(combined, Combined::Signature(_)), "{combined:?}");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_signatures_are_made_on_every_processor() {
        let trial = Trial::new(b"a message", 5, 3).expect("a key");
        let made = floor(&|| trial.sign(b"a message"), 2, Duration::from_millis(50)).expect("signs");
        assert!(made > 0.0);
    }
}
