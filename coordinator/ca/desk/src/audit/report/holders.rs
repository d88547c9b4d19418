//! All facts of a report that are about holders. Those of other CAs are left out here.

use warifu_pages::text;
use warifu_pki::Certificate;
use warifu_protocol::UnixMillis;
use warifu_protocol::wire::{CredentialState, CrlDetails};
use warifu_report::facts::{Addendum, Binding, Ending, Holder, Keys, Listing, Renewals, Stops};

use super::error::ReportError;
use super::events::RosterHistory;
use super::reader::Reader;
use super::scope::Members;
use super::state::Visited;
use super::{bindings, endings, listings, renewals, state, stops};
use crate::progress::{Activity, Progress};

/// The fields are those of [`warifu_report::facts::Facts`] and its supplement.
pub(super) struct Holders {
    pub(super) keys: Option<Keys>,
    pub(super) bindings: Vec<Binding>,
    pub(super) endings: Vec<Ending>,
    pub(super) listings: Option<Vec<Listing>>,
    pub(super) listed_keys: u64,
    pub(super) renewals: Renewals,
    pub(super) addendum: Addendum,
}

/// Reads the registry, which tells `members` who they are, and then what the logs say about them.
pub(super) async fn read(
    reader: &Reader<'_>,
    history: &RosterHistory<'_>,
    members: &mut Members<'_>,
    crls: &[CrlDetails],
    now: UnixMillis,
    step: &Activity<'_>,
    progress: &dyn Progress,
) -> Result<Holders, ReportError> {
    let (mut registered, mut renewals) = (listings::Registered::default(), Renewals::default());
    let (mut states, mut cancelled) = (Vec::new(), Vec::new());
    let visit = |Visited { view, certificate, keys, is_own, own_keys }: Visited<'_>| {
        registered.add(view, certificate, keys);
        renewals.add(view, certificate.filter(|_| is_own), own_keys, reader.period, now);
        states.extend(is_own.then(|| (view.credential, view.state, certificate.map(Certificate::hash))));
        for next in own_keys.cancelled.iter().filter(|next| next.generated.is_some()) {
            let name = Some(view.subject.common_name().to_owned());
            cancelled.push((Holder { credential: Some(view.credential), id: Some(view.holder.clone()), name }, *next));
        }
    };
    let auditor = reader.auditor;
    let (histories, keys) =
        futures::join!(state::histories(auditor), state::keys(auditor, members, visit, step, progress));
    let (keys, members) = (keys?, &*members);
    check_members(members, keys.is_some(), progress)?;

    let history_of = |credential| histories.as_ref()?.get(&credential);
    let (mut refreshed, mut listed_keys) = (0, 0);
    for (credential, state, certificate) in states {
        let Some(history) = history_of(credential) else { continue };
        refreshed += u64::from(history.is_refreshed && state != CredentialState::Destroyed);
        let is_listed = history.listed.iter().any(|(hash, _)| Some(*hash) == certificate);
        listed_keys += u64::from(is_listed && state == CredentialState::Suspended);
    }
    let keys = keys.map(|keys| Keys { refreshed, ..keys });
    if keys.is_some()
        && let Some(owed) = renewals::owed_revocations(reader, members, now).await?
    {
        renewals.owed_revocations = owed;
    }
    let dates = listings::dates(reader, &registered, crls, &mut renewals.owed_revocations).await?;
    endings::set_deadlines(reader, &mut renewals.owed_revocations).await?;
    let (mut listings, mut leaks) = (None, None);
    if let Some(all) = &histories {
        listings = Some(listings::read(reader, members, all.values().collect(), &registered, &dates).await?);
        leaks = stops::leaks(reader, members, all.values().collect()).await;
    }

    let mut cards = bindings::read(reader, members).await?;
    let mut stop_orders = stops::orders(reader, members).await?;
    let mut endings = endings::read(reader, history, step).await?;
    members.keep(reader, &mut endings, |one| &one.holder);
    renewals.handovers = renewals::handovers(reader).await?;
    members.keep(reader, &mut renewals.handovers, |one| &one.holder);
    renewals.withdrawn_marks = renewals::withdrawn_marks(reader, members).await?;
    renewals::attest(reader, history, &mut renewals.switches).await?;
    let cancelled_keys = cancelled.len() as u64;
    let mut cancellations = renewals::cancellations(reader, cancelled).await;
    renewals::attest(reader, history, &mut cancellations).await?;

    let named = (cards.bound.iter_mut().chain(&mut cards.announced).map(|one| &mut one.holder))
        .chain(endings.iter_mut().map(|one| &mut one.holder))
        .chain(stop_orders.iter_mut().map(|one| &mut one.holder))
        .chain(cancellations.iter_mut().map(|one| &mut one.holder))
        .chain(renewals.holders_mut());
    for holder in named {
        holder.name =
            holder.credential.and_then(history_of).map(|history| history.name.clone()).or_else(|| holder.name.take());
    }
    let addendum = Addendum {
        scope: members.scope(),
        stops: Stops::new(stop_orders, leaks),
        cancelled_keys,
        cancellations,
        announced_cards: cards.announced,
        unconfirmed_bindings: cards.unconfirmed,
        withheld: None,
    };
    Ok(Holders { keys, bindings: cards.bound, endings, listings, listed_keys, renewals, addendum })
}

/// Refuses a CA's report that would be empty by mistake, and warns if it may lack a generation of the CA.
fn check_members(members: &Members<'_>, has_registry: bool, progress: &dyn Progress) -> Result<(), ReportError> {
    if members.is_limited() && !has_registry {
        return Err(ReportError::NoRegistry);
    }
    let scope = members.scope();
    if members.has_nobody() {
        let names = Vec::from_iter(scope.issuers.into_iter().map(|issuer| issuer.subject));
        return Err(ReportError::NoHolders { issuer: names.join(" or ") });
    }
    if let count @ 1.. = scope.under_other_keys {
        progress.warn(&text!(
            "同じ名称で鍵が異なる認証局が証明したクレデンシャル {count} 件は、対象外です。同じ認証局の別の世代であれば、その証明書も指定してください。",
            "a CA of the same name has certified {count} further credential(s) with another key; if that is another \
             generation of this CA, give its certificate too"
        ));
    }
    Ok(())
}
