//! A clock that a test sets for itself and for every process that it starts.

use std::path::PathBuf;
use std::process::Command;
use std::{env, fs};

use anyhow::ensure;
use warifu_client::clock::now;
use warifu_protocol::UnixMillis;
use warifu_testkit::this_test;

use crate::cluster::faketime;

const HOUR_SECONDS: u64 = 3600;
const DAY_SECONDS: u64 = 24 * HOUR_SECONDS;

pub(super) struct Clock {
    file: PathBuf,
    /// The seconds from the test's start to the next midnight in Japan, at which day 0 begins.
    to_midnight: u64,
}

impl Clock {
    /// Runs the calling test again under libfaketime. That run gets the clock, at hour 1 of day 0, and this one
    /// `None` once it has passed.
    pub(super) fn take_over() -> anyhow::Result<Option<Self>> {
        if let Some(file) = env::var_os(faketime::FILE_VARIABLE) {
            let to_midnight = DAY_SECONDS - now().plus(UnixMillis::JAPAN_MILLIS).as_secs() % DAY_SECONDS;
            let clock = Self { file: file.into(), to_midnight };
            clock.set(0, 1)?;
            return Ok(Some(clock));
        }
        let directory = tempfile::tempdir()?;
        let file = directory.path().join("clock");
        fs::write(&file, "+0\n")?;
        let test = this_test();
        let status = Command::new(&test[0]).args(&test[1..]).envs(faketime::from_file(&file)?).status()?;
        ensure!(status.success(), "the test has failed under its own clock");
        ensure!(fs::read_to_string(file)? != "+0\n", "the test has not run under its own clock");
        Ok(None)
    }

    /// Jumps to this hour in Japan, plus the time that the test has taken so far.
    pub(super) fn set(&self, day: u64, hour: u64) -> anyhow::Result<()> {
        faketime::set(&self.file, &format!("+{}\n", self.to_midnight + day * DAY_SECONDS + hour * HOUR_SECONDS))
    }
}
