//! A person's page and her audit trail.

use warifu_desk::directory::{CardStatus, HolderRow};
use warifu_desk::person::PersonRecord;
use warifu_pages::{Language, text};
use warifu_protocol::credential_history::{
    CertificateRow, CredentialHistory, CrlListing, EndedCard, FormerName, NameKind,
};
use warifu_protocol::key_directory::KeysRow;
use warifu_protocol::renewal::{CredentialKeys, GeneratedKey, NextKey};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    AuthenticatorKind, CommandClass, CredentialChange, OfficerEntry, OfficerRole, Origin, Threshold,
};
use warifu_testkit::{NOW, World, name};

use super::{
    HOUR_MILLIS, Holder, audit, cluster, events, holder, holder_of, id, item, japanese_text, overview_of, page,
    page_for, row,
};
use crate::page::Page;
use crate::widgets::short;

pub(super) fn history(holder: HolderRow) -> CredentialHistory {
    let ended_at = matches!(holder.state, CredentialState::Revoked | CredentialState::Destroyed).then_some(NOW);
    let (keys, text) = (CredentialKeys::first(holder.credential), holder.name().to_owned());
    let certificate = CertificateRow {
        hash: holder.certificate.expect("a certificate"),
        key: holder.credential,
        issuer: text.clone(),
        serial: format!("5e{}", holder.subject.serial_number()),
        subject: text.clone(),
        kanji: Some(text.clone()),
        roles: vec!["Dentist".to_owned()],
        not_before: NOW,
        not_after: NOW.plus(HOUR_MILLIS),
        listing: CrlListing::Unlisted,
        revocation_due_since: ended_at,
    };
    CredentialHistory {
        keys: KeysRow { holder, origin: Origin::Generated, keys, queued_bits: None, is_next_backed_up: None },
        recorded_kanji: None,
        former_names: vec![FormerName { kind: NameKind::Kanji, name: format!("山田 {text}"), until: NOW }],
        certificates: vec![certificate],
        unrecorded_certificates: Vec::new(),
        cards: Vec::new(),
        ended_cards: vec![EndedCard { card: id(7), kind: None, until: NOW }],
        enrolled_at: Some(NOW),
        ended_at,
        destroy_at: None,
    }
}

fn shown(credentials: Vec<CredentialHistory>) -> String {
    let mut person = holder_of(0);
    person.details.person = PersonRecord::of(credentials, NOW);
    holder::view(&page(Language::Japanese, ""), &person).0
}

#[test]
fn a_retirement_is_complete_only_when_no_certificate_is_left() {
    type Edit = fn(&mut CredentialHistory);
    let cancel_next_key: Edit = |her| {
        let generated = Some(GeneratedKey { key: id(1), index: 1 });
        her.keys.keys.cancelled.push(NextKey { handle: id(1), bits: 2048, order: id(1), since: NOW, generated });
    };
    let cases: [(CrlListing, Edit, &str); 7] = [
        (CrlListing::Unlisted, |_| {}, "利用終了は未完了"),
        (CrlListing::Held, |_| {}, "利用終了は未完了"),
        (
            CrlListing::Unlisted,
            |her| her.certificates[0].revocation_due_since = Some(NOW.minus(200 * HOUR_MILLIS)),
            "期限超過",
        ),
        (CrlListing::Revoked, |her| her.unrecorded_certificates.push(id(1)), "完了は未確認"),
        (CrlListing::Revoked, cancel_next_key, "完了は未確認"),
        (CrlListing::Revoked, |_| {}, "利用終了は完了"),
        (CrlListing::Unlisted, |her| her.certificates[0].not_after = NOW.minus(1), "利用終了は完了"),
    ];
    for (listing, edit, expected) in cases {
        let mut retired = history(row(4));
        retired.certificates[0].listing = listing;
        edit(&mut retired);
        assert!(japanese_text(&shown(vec![retired])).contains(expected), "{expected}");
    }
    assert!(shown(Vec::new()).contains("失効の状況は未確認"));
}

#[test]
fn a_hold_is_explained_until_the_certificate_expires() {
    for (not_after, is_explained) in [(NOW.plus(HOUR_MILLIS), true), (NOW.minus(1), false)] {
        let mut her = history(HolderRow { state: CredentialState::Suspended, ..row(0) });
        (her.certificates[0].listing, her.certificates[0].not_after) = (CrlListing::Held, not_after);
        assert_eq!(japanese_text(&shown(vec![her])).contains("証明書を保留したため"), is_explained);
    }
}

#[test]
fn a_persons_page_has_what_her_earlier_credentials_had() {
    let text = shown(vec![history(row(4)), history(row(3))]);
    for part in
        ["5e100004", "5e100003", ">100004<", "山田", "別人", "歯科医師", "ひも付け解除済み", "以前の鍵の証明書を失効"]
    {
        assert!(text.contains(part), "{part}");
    }
}

#[test]
fn a_persons_page_warns_while_the_certificate_has_her_former_name() {
    let (world, [her, _]) = World::certified();
    let mut person = holder_of(0);
    person.details.credential.certificate =
        world.credential(her.credential).certificate.map(|certificate| certificate.der);
    let warns =
        |person: &Holder| holder::view(&page(Language::English, ""), person).0.contains("still names Hanako Iryo");
    assert!(warns(&person));
    person.row.subject = her.subject;
    assert!(!warns(&person));
}

#[test]
fn trail_is_shown_in_japanese() {
    let mut found = events(3);
    for (row, kind) in found.rows.iter_mut().zip(["credential-suspended", "stop-held", "call-refused"]) {
        (row.kind, row.refusal) = (kind.to_owned(), None);
    }
    found.rows[0].labels.officers = vec![name("operator-2")];
    found.rows[0].change = Some(text!("カード 0707", "card 0707"));
    "session-opened: card-revoked".clone_into(&mut found.rows[2].detail);
    let text = japanese_text(&audit::view(&page(Language::Japanese, ""), &Ok(Some(found)), Threshold(3)).0);
    assert!(
        ["operator-2", "カード 0707", "ログインの拒否", "このカードは失効"].iter().all(|part| text.contains(part)),
        "{text}"
    );
    assert!(!text.contains("stop-held"), "{text}");
}

#[test]
fn page_links_open_orders_with_similar_holders() {
    let mut person = holder_of(2);
    person.related.gaps.push(text!("履歴を読めません", "no history"));
    let text = holder::view(&page(Language::Japanese, ""), &person).0;
    for part in [&format!("/inbox/{}", item(1).batch), &format!("/holders/{}", row(1).credential), "履歴を読めません"]
    {
        assert!(text.contains(part), "{part}");
    }
}

#[test]
fn her_history_names_a_key_as_the_table_of_keys_does() {
    let her = HolderRow { key: Some(id(8)), ..row(0) };
    let mut person = holder_of(0);
    person.details.person = PersonRecord::of(vec![history(her.clone())], NOW);
    person.related.history[0].change = CredentialChange::KeySwitched { from: id(9), to: her.credential }.into();
    let text = holder::view(&page(Language::English, ""), &person).0;
    assert_eq!(text.matches(&short(&her.key.expect("a key")).0).count(), 2);
}

#[test]
fn a_retired_holders_card_is_not_offered_for_resumption() {
    for (state, is_offered) in
        [(CredentialState::Active, true), (CredentialState::Revoked, false), (CredentialState::Destroyed, false)]
    {
        let mut person = holder_of(2);
        person.row.state = state;
        assert_eq!(holder::view(&page(Language::English, ""), &person).0.contains("Found: resume"), is_offered);
    }
}

#[test]
fn her_page_begins_with_whether_she_can_sign() {
    type Edit = fn(&mut CredentialHistory, &mut Holder);
    let cases: [(Edit, &str); 11] = [
        (|_, _| {}, "She can sign</strong></div>"),
        (|her, _| her.keys.holder.suspended_by_order = true, "suspended her</div><div>Who must act: operator"),
        (|her, _| her.keys.holder.certificate = None, "no certificate yet</div><div>Who must act: operator"),
        (
            |her, _| her.keys.holder.certificate_ends = Some(NOW.minus(1)),
            "has expired: renew it</div><div>Who must act: ",
        ),
        (|her, _| her.cards.clear(), "bind a new one</div><div>Who must act: the holder"),
        (|her, _| her.keys.holder.state = CredentialState::Revoked, "has ended</div></div>"),
        (
            |her, _| {
                (her.keys.holder.state, her.certificates[0].listing) = (CredentialState::Suspended, CrlListing::Held)
            },
            "Who must act: the CA",
        ),
        (
            |her, _| {
                (her.keys.holder.state, her.certificates[0].revocation_due_since) =
                    (CredentialState::Suspended, Some(NOW))
            },
            "her key has leaked",
        ),
        (
            |_, shown| shown.status.iter_mut().for_each(|status| status.reasons.push(String::new())),
            "Who must act: the sites",
        ),
        (|_, shown| shown.status = None, "It is unknown whether she can sign"),
        (|her, _| her.keys.holder.credential = id(99), "The sites do not answer"),
    ];
    for (place, (edit, expected)) in cases.into_iter().enumerate() {
        let mut shown = Holder { status: Some(overview_of(&cluster(), 0).status), ..holder_of(0) };
        let mut her =
            history(HolderRow { state: CredentialState::Active, certificate_ends: Some(NOW.plus(1)), ..row(0) });
        her.cards.push(CardStatus {
            card: id(0),
            ends: Some(NOW.plus(1)),
            is_revoked: false,
            kind: AuthenticatorKind::MyNumberCard,
            crl_fresh_until: Some(NOW.plus(1)),
        });
        edit(&mut her, &mut shown);
        shown.details.person = PersonRecord::of(vec![her], NOW);
        let text = holder::view(&page(Language::English, ""), &shown).0;
        let first = text.split("<div id=\"retirement\"").next().expect("a beginning");
        assert!(first.contains(expected) && first.contains("She can sign") == (place == 0), "{expected}: {first}");
        japanese_text(&holder::view(&page(Language::Japanese, ""), &shown).0);
    }
}

#[test]
fn a_role_is_offered_only_what_it_approves() {
    let mut revoked = holder_of(2);
    revoked.row.state = CredentialState::Revoked;
    let offers = |page: &Page| {
        let text = holder::view(page, &holder_of(2)).0 + &holder::view(page, &revoked).0;
        ["/revoke?", "/suspend-card?", "/destroy?"].map(|action| text.contains(action))
    };
    let operator = page_for(CommandClass::Revoke);
    assert_eq!(offers(&operator), [true, true, false]);
    assert_eq!(offers(&page_for(CommandClass::Destroy)), [false, false, true]);
    let officer = OfficerEntry { role: OfficerRole::Auditor, ..operator.officer.clone() };
    assert!(!holder::view(&Page { officer, ..operator }, &holder_of(2)).0.contains("<form"));
}
