//! Paths, and the client roles that may use them.

/// `POST` a `SessionOpening` (platform): opens a session at one of the client's facilities. `GET` (any role; a platform
/// for its own facilities): the open sessions of a credential; query `credential`.
pub const SESSIONS: &str = "/v1/sessions";
/// `POST` a `SignedEnquiry` (platform): all open sessions of the credential that the card opens sessions for.
pub const SESSIONS_BY_CARD: &str = "/v1/sessions/by-card";
/// `POST` a `SignedHandover` (platform): makes or ends a handover.
pub const HANDOVERS: &str = "/v1/handovers";
/// `GET` (platform): a session at one of the client's facilities.
pub const SESSION: &str = "/v1/sessions/{session}";
/// `POST` a `SessionClosing` (platform): closes it.
pub const SESSION_CLOSE: &str = "/v1/sessions/{session}/close";
/// `POST` a `CardClosing` (platform): closes a session at any facility, with a signature of the card that opened it.
pub const SESSION_CLOSE_BY_CARD: &str = "/v1/sessions/{session}/close-by-card";
/// `POST` [`SignBody`](crate::SignBody) (platform): signs documents.
pub const SIGN: &str = "/v1/sign";
/// `POST` an `Order` (ca): relays it.
pub const ORDERS: &str = "/v1/orders";
/// `POST` an `InboxCommand` (ca): posts, endorses or declines orders in the inbox; may be repeated.
pub const INBOX: &str = "/v1/inbox";
/// `POST` an `InboxQuery` (ca): a page of the inbox.
pub const INBOX_LOOKUP: &str = "/v1/inbox/lookup";
/// `POST` an `OutlineQuery` (ca): the orders of the inbox that a page of the work list needs.
pub const INBOX_OUTLINE: &str = "/v1/inbox/outline";
/// `POST` [`TerminalShown`](crate::TerminalShown) (platform): asks for a terminal to be enrolled.
pub const TERMINAL_REQUESTS: &str = "/v1/terminal-requests";
/// `GET` (ca): the terminals of a facility that have asked to be enrolled.
pub const TERMINAL_REQUESTS_OF: &str = "/v1/terminal-requests/{facility}";
/// `POST` DER (ca): the CRL that an applied order announced.
pub const CRL: &str = "/v1/crls/{order}";
/// `POST` DER (ca): a piece, numbered from 0, of the set of CRLs that an applied order announced; may be repeated.
pub const CRL_PIECE: &str = "/v1/crls/{order}/pieces/{piece}";
/// `POST` [`PacketsBody`](crate::PacketsBody) (ca): delivers the sealed packets of an applied import to the nodes; may
/// be repeated.
pub const IMPORT: &str = "/v1/imports/{order}";
/// `GET` (ca): the progress of a dealing of keys. `POST` [`DealKeyBody`](crate::DealKeyBody) (ca): deals one of its
/// keys; may be repeated.
pub const DEALING: &str = "/v1/dealings/{order}";
/// `GET` (ca, operations, auditor): the active CRLs.
pub const CRLS: &str = "/v1/crls";
/// `GET` (ca, operations, auditor): a page of the active CRLs with their scopes; query `after`.
pub const CRL_DETAILS: &str = "/v1/crls/details";
/// `POST` [`RevocationsBody`](crate::RevocationsBody) (ca): looks certificates up in the active CRLs.
pub const REVOCATIONS: &str = "/v1/revocations";
/// `POST` [`TerminalsBody`](crate::TerminalsBody) (platform): checks that holders can log in at these terminals.
pub const CHECK_TERMINALS: &str = "/v1/checks/terminals";
/// `POST` [`CardShown`](crate::CardShown) (platform): checks that a bound card can log in.
pub const CHECK_CARD: &str = "/v1/checks/card";
/// `POST` [`RevocationsBody`](crate::RevocationsBody) (platform): looks signing certificates up in the active CRLs.
pub const CHECK_SIGNERS: &str = "/v1/checks/signers";
/// `GET` (ca, operations, auditor): a page of credentials; query `after`, `limit`.
pub const CREDENTIALS: &str = "/v1/credentials";
/// `POST` a `DirectoryQuery` (ca, operations, auditor): searches for holders, or lists sessions, facilities, terminals
/// or pending bindings.
pub const DIRECTORY: &str = "/v1/directory";
/// `GET` (ca, operations, auditor): one credential.
pub const CREDENTIAL: &str = "/v1/credentials/{credential}";
/// `POST` [`CardShown`](crate::CardShown) (platform): the credential that a card opens sessions for.
pub const CREDENTIAL_BY_CARD: &str = "/v1/credentials/by-card";
/// `GET` (platform): the credential of a holder who works at one of the client's facilities.
pub const CREDENTIAL_OF_HOLDER: &str = "/v1/holders/{holder}/credential";
/// `GET`: the history of the credential.
pub const HISTORY: &str = "/v1/credentials/{credential}/history";
/// `GET` (ca): the credential's CSR, signed by its threshold key.
pub const CSR: &str = "/v1/credentials/{credential}/csr";
/// `GET`: the nodes' receipts for a former or cancelled key, by its handle.
pub const KEY_RECEIPTS: &str = "/v1/keys/{key}/receipts";
/// `GET` (ca, operations, auditor): the version of an object, for the next order; `kind` is `credential`, `facility` or
/// `terminal`.
pub const OBJECT_VERSION: &str = "/v1/objects/{kind}/{id}/version";
/// `GET`: orders that changed the cluster since the genesis; query `after`, a revision.
pub const ROSTER: &str = "/v1/roster";
/// `GET`: the sites' consents to the replacements among those orders; query `after`, a revision.
pub const ROSTER_CONSENTS: &str = "/v1/roster/consents";
/// `GET`: the length and hash of the roster chain that the coordinator follows.
pub const ROSTER_HEAD: &str = "/v1/roster/head";
/// `GET` the proofs of finished recovery plans, or `POST` a plan to a cluster that it has retired.
pub const ROSTER_PLANS: &str = "/v1/roster/plans";
/// `GET`: whether replacing a store needs the consent of t sites.
pub const CONSENT_RULE: &str = "/v1/consent-rule";
/// `GET`: the queue of RSA keys that the nodes generate.
pub const GENERATION: &str = "/v1/generation";
/// `POST`: the proofs of origin of generated RSA keys.
pub const ORIGINS: &str = "/v1/origins";
/// `POST` a `FactQuery` (ca, operations, auditor): the nodes' signed answers to questions.
/// A platform may send a query without questions.
pub const FACTS: &str = "/v1/facts";
/// `GET` (ca, operations, auditor): the current officers, and the policy that sets how many approvals an order needs.
pub const OFFICERS: &str = "/v1/officers";
/// `GET` (ca, operations, auditor): a ceremony.
pub const CEREMONY: &str = "/v1/ceremonies/{ceremony}";
/// `GET` (any role; a platform for its own sessions): the progress of a stop, with the nodes' receipts.
pub const STOP: &str = "/v1/stops/{stop}";
/// `POST` [`AuditBody`](crate::AuditBody) (any role): relays a signed query of the audit logs to the nodes.
pub const AUDIT: &str = "/v1/audit";
/// `GET` (any role): the status of the cluster and its nodes.
pub const STATUS: &str = "/v1/status";
/// `GET` (any role): this interface in OpenAPI.
pub const OPENAPI: &str = "/openapi.json";
