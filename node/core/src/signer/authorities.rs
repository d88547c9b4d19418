//! Revocation checks for the certificates that a signature depends on: that of the session's card, and the holder's.

use warifu_pki::{Certificate, ListedAt};
use warifu_protocol::{Refusal, SessionId, SpkiHash};

use super::check::{CheckContext, CheckError};
use crate::registry::{
    CertificateRecord, CredentialRecord, CrlRecord, Registry as _, SessionRecord, StateStore, crl_to_rely_on,
    session_card_listed,
};

/// A CA between a pinned one and the card or the certificate may have been revoked since the session was opened. The
/// lists that say so must be fresh by this node's own clock: a corrupt leader can hold back the log's time, by which
/// the session was opened, and new lists with it. Of a CA with several lists those count that cover the card or the
/// certificate.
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
        let listed = session_card_listed(state, id)?;
        check_fresh(context, card.issuer, crl_to_rely_on(state, card.issuer, listed.as_ref(), &context.policy)?)?;
    }
    let issuer = certificate.issuer;
    if state.authority_revoked(issuer)? {
        return Err(Refusal::CertificateRevoked.into());
    }
    // Most CAs have a list for all holders; which others cover this one, only the certificate says.
    let list_for = |listed: &ListedAt| crl_to_rely_on(state, issuer, Some(listed), &context.policy);
    if check_fresh(context, issuer, list_for(&ListedAt::end_entity())?).is_ok() {
        return Ok(());
    }
    let listed = Certificate::parse(certificate.der.as_slice())
        .map_or_else(|_| ListedAt::end_entity(), |certificate| ListedAt::of(&certificate));
    Ok(check_fresh(context, issuer, list_for(&listed)?)?)
}

fn check_fresh(context: &CheckContext, issuer: SpkiHash, list: Option<CrlRecord>) -> Result<(), Refusal> {
    let list = list.ok_or_else(|| Refusal::CrlMissing { issuer: format!("the CA with key {issuer}") })?;
    if context.now > list.fresh_until(&context.policy) {
        return Err(Refusal::CrlStale { issuer: list.issuer });
    }
    Ok(())
}
