//! The desk's coordinators, and the lies that several tests have them tell.

use warifu_api::{OrderAnswer, StopReportState, paths};
use warifu_client::cluster::Trust;
pub(super) use warifu_coordinator_testkit::{Coordinator, Lie, connection};
use warifu_core::identity::NodeIdentity;
use warifu_protocol::facts::FactQuery;
use warifu_protocol::{Challenge, GenesisBody, Threshold};
use warifu_testkit::{DAY, Holder, MockTls, World, make_legacy};

use crate::Desk;
use crate::facts::Asker;

/// Clusters of 2 of 3 and 3 of 5.
pub(super) fn worlds() -> [World; 2] {
    worlds_with(|_| {})
}

pub(super) fn legacy_worlds() -> [World; 2] {
    worlds_with(make_legacy)
}

fn worlds_with(edit: fn(&mut GenesisBody)) -> [World; 2] {
    let small = World::founded_with(|body| {
        edit(body);
        body.nodes.truncate(3);
        (body.threshold, body.liars) = (Threshold(2), 0);
    });
    [small, World::founded_with(edit)]
}

/// As [`World::ready`], for tests that send orders.
pub(super) fn ready_now() -> (World, [Holder; 2]) {
    World::ready_from(World::generated_in(World::present()))
}

pub(super) fn desk(world: &World, tls: &MockTls, coordinators: &[&Coordinator]) -> Desk {
    Desk::new(Trust::founded(world.genesis.clone()), connection(tls, coordinators), Asker::default(), DAY)
}

pub(super) fn of_another_nonce() -> Lie {
    Lie::asks(|query: &mut FactQuery| query.nonce = Challenge::new([0; 32]))
}

/// Only the roster is attested, as when the nodes disagree on a question.
pub(super) fn of_roster_only() -> Lie {
    Lie::asks(|query: &mut FactQuery| query.questions.clear())
}

pub(super) trait Lying {
    /// It reports a stop as done, with whatever receipts its sites gave.
    fn overstating_stops(self) -> Self;
    /// Only the first sites answer, and it overstates stops.
    fn with_sites(self, count: u8) -> Self;
    /// Only these sites answer, and it overstates stops.
    fn with_signers(self, signers: impl IntoIterator<Item = NodeIdentity>) -> Self;
    /// It serves the roster of another world than the one for which its sites sign.
    fn serving(self, world: World) -> Self;
    /// Its inbox and its searches are those of another world from now on.
    fn pretend(&self, world: World);
}

impl Lying for Coordinator {
    fn overstating_stops(self) -> Self {
        let cluster = self.cluster();
        let overstate = move |answer: &mut OrderAnswer| {
            let Some(report) = &mut answer.stop else { return };
            let records = (1..=5).flat_map(|site| cluster.stops(site)).filter(|record| record.stop.id() == report.stop);
            report.receipts = records.filter_map(|record| record.receipt).collect();
            (report.state, report.needed, report.missing) = (StopReportState::Done, 1, Vec::new());
        };
        self.lying(paths::ORDERS, Lie::edits(overstate))
    }

    fn with_sites(self, count: u8) -> Self {
        self.cluster().change_sites(|all| all.sites.retain(|number, _| *number <= count));
        self.overstating_stops()
    }

    fn with_signers(self, signers: impl IntoIterator<Item = NodeIdentity>) -> Self {
        let one = self.with_sites(0);
        one.cluster().change_sites(|all| signers.into_iter().for_each(|signer| all.start(signer)));
        one
    }

    fn serving(self, world: World) -> Self {
        let lie = Lie::elsewhere(world);
        self.lying(paths::ROSTER, lie.clone()).lying(paths::ROSTER_CONSENTS, lie)
    }

    fn pretend(&self, world: World) {
        let lie = Lie::elsewhere(world);
        for route in [paths::DIRECTORY, paths::INBOX, paths::INBOX_LOOKUP] {
            self.lie(route, lie.clone());
        }
    }
}
