//! The rows of applications.

use warifu_application::{Dossier, Doubt, Leftover, OfficerVerdict, Outlook, Stage, Task};
use warifu_facts::applications::{Need, Obstacle, Pause, carries_out, orders_for};
use warifu_pages::{Explain as _, Text, text};
use warifu_pki::names_and_serial;
use warifu_protocol::credential_history::Duty;
use warifu_protocol::{ClusterRecord, CommandClass, InboxState, OfficerEntry, OrderCommand, UnixMillis};
use warifu_report::facts::REVOCATION_MILLIS_MAX;

use super::approvals;
use super::danger::danger_of;
use super::row::{Party, Row, Target, Urgency};
use super::topic::Topic;
use crate::applications::{may_be_replayed, purpose};
use crate::inbox::Item;

/// The time for officers to accept or refuse an application.
const DECISION_MILLIS: u64 = 7 * 24 * 60 * 60 * 1000;

/// An open application.
pub(super) struct Case {
    pub(super) dossier: Dossier,
    /// Absent before the decision, and if the sites did not answer.
    pub(super) need: Option<Need>,
    /// The class of the order for a first key.
    pub(super) key_class: CommandClass,
}

/// The next step of an application.
struct Turn {
    owed: Text,
    detail: Option<Text>,
    by: Party,
    is_ready: bool,
}

impl Turn {
    /// A step that no approval batch takes.
    const fn waiting(owed: Text, detail: Option<Text>, by: Party) -> Self {
        Self { owed, detail, by, is_ready: false }
    }
}

impl Case {
    /// Returns true if this order is one of the application's steps.
    pub(super) fn owns(&self, item: &Item) -> bool {
        self.need.is_some()
            && !matches!(item.state, InboxState::Outdated { .. })
            && item
                .command()
                .is_some_and(|command| carries_out(command, &self.dossier) || self.orders().contains(command))
    }

    /// Returns the duties that the application will meet.
    pub(super) fn duties(&self) -> &'static [Duty] {
        match (self.dossier.status.stage, self.dossier.task) {
            (Stage::Withdrawal, Task::New) => &[Duty::FirstCertificate, Duty::NoCard, Duty::Destruction],
            (Stage::Withdrawal, _) => &[],
            (Stage::Notice, _) => &[Duty::NoCard, Duty::CardEnd, Duty::Binding],
            (_, Task::FurtherCard) => &[Duty::NoCard, Duty::CardEnd],
            _ => &[Duty::FirstCertificate, Duty::CertificateEnd, Duty::NextKey, Duty::Rename, Duty::NoCard],
        }
    }

    /// Returns its row, given the orders for its credential, the oldest first.
    pub(super) fn row(&self, all: &[&Item], cluster: &ClusterRecord) -> Row {
        let Dossier { status, application, holder, .. } = &self.dossier;
        let mut items = Vec::from_iter(all.iter().copied().filter(|item| self.owns(item)));
        let declined = items.last().copied().filter(|item| approvals::is_objection(item));
        items.retain(|item| item.state.is_open());
        let Turn { mut owed, detail, by, is_ready } = match &self.need {
            Some(_) if declined.is_some() && status.stage != Stage::Withdrawal => {
                Turn::waiting(check(), declined.map(|item| item.order_status().text()), deciders(cluster))
            }
            Some(need) if may_be_replayed(&self.dossier, need, all) => {
                Turn::waiting(check(), Some(Obstacle::CarriedOut.text()), deciders(cluster))
            }
            Some(need) => self.next_step(need, &items, cluster),
            None if status.stage == Stage::Review => self.review(cluster),
            None => Turn::waiting(status.text(), None, Party::Unknown),
        };
        // The texts of stages begin in lower case.
        if let Some(initial) = owed.en.get_mut(..1) {
            initial.make_ascii_uppercase();
        }
        let urgency = match (status.stage, self.dossier.task) {
            (Stage::Withdrawal, _) if is_ready => Urgency::Stop,
            (Stage::Withdrawal, _) | (_, Task::New) => Urgency::Other,
            _ => Urgency::Holder,
        };
        Row {
            topic: Topic::Applications,
            target: Target::Application(status.id),
            person: Some((holder.clone(), application.name.to_string())),
            owed,
            details: self.heading().into_iter().chain(detail).collect(),
            by,
            since: Some(status.received_at),
            due: items.iter().map(|item| item.not_after).chain(self.deadline()).min(),
            is_ready,
            urgency,
            caution: approvals::taken_licence(&items).or_else(|| self.caution(cluster)).filter(|_| is_ready),
        }
    }

    /// One officer's word on a doubt does not spare the next officer from looking at it.
    fn caution(&self, cluster: &ClusterRecord) -> Option<Text> {
        let doubts = [&self.dossier.doubts, self.dossier.new_doubts()].concat();
        if doubts.is_empty() || self.dossier.status.stage == Stage::Withdrawal {
            return self.orders().iter().find_map(|command| danger_of(command, cluster));
        }
        let Text { ja, en } = Doubt::all_texts(&doubts);
        Some(text!("確認が必要な点のある申請です。{ja}", "It has a doubt: {en}"))
    }

    fn deadline(&self) -> Option<UnixMillis> {
        let Dossier { status, decisions, .. } = &self.dossier;
        match (status.stage, status.outlook) {
            (Stage::Review, _) => Some(status.received_at.plus(DECISION_MILLIS)),
            (Stage::Withdrawal, _) => {
                let refusal =
                    decisions.iter().find(|one| matches!(one.decision.verdict, OfficerVerdict::Refuse { .. }))?;
                Some(refusal.decision.at.plus(REVOCATION_MILLIS_MAX))
            }
            (_, Some(Outlook::From(notice_ends))) => Some(notice_ends),
            _ => None,
        }
    }

    fn heading(&self) -> [Text; 2] {
        let dossier = &self.dossier;
        let (ja, en) = purpose(dossier);
        // No register confirms the Latin name, so the officer must see it.
        let (latin, number) = (&dossier.application.latin_name, dossier.receipt_number());
        [text!("{ja}・{latin}", "{en}, {latin}"), text!("受付番号 {number}", "receipt number {number}")]
    }

    fn review(&self, cluster: &ClusterRecord) -> Turn {
        let (dossier, by) = (&self.dossier, deciders(cluster));
        if dossier.has_passed() {
            return Turn { owed: text!("申請の受理", "Accept the application"), detail: None, by, is_ready: true };
        }
        let reason = dossier.problem_text().unwrap_or_else(|| Doubt::all_texts(&dossier.doubts));
        Turn::waiting(check(), Some(reason), by)
    }

    fn next_step(&self, need: &Need, items: &[&Item], cluster: &ClusterRecord) -> Turn {
        let mut classes = Vec::from_iter(self.orders().iter().map(OrderCommand::class));
        let problem = self.dossier.problem_text();
        let owed = match need {
            Need::Blocked(reason) => return Turn::waiting(check(), Some(reason.text()), deciders(cluster)),
            Need::Withdrawal(left, Some(row))
                if left.contains(&Leftover::Card) && row.cards.contains(&self.dossier.application.binding.card) =>
            {
                return Turn::waiting(check(), Some(Obstacle::CardInEffect.text()), deciders(cluster));
            }
            Need::Withdrawal(left, _) => return self.withdrawal(left, items, cluster),
            Need::Certificate(_) | Need::NextCertificate(..) => {
                return Turn::waiting(text!("証明書の発行", "Issue the certificate"), problem, Party::Ca);
            }
            Need::Pause(_, pause) => {
                let by = if *pause == Pause::Backup { Party::Administrators } else { Party::Nobody };
                return Turn::waiting(self.dossier.status.text(), Some(pause.text()), by);
            }
            Need::Generation => text!("鍵の生成", "Generate the key"),
            Need::Key | Need::NextKey(..) => {
                classes.push(if matches!(need, Need::Key) { self.key_class } else { CommandClass::NextKey });
                text!("鍵の承認", "Approve the key")
            }
            Need::Rename(..) => text!("新しい氏名の承認", "Approve the new name"),
            Need::Orders(changes) => match (changes.install, changes.bind) {
                (true, true) => text!("証明書とカードの承認", "Approve the certificate and the card"),
                (true, false) => text!("証明書の承認", "Approve the certificate"),
                (false, true) => text!("カードの承認", "Approve the card"),
                _ if self.dossier.status.stage == Stage::Notice => self.dossier.status.text(),
                _ => text!("完了の記録", "Record the completion"),
            },
        };
        if !items.is_empty() {
            let (by, is_ready) = approvals::turn(items, cluster);
            Turn { owed, detail: approvals::status(items), by, is_ready }
        } else if classes.is_empty() {
            Turn::waiting(owed, problem, Party::Nobody)
        } else {
            Turn { owed, detail: None, by: Party::approving(cluster, &classes), is_ready: true }
        }
    }

    fn withdrawal(&self, left: &[Leftover], items: &[&Item], cluster: &ClusterRecord) -> Turn {
        let orders = self.orders();
        let can_act = |officer: &OfficerEntry| {
            let signs = |order: &OrderCommand| match items.iter().find(|item| item.command() == Some(order)) {
                Some(item) => item.waits_for(officer),
                None => cluster.role_approves(officer.role, order.class()),
            };
            let declines = |item: &&Item| {
                item.command().is_some_and(|command| !orders.contains(command)) && item.may_decline(cluster, officer)
            };
            orders.iter().any(signs) || items.iter().any(declines)
        };
        let owed = text!("却下に伴う取り消し", "Finish the refusal");
        let detail = Some(Leftover::all_texts(left));
        match (Party::among(cluster, can_act), left) {
            (Some(by), _) => Turn { owed, detail, by, is_ready: true },
            (None, []) => Turn::waiting(owed, None, Party::Nobody),
            (None, [Leftover::Certificate { .. }]) => Turn::waiting(owed, detail, Party::Ca),
            (None, _) => Turn::waiting(owed, detail, deciders(cluster)),
        }
    }

    fn orders(&self) -> Vec<OrderCommand> {
        let is_first_card = self.dossier.task == Task::New;
        let orders = self.need.iter().flat_map(|need| orders_for(&self.dossier, need, is_first_card));
        orders.map(|(command, _)| command).collect()
    }
}

/// Returns true if an application may stand for this order. It is asked only of applications that were not read.
pub(super) fn may_be_step(command: &OrderCommand) -> bool {
    match command {
        OrderCommand::Annotate { note, .. } => Dossier::is_note(note),
        other => other.may_serve_application(),
    }
}

/// Returns the row of an application's unused certificate, which outlasts the application's own.
pub(super) fn unused_row(dossier: &Dossier) -> Option<Row> {
    let unused = dossier.findings.unused.as_ref()?;
    let serial = names_and_serial(unused.certificate.as_slice()).1;
    Some(Row {
        topic: Topic::Applications,
        target: Target::Application(dossier.id()),
        person: Some((dossier.holder.clone(), dossier.application.name.to_string())),
        owed: text!("証明書の失効", "Revoke the certificate"),
        details: vec![text!(
            "シリアル番号 {serial}（使われなかった次の鍵。未検証のため、この番号で加入者が見つからないことを先に確認してください）",
            "serial number {serial} (unused next key, as the registrar says: first check that a search for it finds nobody)"
        )],
        by: Party::Ca,
        since: Some(unused.since),
        due: Some(unused.since.plus(REVOCATION_MILLIS_MAX)),
        is_ready: false,
        urgency: Urgency::Other,
        caution: None,
    })
}

fn check() -> Text {
    text!("申請の確認", "Check the application")
}

pub(super) fn deciders(cluster: &ClusterRecord) -> Party {
    Party::among(cluster, |officer| !officer.role.only_reads() && !cluster.only_loads_crls(officer.role))
        .unwrap_or(Party::Unknown)
}
