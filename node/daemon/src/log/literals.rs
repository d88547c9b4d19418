//! Tells the text that is compiled into this program from text that was made while it runs.
//!
//! A message reaches the log already interpolated, and some consist of an error that may name a holder. Only the place
//! of a text in memory shows that it is a literal, which can name nobody.

use std::fmt::{self, Write as _};
use std::ops::Range;
use std::sync::LazyLock;

/// Stands for the part of a message that is left out.
const OMISSION: &str = "…";

/// The addresses of this program's literals. It is empty where the system does not tell, so that no text counts as one.
static LITERALS: LazyLock<Range<usize>> = LazyLock::new(|| {
    let maps = std::fs::read_to_string("/proc/self/maps").unwrap_or_default();
    let known = OMISSION.as_ptr().addr();
    maps.lines().filter_map(read_only_range).find(|range| range.contains(&known)).unwrap_or_default()
});

/// Reads a line such as `55d0c000-55d0e000 r--p ...`.
fn read_only_range(line: &str) -> Option<Range<usize>> {
    let mut columns = line.split(' ');
    let (start, end) = columns.next()?.split_once('-')?;
    if columns.next()?.contains('w') {
        return None;
    }
    Some(usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?)
}

/// Returns the literal with which a message begins. Later literals are left out too, because an id could be spelt with
/// pieces of a constant alphabet.
pub(super) fn beginning(message: &dyn fmt::Debug) -> String {
    let mut first = FirstLiteral(String::new());
    let is_whole = write!(first, "{message:?}").is_ok();
    if is_whole { first.0 } else { first.0 + OMISSION }
}

/// Takes one literal, and refuses anything else.
struct FirstLiteral(String);

impl fmt::Write for FirstLiteral {
    fn write_str(&mut self, piece: &str) -> fmt::Result {
        if !self.0.is_empty() || !LITERALS.contains(&piece.as_ptr().addr()) {
            return Err(fmt::Error);
        }
        self.0.push_str(piece);
        Ok(())
    }
}
