//! Direct messages, broadcasts and reveals. The steps receive only messages that have passed the checks in this file.

use std::collections::BTreeMap;
use std::mem;

use super::parameters::Seat;
use super::{Abort, Check, Mail};
use crate::rsa::SiteSet;
use crate::rsa::number::hash;

/// One body for each member in ascending order, this site included. After a reveal, one for each set of nodes.
pub(super) type Bodies = Vec<Vec<u8>>;

/// The messages that a step sends. Their kind also determines which messages the step accepts.
pub(super) enum Outgoing {
    /// A ciphertext for each member. Those received can have any length.
    Sealed(Bodies),
    /// A body for each member, and the length that is due from each.
    Direct { bodies: Bodies, lengths: Vec<usize> },
    /// One body for all members. Each member's body must have the same length.
    Broadcast(Vec<u8>),
    /// A broadcast of one value for each of this site's sets, all of one length.
    Reveal(Vec<u8>),
}

/// The result of receiving a round.
pub(super) enum Incoming {
    /// A broadcast has arrived, and is held back until all have answered with the same echo.
    Echo(Mail),
    /// The step can go on.
    Checked(Bodies),
}

enum Awaited {
    Direct,
    Broadcast { is_reveal: bool },
    Echo { is_reveal: bool, held: Bodies },
}

/// The exchange of one step.
pub(super) struct Exchange {
    pub(super) seat: Seat,
    /// tau.
    pub(super) transcript: [u8; 32],
    /// What this site sent to itself.
    pub(super) own: Vec<u8>,
    lengths: Option<Vec<usize>>,
    awaited: Awaited,
}

impl Exchange {
    pub(super) fn send(seat: Seat, transcript: [u8; 32], outgoing: Outgoing) -> (Self, Mail) {
        let (count, is_reveal) = (seat.members.sites().len(), matches!(outgoing, Outgoing::Reveal(_)));
        let (lengths, bodies, awaited) = match outgoing {
            Outgoing::Sealed(bodies) => (None, bodies, Awaited::Direct),
            Outgoing::Direct { bodies, lengths } => (Some(lengths), bodies, Awaited::Direct),
            Outgoing::Broadcast(body) | Outgoing::Reveal(body) => {
                (Some(vec![body.len(); count]), vec![body; count], Awaited::Broadcast { is_reveal })
            }
        };
        let mut mail: Mail = seat.sites().zip(bodies).collect();
        let own = mail.remove(&seat.site).expect("this site is a member");
        (Self { seat, transcript, own, lengths, awaited }, mail)
    }

    pub(super) fn receive(&mut self, received: Mail) -> Result<Incoming, Abort> {
        let bodies = self.one_from_each(received)?;
        match &mut self.awaited {
            Awaited::Direct => Ok(Incoming::Checked(bodies)),
            Awaited::Broadcast { is_reveal } => {
                let transcript = hash("gen-transcript", &[&self.transcript, &bodies.concat()]);
                let (echo, mail) = Self::send(self.seat, transcript, Outgoing::Broadcast(transcript.to_vec()));
                *self = Self { awaited: Awaited::Echo { is_reveal: *is_reveal, held: bodies }, ..echo };
                Ok(Incoming::Echo(mail))
            }
            Awaited::Echo { is_reveal, held } => {
                // A broadcast is only a message to each member. Equal echoes show that no sender told them different
                // things.
                Check::Echo.require(bodies.iter().all(|echo| *echo == self.transcript), [])?;
                Ok(Incoming::Checked(if *is_reveal { revealed(self.seat, held)? } else { mem::take(held) }))
            }
        }
    }

    fn one_from_each(&mut self, mut received: Mail) -> Result<Bodies, Abort> {
        received.insert(self.seat.site, mem::take(&mut self.own));
        let silent: Vec<_> = self.seat.sites().filter(|site| !received.contains_key(site)).collect();
        Check::Silence.require(silent.is_empty(), silent)?;
        // The steps slice these bodies without a check of their own.
        for (sender, length) in self.seat.sites().zip(self.lengths.iter().flatten()) {
            Check::Length.require(received[&sender].len() == *length, [sender])?;
        }
        Ok(self.seat.sites().filter_map(|sender| received.remove(&sender)).collect())
    }
}

/// Returns the value of each set, if all its nodes sent the same.
fn revealed(seat: Seat, bodies: &Bodies) -> Result<Bodies, Abort> {
    let mut copies: BTreeMap<SiteSet, BTreeMap<u8, &[u8]>> = BTreeMap::new();
    for (sender, body) in seat.sites().zip(bodies) {
        let sets = seat.members.share_sets_of(sender);
        for (set, copy) in sets.iter().zip(body.chunks(body.len() / sets.len())) {
            copies.entry(*set).or_default().insert(sender, copy);
        }
    }
    // This site's own sets come first, because there it can tell which copy is false.
    for set in seat.sets() {
        for (sender, copy) in &copies[&set] {
            Check::Copies.require(*copy == copies[&set][&seat.site], [*sender])?;
        }
    }
    // Every set has an honest node, so a value that all its nodes sent is the true one.
    let agreed = copies.iter().map(|(set, copies)| {
        let first = copies.values().next().expect("a set has nodes");
        Check::Copies.require(copies.values().all(|copy| copy == first), set.iter())?;
        Ok(first.to_vec())
    });
    agreed.collect()
}
