//! A cluster under callgrind whose clock moves only while every thread waits. To its daemons, work takes no time.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;
use std::pin::pin;
use std::time::Duration;

use anyhow::Context as _;
use warifu_testkit::Wait;
use warifu_testkit::proxy::Party;
use warifu_trial::cluster::LocalCluster;

use super::probe::{Command, Probe};

pub(super) const COORDINATOR: Party = Party::Coordinator(0);
/// The real time that one piece of work may take under callgrind on a busy machine.
pub(super) const PATIENCE: Duration = Duration::from_secs(600);
const LOOK_EVERY: Duration = Duration::from_millis(3);
/// The resolution of the daemons' timers.
const TICK: Duration = Duration::from_millis(1);
/// The longest step during a request: well below a hedge, in case a busy thread was overlooked.
const WAITING_STEP_MAX: Duration = Duration::from_millis(10);
/// The clock's first reading. Daemons subtract from it.
const START: Duration = Duration::from_secs(1_000_000);
/// Between the daemons' starts. Timers of the same instant would race, and share a write only in some runs.
const STAGGER: Duration = Duration::from_millis(7);

pub(super) struct Stepped {
    pub(super) cluster: LocalCluster,
    pub(super) probes: BTreeMap<Party, Probe>,
    now: Duration,
}

impl Stepped {
    /// Stops the daemons, and starts them again with the compiled probe.
    pub(super) async fn restart(mut cluster: LocalCluster, library: &Path) -> anyhow::Result<Self> {
        let nodes = Vec::from_iter(cluster.running());
        cluster.kill_coordinator(0);
        nodes.iter().for_each(|node| cluster.stop_node(*node));
        let mut stepped = Self { cluster, probes: BTreeMap::new(), now: START };
        for (number, party) in nodes.into_iter().map(Party::Node).chain([COORDINATOR]).enumerate() {
            let cluster = &mut stepped.cluster;
            let probe = Probe::create(cluster.directory().join(format!("probe-{number}")), stepped.now)?;
            if let Party::Node(node) = party {
                let http = cluster.node_http(node).context("a node has an address")?;
                cluster.move_node(node, http, probe.launcher(library));
                cluster.start_node(node)?;
            } else {
                cluster.wrap_coordinator(0, probe.launcher(library));
                cluster.start_coordinator(0)?;
            }
            stepped.probes.insert(party, probe);
            stepped.settle(Duration::ZERO).await?;
            stepped.run_until(stepped.now + STAGGER).await?;
        }
        Ok(stepped)
    }

    pub(super) const fn now(&self) -> Duration {
        self.now
    }

    /// Has every daemon carry out a command.
    pub(super) async fn tell(&mut self, command: Command) -> anyhow::Result<()> {
        self.probes.values().try_for_each(|probe| probe.send(command))?;
        self.settle(Duration::ZERO).await
    }

    /// Moves the clock from timer to timer, never faster than real time.
    pub(super) async fn run_until(&mut self, end: Duration) -> anyhow::Result<()> {
        while self.now < end {
            let step = self.advance(end)?;
            self.settle(step).await?;
        }
        Ok(())
    }

    /// Waits for a request and for all work that it causes. The clock moves only if the answer needs a timer.
    pub(super) async fn complete<T>(&mut self, request: impl Future<Output = T>) -> anyhow::Result<T> {
        let mut request = pin!(request);
        let mut step = TICK;
        loop {
            {
                let mut settled = pin!(self.settle(step));
                tokio::select! {
                    biased;
                    answer = &mut request => return settled.await.map(|()| answer),
                    outcome = &mut settled => outcome?,
                }
            }
            step = self.advance(self.now + WAITING_STEP_MAX)?;
        }
    }

    /// Moves the clock to the next timer or to `end`, and returns how far that was.
    fn advance(&mut self, end: Duration) -> io::Result<Duration> {
        let next = self.probes.values().try_fold(end, |next, probe| probe.due().map(|due| due.min(next)))?;
        let step = next.saturating_sub(self.now).max(TICK);
        self.now += step;
        self.probes.values().try_for_each(|probe| probe.set_clock(self.now))?;
        for probe in self.probes.values() {
            if probe.due()? <= self.now {
                probe.send(Command::ReadClock)?;
            }
        }
        Ok(step)
    }

    /// Waits until no thread has work, in the daemons or in this process, which has the links and the client.
    async fn settle(&mut self, at_least: Duration) -> anyhow::Result<()> {
        let mut processes = Vec::from_iter(self.cluster.coordinator_process(0));
        processes.extend(self.cluster.running().filter_map(|node| self.cluster.node_process(node)));
        processes.push(std::process::id());
        let watch = move || {
            std::thread::sleep(at_least);
            let watcher = std::fs::canonicalize("/proc/thread-self")?;
            let wait = Wait::at_most(PATIENCE).every(LOOK_EVERY);
            // Twice, because work can pass to a thread that was looked at already. One that ends meanwhile gives an error.
            while processes.iter().chain(&processes).any(|process| is_busy(*process, &watcher).unwrap_or(true)) {
                wait.block().context("the daemons do not come to rest")?;
            }
            anyhow::Ok(())
        };
        tokio::task::spawn_blocking(watch).await??;
        Ok(self.cluster.check_processes()?)
    }
}

fn is_busy(process: u32, watcher: &Path) -> io::Result<bool> {
    // An interrupted run kills its daemons, and cannot end while they are waited for.
    let Ok(threads) = std::fs::read_dir(format!("/proc/{process}/task")) else { return Ok(false) };
    for thread in threads {
        let thread = thread?.path();
        // In proc_pid_stat(5), the state follows the id and a name of at most 15 bytes in brackets.
        let mut stat = [0; 32];
        File::open(thread.join("stat"))?.read_exact(&mut stat)?;
        let state = stat.iter().rposition(|byte| *byte == b')').and_then(|end| stat.get(end + 2));
        if !matches!(state, Some(b'S' | b'Z')) && thread != watcher {
            return Ok(true);
        }
    }
    Ok(false)
}
