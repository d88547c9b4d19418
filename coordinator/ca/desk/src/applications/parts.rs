//! The division of the decided applications into approval batches.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;

use warifu_application::{DossierPage, RegistrarClient, RegistrarError, Stage};
use warifu_protocol::{CredentialId, Sha256};

use super::error::ApplicationError;
use crate::inbox::{Inbox, Item, Scope};

/// Some applications, and the stretch of the registrar's list in which they lie.
pub(super) struct Part {
    /// Empty for all applications.
    pub(super) ids: BTreeSet<Sha256>,
    after: i64,
    until: i64,
}

impl Part {
    /// Returns the part with these applications, or with all if none is named.
    pub(super) fn of(ids: &[Sha256]) -> Self {
        Self { ids: ids.iter().copied().collect(), after: 0, until: i64::MAX }
    }

    /// Divides the decided applications into parts of about `limit`, the oldest first.
    pub(super) async fn divide(
        inbox: &Inbox,
        registrar: &RegistrarClient,
        limit: NonZeroUsize,
    ) -> Result<Vec<Self>, ApplicationError> {
        let (mut singles, mut credentials, mut after) = (Vec::new(), Vec::new(), 0);
        while after < i64::MAX {
            let page = registrar.page(&Stage::DECIDED, after).await?;
            let until = end_of(&page, after);
            singles.extend(page.applications.iter().map(|one| (one.id(), after, until)));
            credentials.extend(page.applications.iter().map(|one| one.status.credential));
            after = until;
        }
        let orders = Vec::from_iter(inbox.list(Scope::Open).await?.iter().map(Item::credentials));
        let part = |places: BTreeSet<usize>| {
            let (after, until) = (singles[*places.first()?].1, singles[*places.last()?].2);
            Some(Self { ids: places.iter().map(|place| singles[*place].0).collect(), after, until })
        };
        Ok(groups(&credentials, &orders, limit).into_iter().filter_map(part).collect())
    }

    /// Reads those of its applications that are in these stages.
    pub(super) async fn read(
        &self,
        registrar: &RegistrarClient,
        stages: &[Stage],
    ) -> Result<DossierPage, RegistrarError> {
        let (mut all, mut after) = (DossierPage::default(), self.after);
        while after < self.until {
            let mut page = registrar.page(stages, after).await?;
            after = end_of(&page, after);
            page.applications.retain(|one| self.ids.is_empty() || self.ids.contains(&one.id()));
            all.append(page);
        }
        Ok(all)
    }
}

/// A page that does not advance is the last one.
fn end_of(page: &DossierPage, after: i64) -> i64 {
    page.next.filter(|next| *next > after).unwrap_or(i64::MAX)
}

/// Groups the places of `credentials`. Those of one order stay together, even beyond the limit, because an approval
/// batch declines an order for keys that its applications do not account for.
fn groups(credentials: &[CredentialId], orders: &[Vec<CredentialId>], limit: NonZeroUsize) -> Vec<BTreeSet<usize>> {
    let (mut places, mut orders_of) = (BTreeMap::<_, Vec<usize>>::new(), BTreeMap::<_, Vec<_>>::new());
    credentials.iter().enumerate().for_each(|(place, credential)| places.entry(credential).or_default().push(place));
    for order in orders {
        order.iter().for_each(|credential| orders_of.entry(credential).or_default().push(order));
    }
    let (mut groups, mut group) = (Vec::new(), BTreeSet::new());
    for first in credentials {
        let mut linked = vec![first];
        while let Some(credential) = linked.pop() {
            group.extend(places.remove(credential).into_iter().flatten());
            linked.extend(orders_of.remove(credential).into_iter().flatten().flatten());
        }
        if group.len() >= limit.get() {
            groups.push(std::mem::take(&mut group));
        }
    }
    groups.extend((!group.is_empty()).then_some(group));
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn applications_of_one_order_stay_together() {
        let ids = |numbers: &[u8]| Vec::from_iter(numbers.iter().map(|number| CredentialId::new([*number; 16])));
        let limit = NonZeroUsize::new(2).expect("not zero");
        let found = groups(&ids(&[0, 1, 2, 3, 4, 5, 6]), &[ids(&[1, 4, 9]), ids(&[4, 5])], limit);
        assert_eq!(found, [[0, 1, 4, 5].into(), [2, 3].into(), BTreeSet::from([6])]);
    }
}
