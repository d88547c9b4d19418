//! Each change to the state directory of an agent and a gateway fails in turn, with restarts between.

use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::sync::{Arc, mpsc};

use parking_lot::RwLock;
use warifu_protocol::health::KeyAlgorithm;
use warifu_testkit::disk::{Disk, Fault, Loss, Occasion, Shim};
use warifu_testkit::ensure_eq;

use super::hospital::{CLINIC, Hospital, Served, contents, has_secrets};
use super::*;
use crate::cluster::lies::relay::Relay;

#[tokio::test(flavor = "multi_thread")]
async fn guarantees_hold_when_sampled_writes_fail() -> anyhow::Result<()> {
    fail_in_turn(31).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs some minutes"]
async fn every_write_fails_in_turn() -> anyhow::Result<()> {
    fail_in_turn(1).await
}

async fn fail_in_turn(stride: usize) -> anyhow::Result<()> {
    let run = crate::cluster::running_under(patient()).await?;
    let (doctor, hospital) = (run.holder("dr-1", DOCTOR).await?, Hospital::of(&run)?);
    let _machine = hospital.start_machine()?;
    let shim = Shim::build(&hospital.directory)?;
    for (noun, config) in [
        ("terminal", configure(&run, "clinic", &[(&doctor, true)])?),
        ("gateway", hospital.directory.join("gateway.toml")),
    ] {
        let mut subject = Subject::start(&shim, &hospital, &doctor, noun, config)?;
        let changes = subject.day()?;
        // A single failure is met by a retry, and a lasting one by a restart.
        for (place, is_lasting) in (0..changes).flat_map(|place| [(place, false), (place, true)]).step_by(stride) {
            subject.is_lasting = is_lasting;
            subject.fail_at(place + 1, is_lasting)?;
            subject.day().with_context(|| format!("{noun}, change {place}, lasting: {is_lasting}"))?;
        }
        writeln!(std::io::stderr(), "{noun}: {changes} changes a day, {} failed steps", subject.failures)?;
        ensure!(subject.failures > 0, "no write failed");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_a_login_or_a_logout_overtakes_repeats_nothing() -> anyhow::Result<()> {
    let mut run = crate::cluster::running_under(patient()).await?;
    // The request of an RSA key would expire while the test waits.
    run.algorithm = KeyAlgorithm::Ed25519;
    let relay = Relay::for_client(&run.cluster, LocalCluster::CLIENT_CLINIC)?;
    let (doctor, hospital) =
        (&run.holder("dr-1", "Medical Doctor").await?, &Hospital::configure(&run, "hospital", &relay.url())?);
    let config = configure(&run, "clinic", &[(doctor, true)])?;
    replace_in(&config, &run.cluster.url(), &relay.url())?;
    let shim = Shim::build(&hospital.directory)?;
    let mut agent = Subject::start(&shim, hospital, doctor, "terminal", config)?;
    let log_in = || agent.call("POST /v1/sessions", &json!({ "holder": "dr-1", "renew": true }));
    let sign = || agent.call("POST /v1/sign", &document("dr-1", "lost"));
    log_in()?;
    relay.behave(|request, forward| forward(request).filter(|_| request.path != "/v1/sign"));
    must_fail_with(&sign()?, "outcome-unknown", "same")?;
    std::thread::scope(|scope| {
        overtake(&relay, "/v1/sign", log_in, || {
            scope.spawn(sign);
            // Nothing shows that the retry has begun to wait for the login.
            std::thread::sleep(Duration::from_secs(1));
        })
    })?;
    let (_, answer) = sign()?;
    ensure!(answer["remaining"] == 2000, "the new session signed it again: {answer}");

    // After a start on a full disk, each request rewrites the file with the session's key.
    agent.fail_at(1, true)?;
    agent.restart()?;
    agent.served()?.shows("/", 200, "cannot write to its disk")?;
    agent.repair()?;
    let batch =
        || agent.call("POST /v1/sign-batch", &json!({ "documents": [document("dr-1", "a"), document("dr-1", "b")] }));
    let logout = overtake(&relay, "/v1/sign", batch, || agent.call("DELETE /v1/sessions/dr-1", &Value::Null))??;
    ensure_eq!(logout.0, 204);
    ensure!(!has_secrets(&agent.file("state")), "the key is back");

    // A session that a start had to skip must not return at the next one.
    agent.call("POST /v1/sessions", &json!({ "holder": "dr-1" }))?;
    // A document that was handed out outlasts a power cut. Its request would be too old by the time the machine is back.
    let xml = agent.sign("before-the-cut", 1999)?;
    agent.served = None;
    agent.disk.cut_power(Loss::All)?;
    ensure!(contents(&agent.file("state")).contains(&xml), "a power cut lost a signed document");
    let file =
        warifu_client::files::files_in(&agent.file("state/sessions/of-dr-1"), &["json"])?.pop().context("a session")?;
    fs::set_permissions(file, std::os::unix::fs::PermissionsExt::from_mode(0o644))?;
    agent.restart()?;
    ensure_eq!(agent.call("DELETE /v1/sessions/dr-1", &Value::Null)?.0, 204);
    ensure!(!has_secrets(&agent.file("state")));
    Ok(())
}

/// Runs `second` while a request of `first` to this path is held up.
fn overtake<T>(
    relay: &Relay,
    path: &'static str,
    first: impl FnOnce() -> anyhow::Result<(u16, Value)> + Send,
    second: impl FnOnce() -> T,
) -> anyhow::Result<T> {
    let (gate, (arrive, arrived)) = (Arc::new(RwLock::new(())), mpsc::channel());
    let own = Arc::clone(&gate);
    relay.behave(move |request, forward| {
        if request.path == path && arrive.send(()).is_ok() {
            drop(own.read());
        }
        forward(request)
    });
    std::thread::scope(|scope| {
        let _closed = gate.write();
        scope.spawn(first);
        arrived.recv_timeout(READY)?;
        Ok(second())
    })
}

/// An agent or a gateway on the failing disk.
struct Subject<'a> {
    hospital: &'a Hospital,
    doctor: &'a Holder,
    noun: &'static str,
    config: PathBuf,
    served: Option<Served>,
    disk: Disk,
    is_lasting: bool,
    failures: usize,
}

impl<'a> Subject<'a> {
    fn start(
        shim: &Shim,
        hospital: &'a Hospital,
        doctor: &'a Holder,
        noun: &'static str,
        config: PathBuf,
    ) -> anyhow::Result<Self> {
        // The gateway's periodic probe lies outside, so that the changes come in a fixed order.
        let root = config.with_file_name(if noun == "gateway" { "state/facilities" } else { "state" });
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&root)?;
        let disk = Disk::new(shim, &root, "", &config.with_file_name("disk-journal"))?;
        let mut subject = Self { hospital, doctor, noun, config, served: None, disk, is_lasting: false, failures: 0 };
        subject.restart()?;
        Ok(subject)
    }

    /// Runs a day, and returns the number of changes to the disk.
    fn day(&mut self) -> anyhow::Result<u64> {
        let changes_before = self.disk.counts()?.changes;
        self.until_done(|own| match own.noun {
            // A login that failed at its last write may be there after the restart.
            "gateway" if let open @ (200, _) = own.call("GET /v1/sessions/dr-1", &Value::Null)? => Ok(open),
            "gateway" => Ok(own
                .hospital
                .log_in("dr-1", own.doctor)
                .map_or_else(|error| (503, json!(error.to_string())), |()| (200, Value::Null))),
            _ => own.call("POST /v1/sessions", &json!({ "holder": "dr-1" })),
        })?;
        let first = self.sign("first", 1999)?;
        if self.restart().is_err() {
            self.repair()?;
            self.restart()?;
        }
        ensure!(self.sign("first", 1999)? == first, "a document was signed twice");
        self.sign("second", 1998)?;
        self.until_done(|own| own.call("DELETE /v1/sessions/dr-1", &Value::Null))?;
        let changes = self.disk.counts()?.changes - changes_before;
        ensure!(!has_secrets(&self.file("state")), "a key or a prescription outlives its session");
        self.served = None;
        // The next login is then a first one again, which writes more.
        let own = if self.noun == "gateway" { format!("state/facilities/of-{CLINIC}") } else { "state".to_owned() };
        fs::remove_file(self.file(&own).join("holders/of-dr-1.json"))?;
        self.repair()?;
        self.restart()?;
        must_fail_with(&self.call("POST /v1/sign", &document("dr-1", "first"))?, "login-needed", "login")?;
        Ok(changes)
    }

    fn sign(&mut self, id: &str, remaining: u32) -> anyhow::Result<String> {
        let answer = self.until_done(|own| own.call("POST /v1/sign", &document("dr-1", id)))?;
        let xml = String::from_utf8(signed(&answer)?)?;
        ensure!(answer.1["remaining"] == remaining, "a number was lost or used twice: {}", answer.1["remaining"]);
        ensure!(contents(&self.file("state")).contains(&xml), "a restart would forget a document that was handed out");
        Ok(xml)
    }

    /// Runs a step, and once more after a repair if it fails.
    fn until_done(&mut self, step: impl Fn(&Self) -> anyhow::Result<(u16, Value)>) -> anyhow::Result<(u16, Value)> {
        let mut answer = step(self)?;
        if answer.0 >= 300 {
            self.failures += 1;
            ensure!(answer.0 >= 500 && answer.1.to_string().contains("disk"), "{answer:?}");
            if self.is_lasting {
                ensure!(step(self)?.0 >= 500, "a step succeeds on a broken disk");
                let (path, status) = if self.noun == "gateway" { ("/readyz", 503) } else { ("/", 200) };
                self.served()?.shows(path, status, "No space left")?;
                self.served = None;
                self.repair()?;
                self.restart()?;
            }
            answer = step(self)?;
        }
        ensure!(answer.0 < 300, "{answer:?}");
        Ok(answer)
    }

    fn call(&self, request: &str, body: &Value) -> anyhow::Result<(u16, Value)> {
        let origin = if self.noun == "gateway" { self.hospital.url.clone() } else { self.served()?.http()? };
        let token = fs::read_to_string(self.file("state/tokens/ehr.token"))?;
        let page = self.hospital.send(&origin, &token, request, &[], body)?;
        Ok((page.status, serde_json::from_str(&page.body).unwrap_or_default()))
    }

    fn served(&self) -> anyhow::Result<&Served> {
        self.served.as_ref().context("a process")
    }

    fn restart(&mut self) -> anyhow::Result<()> {
        self.served = None;
        let mut command = Command::new(WARIFU);
        command.envs(self.disk.environment());
        self.served = Some(Served::start_as(command, self.noun, &self.config)?);
        Ok(())
    }

    fn fail_at(&self, nth: u64, lasting: bool) -> std::io::Result<()> {
        self.disk.arm(Fault::ChangeFails, &Occasion { nth, file: None, lasting })
    }

    fn repair(&self) -> std::io::Result<()> {
        self.disk.disarm()
    }

    fn file(&self, name: &str) -> PathBuf {
        self.config.with_file_name(name)
    }
}
