//! The answers to a coordinator's reads, for the daemon, the simulator and the cluster in memory alike.

use warifu_protocol::limits::{
    CRLS_MAX, CRLS_PER_REPLY_MAX, ROSTER_CONSENTS_PER_REPLY_MAX, ROSTER_ORDERS_PER_REPLY_MAX,
};
use warifu_protocol::wire::{CeremonyView, CrlDetails, CrlPlace, CrlView, Read, View};
use warifu_protocol::{CeremonyId, NodeId, OrderId};

use super::rows::next_key_view;
use crate::registry::{
    self, CrlRecord, GenerationReads as _, Registry as _, StateStore, StateStoreError, crl_number, crls_in_use,
};

/// Credentials in one page of a listing. A larger limit is lowered to it.
const PAGE_MAX: u16 = 1000;

/// Answers a read from the replicated state alone. Returns `None` if there is no such object, and for the reads that need a
/// node's own disk, key or index, which its caller answers.
pub fn view(state: &impl StateStore, read: &Read) -> Result<Option<View>, StateStoreError> {
    Ok(match read {
        Read::Credential(id) => {
            let stores = state.store_numbers()?;
            state.credential(*id)?.map(|record| View::Credential(Box::new(record.view(*id, &stores))))
        }
        Read::Session(id) => state.session(*id)?.map(|record| View::Session(Box::new(record.view()))),
        Read::SessionWithCredential(id) => {
            let Some(session) = state.session(*id)? else { return Ok(None) };
            let (id, stores) = (session.statement.credential, state.store_numbers()?);
            state
                .credential(id)?
                .map(|record| View::SessionWithCredential(Box::new(session.view()), Box::new(record.view(id, &stores))))
        }
        Read::OpenSessions(id) => match state.credential(*id)? {
            Some(_) => Some(View::OpenSessions(state.open_sessions(*id)?)),
            None => None,
        },
        Read::Ceremony(id) => ceremony(state, *id)?.map(View::Ceremony),
        Read::CredentialOf(whose) => state.holder_view(whose)?.map(|view| View::CredentialOf(Box::new(view))),
        Read::Dealing(order) => match state.dealing(*order)? {
            Some(record) => Some(View::Dealing(Box::new(record.view(*order, &state.dealing_keys(*order)?)))),
            None => None,
        },
        Read::ObjectVersion(object) => Some(View::ObjectVersion(state.object_version(object)?)),
        Read::Credentials { after, limit } => {
            let found = state.credentials(*after, usize::from((*limit).clamp(1, PAGE_MAX)))?;
            let stores = state.store_numbers()?;
            Some(View::Credentials(found.iter().map(|(id, record)| record.view(*id, &stores)).collect()))
        }
        Read::Intermediates(der) => registry::intermediates_of(state, der)?.map(View::Intermediates),
        Read::Revocations(queries) => registry::revocation_views(state, queries)?.map(View::Revocations),
        Read::SignerRevocations(queries) => registry::signer_revocations(state, queries)?.map(View::SignerRevocations),
        Read::Inbox(query) => Some(View::Inbox(registry::inbox_page(state, query)?)),
        Read::RsaKeys
        | Read::Directory(_)
        | Read::Facts(_)
        | Read::Generation
        | Read::CardsToAsk(_)
        | Read::InboxOutline(_)
        | Read::OriginProofs(_)
        | Read::KeyReceipt(_) => None,
        Read::NextKey(id) => next_key_view(state, *id)?.map(|view| View::Credential(Box::new(view))),
        Read::RosterConsents { after } => {
            Some(View::RosterConsents(registry::roster_consents(state, *after, ROSTER_CONSENTS_PER_REPLY_MAX)?))
        }
        Read::QueueSeconds => state.generation()?.millis_left().map(|millis| View::QueueSeconds(millis.div_ceil(1000))),
        Read::CrlsNeeded => Some(View::CrlsNeeded(registry::crls_needed(state, state.time()?)?)),
        Read::Backups => Some(View::Backups(registry::backups(state)?)),
        Read::RecoveryStatus => Some(View::RecoveryStatus(registry::recovery_status(state, &state.cluster()?)?)),
        Read::ConsentRule => Some(View::ConsentRule(registry::consent_rule(state)?)),
        Read::OrderApplied(digest) => state.order_applied(*digest)?.then_some(View::OrderApplied(*digest)),
        Read::History(id) => Some(View::History(state.history(*id)?)),
        Read::RosterOrders { after } => {
            Some(View::RosterOrders(state.roster_orders(*after, ROSTER_ORDERS_PER_REPLY_MAX)?))
        }
        Read::Crls => {
            let all = crls_in_use(state, None, CRLS_MAX as usize)?;
            Some(View::Crls(all.into_iter().map(|(place, crl)| crl_view(state, place, crl)).collect::<Result<_, _>>()?))
        }
        Read::CrlsAfter(after) => {
            let mut page = Vec::new();
            for (place, crl) in crls_in_use(state, *after, CRLS_PER_REPLY_MAX)? {
                let (hash, points) = (crl.hash, crl.scope.points());
                page.push(CrlDetails { place, view: crl_view(state, place, crl)?, hash, points });
            }
            Some(View::CrlsAfter(page))
        }
    })
}

fn crl_view(state: &impl StateStore, (_, series): CrlPlace, crl: CrlRecord) -> Result<CrlView, StateStoreError> {
    let number = crl_number(state, series, &crl)?.to_string();
    Ok(CrlView {
        issuer: crl.issuer,
        number,
        this_update: crl.this_update,
        next_update: crl.next_update,
        revoked: crl.revoked,
    })
}

fn ceremony(state: &impl StateStore, id: CeremonyId) -> Result<Option<CeremonyView>, StateStoreError> {
    if let Some(record) = state.ceremony(id)? {
        return Ok(Some(CeremonyView {
            ceremony: id,
            attempt: record.attempt,
            participants: record.participants,
            round1: record.round1,
            confirmed: record.confirmed,
            done: record.step == registry::CeremonyStep::Done,
            failed: record.step == registry::CeremonyStep::Failed,
        }));
    }
    if let Some(record) = state.dealing(OrderId::new(*id.as_bytes()))? {
        let keys = state.dealing_keys(OrderId::new(*id.as_bytes()))?;
        let is_ready = |node: &NodeId| keys.iter().all(|(_, key)| key.in_use || key.ready.contains(node));
        let in_use = keys.iter().filter(|(_, key)| key.in_use).count();
        return Ok(Some(CeremonyView {
            ceremony: id,
            attempt: 1,
            participants: record.nodes(),
            round1: record.one_time_keys.iter().map(|key| key.node).collect(),
            confirmed: record.nodes().into_iter().filter(is_ready).collect(),
            done: record.left == 0 && in_use > 0,
            failed: record.left == 0 && in_use == 0,
        }));
    }
    Ok(state.import(id)?.map(|record| CeremonyView {
        ceremony: id,
        attempt: 1,
        participants: record.nodes(),
        round1: Vec::new(),
        done: record.step == registry::ImportStep::Done,
        failed: record.step == registry::ImportStep::Failed,
        confirmed: record.confirmed,
    }))
}
