//! The stored handovers.

use warifu_protocol::handover::{HANDOVER_NEWS_MAX, Handover, HandoverNews, HandoverState, Handovers};
use warifu_protocol::{CertificateHash, CredentialId, UnixMillis};

use crate::registry::reader::{decode, encode, key, prefix_end, read, table};
use crate::registry::store::{Overlay, StateStore, StateStoreError};

/// Returns the handovers of a credential.
pub fn handovers<S: StateStore>(state: &S, credential: CredentialId) -> Result<Handovers, StateStoreError> {
    Ok(read(state, &key(table::HANDOVERS, &[credential.as_ref()]))?.unwrap_or_default())
}

/// Returns the next credentials whose handover was made or used.
pub fn handover_news<S: StateStore>(state: &S, after: HandoverNews) -> Result<Vec<HandoverNews>, StateStoreError> {
    let page = state.scan(&prefix_end(&news_key(after)), &[table::HANDOVER_NEWS + 1], HANDOVER_NEWS_MAX)?;
    page.iter().map(|(_, news)| decode(news)).collect()
}

/// Returns the card whose handover has bound this one.
pub fn handed_over_from<S: StateStore>(
    state: &S,
    credential: CredentialId,
    card: CertificateHash,
) -> Result<Option<CertificateHash>, StateStoreError> {
    Ok(handovers(state, credential)?.handovers.iter().rfind(|one| successor(one) == Some(card)).map(|one| one.card))
}

/// Returns the card that this one's handover has bound.
pub(in crate::registry) fn handed_over_to<S: StateStore>(
    state: &S,
    credential: CredentialId,
    card: CertificateHash,
) -> Result<Option<CertificateHash>, StateStoreError> {
    Ok(handovers(state, credential)?.handovers.iter().find(|one| one.card == card).and_then(successor))
}

pub(super) const fn successor(handover: &Handover) -> Option<CertificateHash> {
    if let HandoverState::Used { card, .. } = handover.state { Some(card) } else { None }
}

/// Changes the handovers of a credential. It writes nothing if they stay the same.
pub(super) fn edit<S: StateStore>(
    state: &mut Overlay<'_, S>,
    credential: CredentialId,
    change: impl FnOnce(&mut Handovers),
) -> Result<(), StateStoreError> {
    let before = handovers(&*state, credential)?;
    let mut after = before.clone();
    change(&mut after);
    if after == before {
        return Ok(());
    }
    if let Some(at) = latest_news(&before) {
        state.delete(news_key(HandoverNews { at, credential }));
    }
    if let Some(news) = latest_news(&after).map(|at| HandoverNews { at, credential }) {
        state.put(news_key(news), encode(&news));
    }
    state.put(key(table::HANDOVERS, &[credential.as_ref()]), encode(&after));
    Ok(())
}

/// Returns the credentials whose records in this table have changed.
pub(in crate::registry) fn changed_in<S: StateStore>(state: &Overlay<'_, S>, table: u8) -> Vec<CredentialId> {
    let changed = state.changes().range(vec![table]..vec![table + 1]);
    changed.filter_map(|(key, _)| key.last_chunk().copied().map(CredentialId::new)).collect()
}

fn latest_news(all: &Handovers) -> Option<UnixMillis> {
    all.handovers.iter().map(|one| if let HandoverState::Used { at, .. } = one.state { at } else { one.made_at }).max()
}

fn news_key(news: HandoverNews) -> Vec<u8> {
    key(table::HANDOVER_NEWS, &[&news.at.0.to_be_bytes(), news.credential.as_ref()])
}
