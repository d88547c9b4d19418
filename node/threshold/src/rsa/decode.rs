//! Strict reading of encodings: exact lengths, one form for each value.

use super::public_key::PublicKeyError;
use super::sites::{Members, MembersError, SiteSet, SiteSetError};

/// A malformed encoding. The fault lies with its sender or its storage, so a retry does not help.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum DecodeError {
    /// Too short, too long, or of a length that no valid encoding has.
    #[error("{what}: {length} bytes is not a valid length")]
    Length {
        /// The value that was being decoded.
        what: &'static str,
        /// How long it was.
        length: usize,
    },
    /// Written by another version of this program.
    #[error("{what}: version {version} is not supported; a newer binary may have written it")]
    Version {
        /// The value that was being decoded.
        what: &'static str,
        /// The version that the encoding states.
        version: u8,
    },
    /// A number outside its range, or a list that does not fit the rest.
    #[error("{what}: {field} is out of range")]
    Range {
        /// The value that was being decoded.
        what: &'static str,
        /// The field that is out of range.
        field: &'static str,
    },
    /// An invalid set of nodes.
    #[error("invalid set of nodes: {0}")]
    SiteSet(#[from] SiteSetError),
    /// An unsupported threshold or number of members.
    #[error(transparent)]
    Members(#[from] MembersError),
    /// An unsupported modulus.
    #[error(transparent)]
    PublicKey(#[from] PublicKeyError),
}

pub(super) struct Reader<'a> {
    what: &'static str,
    length: usize,
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    pub(super) const fn new(what: &'static str, bytes: &'a [u8]) -> Self {
        Self { what, length: bytes.len(), rest: bytes }
    }

    /// An error for a number that is outside its range.
    pub(super) const fn range(&self, field: &'static str) -> DecodeError {
        DecodeError::Range { what: self.what, field }
    }

    /// An error for an encoding that is too long or too short.
    pub(super) const fn length(&self) -> DecodeError {
        DecodeError::Length { what: self.what, length: self.length }
    }

    /// Returns the number of bytes left.
    pub(super) const fn left(&self) -> usize {
        self.rest.len()
    }

    pub(super) fn bytes(&mut self, count: usize) -> Result<&'a [u8], DecodeError> {
        let (taken, rest) = self.rest.split_at_checked(count).ok_or_else(|| self.length())?;
        self.rest = rest;
        Ok(taken)
    }

    pub(super) fn array<const LEN: usize>(&mut self) -> Result<[u8; LEN], DecodeError> {
        let (taken, rest) = self.rest.split_first_chunk().ok_or_else(|| self.length())?;
        self.rest = rest;
        Ok(*taken)
    }

    pub(super) fn version(&mut self, known: u8) -> Result<(), DecodeError> {
        let [version] = self.array()?;
        if version == known { Ok(()) } else { Err(DecodeError::Version { what: self.what, version }) }
    }

    pub(super) fn site_set(&mut self) -> Result<SiteSet, DecodeError> {
        let [count] = self.array()?;
        let sites = self.bytes(2 * usize::from(count))?;
        Ok(SiteSet::from_numbers(sites.as_chunks().0.iter().copied().map(u16::from_be_bytes))?)
    }

    pub(super) fn members(&mut self) -> Result<Members, DecodeError> {
        let [threshold] = self.array()?;
        Ok(Members::new(threshold, self.site_set()?)?)
    }

    pub(super) fn end(self) -> Result<(), DecodeError> {
        if self.rest.is_empty() { Ok(()) } else { Err(self.length()) }
    }
}
