//! Each lie of t - 1 sites, with the check that stops it and the sites that it names.

use std::collections::BTreeMap;

use crypto_bigint::BoxedUint;

use super::network::{BITS, BYTES, Turn, add, bump, number, parameters, play};
use super::thefts::{Plan, Thief, list, rest, spoil_terms};
use crate::rsa::SiteSet;
use crate::rsa::generate::candidates::STRIDE;
use crate::rsa::generate::rounds::Outgoing;
use crate::rsa::generate::search::{LISTED_MAX, MAP_BYTES};
use crate::rsa::generate::site::Step;
use crate::rsa::generate::{Check, Parameters};
use crate::rsa::number::remainder;

#[derive(Clone, Copy)]
enum Lie {
    /// Changes the message of a step for all sites alike.
    ToAll(&'static str, fn(&mut Vec<u8>)),
    /// Changes it for the nearest honest site before the liar, to which the liar owes powers.
    ToOne(&'static str, fn(&mut Vec<u8>)),
    /// Sends that site nothing.
    Withholds(&'static str),
    /// Applies the function to a modulus with a small factor, and lists and claims the result.
    Lists(fn(BoxedUint) -> Option<BoxedUint>),
    Steals(Plan),
    At(&'static str, fn(&mut Turn<'_>)),
}

impl Lie {
    fn tell(self, turn: &mut Turn<'_>, honest: SiteSet, thief: &mut Thief) {
        let victim = honest.iter().max_by_key(|site| (*site < turn.site, *site)).expect("an honest site");
        match (self, turn.name) {
            (Self::ToAll(step, edit), now) if step == now => turn.tell_all(edit),
            (Self::ToOne(step, edit), now) if step == now => edit(turn.body_for(victim)),
            (Self::Withholds(step), now) if step == now => turn.mail.retain(|site, _| *site != victim),
            (Self::At(step, act), now) if step == now => act(turn),
            (Self::Lists(change), "list") => {
                let mut moduli = turn.moduli().into_iter().enumerate();
                let (place, modulus) = moduli.find(|(_, modulus)| remainder(modulus, 17) == 0).expect("a multiple");
                list(turn, change(modulus.get()).map(|modulus| (place, modulus)).into_iter().collect());
            }
            (Self::Lists(_), "claim") => turn.send(Outgoing::Broadcast(vec![0])),
            (Self::Steals(plan), _) => thief.act(plan, turn),
            _ => {}
        }
    }
}

/// Fills a list with moduli of the right form, under a map with so many marks.
fn mark(body: &mut Vec<u8>, marks: usize) {
    let map = number(1).shl(marks as u32) - number(1);
    *body = [map.to_be_bytes().to_vec(), body[MAP_BYTES..][..BYTES].repeat(LISTED_MAX)].concat();
}

fn cancel_errors(body: &mut [u8]) {
    let (length, one) = (BYTES + 32, BoxedUint::one_with_precision(BITS + 256));
    add(&mut body[..length], &one);
    add(&mut body[length..2 * length], &one.wrapping_neg());
}

fn falsify_last_test(turn: &mut Turn<'_>) {
    if matches!(&turn.state.step, Step::Test(_, test) if test.bases.0.len() == 16) {
        turn.tell_all(|body| bump(body));
    }
}

fn contribute_zeros(turn: &mut Turn<'_>) {
    if let Step::Keys(own) = &mut turn.state.step {
        own.drawn.fill([0; 32]);
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Verdict {
    NamesNobody(Check),
    NamesLiar(Check),
    /// The lie cannot be seen, and the key is good.
    Harmless,
}

fn lies() -> Vec<(&'static str, Lie, Verdict)> {
    use Lie::{At, Lists, Steals, ToAll, ToOne, Withholds};
    use Verdict::{Harmless, NamesLiar, NamesNobody};
    let bump: fn(&mut Vec<u8>) = |body| bump(body);
    let (product, form) = (NamesNobody(Check::Product), NamesLiar(Check::Form));
    let mut lies = vec![
        ("another context", At("keys", |turn| turn.state.exchange.transcript[0] ^= 1), NamesNobody(Check::Echo)),
        ("two versions of a seed", ToOne("seeds", bump), NamesNobody(Check::Copies)),
        ("a false hash", ToAll("hashes", bump), NamesNobody(Check::Copies)),
        ("a false power in the last test", At("test", falsify_last_test), NamesLiar(Check::Copies)),
        ("errors that cancel", ToAll("rho", |body| cancel_errors(body)), NamesLiar(Check::Copies)),
        ("no terms", Withholds("terms"), NamesLiar(Check::Silence)),
        ("short terms", ToOne("terms", |body| body.truncate(body.len() - 1)), NamesLiar(Check::Length)),
        ("a damaged term", ToOne("terms", bump), NamesNobody(Check::Sum)),
        ("all terms false", At("terms", spoil_terms), NamesNobody(Check::Exhausted)),
        ("powers of 0", ToOne("powers", |body| body.fill(0)), NamesLiar(Check::Range)),
        ("65 marks", ToAll("list", |body| mark(body, 65)), NamesLiar(Check::Count)),
        ("a modulus without a mark", ToAll("list", |body| mark(body, 63)), NamesLiar(Check::Padding)),
        ("a mark without a modulus", Lists(|_| Some(number(0))), form),
        ("an even modulus", Lists(|modulus| Some(modulus + number(1))), form),
        ("a short modulus", Lists(|modulus| Some(rest(&modulus, &number(STRIDE).shl(64)))), form),
        ("a claim beyond the list", Lists(|_| None), NamesLiar(Check::Claim)),
        ("a true product of composites", Lists(Some), NamesNobody(Check::Biprime)),
        ("a false product", Lists(|modulus| Some(modulus + number(STRIDE))), product),
        ("easy logarithms", Steals(Plan::Logarithms), product),
        ("easy logarithms, then the true modulus", Steals(Plan::LogarithmsThenTruth), product),
        ("own primes", Steals(Plan::OwnPrimes), product),
        ("own primes, covered in the triple", Steals(Plan::OwnPrimesCovered), product),
        ("a false triple", ToAll("triple", bump), product),
        ("contributions of zero", At("keys", contribute_zeros), Harmless),
        ("discarded candidates", ToAll("list", |body| body.fill(0)), Harmless),
        ("a false power in the search", ToOne("powers", bump), Harmless),
    ];
    let reveals = ["rho", "sigma", "test", "residue", "pieces"];
    let broadcasts = ["keys", "hashes", "list", "claim", "triple", "echo"].into_iter().chain(reveals);
    lies.extend(reveals.map(|step| (step, ToAll(step, bump), NamesLiar(Check::Copies))));
    lies.extend(broadcasts.map(|step| (step, ToOne(step, bump), NamesNobody(Check::Echo))));
    assert_eq!(lies.len(), 42);
    lies
}

/// With `late_seed`, the first batch has no pair of primes.
fn try_lies(parameters: Parameters, late_seed: u64) {
    assert_eq!(play(parameters, late_seed, &mut |_| ()).batches, 2);
    let sites = parameters.members.sites();
    let coalitions = sites.subsets(usize::from(parameters.members.threshold()) - 1);
    for ((name, lie, verdict), &liars) in lies().into_iter().zip(coalitions.iter().cycle()) {
        let (honest, mut thieves) = (sites.without(liars), BTreeMap::new());
        // A false list matters only if its claim wins.
        let seed = if matches!(lie, Lie::Lists(_) | Lie::Steals(_)) { late_seed } else { 0 };
        let outcome = play(parameters, seed, &mut |turn| {
            if liars.contains(turn.site) {
                lie.tell(turn, honest, thieves.entry(turn.site).or_default());
            }
        });
        let (Verdict::NamesNobody(check) | Verdict::NamesLiar(check)) = verdict else {
            outcome.assert_signs();
            outcome.assert_no_bad_key();
            continue;
        };
        let case = format!("{name}, by {liars}: {:?}", outcome.aborts);
        assert!(outcome.made.is_empty(), "{case}");
        let aborts = honest.iter().map(|site| outcome.aborts[&site]);
        let (noticed, others): (Vec<_>, Vec<_>) = aborts.partition(|abort| abort.check == check);
        // The others learn of a private lie only because its victim falls silent.
        let is_private = matches!(lie, Lie::ToOne("terms" | "powers" | "echo", _));
        assert!(others.iter().all(|abort| is_private && abort.check == Check::Silence), "{case}");
        let is_right = |suspects: SiteSet| {
            suspects.is_subset(liars) && suspects.is_empty() == (verdict == Verdict::NamesNobody(check))
        };
        assert!(noticed.iter().any(|abort| is_right(abort.suspects)), "{case}");
        if check != Check::Silence {
            let names_no_liar = |suspects: SiteSet| !is_right(suspects) && suspects.and(liars).is_empty();
            assert!(!noticed.iter().any(|abort| names_no_liar(abort.suspects)), "{case}");
        }
        if check == Check::Exhausted {
            assert_eq!(outcome.batches, BITS * BITS / (8192 * sites.len() as u32));
        }
    }
}

#[test]
fn lies_of_one_site_in_three_do_no_harm() {
    try_lies(parameters(2, 3), 6);
}

#[test]
#[ignore = "needs a release run"]
fn lies_of_two_sites_in_five_do_no_harm() {
    try_lies(parameters(3, 5), 16);
}
