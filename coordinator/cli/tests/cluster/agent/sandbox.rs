//! `warifu sandbox` as a process.

use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{self, UnixDatagram};
use std::{env, fs};

use rustix::process::{Pid, Signal, kill_process};

use super::*;

/// A sandbox on free ports. It is killed when it is dropped.
pub(super) struct Sandbox {
    pub(super) directory: PathBuf,
    child: Guarded,
    summary: Value,
    days_ahead: u32,
}

impl Sandbox {
    /// Starts it below `place` with its clock ahead, and waits until it is ready.
    pub(super) fn start(place: &Path, days_ahead: u32) -> anyhow::Result<Self> {
        let (directory, log) = (place.join("sandbox"), place.join("sandbox.log"));
        let mut warifu = command(WARIFU, days_ahead)?;
        warifu.args(["sandbox", "--free-ports", "--json", "--dir"]).arg(&directory);
        let child = warifu.stdout(Stdio::piped()).stderr(File::create(&log)?).spawn()?;
        let mut sandbox = Self { directory, child: Guarded(child), summary: Value::Null, days_ahead };
        let output = BufReader::new(sandbox.child.0.stdout.as_mut().context("its output")?);
        let summary = serde_json::Deserializer::from_reader(output).into_iter::<Value>().next();
        sandbox.summary = summary.with_context(|| fs::read_to_string(log).unwrap_or_default())??;
        Ok(sandbox)
    }

    /// Returns the error of another start in its directory.
    pub(super) fn refusal(&self) -> anyhow::Result<String> {
        let started = Self::start(self.directory.parent().context("a parent")?, self.days_ahead);
        Ok(started.err().context("it started")?.to_string())
    }

    /// Sends a signal, and returns the exit code.
    pub(super) fn end(&mut self, signal: Signal) -> anyhow::Result<Option<i32>> {
        kill_process(Pid::from_child(&self.child.0), signal)?;
        Ok(self.child.0.wait()?.code())
    }

    /// Takes over the block that `warifu_daemon::ports` reserved for the first start, so that no other test gets it.
    pub(super) fn reserve_ports(&self) -> anyhow::Result<Option<UnixDatagram>> {
        let port = self.address("/coordinator/url")?.port();
        let name = format!("warifu-ports-{}", port - (port - warifu_daemon::ports::PORTS.start) % 32);
        Ok(UnixDatagram::bind_addr(&net::SocketAddr::from_abstract_name(name)?).ok())
    }

    /// Returns what every start must have in common.
    pub(super) fn identity(&self) -> anyhow::Result<Vec<String>> {
        let mut all = Vec::from(
            ["cluster", "coordinator", "gateway", "clinic", "pharmacy"].map(|part| self.summary[part].to_string()),
        );
        for file in ["/clinic/token_file", "/pharmacy/token_file", "/pharmacy/gateway_token_file", "/gateway/ca"] {
            all.push(self.read(file)?);
        }
        Ok(all)
    }

    /// Returns a text of its output, by JSON pointer.
    pub(super) fn printed(&self, pointer: &str) -> anyhow::Result<&str> {
        let text = self.summary.pointer(pointer).and_then(Value::as_str);
        text.with_context(|| format!("no {pointer} in {}", self.summary))
    }

    pub(super) fn read(&self, pointer: &str) -> anyhow::Result<String> {
        Ok(fs::read_to_string(self.printed(pointer)?)?)
    }

    pub(super) fn address(&self, pointer: &str) -> anyhow::Result<SocketAddr> {
        Ok(self.printed(pointer)?.split_once("://").context("a URL")?.1.parse()?)
    }

    /// Sends a request to a facility's agent.
    pub(super) fn call(&self, facility: &str, request: &str, body: &Value) -> anyhow::Result<Value> {
        let token = self.read(&format!("/{facility}/token_file"))?;
        Ok(call_at(self.address(&format!("/{facility}/agent"))?, &token, request, body)?.1)
    }

    /// Runs a program in its directory and at its time, with `warifu` on the path. Returns the output.
    pub(super) fn run(&self, program: &str, arguments: &[&str]) -> anyhow::Result<String> {
        let path = format!("{}:{}", Path::new(WARIFU).with_file_name("").display(), env::var("PATH")?);
        let mut command = command(program, self.days_ahead)?;
        Ok(command.args(arguments).env("PATH", path).current_dir(&self.directory).ends(0)?.out)
    }
}

fn command(program: &str, days_ahead: u32) -> anyhow::Result<Command> {
    let mut command = Command::new(program);
    if days_ahead > 0 {
        command.envs(faketime::offset(&format!("+{days_ahead}d"))?).env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
    }
    Ok(command)
}
