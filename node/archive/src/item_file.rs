//! The container format of segments and records: numbered items that can be read one by one.
//!
//! | part | bytes |
//! |---|---|
//! | magic, which names the kind of file and its version | 16 |
//! | the items | |
//! | the offset of each item, and of the end of the last | 4 each |
//! | a header, in postcard | |
//! | the number of items, and the length of the header | 4 each |
//! | the start of the SHA-256 of the header and these two numbers | 8 |
//! | the SHA-256 of all bytes before it | 32 |
//!
//! Numbers are little-endian.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;
use warifu_protocol::Sha256;
use warifu_protocol::canonical::{Hasher, sha256};

use crate::error::ArchiveError;
use crate::files::{NewFile, SHARED};

pub(crate) type Magic = [u8; 16];

const TRAILER_BYTES: u64 = 48;
/// The most that is read at once. The largest item, the table of a records file, stays below it.
const READ_BYTES_MAX: u64 = 64 << 20;
/// The size of the pieces in which a whole file is hashed.
const PIECE_BYTES: u64 = 1 << 20;

pub(crate) struct ItemWriter {
    file: NewFile,
    digest: Hasher,
    offsets: Vec<u32>,
    len: u64,
}

impl ItemWriter {
    pub(crate) fn create(path: &Path, magic: &Magic) -> Result<Self, ArchiveError> {
        let file = NewFile::create(path, SHARED)?;
        let mut writer = Self { file, digest: Hasher::default(), offsets: Vec::new(), len: 0 };
        writer.push(magic)?;
        Ok(writer)
    }

    /// Returns the bytes written so far. The caller must finish the file before they reach 4 GiB.
    pub(crate) const fn bytes(&self) -> u64 {
        self.len
    }

    pub(crate) fn push(&mut self, item: &[u8]) -> Result<(), ArchiveError> {
        self.write(item)?;
        self.offsets.push(u32::try_from(self.len).expect("a segment is closed long before it has 4 GiB"));
        Ok(())
    }

    /// Commits the file and returns its checksum.
    pub(crate) fn finish(mut self, header: &impl Serialize) -> Result<Sha256, ArchiveError> {
        let offsets: Vec<u8> = self.offsets.iter().flat_map(|offset| offset.to_le_bytes()).collect();
        let mut tail = postcard::to_vec(header).expect("headers serialize to postcard");
        for number in [self.offsets.len() - 1, tail.len()] {
            tail.extend(u32::try_from(number).expect("a segment has far fewer items").to_le_bytes());
        }
        for part in [offsets.as_slice(), &tail, &sha256(&tail)[..8]] {
            self.write(part)?;
        }
        let checksum = Sha256::new(self.digest.finish());
        self.file.write(checksum.as_bytes())?;
        self.file.commit()?;
        Ok(checksum)
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), ArchiveError> {
        self.digest.update(bytes);
        self.len += bytes.len() as u64;
        self.file.write(bytes)
    }
}

pub(crate) struct ItemReader {
    file: File,
    path: PathBuf,
    len: u64,
    count: u64,
    offsets_at: u64,
}

impl ItemReader {
    /// Opens a file and reads its header, but no item.
    pub(crate) fn open<H: DeserializeOwned>(path: &Path, magic: &Magic) -> Result<(Self, H), ArchiveError> {
        let file = File::open(path).map_err(ArchiveError::io("open", path))?;
        let len = file.metadata().map_err(ArchiveError::io("read", path))?.len();
        let mut reader = Self { file, path: path.to_owned(), len, count: 0, offsets_at: 0 };
        if reader.read(0, magic.len() as u64)? != magic {
            return Err(reader.damaged("it does not begin as a file of this kind and version does"));
        }
        let bad_end = || ArchiveError::damaged(path, "its end is changed or cut off");
        let trailer_at = len.checked_sub(TRAILER_BYTES).ok_or_else(bad_end)?;
        let (count, header_len) = reader.read_pair(trailer_at)?;
        let header_at = trailer_at.checked_sub(header_len).ok_or_else(bad_end)?;
        let tail = reader.read(header_at, trailer_at + 8)?;
        if reader.read(trailer_at + 8, trailer_at + 16)? != sha256(&tail)[..8] {
            return Err(bad_end());
        }
        (reader.count, reader.offsets_at) = (count, header_at.checked_sub(4 * (count + 1)).ok_or_else(bad_end)?);
        Ok((reader, postcard::from_bytes(&tail).map_err(|_| bad_end())?))
    }

    pub(crate) const fn count(&self) -> u64 {
        self.count
    }

    pub(crate) fn item(&self, number: u64) -> Result<Vec<u8>, ArchiveError> {
        if number >= self.count {
            return Err(self.damaged("it has too few items"));
        }
        let (from, to) = self.read_pair(self.offsets_at + 4 * number)?;
        self.read(from, to)
    }

    /// Reads the whole file, and returns its checksum if it matches.
    pub(crate) fn verify(&self) -> Result<Sha256, ArchiveError> {
        let (mut digest, end) = (Hasher::default(), self.len - Sha256::LEN as u64);
        for piece in 0..end.div_ceil(PIECE_BYTES) {
            digest.update(self.read(piece * PIECE_BYTES, end.min((piece + 1) * PIECE_BYTES))?);
        }
        let checksum = Sha256::new(digest.finish());
        if self.read(end, self.len)? != checksum.as_bytes() {
            return Err(self.damaged("it does not match its checksum"));
        }
        Ok(checksum)
    }

    pub(crate) fn damaged(&self, detail: impl Into<String>) -> ArchiveError {
        ArchiveError::damaged(&self.path, detail)
    }

    fn read_pair(&self, at: u64) -> Result<(u64, u64), ArchiveError> {
        let pair = u64::from_le_bytes(self.read(at, at + 8)?.try_into().expect("eight bytes were read"));
        Ok((pair & u64::from(u32::MAX), pair >> 32))
    }

    fn read(&self, from: u64, to: u64) -> Result<Vec<u8>, ArchiveError> {
        let len = to.checked_sub(from).filter(|len| to <= self.len && *len <= READ_BYTES_MAX);
        let len = len.and_then(|len| usize::try_from(len).ok());
        let mut bytes = vec![0; len.ok_or_else(|| self.damaged("it is cut off, or an offset in it is wrong"))?];
        let mut file = &self.file;
        let read = file.seek(SeekFrom::Start(from)).and_then(|_| file.read_exact(&mut bytes));
        read.map_err(ArchiveError::io("read", &self.path))?;
        Ok(bytes)
    }
}
