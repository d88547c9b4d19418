//! Generation of an RSA key by all members together, so that the key is never whole.
//!
//! The shared candidates and the biprimality test are Boneh and Franklin's. As in the protocol of Frederiksen and
//! others, only the chosen candidate is verified. Steps 4 to 7 repeat until a node claims a candidate.
//!
//! 1. Each node broadcasts a one-time key (`seeds.rs`).
//! 2. The nodes of each set agree on a seed. The seeds define a sequence of shared candidates (p, q).
//! 3. They compare hashes of that seed.
//! 4. Each node sends its masked term of each product N = pq to that candidate's collector (`search.rs`).
//! 5. Each collector lists the moduli that have no small factor.
//! 6. t - 1 nodes send the collector their powers for one round of the biprimality test.
//! 7. Each collector claims its first modulus that passes. The first claim fixes N.
//! 8. The nodes compute a masked multiplication triple (`product.rs`).
//! 9. They use it to check that N is the product of the shared p and q.
//! 10. They run the biprimality test with 64 bases (`biprime.rs`).
//! 11. They reveal phi modulo e (`sharing.rs`).
//! 12. They derive their shares of d from the seeds, and compute delta.
//!
//! Each member calls [`Generation::start`], and then [`Generation::advance`] once per round, until it has the
//! [`KeyOrder`] and [`Packet`] that a dealer would have sent it. The crate's `README.md` defines the steps and symbols
//! that comments here refer to.
//!
//! The caller must ensure that:
//!
//! - parameters and context come from a roster and an order that this site verified itself;
//! - it starts at most once for an epoch, with a new one-time key;
//! - each message comes over its sender's authenticated connection, for this epoch and round;
//! - the key comes into use only when all members have confirmed the same order. A site can finish while another aborts.

mod abort;
mod biprime;
mod candidates;
mod parameters;
mod product;
mod rounds;
mod search;
mod seeds;
mod sharing;
mod site;
mod small_primes;
mod stream;
#[cfg(test)]
mod tests;
mod workers;

use std::collections::BTreeMap;
use std::fmt;

use rand_core::CryptoRngCore;
use zeroize::Zeroizing;

pub use self::abort::{Abort, Check};
pub use self::parameters::{Parameters, Unsupported};
use self::site::{Progress, Site};
pub use self::workers::{OneThread, STACK_WIPED_BYTES, Workers};
use super::{KeyOrder, KeySize, Packet};
use crate::wiping_stack;

/// The length of the longest message: step 10 at 3072 bits and 3 of 11, where a site is in 45 sets.
pub const BODY_BYTES_MAX: usize = 45 * biprime::BASES_PER_REVEAL * KeySize::Rsa3072.bytes();

/// The messages of one round: by recipient when sent, and by sender when received. There is one for each other member,
/// and it may be empty.
pub type Mail = BTreeMap<u8, Vec<u8>>;

/// A key pair for one attempt. The protocol drops it at the end of step 2.
///
/// # Security
/// Sealing must resist chosen ciphertexts for the life of the RSA key, and dropping must wipe the private half.
pub trait OneTimeKey {
    /// Returns the public half, in 1216 bytes.
    fn public(&self) -> &[u8];

    /// Encrypts to the public half `recipient`, bound to `context`. Returns `None` if that is no valid key.
    fn seal(&self, recipient: &[u8], context: &[u8], plaintext: &[u8]) -> Option<Vec<u8>>;

    /// Decrypts what was sealed to this key under `context`. Returns `None` for anything else, of any length.
    fn open(&self, context: &[u8], sealed: &[u8]) -> Option<Zeroizing<Vec<u8>>>;
}

/// One site's part in one attempt, between two rounds.
///
/// # Security
/// It holds seeds of the primes. It is wiped when it is dropped, and cannot be copied or stored, so no round can be
/// answered twice.
pub struct Generation<K> {
    site: Site,
    /// Boxed, so that moving the generation leaves no copy of the key.
    key: Option<Box<K>>,
}

/// The result of a round.
pub enum Next<K> {
    /// The attempt goes on with these messages.
    Round(Generation<K>, Mail),
    /// The key passed every check at this site. The packet holds seeds of the primes: make shares of it, and never
    /// store it.
    Done(KeyOrder, Packet),
}

impl<K: OneTimeKey> Generation<K> {
    /// Begins an attempt under a [context](Parameters::context), and returns the messages of the first round.
    ///
    /// # Errors
    /// `site` is not a member, or the public half of `key` has the wrong length.
    pub fn start(
        parameters: Parameters,
        context: [u8; 32],
        site: u8,
        key: K,
        rng: &mut impl CryptoRngCore,
    ) -> Result<(Self, Mail), Abort> {
        let (site, mail) = Site::start(parameters, context, site, key.public(), rng)?;
        Ok((Self { site, key: Some(Box::new(key)) }, mail))
    }

    /// Takes the messages of one round, and computes the next. This can take seconds. Entries for this site and for
    /// sites that are no members are ignored.
    ///
    /// # Errors
    /// A message is missing or fails a check. The attempt is then over, and its secrets are wiped.
    pub fn advance(self, received: Mail, workers: &dyn Workers) -> Result<Next<K>, Abort> {
        let Self { site, key } = self;
        let one_time_key = key.as_deref().map(|key| key as &dyn OneTimeKey);
        let progress = wiping_stack::<STACK_WIPED_BYTES, _>(|| site.advance(received, one_time_key, workers));
        Ok(match progress? {
            Progress::Next(site, mail) => Next::Round(Self { key: key.filter(|_| site.needs_key()), site }, mail),
            Progress::Done(order, packet) => Next::Done(order, packet),
        })
    }

    /// Returns the number of batches that the search has begun.
    #[must_use]
    pub const fn batches(&self) -> u32 {
        self.site.batches
    }

    /// Returns this round's message from this site to itself, which `examples/secrets` must mark as public.
    #[doc(hidden)]
    #[must_use]
    pub fn own_message(&self) -> &[u8] {
        &self.site.exchange.own
    }
}

impl<K> fmt::Debug for Generation<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Generation(<redacted>)")
    }
}
