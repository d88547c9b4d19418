//! Simulated machines for the nodes, coordinators and users of a cluster. Each is a set of namespaces with its own
//! network address, files, users and processes, and disappears when the process that created it exits.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use rustix::process::{Pid, Signal, kill_process};
use warifu_testkit::Wait;

use crate::commands::must_run;

/// Stand-ins for programs that need a real machine, and the script that sets up a simulated one.
const SCRIPTS: &str = "chaos-tests/runbooks/machine";
/// The three programs, as an operator installs them.
const PROGRAMS: [&str; 3] = ["warifu", "warifu-node", "warifu-coordinator"];
/// The network, which nothing else is in.
const NETWORK: &str = "10.73.0";
const BRIDGE: &str = "people";
/// The `/etc/hosts` of all machines, among the files that users carry.
const HOSTS: &str = ".hosts";
/// Time for one machine to be there.
const START_DEADLINE: Duration = Duration::from_secs(30);
/// The directory, shared by all machines, for files that users carry between them.
pub(super) const PEOPLE: &str = "/home/people";

#[derive(Debug)]
pub(super) struct Machines {
    pub(super) people: PathBuf,
    programs: PathBuf,
    directory: PathBuf,
    /// The last part of the address of each machine that has ever run.
    numbers: BTreeMap<String, u8>,
    running: BTreeMap<String, Machine>,
}

#[derive(Debug)]
struct Machine {
    unshare: Child,
    first: i32,
}

impl Drop for Machine {
    fn drop(&mut self) {
        // Fails only when it has ended already. Its first process goes with it, and all others with that.
        let _ = self.unshare.kill();
        let _ = self.unshare.wait();
    }
}

impl Machines {
    /// Starts machines with these names, which others find them under. `programs` has the three programs.
    pub(super) fn start(directory: &Path, checkout: &Path, programs: &Path, names: &[&str]) -> anyhow::Result<Self> {
        let (bin, people) = (directory.join("bin"), directory.join("people"));
        fs::create_dir_all(&bin)?;
        fs::create_dir_all(&people)?;
        for name in PROGRAMS {
            let program = programs.join(name);
            fs::copy(&program, bin.join(name)).with_context(|| {
                format!(
                    "{} is not there: cargo build --release -p warifu -p warifu-node -p warifu-coordinator",
                    program.display()
                )
            })?;
        }
        for entry in fs::read_dir(checkout.join(SCRIPTS))? {
            let entry = entry?;
            fs::copy(entry.path(), bin.join(entry.file_name()))?;
        }
        // The parts of a checkout that the documents copy from.
        let deploy = people.join("deploy");
        fs::create_dir_all(&deploy)?;
        for name in ["config", "debian", "systemd"] {
            run(&["cp", "-r", &checkout.join("deploy").join(name).to_string_lossy(), &deploy.to_string_lossy()])?;
        }
        run(&["ip", "link", "add", BRIDGE, "type", "bridge"])?;
        run(&["ip", "address", "add", &format!("{NETWORK}.254/24"), "dev", BRIDGE])?;
        run(&["ip", "link", "set", BRIDGE, "up"])?;
        fs::write(people.join(HOSTS), "127.0.0.1 localhost\n")?;
        let mut machines = Self {
            people,
            programs: bin,
            directory: directory.to_owned(),
            numbers: BTreeMap::new(),
            running: BTreeMap::new(),
        };
        names.iter().try_for_each(|name| machines.switch_on(name))?;
        Ok(machines)
    }

    /// Boots a machine from its disk, unless it runs. A new one gets an address, and the host name `NAME.example`.
    pub(super) fn switch_on(&mut self, name: &str) -> anyhow::Result<()> {
        if !self.numbers.contains_key(name) {
            let number = u8::try_from(self.numbers.len() + 1)?;
            let mut hosts = fs::File::options().append(true).open(self.people.join(HOSTS))?;
            writeln!(hosts, "{NETWORK}.{number} {name} {name}.example")?;
            self.numbers.insert(name.to_owned(), number);
        }
        if !self.running.contains_key(name) {
            let machine = Machine::start(&self.directory, &self.programs, &self.people, name, self.numbers[name])?;
            self.running.insert(name.to_owned(), machine);
            ensure!(
                self.at(name)?.args(["systemctl", "default"]).status()?.success(),
                "`{name}` cannot start its units"
            );
        }
        Ok(())
    }

    /// Ends all processes and mounts of a machine at once, if it runs.
    pub(super) fn switch_off(&mut self, name: &str) -> anyhow::Result<()> {
        let number = self.numbers.get(name).with_context(|| format!("there is no machine `{name}`"))?;
        let Some(mut machine) = self.running.remove(name) else { return Ok(()) };
        run(&["ip", "link", "delete", &format!("line{number}")])?;
        // The kernel kills all others when the first process exits. `unshare` ends last, which frees the volumes.
        kill_process(Pid::from_raw(machine.first).context("its first process")?, Signal::TERM)?;
        machine.unshare.wait()?;
        Ok(())
    }

    pub(super) fn running(&self) -> impl Iterator<Item = &str> {
        self.running.keys().map(String::as_str)
    }

    pub(super) fn install(&self, name: &str, script: &str) -> anyhow::Result<()> {
        let file = self.programs.join(name);
        fs::write(&file, script)?;
        Ok(fs::set_permissions(file, fs::Permissions::from_mode(0o755))?)
    }

    /// The command that runs a program at a machine.
    pub(super) fn at(&self, name: &str) -> anyhow::Result<Command> {
        let machine = self.running.get(name).with_context(|| format!("no machine `{name}` runs"))?;
        let mut command = Command::new("nsenter");
        command.args(["--target", &machine.first.to_string(), "--mount", "--uts", "--net", "--pid", "--root", "--wd"]);
        command.env_clear().env("PATH", "/usr/local/bin:/usr/bin:/usr/sbin:/bin:/sbin");
        // The walk must not turn off the swap of the machine that runs it.
        command.env("WARIFU_ALLOW_UNPROTECTED_MEMORY", "1");
        command.env("HOME", PEOPLE).env("SHELL", "/bin/bash").env("TERM", "xterm").env("LANG", "C.UTF-8");
        Ok(command)
    }
}

impl Machine {
    fn start(directory: &Path, bin: &Path, people: &Path, name: &str, number: u8) -> anyhow::Result<Self> {
        let place = directory.join(name);
        fs::create_dir_all(&place)?;
        let mut unshare = Command::new("unshare");
        unshare.args(["--net", "--mount", "--pid", "--uts", "--fork", "--kill-child", "bash"]);
        unshare.arg(bin.join("start.sh")).arg(&place).arg(name).arg(bin).arg(people);
        let mut unshare =
            unshare.stdin(Stdio::null()).stdout(Stdio::null()).spawn().context("unshare of util-linux")?;
        let wait = Wait::at_most(START_DEADLINE).every(Duration::from_millis(20));
        while !place.join("ready").exists() {
            ensure!(unshare.try_wait()?.is_none() && wait.block().is_ok(), "the machine `{name}` cannot be made");
        }
        fs::remove_file(place.join("ready"))?;
        let id = unshare.id();
        let children = fs::read_to_string(format!("/proc/{id}/task/{id}/children"))?;
        let first = children.split_whitespace().next().context("its first process")?.parse()?;
        let machine = Self { unshare, first };
        let (line, network) = (format!("line{number}"), first.to_string());
        run(&["ip", "link", "add", &line, "type", "veth", "peer", "name", "eth0", "netns", &network])?;
        run(&["ip", "link", "set", &line, "master", BRIDGE, "up"])?;
        for arguments in [
            &["address", "add", &format!("{NETWORK}.{number}/24"), "dev", "eth0"][..],
            // The neighbours remember this address while the machine is off.
            &["link", "set", "eth0", "address", &format!("02:00:00:00:00:{number:02x}"), "up"],
            &["link", "set", "lo", "up"],
        ] {
            run(&[&["nsenter", "--target", &network, "--net", "ip"], arguments].concat())?;
        }
        Ok(machine)
    }
}

fn run(words: &[&str]) -> anyhow::Result<()> {
    must_run(Command::new(words[0]).args(&words[1..])).map(drop)
}
