//! The reported readiness matches the actual results of signing and logging in.

use std::time::Duration;

use warifu_api::{SignBody, SignDocument, StatusAnswer};
use warifu_core::registry::{crls_in_use, encode, table};
use warifu_protocol::{OrderCommand, Statement};
use warifu_testkit::{HOUR, Wait, metric_value, now, set_validity};

use super::partial_faults::until_metric;
use super::support::{CREDENTIAL, Fault, Fixture, code, failed, must_fixture_with_session, must_sign, order, sign_one};

/// How soon a change is told.
const TOLD: Duration = Duration::from_secs(30);

/// One answer of each who is asked.
#[derive(Debug)]
struct Said {
    status: StatusAnswer,
    ready: (u16, String),
    metrics: String,
}

impl Said {
    async fn by(fixture: &Fixture) -> Self {
        let status = fixture.client("watch").status().await.unwrap();
        Self { status, ready: fixture.page("/readyz").await, metrics: fixture.page("/metrics").await.1 }
    }

    fn has_metric(&self, name: &str, value: bool) -> bool {
        self.value(name) == Some(value.into())
    }

    fn value(&self, name: &str) -> Option<f64> {
        metric_value(&self.metrics, &format!("warifu_coordinator_{name}"))
    }

    /// Whether all three say whether documents are signed and whether holders can log in.
    fn all_say(&self, signing: bool, logins: bool) -> bool {
        let (status, page) = &self.ready;
        let on_page = if logins { !page.contains("no logins: ") } else { page.contains("no logins: ") || !signing };
        self.status.reasons.is_empty() == signing
            && self.status.login_reasons.is_empty() == logins
            && (*status == 200) == signing
            && on_page
            && self.has_metric("signing_possible", signing)
            && self.has_metric("logins_possible", logins)
    }
}

async fn must_all_say(fixture: &Fixture, signing: bool, logins: bool) -> Said {
    let wait = Wait::at_most(TOLD);
    loop {
        let said = Said::by(fixture).await;
        if said.all_say(signing, logins) {
            return said;
        }
        assert!(wait.pause().await.is_ok(), "signing {signing}, logins {logins}: {:?} {:?}", said.status, said.ready);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn status_outputs_match_signing_outcome() {
    let fixture = must_fixture_with_session().await;
    let well = must_all_say(&fixture, true, true).await;
    assert_eq!((well.status.signers_ready, well.ready.1.ends_with("\r\n\r\nready\n")), (5, true), "{well:?}");
    for (name, value) in [("cluster_nodes", 5.0), ("cluster_threshold", 3.0), ("login_reserve_sites", 2.0)] {
        assert_eq!(well.value(name), Some(value), "{name}");
    }
    must_sign(&fixture, &fixture.document(1)).await;
    fixture.client("authority").csr(CREDENTIAL).await.unwrap();
    let broken = SignDocument { xml: "<Document".to_owned(), ..fixture.document(2) };
    assert_eq!(failed(&sign_one(&fixture, broken).await), ("document-refused", 400));
    fixture.client("rival").open_session(&fixture.opening(&fixture.statement)).await.unwrap_err();

    let crl = fixture.sites.change(|world| {
        for ((issuer, series), mut crl) in crls_in_use(&world.store, None, 3).unwrap() {
            crl.next_update = now().minus(1_000);
            world.put(table::CRL, &[issuer.as_ref(), series.as_ref()].concat(), encode(&crl));
        }
        world.hpki_card_ca.crl(2, world.now, &[])
    });
    // Any CRL that comes through this coordinator has it read all of them at once.
    let announced = order(&fixture, OrderCommand::update_crl(&crl, 2, None));
    fixture.client("authority").order(&announced).await.unwrap();
    fixture.client("authority").upload_crl(announced.body.id, crl).await.unwrap();
    let stale = must_all_say(&fixture, false, false).await;
    for text in [stale.status.reasons.concat(), stale.ready.1] {
        assert!(
            text.contains("CRL of CN=Trial HPKI Signing CA,C=JP has been stale since")
                && text.contains("uploads a new CRL"),
            "{text}"
        );
    }
    assert_eq!(stale.status.signers_ready, 5, "the sites themselves are well");
    assert_eq!(failed(&sign_one(&fixture, fixture.document(2)).await), ("crl-stale", 503));
    // A list that another coordinator brought in is found when the log has gone on.
    fixture.sites.change(|world| world.renew_lists(3));
    must_all_say(&fixture, true, true).await;
    must_sign(&fixture, &fixture.document(3)).await;

    fixture.sites.faults([2, 4, 5], Some(Fault::NoLeader));
    let cut = must_all_say(&fixture, true, false).await;
    assert!(cut.ready.1.contains("2 of 5 nodes follow one leader"), "{cut:?}");
    must_sign(&fixture, &fixture.document(4)).await;
    fixture.sites.faults(1..=5, None);
    must_all_say(&fixture, true, true).await;

    fixture.sites.faults(1..=3, Some(Fault::Hang));
    let few = must_all_say(&fixture, false, false).await;
    assert_eq!(few.status.signers_ready, 2, "{few:?}");
    assert!(few.ready.1.contains("a signature needs 3") && few.ready.1.contains("node 2 does not respond"), "{few:?}");
    assert!(few.metrics.contains("warifu_coordinator_node_up{node=\"2\"} 0"), "{}", few.metrics);
    until_metric(&fixture, "cut_off", |value| value == 1.0).await.unwrap();
    let refused = fixture.client("clinic").sign(&SignBody { documents: vec![fixture.document(5)] }).await;
    assert_eq!(code(&refused.unwrap_err()), ("signers-unavailable", 503));

    let end = Said::by(&fixture).await;
    for (name, value) in [
        ("platform_documents_total{outcome=\"signed\"}", 3.0),
        ("platform_documents_total{outcome=\"refused\"}", 1.0),
        ("platform_documents_total{outcome=\"failed\"}", 2.0),
        ("platform_document_seconds_count{suite=\"ed25519\"}", 0.0),
        ("platform_document_seconds_count{suite=\"rsa\"}", 3.0),
        ("signatures_total{outcome=\"signed\",purpose=\"document\",suite=\"rsa\"}", 3.0),
        ("signatures_total{outcome=\"signed\",purpose=\"certificate-request\",suite=\"rsa\"}", 1.0),
        ("documents_total{outcome=\"signed\"}", 4.0),
        ("logins_total{outcome=\"opened\"}", 1.0),
        ("logins_total{outcome=\"refused\"}", 1.0),
        ("logins_total{outcome=\"failed\"}", 0.0),
        ("login_seconds_count", 1.0),
        ("login_reserve_sites", 0.0),
    ] {
        assert_eq!(end.value(name), Some(value), "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn status_outputs_report_key_clock_or_certificate_problems() {
    let mut fixture = must_fixture_with_session().await;
    fixture.set_holders(&[1, 2, 3]);
    fixture.sites.fault(3, Some(Fault::Down));
    must_all_say(&fixture, false, true).await;
    let rsa = Said::by(&fixture).await;
    assert!(rsa.status.reasons[0].starts_with("RSA keys cannot sign"), "{rsa:?}");
    assert!(rsa.ready.1.contains("RSA keys (1 in use): CANNOT SIGN"), "{rsa:?}");
    assert!(rsa.has_metric("suite_signing_possible{suite=\"rsa\"}", false), "{}", rsa.metrics);
    assert!(rsa.has_metric("suite_keys_unable{suite=\"rsa\"}", true), "{}", rsa.metrics);
    for (query, status) in [("suite=rsa", 503), ("suite=ed25519&verbose", 200), ("suite=RSA", 400)] {
        assert_eq!(fixture.page(&format!("/readyz?{query}")).await.0, status, "{query}");
    }
    fixture.sites.fault(3, None);
    let bare = must_all_say(&fixture, true, true).await;
    assert!(bare.ready.1.contains("RSA keys (1 in use): can sign; NO RESERVE"), "{bare:?}");

    fixture.sites.faults(1..=3, Some(Fault::FastClock));
    let fast = must_all_say(&fixture, false, false).await;
    assert!(fast.ready.1.contains("node 2 has a clock 120 s ahead"), "{fast:?}");
    assert_eq!(Vec::from_iter(fast.status.nodes.iter().map(|node| node.clock_wrong))[2..4], [Some(true), Some(false)]);
    let refused = sign_one(&fixture, fixture.document(1)).await;
    assert_eq!(failed(&refused), ("signers-unavailable", 503), "the terminal's clock is not at fault");
    assert!(format!("{refused:?}").contains("node 1 has a clock 120 s ahead"), "{refused:?}");
    let opening = fixture.opening(&Statement { not_before: now(), ..fixture.statement.clone() });
    let login = fixture.client("clinic").open_session(&opening).await.unwrap_err().to_string();
    assert!(login.contains("node 1 has a clock 120 s ahead"), "{login}");
    assert_eq!(Said::by(&fixture).await.value("logins_total{outcome=\"failed\"}"), Some(1.0));
    fixture.sites.faults(1..=3, None);
    must_all_say(&fixture, true, true).await;

    let key = rcgen::KeyPair::generate().unwrap();
    for (end, status) in [(now().minus(HOUR), 503), (now().plus(HOUR), 200)] {
        let mut params = rcgen::CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        set_validity(&mut params, now().minus(2 * HOUR), end);
        assert!(fixture.renew(&params.self_signed(&key).unwrap().pem(), &key.serialize_pem()));
        let (page, metrics) = (fixture.page("/readyz?verbose").await, fixture.page("/metrics").await.1);
        assert!(page.0 == status && page.1.contains("the HTTPS certificate expire"), "{page:?}");
        let end = format!(" {}", end.as_secs());
        assert!(metrics.lines().any(|line| line.contains("kind=\"https\"") && line.ends_with(&end)), "{metrics}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn list_of_crls_marks_the_stale_one_that_a_bound_card_needs() {
    let fixture = must_fixture_with_session().await;
    let needed = async || {
        let crls = fixture.client("authority").crl_details().await.unwrap();
        Vec::from_iter(crls.iter().filter(|crl| crl.needed).map(|crl| crl.issuer_key))
    };
    assert_eq!(needed().await, []);
    let of_her_card = fixture.sites.change(|world| {
        for ((issuer, series), mut crl) in crls_in_use(&world.store, None, 3).unwrap() {
            crl.next_update = world.now.minus(HOUR);
            world.put(table::CRL, &[issuer.as_ref(), series.as_ref()].concat(), encode(&crl));
        }
        world.card_ca.spki()
    });
    assert_eq!(needed().await, [of_her_card]);
}
