//! The credentials that a platform can find.

use warifu_api::{CardShown, HolderCredential};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{AnchorKind, Blob};
use warifu_testkit::{Ca, Card, name};

use super::support::{CREDENTIAL, code, must_signing_fixture};

fn must_be_found(found: &HolderCredential) {
    assert_eq!(
        (found.credential, found.holder.as_str(), &found.state),
        (CREDENTIAL, "holder-1", &CredentialState::Active.into())
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_card_leads_to_its_credential_whoever_has_it() {
    let fixture = must_signing_fixture("").await;
    let (card, ca) = (fixture.holder.card.der.clone(), fixture.sites.world().card_ca.clone());
    let issue = |ca: &Ca, serial| Card::p384(ca, serial, |_| {}).der;
    let strangers = Ca::new(AnchorKind::JpkiUserAuthentication, "Strangers");
    let show = |card: &Blob| CardShown { card_certificate: card.clone(), intermediates: Vec::new() };
    let refused = async |shown: CardShown| fixture.client("clinic").credential_by_card(&shown).await.unwrap_err();
    assert_eq!(code(&refused(show(&issue(&ca, 7))).await), ("card-unknown", 404), "it is bound to nobody");
    for client in ["clinic", "rival"] {
        must_be_found(&fixture.client(client).credential_by_card(&show(&card)).await.unwrap());
    }
    let same_serial = issue(&ca, fixture.holder.card.serial);
    assert_eq!(code(&refused(show(&same_serial)).await), ("card-unknown", 404), "another certificate");
    assert_eq!(code(&refused(show(&issue(&strangers, 7))).await), ("card-refused", 403));
    assert_eq!(code(&refused(show(&Blob(vec![1]))).await), ("card-refused", 403));
    let long = CardShown { intermediates: vec![card.clone(); 3], ..show(&card) };
    assert_eq!(code(&refused(long).await), ("too-large", 400));
}

#[tokio::test(flavor = "multi_thread")]
async fn holder_is_visible_to_platforms_of_login_facilities() {
    let fixture = must_signing_fixture("").await;
    let ask = async |client: &str, holder: &str| fixture.client(client).credential_of_holder(&name(holder)).await;
    let unknown = ("holder-unknown", 404);
    assert_eq!(code(&ask("clinic", "holder-1").await.unwrap_err()), unknown, "before the first login");
    fixture.must_open().await;
    let found = ask("clinic", "holder-1").await.unwrap();
    must_be_found(&found);
    assert!(found.common_name.is_some() && found.certificates.is_some(), "{found:?}");
    // Another facility's platform learns nothing.
    assert_eq!(code(&ask("rival", "holder-1").await.unwrap_err()), unknown);
    assert_eq!(code(&ask("clinic", "holder-2").await.unwrap_err()), unknown);
    let odd = fixture.caller("clinic").get("/v1/holders/Dr%20One/credential").await.must_problem();
    assert_eq!((odd.code(), odd.status), ("malformed", 400));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_key_in_use_never_answers_for_a_next_key() {
    let fixture = must_signing_fixture("").await;
    let refused = fixture.client("authority").next_csr(CREDENTIAL).await.unwrap_err();
    assert!(refused.to_string().contains("a next key"), "{refused}");
    let unreadable = fixture.caller("authority").get(&format!("/v1/credentials/{CREDENTIAL}/csr?next=yes")).await;
    assert_eq!(unreadable.must_problem().code(), "malformed");
}
