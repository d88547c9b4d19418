//! The same for RSA: a whole key's signature, the arithmetic of t sites and a coordinator, and the whole path.

use std::fmt;
use std::time::Instant;

use anyhow::Context as _;
use aws_lc_rs::encoding::AsDer as _;
use aws_lc_rs::rsa::KeySize as WholeKeySize;
use aws_lc_rs::signature::{RSA_PKCS1_SHA256, RsaKeyPair};
use rand_core::OsRng;
use serde::Serialize;
use warifu_threshold::rsa::{Gathering, KeySize, Members, SecretKey, Shares, SiteSet};

use super::report::line;
use super::whole::{Sequential, Throughput};
use crate::measure::{Latencies, Spread};

/// Signatures that are made before those that are measured.
const WARM_UP: u32 = 5;

/// What one RSA-2048 signature costs on one core, one step after the other.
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
}

#[derive(Debug, Clone, Serialize)]
pub struct Rsa {
    pub bare: RsaBare,
    pub single: Sequential,
    /// Callers that do not wait for each other.
    pub throughput: Vec<Throughput>,
    /// Documents a second that the arithmetic would allow on all processors, with nothing else to do.
    pub ceiling: f64,
    /// The best throughput over that.
    pub of_ceiling: f64,
    /// A single document over the arithmetic on all processors and one durable write, at the median.
    pub idle_ratio: f64,
}

/// Measures `count` signatures of this message by t of n signers.
pub(super) fn bare(message: &[u8], nodes: u8, threshold: u8, count: u32) -> anyhow::Result<RsaBare> {
    let whole = RsaKeyPair::generate(WholeKeySize::Rsa2048)?;
    let der: aws_lc_rs::encoding::Pkcs8V1Der<'_> = whole.as_der()?;
    let whole = RsaKeyPair::from_pkcs8(der.as_ref()).map_err(|error| anyhow::anyhow!("{error}"))?;
    let sites: Vec<u8> = (1..=nodes).collect();
    let dealt = SecretKey::generate(KeySize::Rsa2048, &mut OsRng)
        .deal(Members::new(threshold, SiteSet::new(&sites)?)?, &mut OsRng);
    let (state, signers) = (dealt.order.check(1)?, SiteSet::new(&sites[..threshold.into()])?);
    let shares = signers
        .iter()
        .map(|site| Ok((site, Shares::from_packet(&state, site, dealt.packets.get(&site).context("a packet")?)?)));
    let shares: Vec<(u8, Shares)> = shares.collect::<anyhow::Result<_>>()?;
    let [mut whole_key, mut part, mut public_part, mut combination, mut total] =
        std::array::from_fn(|_| Latencies::default());
    for round in 0..WARM_UP + count {
        let since = Instant::now();
        let mut signature = vec![0; whole.public_modulus_len()];
        whole.sign(&RSA_PKCS1_SHA256, &aws_lc_rs::rand::SystemRandom::new(), message, &mut signature)?;
        let signed = since.elapsed();
        let (start, mut parts, mut times) = (Instant::now(), Vec::new(), Vec::new());
        for (site, shares) in &shares {
            let since = Instant::now();
            parts.push((*site, shares.part(&state, signers, message)?));
            times.push(since.elapsed());
        }
        let since = Instant::now();
        let mut gathering = Gathering::new(&state, signers, message)?;
        let gathered = since.elapsed();
        let since = Instant::now();
        for (site, part) in parts {
            gathering.take(site, part)?;
        }
        gathering.signature()?;
        let combined = since.elapsed();
        if round >= WARM_UP {
            whole_key.record(signed);
            times.into_iter().for_each(|time| part.record(time));
            public_part.record(gathered);
            combination.record(combined);
            total.record(start.elapsed());
        }
    }
    Ok(RsaBare {
        whole_key: whole_key.spread(),
        part: part.spread(),
        public_part: public_part.spread(),
        combination: combination.spread(),
        total: total.spread(),
    })
}

impl Rsa {
    pub(super) fn new(
        bare: RsaBare,
        single: Sequential,
        throughput: Vec<Throughput>,
        processors: usize,
        write: Spread,
    ) -> Self {
        let ceiling = processors as f64 * 1e6 / bare.total.p50_us;
        let best = throughput.iter().map(|one| one.documents_per_second).fold(0.0, f64::max);
        let idle_ratio = single.call.p50_us / (bare.total.p50_us / processors as f64 + write.p50_us);
        Self { bare, single, throughput, ceiling, of_ceiling: best / ceiling, idle_ratio }
    }
}

impl fmt::Display for Rsa {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { bare, single, throughput, ceiling, of_ceiling, idle_ratio } = self;
        writeln!(f, "  RSA-2048, bare arithmetic, one core")?;
        line(f, "signature of a whole key", bare.whole_key)?;
        line(f, "one signer's part", bare.part)?;
        line(f, "coordinator's own part", bare.public_part)?;
        line(f, "combination", bare.combination)?;
        line(f, "all of it", bare.total)?;
        writeln!(f, "  RSA-2048, whole path")?;
        line(f, "call", single.call)?;
        writeln!(f, "    {idle_ratio:.2} times the arithmetic on all processors and one durable write")?;
        for one in throughput {
            writeln!(
                f,
                "    {:>2} callers with {:>2} a call: {:.0} documents/s",
                one.clients, one.batch, one.documents_per_second
            )?;
        }
        writeln!(f, "    the arithmetic allows {ceiling:.0} documents/s: {:.0} % are reached", 100.0 * of_ceiling)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_part_is_counted_and_the_whole_has_them_in_it() {
        let bare = bare(b"a message", 5, 3, 2).expect("signs");
        assert_eq!((bare.total.count, bare.part.count, bare.combination.count, bare.whole_key.count), (2, 6, 2, 2));
        assert!(bare.total.p50_us >= 2.0 * bare.part.p50_us, "{bare:?}");
    }
}
