//! An old machine gives no share, and is never confirmed, from the moment at which one of the fences is due to hold it.

use std::collections::BTreeMap;

use warifu_protocol::StoreId;

use super::{Fact, Ground, Invariant};

#[derive(Debug, Default)]
pub(super) struct Promise {
    fenced: BTreeMap<StoreId, &'static str>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, _: &Ground<'_>) -> Result<(), String> {
        let (site, store, what) = match fact {
            Fact::Fenced { store, by, .. } => {
                self.fenced.entry(*store).or_insert(by);
                return Ok(());
            }
            Fact::ShareGiven(given) => (given.site, given.store, "gave a share"),
            Fact::Confirmed { site, store, .. } => (*site, *store, "was confirmed"),
            _ => return Ok(()),
        };
        self.fenced.get(&store).map_or(Ok(()), |by| Err(format!("the old machine of site {site} {what} despite {by}")))
    }
}
