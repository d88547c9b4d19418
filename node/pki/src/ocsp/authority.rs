//! A CA that goes by OCSP: the request to its responder, and the verification of the answer.

use const_oid::db::{rfc5280, rfc6960};
use der::asn1::{AnyRef, BitStringRef};
use der::{Decode as _, Encode as _, Reader as _, SliceReader, TagMode, TagNumber};
use spki::AlgorithmIdentifierRef;
use warifu_protocol::limits::OCSP_ANSWER_BYTES_MAX;
use warifu_protocol::{Blob, ClusterRecord, Policy, SpkiHash, UnixMillis};
use x509_cert::ext::pkix::CrlReason;
use x509_ocsp::{
    CertStatus, OcspGeneralizedTime, OcspRequest, OcspResponse, OcspResponseStatus, Request, ResponderId, ResponseData,
    SingleResponse, TbsRequest,
};

use super::identifier::{certificate_id, is_of_issuer, names_responder, serial_in};
use super::{CertificateStatus, OcspAnswer, OcspError};
use crate::path::names_issuer;
use crate::{
    Certificate, CertificateSerial, KeyUsage, Profile, SignatureAlgorithm, parse_authority, pinned_certificates,
};

/// The certificates of an answer that are looked at: the responder's, and its chain.
const CERTIFICATES_MAX: usize = 8;

/// A CA, with the responders that are pinned for it.
#[derive(Clone, Debug)]
pub struct Authority {
    pub certificate: Certificate,
    responders: Vec<Certificate>,
}

/// The parts of a BasicOCSPResponse. The library would encode the signed bytes again, which need not give the same.
struct Envelope<'a> {
    signed: &'a [u8],
    algorithm: AlgorithmIdentifierRef<'a>,
    signature: &'a [u8],
    certificates: Vec<AnyRef<'a>>,
}

impl Authority {
    /// Takes a CA and the DER of its pinned responders' certificates.
    #[must_use]
    pub fn new(certificate: Certificate, responders: &[Blob]) -> Self {
        let responders = responders.iter().filter_map(|der| parse_authority(Profile::Current, der.as_slice()).ok());
        Self { certificate, responders: responders.collect() }
    }

    /// Returns the pinned CA with this key, if it goes by OCSP.
    #[must_use]
    pub fn pinned(cluster: &ClusterRecord, ca: SpkiHash) -> Option<Self> {
        let responders = cluster.ocsp_responders(ca)?;
        let (_, certificate) = pinned_certificates(&cluster.anchors).find(|(_, one)| one.spki_hash() == ca)?;
        Some(Self::new(certificate, responders))
    }

    /// Returns the pinned CA that has signed this certificate, if it goes by OCSP.
    #[must_use]
    pub fn of_card(cluster: &ClusterRecord, card: &Certificate) -> Option<Self> {
        let mut all = cluster.status_sources.iter().filter_map(|source| Self::pinned(cluster, source.ca));
        all.find(|authority| authority.has_issued(card))
    }

    /// Returns true if a responder with this key is pinned.
    #[must_use]
    pub fn pins(&self, responder: SpkiHash) -> bool {
        self.responders.iter().any(|pinned| pinned.spki_hash() == responder)
    }

    /// Returns the DER of the request about one certificate. It has no nonce, because the nodes could not know that a
    /// nonce is fresh. They go by the answer's times.
    ///
    /// # Panics
    /// Never: the request is small.
    #[must_use]
    pub fn request(&self, serial: &CertificateSerial) -> Vec<u8> {
        let request = Request { req_cert: certificate_id(&self.certificate, serial), single_request_extensions: None };
        let tbs_request = TbsRequest { request_list: vec![request], ..TbsRequest::default() };
        OcspRequest { tbs_request, optional_signature: None }.to_der().expect("a request encodes")
    }

    /// Verifies an answer about this CA's certificate with this serial, at the time `now`.
    ///
    /// # Errors
    /// The first check that fails. A final revocation is never too old.
    pub fn verify(
        &self,
        answer: &[u8],
        serial: &CertificateSerial,
        now: UnixMillis,
        policy: &Policy,
    ) -> Result<OcspAnswer, OcspError> {
        let basic = basic_response(answer)?;
        let envelope = Envelope::parse(&basic)?;
        let data = ResponseData::from_der(envelope.signed)?;
        let pinned_responder = self.signer(&envelope, &data.responder_id, now)?;
        let single_extensions = data.responses.iter().map(|one| &one.single_extensions);
        let mut extensions = single_extensions.chain([&data.response_extensions]).flatten().flatten();
        if let Some(critical) = extensions.find(|extension| extension.critical) {
            return Err(OcspError::Extension { extension: critical.extn_id });
        }
        let (single, status) = self.response_about(&data.responses, serial)?;
        let answer = OcspAnswer {
            status,
            this_update: instant(single.this_update),
            next_update: single.next_update.map(instant),
            produced_at: instant(data.produced_at),
            pinned_responder,
        };
        let dated = answer.this_update.max(answer.produced_at);
        if dated > now.plus(policy.clock_skew_millis_max) {
            return Err(OcspError::FromTheFuture { dated, now });
        }
        let until = answer.fresh_until(policy);
        if now > until && !status.is_final() {
            return Err(OcspError::Stale { until, now });
        }
        Ok(answer)
    }

    /// Verifies the signature, and that its key may answer for this CA. Returns that key if it is a pinned responder's.
    fn signer(
        &self,
        envelope: &Envelope<'_>,
        id: &ResponderId,
        now: UnixMillis,
    ) -> Result<Option<SpkiHash>, OcspError> {
        let algorithm = SignatureAlgorithm::from_identifier(envelope.algorithm, Profile::Current)
            .map_err(|source| OcspError::Algorithm { source })?;
        let check = |signer: &Certificate| {
            let verified = signer.key().verify(algorithm, envelope.signed, envelope.signature);
            verified.map_err(|source| OcspError::Signature { source })?;
            if signer.spki_hash() == self.certificate.spki_hash() {
                return Ok(None);
            }
            if !signer.is_valid_at(now) {
                let (not_before, not_after) = (signer.not_before(), signer.not_after());
                return Err(OcspError::ResponderNotValid { not_before, not_after, now });
            }
            if self.responders.contains(signer) {
                return Ok(Some(signer.spki_hash()));
            }
            self.check_certified(signer).map(|()| None)
        };
        let brought = envelope.certificates.iter().take(CERTIFICATES_MAX);
        let brought = brought.filter_map(|der| parse_authority(Profile::Current, &der.to_der().ok()?).ok());
        let known = std::iter::once(&self.certificate).chain(&self.responders).cloned();
        let mut refusal = OcspError::SignerUnknown;
        // Several keys may have the responder's name, so a wrong signature says less than any other failure.
        for candidate in known.chain(brought).filter(|candidate| names_responder(id, candidate)) {
            match check(&candidate) {
                Ok(pinned) => return Ok(pinned),
                Err(error) if matches!(refusal, OcspError::SignerUnknown | OcspError::Signature { .. }) => {
                    refusal = error
                }
                Err(_) => {}
            }
        }
        Err(refusal)
    }

    /// Checks a responder that is not pinned (RFC 6960 section 4.2.2.2).
    fn check_certified(&self, responder: &Certificate) -> Result<(), OcspError> {
        if !self.has_issued(responder) {
            return Err(OcspError::ResponderForeign);
        }
        // Without this, every card could vouch for itself.
        let is_for_ocsp = responder.extended_key_usage().is_some_and(|all| all.contains(&rfc5280::ID_KP_OCSP_SIGNING));
        let may_sign = responder.key_usage().is_none_or(|usage| {
            usage.contains(KeyUsage::DIGITAL_SIGNATURE) || usage.contains(KeyUsage::NON_REPUDIATION)
        });
        if !(is_for_ocsp && may_sign) {
            return Err(OcspError::ResponderUsage);
        }
        // The nodes have no way to learn of the responder's own revocation.
        if responder.has_ocsp_nocheck() { Ok(()) } else { Err(OcspError::ResponderRevocable) }
    }

    fn has_issued(&self, certificate: &Certificate) -> bool {
        names_issuer(certificate, &self.certificate) && certificate.verify_signature(self.certificate.key()).is_ok()
    }

    /// Returns the gravest of the responses about the certificate. One that says `unknown` outweighs a "good".
    fn response_about<'a>(
        &self,
        responses: &'a [SingleResponse],
        serial: &CertificateSerial,
    ) -> Result<(&'a SingleResponse, CertificateStatus), OcspError> {
        let mut found = Vec::from_iter(responses.iter().filter(|one| is_of_issuer(&one.cert_id, &self.certificate)));
        if found.is_empty() {
            return Err(OcspError::OtherCa);
        }
        found.retain(|one| serial_in(&one.cert_id).as_ref() == Some(serial));
        let statuses = found.into_iter().map(|one| (one, status_of(one.cert_status)));
        let gravest = statuses.max_by_key(|(_, status)| (status.unwrap_or(CertificateStatus::Good), status.is_none()));
        let (single, status) = gravest.ok_or(OcspError::OtherCertificate)?;
        Ok((single, status.ok_or(OcspError::Unknown)?))
    }
}

impl<'a> Envelope<'a> {
    fn parse(der: &'a [u8]) -> der::Result<Self> {
        let mut reader = SliceReader::new(der)?;
        let parsed = reader.sequence(|inner| {
            let signed = inner.tlv_bytes()?;
            let algorithm = inner.decode()?;
            let signature = BitStringRef::decode(inner)?.as_bytes().ok_or_else(|| der::Tag::BitString.value_error())?;
            let certificates = inner.context_specific(TagNumber::N0, TagMode::Explicit)?.unwrap_or_default();
            Ok(Self { signed, algorithm, signature, certificates })
        })?;
        reader.finish(parsed)
    }
}

/// Returns the DER of the BasicOCSPResponse in a successful answer.
fn basic_response(answer: &[u8]) -> Result<Vec<u8>, OcspError> {
    if answer.len() > OCSP_ANSWER_BYTES_MAX {
        return Err(OcspError::TooLarge { len: answer.len() });
    }
    let response = OcspResponse::from_der(answer)?;
    let status = match response.response_status {
        OcspResponseStatus::Successful => {
            let basic = response.response_bytes.filter(|bytes| bytes.response_type == rfc6960::ID_PKIX_OCSP_BASIC);
            return basic.map(|bytes| bytes.response.into_bytes()).ok_or(OcspError::Malformed);
        }
        OcspResponseStatus::MalformedRequest => "malformedRequest",
        OcspResponseStatus::InternalError => "internalError",
        OcspResponseStatus::TryLater => "tryLater",
        OcspResponseStatus::SigRequired => "sigRequired",
        OcspResponseStatus::Unauthorized => "unauthorized",
    };
    Err(OcspError::Unsuccessful { status })
}

/// Returns `None` for `unknown`.
const fn status_of(status: CertStatus) -> Option<CertificateStatus> {
    match status {
        CertStatus::Good(_) => Some(CertificateStatus::Good),
        CertStatus::Unknown(_) => None,
        CertStatus::Revoked(revoked) => Some(match revoked.revocation_reason {
            Some(CrlReason::CertificateHold | CrlReason::RemoveFromCRL) => CertificateStatus::Held,
            Some(CrlReason::Superseded) => CertificateStatus::Superseded,
            Some(_) | None => CertificateStatus::Revoked,
        }),
    }
}

fn instant(time: OcspGeneralizedTime) -> UnixMillis {
    crate::certificate::instant(time.0.into())
}
