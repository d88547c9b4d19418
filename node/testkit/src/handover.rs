//! Handovers of test cards. Any [`TestSigner`] serves as the key of a code.

use rcgen::RevocationReason;
use warifu_core::registry::handovers;
use warifu_protocol::handover::{
    HANDOVER_MILLIS_MAX, HandoverAction, HandoverApproval, HandoverStatement, SignedHandover,
};
use warifu_protocol::{CertificateHash, ClusterId, Command, CredentialId, OrderCommand, UnixMillis};

use crate::{Ca, Card, DESK, TestSigner, World, name};

impl Card {
    /// The statement with the signatures of this card and the terminal.
    pub fn handover(&self, statement: HandoverStatement, terminal: &TestSigner) -> SignedHandover {
        SignedHandover {
            card_certificate: self.der.clone(),
            intermediates: Vec::new(),
            card_signature: self.sign(&statement.message()),
            terminal_signature: terminal.sign(&statement.terminal_message()),
            statement,
        }
    }

    /// An order that binds this card in the place of `old_card`.
    pub fn binding_by_handover(
        &self,
        cluster: ClusterId,
        credential: CredentialId,
        old_card: CertificateHash,
        code: &TestSigner,
    ) -> OrderCommand {
        match self.binding(cluster, credential, None) {
            OrderCommand::BindAuthenticator { binding, certificate, intermediates, card_signature, .. } => {
                let handover = HandoverApproval { key: code.public(), signature: code.sign(&binding.message()) };
                OrderCommand::BindByHandover { binding, certificate, intermediates, card_signature, old_card, handover }
            }
            other => other,
        }
    }
}

impl Ca {
    /// A CRL that lists these serials as superseded.
    pub fn crl_of_renewed(&self, number: u64, at: UnixMillis, serials: &[u64]) -> Vec<u8> {
        self.crl_with(number, at, serials, |params| {
            for entry in &mut params.revoked_certs {
                entry.reason_code = Some(RevocationReason::Superseded);
            }
        })
    }
}

impl World {
    /// The next statement at the clinic's terminal. It makes a handover of 120 days, or without a code ends all.
    pub fn handover_statement(&self, credential: CredentialId, code: Option<&TestSigner>) -> HandoverStatement {
        let previous = handovers(&self.store, credential).unwrap().stated_at;
        let at = previous.map_or(self.now, |previous| self.now.max(previous.plus(1)));
        let make =
            |code: &TestSigner| HandoverAction::Make { key: code.public(), not_after: at.plus(HANDOVER_MILLIS_MAX) };
        let action = code.map_or(HandoverAction::End, make);
        HandoverStatement {
            cluster: self.cluster(),
            credential,
            facility: name("clinic-1"),
            terminal: DESK,
            at,
            action,
        }
    }

    /// [`Self::handover_statement`] as a signed command.
    pub fn handover(&self, credential: CredentialId, card: &Card, code: Option<&TestSigner>) -> Command {
        Command::Handover(card.handover(self.handover_statement(credential, code), &TestSigner::ed25519(0xd1)))
    }

    /// Makes a handover, lists the old card as superseded in the CRL with this number, and binds the new card.
    #[track_caller]
    pub fn must_hand_over(&mut self, credential: CredentialId, old: &Card, new: &Card, crl_number: u64) {
        let code = TestSigner::ed25519(0xc0);
        self.must(self.handover(credential, old, Some(&code)));
        self.must_load_list(&self.card_ca.crl_of_renewed(crl_number, self.now, &[old.serial]), crl_number);
        self.must_order(new.binding_by_handover(self.cluster(), credential, old.hash(), &code));
    }
}
