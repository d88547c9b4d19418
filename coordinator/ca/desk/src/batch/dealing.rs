//! An enrolment whose RSA keys this process generates and deals, while all its officers are present.

use warifu_client::keys::OfficerKey;
use warifu_core::describe;
use warifu_pages::{Explain as _, Text};
use warifu_protocol::Enrolment;

use super::Reason;
use crate::orders::{OrderError, OrderFile};
use crate::{Approvers, Delivered, Desk, IfIncomplete, NewKeys, OrderPlan, Outcome, Progress, Request, StopWait};

/// The keys are generated, dealt and zeroized for one order at a time. An order names its keys, so later orders do not exist
/// yet when the officers are asked: they read the first order, and the holders of the others.
pub struct Dealing {
    pub first: OrderPlan,
    pub names: OrderPlan,
    pub later: Vec<Enrolment>,
    keys: NewKeys,
}

impl Dealing {
    /// Generates the keys of the first order. `keys` is [`NewKeys::RsaHere`].
    pub async fn plan(
        desk: &Desk,
        mut enrolments: Vec<Enrolment>,
        keys: NewKeys,
        names: Vec<Request>,
        progress: &dyn Progress,
    ) -> Result<Self, OrderError> {
        let later = enrolments.split_off(keys.per_order().min(enrolments.len()));
        let names = desk.propose(names, (0, IfIncomplete::Fail), progress).await?;
        Ok(Self { first: desk.plan(Request::Enrol(enrolments, keys.clone()), progress).await?, names, later, keys })
    }

    /// Counts the orders that the officers approve.
    #[must_use]
    pub fn order_count(&self) -> usize {
        1 + self.later.len().div_ceil(self.keys.per_order()) + self.names.orders().len()
    }

    /// Deals all keys, and returns their orders with the outcomes.
    pub async fn run(
        self,
        desk: &Desk,
        officers: &[OfficerKey],
        progress: &dyn Progress,
    ) -> Result<(Vec<OrderFile>, Vec<Outcome>), OrderError> {
        let deliver = async |plan: OrderPlan| {
            let approvers = Approvers { keys: Vec::from_iter(officers), if_incomplete: IfIncomplete::Fail };
            let Delivered::Submitted(plan, outcomes) = desk.deliver(plan, approvers, StopWait::No, progress).await?
            else {
                unreachable!("only a revocation waits in the inbox unasked")
            };
            Ok::<_, OrderError>((plan.orders, outcomes.map_err(|failure| failure.error)?))
        };
        let (mut orders, mut outcomes) = deliver(self.first).await?;
        // The names follow the first keys, so that they are recorded also if a later order fails.
        if let Err(error) = deliver(self.names).await {
            progress.warn(&Reason::NameLeftOut { reason: error.text() }.text());
        }
        for part in self.later.chunks(self.keys.per_order()) {
            let plan = desk.plan(Request::Enrol(part.to_vec(), self.keys.clone()), progress).await?;
            for line in plan.orders().iter().flat_map(|order| describe::order(&order.0.body)) {
                progress.note(&Text::alike(line));
            }
            let (more_orders, more_outcomes) = deliver(plan).await?;
            orders.extend(more_orders);
            outcomes.extend(more_outcomes);
        }
        Ok((orders, outcomes))
    }
}
