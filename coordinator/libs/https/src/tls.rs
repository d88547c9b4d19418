//! TLS for clients, whose certificates are known by their keys in the configuration. The server speaks TLS 1.3, and
//! TLS 1.2 with forward secrecy and AEAD for platforms that have nothing newer, such as Schannel in Windows 10. Nodes
//! never use TLS 1.2 among themselves.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, aws_lc_rs};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, ServerConfig, SignatureScheme};
use warifu_api::read_tls_key;
use warifu_protocol::der_or_pem;
use warifu_protocol::secret_file::{MODES, exposed_mode};
use warifu_protocol::transport::{Chain, KnownKeys, PinnedClients, spki_der};
use webpki::RawPublicKeyEntity;

use crate::validity::Validity;

/// Server certificate or key that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// No certificate, or no private key, can be read from the file.
    #[error("{} contains no usable {what}: {reason}", path.display())]
    File { path: PathBuf, what: &'static str, reason: String },
    /// The key file can be read by others.
    #[error("key file {} has mode {mode:03o}; generate a new key, or, if nobody else could have read it, set {MODES}", path.display())]
    Exposed { path: PathBuf, mode: u32 },
    /// Certificate and key do not belong together, or are of a kind that TLS does not know.
    #[error("the server's certificate and key cannot be used: {source}")]
    Unusable {
        #[source]
        source: Error,
    },
}

/// Reads a server's files, and returns the validity periods of its chain too. The server accepts only clients with
/// known keys; without `clients`, it asks nobody for a certificate. A certificate outside its validity period is
/// accepted, and the caller reports it.
///
/// # Errors
/// Fails if a file cannot be used.
pub fn tls_config(
    certificate: &Path,
    key_file: &Path,
    clients: Option<Arc<dyn KnownKeys>>,
) -> Result<(ServerConfig, Vec<Validity>), TlsError> {
    tls_config_for(certificates(certificate)?, key_file, clients)
}

/// Returns whether a client accepts this server certificate's names for a host name or an IP address.
#[must_use]
pub fn names_host(certificate: &Path, host: &str) -> bool {
    let check = || {
        let (chain, name) = (certificates(certificate).ok()?, host.trim_matches(['[', ']']).try_into().ok()?);
        rustls::client::verify_server_name(&chain.first()?.try_into().ok()?, &name).ok()
    };
    check().is_some()
}

/// Fails for a server certificate that names no host, which every current client refuses.
pub fn require_alt_name(certificate: &Path) -> Result<(), TlsError> {
    use x509_cert::der::Decode as _;
    let leaf = certificates(certificate)?.first().and_then(|der| x509_cert::Certificate::from_der(der).ok());
    if leaf.is_some_and(|leaf| matches!(leaf.tbs_certificate.get::<x509_cert::ext::pkix::SubjectAltName>(), Ok(None))) {
        let reason = "it has no subjectAltName; have it issued again with the server's host name there".to_owned();
        return Err(TlsError::File { path: certificate.to_owned(), what: "certificate", reason });
    }
    Ok(())
}

/// Logs the result of reading a server's certificate again.
pub fn log_renewal(result: Result<(), impl std::error::Error + 'static>) {
    match result {
        Ok(()) => tracing::info!("reloaded the HTTPS certificate for new connections"),
        Err(error) => {
            let cause = error.source().map(ToString::to_string);
            tracing::error!(%error, cause, "cannot reload the HTTPS certificate; the previous one stays in use");
        }
    }
}

/// As [`tls_config`], for a chain that the caller has read.
pub fn tls_config_for(
    chain: Vec<CertificateDer<'static>>,
    key_file: &Path,
    clients: Option<Arc<dyn KnownKeys>>,
) -> Result<(ServerConfig, Vec<Validity>), TlsError> {
    // Clients may accept a certificate that this stricter parser cannot read.
    let validity = Validity::of_chain(chain.iter().map(AsRef::as_ref)).unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot read the validity period of the HTTPS certificate, so its expiry is not monitored");
        Vec::new()
    });
    let key = private_key(key_file)?;
    let provider = Arc::new(aws_lc_rs::default_provider());
    let verifier: Arc<dyn ClientCertVerifier> = match clients {
        Some(clients) => Arc::new(Platforms {
            pinned: PinnedClients::new(clients, Chain::Ignored, &provider),
            algorithms: provider.signature_verification_algorithms,
        }),
        None => Arc::new(rustls::server::NoClientAuth),
    };
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13, &rustls::version::TLS12])
        .and_then(|builder| builder.with_client_cert_verifier(verifier).with_single_cert(chain, key))
        .map_err(|source| TlsError::Unusable { source })?;
    // A resumed session would skip the check of the client's certificate.
    config.send_tls13_tickets = 0;
    config.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok((config, validity))
}

/// Lets the configured clients in, over TLS 1.2 too.
#[derive(Debug)]
struct Platforms {
    pinned: PinnedClients,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ClientCertVerifier for Platforms {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.pinned.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.pinned.verify_client_cert(end_entity, intermediates, now)
    }

    /// Verifies under the very bytes by whose hash the client is known. Schemes of TLS 1.2 name no curve, so that each
    /// algorithm of theirs is tried.
    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let spki = SubjectPublicKeyInfoDer::from(spki_der(certificate)?);
        let key = RawPublicKeyEntity::try_from(&spki).map_err(|_| CertificateError::BadEncoding)?;
        let of_scheme = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let mut algorithms = of_scheme.flat_map(|(_, algorithms)| algorithms.iter());
        match algorithms.any(|algorithm| key.verify_signature(*algorithm, message, signed.signature()).is_ok()) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.pinned.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.pinned.supported_verify_schemes()
    }
}

pub(crate) fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    if let Some(mode) = std::fs::metadata(path).ok().as_ref().and_then(exposed_mode) {
        return Err(TlsError::Exposed { path: path.to_owned(), mode });
    }
    let key = std::fs::read(path).map_err(|error| error.to_string()).and_then(|bytes| read_tls_key(&bytes));
    key.map_err(|reason| TlsError::File { path: path.to_owned(), what: "private key", reason })
}

pub(crate) fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let file = |reason: String| TlsError::File { path: path.to_owned(), what: "certificate", reason };
    let bytes = std::fs::read(path).map_err(|error| file(error.to_string()))?;
    let mut objects = der_or_pem::read(&bytes).map_err(|error| file(error.to_string()))?;
    objects.retain(|object| object.label.as_ref().is_none_or(|label| label == "CERTIFICATE"));
    if objects.is_empty() {
        return Err(file("no certificate was found".to_owned()));
    }
    Ok(objects.iter().map(|object| object.der.to_vec().into()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chain_loads_from_common_file_formats() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("https.pem");
        let made = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).expect("a certificate").cert;
        let pem = made.pem();
        let marked = format!("\u{feff}{pem}");
        let forms: [(Vec<u8>, usize); 5] = [
            (made.der().to_vec(), 1),
            (pem.repeat(2).into(), 2),
            (marked.replace('\n', "\r\n").into(), 1),
            (marked.encode_utf16().flat_map(u16::to_le_bytes).collect(), 1),
            ([b"Stra\xdfe\n", pem.as_bytes()].concat(), 1),
        ];
        for (form, count) in forms {
            std::fs::write(&path, form).expect("written");
            assert_eq!(certificates(&path).expect("read"), vec![made.der().clone(); count]);
        }
        std::fs::write(&path, "no certificate").expect("written");
        assert!(certificates(&path).is_err());
    }
}
