//! The store, and the decisions in it.

use warifu_api::ProblemCode;
use warifu_application::{
    Application, Decision, Dossier, Issued, OfficerVerdict, Reason, SignedDecision, Stage, UnusedCertificate,
};
use warifu_client::keys::{Kdf, OfficerKeyFile, Passphrase};
use warifu_facts::applications::{Event, Observed, Rules, advance};
use warifu_protocol::{Blob, ClusterId, OfficerRole, Sha256};
use warifu_testkit::{DAY, NOW, name};

use super::fixture::{ADDRESS, JPKI, Office, certified, resident, signed_by};
use crate::error::{Failure, StartError};
use crate::service::accepted_before;
use crate::store::Store;

fn set_stage(store: &mut Store, id: Sha256, stage: Stage) {
    let set = |dossier: &mut Dossier| {
        dossier.status.stage = stage;
        Ok(())
    };
    store.update(id, NOW, set).unwrap();
}

fn contains(haystack: &[u8], needle: &[u8]) -> bool {
    haystack.windows(needle.len()).any(|window| window == needle)
}

#[tokio::test(flavor = "multi_thread")]
async fn resubmission_is_idempotent_but_replay_is_refused() {
    let office = Office::new();
    let (mut store, first) = (office.open().unwrap(), office.application(100));
    let original = office.signed(&first);
    let stored = store.insert(office.dossier(&first).await, &original).unwrap();
    let again = office.examine_at(&original, NOW.plus(1000)).await.unwrap();
    assert_eq!(store.insert(again, &original).unwrap(), stored);

    let stranger = signed_by(&certified(&JPKI, &resident(), NOW.plus(DAY)), &first.to_bytes());
    let mut same_id = office.dossier(&office.application(400)).await;
    same_id.status.credential = stored.status.credential;
    let by_stranger = signed_by(&certified(&JPKI, &resident(), NOW.plus(DAY)), &office.application(100).to_bytes());
    let second = office.examine_at(&by_stranger, NOW).await.unwrap();
    let table = [
        (office.examine_at(&stranger, NOW).await.unwrap(), Reason::Replay),
        (office.dossier(&Application { created_at: NOW.plus(1), ..first.clone() }).await, Reason::Replay),
        (second.clone(), Reason::ApplicationOpen),
        (same_id, Reason::CredentialInUse),
        (office.dossier(&office.application_with(400, first.card_certificate.clone())).await, Reason::CardInUse),
    ];
    for (dossier, reason) in table {
        assert_eq!(store.insert(dossier, &original), Err(reason.into()));
    }
    assert_eq!(store.page(&[], 0).unwrap().applications, std::slice::from_ref(&stored));
    let found = |dossier: &Dossier| store.search(&[], &dossier.receipt_number().to_string(), 0).unwrap().applications;
    assert_eq!([&stored, &second].map(found), [vec![stored.clone()], vec![]]);
    let refuse = |dossier: &mut Dossier| {
        dossier.status.stage = Stage::Refused;
        Ok(())
    };
    store.update(stored.id(), NOW, refuse).unwrap();
    assert_eq!(store.insert(second.clone(), &original), Ok(second), "a refusal frees the holder");
}

#[tokio::test(flavor = "multi_thread")]
async fn her_later_application_replaces_only_an_undecided_one() {
    let office = Office::new();
    let (mut store, card) = (office.open().unwrap(), office.application(100).card_certificate);
    let insert = async |store: &mut Store, created_at| {
        let application = Application { created_at, ..office.application_with(100, card.clone()) };
        store.insert(office.dossier(&application).await, &office.signed(&application)).map(|stored| stored.id())
    };
    let first = insert(&mut store, NOW).await.unwrap();
    assert_eq!(insert(&mut store, NOW.minus(1)).await, Err(Reason::ApplicationOpen.into()), "it was signed earlier");
    let second = insert(&mut store, NOW).await.unwrap();
    assert_eq!(store.find(&first.to_string()).unwrap().failed_check(), Some(Reason::Replaced));
    set_stage(&mut store, second, Stage::Key);
    assert_eq!(insert(&mut store, NOW).await, Err(Reason::ApplicationOpen.into()));
    set_stage(&mut store, second, Stage::Review);
    let mut last = second;
    for _ in 1..10 {
        last = insert(&mut store, NOW).await.unwrap();
    }
    assert_eq!(insert(&mut store, NOW).await, Err(Reason::ApplicationOpen.into()), "ten have ended");
    assert!(matches!(store.withdraw(last, &name("portal"), NOW), Err(Failure::Request { status: 409, .. })));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_her_portal_withdraws_and_only_before_the_acceptance() {
    let office = Office::new();
    let mut store = office.open().unwrap();
    let id = office.insert(&mut store, &office.application(100)).await.id();
    assert!(matches!(store.withdraw(id, &name("other"), NOW), Err(Failure::Request { status: 403, .. })));
    for _ in 0..2 {
        let withdrawn = store.withdraw(id, &name("portal"), NOW).unwrap();
        assert_eq!(withdrawn.failed_check(), Some(Reason::WithdrawnByApplicant));
    }
    let id = office.insert(&mut store, &office.application(100)).await.id();
    set_stage(&mut store, id, Stage::Key);
    assert!(matches!(store.withdraw(id, &name("portal"), NOW), Err(Failure::Request { status: 409, .. })));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_ten_refused_applications_of_a_card_are_kept() {
    let office = Office::new();
    let (mut store, card) = (office.open().unwrap(), office.application(100).card_certificate);
    for number in (900..912).chain([100]) {
        let application = office.application_with(number, card.clone());
        let dossier = office.dossier(&application).await;
        assert_eq!(store.insert(dossier.clone(), &office.signed(&application)), Ok(dossier));
    }
    assert_eq!(store.page(&[Stage::Refused], 0).unwrap().applications.len(), 10);
    assert_eq!(store.page(&[Stage::Review], 0).unwrap().applications.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_accepted_application_is_recognized_without_its_issuer() {
    let office = Office::new();
    let (mut store, application) = (office.open().unwrap(), office.application(100));
    let original = office.signed(&application);
    let id = store.insert(office.dossier(&application).await, &original).unwrap().id();
    assert_eq!(accepted_before(&store, &application.to_bytes(), &original), None);
    let accept = |dossier: &mut Dossier| {
        dossier.status.stage = Stage::Key;
        Ok(())
    };
    let accepted = store.update(id, NOW, accept).unwrap();
    assert_eq!(accepted_before(&store, &application.to_bytes(), &original), Some(accepted.status));
    let stranger = signed_by(&certified(&JPKI, &resident(), NOW.plus(DAY)), &application.to_bytes());
    assert_eq!(accepted_before(&store, &application.to_bytes(), &stranger), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_of_sealed_records_is_recorded() {
    let office = Office::new();
    let mut store = office.open().unwrap();
    let mut ids = Vec::new();
    for number in [100, 400] {
        ids.push(office.insert(&mut store, &office.application(number)).await.id());
    }
    // This certificate ends in 30 days.
    let certify = |dossier: &mut Dossier| {
        dossier.issued = Some(Issued { certificate: Blob(office.signer.clone()), intermediates: Vec::new() });
        Ok(())
    };
    store.update(ids[1], NOW, certify).unwrap();
    assert!(matches!(office.open(), Err(StartError::Running { .. })));
    assert!(contains(store.original(ids[0]).unwrap().cms.as_slice(), ADDRESS.as_bytes()));
    let database = office.path("data/registrar.sqlite");
    for text in [ADDRESS, "高橋", "Takahashi", "1985-04-12", "dentist", "\"cms\""] {
        assert!(!contains(&std::fs::read(&database).unwrap(), text.as_bytes()), "{text}");
    }
    let sql = "SELECT substr(original, 1, 32) FROM applications ORDER BY position";
    let sealed: Vec<u8> = rusqlite::Connection::open(&database).unwrap().query_row(sql, [], |row| row.get(0)).unwrap();
    assert!(contains(&std::fs::read(&database).unwrap(), &sealed));

    assert_eq!(store.erase_due(NOW.plus(3653 * DAY), 10).unwrap(), []);
    let erased = store.erase_due(NOW.plus(3655 * DAY), 10).unwrap();
    assert_eq!(erased.iter().map(|one| (one.id, one.stage)).collect::<Vec<_>>(), [(ids[0], Stage::Review)]);
    assert!(!contains(&std::fs::read(&database).unwrap(), &sealed), "the erased bytes are overwritten");
    drop(store);
    let mut store = office.open().unwrap();
    assert!(matches!(store.original(ids[0]), Err(Failure::Request { status: 404, .. })));
    assert_eq!(store.erasures(0).unwrap().erasures, erased);
    assert_eq!(store.erase_due(NOW.plus(3685 * DAY), 10).unwrap()[0].id, ids[1]);

    drop(store);
    office.write("sealing.key", "00".repeat(32));
    assert!(matches!(office.open(), Err(StartError::Store { reason, .. }) if reason.contains("another sealing key")));
    std::fs::remove_file(office.path("sealing.key")).unwrap();
    assert!(office.open().is_err() && !office.path("sealing.key").exists(), "a lost key is not replaced");
}

#[tokio::test(flavor = "multi_thread")]
async fn decision_needs_authorized_officer() {
    let mut office = Office::new();
    let mut dossier = office.dossier(&office.application(400)).await;
    let passphrase = Passphrase::new("correct horse".to_owned()).unwrap();
    let (file, role) = (office.path("o.key"), OfficerRole::Operator);
    let key = OfficerKeyFile::create_with(Kdf::Cheap, &file, name("desk-1"), role, &passphrase).unwrap();
    let (cluster, id) = (office.cluster.cluster, dossier.id());
    let signed = |verdict| SignedDecision::new(cluster, id, verdict, &key, NOW).unwrap();
    let accept = signed(OfficerVerdict::Accept { checked: Some("licence seen".parse().unwrap()) });
    let refuse = signed(OfficerVerdict::Refuse { reason: "not hers".parse().unwrap() });
    assert!(!accept.is_authorized(&office.cluster), "a stranger");
    office.cluster.officers.push(key.officer().clone());
    assert!(accept.is_authorized(&office.cluster));
    let turned = Decision { verdict: accept.decision.verdict.clone(), ..refuse.decision.clone() };
    assert!(!SignedDecision { decision: turned, ..refuse.clone() }.is_authorized(&office.cluster));
    let foreign =
        SignedDecision::new(ClusterId::new([9; 32]), id, OfficerVerdict::Accept { checked: None }, &key, NOW).unwrap();
    assert!(!foreign.is_authorized(&office.cluster));
    office.cluster.officers.last_mut().unwrap().role = OfficerRole::Auditor;
    assert!(!accept.is_authorized(&office.cluster), "an auditor");

    let record = |dossier: &mut Dossier, signed| advance(dossier, Event::Decided(signed), NOW).map_err(Failure::from);
    let silent = record(&mut dossier, signed(OfficerVerdict::Accept { checked: None }));
    assert!(matches!(silent, Err(Failure::Request { code: ProblemCode::CheckNeeded, .. })));
    for (decision, stage, count) in
        [(&accept, Stage::Key, 1), (&accept, Stage::Key, 1), (&refuse, Stage::Withdrawal, 2)]
    {
        record(&mut dossier, decision.clone()).unwrap();
        assert_eq!((dossier.status.stage, dossier.decisions.len()), (stage, count));
    }
    assert!(matches!(record(&mut dossier, accept), Err(Failure::Request { code: ProblemCode::ApplicationClosed, .. })));
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_or_lost_store_needs_backup() {
    let office = Office::new();
    let (mut store, mut stored) = (office.open().unwrap(), Vec::new());
    for application in [office.application(100), office.application(400)] {
        stored.push(office.insert(&mut store, &application).await);
    }
    let back_up = |file| {
        Store::back_up(&office.path("data"), &office.path("sealing.key"), office.cluster.cluster, &office.path(file))
    };
    assert_eq!(back_up("first").unwrap().applications, 2);
    assert!(back_up("first").is_err());
    let (database, damaged) = (office.path("data/registrar.sqlite"), vec![stored[0].id().to_string()]);
    let damage = "UPDATE applications SET dossier = substr(dossier, 2) WHERE id = ?1";
    rusqlite::Connection::open(&database).unwrap().execute(damage, [&damaged[0]]).unwrap();
    let page = store.page(&[], 0).unwrap();
    assert_eq!((&page.applications[..], &page.damaged), (&stored[1..], &damaged));
    assert_eq!(page.damaged_credentials, [stored[0].status.credential]);
    assert_eq!(back_up("second").unwrap().damaged, damaged);

    drop(store);
    std::fs::write(&database, "").unwrap();
    assert!(matches!(office.open(), Err(StartError::StoreLost { .. })));
    std::fs::remove_file(&database).unwrap();
    assert!(matches!(office.open(), Err(StartError::StoreLost { .. })) && back_up("third").is_err());
    std::fs::copy(office.path("first"), &database).unwrap();
    assert_eq!(office.open().unwrap().page(&[], 0).unwrap().applications, stored);
}

#[tokio::test(flavor = "multi_thread")]
async fn daily_backup_keeps_30_copies() {
    use crate::daily_backup::{DailyBackup, age, warning};

    let office = Office::new();
    office.insert(&mut office.open().unwrap(), &office.application(100)).await;
    let [data, sealing_key, to, key_to] = ["data", "sealing.key", "to", "key-to"].map(|name| office.path(name));
    [&to, &key_to].into_iter().for_each(|directory| std::fs::create_dir(directory).unwrap());
    std::fs::write(to.join("registrar-by-hand.sqlite"), "").unwrap();
    let config = office.config(str::to_owned).unwrap();
    let refusal = crate::back_up_daily(&config, &to, &key_to).unwrap_err().to_string();
    assert!(refusal.contains("mount a volume"), "{refusal}");

    let backup = DailyBackup { data: &data, sealing_key: &sealing_key, to: &to, key_to: &key_to };
    let day = |number: u64| warifu_protocol::UnixMillis((20_000 + number) * 86_400_000);
    assert!(warning(age(&data, day(0))).is_some());
    for number in 0..=30 {
        assert_eq!(backup.run(office.cluster.cluster, day(number)).unwrap().applications, 1);
    }
    let mut names = Vec::from_iter(std::fs::read_dir(&to).unwrap().map(|entry| entry.unwrap().file_name()));
    names.sort_unstable();
    assert!(names.len() == 31 && names[0].to_string_lossy().starts_with("registrar-20241005T"), "{names:?}");
    assert_eq!([32, 33].map(|number| warning(age(&data, day(number))).is_some()), [false, true]);

    let saved = key_to.join("sealing.key");
    assert_eq!(std::fs::read(&saved).unwrap(), std::fs::read(&sealing_key).unwrap());
    std::fs::write(&saved, "an earlier key").unwrap();
    assert!(backup.run(office.cluster.cluster, day(31)).unwrap_err().to_string().contains("is another key"));
}

#[tokio::test(flavor = "multi_thread")]
async fn notice_is_retried_across_restart_until_delivered() {
    let office = Office::new();
    let mut store = office.open().unwrap();
    store.notifies = true;
    office.insert(&mut store, &office.application(100)).await;
    drop(store);
    let store = office.open().unwrap();
    let next = |at| store.next_notice(at).unwrap().map(|notice| notice.id);
    let id = next(NOW).unwrap();
    assert_eq!([next(NOW), next(NOW.plus(DAY))], [None, Some(id.clone())]);
    store.delivered(&id).unwrap();
    assert_eq!(next(NOW.plus(2 * DAY)), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_finished_application_is_listed_until_its_unused_certificate_is_revoked() {
    let office = Office::new();
    let mut store = office.open().unwrap();
    let application = office.application(100);
    let id = office.insert(&mut store, &application).await.id();
    let finish = |dossier: &mut Dossier| {
        let certificate = application.card_certificate.clone();
        dossier.findings.unused = Some(UnusedCertificate { certificate, intermediates: Vec::new(), since: NOW });
        dossier.status.stage = Stage::Done;
        Ok(())
    };
    let done = store.update(id, NOW, finish).unwrap();
    let rules = Rules::new(&office.cluster, "rsa-2048".parse().unwrap());
    for (is_unused_revoked, listed) in [(false, 1), (true, 0)] {
        let observed = Observed { is_unused_revoked, ..Observed::default() };
        crate::events::record(&mut store, &done, &observed, &rules, NOW).unwrap();
        assert_eq!(store.with_unused(0).unwrap().applications.len(), listed);
    }
}
