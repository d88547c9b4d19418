//! Random hierarchies of CAs, as plain data.

use warifu_testkit::Dice;

use crate::offline::verify::support::{PRODUCTION_POLICY, TEST_POLICY};

/// The name of each CA key. A CA that changes its key takes the next one.
pub(super) const NAMES: [&str; 7] = ["Root", "Root", "Policy", "Policy", "Signing", "Signing", "Other root"];
const ROOT: usize = 0;
const POLICY: usize = 2;
const SIGNING: usize = 4;
const OTHER_ROOT: usize = 6;
const DOCTOR: usize = NAMES.len();
const ANY_POLICY: &str = "2.5.29.32.0";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    BeforeSigning,
    AfterSigning,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Revocation {
    Routine(End),
    Hold,
    Compromise,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Crl {
    Fresh,
    Stale,
    Missing,
}

#[derive(Debug)]
pub(super) struct Certificate {
    /// The position in the hierarchy.
    pub(super) number: usize,
    pub(super) key: usize,
    pub(super) issuer: usize,
    /// False if only the document has it.
    pub(super) is_listed: bool,
    pub(super) policies: &'static [&'static str],
    pub(super) path_length: Option<u8>,
    pub(super) expiry: Option<End>,
    /// The entry in the CRLs of all keys with the issuer's name.
    pub(super) revocation: Option<Revocation>,
}

impl Certificate {
    pub(super) fn is_root(&self) -> bool {
        self.key == self.issuer
    }

    pub(super) fn is_link(&self) -> bool {
        !self.is_root() && NAMES.get(self.key) == NAMES.get(self.issuer)
    }
}

pub(super) struct Hierarchy {
    /// The doctor's comes first.
    pub(super) certificates: Vec<Certificate>,
    pub(super) crls: [Crl; NAMES.len()],
    pub(super) requires_policy: bool,
}

impl Hierarchy {
    pub(super) fn random(dice: &mut Dice) -> Self {
        let ends = [End::BeforeSigning, End::AfterSigning];
        let [early, late] = ends.map(Revocation::Routine);
        let revocations = [early, early, late, Revocation::Hold, Revocation::Compromise, Revocation::Compromise];
        let policies: [&[&str]; 4] = [&[], &[TEST_POLICY], &[ANY_POLICY], &[TEST_POLICY, PRODUCTION_POLICY]];
        let shape = shape(dice);
        let surely_listed = dice.between(1, shape.len() as u64 - 1) as usize;
        let certificates = shape.into_iter().enumerate().map(|(number, (key, issuer))| Certificate {
            number,
            key,
            issuer,
            is_listed: number == surely_listed || key != DOCTOR && dice.permille(850),
            policies: sometimes(dice, 150, &policies).unwrap_or(&[PRODUCTION_POLICY]),
            path_length: sometimes(dice, 150, &[0, 1, 2]),
            // `--at` refuses a doctor's certificate that has expired by then, whenever she signed.
            expiry: sometimes(dice, 60, if key == DOCTOR { &ends[..1] } else { &ends }),
            revocation: sometimes(dice, if key == DOCTOR { 80 } else { 200 }, &revocations).filter(|_| key != issuer),
        });
        Self {
            certificates: certificates.collect(),
            crls: NAMES.map(|_| sometimes(dice, 170, &[Crl::Stale, Crl::Missing]).unwrap_or(Crl::Fresh)),
            requires_policy: dice.permille(600),
        }
    }

    pub(super) fn certificates_of(&self, key: usize) -> impl Iterator<Item = &Certificate> {
        self.certificates.iter().filter(move |one| one.key == key)
    }

    pub(super) fn is_listed(&self, key: usize) -> bool {
        self.certificates_of(key).any(|one| one.is_listed)
    }

    /// Returns true for the topmost listed CAs.
    pub(super) fn is_anchor(&self, one: &Certificate) -> bool {
        one.is_listed && (one.is_root() || !self.is_listed(one.issuer))
    }

    /// Returns every way from the doctor to an anchor that passes no key twice, valid or not.
    pub(super) fn paths(&self) -> Vec<Vec<&Certificate>> {
        self.continuations(vec![&self.certificates[0]])
    }

    fn continuations<'a>(&'a self, path: Vec<&'a Certificate>) -> Vec<Vec<&'a Certificate>> {
        let last = path[path.len() - 1];
        if self.is_anchor(last) {
            return vec![path];
        }
        let issuers = self.certificates_of(last.issuer).filter(|next| path.iter().all(|one| one.key != next.key));
        issuers.flat_map(|next| self.continuations([&path[..], &[next]].concat())).collect()
    }
}

/// Returns the key and the issuer's key of each certificate.
fn shape(dice: &mut Dice) -> Vec<(usize, usize)> {
    let tiers: &[usize] = if dice.permille(400) { &[ROOT, POLICY, SIGNING] } else { &[ROOT, SIGNING] };
    let (mut all, mut above) = (Vec::new(), None);
    for &old in tiers {
        let (new, changes_key) = (old + 1, dice.permille(300));
        let times_issued = if dice.permille(300) { 2 } else { 1 };
        all.extend(std::iter::repeat_n((old, above.unwrap_or(old)), times_issued));
        if changes_key {
            all.extend(sometimes(dice, 850, &[(new, old)]));
            all.extend(sometimes(dice, 400, &[(old, new)]));
            all.extend(sometimes(dice, 400, &[(new, above.unwrap_or(new))]));
        }
        above = Some(if changes_key && dice.permille(600) { new } else { old });
    }
    if let Some(crossed) = sometimes(dice, 350, tiers) {
        all.extend([(OTHER_ROOT, OTHER_ROOT), (crossed, OTHER_ROOT)]);
        all.extend(sometimes(dice, 400, &[(OTHER_ROOT, ROOT)]));
    }
    all.insert(0, (DOCTOR, above.unwrap()));
    all
}

fn sometimes<T: Copy>(dice: &mut Dice, permille: u32, choices: &[T]) -> Option<T> {
    dice.permille(permille).then(|| *dice.pick(choices).unwrap())
}
