//! A site's reads of the state, and the facts that it signs.

use std::collections::BTreeMap;

use warifu_core::directory::{self, HolderIndex};
use warifu_core::registry::{
    self, GenerationReads as _, KeyReads as _, MemoryStore, Registry as _, StateStoreError, crl_number, crls_in_use,
};
use warifu_protocol::facts::{Answer, Answers, FactQuery, Question};
use warifu_protocol::health::{KeyAlgorithm, KeyGroup};
use warifu_protocol::limits::{CRLS_PER_REPLY_MAX, ROSTER_CONSENTS_PER_REPLY_MAX, ROSTER_ORDERS_PER_REPLY_MAX};
use warifu_protocol::wire::{CrlDetails, CrlPlace, CrlView, OrderReply, Read, View};
use warifu_protocol::{CredentialId, chain_hash};
use warifu_testkit::sites::Sites;
use warifu_testkit::{World, now};

use super::Cluster;

impl Cluster {
    pub(super) fn read(&self, sites: &Sites, number: u8, read: &Read) -> OrderReply {
        let site = &sites.sites[&number];
        let view = match read {
            Read::Facts(_) if !site.gate.is_open() => {
                return OrderReply::Unknown { reason: site.gate.reasons().concat() };
            }
            Read::Facts(query) => Some(View::Facts(site.identity.sign(self.facts(&sites.world, number, query)).into())),
            read => view(&sites.world, read).unwrap(),
        };
        OrderReply::View(match self.fault_of(number) {
            Some(fault) => view.and_then(|view| fault.spoil_view(number, view)),
            None => view,
        })
    }

    fn facts(&self, world: &World, number: u8, query: &FactQuery) -> Answers {
        let state = &world.store;
        let mut answers = directory::answer_all(state, &index_of(state), &query.questions).unwrap().unwrap();
        for (question, answer) in query.questions.iter().zip(&mut answers) {
            // A journal has every order at once.
            if let (Question::Journalled(order), Answer::Journalled(Some(has))) = (question, &mut *answer) {
                *has = state.order_applied(*order).unwrap();
            }
            self.fact_edit.lock()(number, question, answer);
        }
        let chain = chain_hash(world.cluster(), &state.roster_orders(0, usize::MAX).unwrap());
        Answers { query: query.digest(), chain, answers }
    }
}

fn view(world: &World, read: &Read) -> Result<Option<View>, StateStoreError> {
    let (state, stores) = (&world.store, world.store.store_numbers()?);
    let credential = |id: CredentialId| state.credential(id).unwrap().map(|record| Box::new(record.view(id, &stores)));
    Ok(match read {
        Read::Credential(id) => credential(*id).map(View::Credential),
        Read::Credentials { after, limit } => {
            let page = state.credentials(*after, (*limit).into())?;
            Some(View::Credentials(page.iter().map(|(id, record)| record.view(*id, &stores)).collect()))
        }
        Read::CredentialOf(whose) => state.holder_view(whose)?.map(|view| View::CredentialOf(view.into())),
        Read::NextKey(id) => directory::next_key_view(state, *id)?.map(|view| View::Credential(view.into())),
        Read::History(id) => Some(View::History(state.history(*id)?)),
        Read::Session(id) => state.session(*id)?.map(|session| View::Session(session.view().into())),
        Read::SessionWithCredential(id) => state.session(*id)?.and_then(|session| {
            Some(View::SessionWithCredential(session.view().into(), credential(session.statement.credential)?))
        }),
        Read::OpenSessions(id) => credential(*id).and(Some(View::OpenSessions(state.open_sessions(*id)?))),
        Read::ObjectVersion(object) => Some(View::ObjectVersion(state.object_version(object)?)),
        Read::OrderApplied(digest) => state.order_applied(*digest)?.then_some(View::OrderApplied(*digest)),
        Read::Directory(query) => directory::answer(state, &index_of(state), query)?.map(View::Directory),
        Read::Inbox(query) => Some(View::Inbox(registry::inbox_page(state, query)?)),
        Read::Intermediates(der) => registry::intermediates_of(state, der)?.map(View::Intermediates),
        Read::Revocations(queries) => registry::revocation_views(state, queries)?.map(View::Revocations),
        Read::SignerRevocations(queries) => registry::signer_revocations(state, queries)?.map(View::SignerRevocations),
        Read::Crls => Some(View::Crls(crls(state, None, usize::MAX).into_iter().map(|crl| crl.view).collect())),
        Read::CrlsAfter(after) => Some(View::CrlsAfter(crls(state, *after, CRLS_PER_REPLY_MAX))),
        Read::ConsentRule => Some(View::ConsentRule(registry::consent_rule(state)?)),
        Read::RosterOrders { after } => {
            Some(View::RosterOrders(state.roster_orders(*after, ROSTER_ORDERS_PER_REPLY_MAX)?))
        }
        Read::RosterConsents { after } => {
            Some(View::RosterConsents(registry::roster_consents(state, *after, ROSTER_CONSENTS_PER_REPLY_MAX)?))
        }
        Read::Generation => Some(View::Generation(state.generation_status(now())?)),
        Read::OriginProofs(keys) => {
            let proofs = world.generated.iter().map(|(proof, _)| proof.clone());
            Some(View::OriginProofs(proofs.filter(|proof| keys.contains(&proof.credential)).collect()))
        }
        Read::RsaKeys => {
            let groups = key_groups(state).into_iter().filter(|group| group.algorithm == KeyAlgorithm::Rsa);
            Some(View::RsaKeys(groups.map(|group| (group.holders.len() as u8, group.keys)).collect()))
        }
        Read::Backups => Some(View::Backups(registry::backups(state)?)),
        Read::RecoveryStatus => Some(View::RecoveryStatus(registry::recovery_status(state, &state.cluster()?)?)),
        Read::Facts(_) | Read::Ceremony(_) | Read::Dealing(_) | Read::KeyReceipt(_) => None,
    })
}

fn index_of(state: &MemoryStore) -> HolderIndex {
    let mut index = HolderIndex::default();
    while !index.is_complete() {
        index.build(state).unwrap();
    }
    index
}

fn crls(state: &MemoryStore, after: Option<CrlPlace>, limit: usize) -> Vec<CrlDetails> {
    let details = |(place, crl): (CrlPlace, registry::CrlRecord)| {
        let number = crl_number(state, place.1, &crl).unwrap().to_string();
        let registry::CrlRecord { issuer, this_update, next_update, revoked, hash, scope, .. } = crl;
        let view = CrlView { issuer, number, this_update, next_update, revoked };
        CrlDetails { place, view, hash, points: scope.points() }
    };
    crls_in_use(state, after, limit).unwrap().into_iter().map(details).collect()
}

/// Counts the keys by their algorithm and the sites that hold their shares.
pub(super) fn key_groups(state: &MemoryStore) -> Vec<KeyGroup> {
    let (mut counts, stores) = (BTreeMap::new(), state.store_numbers().unwrap());
    for (_, record) in state.key_records(None, usize::MAX).unwrap() {
        let Some(key) = &record.key else { continue };
        let algorithm = if key.suite().has_nonces() { KeyAlgorithm::Ed25519 } else { KeyAlgorithm::Rsa };
        *counts.entry((algorithm, stores.share_nodes(&record.share_nodes))).or_default() += 1;
    }
    counts.into_iter().map(|((algorithm, holders), keys)| KeyGroup { algorithm, holders, keys }).collect()
}
