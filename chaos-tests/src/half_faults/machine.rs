//! A node's machine, whose disks stall and whose wall clock jumps while the node runs. `machine.c` is the other side.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use warifu_protocol::NodeId;
use warifu_testkit::disk::compile_library;
use warifu_trial::cluster::LocalCluster;

use super::Store;

pub(crate) const YEAR_MILLIS: i64 = 365 * 24 * 60 * 60 * 1000;

/// The places of the fields of `struct control`, and its size.
const CLOCK_OFFSET_MILLIS: u64 = 0;
const STALL_MILLIS: u64 = 8;
const STALLED_CALLS: u64 = 16;
const PREFIX: u64 = 24;
const CONTROL_BYTES: u64 = PREFIX + 4096;
const PRELOAD: &str = "LD_PRELOAD";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stall {
    /// No write ends until the stall does.
    Hang,
    /// Each fsync takes this long.
    Slow(Duration),
}

#[derive(Debug)]
pub(crate) struct Machine {
    library: PathBuf,
    control_path: PathBuf,
    control: File,
    data: PathBuf,
    journal: PathBuf,
}

impl Machine {
    /// Compiles the library into `directory`, which must outlive the processes that use it.
    pub(crate) fn build_library(directory: &Path) -> anyhow::Result<PathBuf> {
        compile_library(&directory.join("machine.c"), include_str!("machine.c"))
    }

    /// Makes a machine for each node of a cluster that has not started, and gives each node a journal on a disk of its
    /// own. The caller sets the nodes' environments.
    pub(crate) fn for_each_node(cluster: &LocalCluster, library: &Path) -> anyhow::Result<BTreeMap<NodeId, Self>> {
        // The library compares paths as the kernel gives them.
        let directory = cluster.directory().canonicalize()?;
        let mut machines = BTreeMap::new();
        for node in cluster.genesis().body().nodes.iter().map(|entry| entry.id) {
            let data = cluster.node_directory(node).canonicalize()?.join("data");
            let journal = directory.join(format!("journal-{node}"));
            fs::create_dir(&journal)?;
            cluster.configure_node(node, |config| {
                config.node.journal = Some(journal.clone());
                config.node.allow_backups_on_data_disk = Some(true);
            })?;
            machines.insert(node, Self::new(library, directory.join(format!("machine-{node}")), data, journal)?);
        }
        Ok(machines)
    }

    fn new(library: &Path, control_path: PathBuf, data: PathBuf, journal: PathBuf) -> anyhow::Result<Self> {
        let control =
            File::create_new(&control_path).with_context(|| format!("cannot create {}", control_path.display()))?;
        control.set_len(CONTROL_BYTES)?;
        Ok(Self { library: library.to_owned(), control_path, control, data, journal })
    }

    /// Adds what puts a process on this machine. Its library comes first, so that a stalled call holds no lock of
    /// another one.
    pub(crate) fn environment(&self, mut environment: Vec<(OsString, OsString)>) -> Vec<(OsString, OsString)> {
        let mut libraries = OsString::from(&self.library);
        if let Some(place) = environment.iter().position(|(name, _)| name == PRELOAD) {
            libraries.push(":");
            libraries.push(environment.remove(place).1);
        }
        environment.push((PRELOAD.into(), libraries));
        environment.push(("WARIFU_MACHINE".into(), self.control_path.clone().into()));
        environment
    }

    pub(crate) fn stall(&self, store: Store, stall: Stall) -> anyhow::Result<()> {
        let prefix = match store {
            Store::DataDisk => self.data.clone(),
            Store::State => self.data.join("state.redb"),
            Store::RaftLog => self.data.join("raft"),
            Store::AuditLog => self.data.join("local.redb"),
            Store::Journal => self.journal.clone(),
        };
        let millis = match stall {
            Stall::Hang => u64::MAX,
            Stall::Slow(time) => time.as_millis().try_into()?,
        };
        self.control.write_all_at(&[prefix.as_os_str().as_bytes(), b"\0"].concat(), PREFIX)?;
        self.control.write_all_at(&0_u64.to_ne_bytes(), STALLED_CALLS)?;
        // Last, because the library looks at it first.
        Ok(self.control.write_all_at(&millis.to_ne_bytes(), STALL_MILLIS)?)
    }

    /// Lets the waiting calls go on, and returns how many calls have met the stall.
    pub(crate) fn end_stall(&self) -> anyhow::Result<u64> {
        self.control.write_all_at(&0_u64.to_ne_bytes(), STALL_MILLIS)?;
        self.stalled_calls()
    }

    fn stalled_calls(&self) -> anyhow::Result<u64> {
        let mut count = [0; 8];
        self.control.read_exact_at(&mut count, STALLED_CALLS)?;
        Ok(u64::from_ne_bytes(count))
    }

    /// Sets the wall clock ahead of the true time, or behind it. The clocks that measure time go on as they do.
    pub(crate) fn set_clock(&self, offset_millis: i64) -> anyhow::Result<()> {
        Ok(self.control.write_all_at(&offset_millis.to_ne_bytes(), CLOCK_OFFSET_MILLIS)?)
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use warifu_client::clock::now;
    use warifu_testkit::Wait;

    use super::*;

    fn machine(directory: &Path) -> anyhow::Result<Machine> {
        let directory = directory.canonicalize()?;
        let library = Machine::build_library(&directory)?;
        Machine::new(&library, directory.join("control"), directory.clone(), directory.join("journal"))
    }

    fn command(machine: &Machine, program: &str) -> Command {
        let mut command = Command::new(program);
        command.envs(machine.environment(Vec::new())).current_dir(&machine.data);
        command
    }

    #[test]
    fn stall_blocks_only_hanging_store_until_it_ends() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let machine = machine(directory.path())?;
        fs::write(machine.data.join("state.redb"), "")?;
        fs::write(machine.data.join("local.redb"), "")?;
        machine.stall(Store::AuditLog, Stall::Hang)?;
        assert!(command(&machine, "sync").arg("state.redb").status()?.success());
        assert_eq!(machine.stalled_calls()?, 0);

        let mut waiting = command(&machine, "sync").arg("local.redb").spawn()?;
        let mut has_stalled = || machine.stalled_calls().ok().filter(|calls| *calls > 0);
        Wait::at_most(Duration::from_secs(60)).block_until("a stalled fsync", &mut has_stalled)?;
        std::thread::sleep(Duration::from_millis(200));
        let early = waiting.try_wait()?;
        assert_eq!(machine.end_stall()?, 1);
        assert!(waiting.wait()?.success());
        assert_eq!(early, None);
        Ok(())
    }

    #[test]
    fn the_wall_clock_is_off_by_what_was_set() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let machine = machine(directory.path())?;
        for offset in [YEAR_MILLIS, -YEAR_MILLIS, 0] {
            machine.set_clock(offset)?;
            let shown: i64 =
                String::from_utf8(command(&machine, "date").arg("+%s").output()?.stdout)?.trim().parse()?;
            let error = shown - offset / 1000 - i64::try_from(now().0 / 1000)?;
            assert!(error.abs() < 3600, "{error} s beside an offset of {offset} ms");
        }
        Ok(())
    }
}
