//! Applications that are refused, that go to a person, and that pass.

use std::{assert_matches, fs};

use rcgen::CustomExtension;
use warifu_application::{Application, Dossier, Doubt, Reason, Stage, Submission, Task};
use warifu_facts::applications::{Existing, Match, place};
use warifu_facts::directory::HolderRow;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    AnchorKind, Blob, BoundCardApproval, CertificateHash, ClusterId, CredentialId, ObjectVersion, SubjectFields,
};
use warifu_testkit::{Ca, DAY, HOUR, NOW, name, signing_params};
use warifu_trial::pki::{Resident, TrialJpkiSignature};

use super::fixture::{JPKI, KEY, Office, certified, pem_of, publish, resident, signed_by};
use crate::error::Failure;
use crate::ocsp::Occasion;

#[tokio::test(flavor = "multi_thread")]
async fn bad_input_is_refused_by_name() {
    let mut office = Office::new();
    let good = office.application(100);
    let (file, signed) = (good.to_bytes(), office.signed(&good));
    assert_eq!(office.reason(&signed).await, None);

    let mut changed = signed.cms.0.clone();
    let place = changed.windows(6).position(|window| window == b"Hanako").unwrap();
    changed[place] = b'K';
    let mut forged = signed.cms.0.clone();
    *forged.last_mut().unwrap() ^= 1;
    let revoked = certified(&JPKI, &resident(), NOW.plus(DAY));
    publish(office.directory.path(), &[&revoked]);
    // This CA has the name of the trusted one.
    let foreign = certified(&TrialJpkiSignature::new(NOW).unwrap(), &resident(), NOW.plus(DAY));
    let unpinned = Ca::new(AnchorKind::JpkiUserAuthentication, "Cards").issue_card(1, &*KEY, |_| {});
    let own = std::mem::replace(&mut office.cluster.cluster, ClusterId::new([9; 32]));
    let elsewhere = office.application(100);
    office.cluster.cluster = own;
    let edited = |application: Application| office.signed(&application);
    let unsigned_approval =
        BoundCardApproval { certificate: good.card_certificate.clone(), signature: Blob(vec![1; 256]) };
    let table = [
        (Submission::attached(changed), Reason::ApplicationChanged),
        (Submission::attached(forged), Reason::ApplicationChanged),
        (Submission { application: Some(Blob(elsewhere.to_bytes())), ..signed.clone() }, Reason::ApplicationChanged),
        (signed_by(good.card_certificate.as_slice(), &file), Reason::AuthenticationKey),
        (signed_by(&revoked, &file), Reason::CertificateRevoked),
        (signed_by(&certified(&JPKI, &resident(), NOW.minus(HOUR)), &file), Reason::CertificateExpired),
        (signed_by(&foreign, &file), Reason::CertificateForeign),
        (edited(elsewhere), Reason::WrongCluster),
        (edited(Application { created_at: NOW.minus(8 * DAY), ..good.clone() }), Reason::ApplicationExpired),
        (edited(Application { created_at: NOW.plus(HOUR), ..good.clone() }), Reason::ApplicationExpired),
        (edited(Application { registration_number: "400".parse().unwrap(), ..good.clone() }), Reason::Replay),
        (edited(Application { card_signature: Blob(vec![1; 256]), ..good.clone() }), Reason::CardRefused),
        (edited(Application { bound_card: Some(unsigned_approval), ..good.clone() }), Reason::CardRefused),
        (edited(office.application_with(100, unpinned)), Reason::CardRefused),
        (edited(Application { intermediates: vec![Blob(office.signer.clone())], ..good.clone() }), Reason::CardRefused),
        (edited(office.application(999)), Reason::LicenceUnknown),
        (edited(office.application(200)), Reason::LicenceWithdrawn),
        (edited(office.application(300)), Reason::LicenceOfAnother),
        (signed_by(&office.signer, b"{}"), Reason::ApplicationMalformed),
        (Submission::attached(vec![0x30; 10 << 20]), Reason::TooLarge),
        (Submission::attached([0x30, 0x80].repeat(10_000)), Reason::NestedTooDeeply),
        (Submission::attached(signed.cms.0[..1000].to_vec()), Reason::CmsMalformed),
        (Submission::attached(file.clone()), Reason::CmsMalformed),
        (Submission::attached(Vec::new()), Reason::CmsMalformed),
    ];
    for (row, (submission, reason)) in table.iter().enumerate() {
        assert_eq!(office.reason(submission).await, Some(*reason), "row {row}");
    }
    let late = office.examine_at(&signed, NOW.plus(72 * HOUR)).await;
    assert_matches!(late, Err(Failure::Unavailable(text)) if text.contains("no fresh CRL"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs openssl"]
async fn signatures_interoperate_with_openssl() {
    let office = Office::new();
    let application = office.application(100);
    let file = application.to_bytes();
    office.write("a.json", &file);
    office.write("card.pem", KEY.serialize_pem() + &pem_of("CERTIFICATE", &office.signer));
    let table = [
        ("-binary -nodetach -outform DER", false, None),
        ("-binary -outform DER", true, None),
        ("-nodetach -outform PEM", false, None),
        ("-outform PEM", true, None),
        ("-binary -nodetach -stream -outform DER", false, None),
        ("-binary -noattr -outform DER", true, None),
        ("-binary -keyid -md sha512 -cades -certfile ca.crt -outform DER", true, None),
        ("-binary -outform DER", false, Some(Reason::ApplicationMissing)),
        ("-binary -md sha1 -outform DER", true, Some(Reason::WeakHash)),
        ("-binary -nocerts -outform DER", true, Some(Reason::SignerMissing)),
        ("-binary -keyopt rsa_padding_mode:pss -outform DER", true, Some(Reason::AlgorithmUnsupported)),
        ("-binary -nodetach", false, Some(Reason::CmsMalformed)),
    ];
    office.openssl(
        "smime -sign -binary -nodetach -in a.json -signer card.pem -certfile card.pem -outform DER -out twice",
    );
    let twice = Submission::attached(fs::read(office.path("twice")).unwrap());
    assert_eq!(office.reason(&twice).await, None, "the certificate may repeat");
    for (options, with_file, reason) in table {
        office.openssl(&format!("cms -sign -in a.json -signer card.pem -out a.cms {options}"));
        let (cms, application) = (Blob(fs::read(office.path("a.cms")).unwrap()), with_file.then(|| Blob(file.clone())));
        assert_eq!(office.reason(&Submission { cms, application, contact: None }).await, reason, "{options}");
    }
    office.write("own.cms", office.signed(&application).cms.0);
    let at = NOW.as_secs();
    office.openssl(&format!("cms -verify -binary -inform DER -in own.cms -CAfile ca.crt -attime {at} -out own.json"));
    assert_eq!(fs::read(office.path("own.json")).unwrap(), file);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_differs_or_has_substitutes_goes_to_a_person() {
    let office = Office::new();
    let good = office.application(100);
    let of = |resident: Resident| signed_by(&certified(&JPKI, &resident, NOW.plus(DAY)), &good.to_bytes());
    let born = |text: &str| Application { birth_date: text.parse().ok(), ..good.clone() };
    let hpki = |role: &str, latin_name: &str, application: Application| {
        let subject = SubjectFields::new("JP", None, latin_name, "100").unwrap();
        let mut params = signing_params(&subject, role, office.hpki.policy());
        // A subjectAltName with one directoryName, whose CN is the Japanese name.
        let names = [b"\x30\x1b\xa4\x19\x30\x17\x31\x15\x30\x13\x06\x03\x55\x04\x03\x0c\x0c", "高橋花子".as_bytes()];
        params.custom_extensions.push(CustomExtension::from_oid_content(&[2, 5, 29, 17], names.concat()));
        (params.not_before, params.not_after) = (office.hpki.params.not_before, office.hpki.params.not_after);
        signed_by(office.hpki.issue(&params, &*KEY).as_slice(), &application.to_bytes())
    };
    let of_physician = Application { birth_date: "1985-04-12".parse().ok(), ..office.application(400) };
    let table: [(Submission, &[Doubt]); 9] = [
        (
            hpki("Medical Doctor", "Hanako Takahashi", of_physician),
            &[Doubt::NameDiffers, Doubt::BirthDateStated, Doubt::NumberDiffers],
        ),
        (office.signed(&good), &[]),
        (of(Resident { substitutes: "高".to_owned(), ..resident() }), &[Doubt::SubstituteCharacters]),
        (of(Resident { name: "鈴木 花子".to_owned(), ..resident() }), &[Doubt::NameDiffers]),
        (office.signed(&office.application(400)), &[Doubt::NameDiffers]),
        (office.signed(&office.application(500)), &[Doubt::RegistrationDateDiffers]),
        (office.signed(&born("1985-04-13")), &[Doubt::BirthDateDiffers]),
        (hpki("Dentist", "HANAKO TAKAHASHI", born("1985-04-12")), &[Doubt::BirthDateStated]),
        (
            hpki("Pharmacist", "Taro", born("1985-04-12")),
            &[Doubt::LatinNameDiffers, Doubt::BirthDateStated, Doubt::RoleDiffers],
        ),
    ];
    for (row, (submission, doubts)) in table.iter().enumerate() {
        let dossier = office.examine_at(submission, NOW).await.unwrap();
        assert_eq!((dossier.status.stage, dossier.doubts.as_slice()), (Stage::Review, *doubts), "row {row}");
    }
    assert_eq!(office.reason(&hpki("Dentist", "Hanako Takahashi", good.clone())).await, Some(Reason::BirthDateMissing));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_application_is_a_renewal_or_a_further_card_or_is_refused() {
    let office = Office::new();
    let dossier = office.dossier(&office.application(100)).await;
    let (certificate, other) = (Some(CertificateHash::new([1; 32])), CertificateHash::new([2; 32]));
    let own = HolderRow {
        credential: dossier.status.credential,
        holder: name("dr-7"),
        subject: dossier.application.subject().unwrap(),
        kanji: None,
        kana: None,
        state: CredentialState::Active,
        suspended_by_order: false,
        version: ObjectVersion(3),
        suite: None,
        key: None,
        certificate,
        certificate_ends: Some(NOW.plus(100 * DAY)),
        cards: vec![dossier.application.binding.card],
        suspended_cards: Vec::new(),
        pending_cards: Vec::new(),
    };
    let placed = |row: Option<HolderRow>, is_certain, is_id_used| {
        let mut dossier = dossier.clone();
        let how = if is_certain { Match::Licence } else { Match::Number };
        let (cards, former_cards, handovers) = Default::default();
        let existing = row.map(|row| Existing { has_leaked: false, row, cards, former_cards, handovers, how });
        let outcome = place(&mut dossier, existing, is_id_used, NOW);
        let Dossier { task, doubts, .. } = dossier;
        outcome.map(|()| (task, doubts)).map_err(|refusal| refusal.reason)
    };
    let renewal = Task::Renewal { replaces: certificate };
    let another_id = HolderRow { credential: CredentialId::new([7; 16]), ..own.clone() };
    let another_card = HolderRow { cards: vec![other], ..own.clone() };
    let ended = HolderRow { certificate_ends: Some(NOW), state: CredentialState::Suspended, ..another_card.clone() };
    assert_eq!(placed(None, true, false), Ok((Task::New, vec![])));
    assert_eq!(placed(None, true, true), Err(Reason::CredentialInUse));
    assert_eq!(placed(Some(own.clone()), true, true), Ok((renewal, vec![])));
    assert_eq!(placed(Some(own.clone()), false, true), Ok((renewal, vec![Doubt::HolderUncertain])));
    for (kanji, task, doubts) in
        [("高橋 花子", Task::FurtherCard, vec![]), ("鈴木 花子", renewal, vec![Doubt::NewName])]
    {
        let row = HolderRow { kanji: Some(kanji.to_owned()), ..another_card.clone() };
        assert_eq!(placed(Some(row), true, true), Ok((task, doubts)));
    }
    let ending = HolderRow { certificate_ends: Some(NOW.plus(10 * DAY)), ..another_card.clone() };
    assert_eq!(placed(Some(ending), true, true), Ok((renewal, vec![Doubt::HolderUncertain])));
    assert_eq!(placed(Some(another_card), true, true), Ok((Task::FurtherCard, vec![Doubt::HolderUncertain])));
    let doubts = vec![Doubt::HolderUncertain, Doubt::CredentialSuspended];
    assert_eq!(placed(Some(ended), true, true), Ok((renewal, doubts)));
    assert_eq!(placed(Some(another_id.clone()), true, false), Err(Reason::HolderHasCredential));
    assert_eq!(placed(Some(another_id), false, false), Ok((Task::New, vec![Doubt::HolderUncertain])));
    assert_eq!(placed(Some(HolderRow { cards: vec![other; 4], ..own.clone() }), true, true), Err(Reason::CardRefused));
    let revoked = HolderRow { state: CredentialState::Revoked, ..own };
    assert_eq!(placed(Some(revoked), true, true), Err(Reason::CredentialRevoked));
}

#[test]
fn the_openapi_file_is_current() {
    expect_test::expect_file![concat!(env!("CARGO_MANIFEST_DIR"), "/../../api/openapi/registrar.json")]
        .assert_eq(&(crate::http::described().into_openapi().to_pretty_json().unwrap() + "\n"));
}

#[test]
fn every_refusal_is_documented() {
    let description = crate::http::described().into_openapi().to_json().unwrap();
    for code in Reason::ALL.iter().map(|reason| reason.code()) {
        assert!(include_str!("../../README.md").contains(&format!("`{code}`")), "{code}");
        assert!(description.contains(&format!("\"{code}\"")), "{code}");
    }
    let schemas = &serde_json::from_str::<serde_json::Value>(&description).unwrap()["components"]["schemas"];
    for reference in description.split("#/components/schemas/").skip(1).filter_map(|rest| rest.split('"').next()) {
        assert!(schemas[reference].is_object(), "{reference} is not described");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn delta_or_damaged_crl_hides_no_revocation() {
    let office = Office::new();
    let ca = &office.hpki;
    let subject = SubjectFields::new("JP", None, "Hanako Takahashi", "100").unwrap();
    let check = async |serial| {
        let der = ca.certify(serial, rcgen::PublicKeyData::der_bytes(&*KEY), &subject, "Dentist", |_| {});
        let certificate = warifu_pki::Certificate::parse(der.as_slice()).unwrap();
        office.issuers.check(&certificate, &office.cluster, Occasion::Submission, NOW, NOW).await.map(drop)
    };
    let delta = warifu_testkit::resign_crl(&ca.crl(2, NOW, &[7]), &ca.key, |list| {
        let extensions = list.tbs_cert_list.crl_extensions.as_mut().unwrap();
        // deltaCRLIndicator has the syntax of cRLNumber.
        let mut indicator = extensions.iter().find(|one| one.extn_id.to_string() == "2.5.29.20").unwrap().clone();
        (indicator.extn_id, indicator.critical) = ("2.5.29.27".parse().unwrap(), true);
        extensions.push(indicator);
    });
    office.write("more.crl", [vec![0x30, 0], delta].concat());
    assert!(matches!(&Vec::from_iter(office.issuers.unusable())[..], [one] if one.contains("more.crl")));
    check(6).await.unwrap();
    assert!(matches!(check(7).await, Err(Failure::Refused(refusal)) if refusal.reason == Reason::CertificateRevoked));
    assert_eq!(office.issuers.warnings(&office.cluster, NOW), [""; 0]);

    fs::remove_file(office.path("hpki.crl")).unwrap();
    assert!(matches!(check(6).await, Err(Failure::Unavailable(text)) if text.contains("no fresh CRL")));
    assert_eq!(office.issuers.warnings(&office.cluster, NOW).len(), 1);
}
