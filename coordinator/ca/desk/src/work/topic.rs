//! The kinds of rows, and the reasons why some may be missing.

use warifu_pages::{Text, text};
use warifu_protocol::credential_history::{DUE_TOTAL_MAX, DuePlace, Duty};

/// A kind of row.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Topic {
    /// Holders whose licence the register has withdrawn.
    Licences,
    /// Sites that may lack a stop.
    Stops,
    /// The role that changes the roster has no officer to spare.
    Officers,
    Applications,
    Approvals,
    /// Certificates and revocations that the registrar asks of the CA without an application.
    CaRequests,
    /// Notices that the registrar could not send.
    Notices,
    Holders(Duty),
}

/// Each topic with its word in addresses and JSON, and its names. Of two duties with the same step, the earlier gives the row.
const TOPICS: &[(Topic, &str, &str, &str)] = &[
    (Topic::Licences, "licence", "資格を失った加入者", "Withdrawn licences"),
    (Topic::Stops, "stop", "停止が届いていない拠点", "Sites that lack a stop"),
    (Topic::Officers, "officer", "不足している担当者", "Officers to add"),
    (Topic::Applications, "application", "申請", "Applications"),
    (Topic::Approvals, "approval", "承認", "Approvals"),
    (Topic::CaRequests, "ca-request", "認証局への依頼", "Requests to the CA"),
    (Topic::Notices, "notice", "送れなかった通知", "Unsent notices"),
    (Topic::Holders(Duty::Revocation), "revocation", "失効が必要な証明書", "Certificates to revoke"),
    (Topic::Holders(Duty::FirstCertificate), "first-certificate", "最初の証明書", "First certificates"),
    (Topic::Holders(Duty::NextKey), "next-key", "鍵の更新", "Changes of key"),
    (Topic::Holders(Duty::CertificateEnd), "certificate-end", "更新が必要な証明書", "Certificates to renew"),
    (Topic::Holders(Duty::Rename), "new-name", "氏名の変更", "New names"),
    (Topic::Holders(Duty::Binding), "binding", "発効待ちのカード", "Pending cards"),
    (Topic::Holders(Duty::NoCard), "no-card", "カードのない加入者", "Holders without a card"),
    (Topic::Holders(Duty::CardEnd), "card-end", "更新が必要なカード", "Cards to renew"),
    (Topic::Holders(Duty::Suspension), "suspension", "一時停止中の加入者", "Suspended holders"),
    (Topic::Holders(Duty::Destruction), "destruction", "廃棄する鍵", "Keys to destroy"),
];

impl Topic {
    pub fn all() -> impl Iterator<Item = Self> {
        TOPICS.iter().map(|entry| entry.0)
    }

    #[must_use]
    pub fn word(self) -> &'static str {
        TOPICS.iter().find(|entry| entry.0 == self).map_or("", |entry| entry.1)
    }

    #[must_use]
    pub fn title(self) -> Text {
        TOPICS.iter().find(|entry| entry.0 == self).map(|entry| Text::new(entry.2, entry.3)).unwrap_or_default()
    }
}

/// The place after which a topic is read on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Place {
    Duty(DuePlace),
    /// The `next` of the registrar, or of the inbox's outline.
    Queue(i64),
}

/// The reason why a list may lack rows. A text is the cause of a failed read.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Gap {
    NoRegistrar,
    Registrar(Text),
    /// The registrar's requests to the CA, or its unsent notices, are unknown.
    Unread(Topic, Text),
    Inbox(Text),
    /// The next steps of decided applications are unknown.
    Steps(Text),
    Sites(Text),
    /// The holders have not been compared with the present licence register.
    Licences(Text),
    /// The licence command gave no answer about this many holders.
    UnknownLicences(u64),
    /// It is unknown whether every site has every stop.
    Stops(Text),
    /// This many holders have a card whose end is unknown.
    UnknownCards(u64),
    /// Only some rows were read.
    More {
        topic: Topic,
        total: Option<u64>,
        next: Option<Place>,
    },
}

impl Gap {
    /// Returns true if a source was asked, and gave no usable answer.
    #[must_use]
    pub const fn is_failure(&self) -> bool {
        !matches!(self, Self::NoRegistrar | Self::UnknownLicences(_) | Self::UnknownCards(_) | Self::More { .. })
    }

    /// Says which rows may be missing, and why.
    #[must_use]
    pub fn text(&self) -> Text {
        match self {
            Self::NoRegistrar => text!(
                "登録局が設定されていないため、申請の行はありません。",
                "Applications are not listed, because no registrar is configured."
            ),
            Self::Registrar(Text { ja, en }) => {
                text!(
                    "登録局にある申請の行が欠けている可能性があります。{ja}",
                    "The registrar's applications may be missing: {en}"
                )
            }
            Self::Unread(topic, Text { ja: cause_ja, en: cause }) => {
                let Text { ja, en } = topic.title();
                text!("{ja}の行が欠けている可能性があります。{cause_ja}", "{en} may be missing: {cause}")
            }
            Self::Inbox(Text { ja, en }) => {
                text!("承認の行が欠けている可能性があります。{ja}", "Approvals may be missing: {en}")
            }
            Self::Steps(Text { ja, en }) => text!(
                "処理中の申請が誰の番かは、未確認です。{ja}",
                "It is unknown whom the applications in progress wait for: {en}"
            ),
            Self::Sites(Text { ja, en }) => text!(
                "証明書、鍵、カードの行が欠けている可能性があります。{ja}",
                "Rows about certificates, keys and cards may be missing: {en}"
            ),
            Self::Licences(Text { ja, en }) => text!(
                "資格を失った加入者の行が欠けている可能性があります。{ja}",
                "Holders whose licence is withdrawn may be missing: {en}"
            ),
            Self::UnknownLicences(count) => text!(
                "加入者 {count} 名の資格は、照会できていません。",
                "The licence command could not check {count} holder(s)."
            ),
            Self::Stops(Text { ja, en }) => text!(
                "すべての拠点に停止が届いたかは、未確認です。{ja}",
                "It is unknown whether every site has every stop: {en}"
            ),
            Self::UnknownCards(count) => {
                let count = counted(*count);
                text!(
                    "加入者 {count} 名のカードの期限は、次のログインまで未確認です。",
                    "The end of a card of {count} holder(s) is unknown until its next login."
                )
            }
            Self::More { topic, total, .. } => {
                let Text { ja, en } = topic.title();
                match total
                    .map(|total| if matches!(topic, Topic::Holders(_)) { counted(total) } else { total.to_string() })
                {
                    Some(total) if matches!(topic, Topic::Applications | Topic::Approvals) => {
                        text!(
                            "{ja}：全 {total} 件のうち、一部だけを表示しています。",
                            "{en}: only some of {total} are listed."
                        )
                    }
                    Some(total) => text!(
                        "{ja}：該当する {total} 名のうち、一部だけを表示しています。",
                        "{en}: only some of {total} holders are listed."
                    ),
                    None => text!("{ja}：古いものだけを表示しています。", "{en}: only the oldest are listed."),
                }
            }
        }
    }
}

fn counted(total: u64) -> String {
    format!("{total}{}", if total < DUE_TOTAL_MAX { "" } else { "+" })
}
