//! The validity periods of the certificates in a server's chain.

use warifu_protocol::UnixMillis;
use x509_cert::der::Decode as _;
use x509_cert::time::Time;

/// The validity period of a certificate.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Validity {
    pub subject: String,
    pub not_before: UnixMillis,
    /// Its last second.
    pub not_after: UnixMillis,
}

impl Validity {
    /// Returns the reason why a daemon with this certificate in its chain is not ready.
    #[must_use]
    pub fn why_not_ready(&self, daemon: &str, now: UnixMillis) -> Option<String> {
        let (subject, why) = (&self.subject, self.why_invalid(now)?);
        Some(format!(
            "the certificate of {subject} in the HTTPS chain {why}, so no client can connect: replace the file and send \
             SIGHUP to the {daemon}"
        ))
    }

    /// The certificates of a server's chain (DER, its own first) that clients check: its own, and its issuers below the
    /// root, of which clients have their own copy. Of several for one issuer the one that ends last counts.
    ///
    /// # Errors
    /// Fails if the first certificate cannot be parsed.
    pub fn of_chain<'a>(chain: impl IntoIterator<Item = &'a [u8]>) -> Result<Vec<Self>, x509_cert::der::Error> {
        let mut chain =
            chain.into_iter().map(|der| x509_cert::Certificate::from_der(der).map(|whole| whole.tbs_certificate));
        let mut next = chain.next().transpose()?;
        let mut issuers: Vec<_> = chain.flatten().filter(|issuer| issuer.subject != issuer.issuer).collect();
        let millis = |time: Time| UnixMillis(time.to_unix_duration().as_secs().saturating_mul(1000));
        let mut path = Vec::new();
        while let Some(certificate) = next {
            let candidates = issuers.extract_if(.., |issuer| issuer.subject == certificate.issuer);
            next = candidates.max_by_key(|issuer| millis(issuer.validity.not_after));
            path.push(Self {
                subject: certificate.subject.to_string(),
                not_before: millis(certificate.validity.not_before),
                not_after: millis(certificate.validity.not_after),
            });
        }
        Ok(path)
    }

    /// Returns the end of a sentence about the certificate if it is not valid at this time.
    #[must_use]
    pub fn why_invalid(&self, now: UnixMillis) -> Option<String> {
        if now < self.not_before {
            return Some(format!("is not valid before {}", self.not_before));
        }
        (now > self.not_after).then(|| format!("expired at {}", self.not_after))
    }
}
