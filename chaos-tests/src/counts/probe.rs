//! The driver's side of `probe.c`, for one daemon.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use rustix::fs::{CWD, Mode, mkfifoat};
use warifu_testkit::disk::compile_library;

use super::callgrind;

/// Places in `struct page`.
const NANOS: u64 = 0;
const FLUSHES: u64 = 8;
const DUE: u64 = 16;
const PAGE_BYTES: u64 = 24;

#[derive(Clone, Copy)]
#[repr(u8)]
pub(super) enum Command {
    ReadClock = b't',
    Instrument = b'i',
    /// Writes a profile of everything since the last one.
    Dump = b'd',
}

pub(super) struct Probe {
    /// The path of its files, without their extensions.
    stem: PathBuf,
    page: File,
    pipe: File,
}

pub(super) fn compile(directory: &Path) -> anyhow::Result<PathBuf> {
    compile_library(&directory.join("probe.c"), include_str!("probe.c")).context("install valgrind and a C compiler")
}

impl Probe {
    pub(super) fn create(stem: PathBuf, now: Duration) -> io::Result<Self> {
        let page = File::create_new(stem.with_extension("page"))?;
        page.set_len(PAGE_BYTES)?;
        mkfifoat(CWD, stem.with_extension("pipe"), Mode::RUSR | Mode::WUSR)?;
        let pipe = File::options().read(true).write(true).open(stem.with_extension("pipe"))?;
        let probe = Self { stem, page, pipe };
        probe.set_clock(now)?;
        Ok(probe)
    }

    /// The command that wraps the daemon.
    pub(super) fn launcher(&self, library: &Path) -> Vec<OsString> {
        let mut words = vec![
            "env".to_owned(),
            format!("LD_PRELOAD={}", library.display()),
            format!("WARIFU_PROBE_PAGE={}.page", self.stem.display()),
            format!("WARIFU_PROBE_PIPE={}.pipe", self.stem.display()),
        ];
        words.extend(callgrind::arguments(&self.stem));
        words.push("--instr-atstart=no".to_owned());
        words.into_iter().map(OsString::from).collect()
    }

    pub(super) fn send(&self, command: Command) -> io::Result<()> {
        (&self.pipe).write_all(&[command as u8])
    }

    pub(super) fn set_clock(&self, now: Duration) -> io::Result<()> {
        self.page.write_all_at(&(now.as_nanos() as u64).to_ne_bytes(), NANOS)
    }

    /// The time of the daemon's next timer.
    pub(super) fn due(&self) -> io::Result<Duration> {
        self.read(DUE).map(Duration::from_nanos)
    }

    pub(super) fn flushes(&self) -> io::Result<u64> {
        self.read(FLUSHES)
    }

    /// The profile of a [`Command::Dump`], counted from 1.
    pub(super) fn profile(&self, dump: u32) -> PathBuf {
        self.stem.with_extension(dump.to_string())
    }

    fn read(&self, place: u64) -> io::Result<u64> {
        let mut bytes = [0; 8];
        self.page.read_exact_at(&mut bytes, place)?;
        Ok(u64::from_ne_bytes(bytes))
    }
}
