//! The checks that lead from a renewed card, through each handover, to the bindings of the cards before it.

use warifu_pages::{Text, text};
use warifu_pki::{Certificate, verify_card_signature};
use warifu_protocol::canonical::sha256;
use warifu_protocol::handover::{HandoverAction, SignedHandover};
use warifu_protocol::{AnchorKind, Command, UnixMillis};

use super::card::{BindingOrder, LoggedBinding, Warrant};
use super::checks::Case;
use super::flaw::{Finding, Flaw, refuted, require, short, time};

/// The handovers that evidence follows back: one in five years is usual. Earlier ones are left out.
pub(super) const HANDOVERS_MAX: usize = 16;

/// A handover as a log has it.
struct LoggedHandover<'a> {
    index: u64,
    at: UnixMillis,
    signed: &'a SignedHandover,
    not_after: UnixMillis,
}

impl BindingOrder<'_> {
    /// Returns a handover and its end, if the command makes the one that this order names.
    pub(super) fn handover_in<'c>(&self, command: &'c Command) -> Option<(&'c SignedHandover, UnixMillis)> {
        let Warrant::Handover { old_card, approval } = self.warrant else { return None };
        let Command::Handover(signed) = command else { return None };
        let statement = &signed.statement;
        let HandoverAction::Make { key, not_after } = statement.action else { return None };
        let is_of_card = sha256(signed.card_certificate.as_slice()) == *old_card.as_bytes();
        let is_of_credential =
            (statement.cluster, statement.credential) == (self.binding.cluster, self.binding.credential);
        (key == approval.key && is_of_card && is_of_credential).then_some((signed, not_after))
    }
}

impl<'a> Case<'a> {
    /// Returns a finding for each handover, the latest first.
    pub(super) fn handovers(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        let mut next = self.binding_at_login().ok().map(|(logged, _)| logged);
        while let Some(renewed) = next.take().filter(|_| findings.len() < HANDOVERS_MAX) {
            let Warrant::Handover { old_card, .. } = renewed.bound.warrant else { break };
            let Some(handover) = self.handover_for(&renewed) else {
                let reason = "it was not kept, was erased, or could not be read";
                findings
                    .push(Err(Flaw::Missing(format!("the handover of card {} is missing: {reason}", short(old_card)))));
                break;
            };
            next = self.binding_of(old_card, handover.index);
            findings.push(self.check_handover(&handover, renewed.at, next.as_ref()));
        }
        findings
    }

    fn handover_for(&self, renewed: &LoggedBinding<'_>) -> Option<LoggedHandover<'a>> {
        let earlier = self.records().filter(|(index, _)| *index < renewed.index);
        let named = earlier.filter_map(|(index, record)| {
            let (signed, not_after) = renewed.bound.handover_in(&record.command)?;
            Some(LoggedHandover { index: *index, at: record.at, signed, not_after })
        });
        named.max_by_key(|handover| handover.index)
    }

    fn check_handover(
        &self,
        &LoggedHandover { at, signed, not_after, .. }: &LoggedHandover<'_>,
        used_at: UnixMillis,
        old_binding: Option<&LoggedBinding<'_>>,
    ) -> Finding {
        let certificate = Certificate::parse(signed.card_certificate.as_slice())
            .map_err(refuted("the old card's certificate is malformed"))?;
        let signature =
            verify_card_signature(certificate.key(), &signed.statement.message(), signed.card_signature.as_slice());
        require(signature.is_ok(), "the old card did not sign the handover")?;
        self.revisions.chain(&certificate, &signed.intermediates, AnchorKind::JpkiUserAuthentication, at)?;
        require(used_at <= not_after, "the handover had expired when it was used")?;
        // Retention ends the old card's binding years before the signatures of its successor, which must stay provable.
        let Text { ja, en } = match old_binding {
            Some(logged) => self.check_binding(logged, at)?,
            None => text!(
                "このカードのひも付けの指示は含まれておらず、引き継ぎを受理した拠点の記録だけが、ひも付けの根拠です。",
                "its binding is not included, so only the node's acceptance of the handover shows that it was bound"
            ),
        };
        let card = short(certificate.hash());
        let at = time(at);
        Ok(text!(
            "{at} に、マイナンバーカード {card} が引き継ぎに署名しました。{ja}",
            "My Number Card {card} signed its handover on {at}; {en}"
        ))
    }
}
