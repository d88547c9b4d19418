//! Canonical messages for hashing and signing: a domain tag, a line feed, then one canonical encoding of the typed
//! fields.
//!
//! Objects that people or other programs also read (statements, requests, orders, genesis) are encoded as compact JSON
//! in the order of the struct's fields; objects that only nodes make are encoded with postcard. A tag is never used
//! with two encodings or two types.

use aws_lc_rs::digest;
use serde::Serialize;

/// The genesis body; its hash is the cluster id.
pub const TAG_GENESIS: &str = "warifu-genesis-v1";
/// The statement that a card signs to open a session.
pub const TAG_SESSION: &str = "warifu-session-v1";
/// The terminal's signature over a session statement.
pub const TAG_TERMINAL: &str = "warifu-terminal-v1";
/// The session key's proof of possession.
pub const TAG_POSSESSION: &str = "warifu-possession-v1";
/// The closing of a session by its session key.
pub const TAG_CLOSE: &str = "warifu-close-v1";
/// The closing of a session by the card that opened it.
pub const TAG_CARD_CLOSE: &str = "warifu-card-close-v1";
/// A card's question for its holder's open sessions.
pub const TAG_SESSION_ENQUIRY: &str = "warifu-session-enquiry-v1";
/// One document to sign.
pub const TAG_REQUEST: &str = "warifu-request-v1";
/// The head of a tree of requests.
pub const TAG_REQUESTS: &str = "warifu-requests-v1";
/// An officer's order.
pub const TAG_ORDER: &str = "warifu-order-v1";
/// The text that a card signs to be bound to a credential.
pub const TAG_BINDING: &str = "warifu-binding-v1";
/// The statement that a card signs to make or end a handover.
pub const TAG_HANDOVER: &str = "warifu-handover-v1";
/// The terminal's signature over that statement.
pub const TAG_HANDOVER_TERMINAL: &str = "warifu-handover-terminal-v1";
/// Domain tag for deriving a handover's key from its code.
pub const TAG_HANDOVER_CODE: &str = "warifu-handover-code-v1";
/// A node's announcement of its start.
pub const TAG_NODE_STARTED: &str = "warifu-node-started-v1";
/// A node's signature over the state root that it has at an index.
pub const TAG_STATE_ROOT: &str = "warifu-state-root-v1";
/// A node's signature over the mark of its state at an index.
pub const TAG_STATE_MARK: &str = "warifu-state-mark-v1";
/// A node's signature that it has found its journal without the marker of a recovery.
pub const TAG_JOURNAL_FOUND: &str = "warifu-journal-found-v1";
/// Domain tag of the mark of a state at an index.
pub const TAG_STATE_AT: &str = "warifu-state-at-v1";
/// A node's DKG round-1 packages.
pub const TAG_ROUND1: &str = "warifu-round1-v1";
/// A node's DKG round-2 packages for one other node.
pub const TAG_ROUND2: &str = "warifu-round2-v1";
/// The hashes of a node's round-2 packages.
pub const TAG_ROUND2_HASH: &str = "warifu-round2-hash-v1";
/// A node's confirmation of a ceremony's outcome.
pub const TAG_CEREMONY_CONFIRM: &str = "warifu-ceremony-confirm-v1";
/// A node's abort of a ceremony that it watched fail.
pub const TAG_CEREMONY_ABORT: &str = "warifu-ceremony-abort-v1";
/// A node's accusation of another participant of a ceremony.
pub const TAG_CEREMONY_ACCUSATION: &str = "warifu-ceremony-accusation-v1";
/// A node's statement that an attempt's deadline has passed.
pub const TAG_CEREMONY_OVERDUE: &str = "warifu-ceremony-overdue-v1";
/// A site administrator's consent to an order, given at the site's own node.
pub const TAG_CONSENT: &str = "warifu-consent-v1";
/// The checkpoint of a node's audit log, as it is logged.
pub const TAG_CHECKPOINT: &str = "warifu-checkpoint-v1";
/// The delegation of audit queries to a temporary key.
pub const TAG_AUDIT_GRANT: &str = "warifu-audit-grant-v1";
/// One audit query.
pub const TAG_AUDIT_CALL: &str = "warifu-audit-call-v1";
/// A node's answer to an audit query.
pub const TAG_AUDIT_ANSWER: &str = "warifu-audit-answer-v1";
/// A site's statement of whether its logs have certain signatures.
pub const TAG_TESTIMONY: &str = "warifu-testimony-v1";
/// A node's word that nothing of a destroyed credential's shares can be read again.
pub const TAG_GONE: &str = "warifu-gone-v1";
/// The same for one key of a credential, whose other keys may live on.
pub const TAG_KEY_GONE: &str = "warifu-key-gone-v1";
/// A node's receipt for a stop that it obeys.
pub const TAG_RECEIPT: &str = "warifu-receipt-v1";
/// A node's wish for the shares that it lacks.
pub const TAG_REPAIR_START: &str = "warifu-repair-start-v1";
/// A helper's commitments to its parts of a repair.
pub const TAG_REPAIR_COMMITMENTS: &str = "warifu-repair-commitments-v1";
/// The hashes of a helper's parts for one other node.
pub const TAG_REPAIR_PART: &str = "warifu-repair-part-v1";
/// A wrong part, shown by whoever was sent it.
pub const TAG_REPAIR_ACCUSATION: &str = "warifu-repair-accusation-v1";
/// A receiver's confirmation that it has its shares.
pub const TAG_REPAIR_CONFIRM: &str = "warifu-repair-confirm-v1";
/// The end of an attempt at a repair.
pub const TAG_REPAIR_ABORT: &str = "warifu-repair-abort-v1";
/// A participant's receipt for the switch to a new epoch of shares.
pub const TAG_EPOCH_RECEIPT: &str = "warifu-epoch-receipt-v1";
/// The end of the epoch before.
pub const TAG_EPOCH_RETIRED: &str = "warifu-epoch-retired-v1";
/// A node's start of a refresh that is due.
pub const TAG_REFRESH_START: &str = "warifu-refresh-start-v1";
/// A node's word that it has shares no more.
pub const TAG_SHARES_LOST: &str = "warifu-shares-lost-v1";
/// A node's word that it has shares again.
pub const TAG_SHARES_FOUND: &str = "warifu-shares-found-v1";
/// Domain tag for sealing the shares of an imported key.
pub const TAG_IMPORT_PACKET: &str = "warifu-import-packet-v1";
/// Domain tag of the transcript that the participants of an import confirm.
pub const TAG_IMPORT_TRANSCRIPT: &str = "warifu-import-transcript-v1";
/// A participant's confirmation that it has its share of an imported key.
pub const TAG_IMPORT_CONFIRM: &str = "warifu-import-confirm-v1";
/// The end of an import that came to nothing.
pub const TAG_IMPORT_ABORT: &str = "warifu-import-abort-v1";
/// A site's key for the packets of one dealing.
pub const TAG_ONE_TIME_KEY: &str = "warifu-one-time-key-v1";
/// Domain tag for sealing a node's packet of a dealt key.
pub const TAG_KEY_PACKET: &str = "warifu-key-packet-v1";
/// A site's word that it has its shares of dealt keys.
pub const TAG_KEYS_READY: &str = "warifu-keys-ready-v1";
/// A site's statement that the time of a dealing has passed.
pub const TAG_DEALING_OVERDUE: &str = "warifu-dealing-overdue-v1";
/// Domain tag for sealing shares that are sent to a node that lost its own.
pub const TAG_SHARES_PACKET: &str = "warifu-shares-packet-v1";
/// The terms of a ceremony, as one node sees them.
pub const TAG_TERMS: &str = "warifu-terms-v1";
/// A node binds a secret that it sends to its terms.
pub const TAG_SECRET_BINDING: &str = "warifu-secret-binding-v1";
/// A site's message in a refresh of RSA keys.
pub const TAG_RSA_REFRESH: &str = "warifu-rsa-refresh-v1";
/// A node's log entry in the generation of an RSA key.
pub const TAG_RSA_GENERATION: &str = "warifu-rsa-generation-v1";
/// Domain tag for sealing a dealer's seeds in such a refresh.
pub const TAG_SEEDS_PACKET: &str = "warifu-seeds-packet-v1";
/// An officer's posting of an order to the inbox.
pub const TAG_INBOX_POSTING: &str = "warifu-inbox-posting-v1";
/// The orders that are posted together.
pub const TAG_INBOX_BATCH: &str = "warifu-inbox-batch-v1";
/// An officer's refusal of orders in the inbox.
pub const TAG_INBOX_DECLINING: &str = "warifu-inbox-declining-v1";
/// A site's refusal to consent to an order in the inbox.
pub const TAG_INBOX_OBJECTION: &str = "warifu-inbox-objection-v1";
/// One link of a roster chain's hash.
pub const TAG_ROSTER_CHAIN: &str = "warifu-roster-chain-v1";
/// A site's demand that replacements need consent.
pub const TAG_CONSENT_DEMAND: &str = "warifu-consent-demand-v1";
/// A node's statement about its backups.
pub const TAG_BACKUP: &str = "warifu-backup-step-v1";
/// A site's offer for a recovery.
pub const TAG_RECOVERY_OFFER: &str = "warifu-recovery-offer-v1";
/// A recovery plan, and the values that are derived from it.
pub const TAG_RECOVERY_PLAN: &str = "warifu-recovery-plan-v1";
/// The holder that an order's identifier commits to.
pub const TAG_NAMED_HOLDER: &str = "warifu-named-holder-v1";
/// An asker's nonce and questions.
pub const TAG_FACT_QUERY: &str = "warifu-fact-query-v1";
/// A node's answers to them.
pub const TAG_FACTS: &str = "warifu-facts-v1";
/// One bucket or inner node of the state root's hash tree.
pub const TAG_STATE_TREE: &str = "warifu-state-tree-v1";
/// The code that a new terminal shows.
pub const TAG_TERMINAL_CODE: &str = "warifu-terminal-code-v1";
/// An officer's attestation of an assessment report.
pub const TAG_ATTESTATION: &str = "warifu-attestation-v1";

/// The bytes to sign or hash for a JSON-encoded object.
///
/// # Panics
/// Never for this crate's types: they hold no map with non-text keys and no fallible serializer.
#[must_use]
pub fn json_message<T: Serialize>(tag: &str, value: &T) -> Vec<u8> {
    let mut message = prefix(tag);
    serde_json::to_writer(&mut message, value).expect("protocol types serialize to JSON");
    message
}

/// The bytes to sign or hash for a postcard-encoded object.
///
/// # Panics
/// Never for this crate's types: they have no unsized sequences.
#[must_use]
pub fn postcard_message<T: Serialize>(tag: &str, value: &T) -> Vec<u8> {
    let mut message = prefix(tag);
    postcard::to_extend(value, &mut message).expect("protocol types serialize to postcard");
    message
}

/// SHA-256, by aws-lc: on processors without instructions for it, the crate `sha2` takes twice as long.
#[must_use]
pub fn sha256(bytes: &[u8]) -> [u8; 32] {
    array(&digest::digest(&digest::SHA256, bytes))
}

/// [`sha256`] of bytes that come in pieces.
#[derive(Clone)]
pub struct Hasher(digest::Context);

impl Default for Hasher {
    fn default() -> Self {
        Self(digest::Context::new(&digest::SHA256))
    }
}

impl Hasher {
    pub fn update(&mut self, bytes: impl AsRef<[u8]>) {
        self.0.update(bytes.as_ref());
    }

    #[must_use]
    pub fn finish(self) -> [u8; 32] {
        array(&self.0.finish())
    }
}

fn array(digest: &digest::Digest) -> [u8; 32] {
    digest.as_ref().try_into().expect("SHA-256 has 32 bytes")
}

fn prefix(tag: &str) -> Vec<u8> {
    let mut message = Vec::with_capacity(tag.len() + 512);
    message.extend_from_slice(tag.as_bytes());
    message.push(b'\n');
    message
}
