//! Facts about holders, facilities, terminals and versions.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::time::Duration;

use warifu_protocol::directory::{Annotation, CardStatus, FacilityRow, HolderRow, Lookup, TerminalRow};
use warifu_protocol::facts::{Answer, ConversionStage, Question};
use warifu_protocol::handover::{HANDOVER_NEWS_MAX, HandoverNews, Handovers};
use warifu_protocol::wire::{ObjectRef, RevocationQuery, RevocationView};
use warifu_protocol::{CredentialId, Name, NodeId, ObjectVersion, Sha256, TerminalId, UnixMillis};

use crate::directory::{CredentialRef, DirectoryError};
use crate::error::FactsError;
use crate::sites::Sites;

/// The time for the names that are shown beside a stop. The stop goes on without them.
const NAMES_DEADLINE: Duration = Duration::from_millis(750);

/// A value that t nodes have signed. Only [`Sites`] makes one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Fact<T>(pub(crate) T);

impl<T> Deref for Fact<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T> Fact<T> {
    #[must_use]
    pub fn into_inner(self) -> T {
        self.0
    }
}

impl Sites {
    /// Returns the credentials of each key, in the sequence of the keys.
    pub async fn look_up(&self, keys: &[Lookup]) -> Result<Vec<Vec<Fact<HolderRow>>>, FactsError> {
        let rows = |answer| if let Answer::Credentials(rows) = answer { Some(facts(rows)) } else { None };
        self.typed(keys, Question::Credentials, rows).await
    }

    /// Returns a credential. For a holder it is the current one, or else a destroyed one.
    pub async fn credential(&self, named: &CredentialRef) -> Result<Fact<HolderRow>, FactsError> {
        let found = self.look_up(&[named.lookup()]).await?.into_iter().flatten().next();
        Ok(found.ok_or_else(|| DirectoryError::Unknown { id: named.to_string() })?)
    }

    /// Returns those of the credentials that exist.
    pub async fn by_id(
        &self,
        credentials: &[CredentialId],
    ) -> Result<BTreeMap<CredentialId, Fact<HolderRow>>, FactsError> {
        let keys: Vec<Lookup> = credentials.iter().copied().map(Lookup::Credential).collect();
        Ok(self.look_up(&keys).await?.into_iter().flatten().map(|row| (row.credential, row)).collect())
    }

    /// As [`Self::by_id`], for the names beside a stop: it is empty if the facts are not there at once.
    pub async fn by_id_at_once(&self, credentials: &[CredentialId]) -> BTreeMap<CredentialId, Fact<HolderRow>> {
        let found = tokio::time::timeout(NAMES_DEADLINE, self.by_id(credentials)).await;
        found.ok().and_then(Result::ok).unwrap_or_default()
    }

    /// Returns for each note whether its credential's history has it. It is `None` unless the sites sign that at once.
    pub async fn have_notes_at_once(&self, notes: &[Annotation]) -> Option<Vec<bool>> {
        let questions = Vec::from_iter(notes.iter().cloned().map(Question::Note));
        let answers = tokio::time::timeout(NAMES_DEADLINE, self.ask(&questions)).await.ok()?.ok()?;
        Some(answers.into_iter().map(|answer| answer == Answer::Note(true)).collect())
    }

    /// Returns the nodes that took shares of each credential's key.
    pub async fn shares(&self, ids: &[CredentialId]) -> Result<Vec<Fact<Vec<NodeId>>>, FactsError> {
        let nodes = |answer| if let Answer::Shares(nodes) = answer { Some(Fact(nodes)) } else { None };
        self.typed(ids, Question::Shares, nodes).await
    }

    /// Returns for each credential whether the complete backup point has its key. That is absent in a cluster without
    /// journals.
    pub async fn backed_up(&self, ids: &[CredentialId]) -> Result<Vec<Fact<Option<bool>>>, FactsError> {
        let is_in = |answer| if let Answer::BackedUp(is_in) = answer { Some(Fact(is_in)) } else { None };
        self.typed(ids, Question::BackedUp, is_in).await
    }

    /// Returns how far the cluster is converted to a strict one.
    pub async fn conversion_stage(&self) -> Result<ConversionStage, FactsError> {
        let stage = |answer| if let Answer::Conversion(stage) = answer { Some(stage) } else { None };
        Ok(self.typed(&[()], |()| Question::Conversion, stage).await?.pop().ok_or(DirectoryError::Unexpected)?)
    }

    /// Returns the validity of a credential's cards.
    pub async fn cards(&self, id: CredentialId) -> Result<Vec<CardStatus>, FactsError> {
        let cards = |answer| if let Answer::Cards(found) = answer { Some(found.cards) } else { None };
        Ok(self.typed(&[id], Question::Cards, cards).await?.concat())
    }

    /// Returns the handovers of each credential.
    pub async fn handovers(&self, credentials: &[CredentialId]) -> Result<Vec<Handovers>, FactsError> {
        let handovers = |answer| if let Answer::Handovers(found) = answer { Some(found) } else { None };
        self.typed(credentials, Question::Handovers, handovers).await
    }

    /// Returns the credentials whose handover was made or used since this time, the earliest first.
    pub async fn handover_news(&self, since: UnixMillis) -> Result<Vec<HandoverNews>, FactsError> {
        let news = |answer| if let Answer::HandoverNews(found) = answer { Some(found) } else { None };
        let start = HandoverNews { at: since.minus(1), credential: CredentialId::new([u8::MAX; CredentialId::LEN]) };
        let mut all: Vec<HandoverNews> = Vec::new();
        loop {
            let after = [all.last().copied().unwrap_or(start)];
            let page = self.typed(&after, Question::HandoverNews, news).await?.concat();
            all.extend_from_slice(&page);
            if page.len() < HANDOVER_NEWS_MAX {
                return Ok(all);
            }
        }
    }

    /// Returns the credential of each card, which is given by the digest of its issuer and serial number.
    pub async fn card_owners(&self, cards: &[Sha256]) -> Result<Vec<Option<CredentialId>>, FactsError> {
        let owner = |answer| if let Answer::CardOwner(owner) = answer { Some(owner) } else { None };
        self.typed(cards, Question::CardOwner, owner).await
    }

    /// Returns the revocation status of each certificate.
    pub async fn revocations(&self, queries: &[RevocationQuery]) -> Result<Vec<RevocationView>, FactsError> {
        // The keys of an import share an intermediate CA, so each certificate is asked about once.
        let by_key = BTreeMap::from_iter(queries.iter().map(|query| ((query.issuer, &query.certificate), query)));
        let distinct = Vec::from_iter(by_key.values().copied().cloned());
        let view = |answer| if let Answer::Revocation(view) = answer { view } else { None };
        let views = self.typed(&distinct, Question::Revocation, view).await?;
        let views = BTreeMap::from_iter(by_key.into_keys().zip(views));
        Ok(queries.iter().map(|query| views[&(query.issuer, &query.certificate)]).collect())
    }

    /// Returns the sites that have consented to each of these replacements of a store.
    pub async fn consents(&self, orders: &[Sha256]) -> Result<Vec<Fact<Vec<NodeId>>>, FactsError> {
        let sites = |answer| if let Answer::Order(order) = answer { Some(Fact(order.consented_by)) } else { None };
        self.typed(orders, Question::Order, sites).await
    }

    /// Returns those of the facilities that were enrolled.
    pub async fn facilities(&self, ids: &[Name]) -> Result<Vec<Fact<FacilityRow>>, FactsError> {
        let row = |answer| if let Answer::Facility(row) = answer { Some(row) } else { None };
        Ok(facts(self.typed(ids, Question::Facility, row).await?.into_iter().flatten()))
    }

    /// Returns those of the terminals that were enrolled.
    pub async fn terminals(&self, ids: &[TerminalId]) -> Result<Vec<Fact<TerminalRow>>, FactsError> {
        let row = |answer| if let Answer::Terminal(row) = answer { Some(row) } else { None };
        Ok(facts(self.typed(ids, Question::Terminal, row).await?.into_iter().flatten()))
    }

    /// Returns an object's version. With a version of its own choice, a coordinator could keep an approved order until
    /// the object has changed.
    pub async fn version(&self, object: &ObjectRef) -> Result<Fact<ObjectVersion>, FactsError> {
        let version = |answer| if let Answer::Version(version) = answer { Some(version) } else { None };
        let mut signed = self.typed(std::slice::from_ref(object), Question::Version, version).await?;
        Ok(Fact(signed.pop().ok_or(DirectoryError::Unexpected)?))
    }

    /// Returns the value of the answer about each key, and fails if one has none.
    pub(crate) async fn typed<K: Clone + Sync, T>(
        &self,
        keys: &[K],
        question: fn(K) -> Question,
        value: fn(Answer) -> Option<T>,
    ) -> Result<Vec<T>, FactsError> {
        let answers = self.ask(&Vec::from_iter(keys.iter().cloned().map(question))).await?;
        Ok(answers.into_iter().map(value).collect::<Option<_>>().ok_or(DirectoryError::Unexpected)?)
    }
}

fn facts<T>(values: impl IntoIterator<Item = T>) -> Vec<Fact<T>> {
    values.into_iter().map(Fact).collect()
}
