//! A site's reads of the state, and the facts that it signs.

use std::collections::BTreeMap;

use warifu_core::directory::{self, HolderIndex};
use warifu_core::registry::{
    GenerationReads as _, KeyReads as _, MemoryStore, Outliner, Registry as _, StateStoreError, cards_to_ask,
};
use warifu_protocol::chain_hash;
use warifu_protocol::facts::{Answer, Answers, FactQuery, Question};
use warifu_protocol::health::{KeyAlgorithm, KeyGroup};
use warifu_protocol::wire::{OrderReply, Read, View};
use warifu_testkit::sites::Sites;
use warifu_testkit::{World, now};

use super::Cluster;

impl Cluster {
    pub(super) fn read(&self, sites: &Sites, number: u8, read: &Read) -> OrderReply {
        let site = &sites.sites[&number];
        let view = match read {
            Read::CardsToAsk(query) if let Some(list) = self.card_lists.lock()(number, query) => {
                Some(View::CardsToAsk(list))
            }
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
        // Each coordinator asks this in the background, and the index takes long to build.
        let is_upkeep = matches!(query.questions[..], [Question::ClientChanges(_)]);
        let index = if is_upkeep { HolderIndex::default() } else { index_of(state) };
        let mut answers = directory::answer_all(state, &index, &query.questions).unwrap().unwrap();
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
    let state = &world.store;
    Ok(match read {
        Read::Directory(query) => directory::answer(state, &index_of(state), query)?.map(View::Directory),
        Read::InboxOutline(query) => Some(View::InboxOutline(Outliner::default().outline(state, query)?)),
        Read::Generation => Some(View::Generation(state.generation()?.status(now()))),
        Read::OriginProofs(keys) => {
            let proofs = world.generated.iter().map(|(proof, _)| proof.clone());
            Some(View::OriginProofs(proofs.filter(|proof| keys.contains(&proof.credential)).collect()))
        }
        Read::RsaKeys => {
            let groups = key_groups(state).into_iter().filter(|group| group.algorithm == KeyAlgorithm::Rsa);
            Some(View::RsaKeys(groups.map(|group| (group.holders.len() as u8, group.keys)).collect()))
        }
        // Sites in memory keep no serial numbers, so they name only the cards whose certificates are in the inbox.
        Read::CardsToAsk(query) => Some(View::CardsToAsk(cards_to_ask(state, query, now(), &|_| None)?)),
        read => directory::view(state, read)?,
    })
}

fn index_of(state: &MemoryStore) -> HolderIndex {
    let mut index = HolderIndex::default();
    while !index.is_complete() {
        index.build(state).unwrap();
    }
    index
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
