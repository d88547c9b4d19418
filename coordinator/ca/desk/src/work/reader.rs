//! The reads behind the list. One that fails or is cut short leaves a gap, and holds up no other.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt as _, TryFutureExt as _};
use warifu_api::retry::patiently;
use warifu_application::{
    CaRequest, Dossier, DossierPage, Queue, RegistrarClient, RegistrarError, Stage, UnsentNotice, WithdrawnLicences,
};
use warifu_client::clock::now;
use warifu_facts::applications::{Rules, need, observe};
use warifu_pages::{Explain, Text, text};
use warifu_protocol::credential_history::{DuePage, DueQuery, DueRow, Duty, HISTORIES_MAX};
use warifu_protocol::stop_reason::StopRecord;
use warifu_protocol::{CommandClass, CredentialId, NodeId};
use warifu_threshold::Suite;

use super::applications::Case;
use super::count::Unread;
use super::list::{Sources, WorkList};
use super::topic::{Gap, Place, Topic};
use super::{holders, officers, orders};
use crate::applications::ApplicationError;
use crate::directory::{CARD_NOTICE_MILLIS, HolderRow, Lookup, look_up};
use crate::facts::Fact;
use crate::inbox::{Inbox, Item};
use crate::orders::{Desk, OrderError};

/// A bounded list asks for no further page of unused certificates once it has this many.
const UNUSED_MAX: usize = 100;
/// The time for one source of a bounded list.
const DEADLINE: Duration = Duration::from_secs(10);
/// The time for one source of a whole list, which may have 100,000 rows.
const WHOLE_DEADLINE: Duration = Duration::from_secs(1_800);

/// The part of the list that is read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Extent {
    /// The most urgent rows of each topic, and the number of the others. A backlog hardly adds to its cost.
    First,
    /// More rows of one topic, from its start or after a place.
    Only(Topic, Option<Place>),
    Whole,
    /// The applications and approvals, of which an approval batch is made. If a stop waits, they are bounded like
    /// [`Self::First`].
    Signatures {
        has_stop: bool,
    },
}

impl Extent {
    fn has(self, topic: Topic) -> bool {
        match self {
            Self::First | Self::Whole => true,
            Self::Only(only, _) => only == topic,
            Self::Signatures { .. } => matches!(topic, Topic::Applications | Topic::Approvals),
        }
    }

    const fn is_bounded(self) -> bool {
        !matches!(self, Self::Whole | Self::Signatures { has_stop: false })
    }

    fn duties(self) -> Vec<Duty> {
        let duty = |topic| if let Topic::Holders(duty) = topic { Some(duty) } else { None };
        let unknown_ends = self.has(Topic::Holders(Duty::CardEnd)).then_some(Duty::CardUnknown);
        Topic::all().filter(|topic| self.has(*topic)).filter_map(duty).chain(unknown_ends).collect()
    }

    async fn ask<T, E: Explain>(self, read: BoxFuture<'_, Result<T, E>>) -> Result<T, Text> {
        match tokio::time::timeout(if self.is_bounded() { DEADLINE } else { WHOLE_DEADLINE }, read).await {
            Ok(result) => result.map_err(|error| error.text()),
            Err(_) => Err(text!(
                "時間内に応答がありません。読み込み直しても続く場合は運用担当者に連絡してください。",
                "no answer came in time; try again, and tell the operations staff if it lasts"
            )),
        }
    }
}

impl WorkList {
    /// Reads the list. It cannot fail: [`Self::gaps`] names what could not be read.
    pub async fn read(desk: &Desk, registrar: Option<&RegistrarClient>, extent: Extent) -> Self {
        let (inbox, dossiers, unused, pages, withdrawn, missed, requests, unsent) = tokio::join!(
            extent.ask(Inbox::open(desk).boxed()),
            extent.ask(open_applications(registrar, extent).boxed()),
            extent.ask(unused_certificates(registrar, extent).boxed()),
            extent.ask(due_pages(desk, extent).boxed()),
            extent.ask(withdrawn_licences(registrar, extent).boxed()),
            extent.ask(missed_stops(desk, extent).boxed()),
            extent.ask(ca_requests(registrar, extent).boxed()),
            extent.ask(unsent_notices(registrar, extent).boxed()),
        );
        let mut sources = Sources::default();
        sources.take_duties(&extent.duties(), pages);
        sources.take_applications(dossiers);
        sources.take_unused(unused);
        sources.take_withdrawn(withdrawn);
        sources.ca_requests = sources.rows_of(Topic::CaRequests, requests);
        sources.unsent = sources.rows_of(Topic::Notices, unsent);
        let query = sources.outline_query(extent);
        let read_orders = async {
            let inbox = inbox?;
            let read = extent.ask(orders::read(&inbox, extent, query).boxed()).await?;
            Ok((inbox, read))
        };
        let (orders, reasons) = tokio::join!(read_orders, extent.ask(stop_reasons(desk, &sources.duties).boxed()));
        match reasons {
            Ok(reasons) => sources.reasons = reasons,
            Err(cause) => sources.gaps.push(Gap::Sites(cause)),
        }
        match missed {
            Ok(missed) => sources.missed_stops = missed,
            Err(_) if sources.gaps.iter().any(|gap| matches!(gap, Gap::Sites(_))) => {}
            Err(cause) => sources.gaps.push(Gap::Stops(cause)),
        }
        let cluster = match orders {
            Ok((inbox, (items, other_batches))) => {
                sources.other_batches = other_batches;
                // The sites are asked after the inbox, so an order that is applied meanwhile is not asked for again.
                let (steps, names) = tokio::join!(
                    extent.ask(find_needs(&inbox, registrar, &mut sources.cases).boxed()),
                    first_holders(&inbox, &items).boxed(),
                );
                sources.gaps.extend(steps.err().map(Gap::Steps));
                sources.shortage = officers::row(&inbox.desk().cluster, &items);
                (sources.items, sources.names) = (items, names);
                inbox.desk().cluster.clone()
            }
            Err(cause) => {
                sources.gaps.push(Gap::Inbox(cause));
                desk.cluster.clone()
            }
        };
        let mut list = Self::derive(sources, &cluster, now());
        list.rows.retain(|row| extent.has(row.topic));
        list.unread.retain(|unread| extent.has(unread.topic));
        list.gaps.retain(|gap| !matches!(gap, Gap::More { topic, .. } if !extent.has(*topic)));
        list
    }
}

impl Sources {
    pub(super) fn take_duties(&mut self, duties: &[Duty], pages: Result<Vec<DuePage>, Text>) {
        let pages = match pages {
            Ok(pages) => pages,
            Err(cause) => return self.gaps.push(Gap::Sites(cause)),
        };
        for (duty, page) in duties.iter().zip(pages) {
            if *duty == Duty::CardUnknown {
                self.gaps.extend((page.total > 0).then_some(Gap::UnknownCards(page.total)));
                continue;
            }
            let (topic, count) = (Topic::Holders(*duty), page.total.saturating_sub(page.rows.len() as u64));
            if page.next.is_some() || count > 0 {
                self.gaps.push(Gap::More { topic, total: Some(page.total), next: page.next.map(Place::Duty) });
                self.other_holders.push(Unread { topic, count, by: holders::party_of(*duty) });
            }
            self.duties.extend(page.rows.into_iter().map(|row| (*duty, row)));
        }
    }

    /// Returns what the registrar has sent, and notes the gap if that is not all.
    pub(super) fn rows_of<T>(&mut self, topic: Topic, read: Result<Part<T>, Text>) -> Vec<T> {
        match read {
            Ok((rows, next)) => {
                self.gaps.extend(next.map(|next| Gap::More { topic, total: None, next: Some(Place::Queue(next)) }));
                return rows;
            }
            Err(_) if self.gaps.iter().any(|gap| matches!(gap, Gap::Registrar(_))) => {}
            Err(cause) => self.gaps.push(Gap::Unread(topic, cause)),
        }
        Vec::new()
    }

    pub(super) fn take_withdrawn(&mut self, found: Result<WithdrawnLicences, Text>) {
        let WithdrawnLicences { rows, total, unchecked, problem } = match found {
            Ok(found) => found,
            Err(cause) => return self.gaps.push(Gap::Licences(cause)),
        };
        let unfinished = |en| Text::new("登録局は、現在の資格名簿との照合を終えていません。", en);
        self.gaps.extend(problem.map(unfinished).map(Gap::Licences));
        self.gaps.extend((unchecked > 0).then_some(Gap::UnknownLicences(unchecked)));
        self.other_withdrawn = total.saturating_sub(rows.len() as u64);
        if self.other_withdrawn > 0 {
            self.gaps.push(Gap::More { topic: Topic::Licences, total: Some(total), next: None });
        }
        self.withdrawn = rows;
    }

    pub(super) fn take_unused(&mut self, page: Result<DossierPage, Text>) {
        match page {
            Ok(page) => {
                let more = Gap::More { topic: Topic::Applications, total: None, next: None };
                let gaps = page.warnings().map(Gap::Registrar).chain(page.next.map(|_| more));
                let new = Vec::from_iter(gaps.filter(|gap| !self.gaps.contains(gap)));
                self.gaps.extend(new);
                self.unused = page.applications;
            }
            Err(_) if self.gaps.iter().any(|gap| matches!(gap, Gap::Registrar(_))) => {}
            Err(cause) => self.gaps.push(Gap::Registrar(cause)),
        }
    }

    pub(super) fn take_applications(&mut self, queue: Result<Option<Queue>, Text>) {
        let Queue { page, other_undecided, other_decided } = match queue {
            Ok(Some(queue)) => queue,
            Ok(None) => return self.gaps.push(Gap::NoRegistrar),
            Err(cause) => return self.gaps.push(Gap::Registrar(cause)),
        };
        let others = other_undecided.saturating_add(other_decided.len() as u64);
        if others > 0 || page.next.is_some() {
            let total = Some(others.saturating_add(page.applications.len() as u64));
            self.gaps.push(Gap::More { topic: Topic::Applications, total, next: page.next.map(Place::Queue) });
        }
        self.gaps.extend(page.warnings().map(Gap::Registrar));
        (self.other_undecided, self.other_decided) = (other_undecided, other_decided);
        let case = |dossier| Case { dossier, need: None, key_class: CommandClass::Import };
        self.cases = page.applications.into_iter().map(case).collect();
    }
}

async fn open_applications(
    registrar: Option<&RegistrarClient>,
    extent: Extent,
) -> Result<Option<Queue>, RegistrarError> {
    let Some(registrar) = registrar else { return Ok(None) };
    Ok(Some(match extent {
        Extent::Only(Topic::Applications, Some(Place::Queue(after))) => registrar.queue(after).await?,
        _ if extent.is_bounded() => registrar.queue(0).await?,
        _ => Queue { page: registrar.all(&Stage::OPEN).await?, ..Queue::default() },
    }))
}

async fn unused_certificates(
    registrar: Option<&RegistrarClient>,
    extent: Extent,
) -> Result<DossierPage, RegistrarError> {
    // Their rows are the CA's, so no approval batch waits for them.
    let is_shown = extent.has(Topic::Applications) && !matches!(extent, Extent::Signatures { .. });
    let Some(registrar) = registrar.filter(|_| is_shown) else { return Ok(DossierPage::default()) };
    registrar.with_unused_certificates(if extent.is_bounded() { UNUSED_MAX } else { usize::MAX }).await
}

async fn withdrawn_licences(
    registrar: Option<&RegistrarClient>,
    extent: Extent,
) -> Result<WithdrawnLicences, RegistrarError> {
    let Some(registrar) = registrar.filter(|_| extent.has(Topic::Licences)) else {
        return Ok(WithdrawnLicences::default());
    };
    registrar.withdrawn_licences().await
}

/// Rows from the registrar, and its place after which more follow.
pub(super) type Part<T> = (Vec<T>, Option<i64>);

async fn ca_requests(registrar: Option<&RegistrarClient>, extent: Extent) -> Result<Part<CaRequest>, RegistrarError> {
    let Some(registrar) = registrar.filter(|_| extent.has(Topic::CaRequests)) else { return Ok(Part::default()) };
    let page = |after| registrar.ca_requests(None, after).map_ok(|page| (page.requests, page.next));
    read_pages(extent, Topic::CaRequests, page).await
}

async fn unsent_notices(
    registrar: Option<&RegistrarClient>,
    extent: Extent,
) -> Result<Part<UnsentNotice>, RegistrarError> {
    let Some(registrar) = registrar.filter(|_| extent.has(Topic::Notices)) else { return Ok(Part::default()) };
    let page = |after| registrar.unsent_notices(after).map_ok(|page| (page.notices, page.next));
    read_pages(extent, Topic::Notices, page).await
}

/// Reads one page for a bounded list, and otherwise all.
async fn read_pages<T, F: Future<Output = Result<Part<T>, RegistrarError>>>(
    extent: Extent,
    topic: Topic,
    page: impl Fn(i64) -> F,
) -> Result<Part<T>, RegistrarError> {
    let mut after = match extent {
        Extent::Only(only, Some(Place::Queue(after))) if only == topic => after,
        _ => 0,
    };
    let mut all = Vec::new();
    loop {
        let (rows, next) = page(after).await?;
        all.extend(rows);
        match next {
            Some(next) if next > after && !extent.is_bounded() => after = next,
            _ => return Ok((all, next)),
        }
    }
}

async fn missed_stops(desk: &Desk, extent: Extent) -> Result<Vec<(NodeId, u64)>, OrderError> {
    if !extent.has(Topic::Stops) {
        return Ok(Vec::new());
    }
    let client = desk.sites()?.client();
    let nodes = patiently(|| client.status()).await?.nodes.into_iter().take(NodeId::MAX.into());
    Ok(nodes.filter_map(|report| Some((report.node, report.missed_stops?))).collect())
}

async fn stop_reasons(
    desk: &Desk,
    duties: &[(Duty, DueRow)],
) -> Result<BTreeMap<CredentialId, Fact<StopRecord>>, OrderError> {
    let concerned = duties.iter().filter(|(duty, row)| match duty {
        Duty::FirstCertificate => row.history.keys.holder.suspended_by_order,
        _ => matches!(duty, Duty::Suspension | Duty::Revocation),
    });
    let credentials = Vec::from_iter(concerned.map(|(_, row)| row.history.keys.holder.credential));
    if credentials.is_empty() {
        return Ok(BTreeMap::new());
    }
    Ok(desk.sites()?.stops(&credentials).await?)
}

/// Returns a page for each of the extent's duties.
async fn due_pages(desk: &Desk, extent: Extent) -> Result<Vec<DuePage>, OrderError> {
    let (sites, duties, now) = (desk.sites()?, extent.duties(), now());
    let horizon = now.plus(CARD_NOTICE_MILLIS);
    let mut pages = Vec::new();
    if extent == Extent::Whole {
        for duty in duties {
            // Only their number is shown, and after an upgrade they are everybody.
            if duty == Duty::CardUnknown {
                let query = DueQuery { duty, now, horizon, after: None, limit: 1 };
                let signed = sites.due(&[query]).await?;
                pages.extend(signed.into_iter().map(Fact::into_inner));
                continue;
            }
            let rows = sites.all_due(duty, now, horizon).await?;
            pages.push(DuePage {
                total: rows.len() as u64,
                rows: rows.into_iter().map(Fact::into_inner).collect(),
                next: None,
            });
        }
    } else if let Some(limit) = HISTORIES_MAX.checked_div(duties.len() as u16) {
        let after = if let Extent::Only(_, Some(Place::Duty(after))) = extent { Some(after) } else { None };
        let queries = Vec::from_iter(duties.into_iter().map(|duty| DueQuery { duty, now, horizon, after, limit }));
        let signed = sites.due(&queries).await?;
        pages.extend(signed.into_iter().map(Fact::into_inner));
    }
    Ok(pages)
}

/// The registrar's stage lags behind the cluster, and does not say whose turn it is.
async fn find_needs(
    inbox: &Inbox,
    registrar: Option<&RegistrarClient>,
    cases: &mut [Case],
) -> Result<(), ApplicationError> {
    let decided = Vec::from_iter(cases.iter_mut().filter(|case| case.dossier.status.stage != Stage::Review));
    let dossiers: Vec<Dossier> = decided.iter().map(|case| case.dossier.clone()).collect();
    let Some(registrar) = registrar.filter(|_| !dossiers.is_empty()) else { return Ok(()) };
    let (cluster, terms) = (&inbox.desk().cluster, registrar.key_terms().await?);
    let suite: Suite = terms.suite.parse().map_err(|_| registrar.false_answer("its suite is unknown"))?;
    let observed = observe(inbox.sites(), cluster, &dossiers).await?;
    let rules = Rules::new(cluster, suite).with_next_keys(terms.next_keys);
    for (case, observed) in decided.into_iter().zip(&observed) {
        case.need = Some(need(&case.dossier, observed, &rules, now()));
        case.key_class = match suite {
            Suite::Ed25519 => CommandClass::Enrol,
            Suite::Rsa(_) if terms.at_sites => CommandClass::FirstKey,
            Suite::Rsa(_) => CommandClass::Import,
        };
    }
    Ok(())
}

/// Looks up the names for the orders' rows, which are shown without them if that fails.
async fn first_holders(inbox: &Inbox, items: &[Item]) -> BTreeMap<CredentialId, HolderRow> {
    let firsts = BTreeMap::from_iter(
        items
            .iter()
            .rev()
            .filter(|item| item.state.is_open())
            .filter_map(|item| Some((item.batch, *item.credentials().first()?))),
    );
    let keys = Vec::from_iter(firsts.into_values().map(Lookup::Credential));
    let found = Extent::First.ask(look_up(inbox.sites().client(), &keys).boxed()).await;
    found.unwrap_or_default().into_iter().flatten().map(|row| (row.credential, row)).collect()
}
