//! Fetching CRLs from files and distribution points.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use http::header::LOCATION;
use http::{Request, Uri};
use http_body_util::{BodyExt as _, Empty};
use tower::ServiceExt as _;
use tower_http::follow_redirect::FollowRedirect;
use tower_http::follow_redirect::policy::{Action, Attempt, Limited, PolicyExt as _, redirect_fn};
use warifu_pki::Profile;
use warifu_protocol::limits::CRL_BYTES_MAX;

use super::web::Web;
use crate::trust::{FetchedCrl, LoadError, Loaded, crls_in, load_crls};

/// An error in fetching CRLs.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// The source is neither a file nor an HTTP or HTTPS URL.
    #[error("`{source_name}` is neither a file nor an http:// or https:// URL{}", about_ldap(source_name))]
    Address { source_name: String },
    #[error(transparent)]
    Load(#[from] LoadError),
    /// The server did not respond, or its response was truncated or too large.
    #[error(
        "cannot fetch {address}: {reason}{}",
        if *is_untrusted { "; the CA of the server's certificate is not trusted" } else { "" }
    )]
    Unreachable {
        address: String,
        reason: String,
        /// True if the server's certificate does not chain to a trusted CA.
        is_untrusted: bool,
    },
    /// The redirects do not end, or lead to an unsupported scheme.
    #[error(
        "{address} redirects to {to}, {}{}",
        if is_fetched(to) {
            "and there are too many redirects: ask the CA for the URL of its CRL"
        } else {
            "which is not an http:// or https:// URL"
        },
        about_ldap(to)
    )]
    Moved { address: String, to: String },
    /// The status after all redirects is not 200.
    #[error(
        "{address} returned HTTP {status}{}",
        proxy.as_ref().map(|proxy| format!(" through the proxy {proxy}")).unwrap_or_default()
    )]
    Status {
        address: String,
        /// The proxy, which may have produced the response itself.
        proxy: Option<String>,
        status: u16,
    },
    #[error("{address} did not send a complete response within {FETCH_DEADLINE:?}")]
    Deadline { address: String },
    /// The source was not tried in this round.
    #[error("skipped, because earlier requests to {host} timed out; the next run tries it again")]
    HostSkipped { host: String },
}

/// Reads one or more CRLs, in DER or PEM, from a file, a directory or a URL. It follows redirects to any host, because
/// a CRL is signed and its source need not be trusted.
pub async fn fetch_crls(source_name: &str, web: &Web, profile: Profile) -> Result<Loaded<FetchedCrl>, FetchError> {
    let source_name = unquoted(source_name);
    if !source_name.contains("://") {
        return Ok(load_crls(Path::new(source_name), profile)?);
    }
    let is_http = |address: &Uri| matches!(address.scheme_str(), Some("http" | "https")) && address.host().is_some();
    let address = source_name.parse::<Uri>().ok().filter(is_http);
    let address = address.ok_or_else(|| FetchError::Address { source_name: source_name.to_owned() })?;
    let fetched = tokio::time::timeout(FETCH_DEADLINE, get(&address, web)).await;
    let bytes = fetched.map_err(|_| FetchError::Deadline { address: address.to_string() })??;
    Ok(crls_in(&bytes, source_name, profile)?)
}

/// Returns the host and port of a source that is a URL.
pub fn host_of(source: &str) -> Option<String> {
    let address: Uri = unquoted(source).parse().ok()?;
    let host = address.host().filter(|_| address.scheme().is_some())?.to_ascii_lowercase();
    Some(address.port().map_or_else(|| host.clone(), |port| format!("{host}:{port}")))
}

/// A source that was copied from a table may have spaces and quotation marks around it.
fn unquoted(source: &str) -> &str {
    source.trim().trim_matches('"')
}

async fn get(address: &Uri, web: &Web) -> Result<Vec<u8>, FetchError> {
    let unreachable = |reason: String| {
        // The TLS error arrives as text, through the connector and the redirect layer.
        let is_untrusted = reason.contains("UnknownIssuer");
        FetchError::Unreachable { address: address.to_string(), reason, is_untrusted }
    };
    let proxy = web.proxy.for_address(address).map(|via| via.uri().to_string());
    let http_only = redirect_fn(|attempt: &Attempt<'_>| {
        let is_fetched = matches!(attempt.location().scheme_str(), Some("http" | "https"));
        Ok::<_, reqwest::Error>(if is_fetched { Action::Follow } else { Action::Stop })
    });
    let client = tower::service_fn(|request: Request<Empty<Bytes>>| async move { web.get(request.uri()).await });
    let client = FollowRedirect::with_policy(client, Limited::new(REDIRECTS_MAX).and::<_, Empty<Bytes>, _>(http_only));
    let request = Request::get(address.clone()).body(Empty::new()).map_err(|error| unreachable(error.to_string()))?;
    let response = client.oneshot(request).await.map_err(|error| unreachable(web.proxy.describe_failure(&error)))?;
    if response.status().is_redirection()
        && let Some(to) = response.headers().get(LOCATION)
    {
        let to = String::from_utf8_lossy(to.as_bytes()).escape_debug().to_string();
        return Err(FetchError::Moved { address: address.to_string(), to });
    }
    let status = response.status().as_u16();
    if status != 200 {
        return Err(FetchError::Status { address: address.to_string(), proxy, status });
    }
    let body = http_body_util::Limited::new(response.into_body(), FILE_BYTES_MAX)
        .collect()
        .await
        .map_err(|error| unreachable(error.to_string()))?;
    Ok(body.to_bytes().to_vec())
}

/// Returns true for an HTTP or HTTPS URL, or a relative one.
fn is_fetched(address: &str) -> bool {
    let address = address.to_ascii_lowercase();
    !address.contains("://") || address.starts_with("http://") || address.starts_with("https://")
}

fn about_ldap(address: &str) -> &'static str {
    if address.to_ascii_lowercase().starts_with("ldap") {
        ": LDAP is not supported; use the CA's http:// URL if it has one, or save the CRL to a file with an LDAP client"
    } else {
        ""
    }
}

/// A CRL's URL rarely changes.
const REDIRECTS_MAX: usize = 10;
/// Enough for the largest CRL over a slow link. A scheduled run tries again later.
const FETCH_DEADLINE: Duration = Duration::from_secs(60);
/// The largest CRL as PEM.
const FILE_BYTES_MAX: usize = 2 * CRL_BYTES_MAX as usize;

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;
    use tokio::net::TcpListener;
    use warifu_protocol::AnchorKind;
    use warifu_testkit::http::{self, Message};
    use warifu_testkit::{Ca, NOW};

    use super::*;

    /// Serves one response to every request, behind a web firewall.
    async fn must_serve(answer: Vec<u8>) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let head = Message::receive(&mut stream).await.expect("a whole request").head;
                let is_welcome = head.contains("user-agent: warifu/") && head.contains("accept-encoding: identity");
                let answer = if is_welcome { &answer } else { &response(403, b"") };
                let _ = stream.write_all(answer).await;
            }
        });
        format!("http://{address}/list.crl")
    }

    fn response(status: u16, body: &[u8]) -> Vec<u8> {
        http::response(status, &["connection: close"], body)
    }

    async fn fetch_crls(source: &str) -> Result<Vec<FetchedCrl>, FetchError> {
        Ok(super::fetch_crls(source, &Web::default(), Profile::Current).await?.take_usable())
    }

    #[tokio::test]
    async fn proxy_receives_absolute_url() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let proxy = format!("http://desk:secret@{}", listener.local_addr().expect("an address"));
        let web = Web::new(Some(proxy.parse().expect("a proxy")), &[]).expect("no file is read");
        let requests = tokio::spawn(async move {
            let mut requests = Vec::new();
            let moved = http::response(301, &["location: http://other.invalid/a.crl", "connection: close"], b"");
            for answer in [moved, response(200, &list()), response(403, b""), response(403, b"")] {
                let (mut stream, _) = listener.accept().await.expect("a caller");
                requests.push(Message::receive(&mut stream).await.expect("a whole request").head);
                stream.write_all(&answer).await.expect("answers");
            }
            requests.join("|")
        });
        super::fetch_crls("http://ca.invalid/a.crl", &web, Profile::Current).await.expect("a list");
        for source in ["http://ca.invalid/b.crl", "https://ca.invalid/c.crl"] {
            let said = super::fetch_crls(source, &web, Profile::Current).await.expect_err("refused").to_string();
            assert!(said.contains("through the proxy http://127.0.0.1:") && !said.contains("secret"), "{said}");
        }
        let requests = requests.await.expect("four requests");
        assert_eq!(requests.matches("Basic ZGVzazpzZWNyZXQ=").count(), 4, "{requests}");
        for part in [
            "GET http://ca.invalid/a.crl ",
            "host: ca.invalid",
            "user-agent: warifu/",
            "GET http://other.invalid/a.crl ",
            "|CONNECT ca.invalid:443",
        ] {
            assert!(requests.contains(part), "{part}: {requests}");
        }
    }

    #[tokio::test]
    async fn an_https_source_under_a_private_ca_needs_its_file() {
        use std::io::Write as _;

        use rustls_pki_types::{CertificateDer, PrivateKeyDer};

        let directory = tempfile::tempdir().expect("a temporary directory");
        let (ca, issuer) =
            (directory.path().join("ca"), Ca::at(AnchorKind::HpkiSigning, "Web CA", crate::clock::now()));
        std::fs::write(&ca, issuer.der.as_slice()).expect("writes");
        let key = rcgen::KeyPair::generate().expect("a key");
        let params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).expect("an address");
        let provider = std::sync::Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let versions = rustls::ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let config = versions.expect("TLS 1.3").with_no_client_auth().with_single_cert(
            vec![CertificateDer::from(issuer.issue(&params, &key).0)],
            PrivateKeyDer::try_from(key.serialize_der()).expect("PKCS#8"),
        );
        let config = std::sync::Arc::new(config.expect("a server"));
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let source = format!("https://{}/list.crl", listener.local_addr().expect("an address"));
        std::thread::spawn(move || {
            for stream in listener.incoming().take(2).flatten() {
                let connection = rustls::ServerConnection::new(config.clone()).expect("TLS");
                let mut stream = rustls::StreamOwned::new(connection, stream);
                let _ = Message::read(&mut stream).and_then(|_| stream.write_all(&response(200, &list())));
            }
        });
        let error = fetch_crls(&source).await.expect_err("no public CA knows it");
        assert!(matches!(error, FetchError::Unreachable { is_untrusted: true, .. }), "{error}");
        super::fetch_crls(&source, &Web::new(None, &[ca]).expect("a CA"), Profile::Current).await.expect("a list");
    }

    fn list() -> Vec<u8> {
        Ca::new(AnchorKind::JpkiUserAuthentication, "Card CA").crl(7, NOW, &[])
    }

    #[tokio::test]
    async fn a_crl_comes_over_http_or_from_a_file_as_der_or_pem() {
        let der = list();
        let text = pem::encode(&pem::Pem::new("X509 CRL", der.clone()));
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("list.crl");
        std::fs::write(&path, &der).expect("writes");
        let file = format!(" \"{}\" ", path.to_str().expect("a path in Unicode"));
        for source in [must_serve(response(200, &der)).await, must_serve(response(200, text.as_bytes())).await, file] {
            let fetched = fetch_crls(&source).await.expect("a list");
            let [FetchedCrl { der: found, crl }] = &fetched[..] else { panic!("{} CRLs", fetched.len()) };
            assert_eq!((found, crl.number()), (&der, 7.into()), "{source}");
        }
    }

    #[tokio::test]
    async fn a_crl_that_moved_is_found() {
        let moved = |to: &str| http::response(301, &[&format!("location: {to}"), "connection: close"], b"");
        let there = must_serve(response(200, &list())).await;
        let between = must_serve(moved(&there)).await;
        assert_eq!(fetch_crls(&must_serve(moved(&between)).await).await.expect("a list")[0].crl.number(), 7.into());

        for (source, said) in [
            (must_serve(moved("/list.crl")).await, "redirects to /list.crl, and there are too many redirects"),
            (
                must_serve(moved("LDAP://ca.example/cn=list")).await,
                "ca.example/cn=list, which is not an http:// or https:// URL: LDAP",
            ),
            (
                must_serve(moved("file:///etc/list.crl")).await,
                "redirects to file:///etc/list.crl, which is not an http",
            ),
        ] {
            let error = fetch_crls(&source).await.expect_err(said).to_string();
            assert!(error.contains(said), "{error}");
        }
    }

    #[tokio::test]
    async fn whatever_is_no_crl_is_refused_with_its_reason() {
        type Refused = fn(&FetchError) -> bool;
        let mut cut = response(200, &list());
        cut.truncate(cut.len() - 9);
        let cases: [(String, Refused); 8] = [
            ("LDAP://ca.example/cn=list".to_owned(), |error| error.to_string().contains("LDAP is not supported")),
            ("ftp://ca.example/list.crl".to_owned(), |error| matches!(error, FetchError::Address { .. })),
            ("http://".to_owned(), |error| matches!(error, FetchError::Address { .. })),
            ("/nowhere/list.crl".to_owned(), |error| matches!(error, FetchError::Load(LoadError::File(_)))),
            (must_serve(response(404, b"")).await, |error| matches!(error, FetchError::Status { status: 404, .. })),
            (must_serve(response(302, b"")).await, |error| matches!(error, FetchError::Status { status: 302, .. })),
            (must_serve(response(200, b"<html>")).await, |error| error.to_string().contains("it is a web page")),
            (must_serve(cut).await, |error| matches!(error, FetchError::Unreachable { .. })),
        ];
        for (source, expected) in cases {
            let Err(error) = fetch_crls(&source).await else { panic!("{source} was taken") };
            assert!(expected(&error), "{source}: {error}");
        }
        let large = http::response_head(200, &[], FILE_BYTES_MAX + 1);
        let source = must_serve(large.into_bytes()).await;
        assert!(matches!(fetch_crls(&source).await, Err(FetchError::Unreachable { .. })), "too large");
    }
}
