//! Limits and timeouts of the coordinator's I/O layer. Those of the HTTP interface are in `warifu_api::limits`, those
//! of connections in `warifu_daemon::connections`, and those of frames in the protocol crate.

use std::ops::RangeInclusive;
use std::time::Duration;

use warifu_coordinator_core::limits::SIGNING_DEADLINE_MILLIS;
use warifu_protocol::limits::RSA_REQUEST_AGE_MILLIS_MAX;
use warifu_protocol::transport::Role;

/// Time for a node to answer a batch. Longer than a hedge takes, shorter than a document's deadline, so that a dead
/// connection is found out.
pub const SIGN_CALL_DEADLINE: Duration = Duration::from_millis(3_000);
/// Time for a node to answer a call for commitments or for its status.
pub const UPKEEP_CALL_DEADLINE: Duration = Duration::from_millis(1_000);
/// Interval between checks of each node's commitment pool.
pub const UPKEEP_EVERY: Duration = Duration::from_millis(100);
/// Interval between attempts to reach a node that does not respond.
pub const UPKEEP_EVERY_SILENT: Duration = Duration::from_millis(500);
/// Interval between status requests to each node.
pub const STATUS_EVERY: Duration = Duration::from_millis(1_000);
/// Interval between probes of each node along the path of a signature.
pub const PROBE_EVERY: Duration = Duration::from_secs(3);
/// Interval at which a running login or document checks whether the coordinator is cut off.
pub const CUT_OFF_LOOK_EVERY: Duration = Duration::from_millis(250);
/// Time for a node to say which coordinators serve. It waits up to 7 s for their next probes.
pub const SERVING_CALL_DEADLINE: Duration = Duration::from_secs(10);
/// Time for the logins and documents in hand when the coordinator is drained. It is longer than their deadlines.
pub const DRAIN_DEADLINE: Duration = Duration::from_secs(30);
/// Interval between readiness checks for the log, which records each change.
pub const READINESS_LOGGED_EVERY: Duration = Duration::from_secs(2);
/// Faulty keys that the status names; further ones are in the log and the metric only.
pub const FAULTY_KEYS_MAX: usize = 8;
/// Time for which the status names a faulty key after its last document: long enough for an alerted operator to see it.
pub const FAULTY_KEY_SHOWN_MILLIS: u64 = 60 * 60 * 1_000;
/// Items that wait for one node; a further one counts as a failure of that node, and another set is tried.
pub const NODE_QUEUE_MAX: usize = 1_024;
/// Calls with items to one node at the same time: one that is computed, one on the way, and two for bursts. More only
/// makes smaller batches.
pub const NODE_CALLS_MAX: usize = 4;
/// While a request is in flight, further items wait this long to form a batch, since a frame costs the node one disk
/// write however many items it has.
pub const BATCH_WINDOW: Duration = Duration::from_millis(1);

/// Concurrent RSA signatures for each core of this machine; further ones are queued. One costs ten times as much as an
/// Ed25519 signature. A few hundred at once would all be late at the nodes, be hedged to further sets, and fail.
/// With eight lanes, these are one group that the core computes and one that waits for it.
pub const RSA_TURNS_PER_CORE: usize = 16;
/// Bounds on concurrent RSA signatures, whatever the cores: 40 sustain 600 signatures a second with nodes 40 ms away,
/// and 128 are a fifth of a second of work for a node with one core.
pub const RSA_TURNS: RangeInclusive<usize> = 40..=128;
/// Longest time for which free turns are held back to form a group.
pub const RSA_GROUP_WAIT_MAX: Duration = Duration::from_millis(100);
/// A signature that takes longer is waiting for an unresponsive node, and releases its permit.
/// A shorter time would start more signatures a second than overloaded nodes finish.
pub const RSA_TURN_MAX: Duration = Duration::from_millis(1_250);
/// Longest wait in the queue. Together with a signature's own deadline it is less than the 15 s that an agent waits.
pub const RSA_LINE_DEADLINE: Duration = Duration::from_secs(8);
/// The part of a request's maximum age that is left for transport and for the terminal's clock offset.
const REQUEST_AGE_SPARE_MILLIS: u64 = 5_000;
// Nodes must still accept a document's signing time when its last signer set is asked.
const _: () = assert!(
    RSA_LINE_DEADLINE.as_millis() as u64 + SIGNING_DEADLINE_MILLIS + REQUEST_AGE_SPARE_MILLIS
        <= RSA_REQUEST_AGE_MILLIS_MAX
);

/// A document up to this size is parsed on the current thread. That takes about 0.1 ms, less than a switch to another
/// thread and back, so the documents of one request are ready together and are sent in one batch.
pub const QUICK_DOCUMENT_BYTES_MAX: usize = 32 * 1024;

/// Time for a node to answer a read.
pub const READ_CALL_DEADLINE: Duration = Duration::from_millis(1_000);
/// Time for the f + 1 nearest nodes to answer the read before a signature. After it, all nodes are asked.
pub const NEAREST_READ_DEADLINE: Duration = Duration::from_millis(300);
/// Time for a node to answer a query of facts. Every one of t nodes is needed, so a busy one gets longer than for a read.
pub const FACTS_CALL_DEADLINE: Duration = Duration::from_secs(4);
/// Time for nodes that disagree on a read to come to one state, as they do when an entry has reached all of them.
pub const READ_SETTLE: Duration = Duration::from_millis(500);
/// The same for a new session that too few nodes have applied. After it, the client is told to try again.
pub const NEW_SESSION_SETTLE: Duration = Duration::from_secs(3);
/// Pause between two readings while they disagree.
pub const READ_SETTLE_PAUSE: Duration = Duration::from_millis(30);
/// Pause before a document that is short of signers checks whether more nodes now hold shares of its key. Pools that
/// are merely empty refill sooner.
pub const HOLDERS_LOOK_PAUSE: Duration = Duration::from_millis(100);
/// Longest wait for large answers that are still arriving over slow links, while too few nodes agree.
pub const READ_TRANSFER_DEADLINE: Duration = Duration::from_secs(10);
/// Once enough nodes agree and most have answered, the others are waited for this long: they may know something newer.
pub const READ_GRACE: Duration = Duration::from_millis(50);

/// Time for a command to be applied, over all tries.
pub const PROPOSE_DEADLINE: Duration = Duration::from_millis(10_000);
/// Time for one node to bring a command into the log, a change of leader included.
pub const PROPOSE_CALL_DEADLINE: Duration = Duration::from_millis(4_000);
/// A command that one node has had for this long is given to another one too: longer than an election, and than a
/// healthy log takes.
pub const PROPOSE_HEDGE: Duration = Duration::from_millis(1_500);
/// A large command is given to another node later, by its transfer time divided by this: what it takes a leader to send
/// it to four followers over 1 Mbit/s.
pub const PROPOSE_HEDGE_DIVISOR: u32 = 4;
/// Logins on their way into the log, which appends them together. Further ones wait for up to [`PROPOSE_DEADLINE`], so
/// that in a rush stops and reads still find a stream to the leader.
pub const LOGINS_MAX: usize = Role::Order.streams_max() as usize - 8;
/// Nodes that have the same command at once.
pub const PROPOSE_CALLS_MAX: usize = 2;
/// Time for f + 1 nodes to have applied an order that one node says was applied.
pub const APPLIED_DEADLINE: Duration = Duration::from_millis(5_000);
/// Pause before they are asked again.
pub const APPLIED_PAUSE: Duration = Duration::from_millis(50);
/// Pause before the next node is tried when one failed at once.
pub const PROPOSE_PAUSE: Duration = Duration::from_millis(50);

/// Time for a node to obey a stop: its disk's write and a busy machine.
pub const STOP_CALL_DEADLINE: Duration = Duration::from_millis(2_000);
/// Time for a node to say what it keeps of a stop.
pub const RECEIPTS_CALL_DEADLINE: Duration = Duration::from_millis(1_000);
/// Time after which a stop is answered with the receipts that are there. It is pursued after that.
pub const STOP_ANSWER_DEADLINE: Duration = Duration::from_millis(3_000);
/// Once there are enough receipts, the others are waited for this long.
pub const STOP_GRACE: Duration = Duration::from_millis(100);
/// Time for the log after the receipts: stopping does not wait for a leader.
pub const STOP_LOG_DEADLINE: Duration = Duration::from_millis(2_000);
/// Pause before nodes that do not obey yet are sent the stop again.
pub const STOP_PURSUE_PAUSE: Duration = Duration::from_secs(2);
/// Time for which the stop is resent. A node that is down for longer learns of the stop from the log before it may
/// sign.
pub const STOP_PURSUED_FOR: Duration = Duration::from_secs(600);
/// Stops that are resent concurrently. A further one is sent once, and again whenever its progress is queried.
pub const STOP_PURSUED_MAX: usize = 256;
/// Stops whose receipts are kept here, about 4 kilobytes each; those of others are asked for.
pub const STOP_CACHE_ENTRIES: u64 = 4_096;
/// Lifetime of a cached stop.
pub const STOP_CACHE_LIFE: Duration = Duration::from_secs(3_600);

/// Time for a node to open a packet of an import: it may be busy with a ceremony.
pub const PACKET_CALL_DEADLINE: Duration = Duration::from_millis(3_000);
/// Time after which the coordinator returns the delivery results so far. The client then sends the packets again.
pub const PACKETS_ANSWER_DEADLINE: Duration = Duration::from_millis(5_000);
/// Time for a dealt key to come into use. After it the dealer is told what is missing, and repeats the request.
pub const DEALT_KEY_DEADLINE: Duration = Duration::from_millis(25_000);

/// A node's time for a query of its audit log: to wait for its turn, index new entries and search. After it the node is
/// reported as not heard.
pub const AUDIT_CALL_DEADLINE: Duration = Duration::from_secs(10);
/// Largest query that is relayed: the call, a card's certificate and its intermediates.
pub const AUDIT_CALL_BYTES_MAX: usize = 64 * 1024;
/// Pause before a node that has not applied the order yet is tried again.
pub const PACKET_PAUSE: Duration = Duration::from_millis(50);

/// Interval between reads of the RSA key counts by number of share holders. Nodes recount every few seconds.
pub const RSA_KEYS_EVERY: Duration = Duration::from_secs(10);
/// The interval at which the nodes are asked for the log's version, until that is the newest.
pub const LOG_VERSION_EVERY: Duration = Duration::from_secs(3);
/// The interval at which the nodes are asked what is unsafe in their sites' storage.
pub const STORAGE_FAULTS_EVERY: Duration = Duration::from_secs(10);
/// Interval between reads of the active CRLs while all are fresh. A CRL uploaded through this coordinator is read at
/// once.
pub const CRLS_EVERY: Duration = Duration::from_secs(15);
/// Interval between reads while a CRL is stale or missing. A CA with one CRL for each municipality costs every node a
/// quarter of a megabyte for each read.
pub const CRLS_EVERY_STALE: Duration = Duration::from_secs(5);
/// Interval between checks whether the CRLs are due to be read.
pub const CRLS_LOOKED_AT_EVERY: Duration = Duration::from_secs(1);

/// Longest wait for an OCSP answer, including the wait for a turn.
pub const OCSP_WAIT_MAX: Duration = warifu_https::limits::OCSP_DEADLINE.saturating_add(Duration::from_millis(250));
/// The same in the check before the PIN. An agent gives that check 3 s, and the login asks again.
pub const OCSP_CHECK_WAIT: Duration = Duration::from_secs(1);
/// Longest wait for an answer and its way into the log, before a holder's query of the audit logs.
pub const OCSP_AUDIT_WAIT: Duration = Duration::from_secs(5);
/// The same for all answers before a change of the inbox.
pub const OCSP_INBOX_WAIT: Duration = Duration::from_secs(5);
/// Questions about the cards of one CA that are at its responder at once.
pub const OCSP_QUESTIONS_MAX: usize = 128;
/// Interval at which the nodes are asked for the cards of the inbox, and at which a failed question is repeated.
pub const OCSP_PAUSE: Duration = Duration::from_secs(10);
/// After this many such intervals, the next node is asked for the cards that are due.
pub const OCSP_DUE_PAUSES: u32 = 12;
/// Wait after a change of the inbox, in which the other nodes apply it and further changes gather.
pub const OCSP_INBOX_SETTLE: Duration = Duration::from_millis(200);
/// The pause between questions about a card that stays in the inbox doubles up to this.
pub const OCSP_INBOX_PAUSE_MAX: Duration = Duration::from_hours(1);
/// Time for which a card is left alone after an answer. It is less than the six hours after which the card is due again.
pub const OCSP_ASKED_LIFE: Duration = Duration::from_hours(5);
/// Cards that are remembered for that time, about 200 bytes each.
pub const OCSP_ASKED_ENTRIES: u64 = 500_000;
/// Cards that one round of the upkeep works on at once. Logins need the responder and the log too.
pub const OCSP_UPKEEP_CARDS_MAX: usize = 8;
/// Failed questions and falsely named cards after which a round gives a CA up.
pub const OCSP_ROUND_FAILURES_MAX: usize = 8;
/// Cards that one round takes from a node's list.
pub const OCSP_LIST_CARDS_MAX: usize = 10_000;
/// Pages of that list that one round reads.
pub const OCSP_LIST_PAGES_MAX: usize = 4_096;
/// Time for a node to give all pages of the cards that are due.
pub const OCSP_LIST_DEADLINE: Duration = Duration::from_secs(60);

/// Interval between checks for orders that changed the cluster.
pub const ROSTER_EVERY: Duration = Duration::from_secs(2);
/// Interval between checks for orders about clients.
pub const CLIENTS_EVERY: Duration = Duration::from_secs(2);
/// The same after a start, while the coordinator waits for them to be ready.
pub const FIRST_CLIENTS_EVERY: Duration = Duration::from_millis(250);
/// Interval between reads of the consents while a replacement lacks them, as it does in a legacy cluster's roster file.
pub const MISSING_CONSENTS_EVERY: Duration = Duration::from_secs(60);
/// Platforms' queries of facts that are at the nodes at once. After a change of the roster every agent sends one, and
/// stops and logins must still find a stream.
pub const PLATFORM_FACTS_MAX: usize = 4;
/// A further query waits this long for its turn, and then gets `busy`.
pub const PLATFORM_FACTS_WAIT: Duration = Duration::from_secs(2);

/// Sessions whose facts are kept, about 400 bytes each.
pub const SESSION_CACHE_ENTRIES: u64 = 100_000;
/// Credentials whose certificate and parsed key are kept, about 5 kilobytes each.
pub const CREDENTIAL_CACHE_ENTRIES: u64 = 10_000;
/// Lifetime of a cached session or credential.
pub const CACHE_LIFE: Duration = Duration::from_secs(600);
/// Issuers whose certificates are cached. Those of others are read from the nodes again.
pub const ISSUER_CACHE_ENTRIES: u64 = 256;
/// A CA's reissued certificate reaches the terminals this much later than the nodes.
pub const ISSUER_CACHE_LIFE: Duration = Duration::from_secs(60);

/// Time for the body of a request to arrive.
pub const CLIENT_BODY_DEADLINE: Duration = Duration::from_secs(30);
/// Bodies that are worked on at the same time; with the bound on one body this bounds the memory. Further
/// callers wait for their turn until their body deadline.
pub const BODIES_MAX: usize = 16;
/// Bytes of bodies that are still arriving, and do not count among those yet.
pub const ARRIVING_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Further bodies that only the CA's clients may use, so that no platform holds up a stop.
pub const DESK_BODIES_MAX: usize = 8;
/// Bodies that one client may have at once, so that a slow client cannot block the others.
pub const BODIES_PER_CLIENT_MAX: usize = 4;
/// A small body counts as a part of one, down to this fraction: while the nodes keep up, a platform has about a
/// hundred calls of single documents under way.
pub const PARTS_PER_BODY: usize = 32;
/// Bytes of a body for each part. So few that small calls bring about as many documents as full ones do.
pub const BODY_PART_BYTES: usize = 4 * 1024;

const _: () = assert!(BODIES_PER_CLIENT_MAX < BODIES_MAX);
