//! Products of numbers, one tile of limbs at a time.
//!
//! Each tile of a product is the sum of a_i b_j over a range of places, where i ascends and j descends. These are the
//! *crosswise* products of that range. If the instructions take differences, Karatsuba's identity makes one of each two:
//!
//! a_i b_j + a_j b_i = (a_i - a_j)(b_j - b_i) + a_i b_i + a_j b_j
//!
//! The *diagonal* products a_i b_i serve many tiles, so the caller then adds those of the range itself. A sum may wrap
//! around on the way to its true value.

use super::instructions::Instructions;

/// The limbs that are multiplied at a time. Their sums of products fill AVX2's 16 registers.
pub(super) const TILE: usize = 5;

/// Writes out a loop over the limbs of a tile. The compiler would keep the loop and its sums in memory, at three times the cost.
macro_rules! for_each_limb {
    ($limb:ident, $body:block) => {
        for_each_limb!($limb, $body, 0 1 2 3 4)
    };
    ($limb:ident, $body:block, $($place:literal)*) => {
        $({
            let $limb: usize = $place;
            $body
        })*
    };
}

pub(super) type Tile<I> = [<I as Instructions>::Vector; TILE];

/// The columns of one tile and the next.
pub(super) type Columns<I> = [<I as Instructions>::Vector; 2 * TILE];

/// Sums of products. The two parts of the products are kept apart, so that fewer instructions wait for each other.
#[derive(Clone)]
pub(super) struct Sums<I: Instructions> {
    cpu: I,
    pub(super) low: Columns<I>,
    high: Columns<I>,
}

impl<I: Instructions> Sums<I> {
    #[inline(always)]
    pub(super) fn new(cpu: I) -> Self {
        Self { cpu, low: [cpu.splat(0); _], high: [cpu.splat(0); _] }
    }

    #[inline(always)]
    pub(super) fn add_limbs(&mut self, tile: Option<&Tile<I>>) {
        let Some(tile) = tile else { return };
        for (sum, limb) in self.low.iter_mut().zip(tile) {
            *sum = self.cpu.add(*sum, *limb);
        }
    }

    /// Subtracts sums of products, whose last column is empty.
    #[inline(always)]
    pub(super) fn subtract(&mut self, columns: &Columns<I>) {
        for (sum, column) in self.low.iter_mut().zip(&columns[..2 * TILE - 1]) {
            *sum = self.cpu.subtract(*sum, *column);
        }
    }

    #[inline(always)]
    pub(super) fn add_product(&mut self, left: &Tile<I>, right: &Tile<I>) {
        self.add_some_products(|row| left[row], *right, |_, _| true);
    }

    /// Adds the crosswise products of two ranges of one length. With differences, it leaves out the diagonal ones, and so
    /// has nothing to add for a middle tile.
    #[inline(always)]
    pub(super) fn add_crosswise(&mut self, mut left: &[Tile<I>], right: &[Tile<I>]) {
        let (cpu, mut right) = (self.cpu, &right[..left.len()]);
        if !I::TAKES_DIFFERENCES {
            for (left, right) in left.iter().zip(right.iter().rev()) {
                self.add_product(left, right);
            }
            return;
        }
        while let ([a_i, left_inner @ .., a_j], [b_i, right_inner @ .., b_j]) = (left, right) {
            self.add_some_products(
                #[inline(always)]
                |row| cpu.subtract(a_i[row], a_j[row]),
                difference(cpu, b_j, b_i),
                |_, _| true,
            );
            (left, right) = (left_inner, right_inner);
        }
    }

    /// As [`Self::add_crosswise`] for a range with itself, but each product of two different limbs is computed once. The
    /// sums must be empty, except for the diagonal products that differences need.
    #[inline(always)]
    pub(super) fn begin_crosswise_square(&mut self, mut tiles: &[Tile<I>]) {
        while let [a_i, inner @ .., a_j] = tiles {
            if I::TAKES_DIFFERENCES {
                self.join_square(difference(self.cpu, a_i, a_j), I::subtract);
            } else {
                self.add_product(a_i, a_j);
            }
            tiles = inner;
        }
        if I::TAKES_DIFFERENCES {
            return;
        }
        if let [middle] = tiles {
            self.add_some_products(|row| middle[row], *middle, |row, column| row < column);
            self.double();
            self.add_some_products(|row| middle[row], *middle, |row, column| row == column);
        } else {
            self.double();
        }
    }

    /// Needs instructions that take differences.
    #[inline(always)]
    pub(super) fn add_square(&mut self, tile: &Tile<I>) {
        self.join_square(*tile, I::add);
    }

    /// Adds or subtracts the square of a tile. Instructions that take differences also take twice a limb.
    #[inline(always)]
    fn join_square(&mut self, tile: Tile<I>, join: impl Fn(I, I::Vector, I::Vector) -> I::Vector) {
        let Self { cpu, ref mut low, .. } = *self;
        for_each_limb!(row, {
            let twice = cpu.in_order(cpu.add(tile[row], tile[row]));
            for_each_limb!(column, {
                if row <= column {
                    let product = cpu.add_low(cpu.splat(0), if row < column { twice } else { tile[row] }, tile[column]);
                    low[row + column] = cpu.in_order(join(cpu, low[row + column], product));
                }
            });
        });
    }

    /// Each limb of the left tile is read when its row begins, so that only the right one takes registers.
    #[inline(always)]
    fn add_some_products(
        &mut self,
        left: impl Fn(usize) -> I::Vector,
        right: Tile<I>,
        is_wanted: impl Fn(usize, usize) -> bool,
    ) {
        let Self { cpu, low, high } = self;
        for_each_limb!(row, {
            let left = left(row);
            for_each_limb!(column, {
                if is_wanted(row, column) {
                    low[row + column] = cpu.in_order(cpu.add_low(low[row + column], left, right[column]));
                    high[row + column + 1] = cpu.add_high(high[row + column + 1], left, right[column]);
                }
            });
        });
    }

    #[inline(always)]
    fn double(&mut self) {
        for column in 0..2 * TILE {
            self.low[column] = self.cpu.add(self.low[column], self.low[column]);
            self.high[column] = self.cpu.add(self.high[column], self.high[column]);
        }
    }

    /// Adds up both parts, and what the tile before has carried into this one.
    #[inline(always)]
    pub(super) fn columns(mut self, carried: &Tile<I>) -> Columns<I> {
        for (low, high) in self.low.iter_mut().zip(&self.high) {
            *low = self.cpu.add(*low, *high);
        }
        self.add_limbs(Some(carried));
        self.low
    }
}

#[inline(always)]
fn difference<I: Instructions>(cpu: I, left: &Tile<I>, right: &Tile<I>) -> Tile<I> {
    let mut difference = *left;
    for_each_limb!(limb, { difference[limb] = cpu.in_order(cpu.subtract(left[limb], right[limb])) });
    difference
}

/// Finds the next tile of Montgomery's quotient, whose product with N clears the lower half of the columns.
#[inline(always)]
pub(super) fn clear_columns<I: Instructions>(
    cpu: I,
    columns: &mut Columns<I>,
    quotient: &mut Tile<I>,
    modulus: &Tile<I>,
    inverse: I::Vector,
) {
    for_each_limb!(column, {
        let digit = cpu.limb(cpu.add_low(cpu.splat(0), columns[column], inverse));
        quotient[column] = digit;
        for_each_limb!(limb, {
            columns[column + limb] = cpu.add_low(columns[column + limb], digit, modulus[limb]);
            columns[column + limb + 1] = cpu.add_high(columns[column + limb + 1], digit, modulus[limb]);
        });
        columns[column + 1] = cpu.add(columns[column + 1], cpu.carry(columns[column]));
    });
}
