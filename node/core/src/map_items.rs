//! Work on many items, on as many cores as the shell has.

/// A shell's way to process the items of a batch: sequentially, or on all its cores. The order is preserved.
pub trait MapItems: Sync {
    fn map_items<T: Send, U: Send>(&self, items: Vec<T>, map: impl Fn(T) -> U + Sync) -> Vec<U>;
}

/// Processes the items one after the other, on the calling thread.
#[derive(Clone, Copy, Debug)]
pub struct InTurn;

impl MapItems for InTurn {
    fn map_items<T: Send, U: Send>(&self, items: Vec<T>, map: impl Fn(T) -> U + Sync) -> Vec<U> {
        items.into_iter().map(map).collect()
    }
}
