//! The tables of the registry, and the keys in them.

/// First byte of a key: which table it is in. Tables of the state root's own bookkeeping come first and are not hashed.
pub mod table {
    /// Inner nodes of the hash tree.
    pub const TREE: u8 = 0x01;
    /// Keys by hash bucket.
    pub const BUCKET: u8 = 0x02;
    /// State roots after `NodeStarted` entries, by index.
    pub const ROOT: u8 = 0x03;
    /// First table that the state root covers.
    pub const HASHED_FROM: u8 = 0x10;
    /// The cluster record.
    pub const CLUSTER: u8 = 0x10;
    /// Time of the latest entry.
    pub const TIME: u8 = 0x11;
    /// Credentials.
    pub const CREDENTIAL: u8 = 0x12;
    /// The keys of each credential that has had a next key.
    pub const CREDENTIAL_KEYS: u8 = 0x80;
    /// Credential by key handle, except for first keys.
    pub const KEY_OWNER: u8 = 0x81;
    /// Records of the keys that are not in use, by handle.
    pub const OTHER_KEY: u8 = 0x82;
    /// Former keys that wait for a backup point, by the log index of their switch.
    pub const KEY_RETIRING: u8 = 0x83;
    /// Next and former keys by the log index that destroyed them.
    pub const KEY_ENDED: u8 = 0x84;
    /// The next and former keys that have shares.
    pub const OTHER_KEY_HELD: u8 = 0x85;
    /// Former keys by the digest of their certificate's issuer and serial, until a CRL revokes it.
    pub const FORMER_SERIAL: u8 = 0x86;
    /// The former names, certificates and cards of each credential that has any.
    pub const PAST: u8 = 0x98;
    /// The reasons for a credential's stops, and the marks of its keys.
    pub const STOP_RECORD: u8 = 0x99;
    /// The public keys that are marked as leaked.
    pub const KEY_MARKED: u8 = 0x9a;
    /// The licences that credentials have or had, by their digest and the credential.
    pub const LICENCE: u8 = 0x9b;
    /// How far the credentials have been read for that table.
    pub const LICENCES_READ: u8 = 0x9c;
    /// The ends of the signing CAs.
    pub const AUTHORITY_ENDS: u8 = 0x9d;
    /// The clients that orders have admitted, by name.
    pub const CLIENT: u8 = 0xa0;
    /// The name under which each TLS key was admitted.
    pub const CLIENT_KEY: u8 = 0xa1;
    /// The applied changes to clients, by place.
    pub const CLIENT_CHANGE: u8 = 0xa2;
    /// The number of these changes.
    pub const CLIENT_CHANGES: u8 = 0xa3;
    /// Credential by holder.
    pub const HOLDER: u8 = 0x13;
    /// Sessions.
    pub const SESSION: u8 = 0x14;
    /// Open sessions by credential.
    pub const OPEN_SESSION: u8 = 0x15;
    /// Sessions by end.
    pub const SESSION_EXPIRY: u8 = 0x16;
    /// Facilities.
    pub const FACILITY: u8 = 0x17;
    /// Terminals.
    pub const TERMINAL: u8 = 0x18;
    /// The times at which facilities were ended.
    pub const FACILITY_ENDED: u8 = 0x68;
    /// Holders' names in Japanese, by credential.
    pub const HOLDER_NAMES: u8 = 0x69;
    /// Names of facilities.
    pub const FACILITY_NAME: u8 = 0x6a;
    /// Names of terminals.
    pub const TERMINAL_NAME: u8 = 0x6b;
    /// The time until which a name waits for its object, by the key of the name.
    pub const NAME_WAITING: u8 = 0x6c;
    /// The keys of these names, by that time.
    pub const NAME_EXPIRY: u8 = 0x6d;
    /// Cards and certificates by digest of issuer and serial.
    pub const SERIAL: u8 = 0x19;
    /// The expiry of each applied order. The value is empty for an order that a recovery has lost.
    pub const ORDER: u8 = 0x1a;
    /// Orders by end.
    pub const ORDER_EXPIRY: u8 = 0x1b;
    /// Ceremonies.
    pub const CEREMONY: u8 = 0x1c;
    /// Messages of running ceremonies.
    pub const CEREMONY_MESSAGE: u8 = 0x1d;
    /// Nodes.
    pub const NODE: u8 = 0x1e;
    /// Active CRLs.
    pub const CRL: u8 = 0x1f;
    /// Revoked serials.
    pub const CRL_ENTRY: u8 = 0x20;
    /// CRLs on their way.
    pub const CRL_UPLOAD: u8 = 0x21;
    /// Pieces of CRLs on their way.
    pub const CRL_CHUNK: u8 = 0x22;
    /// Active CRLs by the distribution points that they are for.
    pub const CRL_POINT: u8 = 0x60;
    /// Serials of active CRLs, in blocks.
    pub const CRL_SERIALS: u8 = 0x61;
    /// Numbers of active CRLs that their records have no room for.
    pub const CRL_NUMBER: u8 = 0x62;
    /// The number of active CRLs.
    pub const CRL_TALLY: u8 = 0x63;
    /// Sets of CRLs on their way.
    pub const CRL_SET: u8 = 0x64;
    /// The contents that the orders of these sets announce.
    pub const CRL_SET_NAMED: u8 = 0x67;
    /// The CRL location of the card that opened a session.
    pub const SESSION_CARD_LISTED: u8 = 0x65;
    /// The same of intermediate CAs, by key.
    pub const AUTHORITY_LISTED: u8 = 0x66;
    /// The life of each credential.
    pub const HISTORY: u8 = 0x38;
    /// Ceremonies that are not done.
    pub const CEREMONY_OPEN: u8 = 0x23;
    /// Orders that changed the cluster record, by its revision.
    pub const ROSTER_ORDER: u8 = 0x24;
    /// The retention rule and the erasures that were ordered.
    pub const RETENTION: u8 = 0x5a;
    /// The planned Raft membership.
    pub const MEMBERSHIP_PLAN: u8 = 0x25;
    /// The version of log entries that is in use, and, by node, the newest that its program knows.
    pub const LOG_VERSION: u8 = 0x3a;
    /// Destroyed credentials by the log index that destroyed them.
    pub const DESTROYED: u8 = 0x28;
    /// Intermediate CAs that a pinned CA has revoked, by key.
    pub const AUTHORITY_REVOKED: u8 = 0x31;
    /// Certificates of intermediate CAs, by the hashes of their name, their key and their anchor's key.
    pub const INTERMEDIATE: u8 = 0x90;
    /// The number and hash of each CRL that was dropped when its intermediate CA was revoked.
    pub const CRL_LAST_NUMBER: u8 = 0x91;
    /// Scheduled events, by time.
    pub const DUE: u8 = 0x30;
    /// Repairs under way.
    pub const REPAIR: u8 = 0x2c;
    /// Commitments, and what they are checked against, of repairs under way.
    pub const REPAIR_MESSAGE: u8 = 0x2d;
    /// The ceremony that is changing who holds a credential's shares.
    pub const CREDENTIAL_CEREMONY: u8 = 0x2e;
    /// Log indices of the latest orders to refresh every key, or every key of a node.
    pub const REFRESH_ORDERED: u8 = 0x3c;
    /// Log indices of the orders that admitted nodes on other stores, by node.
    pub const STORE_REPLACED: u8 = 0x40;
    /// Ends of certificates, by time. There is one for each credential, so that they are not among the few things of
    /// [`DUE`].
    pub const CERTIFICATE_END: u8 = 0x41;
    /// Imports, those that have ended too.
    pub const IMPORT: u8 = 0x3d;
    /// Imports that are open.
    pub const IMPORT_OPEN: u8 = 0x3e;
    /// Dealings, those that have ended too.
    pub const DEALING: u8 = 0x42;
    /// Dealings that are open.
    pub const DEALING_OPEN: u8 = 0x43;
    /// Keys of dealings, by order and credential.
    pub const DEALING_KEY: u8 = 0x44;
    /// Epoch of the latest dealing or attempt at a refresh of RSA keys.
    pub const DEALING_EPOCH: u8 = 0x45;
    /// The open attempt at a refresh of RSA keys, and what it keeps.
    pub const RSA_REFRESH: u8 = 0x46;
    /// The latest such attempts, if they were void.
    pub const RSA_REFRESH_FAILURES: u8 = 0x47;
    /// Log index of the order to refresh an RSA key, until that is done; without a credential, of the latest such order.
    pub const RSA_REFRESH_ORDERED: u8 = 0x48;
    /// RSA keys that an attempt found wrong, and that are tried alone.
    pub const RSA_REFRESH_ALONE: u8 = 0x49;
    /// The orders of open generations, imports and dealings.
    pub const CEREMONY_ORDER: u8 = 0x4a;
    /// The generation of RSA keys: its counters and the open attempts.
    pub const GENERATION: u8 = 0x8f;
    /// The same below version 6, with one attempt at a time.
    pub const GENERATION_SERIAL: u8 = 0x4b;
    /// Orders with RSA keys that are still to be generated, by log index.
    pub const GENERATION_QUEUE: u8 = 0x4c;
    /// These indices, by the identifier of the order.
    pub const GENERATION_PLACE: u8 = 0x4d;
    /// The places of the single orders in that queue.
    pub const GENERATION_SINGLE: u8 = 0x88;
    /// Below version 6, the place of the order whose key has had an attempt, and so stays first.
    pub const GENERATION_BEGUN: u8 = 0x89;
    /// Orders that have left the queue to wait for a new approval, by their places.
    pub const GENERATION_WAITING: u8 = 0x8a;
    /// The number of their keys, and their batch in the inbox with its expiry.
    pub const GENERATION_REDRAFTS: u8 = 0x8b;
    /// Hashes of the proofs of origin, by credential.
    pub const ORIGIN_DIGEST: u8 = 0x4e;
    /// The latest proofs of origin, one for each attempt that may be open. The others are in the nodes' archives.
    pub const ORIGIN_LATEST: u8 = 0x4f;
    /// Facilities at which a credential's holder has logged in.
    pub const WORKPLACES: u8 = 0x50;
    /// Issuer and serial digest of a holder's certificate that a CRL has put on hold.
    pub const CERTIFICATE_HELD: u8 = 0x51;
    /// The end and the CRL location of bound and pending cards, by digest of issuer and serial.
    pub const CARD_VALIDITY: u8 = 0x52;
    /// The OCSP answer that counts for a card, by digest of issuer and serial.
    pub const CARD_ANSWER: u8 = 0x53;
    /// The earliest thisUpdate that an operator has accepted since the latest recovery.
    pub const ANSWERS_ACCEPTED: u8 = 0x54;
    /// Each CRL location of bound cards with the latest end of these, by their CA's key and the location's hash.
    pub const CARD_LOCATION: u8 = 0x55;
    /// The handovers of each credential.
    pub const HANDOVERS: u8 = 0x8c;
    /// Credentials by the latest time at which a handover was made or used.
    pub const HANDOVER_NEWS: u8 = 0x8d;
    /// Cards with an open handover that a CRL lists as superseded, by its series and their digest of issuer and serial.
    pub const HANDOVER_SUPERSEDED: u8 = 0x8e;
    /// Entries of the inbox, by place.
    pub const INBOX: u8 = 0x70;
    /// Their places, by the digest of the order.
    pub const INBOX_PLACE: u8 = 0x71;
    /// Places of entries that are neither done nor declined.
    pub const INBOX_OPEN: u8 = 0x72;
    /// Places of entries that have all their signatures and are not applied.
    pub const INBOX_COMPLETE: u8 = 0x73;
    /// Places by the expiry of the order.
    pub const INBOX_EXPIRY: u8 = 0x74;
    /// Each officer's use of the inbox.
    pub const INBOX_USAGE: u8 = 0x75;
    /// The number of changes to the inbox.
    pub const INBOX_REVISION: u8 = 0x76;
    /// Each officer's open orders in the inbox.
    pub const INBOX_OPEN_USAGE: u8 = 0x77;
    /// The identity keys of the sites that demand consent to replacements; without a node, the log index since which
    /// that rule holds.
    pub const CONSENT_DEMAND: u8 = 0x78;
    /// Each site's latest consents to replacements.
    pub const CONSENT_GIVEN: u8 = 0x79;
    /// The consents to applied replacements, by revision.
    pub const ROSTER_CONSENTS: u8 = 0x7a;
    /// The backup points.
    pub const BACKUPS: u8 = 0x7b;
    /// The time of the latest recovery.
    pub const RECOVERED: u8 = 0x7c;
    /// Credentials, terminals, clients and cards that were stopped, and whose record a recovery has lost. Also the lost log's CRL
    /// numbers, and the future times of handover statements.
    pub const TOMBSTONE: u8 = 0x7d;
    /// CRL series and serial digest → the date of a signing certificate's routine revocation.
    pub const ROUTINE_REVOCATION: u8 = 0x7e;
    /// Credential by public key, of every key that the cluster has ever had.
    pub const GROUP_KEY: u8 = 0x3f;
}

/// A key in a table.
#[must_use]
pub fn key(table: u8, parts: &[&[u8]]) -> Vec<u8> {
    let mut key = Vec::with_capacity(1 + parts.iter().map(|part| part.len()).sum::<usize>());
    key.push(table);
    for part in parts {
        key.extend_from_slice(part);
    }
    key
}

/// The end of the range of keys that begin with `prefix`.
#[must_use]
pub fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            return end;
        }
    }
    vec![u8::MAX; prefix.len() + 1]
}
