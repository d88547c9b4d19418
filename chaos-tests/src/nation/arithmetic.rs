//! The processor time that repairing and refreshing one RSA-2048 key needs at a node, with no daemon around it.

use anyhow::Context as _;
use rand_core::OsRng;
use warifu_measure::{median, thread_time};
use warifu_testkit::trial_key;
use warifu_threshold::rsa::refresh::{Attempt, Candidate, Dealing, Seeds};
use warifu_threshold::rsa::{KeyState, Members, Shares, SiteSet};

use crate::fixture::{NODES, THRESHOLD};

const ROUNDS: usize = 21;

/// Returns the milliseconds of the node that receives the shares.
pub(super) fn repair() -> anyhow::Result<f64> {
    millis(|state, shares| {
        let mut own = Shares::empty(state, NODES)?;
        for set in state.members().share_sets_of(NODES) {
            let holder = shares.iter().find(|shares| set.contains(shares.site())).context("a holder")?;
            own.repair(state, set, &holder.for_repair(state, SiteSet::EMPTY.with(NODES), NODES, set)?)?;
        }
        Ok(())
    })
}

/// Returns the mean milliseconds of all nodes.
pub(super) fn refresh() -> anyhow::Result<f64> {
    let all = millis(|state, shares| {
        let attempt = Attempt::new(2, state.members(), sites(THRESHOLD))?;
        let mut seeds = (1..=NODES).map(|site| Seeds::new(attempt, site)).collect::<Result<Vec<_>, _>>()?;
        let (mut dealings, mut pieces) = (Vec::new(), Vec::new());
        for dealer in shares {
            let dealing = Dealing::new(attempt, dealer.site(), [(state, dealer)], &mut OsRng)?;
            for (seeds, site) in seeds.iter_mut().zip(1..) {
                seeds.take(dealer.site(), &dealing.hashes(), dealing.seeds_for(site)?)?;
            }
            dealings.push(dealing);
        }
        for (dealing, seeds) in dealings.into_iter().zip(&seeds) {
            pieces.extend(dealing.into_pieces(seeds)?);
        }
        let candidate = Candidate::new(attempt, state, &pieces)?;
        for seeds in &seeds {
            seeds.read_back(&candidate, &seeds.shares(&candidate)?.encode())?;
        }
        Ok(())
    });
    Ok(all? / f64::from(NODES))
}

/// Times work on a key and the shares of its first t nodes.
fn millis(work: impl Fn(&KeyState, &[Shares]) -> anyhow::Result<()>) -> anyhow::Result<f64> {
    let dealt = trial_key(1).deal(Members::new(THRESHOLD, sites(NODES))?, &mut OsRng);
    let state = dealt.order.check(1)?;
    let shares = (1..=THRESHOLD)
        .map(|site| Shares::from_packet(&state, site, &dealt.packets[&site]))
        .collect::<Result<Vec<_>, _>>()?;
    let round = |_| {
        let before = thread_time();
        work(&state, &shares).map(|()| 1e3 * (thread_time() - before).as_secs_f64())
    };
    Ok(median(&(0..ROUNDS).map(round).collect::<anyhow::Result<Vec<_>>>()?))
}

fn sites(count: u8) -> SiteSet {
    (1..=count).fold(SiteSet::EMPTY, SiteSet::with)
}
