//! RSA measurements: a signature with an unsplit key, the arithmetic of t nodes and a coordinator, and end-to-end
//! signing.

use std::fmt;
use std::time::Duration;

use anyhow::Context as _;
use aws_lc_rs::rsa::KeySize as WholeKeySize;
use aws_lc_rs::signature::{RSA_PKCS1_SHA256, RsaKeyPair};
use rand_core::OsRng;
use serde::Serialize;
use warifu_measure::{Latencies, Spread, median, thread_time};
use warifu_threshold::rsa::{Gathering, KeySize, KeyState, Members, SecretKey, Shares, SiteSet};

use super::end_to_end::{Sequential, Throughput};
use super::report::line;

/// Signatures that are made before those that are measured.
const WARM_UP: u32 = 5;

/// What one RSA signature costs on one core, one step after the other, in the thread's processor time.
#[derive(Debug, Clone, Serialize)]
pub struct RsaBare {
    /// By a whole key with its primes, in AWS-LC, which has OpenSSL's arithmetic.
    pub whole_key: Spread,
    pub part: Spread,
    /// The coordinator's own part, made while it waits for the others.
    pub public_part: Spread,
    /// Putting the parts together, which verifies the signature.
    pub combination: Spread,
    /// All of it, t parts.
    pub total: Spread,
    /// That over the whole key's signature of the same round, at the median.
    pub of_whole_key: f64,
}

#[derive(Debug, Clone, Serialize)]
pub struct Rsa {
    pub bits: u32,
    pub bare: RsaBare,
    pub single: Sequential,
    /// Callers that do not wait for each other.
    pub throughput: Vec<Throughput>,
    /// Documents a second that the arithmetic would allow on all processors, with nothing else to do.
    pub ceiling: f64,
    /// The best throughput over that, measured in turn.
    pub of_ceiling: f64,
    /// A single document over the arithmetic on all processors and one durable write, at the median.
    pub idle_ratio: f64,
}

/// A key in shares, of which the first t sites make signatures.
pub(crate) struct Trial {
    state: KeyState,
    signers: SiteSet,
    shares: Vec<Shares>,
}

/// The processor time of each step of one signature.
pub(crate) struct Steps {
    parts: Vec<Duration>,
    public_part: Duration,
    combination: Duration,
}

fn timed<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let before = thread_time();
    (work(), thread_time() - before)
}

impl Trial {
    pub(crate) fn new(size: KeySize, nodes: u8, threshold: u8) -> anyhow::Result<Self> {
        let sites: Vec<u8> = (1..=nodes).collect();
        let dealt =
            SecretKey::generate(size, &mut OsRng).deal(Members::new(threshold, SiteSet::new(&sites)?)?, &mut OsRng);
        let (state, signers) = (dealt.order.check(1)?, SiteSet::new(&sites[..threshold.into()])?);
        let shares = signers
            .iter()
            .map(|site| Ok(Shares::from_packet(&state, site, dealt.packets.get(&site).context("a packet")?)?));
        Ok(Self { shares: shares.collect::<anyhow::Result<_>>()?, state, signers })
    }

    pub(crate) fn sign(&self, message: &[u8]) -> anyhow::Result<Steps> {
        let (gathering, public_part) = timed(|| Gathering::new(&self.state, self.signers, message));
        let (mut gathering, mut parts) = (gathering?, Vec::new());
        for shares in &self.shares {
            let (part, time) = timed(|| shares.part(&self.state, self.signers, message));
            gathering.take(shares.site(), part?)?;
            parts.push(time);
        }
        let (signature, combination) = timed(|| gathering.signature());
        signature?;
        Ok(Steps { parts, public_part, combination })
    }
}

/// Measures `count` signatures of this message, each after one by a whole key.
pub(super) fn bare(trial: &Trial, message: &[u8], count: u32) -> anyhow::Result<RsaBare> {
    let whole = RsaKeyPair::generate(match trial.state.key().size() {
        KeySize::Rsa2048 => WholeKeySize::Rsa2048,
        KeySize::Rsa3072 => WholeKeySize::Rsa3072,
        KeySize::Rsa4096 => WholeKeySize::Rsa4096,
    })?;
    let random = aws_lc_rs::rand::SystemRandom::new();
    let [mut whole_key, mut part, mut public_part, mut combination, mut total] =
        std::array::from_fn(|_| Latencies::default());
    let (mut signature, mut ratios) = (vec![0; whole.public_modulus_len()], Vec::new());
    for round in 0..WARM_UP + count {
        let (signed, of_whole) = timed(|| whole.sign(&RSA_PKCS1_SHA256, &random, message, &mut signature));
        signed?;
        let (steps, of_all) = timed(|| trial.sign(message));
        let steps = steps?;
        if round >= WARM_UP {
            whole_key.record(of_whole);
            steps.parts.into_iter().for_each(|time| part.record(time));
            public_part.record(steps.public_part);
            combination.record(steps.combination);
            total.record(of_all);
            ratios.push(of_all.div_duration_f64(of_whole));
        }
    }
    Ok(RsaBare {
        whole_key: whole_key.spread(),
        part: part.spread(),
        public_part: public_part.spread(),
        combination: combination.spread(),
        total: total.spread(),
        of_whole_key: median(&ratios),
    })
}

impl fmt::Display for Rsa {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { bits, bare, single, throughput, ceiling, of_ceiling, idle_ratio } = self;
        writeln!(f, "  RSA-{bits}, bare arithmetic, one core")?;
        line(f, "unsplit key's signature", bare.whole_key)?;
        line(f, "one partial signature", bare.part)?;
        line(f, "coordinator's arithmetic", bare.public_part)?;
        line(f, "combination", bare.combination)?;
        line(f, "total", bare.total)?;
        writeln!(f, "    {:.1} times a signature with an unsplit key", bare.of_whole_key)?;
        writeln!(f, "  RSA-{bits}, end to end")?;
        line(f, "call", single.call)?;
        writeln!(f, "    {idle_ratio:.2} times the arithmetic on all processors and one durable write")?;
        for one in throughput {
            writeln!(f, "    {one}")?;
        }
        writeln!(
            f,
            "    the arithmetic allows {ceiling:.0} documents/s; measured in alternation with it, the cluster reaches {:.0} %",
            100.0 * of_ceiling
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn total_timing_includes_every_part() {
        let bare = bare(&Trial::new(KeySize::Rsa2048, 5, 3).expect("a key"), b"a message", 2).expect("signs");
        assert_eq!((bare.total.count, bare.part.count, bare.combination.count, bare.whole_key.count), (2, 6, 2, 2));
        assert!(bare.total.p50_us >= 2.0 * bare.part.p50_us && bare.of_whole_key > 1.0, "{bare:?}");
    }
}
