//! The OCSP responder of a trial CA. It answers from the CRLs that the CA issued last, as many real responders do.
//!
//! A certificate that none of them lists is good. The responder reads them for each request, so another process can
//! revoke a certificate while it runs.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use axum::routing::post;
use rcgen::{KeyPair, SigningKey as _};
use tokio::sync::oneshot;
use warifu_client::clock::now;
use warifu_client::files::{self, MODE_PUBLIC};
use warifu_pki::ocsp::{AnswerDraft, CertificateStatus, requested_serial};
use warifu_pki::{Certificate, CertificateSerial, Crl, RevocationReason};

use super::error::TrialPkiError;
use super::files::{CA_FILES, failed, load_pair};
use super::profile::list_times;

/// The directory of the CA's last CRLs, one for each distribution point.
const PUBLISHED: &str = "published";
/// A request for one certificate has about a hundred bytes.
const REQUEST_BYTES_MAX: usize = 16 * 1024;
/// The unsigned answers `internalError` and `unauthorized` (RFC 6960, section 4.2.1).
const INTERNAL_ERROR: [u8; 5] = [0x30, 3, 0x0a, 1, 2];
const UNAUTHORIZED: [u8; 5] = [0x30, 3, 0x0a, 1, 6];

/// Gives a new CRL to the responder of the CA in `directory`. Does nothing if that CA has never had a responder.
pub fn publish_crl(directory: &Path, der: &[u8]) -> Result<(), TrialPkiError> {
    let published = directory.join(PUBLISHED);
    if !published.exists() {
        return Ok(());
    }
    let crl = Crl::parse(der).map_err(|_| TrialPkiError::Content { path: published.clone(), expected: "CRL" })?;
    let path = published.join(format!("{}.crl", crl.series()));
    files::replace(&path, der, MODE_PUBLIC).map_err(|error| failed("write", &path, error))
}

/// A running responder. It has a thread of its own, so a caller that blocks cannot stall it. It stops on drop.
#[derive(Debug)]
pub struct TrialResponder {
    pub address: SocketAddr,
    work: Arc<Mutex<ResponderWork>>,
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

/// What a responder has done since its start.
#[derive(Clone, Copy, Debug, Default)]
pub struct ResponderWork {
    pub requests: u32,
    /// The time for making the answers, without HTTP.
    pub time: Duration,
}

impl TrialResponder {
    /// Serves the CA in `directory`, which may be of any kind, over plain HTTP.
    pub fn start(directory: &Path, address: SocketAddr) -> Result<Self, TrialPkiError> {
        let (key, certificate) = load_pair(directory, CA_FILES)?;
        let (published, work) = (directory.join(PUBLISHED), Arc::default());
        files::make_directory(&published).map_err(|error| failed("create the directory", &published, error))?;
        let issuer = Arc::new(Issuer { key, certificate, published, work: Arc::clone(&work) });
        let routes = Router::new().fallback(post(respond)).layer(DefaultBodyLimit::max(REQUEST_BYTES_MAX));
        Self::serve(routes.with_state(issuer), address, work)
            .map_err(|source| TrialPkiError::Listen { address, source })
    }

    fn serve(routes: Router, address: SocketAddr, work: Arc<Mutex<ResponderWork>>) -> io::Result<Self> {
        let listener = TcpListener::bind(address)?;
        listener.set_nonblocking(true)?;
        let (address, (stop, stopped)) = (listener.local_addr()?, oneshot::channel());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let listener = {
            let _inside = runtime.enter();
            tokio::net::TcpListener::from_std(listener)?
        };
        let thread = thread::Builder::new().name("trial-responder".to_owned()).spawn(move || {
            runtime.spawn(async { axum::serve(listener, routes).await });
            // Dropping the runtime then closes the port and every connection.
            let _ = runtime.block_on(stopped);
        })?;
        Ok(Self { address, work, running: Some((stop, thread)) })
    }

    #[must_use]
    pub fn work(&self) -> ResponderWork {
        *self.work.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for TrialResponder {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}

struct Issuer {
    key: KeyPair,
    certificate: Certificate,
    published: PathBuf,
    work: Arc<Mutex<ResponderWork>>,
}

async fn respond(State(issuer): State<Arc<Issuer>>, request: Bytes) -> impl IntoResponse {
    let began = Instant::now();
    let answer = match requested_serial(&request, &issuer.certificate) {
        Some(serial) => issuer.answer(serial).unwrap_or_else(|| INTERNAL_ERROR.to_vec()),
        None => UNAUTHORIZED.to_vec(),
    };
    let mut work = issuer.work.lock().unwrap_or_else(PoisonError::into_inner);
    *work = ResponderWork { requests: work.requests.saturating_add(1), time: work.time + began.elapsed() };
    ([(CONTENT_TYPE, "application/ocsp-response")], answer)
}

impl Issuer {
    fn answer(&self, serial: CertificateSerial) -> Option<Vec<u8>> {
        let (issuer, status, now) = (&self.certificate, Some(self.status(&serial)?), now());
        let next_update = Some(list_times(now).1);
        let draft = AnswerDraft { issuer, signer: issuer, serial: &serial, status, this_update: now, next_update };
        Some(draft.sign(|bytes| self.key.sign(bytes).expect("an RSA key that was loaded can sign")))
    }

    /// Returns `None` if a CRL is unreadable, since it might list the certificate.
    fn status(&self, serial: &CertificateSerial) -> Option<CertificateStatus> {
        let mut status = CertificateStatus::Good;
        for path in files::files_in(&self.published, &["crl"]).ok()? {
            let crl = Crl::parse(&files::read(&path, "CRL", Crl::DER_LEN_MAX).ok()?).ok()?;
            match crl.is_revoked(serial).filter(|_| crl.names_issuer(&self.certificate)).map(|entry| entry.reason) {
                None => {}
                Some(Some(RevocationReason::CertificateHold)) => status = CertificateStatus::Held,
                Some(Some(RevocationReason::Superseded)) => return Some(CertificateStatus::Superseded),
                Some(_) => return Some(CertificateStatus::Revoked),
            }
        }
        Some(status)
    }
}
