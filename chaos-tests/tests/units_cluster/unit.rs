//! Parsing of systemd units, and running a daemon under a unit's restrictions without a service manager.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fmt::Write as _;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use warifu_chaos::must_run;

const SCRIPT: &str = include_str!("confine.sh");
const FILTER: &str = include_str!("confine.c");

/// Settings that take nothing from a daemon that `confine.sh` does not take from every one: they are for the service
/// manager, or need its control groups.
const OF_THE_MANAGER: [&str; 25] = [
    "Type",
    "ExecStart",
    "ExecReload",
    "User",
    "Group",
    "SupplementaryGroups",
    "Restart",
    "RestartSec",
    "RestartPreventExitStatus",
    "TimeoutStopSec",
    "KillSignal",
    "WatchdogSec",
    "WatchdogSignal",
    "NotifyAccess",
    "MemorySwapMax",
    "LimitNOFILE",
    "StateDirectoryMode",
    "RuntimeDirectoryMode",
    "PrivateMounts",
    "ProtectHostname",
    "RemoveIPC",
    "ProtectControlGroups",
    // Without capabilities and devices, and by the filter of calls: clocks, modules and the kernel's log.
    "ProtectClock",
    "ProtectKernelLogs",
    "ProtectKernelModules",
];
/// What `confine.sh` does.
const OF_THE_SCRIPT: [&str; 16] = [
    "LimitCORE",
    "LimitMEMLOCK",
    "StateDirectory",
    "RuntimeDirectory",
    "ReadWritePaths",
    "UMask",
    "NoNewPrivileges",
    "CapabilityBoundingSet",
    "AmbientCapabilities",
    "ProtectSystem",
    "ProtectHome",
    "PrivateTmp",
    "PrivateDevices",
    "ProtectKernelTunables",
    "ProtectProc",
    "ProcSubset",
];
/// What `confine.c` does.
const OF_THE_FILTER: [&str; 9] = [
    "RestrictAddressFamilies",
    "RestrictNamespaces",
    "RestrictRealtime",
    "RestrictSUIDSGID",
    "LockPersonality",
    "MemoryDenyWriteExecute",
    "SystemCallArchitectures",
    "SystemCallFilter",
    "SystemCallErrorNumber",
];

/// What programs read of a machine's settings: users, names, libraries, and where SoftHSM has its tokens.
const ETC: [&str; 10] = [
    "etc/passwd",
    "etc/group",
    "etc/hosts",
    "etc/host.conf",
    "etc/gai.conf",
    "etc/nsswitch.conf",
    "etc/resolv.conf",
    "etc/ld.so.cache",
    "etc/ssl/openssl.cnf",
    "etc/softhsm",
];

/// The settings of a unit's service, each with its values in their order.
pub(crate) struct Unit(BTreeMap<String, Vec<String>>);

/// A daemon's place: what it has of its own on the machine that it believes to be on.
pub(crate) struct Place<'a> {
    /// Where this may be kept; nobody else writes there.
    pub(crate) directory: PathBuf,
    /// Who it is, as a number that no user of this machine has.
    pub(crate) uid: u32,
    /// The program that stands where the unit's does.
    pub(crate) program: &'a Path,
    /// Files below `/etc/warifu`.
    pub(crate) files: Vec<(&'a str, String)>,
    /// Directories, with where the daemon finds them.
    pub(crate) directories: Vec<(PathBuf, PathBuf)>,
}

impl Unit {
    /// Reads a unit. With `options`, those settings count too that are commented out: a `#` without a space after it.
    pub(crate) fn read(text: &str, options: &[&str]) -> anyhow::Result<Self> {
        let (_, service) = text.split_once("\n[Service]\n").context("a service")?;
        let service = service.split("\n[").next().unwrap_or_default();
        let mut settings: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for line in service.lines().filter(|line| !line.is_empty()) {
            let line = match line.strip_prefix('#') {
                Some(option) if options.iter().any(|name| option.starts_with(&format!("{name}="))) => option,
                Some(_) => continue,
                None => line,
            };
            let (name, value) = line.split_once('=').with_context(|| format!("no setting: {line}"))?;
            settings.entry(name.to_owned()).or_default().push(value.to_owned());
        }
        let known = [&OF_THE_MANAGER[..], &OF_THE_SCRIPT, &OF_THE_FILTER].concat();
        let unknown: Vec<&String> = settings.keys().filter(|name| !known.contains(&name.as_str())).collect();
        ensure!(unknown.is_empty(), "nobody says here what these settings take from a daemon: {unknown:?}");
        for option in options {
            ensure!(settings.contains_key(*option), "the unit has no {option}");
        }
        Ok(Self(settings))
    }

    fn all(&self, name: &str) -> String {
        self.0.get(name).map(|values| values.join(" ")).unwrap_or_default()
    }

    /// Makes the place and gives the command that runs the daemon there; the call of a local cluster follows it.
    pub(crate) fn launcher(&self, place: &Place<'_>) -> anyhow::Result<Vec<OsString>> {
        let at = |name: &str| place.directory.join(name);
        for directory in ["bin", "etc", "lib", "run", "dev"] {
            fs::create_dir_all(at(directory))?;
        }
        let needed = ETC.iter().filter(|name| Path::new("/").join(name).exists());
        must_run(Command::new("cp").current_dir("/").args(["-a", "--parents"]).args(needed).arg(&place.directory))?;
        let settings = at("etc/warifu");
        for (name, text) in &place.files {
            let path = settings.join(name);
            fs::create_dir_all(path.parent().context("a directory")?)?;
            fs::write(path, text)?;
        }
        let mut binds = String::new();
        let mut bind = |from: &Path, to: &Path| writeln!(binds, "{} {}", from.display(), to.display());
        for (from, to) in [("etc", "/etc"), ("lib", "/var/lib"), ("run", "/run"), ("bin", "/usr/local/bin")] {
            bind(&at(from), Path::new(to))?;
        }
        let line = self.all("ExecStart");
        let (name, arguments) = line.split_once(' ').context("a program with arguments")?;
        ensure!(!name.contains('/'), "{name}: installed by hand and by a package, it lies in different places");
        let program = format!("/usr/local/bin/{name}");
        fs::write(at("bin").join(name), "")?;
        bind(place.program, Path::new(&program))?;
        for (from, to) in &place.directories {
            let within = to
                .strip_prefix("/etc")
                .map(|path| at("etc").join(path))
                .or_else(|_| to.strip_prefix("/var/lib").map(|path| at("lib").join(path)));
            fs::create_dir_all(within.with_context(|| format!("{} is in no directory of the place", to.display()))?)?;
            bind(from, to)?;
        }
        for (name, parent) in [("StateDirectory", "lib"), ("RuntimeDirectory", "run")] {
            if let Some(directory) = self.0.get(name).and_then(|values| values.first()) {
                fs::create_dir_all(at(parent).join(directory))?;
            }
        }
        fs::write(at("binds"), binds)?;
        self.compile(&place.directory)?;
        for owned in [settings, at("lib"), at("run")].iter().chain(place.directories.iter().map(|(from, _)| from)) {
            must_run(Command::new("chown").args(["-R", &format!("{0}:{0}", place.uid)]).arg(owned))?;
        }

        let mut text = String::new();
        for name in OF_THE_SCRIPT.iter().filter(|name| self.0.contains_key(**name)) {
            writeln!(text, "{name}='{}'", self.all(name))?;
        }
        let groups: Vec<String> =
            self.all("SupplementaryGroups").split_whitespace().map(group).collect::<anyhow::Result<_>>()?;
        writeln!(text, "machine='{}' binds='{}'", place.directory.display(), at("binds").display())?;
        writeln!(
            text,
            "uid={} groups='{}' program='{program}' arguments='{arguments}' confine=/usr/local/bin/confine",
            place.uid,
            groups.join(",")
        )?;
        fs::write(at("settings"), text)?;
        fs::write(at("confine.sh"), SCRIPT)?;
        Ok(["sh".into(), at("confine.sh").into(), at("settings").into()].into())
    }

    /// Compiles the filters of system calls.
    fn compile(&self, directory: &Path) -> anyhow::Result<()> {
        let mut calls = BTreeSet::new();
        for names in self.0.get("SystemCallFilter").into_iter().flatten() {
            let (names, is_taken_away) = names.strip_prefix('~').map_or((names.as_str(), false), |names| (names, true));
            for name in names.split_whitespace() {
                let named = system_calls(name)?;
                if is_taken_away { calls.retain(|call| !named.contains(call)) } else { calls.extend(named) }
            }
        }
        // What systemd permits in any case.
        calls.extend(system_calls("@default")?);
        let known = |call: &String| format!("#ifdef SYS_{call}\nALLOWED(SYS_{call})\n#endif\n");
        fs::write(directory.join("calls.h"), calls.iter().map(known).collect::<String>())?;
        let families = self.all("RestrictAddressFamilies");
        fs::write(
            directory.join("families.h"),
            families.split_whitespace().map(|name| format!("ALLOWED({name})\n")).collect::<String>(),
        )?;
        fs::write(directory.join("confine.c"), FILTER)?;
        let mut compile = Command::new("cc");
        for name in OF_THE_FILTER.iter().filter(|name| self.0.contains_key(**name)) {
            compile.arg(match self.all(name).as_str() {
                error if *name == "SystemCallErrorNumber" => format!("-D{name}={error}"),
                _ => format!("-D{name}"),
            });
        }
        let out = directory.join("bin").join("confine");
        must_run(compile.args(["-std=gnu11", "-Wall", "-Werror", "-o"]).arg(&out).arg(directory.join("confine.c")))?;
        Ok(fs::set_permissions(&out, fs::Permissions::from_mode(0o755))?)
    }
}

/// The calls of a name, which is a call or one of systemd's groups of them, by its own word.
fn system_calls(name: &str) -> anyhow::Result<BTreeSet<String>> {
    if !name.starts_with('@') {
        return Ok([name.to_owned()].into());
    }
    let text = must_run(Command::new("systemd-analyze").args(["syscall-filter", name]));
    let text = text.with_context(|| format!("systemd does not know {name}"))?;
    let mut calls = BTreeSet::new();
    for member in text.lines().skip(1).map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
        calls.extend(system_calls(member)?);
    }
    Ok(calls)
}

fn group(name: &str) -> anyhow::Result<String> {
    let groups = fs::read_to_string("/etc/group")?;
    let id = groups
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(":x:")?.split(':').next().map(str::to_owned));
    id.with_context(|| format!("there is no group {name}"))
}
