//! Finds pieces of known secrets in bytes.

use std::collections::HashMap;

/// One limb or saved register. A match of this length by chance is less likely than 1 in 10,000 runs.
const WINDOW: usize = 8;

pub(super) struct Search {
    /// The number of the secret that each window is from.
    windows: HashMap<[u8; WINDOW], usize>,
    /// Whether any window begins with these three bytes, which spares most lookups.
    prefixes: Vec<bool>,
}

impl Search {
    /// Takes each secret in both byte orders, and as the 32-bit words in which SHA-256 computes.
    pub(super) fn new<'a>(secrets: impl IntoIterator<Item = &'a [u8]>) -> Self {
        let mut search = Self { windows: HashMap::new(), prefixes: vec![false; 1 << 24] };
        for (number, secret) in secrets.into_iter().enumerate() {
            // Padding would match anywhere.
            let given = Vec::from_iter(secret.iter().copied().skip_while(|byte| *byte == 0));
            let reversed = Vec::from_iter(given.iter().rev().copied());
            let words = Vec::from_iter(reversed.chunks(4).rev().flatten().copied());
            for form in [given, reversed, words] {
                for window in form.array_windows::<WINDOW>() {
                    search.prefixes[prefix(window)] = true;
                    search.windows.insert(*window, number);
                }
            }
        }
        search
    }

    /// Returns the secret's number and the length of each piece. Windows that touch make one piece.
    pub(super) fn pieces(&self, bytes: &[u8]) -> Vec<(usize, usize)> {
        let mut pieces: Vec<(usize, usize)> = Vec::new();
        let mut end = 0;
        for (at, window) in bytes.array_windows::<WINDOW>().enumerate() {
            if !self.prefixes[prefix(window)] {
                continue;
            }
            let Some(&number) = self.windows.get(window) else { continue };
            match pieces.last_mut() {
                Some((last, length)) if *last == number && at <= end => *length += at + WINDOW - end,
                _ => pieces.push((number, WINDOW)),
            }
            end = at + WINDOW;
        }
        pieces
    }
}

const fn prefix(window: &[u8; WINDOW]) -> usize {
    (u64::from_le_bytes(*window) & 0xff_ffff) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pieces(bytes: &[u8]) -> Vec<(usize, usize)> {
        let padded = [vec![0_u8; 16], Vec::from_iter(101..=132_u8)].concat();
        Search::new([Vec::from_iter(1..=32_u8).as_slice(), padded.as_slice()]).pieces(bytes)
    }

    #[test]
    fn pieces_are_found_in_any_order_or_position() {
        let bytes = Vec::from_iter((3..=10_u8).chain([0]).chain(1..=32).chain((110..=120).rev()));
        assert_eq!(pieces(&bytes), [(0, 8), (0, 32), (1, 11)]);
        assert_eq!(pieces(&[4, 3, 2, 1, 8, 7, 6, 5]), [(0, 8)]);
    }

    #[test]
    fn padding_or_short_pieces_do_not_match() {
        assert!(pieces(&Vec::from_iter([0_u8; 20].into_iter().chain(101..=107).chain([0]))).is_empty());
    }
}
