//! The holders, keys, cards and sessions that orders name.

use std::fmt::Display;

use super::fact::Fact;
use super::japan_time;
use super::sources::{KnownHolder, Sources};
use crate::canonical::sha256;
use crate::directory::{Annotation, Naming};
use crate::language::{Text, text};
use crate::{CertificateHash, CredentialId, Enrolment, KeyMaking, KeyToDeal, Name, Note, SessionId, Sha256};

pub(super) const UNCHECKED: &str = "（未確認です。承認の前に、認証局の台帳で確認してください）";
/// A headline names this many holders. The facts below it name all.
const HOLDERS_NAMED: usize = 3;
/// The Japanese shows this many digits of an identifier, as the console's lists do.
const SHORT_DIGITS: usize = 12;

/// Counts and names holders for a Japanese headline.
pub(super) fn people<'a>(enrolments: impl IntoIterator<Item = &'a Enrolment>) -> String {
    counted(enrolments.into_iter().map(|one| &one.holder))
}

pub(super) fn counted<'a>(holders: impl Iterator<Item = &'a Name>) -> String {
    let holders = Vec::from_iter(holders.map(Name::as_str));
    let count = holders.len();
    let first = holders[..count.min(HOLDERS_NAMED)].join(", ");
    let more = if count > HOLDERS_NAMED { " ほか" } else { "" };
    format!("加入者 {count} 名（{first}{more}）")
}

pub(super) fn enrolment(Enrolment { credential, holder, subject }: &Enrolment) -> Text {
    let name = subject.common_name();
    let number = subject.serial_number();
    let organization = subject.organization().map(|name| format!("、組織 {name}")).unwrap_or_default();
    let country = subject.country();
    text!(
        "{holder}：{name}、登録番号 {number}{organization}、国 {country}",
        "{credential} for holder {holder}: {subject}",
    )
}

pub(super) fn key_to_deal(to_deal: &KeyToDeal) -> Fact {
    let KeyToDeal { key, bits, .. } = to_deal;
    let holder = enrolment(&to_deal.enrolment);
    let made = match to_deal.made {
        KeyMaking::Imported => text!("既存の鍵", "imported"),
        KeyMaking::Dealt => text!("担当者の端末で生成", "dealt"),
    };
    let hash = to_deal.certificate.as_ref().map(|der| Sha256::new(sha256(der.as_slice())));
    let certified = hash.map(|hash| text!("、証明書付き", ", with the certificate {hash}")).unwrap_or_default();
    Fact::new(
        vec![format!("{}、RSA-{bits}、{}{}、鍵 {key}", holder.ja, made.ja, certified.ja)],
        vec![holder.en, format!("  RSA-{bits}, {}, key {key}{}", made.en, certified.en)],
    )
}

pub(super) fn card(card: CertificateHash) -> Text {
    let short = shortened(&card);
    text!("カード：{short}", "SHA-256 of the card's certificate {card}")
}

pub(super) fn annotation(Annotation { credential, note }: &Annotation, sources: &dyn Sources) -> Text {
    let holder = holder(*credential, sources);
    let translated = sources.japanese_note(note);
    text!("{holder}：{translated}", "credential {credential}: {note}")
}

pub(super) fn naming(naming: &Naming, sources: &dyn Sources) -> Text {
    let japanese = match naming {
        Naming::Holder { credential, kanji, kana } => {
            let names = Vec::from_iter(kanji.iter().chain(kana).map(Note::as_str));
            format!("{}：{}", holder(*credential, sources), names.join(", "))
        }
        Naming::Facility { facility, name } => format!("施設 {facility}：{name}"),
        Naming::Terminal { terminal, name } => format!("端末 {}：{name}", shortened(terminal)),
    };
    text!("{japanese}", "{naming}")
}

/// Names a credential. The Japanese gives its holder, or warns that she was not found.
pub(super) fn credential(credential: CredentialId, sources: &dyn Sources) -> Text {
    let japanese = match sources.holder(credential) {
        Some(KnownHolder::Signed(_) | KnownHolder::Unsigned(_)) => holder(credential, sources),
        Some(KnownHolder::Enrolling(_)) | None => format!("クレデンシャル {credential}{UNCHECKED}"),
    };
    text!("{japanese}", "{credential}")
}

/// Says whose session this is. In English, the desk lists that below the order, with its sources.
pub(super) fn session(session: SessionId, sources: &dyn Sources) -> Fact {
    Fact::japanese_only(match sources.session(session) {
        Some(login) => {
            let holder = credential(login.credential, sources).ja;
            format!("{holder}、施設 {}、{} から", login.facility, japan_time(login.not_before))
        }
        None => format!("セッション {}{UNCHECKED}", shortened(&session)),
    })
}

fn holder(credential: CredentialId, sources: &dyn Sources) -> String {
    match sources.holder(credential) {
        Some(KnownHolder::Signed(row)) => format!("{}（{}）", row.holder, row.subject.common_name()),
        Some(KnownHolder::Unsigned(row)) => format!("{}（未確認）", row.holder),
        Some(KnownHolder::Enrolling(new)) => format!("{}（同時に登録、{}）", new.holder, shortened(&credential)),
        None => format!("クレデンシャル {credential}"),
    }
}

fn shortened(id: &impl Display) -> String {
    id.to_string().chars().take(SHORT_DIGITS).collect()
}
