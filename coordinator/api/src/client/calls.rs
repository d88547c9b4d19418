//! The client's methods, one for each request.

use std::time::Duration;

use bytes::Bytes;
use http::Method;
use warifu_protocol::directory::{DirectoryAnswer, DirectoryQuery};
use warifu_protocol::facts::FactQuery;
use warifu_protocol::generation::{GenerationStatus, OriginProof};
use warifu_protocol::handover::SignedHandover;
use warifu_protocol::inbox_outline::{InboxOutline, OutlineQuery};
use warifu_protocol::limits::{CRL_CHUNK_BYTES, CRL_UPLOAD_MILLIS_MAX, CRLS_MAX, ROSTER_CONSENTS_PER_REPLY_MAX};
use warifu_protocol::wire::{CeremonyView, ObjectRef, SessionView};
use warifu_protocol::{
    CardClosing, CeremonyId, Consent, ConsentRule, CredentialId, DealingView, FinishedPlan, ImportPacket,
    KeyDestructionReceipt, Name, NodeId, NodeSigned, ObjectVersion, OpenSession, Order, OrderId, SessionClosing,
    SessionId, SessionOpening, SignedEnquiry, StopId,
};

use super::error::ApiError;
use super::transport::ApiClient;
use crate::generation::{GenerationAnswer, OriginsAnswer, OriginsBody};
use crate::limits::ROSTER_ORDERS_MAX;
use crate::messages::{
    CeremonyAnswer, CredentialAnswer, CredentialsAnswer, CrlsAnswer, CsrAnswer, DealKeyAnswer, DealKeyBody,
    DealingAnswer, HistoryAnswer, OpenSessionsAnswer, OrderAnswer, PacketsAnswer, PacketsBody, RosterAnswer,
    SessionAnswer, SessionOpened, SignAnswerBody, SignBody, SignResult, StatusAnswer, StopAnswerBody, StopReport,
    VersionAnswer,
};
use crate::{
    ActiveCrl, CardAnswer, CardShown, ConsentRuleAnswer, CredentialEvent, CredentialView, CrlDetailsAnswer,
    CrlPieceAnswer, FactsAnswer, HolderCredential, KeyReceiptsAnswer, OfficersAnswer, PlanShown, PlansAnswer,
    RevocationsBody, RosterConsentsAnswer, RosterHead, SignersAnswer, TerminalRequested, TerminalRequests,
    TerminalShown, TerminalsAnswer, TerminalsBody, paths,
};

/// # Errors
/// Every method fails with [`ApiError`]. After [`ApiError::Unreachable`] or [`ApiError::Deadline`] the request may have
/// been executed, and it is safe to send it again.
impl ApiClient {
    /// Opens a session.
    pub async fn open_session(&self, opening: &SessionOpening) -> Result<SessionOpened, ApiError> {
        self.post(paths::SESSIONS, opening).await
    }

    /// Makes or ends a handover. Only the nodes' signed facts show that it holds.
    pub async fn send_handover(&self, signed: &SignedHandover) -> Result<OrderAnswer, ApiError> {
        self.post(paths::HANDOVERS, signed).await
    }

    /// Reads a session.
    pub async fn session(&self, session: SessionId) -> Result<SessionView, ApiError> {
        let answer: SessionAnswer = self.get(&fill(paths::SESSION, &[session.to_string()])).await?;
        Ok(answer.session)
    }

    /// Closes a session.
    pub async fn close_session(&self, closing: &SessionClosing) -> Result<OrderAnswer, ApiError> {
        self.post(&fill(paths::SESSION_CLOSE, &[closing.session.to_string()]), closing).await
    }

    /// Closes a session with a signature of the card that opened it.
    pub async fn close_session_by_card(&self, closing: &CardClosing) -> Result<OrderAnswer, ApiError> {
        self.post(&fill(paths::SESSION_CLOSE_BY_CARD, &[closing.session.to_string()]), closing).await
    }

    /// Lists the open sessions of a credential that this client may see.
    pub async fn open_sessions(&self, credential: CredentialId) -> Result<Vec<OpenSession>, ApiError> {
        let answer: OpenSessionsAnswer = self.get(&format!("{}?credential={credential}", paths::SESSIONS)).await?;
        Ok(answer.sessions)
    }

    /// Lists all open sessions of a holder. The holder's card signs the enquiry.
    pub async fn open_sessions_by_card(&self, enquiry: &SignedEnquiry) -> Result<Vec<OpenSession>, ApiError> {
        let answer: OpenSessionsAnswer = self.post(paths::SESSIONS_BY_CARD, enquiry).await?;
        Ok(answer.sessions)
    }

    /// Finds the credential that a card opens sessions for.
    pub async fn credential_by_card(&self, shown: &CardShown) -> Result<HolderCredential, ApiError> {
        self.post(paths::CREDENTIAL_BY_CARD, shown).await
    }

    /// Finds the credential of a holder who works at one of this client's facilities.
    pub async fn credential_of_holder(&self, holder: &Name) -> Result<HolderCredential, ApiError> {
        self.get(&fill(paths::CREDENTIAL_OF_HOLDER, &[holder.to_string()])).await
    }

    /// Signs documents. Each document succeeds or fails independently.
    pub async fn sign(&self, body: &SignBody) -> Result<SignAnswerBody, ApiError> {
        self.post_or_move_on(paths::SIGN, body, |answer: &SignAnswerBody| {
            let is_fault = |result: &_| matches!(result, SignResult::Failed { problem, .. } if problem.status >= 500);
            answer.results.iter().any(is_fault)
        })
        .await
    }

    /// Relays an order.
    pub async fn order(&self, order: &Order) -> Result<OrderAnswer, ApiError> {
        self.post(paths::ORDERS, order).await
    }

    /// Changes the inbox.
    pub async fn change_inbox(&self, command: &warifu_protocol::InboxCommand) -> Result<crate::InboxChanged, ApiError> {
        self.post(paths::INBOX, command).await
    }

    /// Reads a page of the inbox. The caller must verify its orders.
    pub async fn read_inbox(
        &self,
        query: &warifu_protocol::InboxQuery,
    ) -> Result<warifu_protocol::InboxPage, ApiError> {
        self.post(paths::INBOX_LOOKUP, query).await
    }

    /// Has the nodes choose the orders for a page of the work list.
    pub async fn outline_inbox(&self, query: &OutlineQuery) -> Result<InboxOutline, ApiError> {
        self.post(paths::INBOX_OUTLINE, query).await
    }

    /// Asks for a terminal to be enrolled.
    pub async fn request_terminal(&self, terminal: &TerminalShown) -> Result<TerminalRequested, ApiError> {
        self.post(paths::TERMINAL_REQUESTS, terminal).await
    }

    /// Lists the terminals of a facility that have asked to be enrolled. The caller must compare their codes.
    pub async fn terminal_requests(&self, facility: &Name) -> Result<Vec<TerminalShown>, ApiError> {
        let answer: TerminalRequests = self.get(&fill(paths::TERMINAL_REQUESTS_OF, &[facility.to_string()])).await?;
        Ok(answer.terminals)
    }

    /// Uploads the CRL, in DER, that an applied order announced. The deadline applies to each 256 KiB, up to ten
    /// minutes in total, because the response arrives only after every piece has reached a majority of the nodes, over
    /// links that may be slow.
    pub async fn upload_crl(&self, order: OrderId, der: Vec<u8>) -> Result<OrderAnswer, ApiError> {
        let client = self.for_steps(der.len().div_ceil(CRL_CHUNK_BYTES), Duration::from_millis(CRL_UPLOAD_MILLIS_MAX));
        client
            .call(
                Method::POST,
                &fill(paths::CRL, &[order.to_string()]),
                Some("application/octet-stream"),
                Bytes::from(der),
            )
            .await
    }

    /// Uploads a piece of the CRL set that an applied order announced; see [`warifu_protocol::CrlSet`]. Safe to repeat.
    pub async fn upload_crl_piece(
        &self,
        order: OrderId,
        piece: u32,
        bytes: Vec<u8>,
    ) -> Result<CrlPieceAnswer, ApiError> {
        let path = fill(paths::CRL_PIECE, &[order.to_string(), piece.to_string()]);
        self.call(Method::POST, &path, Some("application/octet-stream"), Bytes::from(bytes)).await
    }

    /// Delivers the packets of an applied import to the nodes. Safe to repeat until the ceremony with the same
    /// identifier has ended.
    pub async fn bring_packets(&self, order: OrderId, packets: Vec<ImportPacket>) -> Result<PacketsAnswer, ApiError> {
        self.post(&fill(paths::IMPORT, &[order.to_string()]), &PacketsBody { packets }).await
    }

    /// Reads the progress of a dealing of keys.
    pub async fn dealing(&self, order: OrderId) -> Result<DealingView, ApiError> {
        let answer: DealingAnswer = self.get(&fill(paths::DEALING, &[order.to_string()])).await?;
        Ok(answer.dealing)
    }

    /// Deals one key of an applied order. The key is in use when this method succeeds.
    pub async fn deal_key(&self, order: OrderId, body: &DealKeyBody) -> Result<DealKeyAnswer, ApiError> {
        self.post(&fill(paths::DEALING, &[order.to_string()]), body).await
    }

    /// Reads the active CRLs.
    pub async fn crls(&self) -> Result<CrlsAnswer, ApiError> {
        self.get(paths::CRLS).await
    }

    /// Reads all active CRLs with their scopes.
    pub async fn crl_details(&self) -> Result<Vec<ActiveCrl>, ApiError> {
        Ok(self.crls_and_cas().await?.crls)
    }

    /// Reads all active CRLs with their scopes, and the pinned CAs.
    pub async fn crls_and_cas(&self) -> Result<CrlDetailsAnswer, ApiError> {
        let mut all: CrlDetailsAnswer = self.get(paths::CRL_DETAILS).await?;
        while let Some(next) = all.next.take()
            && all.crls.len() < CRLS_MAX as usize
        {
            let page: CrlDetailsAnswer = self.get(&format!("{}?after={next}", paths::CRL_DETAILS)).await?;
            // An empty page brings the bound no nearer.
            all.next = page.next.filter(|_| !page.crls.is_empty());
            all.crls.extend(page.crls);
        }
        Ok(all)
    }

    /// Reads every order that changed the cluster since its genesis. The caller must verify them with
    /// `warifu_protocol::RosterChain`.
    pub async fn roster(&self) -> Result<Vec<Order>, ApiError> {
        let mut orders = Vec::new();
        loop {
            let answer: RosterAnswer = self.get(&format!("{}?after={}", paths::ROSTER, orders.len())).await?;
            if answer.orders.is_empty() || orders.len() >= ROSTER_ORDERS_MAX {
                return Ok(orders);
            }
            orders.extend(answer.orders);
        }
    }

    /// Reads the end of the coordinator's roster chain, unverified.
    pub async fn roster_head(&self) -> Result<RosterHead, ApiError> {
        self.get(paths::ROSTER_HEAD).await
    }

    /// Reads the sites' consents to the replacements of stores. The caller must verify them with
    /// `warifu_protocol::RosterChain`.
    pub async fn roster_consents(&self) -> Result<Vec<NodeSigned<Consent>>, ApiError> {
        let (mut consents, mut after) = (Vec::new(), 0);
        for _ in 0..ROSTER_ORDERS_MAX.div_ceil(ROSTER_CONSENTS_PER_REPLY_MAX) {
            let answer: RosterConsentsAnswer = self.get(&format!("{}?after={after}", paths::ROSTER_CONSENTS)).await?;
            consents.extend(answer.consents.into_iter().take(ROSTER_CONSENTS_PER_REPLY_MAX * usize::from(NodeId::MAX)));
            let Some(next) = answer.next else { break };
            after = next;
        }
        Ok(consents)
    }

    /// Reads the proofs of finished recovery plans, unverified.
    pub async fn plans(&self) -> Result<PlansAnswer, ApiError> {
        self.get(paths::ROSTER_PLANS).await
    }

    /// Shows a finished recovery plan to the nodes. Those that it has retired stop for good.
    pub async fn show_plan(&self, plan: &FinishedPlan) -> Result<PlanShown, ApiError> {
        self.post(paths::ROSTER_PLANS, plan).await
    }

    /// Reads the consent rule, unverified. Returns `None` if no node reports it.
    pub async fn consent_rule(&self) -> Result<Option<ConsentRule>, ApiError> {
        Ok(self.get::<ConsentRuleAnswer>(paths::CONSENT_RULE).await?.rule)
    }

    /// Reads the queue of RSA keys, unverified. Returns `None` if no node reports it.
    pub async fn generation(&self) -> Result<Option<GenerationStatus>, ApiError> {
        Ok(self.generation_queue().await?.status)
    }

    /// As [`Self::generation`], with the time that is left.
    pub async fn generation_queue(&self) -> Result<GenerationAnswer, ApiError> {
        self.get(paths::GENERATION).await
    }

    /// Fetches the proofs of origin of at most 100 credentials. The caller must verify them.
    pub async fn origin_proofs(&self, credentials: &[CredentialId]) -> Result<Vec<OriginProof>, ApiError> {
        let answer: OriginsAnswer =
            self.post(paths::ORIGINS, &OriginsBody { credentials: credentials.to_vec() }).await?;
        Ok(answer.proofs)
    }

    /// Relays questions to the nodes. The caller must count their answers with [`FactQuery::tally`].
    pub async fn facts(&self, query: &FactQuery) -> Result<FactsAnswer, ApiError> {
        self.post(paths::FACTS, query).await
    }

    /// Checks that holders can log in at these terminals.
    pub async fn check_terminals(&self, body: &TerminalsBody) -> Result<TerminalsAnswer, ApiError> {
        self.post(paths::CHECK_TERMINALS, body).await
    }

    /// Checks that a bound card can log in.
    pub async fn check_card(&self, shown: &CardShown) -> Result<CardAnswer, ApiError> {
        self.post(paths::CHECK_CARD, shown).await
    }

    /// Looks signing certificates up in the active CRLs.
    pub async fn check_signers(&self, body: &RevocationsBody) -> Result<SignersAnswer, ApiError> {
        self.post(paths::CHECK_SIGNERS, body).await
    }

    /// Reads the current officers and policy.
    pub async fn officers(&self) -> Result<OfficersAnswer, ApiError> {
        self.get(paths::OFFICERS).await
    }

    /// Reads a page of at most `limit` credentials after a given one.
    pub async fn credentials(&self, after: Option<CredentialId>, limit: u16) -> Result<CredentialsAnswer, ApiError> {
        let after = after.map(|credential| format!("&after={credential}")).unwrap_or_default();
        self.get(&format!("{}?limit={limit}{after}", paths::CREDENTIALS)).await
    }

    /// Searches or lists the registry.
    pub async fn directory(&self, query: &DirectoryQuery) -> Result<DirectoryAnswer, ApiError> {
        self.post(paths::DIRECTORY, query).await
    }

    /// Reads a credential.
    pub async fn credential(&self, credential: CredentialId) -> Result<CredentialView, ApiError> {
        let answer: CredentialAnswer = self.get(&fill(paths::CREDENTIAL, &[credential.to_string()])).await?;
        Ok(answer.credential)
    }

    /// Reads the history of a credential.
    pub async fn history(&self, credential: CredentialId) -> Result<Vec<CredentialEvent>, ApiError> {
        let answer: HistoryAnswer = self.get(&fill(paths::HISTORY, &[credential.to_string()])).await?;
        Ok(answer.events)
    }

    /// Returns a CSR for the credential, signed by its threshold key.
    pub async fn csr(&self, credential: CredentialId) -> Result<CsrAnswer, ApiError> {
        self.get(&fill(paths::CSR, &[credential.to_string()])).await
    }

    /// As [`Self::csr`], for the next key.
    pub async fn next_csr(&self, credential: CredentialId) -> Result<CsrAnswer, ApiError> {
        self.get(&format!("{}?next=true", fill(paths::CSR, &[credential.to_string()]))).await
    }

    /// Returns the nodes' receipts for the former or cancelled key with this handle, unverified.
    pub async fn key_receipts(&self, key: CredentialId) -> Result<Vec<NodeSigned<KeyDestructionReceipt>>, ApiError> {
        let answer: KeyReceiptsAnswer = self.get(&fill(paths::KEY_RECEIPTS, &[key.to_string()])).await?;
        Ok(answer.receipts)
    }

    /// Reads the version of an object, 0 if it does not exist.
    pub async fn object_version(&self, object: &ObjectRef) -> Result<ObjectVersion, ApiError> {
        let (kind, id) = match object {
            ObjectRef::Credential(id) => ("credential", id.to_string()),
            ObjectRef::Facility(id) => ("facility", id.to_string()),
            ObjectRef::Terminal(id) => ("terminal", id.to_string()),
            ObjectRef::Client(name) => ("client", name.to_string()),
            ObjectRef::Roster => ("cluster", "roster".to_owned()),
            ObjectRef::Policy => ("cluster", "policy".to_owned()),
            ObjectRef::Anchors => ("cluster", "anchors".to_owned()),
        };
        let answer: VersionAnswer = self.get(&fill(paths::OBJECT_VERSION, &[kind.to_owned(), id])).await?;
        Ok(answer.version)
    }

    /// Reads a ceremony.
    pub async fn ceremony(&self, ceremony: CeremonyId) -> Result<CeremonyView, ApiError> {
        let answer: CeremonyAnswer = self.get(&fill(paths::CEREMONY, &[ceremony.to_string()])).await?;
        Ok(answer.ceremony)
    }

    /// Relays a signed query of the audit logs.
    pub async fn audit(&self, body: &crate::AuditBody) -> Result<crate::AuditAnswers, ApiError> {
        self.post(paths::AUDIT, body).await
    }

    /// Reads the progress of a stop.
    pub async fn stop(&self, stop: StopId) -> Result<StopReport, ApiError> {
        let answer: StopAnswerBody = self.get(&fill(paths::STOP, &[stop.to_string()])).await?;
        Ok(answer.stop)
    }

    /// Reads the status of the cluster and its nodes.
    pub async fn status(&self) -> Result<StatusAnswer, ApiError> {
        self.get(paths::STATUS).await
    }
}

/// Puts values into the braces of a path. Ids and names have no character that a path would have to escape.
fn fill(path: &str, values: &[String]) -> String {
    let mut values = values.iter();
    let segments = path.split('/').map(|segment| match segment.starts_with('{') {
        true => values.next().map_or(segment, String::as_str),
        false => segment,
    });
    segments.collect::<Vec<_>>().join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_filled_in_order() {
        assert_eq!(
            fill(paths::OBJECT_VERSION, &["facility".to_owned(), "1310000000".to_owned()]),
            "/v1/objects/facility/1310000000/version"
        );
        assert_eq!(fill(paths::SIGN, &[]), "/v1/sign");
    }
}
