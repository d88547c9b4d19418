//! What officers, applicants and holders are told.

use serde::{Deserialize, Serialize};
use warifu_application::{Dossier, Outlook, RenewedKey, Stage, Task};
use warifu_facts::applications::{has_card, is_cluster_clear};
use warifu_facts::directory::PendingRow;
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::handover::{Handover, HandoverState};
use warifu_protocol::{CredentialId, InboxEntry, Name, Note, Reference, Sha256, UnixMillis};

/// The input of the command in `[notices]`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Notice {
    /// A notice may arrive twice, and then has the same identifier.
    pub(crate) id: String,
    pub(crate) event: Kind,
    pub(crate) to: Recipient,
    pub(crate) contact: Option<Note>,
    pub(crate) application: Option<Sha256>,
    pub(crate) holder: Option<Name>,
    pub(crate) text: Text,
}

/// A notice whose cause the cluster goes on showing. It has no contact yet.
pub(crate) struct HolderNotice {
    pub(crate) credential: CredentialId,
    pub(crate) notice: Notice,
    /// The time after which its cause is no longer read.
    pub(crate) until: UnixMillis,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Kind {
    ApplicationWaiting,
    OrderWaiting,
    Accepted,
    Refused,
    Ready,
    CardRequested,
    CardPending,
    PresentKeyKept,
    HandoverMade,
    HandoverUsed,
    Suspended,
    Revoked,
    NextKey,
    CardEnding,
    CertificateEnding,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Recipient {
    Officers,
    Applicant,
    /// The holder of an existing key. The applicant may be an impostor, so the application's contact is not used.
    Holder,
}

impl Notice {
    /// Returns the notices of a new or changed application, without their contacts.
    pub(crate) fn of_change(old: Option<&Dossier>, new: &Dossier) -> Vec<Self> {
        let (stage, was, short) = (new.status.stage, old.map(|old| old.status.stage), new.short_id());
        let receipt = new.receipt_number();
        let mut notices = Vec::new();
        // A renewal with a new card waits for operators twice: for the card, and for the certificate.
        let occasion = if new.issued.is_some() { "issued" } else { "" };
        let mut tell = |event, to, Text { ja, en }| {
            let text = text!(
                "申請 {short}（受付番号 {receipt}）：{ja}",
                "Application {short} (receipt number {receipt}): {en}"
            );
            notices.push(Self {
                application: Some(new.id()),
                holder: Some(new.holder.clone()),
                ..Self::new(event, to, text, occasion)
            });
        };
        let state = new.problem_text().unwrap_or_else(|| new.status.text());
        let is_entered = was != Some(stage);
        // The output of a failing CA command may differ at each try.
        let is_retried = |old: &Dossier| {
            old.problem.is_some()
                && new.findings.ca_problem.is_some()
                && new.findings.hold.is_none()
                && stage == Stage::Certificate
        };
        let has_new_problem =
            new.problem.is_some() && old.is_none_or(|old| old.problem != new.problem && !is_retried(old));
        let is_known = !new.findings.leftovers.contains(&warifu_application::Leftover::Unknown);
        // The wait for the old card's CRL needs no officer, but its end does.
        let is_installable = |one: &Dossier| {
            one.status.stage == Stage::Installation && one.status.outlook != Some(Outlook::AfterOldCard)
        };
        let needs_key = stage == Stage::Key && new.findings.key == Some(RenewedKey::Next);
        let needs_officer = (is_entered && (stage == Stage::Review || needs_key))
            || (is_installable(new) && !old.is_some_and(is_installable));
        if (has_new_problem && is_known) || needs_officer {
            tell(Kind::ApplicationWaiting, Recipient::Officers, state);
        }
        if let Some(key) = new.findings.key.as_ref().filter(|key| key.is_fallback())
            && old.is_none_or(|old| old.findings.key != new.findings.key)
        {
            tell(Kind::PresentKeyKept, Recipient::Officers, key.text());
        }
        if was == Some(Stage::Review) && Stage::RUNNING.contains(&stage) {
            tell(Kind::Accepted, Recipient::Applicant, text!("受理されました。", "it is accepted."));
        }
        // She is told as soon as she may apply again.
        let is_free = |one: &Dossier| one.status.stage == Stage::Refused || is_cluster_clear(one);
        let refusal = new.status.refusal.clone().or_else(|| new.officers_refusal());
        if let Some(refusal) = refusal.filter(|_| is_free(new) && !old.is_some_and(is_free)) {
            tell(Kind::Refused, Recipient::Applicant, Text::new(refusal.japanese(), refusal.english()));
        }
        if is_entered && stage == Stage::Done && new.status.hindrance.is_none() && new.problem.is_none() {
            tell(Kind::Ready, Recipient::Applicant, new.status.text());
        }
        if adds_card(new) && !old.is_some_and(adds_card) && stage == Stage::Review {
            let text = text!(
                "あなたの署名用の鍵にカードを追加する申請がありました。お心当たりがなければ、ただちに登録局へご連絡ください。",
                "it asks to add a card to your signing key. If you did not apply, tell the registration authority at once."
            );
            tell(Kind::CardRequested, Recipient::Holder, text);
        }
        notices
    }

    /// A batch gets one notice for each officer's turn.
    pub(crate) fn of_order(entry: &InboxEntry) -> Self {
        let reference = Reference::of(entry.batch);
        let text = text!(
            "指示 {reference} が、承認箱で担当者の対応を待っています。",
            "Order {reference} waits for an officer in the inbox."
        );
        let occasion = format!("{} {}", entry.state.word(), entry.approved_by.len());
        Self::new(Kind::OrderWaiting, Recipient::Officers, text, &occasion)
    }

    pub(crate) fn of_pending(PendingRow { person, effective_at, order, .. }: &PendingRow) -> HolderNotice {
        let at = effective_at.format_in_japan("%Y-%m-%d %H:%M");
        let text = text!(
            "あなたの署名用の鍵に追加されたカードが、{at} から使えるようになります。お心当たりがなければ、ただちに登録局へご連絡ください。",
            "Another card can use your signing key from {at} JST. If you did not ask for that, tell the registration authority at once."
        );
        let notice = Self {
            holder: Some(person.holder.clone()),
            ..Self::new(Kind::CardPending, Recipient::Holder, text, &order.to_string())
        };
        HolderNotice { credential: person.credential, notice, until: *effective_at }
    }

    /// Returns the notices that a handover was made and used, as far as that happened at or after `since`.
    pub(crate) fn of_handover(handover: &Handover, since: UnixMillis) -> Vec<Self> {
        let made = (
            handover.made_at,
            Kind::HandoverMade,
            text!(
                "マイナンバーカードの引き継ぎコードが発行されました",
                "a handover code was made for your My Number Card"
            ),
        );
        let used = match handover.state {
            HandoverState::Used { at, .. } => Some((
                at,
                Kind::HandoverUsed,
                text!(
                    "引き継ぎコードが使われ、更新後のカードで署名できるようになりました",
                    "your handover code was used, and the renewed card can sign"
                ),
            )),
            HandoverState::Open | HandoverState::Void(_) => None,
        };
        let notice = |(at, event, Text { ja, en }): (UnixMillis, Kind, Text)| {
            let at = at.format_in_japan("%Y-%m-%d %H:%M");
            let text = text!(
                "{at} に、{ja}。お心当たりがなければ、ただちに登録局へご連絡ください。",
                "At {at} JST, {en}. If that was not you, tell the registration authority at once."
            );
            Self::new(event, Recipient::Holder, text, &format!("{} {}", handover.card, handover.key))
        };
        std::iter::once(made).chain(used).filter(|(at, ..)| *at >= since).map(notice).collect()
    }

    /// `occasion` tells notices with the same text apart.
    pub(crate) fn new(event: Kind, to: Recipient, text: Text, occasion: &str) -> Self {
        let id = hex::encode(&warifu_protocol::canonical::sha256(format!("{} {occasion}", text.en).as_bytes())[..16]);
        Self { id, event, to, contact: None, application: None, holder: None, text }
    }
}

fn adds_card(dossier: &Dossier) -> bool {
    dossier.task != Task::New
        && dossier.findings.existing.as_ref().is_some_and(|row| !has_card(row, dossier.application.binding.card))
}
