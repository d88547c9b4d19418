//! Lies that aim at the primes, and controls: against sites that lack one guard, each must yield the key.

use std::collections::BTreeMap;
use std::iter::successors;

use crypto_bigint::modular::{BoxedMontyForm, BoxedMontyParams};
use crypto_bigint::{BoxedUint, Resize as _};

use super::network::{BITS, BYTES, SIZE, Turn, add, is_prime, number, parameters, play};
use crate::rsa::PublicKey;
use crate::rsa::generate::candidates::STRIDE;
use crate::rsa::generate::product::challenge;
use crate::rsa::generate::rounds::Outgoing;
use crate::rsa::generate::search::{LISTED_MAX, NO_CLAIM, encode_list};
use crate::rsa::generate::site::Step;
use crate::rsa::generate::small_primes::without_small_factors;
use crate::rsa::generate::{Check, OneThread};
use crate::rsa::group::Group;
use crate::rsa::number::{integer, public_sum};

/// Logarithms modulo 19^`DIGITS` are easy, and long enough for the exponents of the search.
const DIGITS: u32 = BITS / 8 + 2;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Plan {
    /// Is granted p + q of one candidate, as if it had factored that, and lists its own primes with the same sum.
    OwnPrimes,
    /// Also cancels the error in its term of z, for the challenge that it can compute at that time.
    OwnPrimesCovered,
    /// Lists a modulus with easy logarithms for all its candidates, and factors them from the powers.
    Logarithms,
    /// Also claims nothing, spoils the next batch, and lists a true modulus there in the same place.
    LogarithmsThenTruth,
}

#[derive(Default)]
pub(super) struct Thief {
    /// The list that an honest site would have sent.
    honest: Vec<(usize, BoxedUint)>,
    loot: Option<Loot>,
}

#[derive(Clone)]
struct Loot {
    place: usize,
    modulus: BoxedUint,
    factor: BoxedUint,
}

impl Thief {
    pub(super) fn act(&mut self, plan: Plan, turn: &mut Turn<'_>) {
        match (plan, turn.name, &self.loot) {
            (Plan::OwnPrimes | Plan::OwnPrimesCovered, "list", _) => self.list_own_primes(turn),
            (Plan::OwnPrimesCovered, "triple", Some(loot)) => self.cover(loot, turn),
            (Plan::Logarithms | Plan::LogarithmsThenTruth, "list", None) => self.list_weak_moduli(turn),
            (Plan::Logarithms | Plan::LogarithmsThenTruth, "claim", None) => {
                let entry = self.factor(turn);
                turn.send(Outgoing::Broadcast(vec![if plan == Plan::Logarithms { entry } else { NO_CLAIM }]));
            }
            (Plan::LogarithmsThenTruth, "terms", Some(_)) => spoil_terms(turn),
            (Plan::LogarithmsThenTruth, "list", Some(loot)) => list(turn, vec![(loot.place, loot.modulus.clone())]),
            (Plan::LogarithmsThenTruth, "claim", Some(_)) => turn.send(Outgoing::Broadcast(vec![0])),
            _ => {}
        }
    }

    fn list_own_primes(&mut self, turn: &mut Turn<'_>) {
        let (site, offsets) = (turn.site, turn.batch().candidates.offsets.clone());
        let [p, q] = turn.observer.factors(&offsets, turn.batch().indices(site).start);
        let sum = &p + &q;
        let mut tried = successors(Some(&p + number(STRIDE)), |factor| Some(factor + number(STRIDE)));
        let factor = tried.find(|factor| is_prime(factor) && is_prime(&(&sum - factor))).expect("primes");
        let modulus = factor.wrapping_mul(&sum - &factor);
        list(turn, vec![(0, modulus.clone())]);
        self.honest = vec![(0, p.wrapping_mul(&q))];
        self.loot = Some(Loot { place: 0, modulus, factor });
    }

    fn cover(&self, loot: &Loot, turn: &mut Turn<'_>) {
        let Step::Triple(chosen) = &turn.state.step else { panic!("another step") };
        if *chosen.key.group().modulus().as_ref() == loot.modulus {
            let error = (&self.honest[0].1).resize_unchecked(chosen.ring_bits()).wrapping_sub(&loot.modulus);
            let correction = error.wrapping_mul(challenge(&turn.state.exchange.transcript));
            turn.tell_all(|body| add(body, &correction));
        }
    }

    fn list_weak_moduli(&mut self, turn: &mut Turn<'_>) {
        let kept = without_small_factors(SIZE, turn.moduli(), &OneThread).into_iter().take(LISTED_MAX);
        self.honest = kept.map(|(place, modulus)| (place, modulus.get())).collect();
        let (step, near) = (power_of_19(DIGITS), &self.honest[0].1);
        let mut multiples = successors(Some(near - rest(near, &step)), |multiple| Some(multiple + &step));
        let weak = multiples.find(|multiple| turn.batch().candidates.has_form(multiple)).expect("19 is coprime to M");
        list(turn, self.honest.iter().map(|(place, _)| (*place, weak.clone())).collect());
    }

    /// Factors every listed candidate from the messages and its own exponent. Returns the position of a pair of primes, or 0.
    fn factor(&mut self, turn: &mut Turn<'_>) -> u8 {
        let (site, received, batch) = (turn.site, turn.received, turn.batch());
        let factors = self.honest.iter().enumerate().map(|(entry, (place, modulus))| {
            let own = batch.exponent(site, batch.indices(site).start + *place as u32);
            let powers = received.values().filter_map(|body| body.chunks(BYTES).nth(entry));
            let half_sum = (logarithm(powers) + &*own).shl(1) + number(1);
            let half_gap = (half_sum.wrapping_mul(&half_sum) - modulus).floor_sqrt_vartime();
            let factors = [&half_sum - &half_gap, &half_sum + &half_gap];
            assert_eq!(factors[0].wrapping_mul(&factors[1]), *modulus);
            factors
        });
        let factors: Vec<_> = factors.collect();
        let entry = factors.iter().position(|pair| pair.iter().all(is_prime)).unwrap_or(0);
        let (place, modulus) = self.honest[entry].clone();
        self.loot = Some(Loot { place, modulus, factor: factors[entry][0].clone() });
        entry as u8
    }
}

pub(super) fn list(turn: &mut Turn<'_>, moduli: Vec<(usize, BoxedUint)>) {
    turn.send(Outgoing::Broadcast(encode_list(SIZE, moduli)));
}

/// Falsifies every product of a batch, and keeps its form.
pub(super) fn spoil_terms(turn: &mut Turn<'_>) {
    turn.tell_all(|body| body.chunks_mut(BYTES).for_each(|term| add(term, &number(STRIDE))));
}

pub(super) fn rest(value: &BoxedUint, modulus: &BoxedUint) -> BoxedUint {
    value.rem_vartime(&modulus.to_nz().expect("not zero"))
}

fn power_of_19(exponent: u32) -> BoxedUint {
    (0..exponent).fold(number(1), |power, _| power.wrapping_mul(number(19)))
}

/// Returns the logarithm of a product to the base 4, digit by digit. The 18th power removes the signs.
fn logarithm<'a>(factors: impl Iterator<Item = &'a [u8]>) -> BoxedUint {
    let ring = BoxedMontyParams::new_vartime(power_of_19(DIGITS).to_odd().expect("odd"));
    let form = |value: BoxedUint| BoxedMontyForm::new(rest(&value, ring.modulus()), &ring);
    let raise_to_18 = |base: &BoxedMontyForm| base.square().square().square().mul(base).square();
    let product = factors.fold(form(number(1)), |product, factor| product.mul(&form(integer(factor, BITS))));
    let (target, mut base) = (raise_to_18(&product), raise_to_18(&form(number(4))));
    let (mut found, mut reached, mut unit) = (number(0), form(number(1)), number(1));
    for _ in 1..DIGITS {
        let precision = unit.wrapping_mul(number(19 * 19));
        let wanted = rest(target.as_montgomery(), &precision);
        while rest(reached.as_montgomery(), &precision) != wanted {
            (found, reached) = (found + &unit, reached.mul(&base));
        }
        (base, unit) = (raise_to_18(&base).mul(&base), unit.wrapping_mul(number(19)));
    }
    found
}

/// Asserts that site 1 gets a factor of a key that signs if all sites make `mistake`, and is stopped if they do not.
fn assert_stolen_only_with(plan: Plan, mistake: &mut dyn FnMut(&mut Turn<'_>, &Thief)) {
    // With these seeds, the first batch has a pair of primes at site 1 and at no other site.
    for (parameters, seed) in [(parameters(2, 3), 3), (parameters(3, 5), 29)] {
        let attempt = |mistake: &mut dyn FnMut(&mut Turn<'_>, &Thief)| {
            let mut thief = Thief::default();
            let outcome = play(parameters, seed, &mut |turn| {
                mistake(turn, &thief);
                if turn.site == 1 {
                    thief.act(plan, turn);
                }
            });
            (outcome, thief.loot.expect("the thief has acted"))
        };
        let (careless, Loot { factor, .. }) = attempt(mistake);
        assert!(is_prime(&factor));
        assert_eq!(rest(&careless.assert_signs(), &factor), number(0));
        let (guarded, _) = attempt(&mut |_, _| ());
        assert!(guarded.made.is_empty());
        assert!(guarded.aborts.values().all(|abort| *abort == Check::Product.failed([])), "{:?}", guarded.aborts);
    }
}

#[test]
fn theft_needs_an_unchecked_product() {
    assert_stolen_only_with(Plan::OwnPrimes, &mut |turn, _| {
        if let ("echo", Step::Sigma { chosen, expected }) = (turn.name, &mut turn.state.step) {
            let (members, bits) = (chosen.candidates.seat.members, chosen.ring_bits());
            let copies = turn
                .received
                .iter()
                .flat_map(|(site, body)| members.share_sets_of(*site).into_iter().zip(body.chunks(bits as usize / 8)));
            *expected = public_sum(copies.collect::<BTreeMap<_, _>>().values(), bits);
        }
    });
}

#[test]
fn theft_needs_a_challenge_before_the_triple() {
    let (mut early, mut terms) = ([0; 32], Vec::new());
    assert_stolen_only_with(Plan::OwnPrimesCovered, &mut |turn, _| match (turn.name, &mut turn.state.step) {
        ("triple", _) => early = turn.state.exchange.transcript,
        ("echo", Step::Triple(_)) => terms = turn.received.values().cloned().collect(),
        ("rho", Step::Rho { chosen, expected }) => {
            let outgoing;
            (*expected, outgoing) = chosen.rho(&early, &terms);
            turn.send(outgoing);
        }
        _ => {}
    });
}

#[test]
fn theft_needs_a_map_read_without_its_batch() {
    assert_stolen_only_with(Plan::LogarithmsThenTruth, &mut |turn, _| match turn.name {
        "list" => turn.batch().number = 0,
        "powers" => turn.batch().number = turn.state.batches - 1,
        _ => {}
    });
}

#[test]
fn theft_needs_a_check_of_another_modulus() {
    assert_stolen_only_with(Plan::Logarithms, &mut |turn, thief| {
        if let (Step::Triple(chosen), Some(loot)) = (&mut turn.state.step, &thief.loot) {
            chosen.key = PublicKey::from_group(Group::new(SIZE, loot.modulus.to_odd().expect("odd")));
        }
    });
}
