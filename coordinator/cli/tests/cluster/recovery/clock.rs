//! A clock that a test sets for itself and for every process that it starts.

use std::path::PathBuf;
use std::process::Command;
use std::{env, fs};

use anyhow::{Context as _, ensure};
use warifu_client::clock::now;
use warifu_protocol::UnixMillis;

use crate::cluster::agent::faketime;

const FILE_VARIABLE: &str = "FAKETIME_TIMESTAMP_FILE";
const HOUR_SECONDS: u64 = 3600;
const DAY_SECONDS: u64 = 24 * HOUR_SECONDS;

pub(super) struct Clock {
    file: PathBuf,
    /// The seconds from the test's start to the next midnight in Japan, at which day 0 begins.
    to_midnight: u64,
}

impl Clock {
    /// Runs the calling test again under libfaketime. That run gets the clock, and this one `None` once it has passed.
    pub(super) fn take_over() -> anyhow::Result<Option<Self>> {
        if let Some(file) = env::var_os(FILE_VARIABLE) {
            let to_midnight = DAY_SECONDS - now().plus(UnixMillis::JAPAN_MILLIS).as_secs() % DAY_SECONDS;
            return Ok(Some(Self { file: file.into(), to_midnight }));
        }
        let directory = tempfile::tempdir()?;
        let file = directory.path().join("clock");
        fs::write(&file, "+0\n")?;
        let status = Command::new(env::current_exe()?)
            .arg(std::thread::current().name().context("the test's thread has no name")?)
            .args(["--exact", "--include-ignored", "--nocapture"])
            .env("LD_PRELOAD", faketime().context("no libfaketime")?.with_file_name("libfaketimeMT.so.1"))
            .envs([("FAKETIME_NO_CACHE", "1"), ("FAKETIME_DONT_FAKE_MONOTONIC", "1")])
            .env(FILE_VARIABLE, &file)
            .status()?;
        ensure!(status.success(), "the test has failed under its own clock");
        ensure!(fs::read_to_string(file)? != "+0\n", "the test has not run under its own clock");
        Ok(None)
    }

    /// Jumps to this hour in Japan, plus the time that the test has taken so far.
    pub(super) fn set(&self, day: u64, hour: u64) -> anyhow::Result<()> {
        let next = self.file.with_extension("next");
        fs::write(&next, format!("+{}\n", self.to_midnight + day * DAY_SECONDS + hour * HOUR_SECONDS))?;
        Ok(fs::rename(next, &self.file)?)
    }
}
