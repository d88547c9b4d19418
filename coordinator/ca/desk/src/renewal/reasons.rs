//! The reason of a stop as staff write it, and the mark of a leaked key that it may set.

use warifu_client::clock::now;
use warifu_pages::{Explain as _, messages};
use warifu_protocol::stop_reason::{LeakedKey, OrderedReason, StopReason};
use warifu_protocol::{CredentialId, Sha256};

use crate::facts::Sites;
use crate::{Desk, Progress, Request};

/// Other names of a leak, in lower case.
const LEAK_WORDS: [&str; 8] =
    ["leak", "leaked", "compromise", "keycompromise", "key-compromise", "漏えい", "漏洩", "危殆化"];
/// Words that may describe a leak, but also a lost card.
const DOUBTFUL_WORDS: [&str; 4] = ["stolen", "theft", "流出", "盗"];

messages! {
    /// The reason why a stop marks no key, although it speaks of a leak.
    pub enum Unmarked {
        OnlyNote =>
            "この理由はメモとして残るだけで、鍵の漏えいは記録されません。鍵が漏えいした場合は、理由を「鍵の漏えい」にして、もう一度停止してください。",
            "THE KEY IS NOT MARKED, because free text is only a note: if the key has leaked, repeat the stop with the \
             reason `leak`";
        BeforeUpgrade =>
            "停止しますが、鍵の漏えいの記録は、全拠点の更新を待ちます。再開はせず、更新の後に同じ理由でもう一度停止してください。",
            "the stop is sent, but THE MARK WAITS FOR THE UPGRADE of all sites: do not resume her, and repeat the stop \
             after the upgrade";
        VersionUnknown =>
            "停止しますが、全拠点が更新済みか確認できないため、鍵の漏えいは記録されません。再開はせず、拠点が応答してからもう一度停止してください。",
            "the stop is sent, but THE KEY IS NOT MARKED, because the sites have not signed that all are upgraded: do not \
             resume her, and repeat the stop when they answer";
    }
}

/// Reads a reason that is written as its word or name, perhaps followed by a colon and a note. Other text has none.
#[must_use]
pub fn named_reason(text: &str) -> Option<StopReason> {
    let name = text.split([':', '：']).next().unwrap_or_default().trim().to_lowercase();
    let is_named = |reason: &StopReason| [reason.word(), &reason.text().en, &reason.text().ja].contains(&name.as_str());
    StopReason::ALL
        .into_iter()
        .find(is_named)
        .or_else(|| LEAK_WORDS.contains(&name.as_str()).then_some(StopReason::Leak))
}

/// Returns the text for one line of a list. A line that has only a note keeps the reason that the whole list was given.
pub(crate) fn reason_of_line(own: String, of_list: &str) -> String {
    match (named_reason(&own), named_reason(of_list)) {
        _ if own.is_empty() => of_list.to_owned(),
        (None, Some(reason)) => format!("{}: {own}", reason.word()),
        _ => own,
    }
}

/// Returns the reason for an order, and what its writer must know. `key` is the key in use if the sites have signed for it,
/// and `takes_reasons` is [`Sites::takes_reasons`].
pub(crate) fn ordered_reason(
    text: &str,
    key: Option<Sha256>,
    takes_reasons: Option<bool>,
) -> (Option<OrderedReason>, Option<Unmarked>) {
    let Some(reason) = named_reason(text).filter(|reason| *reason != StopReason::Other) else {
        let text = text.to_lowercase();
        let may_be_leak = LEAK_WORDS.iter().chain(&DOUBTFUL_WORDS).any(|word| text.contains(word));
        return (None, may_be_leak.then_some(Unmarked::OnlyNote));
    };
    // The nodes would refuse the whole stop.
    let obstacle = match takes_reasons {
        Some(true) => return (reason.ordered(key.map_or_else(|| LeakedKey::InUseAt(now()), LeakedKey::Key)), None),
        Some(false) => Unmarked::BeforeUpgrade,
        None => Unmarked::VersionUnknown,
    };
    (None, (reason == StopReason::Leak).then_some(obstacle))
}

impl Desk {
    /// Gives a reason to the request for one stop. It waits only briefly for the sites.
    pub async fn give_reason(&self, mut request: Request, reason: StopReason, progress: &dyn Progress) -> Request {
        if let Request::Order { command, .. } | Request::StopOfHolder { command, .. } = &mut request
            && let Some((credential, stop)) = command.credential_stop()
            && reason != StopReason::Other
        {
            let (key, takes_reasons) = match self.sites() {
                Ok(sites) => tokio::join!(key_in_use(sites, credential), sites.takes_reasons()),
                // The order is only written, and the nodes will say whether they take it.
                Err(_) => (None, Some(true)),
            };
            let (reason, unmarked) = ordered_reason(reason.word(), key, takes_reasons);
            unmarked.iter().for_each(|unmarked| progress.warn(&unmarked.text()));
            *command = stop.order(credential, reason);
        }
        request
    }
}

async fn key_in_use(sites: &Sites, credential: CredentialId) -> Option<Sha256> {
    sites.by_id_at_once(&[credential]).await.get(&credential)?.key
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_in_a_list_does_not_replace_the_reason_of_the_command() {
        for (own, of_list, expected) in [
            ("USB stolen", "leak", "leak: USB stolen"),
            ("", "leak: a laptop", "leak: a laptop"),
            ("retired", "leak", "retired"),
            ("until May", "on leave", "until May"),
        ] {
            assert_eq!(reason_of_line(own.to_owned(), of_list), expected);
        }
    }

    #[test]
    fn reason_keyword_is_distinct_from_free_text_note() {
        let key = Sha256::new([7; 32]);
        let leak = Some(OrderedReason::Leak(LeakedKey::Key(key)));
        for (text, takes_reasons, expected) in [
            ("leak", Some(true), (leak, None)),
            ("keyCompromise: her laptop was stolen", Some(true), (leak, None)),
            ("鍵の漏えい：端末の盗難", Some(true), (leak, None)),
            ("Lost card", Some(true), (Some(OrderedReason::LostCard), None)),
            ("退職", Some(true), (Some(OrderedReason::Retired), None)),
            ("on leave until May", Some(true), (None, None)),
            ("", Some(true), (None, None)),
            ("her key may have leaked", Some(true), (None, Some(Unmarked::OnlyNote))),
            ("other: 漏洩の疑い", Some(true), (None, Some(Unmarked::OnlyNote))),
            ("鍵が流出", Some(true), (None, Some(Unmarked::OnlyNote))),
            ("leak", Some(false), (None, Some(Unmarked::BeforeUpgrade))),
            ("leak", None, (None, Some(Unmarked::VersionUnknown))),
            ("leave", Some(false), (None, None)),
        ] {
            assert_eq!(ordered_reason(text, Some(key), takes_reasons), expected, "{text}");
        }
        assert!(matches!(ordered_reason("leak", None, Some(true)).0, Some(OrderedReason::Leak(LeakedKey::InUseAt(_)))));
    }
}
