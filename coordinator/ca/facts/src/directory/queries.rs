//! The queries, with their paging and retries.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::time::Duration;

use warifu_api::ApiClient;
use warifu_api::retry::patiently;
use warifu_client::clock::now;
use warifu_protocol::directory::{
    CardRow, DirectoryAnswer, DirectoryQuery, FacilityRow, HolderPage, HolderRow, LOOKUP_KEYS_MAX, Lookup,
    PAGE_ROWS_MAX, PendingRow, Search, SessionRow, TerminalRow,
};
use warifu_protocol::facts::{Answer, FactQuery, QUESTIONS_MAX, Question};
use warifu_protocol::key_directory::{KEY_ROWS_MAX, KeyCounts, KeyFilter, KeysPage};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{Blob, Challenge, CredentialId, Name, UnixMillis};

use super::error::DirectoryError;

/// Returns one page of a search. `after` is the `next` of the previous page, and `limit` is at most [`PAGE_ROWS_MAX`].
pub async fn find(
    client: &ApiClient,
    search: &Search,
    after: Option<Blob>,
    limit: u16,
) -> Result<HolderPage, DirectoryError> {
    ask(client, &DirectoryQuery::Search { search: search.clone(), after, limit }).await
}

/// Returns the first `limit` matches of a search, from as many pages as that takes.
pub async fn find_all(client: &ApiClient, search: &Search, limit: usize) -> Result<HolderPage, DirectoryError> {
    let mut all = HolderPage::default();
    for _ in 0..PAGES_MAX {
        let wanted = limit.saturating_sub(all.holders.len()).min(PAGE_ROWS_MAX.into()) as u16;
        let page = find(client, search, all.next.take(), wanted).await?;
        all.holders.extend(page.holders);
        (all.total, all.next) = (page.total, page.next);
        if all.next.is_none() || all.holders.len() >= limit {
            return Ok(all);
        }
    }
    Err(DirectoryError::Unexpected)
}

/// As [`find`], with conditions on the keys. `limit` is at most [`KEY_ROWS_MAX`].
pub async fn find_keys(
    client: &ApiClient,
    search: &Search,
    filter: &KeyFilter,
    after: Option<Blob>,
    limit: u16,
) -> Result<KeysPage, DirectoryError> {
    ask(client, &DirectoryQuery::Keys { search: search.clone(), filter: filter.clone(), after, limit }).await
}

/// As [`find_all`], with conditions on the keys.
pub async fn find_all_keys(
    client: &ApiClient,
    search: &Search,
    filter: &KeyFilter,
    limit: usize,
) -> Result<KeysPage, DirectoryError> {
    let mut all = KeysPage::default();
    for _ in 0..PAGES_MAX {
        let wanted = limit.saturating_sub(all.rows.len()).min(KEY_ROWS_MAX.into()) as u16;
        let page = find_keys(client, search, filter, all.next.take(), wanted).await?;
        all.rows.extend(page.rows);
        all = KeysPage { rows: all.rows, total: page.total, next: page.next };
        if all.next.is_none() || all.rows.len() >= limit {
            return Ok(all);
        }
    }
    Err(DirectoryError::Unexpected)
}

/// Returns the numbers of keys. It asks only once, because a status must not wait for nodes that are down.
pub async fn key_counts(client: &ApiClient) -> Result<KeyCounts, DirectoryError> {
    content(client.directory(&DirectoryQuery::KeyCounts).await?)
}

/// Returns the credentials of each key, in the order of the keys.
pub async fn look_up(client: &ApiClient, keys: &[Lookup]) -> Result<Vec<Vec<HolderRow>>, DirectoryError> {
    let mut all = Vec::with_capacity(keys.len());
    for part in keys.chunks(LOOKUP_KEYS_MAX) {
        let found: Vec<Vec<HolderRow>> = ask(client, &DirectoryQuery::LookUp(part.to_vec())).await?;
        if !answers(part, &found) {
            return Err(DirectoryError::Unexpected);
        }
        all.extend(found);
    }
    Ok(all)
}

/// Returns the newest credential of each key, for a stop. One coordinator must not hold a stop back, so the others are
/// asked too where it shows nothing that could sign.
pub async fn look_up_to_stop(client: &ApiClient, keys: &[Lookup]) -> Result<Vec<Option<HolderRow>>, DirectoryError> {
    let newest = |rows: Vec<HolderRow>| rows.into_iter().next();
    let is_certified = |row: &HolderRow| !matches!(row.state, CredentialState::Generating | CredentialState::Generated);
    let mut found: Vec<_> = look_up(client, keys).await?.into_iter().map(newest).collect();
    for other in client.each().into_iter().skip(1) {
        let open = Vec::from_iter((0..keys.len()).filter(|place| !found[*place].as_ref().is_some_and(is_certified)));
        let keys = Vec::from_iter(open.iter().map(|place| keys[*place].clone()));
        let Ok(Ok(rows)) = tokio::time::timeout(SECOND_OPINION_DEADLINE, look_up(&other, &keys)).await else {
            continue;
        };
        for (place, rows) in open.into_iter().zip(rows) {
            found[place] = newest(rows).filter(is_certified).or_else(|| found[place].take());
        }
    }
    Ok(found)
}

/// Checks that each row has the key that it is returned for.
fn answers(keys: &[Lookup], found: &[Vec<HolderRow>]) -> bool {
    let has = |row: &HolderRow, key: &Lookup| match key {
        Lookup::Holder(holder) => row.holder == *holder,
        Lookup::Credential(credential) => row.credential == *credential,
        Lookup::SerialNumber(number) => row.subject.serial_number() == number,
        // A row shows only the key in use, and not a next or former one.
        Lookup::Key(_) => true,
    };
    keys.len() == found.len() && keys.iter().zip(found).all(|(key, rows)| rows.iter().all(|row| has(row, key)))
}

/// One of the directory's lists, to be read whole or in parts.
pub struct Listing<T> {
    query: Box<dyn Fn(Option<Blob>) -> DirectoryQuery + Send + Sync>,
    page: fn(DirectoryAnswer) -> Result<Page<T>, DirectoryError>,
    order: fn(&T, &T) -> Ordering,
}

impl<T> Listing<T> {
    /// Returns all rows, sorted.
    pub async fn all(&self, client: &ApiClient) -> Result<Vec<T>, DirectoryError> {
        match self.part(client, None, |_| true, usize::MAX, PAGES_MAX).await? {
            (rows, None) => Ok(rows),
            (_, Some(_)) => Err(DirectoryError::Unexpected),
        }
    }

    /// Reads from `after` on, until it has `enough` wanted rows or has read `pages_max` pages. Returns these rows, sorted
    /// among themselves, and the position of the rest.
    pub async fn part(
        &self,
        client: &ApiClient,
        mut after: Option<Blob>,
        is_wanted: impl Fn(&T) -> bool,
        enough: usize,
        pages_max: usize,
    ) -> Result<(Vec<T>, Option<Blob>), DirectoryError> {
        let mut found = Vec::new();
        for _ in 0..pages_max.min(PAGES_MAX) {
            let query = (self.query)(after);
            let (rows, next) = (self.page)(patiently(|| client.directory(&query)).await?)?;
            found.extend(rows.into_iter().filter(&is_wanted));
            after = next;
            if after.is_none() || found.len() >= enough {
                break;
            }
        }
        found.sort_by(self.order);
        Ok((found, after))
    }
}

impl Listing<SessionRow> {
    /// The list of [`sessions`].
    #[must_use]
    pub fn sessions(facility: Option<&Name>) -> Self {
        let (facility, at) = (facility.cloned(), now());
        Self {
            query: Box::new(move |after| DirectoryQuery::Sessions { facility: facility.clone(), at, after }),
            page: content,
            order: |one, other| (&one.person.holder, one.not_before).cmp(&(&other.person.holder, other.not_before)),
        }
    }
}

impl Listing<FacilityRow> {
    /// The list of [`facilities`].
    #[must_use]
    pub fn facilities() -> Self {
        Self {
            query: Box::new(|after| DirectoryQuery::Facilities { after }),
            page: content,
            order: |_, _| Ordering::Equal,
        }
    }
}

impl Listing<TerminalRow> {
    /// The list of [`terminals`].
    #[must_use]
    pub fn terminals(facility: Option<&Name>) -> Self {
        let facility = facility.cloned();
        Self {
            query: Box::new(move |after| DirectoryQuery::Terminals { facility: facility.clone(), after }),
            page: content,
            order: |one, other| (&one.facility, &one.name).cmp(&(&other.facility, &other.name)),
        }
    }
}

impl Listing<PendingRow> {
    /// The list of [`pending_bindings`].
    #[must_use]
    pub fn pending_bindings() -> Self {
        Self {
            query: Box::new(|after| DirectoryQuery::PendingBindings { after }),
            page: content,
            order: |_, _| Ordering::Equal,
        }
    }
}

impl Listing<CardRow> {
    /// The list of [`ending_cards`].
    #[must_use]
    pub fn ending_cards(before: UnixMillis) -> Self {
        Self {
            query: Box::new(move |after| DirectoryQuery::EndingCards { before, after }),
            page: content,
            order: |one, other| {
                let key = |CardRow { status, .. }: &CardRow| (!status.is_revoked, status.ends.is_none(), status.ends);
                key(one).cmp(&key(other))
            },
        }
    }
}

/// Lists the sessions that can sign now, by holder.
pub async fn sessions(client: &ApiClient, facility: Option<&Name>) -> Result<Vec<SessionRow>, DirectoryError> {
    Listing::sessions(facility).all(client).await
}

/// Lists all facilities, including those that have ended.
pub async fn facilities(client: &ApiClient) -> Result<Vec<FacilityRow>, DirectoryError> {
    Listing::facilities().all(client).await
}

/// Lists terminals by facility, including those that are retired.
pub async fn terminals(client: &ApiClient, facility: Option<&Name>) -> Result<Vec<TerminalRow>, DirectoryError> {
    Listing::terminals(facility).all(client).await
}

/// Removes the revoked and expired cards from rows that are only shown. Like the rows, that is a coordinator's word, and
/// they stay as they are if it cannot say.
pub async fn drop_ended_cards(client: &ApiClient, rows: &mut [HolderRow]) {
    let mut rows = Vec::from_iter(rows.iter_mut().filter(|row| !row.cards.is_empty()));
    // One search tells which holders of a single card need no question.
    if rows.len() > QUESTIONS_MAX
        && let Some(without_card) = without_usable_card(client, rows.len()).await
    {
        rows.retain(|row| row.cards.len() > 1 || without_card.contains(&row.credential));
    }
    for part in rows.chunks_mut(QUESTIONS_MAX) {
        let questions = part.iter().map(|row| Question::Cards(row.credential)).collect();
        let Ok(mut reply) = client.facts(&FactQuery { nonce: Challenge::new(rand::random()), questions }).await else {
            return;
        };
        let Some(signed) = reply.signed.pop() else { return };
        for (row, answer) in part.iter_mut().zip(signed.body.answers) {
            if let Answer::Cards(found) = answer {
                row.cards.retain(|card| !found.cards.iter().any(|one| one.card == *card && one.has_ended(now())));
            }
        }
    }
}

/// Returns `None` if there are more than `limit` such credentials, or if the coordinator cannot say.
async fn without_usable_card(client: &ApiClient, limit: usize) -> Option<BTreeSet<CredentialId>> {
    use CredentialState::{Active, Certified, Destroyed, Generated, Generating, Revoked, Suspended};
    let states = vec![Generating, Generated, Certified, Active, Suspended, Revoked, Destroyed];
    let found = find_all(client, &Search { states, without_card: true, ..Search::default() }, limit).await.ok()?;
    found.next.is_none().then(|| found.holders.iter().map(|row| row.credential).collect())
}

/// Lists the cards whose binding has not taken effect yet, the earliest first.
pub async fn pending_bindings(client: &ApiClient) -> Result<Vec<PendingRow>, DirectoryError> {
    Listing::pending_bindings().all(client).await
}

/// Lists the cards that are revoked or end before this time, the earliest first. Those whose end is unknown come last.
pub async fn ending_cards(client: &ApiClient, before: UnixMillis) -> Result<Vec<CardRow>, DirectoryError> {
    Listing::ending_cards(before).all(client).await
}

/// The rows of a page, and the position after it.
type Page<T> = (Vec<T>, Option<Blob>);

/// `T` is the content of the [`DirectoryAnswer`] to this query.
async fn ask<T: TryFrom<DirectoryAnswer>>(client: &ApiClient, query: &DirectoryQuery) -> Result<T, DirectoryError> {
    content(patiently(|| client.directory(query)).await?)
}

fn content<T: TryFrom<DirectoryAnswer>>(answer: DirectoryAnswer) -> Result<T, DirectoryError> {
    match answer {
        DirectoryAnswer::Indexing => Err(DirectoryError::Indexing),
        answer => answer.try_into().map_err(|_| DirectoryError::Unexpected),
    }
}

/// Ten million rows. A coordinator that returns more pages never ends.
const PAGES_MAX: usize = 10_000;
/// A coordinator that is down delays a stop no longer than this.
const SECOND_OPINION_DEADLINE: Duration = Duration::from_secs(3);
