//! Facts about holders, facilities, terminals and versions.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::time::Duration;

use warifu_api::RevocationsBody;
use warifu_protocol::directory::{Annotation, CardStatus, FacilityRow, HolderRow, Lookup, TerminalRow};
use warifu_protocol::facts::{Answer, ConversionStage, Question};
use warifu_protocol::handover::{HANDOVER_NEWS_MAX, HandoverNews, Handovers};
use warifu_protocol::limits::REVOCATION_QUERIES_MAX;
use warifu_protocol::wire::{ObjectRef, RevocationQuery, RevocationView};
use warifu_protocol::{CredentialId, Name, NodeId, ObjectVersion, Sha256, SubjectFields, TerminalId, UnixMillis};

use crate::directory::{self, CredentialRef, DirectoryError};
use crate::error::FactsError;
use crate::sites::Sites;

/// The time for the names that are shown beside a stop. The stop goes on without them.
const NAMES_DEADLINE: Duration = Duration::from_millis(750);
/// The time for the validity of cards. The page then says that it is unknown.
const CARDS_DEADLINE: Duration = Duration::from_secs(5);
const UNSIGNED_REVOCATIONS: &str = "UNVERIFIED: the revocation status of certificates rests on the coordinator alone, \
    because it or the nodes seem older than version 0.5.0";

/// A value that t nodes have signed. Only [`Sites`] makes one. It holds a coordinator's answer only after a fallback,
/// of which the user has been warned.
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
        match self.signed_rows(keys).await? {
            Some(found) => Ok(found),
            None => Ok(directory::look_up(self.client(), keys).await?.into_iter().map(facts).collect()),
        }
    }

    /// As [`Self::look_up`], but returns `None` after a fallback. The oldest coordinators have no directory either.
    pub async fn signed_rows(&self, keys: &[Lookup]) -> Result<Option<Vec<Vec<Fact<HolderRow>>>>, FactsError> {
        let rows = |answer| if let Answer::Credentials(rows) = answer { Some(facts(rows)) } else { None };
        self.typed(keys, Question::Credentials, rows).await
    }

    /// Returns a credential. For a holder it is the current one, or else a destroyed one.
    pub async fn credential(&self, named: &CredentialRef) -> Result<Fact<HolderRow>, FactsError> {
        let found = self.look_up(&[named.lookup()]).await?.into_iter().flatten().next();
        Ok(found.ok_or_else(|| DirectoryError::Unknown { id: named.to_string() })?)
    }

    /// Returns a credential's subject.
    pub async fn subject(&self, credential: CredentialId) -> Result<Fact<SubjectFields>, FactsError> {
        match self.by_id(&[credential]).await?.remove(&credential) {
            Some(row) => Ok(Fact(row.0.subject)),
            None if self.is_unverified() => Ok(Fact(self.client().credential(credential).await?.subject)),
            None => Err(DirectoryError::Unknown { id: credential.to_string() }.into()),
        }
    }

    /// Returns those of the credentials that the nodes sign for. It is empty after a fallback.
    pub async fn by_id(
        &self,
        credentials: &[CredentialId],
    ) -> Result<BTreeMap<CredentialId, Fact<HolderRow>>, FactsError> {
        let keys: Vec<Lookup> = credentials.iter().copied().map(Lookup::Credential).collect();
        Ok(self.signed_rows(&keys).await?.into_iter().flatten().flatten().map(|row| (row.credential, row)).collect())
    }

    /// As [`Self::by_id`], for the names beside a stop: it is also empty if the facts are not there at once.
    pub async fn by_id_at_once(&self, credentials: &[CredentialId]) -> BTreeMap<CredentialId, Fact<HolderRow>> {
        let found = tokio::time::timeout(NAMES_DEADLINE, self.by_id(credentials)).await;
        found.ok().and_then(Result::ok).unwrap_or_default()
    }

    /// Returns for each note whether its credential's history has it. It is `None` unless the sites sign that at once.
    pub async fn have_notes_at_once(&self, notes: &[Annotation]) -> Option<Vec<bool>> {
        let questions = Vec::from_iter(notes.iter().cloned().map(Question::Note));
        let answers = tokio::time::timeout(NAMES_DEADLINE, self.ask(&questions)).await.ok()?.ok()??;
        Some(answers.into_iter().map(|answer| answer == Answer::Note(true)).collect())
    }

    /// Returns the nodes that took shares of each credential's key, or `None` after a fallback.
    pub async fn shares(&self, ids: &[CredentialId]) -> Result<Option<Vec<Fact<Vec<NodeId>>>>, FactsError> {
        let nodes = |answer| if let Answer::Shares(nodes) = answer { Some(Fact(nodes)) } else { None };
        self.typed(ids, Question::Shares, nodes).await
    }

    /// Returns for each credential whether the complete backup point has its key. That is absent in a cluster without
    /// journals, and the whole is `None` after a fallback.
    pub async fn backed_up(&self, ids: &[CredentialId]) -> Result<Option<Vec<Fact<Option<bool>>>>, FactsError> {
        let is_in = |answer| if let Answer::BackedUp(is_in) = answer { Some(Fact(is_in)) } else { None };
        self.typed(ids, Question::BackedUp, is_in).await
    }

    /// Returns how far the cluster is converted to a strict one. A cluster that signs no facts needs an upgrade.
    pub async fn conversion_stage(&self) -> Result<ConversionStage, FactsError> {
        let stage = |answer| if let Answer::Conversion(stage) = answer { Some(stage) } else { None };
        let signed = self.typed(&[()], |()| Question::Conversion, stage).await?;
        Ok(signed.and_then(|mut stages| stages.pop()).unwrap_or(ConversionStage::NeedsUpgrade))
    }

    /// Returns the validity of a credential's cards. It is empty after a fallback.
    pub async fn cards(&self, id: CredentialId) -> Result<Vec<CardStatus>, FactsError> {
        let cards = |answer| if let Answer::Cards(found) = answer { Some(found.cards) } else { None };
        Ok(self.typed(&[id], Question::Cards, cards).await?.unwrap_or_default().concat())
    }

    /// As [`Self::cards`], for a page that shows them: it is also empty without a prompt answer.
    pub async fn cards_to_show(&self, id: CredentialId) -> Vec<CardStatus> {
        tokio::time::timeout(CARDS_DEADLINE, self.cards(id)).await.ok().and_then(Result::ok).unwrap_or_default()
    }

    /// Returns the handovers of each credential. It needs nodes of version 5.
    pub async fn handovers(&self, credentials: &[CredentialId]) -> Result<Vec<Handovers>, FactsError> {
        let handovers = |answer| if let Answer::Handovers(found) = answer { Some(found) } else { None };
        Ok(self.typed(credentials, Question::Handovers, handovers).await?.ok_or(DirectoryError::Unsupported)?)
    }

    /// Returns the credentials whose handover was made or used since this time, the earliest first.
    pub async fn handover_news(&self, since: UnixMillis) -> Result<Vec<HandoverNews>, FactsError> {
        let news = |answer| if let Answer::HandoverNews(found) = answer { Some(found) } else { None };
        let start = HandoverNews { at: since.minus(1), credential: CredentialId::new([u8::MAX; CredentialId::LEN]) };
        let mut all: Vec<HandoverNews> = Vec::new();
        loop {
            let after = [all.last().copied().unwrap_or(start)];
            let page =
                self.typed(&after, Question::HandoverNews, news).await?.ok_or(DirectoryError::Unsupported)?.concat();
            all.extend_from_slice(&page);
            if page.len() < HANDOVER_NEWS_MAX {
                return Ok(all);
            }
        }
    }

    /// Returns the credential of each card, which is given by the digest of its issuer and serial number.
    pub async fn card_owners(&self, cards: &[Sha256]) -> Result<Vec<Option<CredentialId>>, FactsError> {
        let owner = |answer| if let Answer::CardOwner(owner) = answer { Some(owner) } else { None };
        Ok(self.typed(cards, Question::CardOwner, owner).await?.ok_or(DirectoryError::Unsupported)?)
    }

    /// Returns the revocation status of each certificate. If a legacy cluster seems too old to sign it, a coordinator's
    /// answer is taken, so that applications go on during an upgrade.
    pub async fn revocations(&self, queries: &[RevocationQuery]) -> Result<Vec<RevocationView>, FactsError> {
        // The keys of an import share an intermediate CA, so each certificate is asked about once.
        let by_key = BTreeMap::from_iter(queries.iter().map(|query| ((query.issuer, &query.certificate), query)));
        let distinct = Vec::from_iter(by_key.values().copied().cloned());
        let view = |answer| if let Answer::Revocation(view) = answer { view } else { None };
        let views = match self.typed_since_5(&distinct, Question::Revocation, view).await? {
            Some(views) => views,
            None => self.unsigned_revocations(&distinct).await?,
        };
        let views = BTreeMap::from_iter(by_key.into_keys().zip(views));
        Ok(queries.iter().map(|query| views[&(query.issuer, &query.certificate)]).collect())
    }

    async fn unsigned_revocations(&self, queries: &[RevocationQuery]) -> Result<Vec<RevocationView>, FactsError> {
        // Without a genesis, the user has already been warned of that cause.
        if self.trust().is_some() {
            self.warn_once(UNSIGNED_REVOCATIONS.to_owned());
        }
        let mut views = Vec::with_capacity(queries.len());
        for part in queries.chunks(REVOCATION_QUERIES_MAX) {
            let results = self.client().revocations(&RevocationsBody { certificates: part.to_vec() }).await?.results;
            if results.len() != part.len() {
                return Err(DirectoryError::Unexpected.into());
            }
            views.extend(results);
        }
        Ok(views)
    }

    /// Returns the sites that have consented to each of these replacements of a store, or `None` after a fallback.
    pub async fn consents(&self, orders: &[Sha256]) -> Result<Option<Vec<Fact<Vec<NodeId>>>>, FactsError> {
        let sites = |answer| if let Answer::Order(order) = answer { Some(Fact(order.consented_by)) } else { None };
        self.typed(orders, Question::Order, sites).await
    }

    /// Returns those of the facilities that were enrolled.
    pub async fn facilities(&self, ids: &[Name]) -> Result<Vec<Fact<FacilityRow>>, FactsError> {
        let row = |answer| if let Answer::Facility(row) = answer { Some(row) } else { None };
        Ok(match self.typed(ids, Question::Facility, row).await? {
            Some(rows) => facts(rows.into_iter().flatten()),
            None => facts(directory::facilities_by_id(self.client(), ids).await?),
        })
    }

    /// Returns those of the terminals that were enrolled.
    pub async fn terminals(&self, ids: &[TerminalId]) -> Result<Vec<Fact<TerminalRow>>, FactsError> {
        let row = |answer| if let Answer::Terminal(row) = answer { Some(row) } else { None };
        Ok(match self.typed(ids, Question::Terminal, row).await? {
            Some(rows) => facts(rows.into_iter().flatten()),
            None => facts(directory::terminals_by_id(self.client(), ids).await?),
        })
    }

    /// Returns an object's version. With a version of its own choice, a coordinator could keep an approved order until
    /// the object has changed.
    pub async fn version(&self, object: &ObjectRef) -> Result<Fact<ObjectVersion>, FactsError> {
        let version = |answer| if let Answer::Version(version) = answer { Some(version) } else { None };
        let signed = self.typed(std::slice::from_ref(object), Question::Version, version).await?;
        Ok(Fact(match signed.and_then(|mut versions| versions.pop()) {
            Some(version) => version,
            None => self.client().object_version(object).await?,
        }))
    }

    async fn typed<K: Clone + Sync, T>(
        &self,
        keys: &[K],
        question: fn(K) -> Question,
        value: fn(Answer) -> Option<T>,
    ) -> Result<Option<Vec<T>>, FactsError> {
        values(self.ask(&Vec::from_iter(keys.iter().cloned().map(question))).await?, value)
    }

    /// As [`Self::typed`], for questions of version 5.
    pub(crate) async fn typed_since_5<K: Clone + Sync, T>(
        &self,
        keys: &[K],
        question: fn(K) -> Question,
        value: fn(Answer) -> Option<T>,
    ) -> Result<Option<Vec<T>>, FactsError> {
        values(self.ask_since_5(&Vec::from_iter(keys.iter().cloned().map(question))).await?, value)
    }
}

/// Returns the value of each answer, and fails if one has none.
fn values<T>(answers: Option<Vec<Answer>>, value: fn(Answer) -> Option<T>) -> Result<Option<Vec<T>>, FactsError> {
    let Some(answers) = answers else { return Ok(None) };
    Ok(Some(answers.into_iter().map(value).collect::<Option<_>>().ok_or(DirectoryError::Unexpected)?))
}

fn facts<T>(values: impl IntoIterator<Item = T>) -> Vec<Fact<T>> {
    values.into_iter().map(Fact).collect()
}
