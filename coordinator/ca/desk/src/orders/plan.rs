//! A plan: orders that are approved together, and the data that is sent after them.

use std::collections::BTreeSet;

use warifu_api::{OrderAnswer, ProblemCode};
use warifu_pages::Text;
use warifu_pki::Crl;
use warifu_protocol::{ClusterRecord, CrlSet, ImportPacket, OrderCommand, OrderId, Sha256};

use super::crl_set::submit_set;
use super::dealing::submit_dealing;
use super::error::{AttachmentKind, OrderError};
use super::file::OrderFile;
use super::import::submit_import;
use super::send::{send_order, submit_crl};
use super::sending::{Pace, Sent};
use super::stop::StopWait;
use crate::facts::{Claim, FactsError, Sites};
use crate::progress::Progress;
use crate::rsa_keys::{KeyStore, KeysInMemory};

/// Orders that are approved together and submitted in sequence.
#[derive(Debug)]
pub struct OrderPlan {
    pub(crate) orders: Vec<OrderFile>,
    pub(crate) attachment: Attachment,
    /// The stops whose credentials are stopped already. They are sent for their receipts.
    pub(crate) repeated: BTreeSet<OrderId>,
}

/// Data that an order names by its hash, and that is sent after it.
#[derive(Debug)]
pub enum Attachment {
    None,
    /// The concatenated DER of the CRLs.
    Crls(Vec<u8>),
    /// The sealed shares of an Ed25519 key.
    Packets(Vec<ImportPacket>),
    /// RSA keys, and the cluster whose nodes receive their shares.
    RsaKeys {
        source: RsaKeys,
        cluster: ClusterRecord,
    },
}

/// The private keys of a dealing.
#[derive(Debug)]
pub enum RsaKeys {
    /// Files, which are read for one order at a time.
    Files(KeyStore),
    InMemory(KeysInMemory),
}

/// An order that the cluster has applied.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub order: OrderId,
    pub answer: OrderAnswer,
}

/// An order of a plan failed. The orders after it may not have been sent.
#[derive(Debug, thiserror::Error)]
#[error("order {order} failed")]
pub struct SubmitError {
    /// The orders before it that the sites confirm.
    pub applied: Vec<Outcome>,
    pub order: OrderId,
    #[source]
    pub error: OrderError,
}

impl warifu_pages::Explain for SubmitError {
    fn japanese(&self) -> String {
        self.error.japanese()
    }
}

impl OrderPlan {
    /// A plan of existing orders, for instance those that officers approved in files.
    #[must_use]
    pub const fn new(orders: Vec<OrderFile>, attachment: Attachment) -> Self {
        Self { orders, attachment, repeated: BTreeSet::new() }
    }

    #[must_use]
    pub fn orders(&self) -> &[OrderFile] {
        &self.orders
    }

    #[must_use]
    pub const fn attachment(&self) -> &Attachment {
        &self.attachment
    }

    /// Submits the orders in sequence, each with its attachment, and returns once the sites have signed for each: a
    /// stop with receipts, any other order with facts. The call may be repeated when the outcome is unknown: an order
    /// that was applied counts as done, and an interrupted upload resumes.
    #[expect(clippy::result_large_err, reason = "a plan fails once at most")]
    pub async fn submit(
        &self,
        sites: &Sites,
        wait: StopWait,
        progress: &dyn Progress,
    ) -> Result<Vec<Outcome>, SubmitError> {
        self.outcomes(self.send_and_confirm(sites, Pace::InSequence, wait, progress).await, progress)
    }

    /// Asks the sites about orders that a coordinator reports as applied, and returns the index of each that they do not confirm.
    pub(super) async fn unconfirmed(&self, sites: &Sites, orders: &[&OrderFile]) -> Vec<(usize, FactsError)> {
        let (mut places, mut claims) = (Vec::new(), Vec::new());
        for (place, order) in orders.iter().enumerate() {
            claims.extend(self.claims(order));
            places.resize(claims.len(), place);
        }
        sites.unconfirmed(&claims).await.into_iter().map(|(claim, error)| (places[claim], error)).collect()
    }

    /// Returns what the sites must show before an order is called done. A stop has its receipts instead.
    fn claims(&self, OrderFile(order, _): &OrderFile) -> Vec<Claim> {
        let mut claims = vec![Claim::Applied(order.body.digest())];
        match (&order.body.command, &self.attachment) {
            (command, _) if command.is_stopping() => claims.clear(),
            (OrderCommand::DealKeys { keys } | OrderCommand::DealNewKeys { keys, .. }, _) => claims.extend(
                keys.iter().map(|one| Claim::HasKey { credential: one.enrolment.credential, key: Some(one.key) }),
            ),
            (OrderCommand::Import { import }, _) => {
                let key = import.group_key().map(|key| Sha256::new(*key.as_bytes()));
                claims.push(Claim::HasKey { credential: import.enrolment.credential, key });
            }
            (_, Attachment::Crls(der)) => {
                let crls = CrlSet::objects(der).unwrap_or_default().into_iter().filter_map(|der| Crl::parse(der).ok());
                claims.extend(crls.map(|crl| Claim::crl_reached(&crl)));
            }
            _ => {}
        }
        claims
    }

    /// Returns the outcomes of orders that were sent, or the first failure.
    #[expect(clippy::result_large_err, reason = "a plan fails once at most")]
    pub(crate) fn outcomes(
        &self,
        results: Vec<Result<Sent, OrderError>>,
        progress: &dyn Progress,
    ) -> Result<Vec<Outcome>, SubmitError> {
        let mut applied = Vec::new();
        for (order, sent) in self.orders.iter().zip(results) {
            let order = order.0.body.id;
            match sent.and_then(|sent| sent.into_answer(progress)) {
                Ok(answer) => applied.push(Outcome { order, answer }),
                Err(error) => return Err(SubmitError { applied, order, error }),
            }
        }
        Ok(applied)
    }

    /// Sends one order with its attachment.
    pub(super) async fn send(
        &self,
        sites: &Sites,
        order: &OrderFile,
        progress: &dyn Progress,
    ) -> Result<OrderAnswer, OrderError> {
        use AttachmentKind as Kind;

        let (client, is_shared) = (sites.client(), self.orders.len() > 1);
        let is_for_names = matches!(order.0.body.command, OrderCommand::RecordNames { .. });
        // The names that go with imported keys share their plan, and have nothing to deal.
        match (&order.0.body.command, if is_for_names { &Attachment::None } else { &self.attachment }) {
            (_, Attachment::Crls(_)) if is_shared => Err(OrderError::AttachmentShared(Kind::Crls)),
            (_, Attachment::Packets(_)) if is_shared => Err(OrderError::AttachmentShared(Kind::Packets)),
            (_, Attachment::Packets(packets)) => submit_import(client, order, packets, progress).await,
            (_, Attachment::RsaKeys { source: RsaKeys::InMemory(keys), cluster }) => {
                submit_dealing(sites, order, keys, cluster, progress).await
            }
            (_, Attachment::RsaKeys { source: RsaKeys::Files(store), cluster }) => {
                submit_dealing(sites, order, &store.load(order.keys_to_deal())?, cluster, progress).await
            }
            (OrderCommand::UpdateCrl { hash, .. }, Attachment::Crls(der)) => {
                submit_crl(&sites.client_for_crls(order.0.body.cluster).await?, order, *hash, der).await
            }
            (OrderCommand::UpdateCrls { .. }, Attachment::Crls(der)) => {
                submit_set(&sites.client_for_crls(order.0.body.cluster).await?, order, der).await
            }
            (OrderCommand::UpdateCrl { .. } | OrderCommand::UpdateCrls { .. }, _) => {
                Err(OrderError::AttachmentMissing(Kind::Crls))
            }
            (OrderCommand::Import { .. }, _) => Err(OrderError::AttachmentMissing(Kind::Packets)),
            (OrderCommand::DealKeys { .. }, _) => Err(OrderError::AttachmentMissing(Kind::RsaKeys)),
            (_, Attachment::Crls(_)) => Err(OrderError::AttachmentUnexpected(Kind::Crls)),
            // The nodes word this refusal for the holder.
            (&OrderCommand::CloseSession { session }, Attachment::None) => match send_order(client, order).await {
                Err(error) if error.is(ProblemCode::SessionUnknown) => Err(OrderError::SessionUnknown { session }),
                answer => Ok(answer?),
            },
            (_, Attachment::None) => {
                let answer = send_order(client, order).await?;
                if answer.index.is_none() && !order.0.body.command.is_stopping() {
                    progress.note(&Text::new(
                        "コーディネーターによると、適用済みの指示があります",
                        format!("the coordinator reports that order {} was applied before", order.0.body.id),
                    ));
                }
                Ok(answer)
            }
        }
    }
}
