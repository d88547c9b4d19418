//! Gathering all that the status shows.

use std::time::Duration;

use warifu_api::GenerationAnswer;
use warifu_api::{ApiClient, ApiError, StatusAnswer};
use warifu_client::connection::ConnectionError;
use warifu_client::error::chain;
use warifu_core::officer_reserve;
use warifu_desk::facts::{Assessment, Sites};
use warifu_desk::renewal::counts_to_show;
use warifu_protocol::generation::GenerationStatus;
use warifu_protocol::key_directory::KeyCounts;
use warifu_protocol::{ClusterId, ConsentRule};

use super::coordinators::{Coordinator, ask_all, best};
use crate::args::{ConnectionArgs, TrustArgs};
use crate::console::Console;

/// The time for a read that the status can do without, as it must while the nodes answer none.
const READ_DEADLINE: Duration = Duration::from_secs(5);

pub(super) struct Report {
    /// The status of the coordinator that is best off. All but `coordinators` comes through that one.
    pub(super) status: StatusAnswer,
    pub(super) coordinators: Vec<Coordinator>,
    pub(super) roster: Assessment,
    pub(super) consent_rule: Option<ConsentRule>,
    /// Absent until the sites are first asked for an RSA key.
    pub(super) generation: GenerationAnswer,
    pub(super) keys: Option<KeyCounts>,
    /// The roles without a spare officer. It is empty if the officers cannot be read, as with a platform's certificate.
    pub(super) reserve_warnings: Vec<String>,
}

impl Report {
    /// Fails only if no coordinator gives a status.
    pub(super) async fn gather(
        trust: &TrustArgs,
        connection: &ConnectionArgs,
        console: Console,
    ) -> Result<Self, ConnectionError> {
        let clients = connection.client()?.each();
        // The exit code says only whether the cluster signs, so a bad genesis or roster file is a warning.
        let sites = trust.sites(connection).inspect_err(|error| console.warn(chain(error))).ok();
        let own = sites.as_ref().and_then(Sites::trust).map(|trust| trust.genesis.cluster());
        let (mut coordinators, error) = ask_all(&clients).await;
        if let (Some(sites), Some((_, status))) = (&sites, best(&coordinators, own)) {
            let cluster = status.cluster;
            mark_those_without_recovery(sites, cluster, &clients, &mut coordinators).await;
        }
        let Some((place, status)) = best(&coordinators, own) else {
            // The error names only one of them.
            for reason in coordinators.iter().filter_map(|one| one.status.as_ref().err()).filter(|_| clients.len() > 1)
            {
                console.warn(reason);
            }
            console.hint("the coordinators' operators should follow runbooks/coordinator-down.md");
            return Err(error.expect("each coordinator has failed").into());
        };
        if coordinators[0].status.is_err() {
            console.warn(format!("the coordinator at {} failed, so another one was asked", coordinators[0].url));
        }
        let mut report = Self::through(&clients[place], sites.as_ref(), status.clone()).await;
        coordinators[place].lacks_recovery |= report.roster.is_retired;
        report.roster.is_retired = coordinators[place].lacks_recovery;
        Ok(Self { coordinators, ..report })
    }

    async fn through(client: &ApiClient, sites: Option<&Sites>, status: StatusAnswer) -> Self {
        let assess = async {
            match sites {
                Some(sites) => sites.through(client).assess(status.cluster).await,
                None => Assessment::default(),
            }
        };
        let (roster, consent_rule, generation, keys, officers) = tokio::join!(
            Box::pin(assess),
            briefly(client.consent_rule()),
            briefly(client.generation_queue()),
            counts_to_show(client),
            briefly(client.officers()),
        );
        let is_used = |queue: &GenerationStatus| queue.queued > 0 || queue.generated > 0 || queue.abandoned.is_some();
        let reserve_warnings = officers.map(|answer| officer_reserve::warnings(&answer.policy, &answer.officers));
        Self {
            status,
            coordinators: Vec::new(),
            roster,
            consent_rule: consent_rule.flatten(),
            generation: generation.filter(|queue| queue.status.as_ref().is_some_and(is_used)).unwrap_or_default(),
            keys,
            reserve_warnings: reserve_warnings.unwrap_or_default(),
        }
    }

    pub(super) const fn can_sign(&self) -> bool {
        self.status.reasons.is_empty() && !self.roster.is_retired
    }
}

/// Also shows them the recovery plans. A coordinator without a status is left out, so that it is waited for only once.
async fn mark_those_without_recovery(
    sites: &Sites,
    cluster: ClusterId,
    clients: &[ApiClient],
    coordinators: &mut [Coordinator],
) {
    let serves_cluster = |one: &Coordinator| one.status.as_ref().is_ok_and(|status| status.cluster == cluster);
    let responding = clients.iter().zip(&*coordinators).filter(|(_, one)| serves_cluster(one));
    let survey = sites.survey(&Vec::from_iter(responding.map(|(client, _)| client.clone())), cluster).await;
    for one in coordinators {
        one.lacks_recovery = survey.behind.contains(&one.url);
    }
}

async fn briefly<T>(read: impl Future<Output = Result<T, ApiError>>) -> Option<T> {
    tokio::time::timeout(READ_DEADLINE, read).await.ok()?.ok()
}
