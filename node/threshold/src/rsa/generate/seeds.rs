//! Steps 1 to 3: the nodes of each set agree on its seed.

use rand_core::CryptoRngCore;
use zeroize::Zeroizing;

use super::parameters::Seat;
use super::rounds::{Bodies, Outgoing};
use super::{Abort, Check, OneTimeKey};
use crate::rsa::number::hash;
use crate::rsa::packet::{Packet, SEED_BYTES};

/// The length of a public one-time key: X25519 and ML-KEM-768.
pub(super) const ONE_TIME_KEY_BYTES: usize = 32 + 1184;

/// This site's random contribution to the seed of each of its sets.
pub(super) struct Contributions {
    seat: Seat,
    pub(super) drawn: Zeroizing<Vec<[u8; SEED_BYTES]>>,
}

impl Contributions {
    pub(super) fn draw(seat: Seat, rng: &mut dyn CryptoRngCore) -> Self {
        let mut drawn = Zeroizing::new(vec![[0; SEED_BYTES]; seat.sets().len()]);
        drawn.iter_mut().for_each(|contribution| rng.fill_bytes(contribution));
        Self { seat, drawn }
    }

    fn shared_with(&self, site: u8) -> Zeroizing<Vec<u8>> {
        let common = self.seat.sets().into_iter().zip(self.drawn.iter()).filter(|(set, _)| set.contains(site));
        Zeroizing::new(common.map(|(_, contribution)| &contribution[..]).collect::<Vec<_>>().concat())
    }

    /// Seals to each other member the contributions to the sets that it is in.
    pub(super) fn seal(&self, key: &dyn OneTimeKey, transcript: &[u8; 32], keys: &Bodies) -> Result<Outgoing, Abort> {
        let sealed = self.seat.sites().zip(keys).map(|(recipient, public)| {
            if recipient == self.seat.site {
                return Ok(Vec::new());
            }
            let context = sealing_context(transcript, self.seat.site, recipient);
            key.seal(public, &context, &self.shared_with(recipient)).ok_or_else(|| Check::Key.failed([recipient]))
        });
        sealed.collect::<Result<_, _>>().map(Outgoing::Sealed)
    }

    /// Opens the other members' contributions, and returns the seeds of this site's sets.
    pub(super) fn into_seeds(
        self,
        key: &dyn OneTimeKey,
        transcript: &[u8; 32],
        sealed: &Bodies,
    ) -> Result<Packet, Abort> {
        let (seat, sets) = (self.seat, self.seat.sets());
        let mut opened = Vec::new();
        for (sender, body) in seat.sites().zip(sealed) {
            let given = if sender == seat.site {
                self.shared_with(sender)
            } else {
                let context = sealing_context(transcript, sender, seat.site);
                key.open(&context, body).ok_or_else(|| Check::Seal.failed([sender]))?
            };
            let common = sets.iter().filter(|set| set.contains(sender)).count();
            Check::Length.require(given.len() == common * SEED_BYTES, [sender])?;
            opened.push(given);
        }
        let mut unread: Vec<_> = opened.iter().map(|given| given.chunks(SEED_BYTES)).collect();
        // A reallocation would leave seeds in freed memory.
        let mut packet = Packet { seeds: Vec::with_capacity(sets.len()) };
        for set in sets {
            let name = set.encode();
            let given = set.iter().map(|member| unread[seat.position(member)].next().expect("the length was checked"));
            let fields: Vec<&[u8]> = [&transcript[..], &name].into_iter().chain(given).collect();
            packet.seeds.push(hash("gen-seed", &fields));
        }
        Ok(packet)
    }
}

fn sealing_context(transcript: &[u8; 32], sender: u8, recipient: u8) -> [u8; 32] {
    hash("gen-seal", &[transcript, &u16::from(sender).to_be_bytes(), &u16::from(recipient).to_be_bytes()])
}

/// Returns the message of step 3.
pub(super) fn hashes(packet: &Packet) -> Outgoing {
    Outgoing::Reveal(packet.seeds.iter().flat_map(|seed| hash("gen-hash", &[seed])).collect())
}
