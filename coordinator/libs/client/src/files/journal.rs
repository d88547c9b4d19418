//! An append-only file of lines, each durable before it is acted on.

use std::fs::File;
use std::io::{self, Seek as _, SeekFrom, Write as _};
use std::path::PathBuf;

use super::{FileError, MODE_SECRET, replace, system};

/// Preallocated empty lines. A write that extends a file also waits for the file system's own journal.
const ROOM_BYTES: usize = 64 * 1024;

/// An open journal. Readers stop at the first line that is empty or truncated.
#[derive(Debug)]
pub struct Journal {
    path: PathBuf,
    file: File,
    /// The offset of the next line, which overwrites whatever a failed write left.
    end: u64,
    /// Empty lines after that.
    room: usize,
}

impl Journal {
    /// Creates an empty journal that only its owner can read, replacing any existing one.
    pub fn start(path: PathBuf) -> Result<Self, FileError> {
        replace(&path, b"", MODE_SECRET)?;
        let file = File::options().write(true).open(&path).map_err(|source| system("open", &path, source))?;
        Ok(Self { path, file, end: 0, room: 0 })
    }

    /// Adds whole lines, durably when this returns.
    pub fn append(&mut self, lines: &[u8]) -> Result<(), FileError> {
        self.write(lines).map_err(|source| system("write", &self.path, source))
    }

    fn write(&mut self, lines: &[u8]) -> io::Result<()> {
        self.file.seek(SeekFrom::Start(self.end))?;
        self.file.write_all(lines)?;
        let left = self.room.checked_sub(lines.len());
        if left.is_none() {
            self.file.write_all(&vec![b'\n'; ROOM_BYTES])?;
        }
        self.file.sync_data()?;
        self.end += lines.len() as u64;
        self.room = left.unwrap_or(ROOM_BYTES);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appends_fill_preallocated_space_before_growing() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("journal");
        let (mut journal, mut all) = (Journal::start(path.clone()).expect("starts"), Vec::new());
        let room_after = [9, 9, ROOM_BYTES - 9, 2, 2 * ROOM_BYTES].map(|bytes| {
            let line = [vec![b'x'; bytes - 1], vec![b'\n']].concat();
            journal.append(&line).expect("writes");
            all.extend(line);
            let written = std::fs::read(&path).expect("reads");
            assert!(written.trim_ascii_end() == all.trim_ascii_end(), "after a line of {bytes} bytes");
            written.len() - all.len()
        });
        assert_eq!(room_after, [ROOM_BYTES, ROOM_BYTES - 9, 0, ROOM_BYTES, ROOM_BYTES]);
    }
}
