//! Who may call, and what bad requests get.

use http::StatusCode;
use warifu_api::paths;
use warifu_coordinator_testkit::Lie;

use super::fixture::{Answer, Fixture, HERE, OWN_ORIGIN};

const PAGES: [&str; 10] = [
    "/",
    "/done",
    "/search?q=a",
    "/holders",
    "/holders.csv",
    "/batches",
    "/lists/sessions",
    "/officers",
    "/audit",
    "/nothing",
];
const FORMS: [&str; 11] = [
    "/applications/continue",
    "/sitting",
    "/leave",
    "/officers",
    "/batches/revoke",
    "/holders/00000000000000000000000000000001/revoke",
    "/sessions/close",
    "/lists/facilities",
    "/inbox/1/decline",
    "/audit/unlock",
    "/review/1",
];

/// The headers of the console's own page, with one of them replaced or left out.
fn headers_with<'a>(fixture: &'a Fixture, name: &'a str, value: Option<&'a str>) -> Vec<(&'a str, &'a str)> {
    let others = fixture.headers().into_iter().filter(|(other, _)| *other != name);
    others.chain(value.map(|value| (name, value))).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn entry_address_grants_cookie_once() {
    let mut fixture = Fixture::entered().await;
    let (old_cookie, old_token) = (fixture.cookie.clone(), fixture.token.clone());
    let used = fixture.enter().await;
    let replaced = fixture.app.access.invite().replace(OWN_ORIGIN, "");
    let fresh = fixture.app.access.invite().replace(OWN_ORIGIN, "");
    for path in [&used, &replaced, "/enter/", "/enter/00000000000000000000000000000000"] {
        let answer = fixture.send("GET", path, &[("host", HERE)], "").await;
        assert_eq!((answer.status, answer.header("set-cookie")), (StatusCode::FORBIDDEN, ""), "{path}");
    }
    let other_port = fixture.cookie.replace("7777=", "7778=");
    for cookie in [None, Some("warifu-console-7777="), Some(&old_cookie), Some(&other_port)] {
        for path in PAGES {
            let answer = fixture.send("GET", path, &headers_with(&fixture, "cookie", cookie), "").await;
            assert_eq!(answer.status, StatusCode::FORBIDDEN, "{path} with {cookie:?}");
            assert!(answer.body.contains("The console is locked") && !answer.body.contains("desk-1"));
        }
    }
    assert_ne!(fixture.token, old_token);
    let among_others = format!("名前=値; {}; x=1", fixture.cookie);
    let answer = fixture.send("GET", "/batches", &headers_with(&fixture, "cookie", Some(&among_others)), "").await;
    assert_eq!(answer.status, StatusCode::OK);

    assert_eq!(fixture.post("/leave", &[]).await.status, StatusCode::SEE_OTHER);
    assert_eq!(fixture.get("/batches").await.status, StatusCode::FORBIDDEN);
    let entered = fixture.send("GET", &fresh, &[("host", HERE)], "").await;
    assert!(entered.header("set-cookie").ends_with("/; HttpOnly; SameSite=Strict"));
}

#[tokio::test(flavor = "multi_thread")]
async fn all_addresses_stay_below_secret_root() {
    let mut fixture = Fixture::entered().await;
    let (root, invitation) = (fixture.app.access.root.clone(), fixture.app.access.invite().replace(OWN_ORIGIN, ""));
    let entered = fixture.send("GET", &invitation, &[("host", HERE)], "").await;
    assert!(root.len() > 32 && entered.header("set-cookie").contains(&format!("; Path={root}/;")));
    assert_eq!(entered.header("location"), format!("{root}/"));
    fixture.enter().await;
    for path in ["/", "/batches", "/batches/enrol", "/holders?q=a", "/runbooks/README.md"] {
        let Answer { status, body, .. } = fixture.get(&format!("{root}{path}")).await;
        assert_eq!(status, fixture.get(path).await.status, "{path}");
        let rooted = body.matches(&format!("=\"{root}/")).count();
        assert!(rooted > 0 && rooted == body.matches("=\"/").count(), "{path}: {body}");
    }
    let stranger = fixture.send("GET", "/", &[("host", HERE)], "").await;
    assert!(!format!("{:?}{}", stranger.headers, stranger.body).contains(&root));
}

#[tokio::test(flavor = "multi_thread")]
async fn cross_origin_request_is_refused_despite_credentials() {
    let fixture = Fixture::entered().await;
    let (body, invitation) = (format!("token={}", fixture.token), fixture.app.access.invite().replace(OWN_ORIGIN, ""));
    let foreign = [
        ("host", Some("elsewhere.example:7777")),
        ("host", Some("127.0.0.1:7778")),
        ("host", None),
        ("origin", Some("https://elsewhere.example")),
        ("origin", Some("http://127.0.0.1:7778")),
        ("origin", Some("null")),
        ("sec-fetch-site", Some("cross-site")),
        ("sec-fetch-site", Some("same-site")),
    ];
    for (name, value) in foreign {
        let headers = headers_with(&fixture, name, value);
        for (method, path) in [("GET", "/batches"), ("GET", invitation.as_str()), ("POST", "/leave")] {
            let status = fixture.send(method, path, &headers, &body).await.status;
            assert_eq!(status, StatusCode::FORBIDDEN, "{method} {path} with {name}: {value:?}");
        }
    }
    let without_origin = headers_with(&fixture, "origin", None);
    assert_eq!(fixture.send("POST", "/leave", &without_origin, &body).await.status, StatusCode::FORBIDDEN);
    assert_eq!(fixture.send("GET", "/batches", &without_origin, "").await.status, StatusCode::OK);
    assert_eq!(fixture.get("/leave").await.status, StatusCode::NOT_FOUND);
    assert_ne!(fixture.get(&invitation).await.header("set-cookie"), "", "a refused request does not use it up");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_form_is_taken_without_the_sessions_token() {
    let fixture = Fixture::entered().await;
    let multipart = headers_with(&fixture, "content-type", Some("multipart/form-data; boundary=b"));
    let wrong_part = "--b\r\nContent-Disposition: form-data; name=\"token\"\r\n\r\nwrong\r\n--b--\r\n";
    for path in FORMS {
        for (headers, body) in
            [(fixture.headers(), ""), (fixture.headers(), "token=wrong"), (multipart.clone(), wrong_part)]
        {
            let answer = fixture.send("POST", path, &headers, body).await;
            assert!(
                answer.status == StatusCode::FORBIDDEN && answer.body.contains("Nothing was done"),
                "{path}: {body}"
            );
        }
    }
    assert!(fixture.app.jobs.all().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn responses_carry_restrictive_security_headers() {
    let fixture = Fixture::entered().await;
    let mut answers = vec![fixture.send("GET", "/", &[], "").await, fixture.post("/officers", &[]).await];
    for path in PAGES.into_iter().chain(["/style.css", "/runbooks/README.md", "/batches/enrol"]) {
        answers.push(fixture.get(path).await);
    }
    for answer in answers {
        let policy = answer.header("content-security-policy");
        assert!(policy.starts_with("default-src 'none'; style-src 'self'; form-action 'self'; frame-ancestors 'none'"));
        assert_eq!([answer.header("cache-control"), answer.header("x-content-type-options")], ["no-store", "nosniff"]);
        for outside in ["<script", " src=", " style=", "href=\"http", "href=\"//", "url(", "@import"] {
            assert!(!answer.body.contains(outside), "{outside} in {}", answer.body);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_input_gets_a_page_that_says_what_is_wrong_in_the_chosen_language() {
    let fixture = Fixture::entered().await;
    let long = "x".repeat(20_000);
    let note = "/holders/00000000000000000000000000000001/note";
    type Fields<'a> = &'a [(&'a str, &'a str)];
    let table: [(&str, Fields<'_>, &str); 8] = [
        ("/batches/revoke", &[], "Choose a file."),
        ("/officers", &[("old", "operator-1"), ("id", "new")], "The public key is missing."),
        ("/officers", &[("old", "operator-1"), ("id", "<b>"), ("key", "x")], "identifier “&lt;b&gt;” is not valid."),
        ("/officers", &[("remove", "nobody")], "there is no officer nobody"),
        (note, &[("note", "a\u{1b}[2K")], "\\u{1b}"),
        (note, &[("note", &long)], "The input is too long."),
        ("/review/1", &[("passphrase", "x")], "This page has expired."),
        ("/inbox/1/decline", &[("reason", "no")], "This page does not exist."),
    ];
    for (path, fields, expected) in table {
        let answer = fixture.post(path, fields).await;
        assert!(answer.status.is_client_error() && answer.body.contains(expected), "{path}: {}", answer.body);
    }
    let multipart = headers_with(&fixture, "content-type", Some("multipart/form-data; boundary=b"));
    let cut = fixture.send("POST", "/batches/revoke", &multipart, "--b\r\nContent-Disposition: form-da").await;
    assert!(cut.status.is_client_error() && cut.body.contains("could not be completed"), "{}", cut.body);
    fixture.coordinator.lie(paths::STATUS, Lie::Unknown);
    assert!(fixture.get("/").await.body.contains("/runbooks/coordinator-down.md"), "it serves no status");

    let chosen = fixture.get("/nothing?lang=ja").await;
    let cookies = format!("{}; {}", fixture.cookie, chosen.header("set-cookie"));
    let later = fixture.send("GET", "/nothing", &headers_with(&fixture, "cookie", Some(&cookies)), "").await;
    assert!([chosen, later].iter().all(|answer| answer.body.contains("このページは存在しません")));
}
