//! Asks OCSP responders about certificates, and keeps the answers in memory so that repeated checks ask seldom.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use warifu_client::error::chain;
use warifu_https::ocsp::{AskError, Responder, ResponderSettings, Responders};
use warifu_pki::Certificate;
use warifu_pki::ocsp::{Authority, CertificateStatus};
use warifu_protocol::{Blob, CertificateHash, Policy, SpkiHash, UnixMillis};

use crate::error::{Failure, StartError};

/// The interval of questions about one certificate. An operator may charge for each.
const ASK_MILLIS: u64 = 60 * 60 * 1000;
/// The wait after a question that got no usable answer.
const RETRY_MILLIS: u64 = 30 * 1000;

/// The reason for a check.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Occasion {
    /// An applicant waits, so the responder is always asked.
    Submission,
    Repetition,
}

pub(crate) struct Answers {
    responders: Responders,
    asked: Mutex<BTreeMap<CertificateHash, Asked>>,
    /// The last time at which each CA's responder was out of reach. Without it, every application would wait in turn.
    outages: Mutex<BTreeMap<SpkiHash, (UnixMillis, AskError)>>,
}

#[derive(Clone, Default)]
struct Asked {
    at: UnixMillis,
    answer: Option<Blob>,
    /// The reason why the last question got no usable answer.
    problem: Option<String>,
}

impl Answers {
    pub(crate) fn new(settings: &[ResponderSettings]) -> Result<Self, StartError> {
        let responders = Responders::new(settings).map_err(|error| StartError::Setting(error.to_string()))?;
        Ok(Self { responders, asked: Mutex::default(), outages: Mutex::default() })
    }

    /// Returns the responder of a CA, or the text that tells the operator to name one.
    pub(crate) fn responder(&self, ca: &Certificate) -> Result<&Responder, String> {
        self.responders.of(ca.spki_hash()).ok_or_else(|| {
            format!(
                "the cluster checks the certificates of `{}` by OCSP, but the registrar has no address of a responder; \
                 its operator must add an [[ocsp]] table with `ca = \"{}\"`",
                ca.subject(),
                ca.spki_hash()
            )
        })
    }

    /// Returns the status of a certificate that this CA issued, with the verified answer. An earlier answer counts while
    /// it is fresh, so a short outage holds no application.
    pub(crate) async fn status(
        &self,
        authority: &Authority,
        certificate: &Certificate,
        policy: &Policy,
        occasion: Occasion,
        now: UnixMillis,
    ) -> Result<(CertificateStatus, Blob), Failure> {
        let responder = self.responder(&authority.certificate).map_err(Failure::Unavailable)?;
        let verify = |answer: &Blob| authority.verify(answer.as_slice(), certificate.serial(), now, policy);
        let usable = |asked: &Asked| asked.answer.clone().and_then(|der| Some((verify(&der).ok()?, der)));
        let mut asked = self.asked.lock().get(&certificate.hash()).cloned().unwrap_or_default();
        let is_due = match asked.problem {
            Some(_) => asked.at.distance(now) >= RETRY_MILLIS,
            None => asked.at.distance(now) >= ASK_MILLIS || usable(&asked).is_none(),
        };
        if is_due || occasion == Occasion::Submission {
            let received = self.ask(responder, authority, certificate, occasion, now).await;
            let verified = received
                .map_err(|error| error.to_string())
                .and_then(|der| Ok((verify(&der).map_err(|error| chain(&error))?, der)));
            let mut all = self.asked.lock();
            all.retain(|_, one| one.at.distance(now) <= policy.crl_age_millis_max);
            let kept = all.entry(certificate.hash()).or_default();
            (kept.at, kept.problem) = (now, verified.as_ref().err().cloned());
            // An answer from an older list must not undo a revocation.
            if let Ok((new, der)) = verified
                && usable(kept).is_none_or(|(old, _)| new.replaces(&old))
            {
                kept.answer = Some(der);
            }
            asked = kept.clone();
        }
        usable(&asked).map(|(answer, der)| (answer.status, der)).ok_or_else(|| {
            Failure::Unavailable(format!(
                "the registrar has no usable OCSP answer of `{}`: {}. Try again later; if this persists, the registrar's \
                 operator must check the responder",
                authority.certificate.subject(),
                asked.problem.as_deref().unwrap_or("the last one is stale")
            ))
        })
    }

    async fn ask(
        &self,
        responder: &Responder,
        authority: &Authority,
        certificate: &Certificate,
        occasion: Occasion,
        now: UnixMillis,
    ) -> Result<Blob, AskError> {
        let ca = authority.certificate.spki_hash();
        let outage = self.outages.lock().get(&ca).filter(|(at, _)| at.distance(now) < RETRY_MILLIS).cloned();
        if let Some((_, error)) = outage.filter(|_| occasion == Occasion::Repetition) {
            return Err(error);
        }
        let received = responder.ask(authority.request(certificate.serial())).await;
        match &received {
            Err(error @ (AskError::Silent | AskError::Unreachable { .. })) => {
                tracing::warn!(%ca, %error, "cannot ask about an applicant's certificate");
                // The cause may have the responder's address, which is not for applicants.
                let shown = match error {
                    AskError::Silent => AskError::Silent,
                    _ => AskError::Unreachable { reason: "the registrar's log has the cause".to_owned() },
                };
                self.outages.lock().insert(ca, (now, shown.clone()));
                Err(shown)
            }
            Ok(_) | Err(_) => {
                self.outages.lock().remove(&ca);
                received.map(Blob)
            }
        }
    }
}
