//! Work on many items, on as many cores as the shell has.

use warifu_threshold::rsa::KeySize;

/// A shell's way to process the items of a batch: sequentially, or on all its cores. The order is preserved.
pub trait MapItems: Sync {
    fn map_items<T: Send, U: Send>(&self, items: Vec<T>, map: impl Fn(T) -> U + Sync) -> Vec<U>;

    /// Processes items that each need an RSA power of this size. `map` gets them in groups, whose powers it computes
    /// together. The shell chooses the groups by its processor, so an item's result must not depend on its group.
    fn map_groups<T: Send, U: Send>(
        &self,
        size: KeySize,
        items: Vec<T>,
        map: impl Fn(Vec<T>) -> Vec<U> + Sync,
    ) -> Vec<U>;
}

/// Processes the items one after the other, on the calling thread. All items form one group, on any processor.
#[derive(Clone, Copy, Debug)]
pub struct InTurn;

impl MapItems for InTurn {
    fn map_items<T: Send, U: Send>(&self, items: Vec<T>, map: impl Fn(T) -> U + Sync) -> Vec<U> {
        items.into_iter().map(map).collect()
    }

    fn map_groups<T: Send, U: Send>(&self, _: KeySize, items: Vec<T>, map: impl Fn(Vec<T>) -> Vec<U> + Sync) -> Vec<U> {
        map(items)
    }
}
