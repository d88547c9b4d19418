//! Bounds that are equal everywhere in a cluster. Bounds that one process may tune are in its configuration.

/// One minute, for times that are counted in milliseconds.
pub const MINUTE_MILLIS: u64 = 60 * 1000;
/// One hour, likewise.
pub const HOUR_MILLIS: u64 = 60 * MINUTE_MILLIS;
/// One day, likewise.
pub const DAY_MILLIS: u64 = 24 * HOUR_MILLIS;

/// Longest session: from the statement's not-before to its not-after. The practice of the deployed service is one PIN
/// per working day.
pub const SESSION_MILLIS_MAX: u64 = 18 * HOUR_MILLIS;
/// Most signatures that one session may ask for; a busy clinic writes some hundred prescriptions a day.
pub const SESSION_SIGNATURES_MAX: u32 = 10_000;
/// A nonce older than this is dropped unused: it bounds how long a share can be completed after a stop, and what a
/// memory image can hold.
pub const NONCE_LIFE_MILLIS: u64 = 30_000;
/// A document for an RSA key is dated at most this much ahead of a site's clock...
pub const RSA_REQUEST_AHEAD_MILLIS_MAX: u64 = 10_000;
/// ...and this long ago. Parts of RSA signatures have no nonces that expire: what was begun before a stop can be
/// finished for as long as a site that has not heard of the stop takes the document's date.
pub const RSA_REQUEST_AGE_MILLIS_MAX: u64 = 18_000;
/// Unused nonces that one node keeps for one coordinator (about 300 bytes each); at the bound the oldest is dropped.
pub const NONCE_POOL_MAX: usize = 4096;
/// Commitments that one reply may carry; a coordinator that wants more asks again.
pub const COMMITMENTS_PER_REPLY_MAX: usize = 512;
/// Documents in one frame to a node; larger batches are split.
pub const SIGN_BATCH_MAX: usize = 128;
/// Credentials in one ceremony: keeps a round-1 entry under [`LOG_ENTRY_BYTES_MAX`] at 15 nodes.
pub const CEREMONY_CREDENTIALS_MAX: usize = 256;
/// Largest encoded log entry. A larger command is refused before it is proposed.
pub const LOG_ENTRY_BYTES_MAX: usize = 512 * 1024;
/// Size of one piece of a CRL in the log.
pub const CRL_CHUNK_BYTES: usize = 256 * 1024;
/// Largest CRL. The real HPKI lists have kilobytes; a national list of cards has megabytes.
pub const CRL_BYTES_MAX: u64 = 32 * 1024 * 1024;
/// CRLs that may be on their way into the log at once; a further one is refused until one ends, expires or is given up
/// for it.
pub const CRL_UPLOADS_MAX: usize = 4;
/// A CRL of which nothing came for longer than this is given up when another needs its place: one that its sender has
/// left must not keep a revocation out for [`CRL_UPLOAD_MILLIS_MAX`].
pub const CRL_UPLOAD_IDLE_MILLIS: u64 = 30 * 1000;
/// A leader dates new entries this much before its clock, and a follower appends none that is ahead of its own. So
/// nodes whose clocks are kept together are past whatever is in the log, however often something is written, and go on
/// signing. Below the smallest skew that a policy may allow.
pub const ENTRY_LAG_MILLIS: u64 = 500;
/// A node signs nothing until its clock has come to the log's time: up to this it puts a document off, and beyond it
/// refuses. Documents wait longer.
pub const LOG_AHEAD_MILLIS_MAX: u64 = 1_000;
/// Active CRLs of all CAs. JPKI has one for each municipality, some 1,740. At the bound a CRL of another distribution
/// point is refused; those that are there are renewed.
pub const CRLS_MAX: u32 = 10_000;
/// A CRL that has been stale for so long while its CA renews others belongs to a distribution point that is no more, as
/// when municipalities merge: what it says of certificates goes on to count, and it is reported only while a card needs it.
pub const CRL_ABANDONED_MILLIS: u64 = 30 * DAY_MILLIS;
/// CRLs of one CA that share a name of a distribution point. A CA has one, and for a while another when it goes over to
/// a new way of cutting them.
pub const CRLS_AT_POINT_MAX: usize = 16;
/// Bytes of one set of CRLs: three million entries. A larger one is ordered in parts.
pub const CRL_SET_BYTES_MAX: u64 = 128 * 1024 * 1024;
/// Size of one piece of a set: with what stands around it, it fills 64 KiB on a disk, and what comes with it is done in
/// the time of a few documents.
pub const CRL_SET_PIECE_BYTES: usize = 60 * 1024;
/// Pieces of one set: two that follow each other are together larger than [`CRL_SET_PIECE_BYTES`], or a CRL ends there
/// that is larger than that itself.
pub const CRL_SET_PIECES_MAX: usize = 2 * (CRL_SET_BYTES_MAX as usize / CRL_SET_PIECE_BYTES) + 2;
/// Sets of CRLs that may be on their way into the log at once: two desks that renew the same lists.
pub const CRL_SETS_MAX: usize = 2;
/// CAs' certificates beside a set of CRLs, for those that are not pinned themselves.
pub const CRL_SET_ISSUERS_MAX: usize = 8;
/// CRLs in one reply about all of them: with names of a kilobyte each they fit a frame.
pub const CRLS_PER_REPLY_MAX: usize = 2_000;
/// Largest OCSP answer. A real one has two kilobytes, most of which are the responder's certificate.
pub const OCSP_ANSWER_BYTES_MAX: usize = 32 * 1024;
/// OCSP responders that may be pinned with one CA: the present ones of two sites, and their successors.
pub const OCSP_RESPONDERS_MAX: usize = 4;
/// Oldest statement that still opens a session: time to type a PIN, not to keep a statement in a drawer.
pub const STATEMENT_AGE_MILLIS_MAX: u64 = 10 * 60 * 1000;
/// A CRL whose pieces do not all arrive in this time is forgotten.
pub const CRL_UPLOAD_MILLIS_MAX: u64 = 10 * 60 * 1000;
/// Largest certificate, as DER.
pub const CERTIFICATE_BYTES_MAX: usize = 8 * 1024;
/// Intermediate certificates beside an end-entity certificate.
pub const INTERMEDIATES_MAX: usize = 2;
/// Certificates in one revocation lookup, which fit a small frame; more are refused.
pub const REVOCATION_QUERIES_MAX: usize = 32;
/// Approvals on one order; more are refused unread.
pub const APPROVALS_MAX: usize = 16;
/// Orders in one reply about the cluster's changes: each may be as large as a log entry, and together they must fit a
/// frame of 4 MiB.
pub const ROSTER_ORDERS_PER_REPLY_MAX: usize = 4;
/// Replacements whose consents are in one reply, which then has at most 400 kB. A reader asks again for more.
pub const ROSTER_CONSENTS_PER_REPLY_MAX: usize = 256;
/// Signature that fits every allowed algorithm (RSA-4096).
pub const SIGNATURE_BYTES_MAX: usize = 512;
/// Longest life of an order, from its check to its not-after: an order that lies in a drawer for longer must be written
/// again.
pub const ORDER_MILLIS_MAX: u64 = 7 * DAY_MILLIS;
/// Starts in a row that end before a confirmation; a node that fails more often must be looked at.
pub const EARLIER_BOOTS_MAX: usize = 256;
/// Cards bound to one credential at once.
pub const AUTHENTICATORS_MAX: usize = 4;
/// Sessions of one credential that are open at once; a holder who works at more terminals closes one.
pub const SESSIONS_OPEN_MAX: usize = 16;
/// Facilities that a credential's record of logins has; the one that was not used for longest makes room. A doctor who
/// fills in for others sees some dozens in a year.
pub const WORKPLACES_MAX: usize = 32;
/// A holder counts as working at a facility for this long after a login there: a year, for whoever comes once a year.
/// After it the facility's platform has to see the card again.
pub const WORKPLACE_MILLIS: u64 = 366 * DAY_MILLIS;
/// Stops of objects that a node does not know yet, which it holds all the same (about 1 KiB each): room for what an
/// officer may order while a node is behind. Known objects bound themselves.
pub const HOLDS_UNKNOWN_MAX: usize = 10_000;
/// Intermediate states that a ceremony may be restarted in before its credentials fall back to needing a new order.
pub const CEREMONY_ATTEMPTS_MAX: u32 = 8;
/// Imports that are open at once; a further one is refused until one ends. Each has a handful of nodes waiting for a
/// packet.
pub const IMPORTS_OPEN_MAX: usize = 32;
/// Largest sealed packet of an import; one of version 1 has 1,170 bytes.
pub const IMPORT_PACKET_BYTES_MAX: usize = 4 * 1024;
/// Keys in one dealing: at the largest cluster that RSA keys fit into, a site's arithmetic for them takes a fraction of
/// [`DEALING_MILLIS_MAX`].
pub const DEALING_KEYS_MAX: usize = 64;
/// Dealings that are open at once.
pub const DEALINGS_OPEN_MAX: usize = 4;
/// Time from the order of a dealing to the first signatures of its keys, by the log's time.
pub const DEALING_MILLIS_MAX: u64 = 200_000;
/// Orders in one change to the inbox or one lookup; a larger batch takes several.
pub const INBOX_COMMAND_ORDERS_MAX: usize = 64;
/// Largest order in the inbox, without its signatures. The rest of a log entry is room for them.
pub const INBOX_ORDER_BYTES_MAX: usize = LOG_ENTRY_BYTES_MAX - 16 * 1024;
/// Open orders of one officer in the inbox. Further ones are refused, and other officers are not affected.
pub const INBOX_ORDERS_PER_OFFICER_MAX: u64 = 10_000;
/// Bytes of these orders: a binding has about 3 KB.
pub const INBOX_BYTES_PER_OFFICER_MAX: u64 = 32 * 1024 * 1024;
/// Orders of one officer in the inbox, including those that have ended: more than two for each of Japan's holders.
pub const INBOX_KEPT_ORDERS_MAX: u64 = 2_000_000;
/// Bytes of these orders, which every snapshot carries. A binding that has ended has none.
pub const INBOX_KEPT_BYTES_MAX: u64 = 1024 * 1024 * 1024;
/// Time for which the inbox keeps an order after its expiry, so that officers see its outcome after a weekend.
pub const INBOX_KEPT_MILLIS: u64 = 3 * DAY_MILLIS;
/// Largest sealed packet of a dealing: 256 seeds of 32 bytes.
pub const KEY_PACKET_BYTES_MAX: usize = 12 * 1024;
/// Keys of which a site that lost its shares asks another in one call.
pub const SHARES_ASKED_MAX: usize = 256;
/// Attempts at one repair before it is given up; the node that lacks the shares asks again later.
pub const REPAIR_ATTEMPTS_MAX: u32 = 8;
/// Repairs of one node that are open at once: one that is worked on and one whose messages travel. A further one is
/// refused.
pub const REPAIRS_OPEN_MAX: usize = 2;
/// Refreshes without an order that are open at once in the cluster: one that is worked on and one whose messages
/// travel. A further one is refused, so that nobody can open so many that key generations wait.
pub const DUE_REFRESHES_OPEN_MAX: usize = 2;

// The rest is for the sites' clocks, which differ.
const _: () = assert!(RSA_REQUEST_AHEAD_MILLIS_MAX + RSA_REQUEST_AGE_MILLIS_MAX + 2_000 <= NONCE_LIFE_MILLIS);
const _: () = assert!(CRL_CHUNK_BYTES < LOG_ENTRY_BYTES_MAX);
const _: () = assert!(CRL_SET_PIECES_MAX * 32 + CRL_SET_ISSUERS_MAX * CERTIFICATE_BYTES_MAX < LOG_ENTRY_BYTES_MAX / 2);
// A helper commits to one point of 32 bytes for each helper, and there are at most 14 of them.
const _: () = assert!(CEREMONY_CREDENTIALS_MAX * (14 * 32 + 8) <= LOG_ENTRY_BYTES_MAX);
// A round-1 package is about 40 bytes and 33 for each coefficient; with base and signature it stays below 1 KiB at t =
// 14.
const _: () = assert!(CEREMONY_CREDENTIALS_MAX * 1024 <= LOG_ENTRY_BYTES_MAX);
