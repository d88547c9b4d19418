//! Revocations that two officers have approved.

use std::collections::BTreeMap;

use tokio::task::block_in_place;
use warifu_application::{CaProblem, CaTask, SignedRevocation};
use warifu_client::clock::now;
use warifu_client::files::{self, MODE_PERSONAL};
use warifu_facts::applications::read_entries;
use warifu_protocol::credential_history::CredentialHistory;
use warifu_protocol::{CertificateHash, Challenge, CredentialId, InboxEntry, InboxSelection, InboxState, Order};

use super::{Retries, failed, record, request_for};
use crate::authority::COMMAND_DEADLINE;
use crate::command;
use crate::error::Failure;
use crate::service::Registrar;

/// The applied orders in the inbox that end credentials. The inbox is read at most once in a turn, and only if needed.
#[derive(Default)]
pub(super) struct Orders(Option<BTreeMap<CredentialId, Vec<Order>>>);

impl Orders {
    async fn of(&mut self, registrar: &Registrar, credential: CredentialId) -> Result<&[Order], Failure> {
        if self.0.is_none() {
            let is_wanted = |entry: &InboxEntry| {
                matches!(entry.state, InboxState::Done { .. })
                    && entry.order.as_ref().and_then(SignedRevocation::ended_by).is_some()
            };
            let entries = read_entries(registrar.sites.client(), InboxSelection::All, is_wanted).await?;
            let all = self.0.insert(BTreeMap::new());
            for order in entries.into_iter().filter_map(|entry| entry.order) {
                if let Some(ended) = SignedRevocation::ended_by(&order) {
                    all.entry(ended).or_default().push(order);
                }
            }
        }
        Ok(self.0.as_ref().and_then(|all| all.get(&credential)).map_or(&[], Vec::as_slice))
    }
}

/// Asks the CA to revoke each certificate of a credential that has ended.
pub(super) async fn pass_on(
    registrar: &Registrar,
    words: &[String],
    history: &CredentialHistory,
    orders: &mut Orders,
    retries: &mut Retries,
) -> Result<(), Failure> {
    let row = &history.keys.holder;
    // The report of a leak also makes a revocation due, but one operator can make that.
    for owed in history.owed_revocations(now()).filter(|_| history.ended_at.is_some()) {
        let task = |sent_at| CaTask::Revocation { certificate: owed.hash, serial: owed.serial.clone(), sent_at };
        let request = request_for(registrar, row, task(None))?;
        if request.task != task(None) || !retries.begin(&request.task) {
            continue;
        }
        let orders = orders.of(registrar, row.credential).await?;
        let outcome =
            async { send(registrar, words, &prove(registrar, row.credential, owed.hash, orders).await?).await };
        record(registrar, request, outcome.await.map(|()| task(Some(now()))))?;
    }
    Ok(())
}

/// Joins one of the orders with fresh answers of the sites.
async fn prove(
    registrar: &Registrar,
    credential: CredentialId,
    certificate: CertificateHash,
    orders: &[Order],
) -> Result<SignedRevocation, CaProblem> {
    let mut problem = CaProblem::NoOrder;
    for order in orders {
        let roster = registrar.sites.applied_roster().await.map_err(failed)?;
        for client in registrar.sites.client().each() {
            let nonce = Challenge::new(rand::random());
            let answers = client.facts(&SignedRevocation::query(credential, nonce)).await.map_err(failed);
            let join =
                |signed| SignedRevocation::new(certificate, order.clone(), nonce, signed, &roster).map_err(failed);
            match answers.and_then(|answers| join(answers.signed)) {
                Ok(signed) => return Ok(signed),
                Err(found) => problem = found,
            }
        }
    }
    Err(problem)
}

async fn send(registrar: &Registrar, words: &[String], signed: &SignedRevocation) -> Result<(), CaProblem> {
    let (config, revocation) = (&registrar.config, &signed.revocation);
    let file = config.ca.directory.join(format!("{}-{}.json", revocation.holder, revocation.certificate));
    block_in_place(|| files::update(&file, &files::json_bytes(signed), MODE_PERSONAL)).map_err(failed)?;
    let fill = |word: &String| {
        word.replace("{serial}", &revocation.serial)
            .replace("{reason}", revocation.reason.word())
            .replace("{holder}", revocation.holder.as_str())
            .replace("{order}", &file.to_string_lossy())
    };
    let outcome = command::run(&Vec::from_iter(words.iter().map(fill)), &config.directory, &[], COMMAND_DEADLINE).await;
    // The next try writes it again, and one that stays does no harm.
    let _ = block_in_place(|| files::remove(&file));
    outcome.map(drop).map_err(CaProblem::Failed)
}
