//! The desk's part in a change of key: the order, the CSR, and the switch or a cancellation.

use warifu_core::registry::{CredentialRecord, KeyReads as _};
use warifu_pki::{assemble_csr, verify_csr};
use warifu_protocol::renewal::{KeyHandle, NextKeyOrder};
use warifu_protocol::{Command, CredentialId, OrderCommand, OrderId};

use crate::coordinator::Wish;
use crate::generation::BITS;
use crate::pki::{EPOCH, TrialPki};
use crate::workload::YEAR;
use crate::world::World;

/// Chances in a thousand: that the desk looks at a holder's keys, and that it then cancels her next key.
const LOOKS: u32 = 300;
const CANCELS: u32 = 40;
/// The same for an order, after her first switch.
const ORDERS_AGAIN: u32 = 100;

impl World {
    /// Takes the next step in a holder's change of key now and then, also while she is suspended. Returns true if it did.
    pub(crate) fn renew_key(&mut self, number: usize, credential: CredentialId, record: &CredentialRecord) -> bool {
        let is_possible = self.plan.renews() && !self.is_quiet && record.certificate.is_some() && record.needs_shares();
        if !is_possible || !self.workload.dice.permille(LOOKS) {
            return false;
        }
        let keys = self.truth().credential_keys(credential).expect("a map in memory does not fail");
        let Some(next) = keys.next else {
            let is_wanted = keys.former.is_empty() || self.workload.dice.permille(ORDERS_AGAIN);
            return is_wanted && self.order_next_key(credential, record);
        };
        let key = next.handle;
        if self.workload.dice.permille(CANCELS) {
            self.order(Some(number), OrderCommand::CancelNextKey { credential, key });
        } else if next.generated.is_none() || self.is_warming {
            return false;
        } else if let Some(certificate) = self.renewing.certificates.get(&key).cloned() {
            // The holder does not wait for it, so that her documents meet the switch.
            self.order(None, OrderCommand::SwitchKey { credential, key, certificate, intermediates: Vec::new() });
            return false;
        } else if let Ok(Some(next)) = self.truth().key_record(key) {
            let seen = Box::new(CredentialRecord { version: record.version, ..next });
            self.want(number, Wish::NextCsr { credential, key, seen });
        }
        true
    }

    fn order_next_key(&mut self, credential: CredentialId, record: &CredentialRecord) -> bool {
        let key = KeyHandle::new(self.workload.dice.bytes());
        let keys = vec![NextKeyOrder { credential, holder: record.holder.clone(), key }];
        let id = OrderId::of_dealing(self.log.cluster().roster_version, self.workload.dice.bytes());
        let Some(order) = self.approved(id, OrderCommand::GenerateNextKeys { keys, bits: BITS }) else { return false };
        self.begin_errand(None, Command::Order(order));
        true
    }

    /// Has the CA certify a next key whose CSR the nodes have signed.
    pub(crate) fn certify_next_key(&mut self, number: usize, key: KeyHandle, info: &[u8], signature: &[u8]) {
        let Ok((subject, public)) = assemble_csr(info, signature).and_then(|csr| verify_csr(&csr)) else { return };
        let holder = &mut self.workload.holders[number];
        holder.serial += 1;
        let issued = TrialPki::get().certify(holder.serial, &public, &subject, holder.role, EPOCH.plus(YEAR));
        self.renewing.certificates.insert(key, issued);
    }

    /// Counts a signed document if its holder has changed her key.
    pub(crate) fn count_document(&mut self, credential: CredentialId) {
        if self.truth().key_in_use(credential).is_ok_and(|key| key != credential) {
            *self.counters.renewals.entry("signed-after-switch").or_default() += 1;
        }
    }
}
