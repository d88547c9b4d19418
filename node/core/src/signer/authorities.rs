//! Revocation checks for the certificates that a signature depends on: that of the session's card, and the holder's.

use warifu_pki::{Certificate, ListedAt, generation_name};
use warifu_protocol::{Refusal, SessionId, SpkiHash};

use super::check::{CheckContext, CheckError};
use crate::registry::{
    AuthenticatorRecord, CertificateRecord, CredentialRecord, CrlRecord, Registry as _, SessionRecord, StateStore,
    crl_to_rely_on, session_answer, session_card_listed,
};

/// Checks that no intermediate CA of the card or the certificate has been revoked since the login.
///
/// The CRLs must be fresh by this node's own clock. The login was judged by the log's time, which a Byzantine leader
/// can hold back along with new CRLs. If a CA has several CRLs, those that cover the card or the certificate count.
pub(super) fn check_authorities<S: StateStore>(
    state: &S,
    context: &CheckContext,
    id: SessionId,
    session: &SessionRecord,
    record: &CredentialRecord,
    certificate: &CertificateRecord,
) -> Result<(), CheckError> {
    if let Some(card) = record.authenticators.iter().find(|bound| bound.card == session.card) {
        if state.authority_revoked(card.issuer)? {
            return Err(Refusal::CardRevoked.into());
        }
        check_card(state, context, id, card)?;
    }
    let issuer = certificate.issuer;
    if state.authority_revoked(issuer)? {
        return Err(Refusal::CertificateRevoked.into());
    }
    // Most CAs have one CRL for all end entities. Trying that first avoids parsing the certificate for its distribution
    // points.
    let list_for = |listed: &ListedAt| crl_to_rely_on(state, issuer, Some(listed), &context.cluster.policy);
    if check_fresh(context, issuer, list_for(&ListedAt::end_entity())?).is_ok() {
        return Ok(());
    }
    let listed = Certificate::parse(certificate.der.as_slice())
        .map_or_else(|_| ListedAt::end_entity(), |certificate| ListedAt::of(&certificate));
    Ok(check_fresh(context, issuer, list_for(&listed)?)?)
}

/// Checks that the status of a session's card is still known.
fn check_card<S: StateStore>(
    state: &S,
    context: &CheckContext,
    session: SessionId,
    card: &AuthenticatorRecord,
) -> Result<(), CheckError> {
    let listed = session_card_listed(state, session)?;
    let list = crl_to_rely_on(state, card.issuer, listed.as_ref(), &context.cluster.policy)?;
    let (by_crl, cluster) = (check_fresh(context, card.issuer, list), &context.cluster);
    if cluster.ocsp_responders(card.issuer).is_some() {
        return Ok(session_answer(state, cluster, card, by_crl.is_ok(), context.now)??);
    }
    let Err(mut refusal) = by_crl else { return Ok(()) };
    if let Refusal::CrlStale { issuer } = &mut refusal {
        *issuer = generation_name(&cluster.anchors, issuer, card.issuer);
    }
    Err(refusal.into())
}

fn check_fresh(context: &CheckContext, issuer: SpkiHash, list: Option<CrlRecord>) -> Result<(), Refusal> {
    let list = list.ok_or_else(|| Refusal::CrlMissing { issuer: format!("the CA with key {issuer}") })?;
    if context.now > list.fresh_until(&context.cluster.policy) {
        return Err(Refusal::CrlStale { issuer: list.issuer });
    }
    Ok(())
}
