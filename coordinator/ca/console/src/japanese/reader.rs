//! The particulars of an order, and its warnings.

use std::collections::BTreeMap;

use warifu_core::officer_reserve::shortages_after;
use warifu_desk::orders::{HolderLookup, OrderFile};
use warifu_pages::{Language, notes};
use warifu_pki::Certificate;
use warifu_protocol::directory::Naming;
use warifu_protocol::{AuthenticatorKind, Blob, ClusterRecord, CredentialId, Enrolment, KeyMaking, OrderCommand};
use warifu_report::japan_time;

use super::changes::changes;
use super::summary::summary;
use crate::widgets::{joined, shortened};
use crate::words;

/// The Japanese counterpart of a [`Review`](warifu_desk::orders::Review).
pub(crate) struct Reading {
    pub(crate) description: Vec<String>,
    pub(crate) changes: Vec<String>,
    pub(crate) warnings: Vec<String>,
}

/// Describes the orders of one page.
pub(crate) struct Reader<'a> {
    cluster: &'a ClusterRecord,
    lookup: &'a HolderLookup,
    enrolled: BTreeMap<CredentialId, &'a Enrolment>,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(cluster: &'a ClusterRecord, lookup: &'a HolderLookup, orders: &'a [OrderFile]) -> Self {
        let enrolments = orders.iter().filter_map(|order| order.0.body.command.ordered_keys()).flatten();
        Self { cluster, lookup, enrolled: enrolments.map(|one| (one.credential, one)).collect() }
    }

    pub(crate) fn read(&self, OrderFile(order, named): &OrderFile) -> Reading {
        let (cluster, command) = (self.cluster, &order.body.command);
        let mut description = vec![summary(command)];
        description.extend(self.particulars(command).iter().map(|line| format!("・{line}")));
        let short = shortages_after(cluster, command);
        let mut warnings =
            Vec::from_iter(short.into_iter().map(|one| format!("この指示の後は、{}", words::shortage(one).ja)));
        if matches!(
            command,
            OrderCommand::NewRsaKeys { .. } | OrderCommand::DealKeys { .. } | OrderCommand::DealNewKeys { .. }
        ) {
            warnings.push(WHOLE_KEYS.to_owned());
        }
        if let Some(credential) = command.credential() {
            let row = self.lookup.row(credential);
            // Otherwise the heading has the holder, on the sites' word.
            if !matches!(row, Some((_, true))) {
                description.push(format!("・クレデンシャル：{credential}"));
                description.extend(
                    named
                        .iter()
                        .map(|named| format!("・指示が指名する加入者：{} {}", named.holder, joined(&named.subject))),
                );
            }
            if let (Some(named), Some((row, _))) = (named, row)
                && named.holder != row.holder
            {
                warnings.push(format!(
                    "指示は {} を指名していますが、鍵は {} のものです。理由が分かるまで承認しないでください。",
                    named.holder, row.holder
                ));
            }
        }
        description.push(format!("承認の期限：{}", japan_time(order.body.not_after)));
        Reading { description, changes: changes(cluster, &order.body), warnings }
    }

    fn particulars(&self, command: &OrderCommand) -> Vec<String> {
        use OrderCommand as Order;

        match command {
            Order::Enrol { enrolments }
            | Order::GenerateRsaKeys { enrolments, .. }
            | Order::NewRsaKeys { enrolments, .. } => enrolments.iter().map(person).collect(),
            Order::DealKeys { keys } | Order::DealNewKeys { keys, .. } => Vec::from_iter(keys.iter().map(|key| {
                let made = if key.made == KeyMaking::Imported { "既存の鍵" } else { "担当者の端末で生成" };
                let certified = if key.certificate.is_some() { "、証明書付き" } else { "" };
                format!("{}、RSA-{}、{made}{certified}、鍵 {}", person(&key.enrolment), key.bits, key.key)
            })),
            Order::Import { import } => {
                vec![person(&import.enrolment), format!("公開鍵：{}", joined(import.group_key()))]
            }
            Order::InstallCertificate { certificate, .. } => describe(certificate, None),
            Order::BindAuthenticator { binding, certificate, .. }
            | Order::BindWithNotice { binding, certificate, .. } => {
                [vec![format!("カード：{}", shortened(&binding.card))], describe(certificate, Some(binding.kind))]
                    .concat()
            }
            Order::UnbindAuthenticator { card, .. }
            | Order::SuspendBinding { card, .. }
            | Order::ResumeBinding { card, .. } => vec![format!("カード：{}", shortened(card))],
            Order::AnnotateAll { notes } => Vec::from_iter(notes.iter().map(|one| {
                format!("{}：{}", self.who(one.credential), notes::shown(Language::Japanese, one.note.as_str()))
            })),
            Order::RecordNames { names, .. } => Vec::from_iter(names.iter().map(|name| match name {
                Naming::Holder { credential, kanji, kana } => {
                    format!("{}：{}", self.who(*credential), joined(kanji.iter().chain(kana)))
                }
                Naming::Facility { facility, name } => format!("施設 {facility}：{name}"),
                Naming::Terminal { terminal, name } => format!("端末 {}：{name}", shortened(terminal)),
            })),
            Order::Refresh { credentials } => credentials.iter().map(|credential| self.checked(*credential)).collect(),
            Order::CloseSession { session } => vec![match self.lookup.session(*session) {
                Some(login) => format!(
                    "{}、施設 {}、{} から",
                    self.checked(login.credential),
                    login.facility,
                    japan_time(login.not_before)
                ),
                None => format!("セッション {}{UNCHECKED}", shortened(session)),
            }],
            Order::RetireTerminal { .. } => vec![format!("端末の施設{UNCHECKED}")],
            Order::EnrolTerminal { key, .. } => vec![format!("公開鍵：{key}")],
            Order::ReplaceStore { store, .. } => {
                vec![
                    format!("新しいストア：{store}"),
                    "古いディスクのシェアは、すべての鍵のシェアの更新が終わるまで有効です。".to_owned(),
                ]
            }
            Order::SetMinorityThreshold { allowed: true } => {
                vec!["互いに通信できない 2 つのグループが、どちらも署名できるようになります。".to_owned()]
            }
            // The summary and the changes say everything.
            Order::Suspend { .. }
            | Order::Resume { .. }
            | Order::Revoke { .. }
            | Order::Destroy { .. }
            | Order::Rename { .. }
            | Order::Annotate { .. }
            | Order::EnrolFacility { .. }
            | Order::EndFacility { .. }
            | Order::UpdateCrl { .. }
            | Order::UpdateCrls { .. }
            | Order::RefreshAll { .. }
            | Order::UpdatePolicy { .. }
            | Order::UpdateAnchors { .. }
            | Order::UpdateRoster { .. }
            | Order::SetMinorityThreshold { allowed: false }
            | Order::Retention(_) => Vec::new(),
        }
    }

    /// Names a holder who was looked up, or warns that she was not found.
    fn checked(&self, credential: CredentialId) -> String {
        match self.lookup.row(credential) {
            Some(_) => self.who(credential),
            None => format!("クレデンシャル {credential}{UNCHECKED}"),
        }
    }

    fn who(&self, credential: CredentialId) -> String {
        match (self.lookup.row(credential), self.enrolled.get(&credential)) {
            (Some((row, true)), _) => format!("{}（{}）", row.holder, row.subject.common_name()),
            (Some((row, false)), _) => format!("{}（未確認）", row.holder),
            (None, Some(new)) => format!("{}（同時に登録、{}）", new.holder, shortened(&credential)),
            (None, None) => format!("クレデンシャル {credential}"),
        }
    }
}

fn person(Enrolment { holder, subject, .. }: &Enrolment) -> String {
    let organization = subject.organization().map(|name| format!("、組織 {name}")).unwrap_or_default();
    format!(
        "{holder}：{}、登録番号 {}{organization}、国 {}",
        subject.common_name(),
        subject.serial_number(),
        subject.country()
    )
}

/// Describes the certificate of a card, or else of a holder.
fn describe(der: &Blob, card: Option<AuthenticatorKind>) -> Vec<String> {
    let Ok(certificate) = Certificate::parse(der.as_slice()) else {
        return vec!["証明書を読めません。拠点はこの指示を拒否します。".to_owned()];
    };
    let (subject, licences) = (certificate.subject(), words::licences(Language::Japanese, &certificate));
    let owner = match card {
        // The law restricts the use of this card's subject.
        Some(AuthenticatorKind::MyNumberCard) => {
            "この証明書に氏名はありません。署名済みの申請書か、カードの顔写真で本人を確認してください。".to_owned()
        }
        Some(AuthenticatorKind::HpkiCard) => format!("名義：{subject}"),
        None if licences.is_empty() => format!("名義：{subject}（資格を読み取れないため、署名には使えません）"),
        None => format!("名義：{subject}（{licences}）"),
    };
    let [from, to] = [certificate.not_before(), certificate.not_after()].map(japan_time);
    vec![owner, format!("発行者：{}", certificate.issuer()), format!("有効期間：{from} ～ {to}")]
}

const WHOLE_KEYS: &str =
    "配布するパソコンは、完全な鍵を一時的に持ちます。それを操れる人は、鍵を残して加入者として署名できます。";
const UNCHECKED: &str = "（未確認です。承認の前に、認証局の台帳で確認してください）";
