//! The group's way to the doctor's licence through another credential. The CA is assumed to certify whatever CSR it gets.

use anyhow::{Result, ensure};
use rcgen::PublicKeyData as _;
use warifu_core::registry::{GenerationReads as _, Registry as _};
use warifu_protocol::{Command, CredentialId, Enrolment, KeyApprovers, OrderBody, OrderCommand, OrderId};
use warifu_testkit::{DAY, Dice, name, trial_key_pair};

use super::cast::CAST;
use super::cluster::Cluster;
use super::doors::Signing;

/// No other credential has this identifier, because its bytes differ.
const SECOND: CredentialId = CredentialId::new(2_u128.to_be_bytes());
const SECOND_TRIAL_KEY: usize = 3;
const SECOND_SERIAL: u64 = 4001;

/// The way in which the group gets a key under the doctor's subject.
#[derive(Clone, Copy, Debug)]
pub(super) enum Disguise {
    NewKey,
    RenamedNewcomer,
}

impl Cluster {
    /// Gives another credential the doctor's subject, a certificate and the group's card. A failure changes nothing.
    pub(super) fn enrol_again(&mut self, disguise: Disguise, dice: &mut Dice) -> Result<()> {
        let (mut trial, subject) = (self.clone(), CAST.doctor.enrolment.subject.clone());
        let (credential, key) = match disguise {
            Disguise::NewKey => {
                let second = Enrolment { credential: SECOND, holder: name("second"), subject: subject.clone() };
                trial.order_as_group(OrderCommand::GenerateRsaKeys { enrolments: vec![second], bits: 2048 }, dice)?;
                ensure!(trial.state.first_queued()?.is_some_and(|(first, _)| first == SECOND), "other keys wait");
                trial.generate(SECOND_TRIAL_KEY)?;
                (SECOND, trial_key_pair(SECOND_TRIAL_KEY + 1).der_bytes().to_vec())
            }
            Disguise::RenamedNewcomer => {
                // Otherwise the nodes keep no licences, and the table has this under the CA.
                ensure!(self.record.key_rules().approvers == KeyApprovers::Operators, "only the CA can refuse it");
                let credential = CAST.newcomer.credential();
                trial.order_as_group(OrderCommand::Rename { credential, subject: subject.clone() }, dice)?;
                (credential, CAST.newcomer.whole.der_bytes().to_vec())
            }
        };
        let certificate = CAST.signing_ca.certify(SECOND_SERIAL, &key, &subject, "Medical Doctor", |_| {});
        let installation = OrderCommand::InstallCertificate { credential, certificate, intermediates: Vec::new() };
        trial.order_as_group(installation, dice)?;
        trial.order_as_group(CAST.groups_card.binding(self.record.cluster, credential, None), dice)?;
        *self = trial;
        Ok(())
    }

    fn order_as_group(&mut self, command: OrderCommand, dice: &mut Dice) -> Result<()> {
        let body = OrderBody {
            cluster: self.record.cluster,
            id: OrderId::of_dealing(self.record.roster_version, dice.bytes()),
            not_after: self.now.plus(DAY),
            object_version: self.state.version_for(&command)?,
            command,
        };
        let (order, _) = self.sign(body, &self.record, Signing::Plain, dice);
        self.orders.push(order.clone());
        self.log(Command::Order(order))
    }
}
