//! Facts about holders, facilities, terminals and versions.

use std::collections::BTreeMap;
use std::convert::identity;
use std::ops::Deref;
use std::time::Duration;

use warifu_protocol::directory::{Annotation, CardStatus, FacilityRow, HolderRow, Lookup, TerminalRow};
use warifu_protocol::facts::{Answer, Cards, ConversionStage, OrderProgress, Question};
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
        Ok(self.ask_each::<_, Vec<HolderRow>>(keys, Question::Credentials).await?.into_iter().map(facts).collect())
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
        self.ask_each(ids, Question::Shares).await.map(facts)
    }

    /// Returns for each credential whether the complete backup point has its key. That is absent in a cluster without
    /// journals.
    pub async fn backed_up(&self, ids: &[CredentialId]) -> Result<Vec<Fact<Option<bool>>>, FactsError> {
        self.ask_each(ids, Question::BackedUp).await.map(facts)
    }

    /// Returns how far the cluster is converted to a strict one.
    pub async fn conversion_stage(&self) -> Result<ConversionStage, FactsError> {
        self.ask_for(Question::Conversion).await
    }

    /// Returns the validity of a credential's cards.
    pub async fn cards(&self, id: CredentialId) -> Result<Vec<CardStatus>, FactsError> {
        Ok(self.ask_for::<Cards>(Question::Cards(id)).await?.cards)
    }

    /// Returns the handovers of each credential.
    pub async fn handovers(&self, credentials: &[CredentialId]) -> Result<Vec<Handovers>, FactsError> {
        self.ask_each(credentials, Question::Handovers).await
    }

    /// Returns the credentials whose handover was made or used since this time, the earliest first.
    pub async fn handover_news(&self, since: UnixMillis) -> Result<Vec<HandoverNews>, FactsError> {
        let start = HandoverNews { at: since.minus(1), credential: CredentialId::new([u8::MAX; CredentialId::LEN]) };
        let mut all: Vec<HandoverNews> = Vec::new();
        loop {
            let page: Vec<HandoverNews> = self.ask_for(Question::HandoverNews(*all.last().unwrap_or(&start))).await?;
            all.extend_from_slice(&page);
            if page.len() < HANDOVER_NEWS_MAX {
                return Ok(all);
            }
        }
    }

    /// Returns the credential of each card, which is given by the digest of its issuer and serial number.
    pub async fn card_owners(&self, cards: &[Sha256]) -> Result<Vec<Option<CredentialId>>, FactsError> {
        self.ask_each(cards, Question::CardOwner).await
    }

    /// Returns the revocation status of each certificate.
    pub async fn revocations(&self, queries: &[RevocationQuery]) -> Result<Vec<RevocationView>, FactsError> {
        // The keys of an import share an intermediate CA, so each certificate is asked about once.
        let by_key = BTreeMap::from_iter(queries.iter().map(|query| ((query.issuer, &query.certificate), query)));
        let distinct = Vec::from_iter(by_key.values().copied().cloned());
        let views: Vec<Option<RevocationView>> = self.ask_each(&distinct, Question::Revocation).await?;
        let views: Vec<_> = views.into_iter().collect::<Option<_>>().ok_or(DirectoryError::Unexpected)?;
        let views = BTreeMap::from_iter(by_key.into_keys().zip(views));
        Ok(queries.iter().map(|query| views[&(query.issuer, &query.certificate)]).collect())
    }

    /// Returns the sites that have consented to each of these replacements of a store.
    pub async fn consents(&self, orders: &[Sha256]) -> Result<Vec<Fact<Vec<NodeId>>>, FactsError> {
        let orders: Vec<OrderProgress> = self.ask_each(orders, Question::Order).await?;
        Ok(facts(orders.into_iter().map(|order| order.consented_by)))
    }

    /// Returns those of the facilities that were enrolled.
    pub async fn facilities(&self, ids: &[Name]) -> Result<Vec<Fact<FacilityRow>>, FactsError> {
        Ok(facts(self.ask_each::<_, Option<_>>(ids, Question::Facility).await?.into_iter().flatten()))
    }

    /// Returns those of the terminals that were enrolled.
    pub async fn terminals(&self, ids: &[TerminalId]) -> Result<Vec<Fact<TerminalRow>>, FactsError> {
        Ok(facts(self.ask_each::<_, Option<_>>(ids, Question::Terminal).await?.into_iter().flatten()))
    }

    /// Returns an object's version. With a version of its own choice, a coordinator could keep an approved order until
    /// the object has changed.
    pub async fn version(&self, object: &ObjectRef) -> Result<Fact<ObjectVersion>, FactsError> {
        self.ask_for(Question::Version(object.clone())).await.map(Fact)
    }

    /// Asks one question about each key. `T` is the content of its [`Answer`].
    pub(crate) async fn ask_each<K: Clone + Sync, T: TryFrom<Answer>>(
        &self,
        keys: &[K],
        question: fn(K) -> Question,
    ) -> Result<Vec<T>, FactsError> {
        let answers = self.ask(&Vec::from_iter(keys.iter().cloned().map(question))).await?;
        answers.into_iter().map(|answer| answer.try_into().map_err(|_| DirectoryError::Unexpected.into())).collect()
    }

    /// As [`Self::ask_each`], for one question.
    pub(crate) async fn ask_for<T: TryFrom<Answer>>(&self, question: Question) -> Result<T, FactsError> {
        Ok(self.ask_each(&[question], identity).await?.pop().ok_or(DirectoryError::Unexpected)?)
    }
}

pub(crate) fn facts<T>(values: impl IntoIterator<Item = T>) -> Vec<Fact<T>> {
    values.into_iter().map(Fact).collect()
}
