//! Seeded damage to the messages of every round.

use std::collections::BTreeMap;

use rand_chacha::ChaCha20Rng;
use rand_core::{RngCore as _, SeedableRng as _};

use super::network::{parameters, play};

const KINDS: usize = 6;

fn damage(kind: usize, body: &mut Vec<u8>, earlier: &[u8], rng: &mut ChaCha20Rng) {
    let place = rng.next_u32() as usize % body.len().max(1);
    match kind {
        0 => body.iter_mut().skip(place).take(1).for_each(|byte| *byte ^= 1 << (rng.next_u32() % 8)),
        1 => rng.fill_bytes(body),
        2 => body[place..].fill(if rng.next_u32().is_multiple_of(2) { 0 } else { 0xff }),
        3 => body.truncate(place),
        4 => body.resize(body.len() + place + 1, 0),
        _ => *body = earlier.to_vec(),
    }
}

#[test]
fn damaged_or_replayed_message_gives_no_bad_key() {
    let parameters = parameters(2, 3);
    let (mut earlier, mut names) = (BTreeMap::new(), BTreeMap::new());
    play(parameters, 1, &mut |turn| earlier.extend([((turn.round, turn.site), turn.mail.clone())]));
    play(parameters, 0, &mut |turn| names.extend([(turn.round, turn.name)]));
    // The first round of each name gets every kind of damage, and its repetitions get one each.
    let is_first = |round| names.range(..round).all(|(_, name)| *name != names[&round]);
    let cases = (0..names.len()).flat_map(|round| (0..KINDS).map(move |kind| (round, kind)));
    for (round, kind) in cases.filter(|(round, kind)| is_first(*round) || *kind == round / 2 % KINDS) {
        let mut rng = ChaCha20Rng::seed_from_u64((round * KINDS + kind) as u64);
        let liar = (rng.next_u32() % 3) as u8 + 1;
        // Only damage that is the same for all gets past an echo.
        let victim = rng.next_u32().is_multiple_of(3).then_some(liar % 3 + 1);
        let outcome = play(parameters, 0, &mut |turn| {
            if (turn.round, turn.site) == (round, liar) {
                for (site, body) in turn.mail.iter_mut().filter(|(site, _)| victim.is_none_or(|one| one == **site)) {
                    damage(kind, body, &earlier[&(round, liar)][site], &mut rng.clone());
                }
            }
        });
        outcome.assert_no_bad_key();
        assert!(kind != 4 || !outcome.aborts.is_empty(), "round {round} took a message that was too long");
    }
}
