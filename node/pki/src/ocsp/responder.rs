//! A responder's side of OCSP, for the trial CA and for tests.

use std::time::Duration;

use const_oid::db::rfc5912;
use der::asn1::{BitString, GeneralizedTime};
use der::{Decode as _, Encode as _};
use spki::AlgorithmIdentifierOwned;
use warifu_protocol::UnixMillis;
use x509_cert::ext::pkix::CrlReason;
use x509_ocsp::{
    BasicOcspResponse, CertStatus, OcspGeneralizedTime, OcspRequest, OcspResponse, ResponseData, RevokedInfo,
    SingleResponse, Version,
};

use super::CertificateStatus;
use super::identifier::{certificate_id, is_of_issuer, responder_id, serial_in};
use crate::{Certificate, CertificateKey, CertificateSerial};

/// Returns the serial that a request asks about first, if that is of this CA.
#[must_use]
pub fn requested_serial(request: &[u8], issuer: &Certificate) -> Option<CertificateSerial> {
    let request = OcspRequest::from_der(request).ok()?;
    let id = &request.tbs_request.request_list.first()?.req_cert;
    serial_in(id).filter(|_| is_of_issuer(id, issuer))
}

/// An answer that is still to be signed. Its times are cut to whole seconds.
#[derive(Clone, Copy, Debug)]
pub struct AnswerDraft<'a> {
    pub issuer: &'a Certificate,
    /// The CA itself or a responder. A responder's certificate goes into the answer.
    pub signer: &'a Certificate,
    pub serial: &'a CertificateSerial,
    /// `None` stands for `unknown`.
    pub status: Option<CertificateStatus>,
    /// It is also the time of the answer's production, and of a revocation.
    pub this_update: UnixMillis,
    pub next_update: Option<UnixMillis>,
}

impl AnswerDraft<'_> {
    /// Returns the DER of the answer. `sign` signs as for a certificate: with SHA-256 for RSA and P-256, and else with
    /// the hash that fits the curve.
    ///
    /// # Panics
    /// If a time is after the year 9999.
    pub fn sign(&self, sign: impl FnOnce(&[u8]) -> Vec<u8>) -> Vec<u8> {
        self.encode(sign).expect("an answer encodes")
    }

    fn encode(&self, sign: impl FnOnce(&[u8]) -> Vec<u8>) -> der::Result<Vec<u8>> {
        let this_update = time(self.this_update)?;
        let revoked =
            |reason| CertStatus::revoked(RevokedInfo { revocation_time: this_update, revocation_reason: Some(reason) });
        let single = SingleResponse {
            cert_id: certificate_id(self.issuer, self.serial),
            cert_status: match self.status {
                Some(CertificateStatus::Good) => CertStatus::good(),
                Some(CertificateStatus::Held) => revoked(CrlReason::CertificateHold),
                Some(CertificateStatus::Superseded) => revoked(CrlReason::Superseded),
                Some(CertificateStatus::Revoked) => revoked(CrlReason::KeyCompromise),
                None => CertStatus::unknown(),
            },
            this_update,
            next_update: self.next_update.map(time).transpose()?,
            single_extensions: None,
        };
        let tbs_response_data = ResponseData {
            version: Version::V1,
            responder_id: responder_id(self.signer),
            produced_at: this_update,
            responses: vec![single],
            response_extensions: None,
        };
        let signature = BitString::from_bytes(&sign(&tbs_response_data.to_der()?))?;
        let certificate = x509_cert::Certificate::from_der(self.signer.der())?;
        let certs = (self.signer != self.issuer).then(|| vec![certificate]);
        let signature_algorithm = algorithm_of(self.signer.key());
        OcspResponse::successful(BasicOcspResponse { tbs_response_data, signature_algorithm, signature, certs })?
            .to_der()
    }
}

fn algorithm_of(key: &CertificateKey) -> AlgorithmIdentifierOwned {
    let oid = match key {
        CertificateKey::EcdsaP256(_) => rfc5912::ECDSA_WITH_SHA_256,
        CertificateKey::EcdsaP384(_) => rfc5912::ECDSA_WITH_SHA_384,
        CertificateKey::EcdsaP521(_) => rfc5912::ECDSA_WITH_SHA_512,
        CertificateKey::Rsa { .. } | CertificateKey::Ed25519(_) => {
            return key.signs_with().expect("the sites sign with such keys").1;
        }
    };
    AlgorithmIdentifierOwned { oid, parameters: None }
}

fn time(at: UnixMillis) -> der::Result<OcspGeneralizedTime> {
    GeneralizedTime::from_unix_duration(Duration::from_secs(at.0 / 1000)).map(OcspGeneralizedTime)
}
