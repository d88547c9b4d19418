//! Sets of CRLs, packed for upload into the log.
//!
//! A piece holds whole CRLs, one after the other, so that each can be judged as soon as it is there. A CRL that is
//! larger than a piece has pieces of its own. The order of CRLs follows from their hashes: whoever has the same CRLs
//! packs the same pieces.

use std::collections::BTreeMap;

use crate::canonical::sha256;
use crate::limits::CRL_SET_PIECE_BYTES;
use crate::{Blob, OrderCommand, Sha256};

/// Packed CRLs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CrlSet {
    lists: u32,
    pieces: Vec<Vec<u8>>,
}

impl CrlSet {
    /// Packs CRLs in DER, each of them once. They are not looked at.
    pub fn pack<'a>(lists: impl IntoIterator<Item = &'a [u8]>) -> Self {
        let lists: BTreeMap<[u8; 32], &[u8]> = lists.into_iter().map(|der| (sha256(der), der)).collect();
        let (mut pieces, mut is_shared) = (Vec::<Vec<u8>>::new(), false);
        for der in lists.values() {
            let room = pieces.last_mut().filter(|last| is_shared && last.len() + der.len() <= CRL_SET_PIECE_BYTES);
            match room {
                Some(last) => last.extend_from_slice(der),
                None => pieces.extend(der.chunks(CRL_SET_PIECE_BYTES).map(<[u8]>::to_vec)),
            }
            is_shared = der.len() <= CRL_SET_PIECE_BYTES;
        }
        Self { lists: u32::try_from(lists.len()).unwrap_or(u32::MAX), pieces }
    }

    /// The pieces, in order.
    #[must_use]
    pub fn pieces(&self) -> &[Vec<u8>] {
        &self.pieces
    }

    /// The order that announces them, with the certificates of CAs that are not pinned.
    #[must_use]
    pub fn announce(&self, issuers: Vec<Blob>) -> OrderCommand {
        let size = self.pieces.iter().map(|piece| piece.len() as u64).sum();
        let pieces = self.pieces.iter().map(|piece| Sha256::new(sha256(piece))).collect();
        OrderCommand::UpdateCrls { lists: self.lists, size, pieces, issuers }
    }

    /// Bytes of the DER object that begins here, its header among them; `None` where none can begin that holds others.
    #[must_use]
    pub fn object_len(bytes: &[u8]) -> Option<usize> {
        let [0x30, first, rest @ ..] = bytes else { return None };
        let octets = match *first {
            short @ 0..0x80 => return Some(2 + usize::from(short)),
            long => usize::from(long & 0x7f),
        };
        // Four octets name more than any CRL has.
        let length = rest.get(..octets).filter(|length| (1..=4).contains(&length.len()))?;
        length.iter().fold(0_usize, |value, octet| value << 8 | usize::from(*octet)).checked_add(2 + octets)
    }

    /// Takes DER objects that follow each other apart; `None` if they do not fill the bytes.
    #[must_use]
    pub fn objects(mut bytes: &[u8]) -> Option<Vec<&[u8]>> {
        let mut objects = Vec::new();
        while !bytes.is_empty() {
            let (object, rest) = bytes.split_at_checked(Self::object_len(bytes)?)?;
            objects.push(object);
            bytes = rest;
        }
        Some(objects)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A sequence of one octet string.
    fn object(fill: u8, len: usize) -> Vec<u8> {
        let header =
            |tag: u8, len: usize| [&[tag, 0x84][..], &u32::try_from(len).expect("small").to_be_bytes()].concat();
        [header(0x30, len + 6), header(4, len), vec![fill; len]].concat()
    }

    #[test]
    fn packing_splits_only_large_lists_in_any_order() {
        let sizes = [1, 20_000, CRL_SET_PIECE_BYTES * 2 + 9, 30_000, 50_000, CRL_SET_PIECE_BYTES - 12, 17_000, 5];
        let lists: Vec<Vec<u8>> = sizes.iter().zip(0..).map(|(size, fill)| object(fill, *size)).collect();
        let set = CrlSet::pack(lists.iter().map(Vec::as_slice));
        let again = CrlSet::pack(lists.iter().rev().chain(&lists).map(Vec::as_slice));
        assert_eq!(set, again);
        let mut whole = Vec::new();
        let mut unfinished = 0;
        for piece in set.pieces() {
            assert!(!piece.is_empty() && piece.len() <= CRL_SET_PIECE_BYTES);
            if unfinished == 0 && CrlSet::object_len(piece).expect("a list begins") <= piece.len() {
                assert!(CrlSet::objects(piece).is_some());
            } else {
                unfinished =
                    if unfinished == 0 { CrlSet::object_len(piece).expect("a list begins") } else { unfinished }
                        - piece.len();
            }
            whole.extend_from_slice(piece);
        }
        let OrderCommand::UpdateCrls { lists: announced, size, pieces, .. } = set.announce(Vec::new()) else {
            panic!("an announcement")
        };
        assert_eq!((announced as usize, size as usize, pieces.len()), (lists.len(), whole.len(), set.pieces().len()));
        let mut found: Vec<&[u8]> = CrlSet::objects(&whole).expect("whole lists");
        let mut expected: Vec<&[u8]> = lists.iter().map(Vec::as_slice).collect();
        found.sort_unstable();
        expected.sort_unstable();
        assert_eq!(found, expected);
    }

    #[test]
    fn bytes_that_are_no_objects_are_not_taken_apart() {
        for bytes in [
            &[0x30][..],
            &[0x31, 0],
            &[0x30, 0x80],
            &[0x30, 0x85, 0, 0, 0, 0, 1, 0],
            &[0x30, 2, 0],
            &[0x30, 0, 0],
            &[0x30, 0x82, 1],
        ] {
            assert_eq!(CrlSet::objects(bytes), None, "{bytes:02x?}");
        }
        assert_eq!(CrlSet::objects(&[0x30, 0, 0x30, 1, 5]), Some(vec![&[0x30, 0][..], &[0x30, 1, 5]]));
        assert_eq!(CrlSet::objects(&[]), Some(Vec::new()));
    }
}
