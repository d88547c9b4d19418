//! The number by which an applicant and the desk speak of an application.

use std::fmt;

use warifu_pki::folding::half_width;
use warifu_protocol::Sha256;

/// The first 36 bits of an application's identifier in decimal, and two check digits (ISO 7064, MOD 97-10). It has 13
/// digits, so nobody takes it for a My Number, which has 12.
///
/// It is no secret and proves nothing: an application's state is given only for the whole identifier. Two applications
/// can have the same number.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReceiptNumber(u64);

const BITS: usize = 36;
const DIGITS: usize = 13;
/// A Japanese keyboard layout types several of these for a hyphen.
const DASHES: [char; 6] = ['-', 'ー', 'ｰ', '−', '‐', '―'];

impl ReceiptNumber {
    /// Returns the number of the application with this identifier.
    #[must_use]
    pub fn of(id: Sha256) -> Self {
        let first = id.as_bytes().iter().take(8).fold(0, |first, byte| (first << 8) | u64::from(*byte));
        Self(first >> (64 - BITS))
    }

    /// Reads a number in either width, with or without hyphens and spaces. Returns `None` if a digit was misheard.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let typed: String =
            text.chars().map(half_width).filter(|one| !one.is_whitespace() && !DASHES.contains(one)).collect();
        let number = Self(typed.parse::<u64>().ok()? / 100);
        (number.0 >> BITS == 0 && number.digits() == typed).then_some(number)
    }

    /// Returns the hexadecimal digits with which the application's identifier begins.
    #[must_use]
    pub fn id_prefix(self) -> String {
        format!("{:0width$x}", self.0, width = BITS / 4)
    }

    fn digits(self) -> String {
        let shifted = self.0 * 100;
        format!("{:0DIGITS$}", shifted + 98 - shifted % 97)
    }
}

impl fmt::Display for ReceiptNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut digits = self.digits();
        digits.insert(8, '-');
        digits.insert(4, '-');
        f.pad(&digits)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receipt_number_is_read_as_people_type_it() {
        let number = ReceiptNumber::of(Sha256::new([0xff; 32]));
        assert_eq!(number.to_string(), "6871-9476-73570");
        for typed in ["6871947673570", " 6871 9476 73570\n", "６８７１ー９４７６－７３５70"] {
            assert_eq!(ReceiptNumber::parse(typed), Some(number), "{typed}");
        }
        for other in ["", "98", "+000000000098", "18446744073709551615", &ReceiptNumber(1 << BITS).digits()] {
            assert_eq!(ReceiptNumber::parse(other), None, "{other}");
        }
    }

    #[test]
    fn a_misheard_receipt_number_names_no_application() {
        bolero::check!().with_iterations(1000).with_type::<([u8; 32], usize, u8)>().for_each(|(id, place, digit)| {
            let id = Sha256::new(*id);
            let number = ReceiptNumber::of(id);
            assert!(id.to_string().starts_with(&number.id_prefix()));
            let right = number.digits().into_bytes();
            let mut changed = right.clone();
            changed[place % DIGITS] = b'0' + digit % 10;
            let mut swapped = right.clone();
            swapped.swap(place % DIGITS, usize::from(*digit) % DIGITS);
            for heard in [&right, &changed, &swapped] {
                assert_eq!(ReceiptNumber::parse(&String::from_utf8_lossy(heard)), (*heard == right).then_some(number));
            }
        });
    }
}
