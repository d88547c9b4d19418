//! What is said of the cluster is what a document and a login would meet.

use std::time::{Duration, Instant};

use warifu_api::StatusAnswer;
use warifu_protocol::UnixMillis;

use super::support::{CARDS, DOCTORS, Fault, Fixture, crl, failed, must_fixture_with_session, must_sign, sign_one};

/// How soon a change is told.
const TOLD: Duration = Duration::from_secs(10);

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
        self.metrics.lines().any(|line| line == format!("warifu_coordinator_{name} {}", u8::from(value)))
    }

    /// Whether all three say whether documents are signed and whether holders can log in.
    fn all_say(&self, signing: bool, logins: bool) -> bool {
        let (status, page) = &self.ready;
        let on_page = if logins { !page.contains("no logins: ") } else { page.contains("no logins: ") || !signing };
        self.status.reasons.is_empty() == signing
            && self.status.login_reasons.as_ref().is_some_and(Vec::is_empty) == logins
            && (*status == 200) == signing
            && on_page
            && self.has_metric("signing_possible", signing)
            && self.has_metric("logins_possible", logins)
    }
}

async fn must_all_say(fixture: &Fixture, signing: bool, logins: bool) -> Said {
    let started = Instant::now();
    loop {
        let said = Said::by(fixture).await;
        if said.all_say(signing, logins) {
            return said;
        }
        assert!(started.elapsed() < TOLD, "signing {signing}, logins {logins}: {:?} {:?}", said.status, said.ready);
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn status_page_and_metrics_say_what_a_document_meets() {
    let fixture = must_fixture_with_session().await;
    let well = must_all_say(&fixture, true, true).await;
    assert_eq!((well.status.signers_ready, well.ready.1.ends_with("\r\n\r\nready\n")), (5, true), "{well:?}");
    must_sign(&fixture, &fixture.document(1)).await;

    fixture.sites.said.lock().now = UnixMillis(60_001);
    let stale = must_all_say(&fixture, false, false).await;
    for text in [stale.status.reasons.concat(), stale.ready.1] {
        assert!(
            text.contains(&format!("CRL of CN={DOCTORS} is stale since")) && text.contains("brings in a new one"),
            "{text}"
        );
    }
    assert_eq!(stale.status.signers_ready, 5, "the sites themselves are well");
    assert_eq!(failed(&sign_one(&fixture, fixture.document(2)).await), ("crl-stale", 503));
    fixture.sites.said.lock().crls = [DOCTORS, CARDS].map(|name| crl(name, UnixMillis(90_000))).into();
    // A list that another coordinator brought in is found when the log has gone on.
    fixture.sites.advance();
    must_all_say(&fixture, true, true).await;
    must_sign(&fixture, &fixture.document(3)).await;

    fixture.sites.said.lock().followers = [1, 3].into();
    let cut = must_all_say(&fixture, true, false).await;
    assert!(cut.ready.1.contains("2 of 5 nodes follow one leader"), "{cut:?}");
    must_sign(&fixture, &fixture.document(4)).await;
    fixture.sites.said.lock().followers = (1..=5).collect();
    must_all_say(&fixture, true, true).await;

    fixture.sites.faults(1..=3, Some(Fault::Hang));
    let few = must_all_say(&fixture, false, false).await;
    assert_eq!(few.status.signers_ready, 2, "{few:?}");
    assert!(few.ready.1.contains("a signature needs 3") && few.ready.1.contains("node 2 does not answer"), "{few:?}");
    assert!(few.metrics.contains("warifu_coordinator_node_up{node=\"2\"} 0"), "{}", few.metrics);
    assert_eq!(failed(&sign_one(&fixture, fixture.document(5)).await), ("signers-unavailable", 503));
}
