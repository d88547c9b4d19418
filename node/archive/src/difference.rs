//! Pieces of CRLs, stored as their difference from earlier ones. A CA's lists change little from one day to the next.
//!
//! A record is cut into chunks at places that depend on its content, so that an added entry moves no other cut. Only chunks
//! that are new in this month are stored. Retention goes by months, so no erasure takes a chunk that a later month needs.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::fmt;

use fastcdc::v2020::FastCDC;
use serde::{Deserialize, Serialize};
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::LOG_ENTRY_BYTES_MAX;
use warifu_protocol::{Blob, Period};

/// The least, the mean and the most bytes of a chunk. An entry of a CRL has about 40.
const CHUNK_BYTES: (usize, usize, usize) = (64, 256, 1024);
/// The chunks that are remembered, in some 30 MB. JPKI's lists have 150,000, and a few thousand new ones a day.
const KNOWN_MAX: usize = 900_000;

/// A record as stretches of new bytes: its own, and those of earlier records.
#[derive(Serialize, Deserialize)]
pub(crate) struct Difference {
    pub(crate) period: Period,
    pub(crate) new: Blob,
    stretches: Vec<Stretch>,
}

#[derive(Serialize, Deserialize)]
struct Stretch {
    /// How many audit entries earlier the record is that has these bytes.
    back: u64,
    offset: u32,
    len: u32,
}

/// The chunks that this month's records have stored since the node started. After a start, each list is stored whole once.
#[derive(Default)]
pub(crate) struct KnownChunks {
    period: Option<Period>,
    /// The position of the audit entry and the offset, by the start of the chunk's SHA-256.
    places: HashMap<[u8; 16], (u64, u32)>,
}

impl fmt::Debug for KnownChunks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KnownChunks({})", self.places.len())
    }
}

impl KnownChunks {
    /// Encodes the record of the audit entry at `position`. If the result is not stored, `self` must be dropped.
    pub(crate) fn difference(&mut self, position: u64, period: Period, record: &[u8]) -> Difference {
        if self.period != Some(period) || self.places.len() >= KNOWN_MAX {
            *self = Self { period: Some(period), places: HashMap::new() };
        }
        let (mut new, mut stretches) = (Vec::new(), Vec::<Stretch>::new());
        for chunk in FastCDC::new(record, CHUNK_BYTES.0, CHUNK_BYTES.1, CHUNK_BYTES.2) {
            let (bytes, len) = (&record[chunk.offset..][..chunk.length], chunk.length as u32);
            let hash = sha256(bytes);
            let &mut (source, offset) =
                self.places.entry(std::array::from_fn(|place| hash[place])).or_insert_with(|| {
                    new.extend_from_slice(bytes);
                    (position, new.len() as u32 - len)
                });
            let back = position - source;
            match stretches.last_mut() {
                Some(last) if last.back == back && last.offset + last.len == offset => last.len += len,
                _ => stretches.push(Stretch { back, offset, len }),
            }
        }
        Difference { period, new: Blob(new), stretches }
    }
}

impl Difference {
    /// Puts the record at `position` together. `new_of` reads the new bytes of an earlier record. Returns `None` if a
    /// stretch lies outside them.
    pub(crate) fn restore<E>(
        self,
        position: u64,
        mut new_of: impl FnMut(u64) -> Result<Vec<u8>, E>,
    ) -> Result<Option<Vec<u8>>, E> {
        let (mut sources, mut record) = (HashMap::from([(0, self.new.0)]), Vec::new());
        for Stretch { back, offset, len } in self.stretches {
            let Some(source) = position.checked_sub(back) else { return Ok(None) };
            let new = match sources.entry(back) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(place) => place.insert(new_of(source)?),
            };
            let stretch = new.get(offset as usize..).and_then(|rest| rest.get(..len as usize));
            match stretch.filter(|bytes| !bytes.is_empty() && record.len() + bytes.len() <= LOG_ENTRY_BYTES_MAX) {
                Some(bytes) => record.extend_from_slice(bytes),
                None => return Ok(None),
            }
        }
        Ok(Some(record))
    }
}
