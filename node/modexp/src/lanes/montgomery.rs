//! Montgomery's arithmetic, with one modulus N in each lane. Branches and addresses depend on the width alone.
//!
//! R is 2 to the number of bits in a [`Number`], and at least 64 N. A product of two numbers below 8 N is therefore below
//! 2 N, and nothing is subtracted until a result leaves its lane.

use std::ops::Range;

use crypto_bigint::{BoxedUint, CtAssign as _, CtEq as _, Odd, Resize as _};
use zeroize::Zeroizing;

use super::instructions::Instructions;
use super::tiles::{Columns, Sums, TILE, Tile, clear_columns};

/// The bits by which R exceeds the width of the moduli.
const SPARE_BITS: u32 = 6;

/// One number in each lane, the lowest limb first.
pub(super) type Number<I> = Zeroizing<Box<[Tile<I>]>>;

/// The moduli of one group. Lanes without an item repeat the last one.
pub(super) struct Ring<'a, I: Instructions> {
    cpu: I,
    moduli: Vec<&'a Odd<BoxedUint>>,
    limbs: Number<I>,
    /// -1/N, modulo 2 to the bits of a limb.
    inverse: I::Vector,
    /// The multiple of N that the last reduction added.
    quotient: Number<I>,
    /// For each place, the sum of the [diagonal products](super::tiles) up to it in the last reduction.
    diagonals: Zeroizing<Box<[Columns<I>]>>,
}

impl<'a, I: Instructions> Ring<'a, I> {
    /// Takes one to [`Instructions::LANES`] moduli of one width.
    pub(super) fn new(cpu: I, moduli: Vec<&'a Odd<BoxedUint>>) -> Self {
        let tiles = (moduli[0].bits_precision() + SPARE_BITS).div_ceil(TILE as u32 * I::LIMB_BITS) as usize;
        let limbs = split(cpu, &Vec::from_iter(moduli.iter().map(|modulus| modulus.to_le_bytes())), 0, tiles);
        let inverse = cpu.limb(cpu.vector(|lane| inverse(cpu.lane(limbs[0][0], lane)).wrapping_neg()));
        let diagonals = Zeroizing::new(vec![[cpu.splat(0); _]; tiles].into_boxed_slice());
        Self { cpu, moduli, inverse, quotient: limbs.clone(), limbs, diagonals }
    }

    fn bits(&self) -> u32 {
        (self.limbs.len() * TILE) as u32 * I::LIMB_BITS
    }

    /// Brings a public value into each lane, as its product with R.
    pub(super) fn enter<'v>(&self, values: impl IntoIterator<Item = &'v BoxedUint>) -> Number<I> {
        let times_r = |(value, modulus): (&BoxedUint, &&Odd<BoxedUint>)| {
            let wide = value.resize_unchecked(value.bits_precision() + self.bits());
            wide.wrapping_shl_vartime(self.bits()).rem_vartime(modulus.as_nz_ref()).to_le_bytes()
        };
        split(self.cpu, &Vec::from_iter(values.into_iter().zip(&self.moduli).map(times_r)), 0, self.limbs.len())
    }

    pub(super) fn one(&self) -> Number<I> {
        self.enter(std::iter::repeat(&BoxedUint::one()))
    }

    /// Divides by R, and returns each item's value, below its modulus.
    pub(super) fn leave(&mut self, mut number: Number<I>) -> Vec<BoxedUint> {
        self.divide_sum(&mut number, &[]);
        let value = |(lane, modulus): (usize, &&Odd<BoxedUint>)| {
            let bytes = join(self.cpu, &number, lane);
            let mut value = BoxedUint::from_le_slice_truncated(&bytes, modulus.bits_precision());
            // The division leaves N itself for a multiple of N, and less for any other number.
            let is_modulus = value.ct_eq(Odd::as_ref(modulus));
            value.ct_assign(&BoxedUint::zero_with_precision(modulus.bits_precision()), is_modulus);
            value
        };
        self.moduli.iter().enumerate().map(value).collect()
    }

    /// Returns a long public number, divided by some power of R.
    pub(super) fn fold(&mut self, long: &BoxedUint) -> Number<I> {
        let (bytes, tiles) = ([long.to_le_bytes()], self.limbs.len());
        let mut number = split(self.cpu, &[Box::default()], 0, tiles);
        for first_bit in (0..long.bits_precision()).step_by(self.bits() as usize) {
            self.divide_sum(&mut number, &split(self.cpu, &bytes, first_bit, tiles));
        }
        number
    }

    /// Replaces `number` by its sum with `addend`, divided by R.
    fn divide_sum(&mut self, number: &mut [Tile<I>], addend: &[Tile<I>]) {
        self.reduce(
            number,
            |_, _, _| {},
            #[inline(always)]
            |sums, number, places| {
                if places.start == 0 {
                    sums.add_limbs(number.get(places.end - 1));
                    sums.add_limbs(addend.get(places.end - 1));
                }
            },
        );
    }

    /// Replaces `number` by its product with `factor`, divided by R.
    pub(super) fn multiply(&mut self, number: &mut [Tile<I>], factor: &[Tile<I>]) {
        self.reduce(
            number,
            #[inline(always)]
            |sums, number, place| sums.add_product(&number[place], &factor[place]),
            #[inline(always)]
            |sums, number, places| sums.add_crosswise(&number[places.clone()], &factor[places]),
        );
    }

    /// Replaces `number` by its square, divided by R.
    pub(super) fn square(&mut self, number: &mut [Tile<I>]) {
        self.reduce(
            number,
            #[inline(always)]
            |sums, number, place| sums.add_square(&number[place]),
            #[inline(always)]
            |sums, number, places| sums.begin_crosswise_square(&number[places]),
        );
    }

    /// Multiplies a number below 2 N by 4, in the lanes whose bit is 1.
    pub(super) fn quadruple(&self, number: &mut [Tile<I>], bits: I::Vector) {
        let cpu = self.cpu;
        cpu.enable(
            #[inline(always)]
            || {
                let mut carry = cpu.splat(0);
                for limb in number.as_flattened_mut() {
                    let twice = cpu.add(*limb, *limb);
                    let sum = cpu.add(cpu.select(bits, 1, cpu.add(twice, twice), *limb), carry);
                    (*limb, carry) = (cpu.limb(sum), cpu.carry(sum));
                }
            },
        );
    }

    /// Sets each lane of `number` to the entry that its digit names. It reads the entries in `read`, which must include those.
    pub(super) fn look_up(&self, number: &mut [Tile<I>], table: &[Number<I>], digits: I::Vector, read: &[usize]) {
        let cpu = self.cpu;
        cpu.enable(
            #[inline(always)]
            || {
                for (place, tile) in number.iter_mut().enumerate() {
                    let mut found = *tile;
                    for &entry in read {
                        for (found, limb) in found.iter_mut().zip(&table[entry][place]) {
                            *found = cpu.select(digits, entry as u64, *limb, *found);
                        }
                    }
                    *tile = found;
                }
            },
        );
    }

    /// Replaces `number` by a number of twice its length, divided by R.
    ///
    /// `add_tile` gives the tiles of that, the lowest first. It gets the places whose crosswise products make up the tile.
    /// `add_diagonal` gives the diagonal product of one place. A tile of `number` is overwritten only after its last use.
    #[inline(always)]
    fn reduce(
        &mut self,
        number: &mut [Tile<I>],
        add_diagonal: impl Fn(&mut Sums<I>, &[Tile<I>], usize),
        add_tile: impl Fn(&mut Sums<I>, &[Tile<I>], Range<usize>),
    ) {
        let Self { cpu, limbs: ref modulus, inverse, ref mut quotient, ref mut diagonals, .. } = *self;
        let (modulus, quotient, diagonals) = (&modulus[..], &mut quotient[..], &mut diagonals[..]);
        cpu.enable(
            #[inline(always)]
            || {
                let tiles = modulus.len();
                let (number, quotient, diagonals) =
                    (&mut number[..tiles], &mut quotient[..tiles], &mut diagonals[..tiles]);
                let (mut carried, mut diagonal) = ([cpu.splat(0); TILE], Sums::new(cpu));
                for place in 0..tiles {
                    if I::TAKES_DIFFERENCES {
                        add_diagonal(&mut diagonal, number, place);
                    }
                    let mut sums = diagonal.clone();
                    add_tile(&mut sums, number, 0..place + 1);
                    // A pair with place 0 would need the quotient's tile at this place, which is not known yet. So the
                    // quotient's first tile is multiplied alone, and has no diagonal product.
                    if place > 0 {
                        sums.add_product(&quotient[0], &modulus[place]);
                        sums.add_crosswise(&quotient[1..place], &modulus[1..place]);
                    }
                    let mut columns = sums.columns(&carried);
                    clear_columns(cpu, &mut columns, &mut quotient[place], &modulus[0], inverse);
                    carried.copy_from_slice(&columns[TILE..]);
                    if I::TAKES_DIFFERENCES {
                        if place > 0 {
                            diagonal.add_product(&quotient[place], &modulus[place]);
                        }
                        diagonals[place] = diagonal.low;
                    }
                }
                for place in 0..tiles {
                    let mut sums = diagonal.clone();
                    if I::TAKES_DIFFERENCES {
                        sums.subtract(&diagonals[place]);
                    }
                    add_tile(&mut sums, number, place + 1..tiles);
                    sums.add_crosswise(&quotient[place + 1..], &modulus[place + 1..]);
                    let mut columns = sums.columns(&carried);
                    for (column, limb) in number[place].iter_mut().enumerate() {
                        *limb = cpu.limb(columns[column]);
                        columns[column + 1] = cpu.add(columns[column + 1], cpu.carry(columns[column]));
                    }
                    carried.copy_from_slice(&columns[TILE..]);
                }
            },
        );
    }
}

/// Cuts public little-endian numbers into limbs, from one bit on. Further lanes repeat the last number.
fn split<I: Instructions>(cpu: I, numbers: &[Box<[u8]>], first_bit: u32, tiles: usize) -> Number<I> {
    let limb = |bytes: &[u8], place: usize| {
        let bit = first_bit as usize + place * I::LIMB_BITS as usize;
        let rest = bytes.get(bit / 8..).unwrap_or_default();
        let word = rest.first_chunk().copied().unwrap_or_else(|| std::array::from_fn(|at| *rest.get(at).unwrap_or(&0)));
        (u64::from_le_bytes(word) >> (bit % 8)) & ((1 << I::LIMB_BITS) - 1)
    };
    let vector = |place| match numbers {
        [only] => cpu.splat(limb(only, place)),
        _ => cpu.vector(|lane| limb(&numbers[lane.min(numbers.len() - 1)], place)),
    };
    Zeroizing::new((0..tiles).map(|tile| std::array::from_fn(|place| vector(tile * TILE + place))).collect())
}

/// Returns the number in one lane, in little-endian bytes.
fn join<I: Instructions>(cpu: I, number: &[Tile<I>], lane: usize) -> Zeroizing<Box<[u8]>> {
    let limbs = number.as_flattened();
    let mut bytes = Zeroizing::new(vec![0; limbs.len() * I::LIMB_BITS as usize / 8 + 8].into_boxed_slice());
    for (limb, bit) in limbs.iter().zip((0..).step_by(I::LIMB_BITS as usize)) {
        for (byte, part) in bytes[bit / 8..].iter_mut().zip((cpu.lane(*limb, lane) << (bit % 8)).to_le_bytes()) {
            *byte |= part;
        }
    }
    bytes
}

/// Inverts an odd number modulo 2^64. Each of Newton's steps doubles the correct bits, of which it begins with three.
fn inverse(odd: u64) -> u64 {
    (0..5).fold(odd, |inverse, _| inverse.wrapping_mul(2_u64.wrapping_sub(odd.wrapping_mul(inverse))))
}
