//! A value from the stores, for a page that must not wait for a disk.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::base::blocking;

/// The result of the last read that has ended.
#[derive(Default)]
pub(crate) struct LastRead<T> {
    value: Arc<Mutex<T>>,
    /// Held during a read, so that a hanging disk occupies one thread.
    turn: Arc<tokio::sync::Mutex<()>>,
}

impl<T: Clone + Send + 'static> LastRead<T> {
    pub(crate) fn get(&self) -> T {
        self.value.lock().clone()
    }

    /// Reads anew, and returns the earlier value if that takes longer than `patience`.
    pub(crate) async fn refresh(&self, patience: Duration, read: impl FnOnce() -> T + Send + 'static) -> T {
        let refresh = async {
            let (turn, value) = (Arc::clone(&self.turn).lock_owned().await, Arc::clone(&self.value));
            blocking::run(move || {
                let fresh = read();
                *value.lock() = fresh;
                drop(turn);
            })
            .await
        };
        let _ = tokio::time::timeout(patience, refresh).await;
        self.get()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn hung_read_does_not_block_callers() {
        let (last, (release, hanging)) = (LastRead::default(), std::sync::mpsc::channel());
        let (short, long) = (Duration::from_millis(10), Duration::from_secs(60));
        assert_eq!(last.refresh(long, || 1).await, 1);
        assert_eq!(last.refresh(short, move || hanging.recv().expect("a value")).await, 1);
        assert_eq!(last.refresh(short, || 3).await, 1);
        release.send(2).expect("the read waits");
        assert_eq!(last.refresh(long, || 4).await, 4);
    }
}
