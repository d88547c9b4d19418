//! How far an order in the inbox has come.

use std::fmt;

use warifu_pages::{Explain as _, Language, Text, glossary, notes};
use warifu_protocol::handover::HandoverObstacle;
use warifu_protocol::{ApprovalRule, InboxState, Refusal};

use super::Caveat;

/// The state of an order, with what it still needs. Its text says who must act.
#[derive(Clone, Debug)]
pub struct OrderStatus {
    pub state: InboxState,
    pub missing: Vec<ApprovalRule>,
    pub consents_missing: u8,
    /// The reason in Japanese, if this machine has blocked the order. The nodes give theirs only in English.
    pub obstacle: Option<String>,
    pub caveat: Option<Caveat>,
}

impl OrderStatus {
    #[must_use]
    pub fn text(&self) -> Text {
        let needs = glossary::needs(Language::Japanese, &self.missing, self.consents_missing);
        let japanese = match &self.state {
            state if awaits_backup(state) => {
                "承認がそろいました。拠点が次の鍵をバックアップすると、自動的に切り替わります。".to_owned()
            }
            state if awaits_card_status(state) => {
                "承認がそろいました。カードの状態を確認できると、自動的にひも付けられます。".to_owned()
            }
            state if let Some(Awaited::Crl { issuer }) = Awaited::of(state) => format!(
                "承認がそろいました。認証局「{issuer}」の最新の CRL を待っています。CRL が登録されると、自動的に実行されます。"
            ),
            InboxState::Waiting if needs.is_empty() => {
                "現在のポリシーでは承認がそろっています。担当者がコマンドで送信してください。".to_owned()
            }
            InboxState::Waiting if self.consents_missing > 0 => format!("承認と同意を待っています（あと{needs}）。"),
            InboxState::Waiting => format!("あと{needs}の承認を待っています。"),
            InboxState::Submitting => "承認がそろい、適用中です。".to_owned(),
            InboxState::NeedsFiles => "承認がそろいました。ファイルを持っている人が送信してください。".to_owned(),
            InboxState::Dealing { dealer, .. } => format!("{dealer} による鍵の配布を待っています。"),
            InboxState::Blocked { .. } => self.obstacle.as_deref().unwrap_or(BLOCKED).to_owned(),
            InboxState::Outdated { .. } => {
                "起案の後に、別の指示が対象を変更しました。この指示は実行されません。却下して、まだ必要なら起案し直してください。".to_owned()
            }
            InboxState::Done { .. } if self.caveat.is_some() => String::new(),
            InboxState::Done { .. } => "完了しています。".to_owned(),
            InboxState::Declined { by, reason } => {
                format!("{by} が指示を却下しました（{}）。", notes::shown(Language::Japanese, reason.as_str()))
            }
            InboxState::Expired => "期限切れです。起案し直してください。".to_owned(),
        };
        let caveat = self.caveat.as_ref().map(Caveat::japanese).unwrap_or_default();
        Text::new(caveat + &japanese, self.to_string())
    }
}

impl fmt::Display for OrderStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match &self.state {
            state if awaits_backup(state) => {
                "approved: the nodes switch once the sites have backed the next key up; it runs by itself".to_owned()
            }
            InboxState::Waiting => {
                let approvals =
                    self.missing.iter().map(|rule| format!("{} approval(s) (role: {})", rule.count, rule.role));
                let consents =
                    (self.consents_missing > 0).then(|| format!("the consent of {} site(s)", self.consents_missing));
                let missing: Vec<String> = approvals.chain(consents).collect();
                if missing.is_empty() {
                    "complete under the current policy: an officer must submit it".to_owned()
                } else {
                    format!("waits for {}", missing.join(" and "))
                }
            }
            InboxState::Submitting => "approved: the nodes are applying it".to_owned(),
            InboxState::NeedsFiles => "approved: whoever has its files must submit it".to_owned(),
            InboxState::Dealing { dealer, left, in_progress } => {
                format!("approved: officer {dealer} must deal {} key(s)", left.len() + *in_progress as usize)
            }
            InboxState::Blocked { reason } if awaits_card_status(&self.state) => {
                format!("approved: the nodes bind the card once its status allows it ({reason}); it runs by itself")
            }
            state if let Some(Awaited::Crl { issuer }) = Awaited::of(state) => {
                format!("approved: it waits for a fresh CRL of {issuer}, and runs by itself once that is loaded")
            }
            InboxState::Blocked { reason } if self.obstacle.is_none() => {
                format!("blocked: {reason}; it runs by itself if that changes, unless an officer declines it")
            }
            InboxState::Blocked { reason } => format!("blocked: {reason}"),
            InboxState::Outdated { written, current } => format!(
                "outdated: its object has changed from version {written} to {current}, so it will never run; decline it, and write a new \
                 order if one is still needed"
            ),
            InboxState::Done { at } if self.caveat.is_some() => format!("applied at {at}"),
            InboxState::Done { at } => format!("done at {at}"),
            InboxState::Declined { by, reason } => format!("declined by {by}: {reason}"),
            InboxState::Expired => "expired: write a new order".to_owned(),
        };
        if let Some(caveat) = &self.caveat {
            write!(f, "{caveat}; ")?;
        }
        f.write_str(&text)
    }
}

/// What an approved order waits for in the ordinary course of things. The nodes then apply it by themselves.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Awaited<'a> {
    /// The sites' next backup, before a switch.
    Backup,
    /// A CA's word on a card. A coordinator asks for that once the binding is approved.
    CardStatus,
    Crl {
        issuer: &'a str,
    },
}

impl<'a> Awaited<'a> {
    /// Recognizes the refusal by its text, which is all that the inbox has of it.
    #[must_use]
    pub fn of(state: &'a InboxState) -> Option<Self> {
        let InboxState::Blocked { reason } = state else { return None };
        if *reason == Refusal::NextKeyNotBackedUp.to_string() {
            return Some(Self::Backup);
        }
        if reason.starts_with(NO_ANSWER) || *reason == Refusal::from(HandoverObstacle::CardStillValid).to_string() {
            return Some(Self::CardStatus);
        }
        let gap = || "\0".to_owned();
        [Refusal::CrlMissing { issuer: gap() }, Refusal::CrlStale { issuer: gap() }].iter().find_map(|refusal| {
            let pattern = refusal.to_string();
            let (start, end) = pattern.split_once('\0')?;
            Some(Self::Crl { issuer: reason.strip_prefix(start)?.strip_suffix(end)? })
        })
    }
}

/// Returns true if the order waits for something [`Awaited`], and so has not failed.
#[must_use]
pub fn runs_by_itself(state: &InboxState) -> bool {
    Awaited::of(state).is_some()
}

#[must_use]
pub fn awaits_backup(state: &InboxState) -> bool {
    Awaited::of(state) == Some(Awaited::Backup)
}

#[must_use]
pub fn awaits_card_status(state: &InboxState) -> bool {
    Awaited::of(state) == Some(Awaited::CardStatus)
}

/// The beginning of [`Refusal::OcspMissing`].
const NO_ANSWER: &str = "there is no current OCSP answer from ";
const BLOCKED: &str = "拠点は、この指示を現在は適用できません。原因がなくなると自動的に実行されるため、対象の状態を確認し、不要なら却下してください。";
