//! The registrar's readiness: whether it can take an application now.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::response::Response;
use axum::routing::get;
use parking_lot::Mutex;
use tokio::task::block_in_place;
use warifu_application::Stage;
use warifu_client::clock::now;
use warifu_daemon::connections::Port;
use warifu_daemon::health;
use warifu_https::Validity;
use warifu_metrics::whole;

use crate::daily_backup;
use crate::error::Failure;
use crate::service::Registrar;

/// The interval of the checks. Each costs every node one signature, and the store one write.
const CHECK_PAUSE: Duration = Duration::from_secs(5);

pub(crate) struct Health {
    registrar: Arc<Registrar>,
    /// The chain of the HTTPS certificate.
    pub(crate) chain: Mutex<Vec<Validity>>,
    /// The reasons and the warnings of the last check.
    found: Mutex<(Vec<String>, Vec<String>)>,
    /// The port of the pages.
    pub(crate) port: Arc<Port>,
    https: Arc<Port>,
}

impl Health {
    pub(crate) fn new(registrar: Arc<Registrar>, chain: Vec<Validity>, https: Arc<Port>) -> Self {
        let reasons = vec!["the registrar has not heard from the cluster yet".to_owned()];
        let port = Port::new(health::CONNECTIONS_MAX);
        Self { registrar, chain: Mutex::new(chain), found: Mutex::new((reasons, Vec::new())), port, https }
    }

    /// Checks the cluster, the store and the files, forever. Probes read the last result, and so never wait.
    pub(crate) async fn follow(self: Arc<Self>) {
        let registrar = &self.registrar;
        loop {
            let cluster = registrar.cluster().await;
            let misfits = cluster.as_ref().map(|cluster| registrar.misfits(cluster)).unwrap_or_default();
            let known = cluster.clone().unwrap_or_else(|_| registrar.known_cluster());
            let failures = [cluster.err(), self.check_store().err()];
            let mut reasons: Vec<String> = failures.iter().flatten().map(Failure::to_string).collect();
            reasons.extend(block_in_place(|| registrar.issuers.warnings(&known, now())));
            reasons.extend(misfits.fatal);
            // The fault itself may quote the register, and this page is open to everybody.
            let warning = "warning: the licence register cannot be read; `warifu registrar serve --check` says why";
            let warnings = block_in_place(|| registrar.licences.is_unreadable()).then(|| warning.to_owned());
            if reasons != self.found.lock().0 {
                if reasons.is_empty() {
                    tracing::info!("the registrar is ready");
                } else {
                    tracing::warn!(?reasons, "the registrar is not ready");
                }
            }
            let unusable = block_in_place(|| registrar.issuers.unusable());
            let remarks = misfits.warnings.iter().chain(&unusable).map(|text| format!("warning: {text}"));
            let backup_age = block_in_place(|| daily_backup::age(&registrar.config.data, now()));
            registrar.metrics.backup_age.set(backup_age.map_or(-1, |millis| whole(millis / 1000)));
            *self.found.lock() = (reasons, remarks.chain(warnings).chain(daily_backup::warning(backup_age)).collect());
            tokio::time::sleep(CHECK_PAUSE).await;
        }
    }

    fn check_store(&self) -> Result<(), Failure> {
        self.registrar.store(|store| {
            for stage in Stage::OPEN {
                self.registrar.metrics.open_applications.with_label_values(&[stage.word()]).set(store.count(stage)?);
            }
            self.registrar.metrics.undelivered_notices.set(store.undelivered()?);
            store.check_writable()
        })
    }

    fn findings(&self) -> (Vec<String>, Vec<String>) {
        let (mut reasons, warnings) = self.found.lock().clone();
        reasons.extend(self.chain.lock().iter().filter_map(|validity| validity.why_not_ready("registrar", now())));
        (reasons, warnings)
    }

    fn readiness(&self) -> Response {
        let (reasons, warnings) = self.findings();
        health::readiness(&reasons, &warnings)
    }

    fn metrics(&self) -> Response {
        let metrics = &self.registrar.metrics;
        health::metrics(metrics.registry.render(|| {
            metrics.ready.set(self.findings().0.is_empty().into());
            metrics.stalled.set(self.registrar.stall.lock().is_some().into());
            metrics.connections.set([("https", &*self.https), ("metrics", &*self.port)]);
            metrics.certificate_expiry.reset();
            if let Some(expiry) = self.chain.lock().iter().map(|validity| validity.not_after).min() {
                metrics.certificate_expiry.with_label_values::<&str>(&[]).set(whole(expiry.as_secs()));
            }
        }))
    }

    pub(crate) fn pages(self: Arc<Self>) -> Router {
        let page = |render: fn(&Self) -> Response| get(move |State(own): State<Arc<Self>>| ready(render(&own)));
        health::pages(page(Self::readiness), page(Self::metrics)).with_state(self)
    }
}
