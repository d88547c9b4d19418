//! The running sandbox: its agents and its gateway, and the upkeep of its CRLs and samples.

use std::time::Duration;

use warifu_agent::{Serving, gateway};
use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_client::files::{self, FileError, MODE_PUBLIC};
use warifu_daemon::{Log, LogSettings};
use warifu_trial::cluster::{Holder, LocalCluster};

use super::directory::{CLINIC, Directory, GATEWAY, PHARMACY, REVOKED_CERTIFICATE};
use super::error::SandboxError;
use super::other_cas;
use super::people::{DOCTOR, PHARMACIST};
use super::settings::Settings;
use crate::console::Console;
use crate::examples;

/// An overloaded machine needs more than 30 s for an election. The start fails after this time.
pub(super) const READY_DEADLINE: Duration = Duration::from_secs(120);
const UPKEEP_INTERVAL: Duration = Duration::from_secs(2);
const SESSION_HOURS: u64 = 10;

pub(super) struct Services {
    pub(super) cluster: LocalCluster,
    pub(super) settings: Settings,
    pub(super) doctor: Holder,
    pub(super) pharmacist: Holder,
    pub(super) clinic: Serving,
    pub(super) pharmacy: Serving,
    gateway: gateway::Running,
    /// The day of the CRLs and samples.
    day: String,
}

impl Services {
    /// Starts whatever does not run yet.
    pub(super) async fn start(mut cluster: LocalCluster, directory: &Directory) -> Result<Self, SandboxError> {
        let (record, settings, day) = (directory.record()?, Settings::load(directory)?, day_in_japan());
        cluster.revive(READY_DEADLINE).await?;
        renew_crls(&cluster, directory).await?;
        // The agents log the problems of their settings as they start.
        Console::spin(None);
        Log::start(&LogSettings::default());
        let of = |part| move |source| SandboxError::Service { part, source: Box::new(source) };
        let services = Self {
            doctor: DOCTOR.open(directory, record.doctor)?,
            pharmacist: PHARMACIST.open(directory, record.pharmacist)?,
            clinic: warifu_agent::start(settings.clinic.clone()).await.map_err(of(CLINIC))?,
            pharmacy: warifu_agent::start(settings.pharmacy.clone()).await.map_err(of(PHARMACY))?,
            gateway: gateway::start(settings.gateway.clone()).await.map_err(of(GATEWAY))?,
            cluster,
            settings,
            day,
        };
        write_inputs(directory)?;
        Ok(services)
    }

    /// Logs both holders in. A refusal is only a warning, since a vendor may have blocked a card on purpose.
    pub(super) async fn log_in(&self, console: Console) -> Result<(), SandboxError> {
        for (person, holder, serving) in
            [(DOCTOR, &self.doctor, &self.clinic), (PHARMACIST, &self.pharmacist, &self.pharmacy)]
        {
            let name = person.name();
            let at_agent = serving.agent.log_in(&name, SESSION_HOURS, Some(holder.pin()?)).await;
            let at_gateway = self.gateway.log_in(&holder.facility, &name, &mut holder.card()?, &holder.pin()?).await;
            for (place, outcome) in [("agent", at_agent), ("gateway", at_gateway)] {
                if let Err(refusal) = outcome {
                    console.warn(format!("{name} is not logged in at the {place}: {refusal}"));
                }
            }
        }
        Ok(())
    }

    /// Renews the CRLs, samples and logins each day. It returns only if a daemon has exited or a file is unusable.
    pub(super) async fn keep_up(&mut self, directory: &Directory, console: Console) -> Result<(), SandboxError> {
        loop {
            // One long sleep would not count the time for which a laptop is suspended.
            tokio::time::sleep(UPKEEP_INTERVAL).await;
            self.cluster.check_processes()?;
            let today = day_in_japan();
            if today != self.day {
                write_inputs(directory)?;
                match renew_crls(&self.cluster, directory).await {
                    Ok(()) => {
                        self.day = today;
                        self.log_in(console).await?;
                    }
                    Err(error) => console.warn(format!("the CRLs are not renewed yet: {}", chain(&error))),
                }
            }
        }
    }

    pub(super) async fn stop(self) {
        drop((self.clinic, self.pharmacy));
        self.gateway.stop().await;
        self.cluster.stop();
    }
}

async fn renew_crls(cluster: &LocalCluster, directory: &Directory) -> Result<(), SandboxError> {
    let revoked = files::read_holders_certificate(&directory.join(REVOKED_CERTIFICATE))?;
    let crl = cluster.publish_revocations(now().0, &[(*revoked.serial(), directory.record()?.revoked_at)]).await?;
    other_cas::write(cluster, directory)?;
    cluster.wait_signing(READY_DEADLINE).await?;
    Ok(files::replace(&directory.join(PHARMACY).join("hpki.crl"), &crl, MODE_PUBLIC)?)
}

fn write_inputs(directory: &Directory) -> Result<(), FileError> {
    [CLINIC, PHARMACY, GATEWAY].into_iter().try_for_each(|part| examples::write_inputs(&directory.join(part)))
}

fn day_in_japan() -> String {
    now().format_in_japan("%F")
}
