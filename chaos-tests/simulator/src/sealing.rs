//! A deterministic substitute for the sealing of packets. The product's sealing uses the system's randomness, so a run
//! with it could not be repeated.

use std::sync::Arc;

use parking_lot::Mutex;
use warifu_core::ceremony::OneTimeKeys;
use warifu_core::import::OpenPacket;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{Blob, PacketError};
use warifu_testkit::Dice;
use zeroize::Zeroizing;

const TAG_BYTES: usize = 16;
/// The length of a real public one-time key.
const PUBLIC_BYTES: usize = 1216;

/// What one node opens, and whoever knows its public sealing key seals: nobody in a run looks inside otherwise.
pub(super) struct Sealing([u8; 32]);

impl Sealing {
    /// For the node with this public sealing key, in a run of this seed.
    pub(super) fn new(seed: u64, public: &[u8]) -> Self {
        Self(sha256(&[&seed.to_be_bytes()[..], b"sealing", public].concat()))
    }

    pub(super) fn seal(&self, context: &[u8], plaintext: &[u8]) -> Blob {
        let mut sealed = self.mask(context, plaintext);
        sealed.extend_from_slice(&self.tag(context, &sealed));
        Blob(sealed)
    }

    fn mask(&self, context: &[u8], bytes: &[u8]) -> Vec<u8> {
        let block = |number: u64| sha256(&[&self.0[..], b"mask", &number.to_be_bytes(), context].concat());
        let stream = (0_u64..).flat_map(block);
        bytes.iter().zip(stream).map(|(byte, mask)| byte ^ mask).collect()
    }

    fn tag(&self, context: &[u8], masked: &[u8]) -> [u8; TAG_BYTES] {
        let length = (masked.len() as u64).to_be_bytes();
        let hash = sha256(&[&self.0[..], b"tag", &length, masked, context].concat());
        std::array::from_fn(|place| hash[place])
    }
}

impl OpenPacket for Sealing {
    fn open(&self, context: &[u8], packet: &[u8]) -> Result<Zeroizing<Vec<u8>>, PacketError> {
        let length = packet.len().checked_sub(TAG_BYTES).ok_or(PacketError::Malformed)?;
        let (masked, tag) = packet.split_at(length);
        if tag != self.tag(context, masked) {
            return Err(PacketError::Rejected);
        }
        Ok(Zeroizing::new(self.mask(context, masked)))
    }
}

/// One-time keys of a node's process, from draws of its own, and what it sealed for those of others.
#[derive(Clone)]
pub(super) struct TrialKeys {
    drawn: Arc<Mutex<Drawn>>,
    public_bytes: usize,
}

struct Drawn {
    seed: u64,
    dice: Dice,
    sealed: Vec<Vec<u8>>,
}

impl TrialKeys {
    /// For a process of a run of this seed.
    pub(super) fn new(seed: u64, dice: Dice) -> Self {
        Self { drawn: Arc::new(Mutex::new(Drawn { seed, dice, sealed: Vec::new() })), public_bytes: 32 }
    }

    /// The same with public keys as long as real ones, which the generation of RSA keys demands.
    pub(super) fn at_full_length(&self) -> Self {
        Self { public_bytes: PUBLIC_BYTES, ..self.clone() }
    }

    /// What was sealed since this was asked last, in the clear.
    pub(super) fn take_sealed(&self) -> Vec<Vec<u8>> {
        std::mem::take(&mut self.drawn.lock().sealed)
    }
}

impl OneTimeKeys for TrialKeys {
    type Key = Sealing;

    fn make(&mut self) -> Result<(Sealing, Blob), PacketError> {
        let mut drawn = self.drawn.lock();
        let mut public = drawn.dice.bytes::<32>().to_vec();
        public.resize(self.public_bytes, 0);
        Ok((Sealing::new(drawn.seed, &public), Blob(public)))
    }

    fn seal(&self, recipient: &[u8], context: &[u8], plaintext: &[u8]) -> Result<Blob, PacketError> {
        let mut drawn = self.drawn.lock();
        drawn.sealed.push(plaintext.to_vec());
        Ok(Sealing::new(drawn.seed, recipient).seal(context, plaintext))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use warifu_testkit::SeedTree;

    #[test]
    fn packet_opens_only_for_intended_site_in_context() {
        let (one, other) = (Sealing::new(1, b"one"), Sealing::new(1, b"other"));
        let packet = one.seal(b"context", &[7; 33]);
        assert_eq!(one.open(b"context", packet.as_slice()).expect("opens").as_slice(), [7; 33]);
        assert_ne!(packet.as_slice().get(..33), Some(&[7; 33][..]));
        assert_eq!(one.open(b"another", packet.as_slice()), Err(PacketError::Rejected));
        assert_eq!(other.open(b"context", packet.as_slice()), Err(PacketError::Rejected));
        let mut changed = packet;
        changed.0[3] ^= 1;
        assert_eq!(one.open(b"context", changed.as_slice()), Err(PacketError::Rejected));
    }

    #[test]
    fn one_time_keys_differ_across_clones() {
        let mut keys = TrialKeys::new(1, SeedTree::new(1).rng("one-time keys", 0));
        let mut same = keys.clone();
        let ((key, public), (_, other)) = (keys.make().expect("a key"), same.make().expect("a key"));
        assert_ne!(public, other);
        let packet = same.seal(public.as_slice(), b"context", &[7; 33]).expect("seals");
        assert_eq!(key.open(b"context", packet.as_slice()).expect("opens").as_slice(), [7; 33]);
        assert_eq!((keys.take_sealed(), keys.take_sealed()), (vec![vec![7; 33]], Vec::new()));
    }
}
