//! The messages of one attempt, from and to the other members.

use warifu_protocol::generation::RoundMessage;
use warifu_protocol::wire::CeremonyReply;
use warifu_protocol::{Blob, Epoch, NodeId, ObjectVersion, Refusal, UnixMillis};
use warifu_threshold::rsa::generate::{BODY_BYTES_MAX, Mail};

use crate::ceremony::retry::Outbox;

pub(super) struct Mailbox {
    pub(super) epoch: Epoch,
    /// The roster whose keys must have authenticated a sender.
    pub(super) roster: ObjectVersion,
    others: Vec<NodeId>,
    /// The round whose messages are awaited.
    round: u32,
    awaited: Mail,
    /// The messages of the next round. No honest member is further ahead, because it needs this node's message first.
    ahead: Mail,
    outbox: Outbox<Blob, (NodeId, u32)>,
}

impl Mailbox {
    pub(super) const fn new(epoch: Epoch, roster: ObjectVersion, others: Vec<NodeId>) -> Self {
        Self { epoch, roster, others, round: 0, awaited: Mail::new(), ahead: Mail::new(), outbox: Outbox::empty() }
    }

    /// Keeps a member's first message of a round.
    pub(super) fn receive(&mut self, from: NodeId, message: RoundMessage) -> CeremonyReply {
        if !self.others.contains(&from) {
            return CeremonyReply::Refused(Refusal::CeremonyParticipant { node: from });
        }
        if message.body.len() > BODY_BYTES_MAX {
            let what = "a message of a key generation".to_owned();
            return CeremonyReply::Refused(Refusal::TooLarge { what, limit: BODY_BYTES_MAX as u64 });
        }
        let mail = match message.round.checked_sub(self.round) {
            // That round is over, so this is a repetition. The acknowledgement ends the sender's retries.
            None => return CeremonyReply::Taken,
            Some(0) => &mut self.awaited,
            Some(1) => &mut self.ahead,
            Some(_) => return CeremonyReply::NotYet,
        };
        mail.entry(from.get()).or_insert(message.body.0);
        CeremonyReply::Taken
    }

    /// Returns the members whose message of this round has not arrived.
    pub(super) fn missing(&self) -> Vec<NodeId> {
        self.others.iter().copied().filter(|node| !self.awaited.contains_key(&node.get())).collect()
    }

    /// Ends this round, and returns its messages.
    pub(super) fn take_round(&mut self) -> Mail {
        // Whoever sent a message of this round had those before it. A liar who acknowledges none cannot fill the outbox.
        self.outbox.retain(|(_, round)| round >= self.round);
        self.round += 1;
        std::mem::replace(&mut self.awaited, std::mem::take(&mut self.ahead))
    }

    /// Queues this node's messages of this round.
    pub(super) fn post(&mut self, mut mail: Mail) {
        for to in &self.others {
            self.outbox.put((*to, self.round), Blob(mail.remove(&to.get()).unwrap_or_default()));
        }
    }

    pub(super) fn acknowledged(&mut self, to: NodeId, round: u32) {
        self.outbox.acknowledged((to, round));
    }

    /// Returns the messages to send now.
    pub(super) fn due(&mut self, now: UnixMillis) -> Vec<(NodeId, RoundMessage)> {
        let due = self.outbox.due(now).into_iter();
        due.map(|((to, round), body)| (to, RoundMessage { epoch: self.epoch, round, body })).collect()
    }
}
