//! The arithmetic of a signature alone: no network, no disk, and no check but that of the signature.

use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use aws_lc_rs::rsa::KeySize as WholeKeySize;
use aws_lc_rs::signature::{RSA_PKCS1_SHA256, RsaKeyPair};
use ed25519_dalek::{Signer as _, SigningKey};
use frost_ed25519::keys::{IdentifierList, KeyPackage, generate_with_dealer};
use rand_core::OsRng;
use warifu_measure::{processors, thread_time};
use warifu_protocol::PublicKey;
use warifu_threshold::ed25519::NonceHedge;
use warifu_threshold::rsa::{KeySize, KeyState, Members, PendingPart, PublicFactor, SecretKey, Shares, SiteSet};
use warifu_threshold::{Combination, Combined, Contribution, Given, GroupKey, KeyShare, Suite};

use super::Bench;
use super::measuring::medians;
use crate::report::Goal::AtMost;
use crate::report::Report;

/// As long as the `SignedInfo` of a prescription.
const MESSAGE: &[u8] = &[b'x'; 1_250];
const WARM_UP: u32 = 5;

/// Makes one signature, with all the arithmetic of t sites and a coordinator.
pub(super) type Arithmetic = Box<dyn Fn() -> anyhow::Result<()> + Sync>;

/// Compares the processor time of a threshold signature with that of an unsplit key in AWS-LC, in the same round.
pub(super) async fn run(bench: &Bench, report: &mut Report) -> anyhow::Result<()> {
    ensure!(bench.round_trip.is_none(), "this scenario has no cluster, so it does not use --round-trip");
    let sizes = [(KeySize::Rsa2048, WholeKeySize::Rsa2048, 5.3), (KeySize::Rsa3072, WholeKeySize::Rsa3072, 4.8)];
    for (size, whole_size, in_lanes_max) in sizes {
        report.section(format!("RSA-{}", size.bits()));
        let (split, whole) = (SplitKey::new(bench, size)?, RsaKeyPair::generate(whole_size)?);
        let (random, mut signature) = (aws_lc_rs::rand::SystemRandom::new(), vec![0; whole.public_modulus_len()]);
        let lanes = Suite::Rsa(size).group_size(usize::MAX);
        let round = async |_| {
            let (signed, unit) = timed(|| whole.sign(&RSA_PKCS1_SHA256, &random, MESSAGE, &mut signature));
            signed?;
            let (steps, all) = timed(|| split.sign(1));
            let (part, power) = steps?;
            let (steps, group) = timed(|| split.sign(lanes));
            steps?;
            Ok([unit, part / unit, power / unit, all / unit, group / lanes as f64 / unit])
        };
        let [unit, part, power, all, in_lanes] = medians(WARM_UP, bench.sizes.samples, round).await?;
        report.note("a signature with an unsplit key", unit, "ms");
        report.note("a partial signature, relative to that", part, "times");
        report.note("the coordinator's power, relative to that", power, "times");
        report.aim("all arithmetic, relative to that", all, "times", AtMost(11.0));
        report.note("lanes of this processor", lanes as f64, "lanes");
        report.aim(
            "a signature's arithmetic in full lanes, over one with a whole key",
            in_lanes,
            "times",
            AtMost(in_lanes_max),
        );
    }
    Ok(())
}

/// Returns the *arithmetic bound*: the signatures a second that all processors make together.
pub(super) fn bound(sign: &Arithmetic, time: Duration) -> anyhow::Result<f64> {
    let start = Instant::now();
    let work = || {
        let mut made = 0.0;
        while made == 0.0 || start.elapsed() < time {
            sign()?;
            made += 1.0;
        }
        anyhow::Ok(made)
    };
    let made: anyhow::Result<f64> = std::thread::scope(|scope| {
        let workers = Vec::from_iter((0..processors()).map(|_| scope.spawn(work)));
        workers.into_iter().map(|worker| worker.join().expect("arithmetic does not panic")).sum()
    });
    Ok(made? / start.elapsed().as_secs_f64())
}

pub(super) fn of_rsa(bench: &Bench, size: KeySize) -> anyhow::Result<Arithmetic> {
    let key = SplitKey::new(bench, size)?;
    Ok(Box::new(move || key.sign(1).map(drop)))
}

/// For each signature: t pairs of nonces, t checks of a request, t shares, aggregation and one strict verification. In
/// the cluster, the requests of one call share one check.
pub(super) fn of_ed25519(bench: &Bench) -> anyhow::Result<Arithmetic> {
    let threshold = bench.threshold();
    let (dealt, public) = generate_with_dealer(bench.nodes().into(), threshold.into(), IdentifierList::Default, OsRng)?;
    let mut shares = Vec::new();
    for share in dealt.into_values().take(threshold.into()) {
        shares.push(KeyShare::encode_ed25519(&KeyPackage::try_from(share)?));
    }
    let group_key: [u8; 32] = public.verifying_key().serialize()?.try_into().ok().context("a key has 32 bytes")?;
    let material = public.serialize()?;
    let (public, hedge) = (GroupKey::decode(&material)?, NonceHedge::new(&mut OsRng));
    let session = SigningKey::generate(&mut OsRng);
    let (session, request) = (PublicKey::Ed25519(session.verifying_key().to_bytes()), session.sign(MESSAGE).to_vec());

    Ok(Box::new(move || {
        let nonces = Vec::from_iter((1..=threshold).map(|site| (site, hedge.draw(&mut OsRng))));
        let told = Vec::from_iter(nonces.iter().map(|(site, nonces)| (*site, nonces.encoded_commitments())));
        let signers = told.iter().map(|(site, commitments)| (*site, Some(commitments.clone())));
        let mut combination = Combination::new(&public, signers);
        for (((site, nonces), (_, own)), (form, share)) in nonces.into_iter().zip(&told).zip(&shares) {
            session.verify(MESSAGE, &request)?;
            let signers = told.iter().map(|(site, commitments)| (*site, commitments.as_slice()));
            let mut contribution = Contribution::new((material.as_slice(), group_key), threshold, site, signers)?;
            ensure!(contribution.takes(&nonces, own), "the site's own commitments");
            let share = KeyShare::decode(*form, share)?;
            let Given::Share { share, commitment } = contribution.give(MESSAGE, &share, Some(nonces), [0; 32])? else {
                bail!("a part of another suite")
            };
            combination.take(site, [share, commitment].concat());
        }
        let combined = combination.combine(&public, MESSAGE, None);
        ensure!(matches!(combined, Combined::Signature(_)), "{combined:?}");
        Ok(())
    }))
}

/// An RSA key in shares, with which the first t sites sign.
struct SplitKey {
    state: KeyState,
    signers: SiteSet,
    shares: Vec<Shares>,
}

impl SplitKey {
    fn new(bench: &Bench, size: KeySize) -> anyhow::Result<Self> {
        let sites = |count| SiteSet::new(&Vec::from_iter(1..=count));
        let members = Members::new(bench.threshold(), sites(bench.nodes())?)?;
        let dealt = SecretKey::generate(size, &mut OsRng).deal(members, &mut OsRng);
        let (state, signers) = (dealt.order.check(1)?, sites(bench.threshold())?);
        let shares = signers.iter().map(|site| Shares::from_packet(&state, site, &dealt.packets[&site]));
        Ok(Self { shares: shares.collect::<Result<_, _>>()?, state, signers })
    }

    /// Makes and verifies `count` signatures together. Returns the milliseconds of a site's parts, and of the
    /// coordinator's powers.
    fn sign(&self, count: usize) -> anyhow::Result<(f64, f64)> {
        let (factors, power) = timed(|| PublicFactor::compute_all(&vec![(&self.state, MESSAGE); count]));
        let gatherings = factors.iter().map(|factor| factor.gathering(self.signers));
        let (mut gatherings, mut parts) = (gatherings.collect::<Result<Vec<_>, _>>()?, 0.0);
        for shares in &self.shares {
            let pending = (0..count).map(|_| shares.pending_part(&self.state, self.signers, MESSAGE));
            let (made, millis) = timed(|| pending.collect::<Result<_, _>>().map(PendingPart::compute_all));
            for (gathering, part) in gatherings.iter_mut().zip(made?) {
                gathering.take(shares.site(), part)?;
            }
            parts += millis;
        }
        for gathering in gatherings {
            gathering.signature()?;
        }
        Ok((parts / self.shares.len() as f64, power))
    }
}

/// Returns a result with the milliseconds of this thread's processor time.
fn timed<T>(work: impl FnOnce() -> T) -> (T, f64) {
    let before = thread_time();
    (work(), 1e3 * (thread_time() - before).as_secs_f64())
}
