//! Logging of leader changes: one line for each change, however long it lasts and however many elections it takes.

use warifu_protocol::NodeId;

/// The leader that was last logged.
#[derive(Debug, Default)]
pub struct LeaderChanges {
    told: Option<Option<NodeId>>,
    was_missing: bool,
}

impl LeaderChanges {
    /// Notes who leads now, once a second. Whether that is to be said: not again, and not of a leader that is missing
    /// for a single look, as in every election.
    pub fn is_new(&mut self, leader: Option<NodeId>) -> bool {
        let is_settled = leader.is_some() || self.was_missing;
        self.was_missing = leader.is_none();
        let is_new = is_settled && self.told != Some(leader);
        if is_new {
            self.told = Some(leader);
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_reported_once_ignoring_brief_elections() {
        let (first, second) = (NodeId::new(1), NodeId::new(2));
        let looks = [None, None, None, None, first, first, None, first, None, None, None, second];
        let mut news = LeaderChanges::default();
        let said: Vec<_> = looks.into_iter().filter(|leader| news.is_new(*leader)).collect();
        assert_eq!(said, [None, first, None, second]);
    }
}
