//! What works on a machine: the card's software, the reader, the card, the network and the clock. No PIN is tried.

use std::time::Duration;

use serde::Serialize;
use tokio::sync::{Mutex, oneshot};
use warifu_client::card::{CardChoice, CardError, PinState, restart_idle_modules};
use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_client::verify::Check;
use warifu_pages::{Text, text};

use crate::agent::pages::day;
use crate::shared::cards::{Cards, card_end, read_card};
use crate::shared::error_body::{Code, ErrorBody};

/// A contactless card takes some seconds to read.
const CARD_DEADLINE: Duration = Duration::from_secs(15);

/// A part of a machine that a login needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Part {
    Module,
    Reader,
    Card,
    Network,
    Clock,
}

/// The state of one part.
#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    pub part: Part,
    pub result: Check,
    /// What the user should do. It is empty unless the check has failed.
    pub advice: Text,
    /// What was found, for support staff.
    pub detail: String,
}

impl Part {
    /// Returns its name in Japanese and in English.
    #[must_use]
    pub const fn texts(self) -> (&'static str, &'static str) {
        match self {
            Self::Module => ("カード用ソフトウェア", "Card software"),
            Self::Reader => ("カードリーダー", "Reader"),
            Self::Card => ("カード", "Card"),
            Self::Network => ("接続", "Network"),
            Self::Clock => ("時計", "Clock"),
        }
    }

    pub(crate) fn found(self, outcome: Result<String, ErrorBody>) -> Finding {
        match outcome {
            Ok(detail) => Finding { part: self, result: Check::Passed, advice: Text::default(), detail },
            Err(failure) => self.failed(Text::new(failure.ja, failure.en), failure.detail.unwrap_or_default().into()),
        }
    }

    const fn failed(self, advice: Text, detail: String) -> Finding {
        Finding { part: self, result: Check::Failed, advice, detail }
    }

    /// Returns the finding of a check that did not run.
    #[must_use]
    pub fn unchecked(self, reason: &str) -> Finding {
        Finding { part: self, result: Check::NotChecked, advice: Text::default(), detail: reason.to_owned() }
    }
}

/// Checks the software, the readers and the cards. One of the choices is enough.
pub async fn check_card(choices: Vec<CardChoice>) -> Vec<Finding> {
    // A module that hangs keeps its thread, so only one check runs at a time.
    static TURN: Mutex<()> = Mutex::const_new(());
    let check = async {
        let (turn, (sender, receiver)) = (TURN.lock().await, oneshot::channel());
        std::thread::spawn(move || {
            let _ = sender.send(look_at(choices));
            drop(turn);
        });
        receiver.await
    };
    let Ok(Ok(findings)) = tokio::time::timeout(CARD_DEADLINE, check).await else {
        let advice = text!(
            "カードリーダーが応答しません。カードを置き直してください。",
            "The reader does not respond. Take the card off and put it back."
        );
        return vec![Part::Module.unchecked(""), Part::Reader.failed(advice, String::new()), Part::Card.unchecked("")];
    };
    findings
}

fn look_at(choices: Vec<CardChoice>) -> Vec<Finding> {
    restart_idle_modules();
    let mut all = choices.iter().map(check_reader).max_by_key(passed).map_or_else(Vec::new, Vec::from);
    if all.iter().any(|finding| finding.result == Check::Failed) {
        all.push(Part::Card.unchecked(""));
    } else {
        all.extend(Cards(choices).each().iter().map(describe));
    }
    all
}

fn passed(findings: &[Finding; 2]) -> [bool; 2] {
    findings.each_ref().map(|finding| finding.result != Check::Failed)
}

fn check_reader(choice: &CardChoice) -> [Finding; 2] {
    let Some(module) = choice.module() else {
        let unknown = || {
            let advice = text!(
                "カードの設定が正しくありません。管理者に連絡してください。",
                "The setting for the card is wrong. Contact your administrator."
            );
            Part::Module
                .failed(advice, format!("`{}` is not `mnc`, `hpki`, a module or a trial card", choice.name.display()))
        };
        return [
            if choice.name.is_file() { Part::Module.unchecked("a trial card") } else { unknown() },
            Part::Reader.unchecked(""),
        ];
    };
    let advice = text!(
        "カードリーダーが見つかりません。接続と、スマートカードサービス（pcscd）を確認してください。",
        "No reader was found. Check its cable, and the smart card service (pcscd)."
    );
    let reader = match choice.readers() {
        Err(error @ CardError::NoModule { .. }) => {
            return [Part::Module.found(Err(ErrorBody::from(error))), Part::Reader.unchecked("")];
        }
        Err(error) => Part::Reader.failed(advice, chain(&error)),
        Ok(none) if none.is_empty() => match (&choice.reader, CardChoice::named(&choice.name).readers()) {
            (Some(name), Ok(all)) if !all.is_empty() => Part::Reader.failed(
                text!("「{name}」を名前に含むカードリーダーがありません。", "No reader's name contains `{name}`."),
                Vec::from_iter(all).join(", "),
            ),
            _ => Part::Reader.failed(advice, "none".to_owned()),
        },
        Ok(readers) => Part::Reader.found(Ok(Vec::from_iter(readers).join(", "))),
    };
    [Part::Module.found(Ok(module.display().to_string())), reader]
}

fn describe(choice: &CardChoice) -> Finding {
    let (card, ends) = match read_card(choice) {
        Ok((card, shown)) => (card.describe(), card_end(shown.card_certificate.as_slice())),
        Err(failure) => return Part::Card.found(Err(failure)),
    };
    let detail = format!(
        "{}; {}; valid until {}",
        choice.reader.as_ref().unwrap_or(&card.name),
        card.pin_state,
        ends.map_or_else(|| "?".to_owned(), day)
    );
    if card.pin_state == PinState::Locked {
        Part::Card.found(Err(ErrorBody::with_detail(Code::CardLocked, detail)))
    } else if ends.is_none_or(|ends| ends < now()) {
        Part::Card.failed(
            text!(
                "カードの電子証明書が有効ではありません。発行元で更新してください。",
                "The card's certificate is not valid. Have its issuer renew it."
            ),
            detail,
        )
    } else {
        Part::Card.found(Ok(detail))
    }
}

/// Judges a clock that is this far ahead of the one that counts.
pub(crate) fn check_clock(ahead_millis: Option<i64>, is_wrong: impl Fn(i64) -> bool) -> Finding {
    let Some(ahead) = ahead_millis else { return Part::Clock.unchecked("") };
    let detail = format!("{:+} s", ahead / 1000);
    if is_wrong(ahead) {
        Part::Clock.failed(text!("このパソコンの時計を合わせてください。", "Correct this computer's clock."), detail)
    } else {
        Part::Clock.found(Ok(detail))
    }
}
