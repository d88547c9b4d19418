//! New RSA keys: made, dealt and wiped one order at a time, so that this process never holds more than one order's.

use rand_core::OsRng;
use warifu_client::clock::now;
use warifu_client::hardening::harden_for_keys;
use warifu_core::describe;
use warifu_protocol::limits::DEALING_KEYS_MAX;
use warifu_protocol::{Enrolment, KeyMaking};
use warifu_threshold::rsa::{KeySize, SecretKey};

use super::args::{OrderArgs, OrderContext, approval_question, check_officer, open_key, print_submitted};
use super::dealing::{KeysInHand, submit_dealing};
use super::file::{OrderError, OrderFile};

impl OrderArgs {
    /// Gives each holder a new key. An order names its keys, so later orders do not exist yet when the officers are
    /// asked: they read the first order, and the holders of the others.
    ///
    /// # Errors
    /// See [`OrderError`]. The orders before the one that failed were applied.
    pub async fn deal_new_keys(
        &self,
        context: &OrderContext,
        enrolments: &[Enrolment],
        size: KeySize,
    ) -> Result<(), OrderError> {
        let (console, client) = (context.console, self.connection.client()?);
        harden_for_keys(|warning| console.warn(warning));
        let (mut officers, mut orders, mut answers) = (Vec::new(), Vec::new(), Vec::new());
        for part in enrolments.chunks(DEALING_KEYS_MAX) {
            let (mut keys, spinner) = (KeysInHand::default(), console.spinner("making keys"));
            let mut to_deal = Vec::with_capacity(part.len());
            for enrolment in part {
                spinner.set_message(format!(
                    "{} of {} keys are made",
                    orders.len() * DEALING_KEYS_MAX + to_deal.len(),
                    enrolments.len()
                ));
                to_deal.push(keys.take(enrolment.clone(), SecretKey::generate(size, &mut OsRng), KeyMaking::Dealt));
            }
            spinner.finish_and_clear();
            let mut order = OrderFile::draft_dealing(&context.cluster, to_deal, now(), self.life_millis(context));
            describe::order(&order.0.body).iter().for_each(|line| console.say(line));
            if orders.is_empty() {
                for Enrolment { holder, subject, .. } in enrolments.iter().skip(part.len()) {
                    console.say(format!("a further order of the same kind follows for holder {holder}, {subject}"));
                }
                console.confirm(&approval_question(enrolments.len().div_ceil(DEALING_KEYS_MAX)), self.yes)?;
                officers =
                    self.approve_with.iter().map(|path| open_key(path, &self.passphrase)).collect::<Result<_, _>>()?;
            }
            for officer in &officers {
                check_officer(&context.cluster, officer, &order)?;
                order.approve(officer, now())?;
            }
            answers.push(submit_dealing(&client, &order, &keys, &context.cluster, console).await?);
            orders.push(order);
        }
        print_submitted(console, &orders, answers);
        Ok(())
    }
}
