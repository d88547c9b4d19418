//! CRL numbers.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A CRLNumber: up to 20 octets (RFC 5280 section 5.2.3), in numeric order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct CrlNumber([u8; Self::OCTETS_MAX]);

impl CrlNumber {
    /// Most octets.
    pub const OCTETS_MAX: usize = 20;

    /// From the octets of a number that is not negative; `None` for more than [`Self::OCTETS_MAX`].
    #[must_use]
    pub fn new(magnitude: &[u8]) -> Option<Self> {
        let mut octets = [0; Self::OCTETS_MAX];
        let start = octets.len().checked_sub(magnitude.len())?;
        octets.get_mut(start..)?.copy_from_slice(magnitude);
        Some(Self(octets))
    }

    /// The number, if it fits.
    #[must_use]
    pub fn to_u64(self) -> Option<u64> {
        let (high, low) = self.0.split_at(Self::OCTETS_MAX - size_of::<u64>());
        high.iter().all(|octet| *octet == 0).then(|| low.iter().fold(0, |value, octet| value << 8 | u64::from(*octet)))
    }
}

impl From<u64> for CrlNumber {
    fn from(number: u64) -> Self {
        let mut octets = [0; Self::OCTETS_MAX];
        octets.iter_mut().rev().zip(number.to_le_bytes()).for_each(|(octet, given)| *octet = given);
        Self(octets)
    }
}

/// Decimal.
impl fmt::Display for CrlNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mut left, mut digits) = (self.0, Vec::new());
        while digits.is_empty() || left.iter().any(|octet| *octet != 0) {
            let mut rest = 0_u16;
            for octet in &mut left {
                let value = rest << 8 | u16::from(*octet);
                // Below 256, since the rest is below ten.
                *octet = (value / 10) as u8;
                rest = value % 10;
            }
            digits.push(char::from(b'0' + rest as u8));
        }
        f.pad_integral(true, "", &digits.iter().rev().collect::<String>())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_any_length_order_numerically() {
        let long = CrlNumber::new(&[0x7a; 20]).expect("20 octets");
        let nine = CrlNumber::new(&[1, 0, 0, 0, 0, 0, 0, 0, 0]).expect("9 octets");
        assert!(CrlNumber::from(u64::MAX) < nine && nine < long && CrlNumber::from(0) < CrlNumber::from(1));
        assert_eq!((CrlNumber::from(u64::MAX).to_u64(), nine.to_u64()), (Some(u64::MAX), None));
        assert_eq!(CrlNumber::new(&[0; 21]), None);
        assert_eq!(CrlNumber::new(&[0x12, 0x34]), Some(CrlNumber::from(0x1234)));
        assert_eq!(
            (CrlNumber::from(0).to_string(), CrlNumber::from(1_200).to_string()),
            ("0".to_owned(), "1200".to_owned())
        );
        assert_eq!(nine.to_string(), "18446744073709551616");
    }
}
