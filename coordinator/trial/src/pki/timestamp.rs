//! A trial timestamp authority, which stamps signatures as the national service does.

use std::path::Path;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use const_oid::ObjectIdentifier;
use const_oid::db::{rfc5911, rfc5912};
use der::asn1::{GeneralizedTime, UintRef};
use der::{Any, Decode as _, Encode as _, Tag};
use rcgen::{KeyPair, SigningKey as _};
use warifu_client::signed_data::{Content, SHA_256};
use warifu_client::verify::timestamp::TST_INFO;
use warifu_document::{Canonicalization, SignaturePlace, XmlDocument, sample};
use warifu_prescription::uri;
use warifu_protocol::{DocumentId, UnixMillis};
use x509_cert::spki::AlgorithmIdentifierOwned;

use super::authority::{Authority, random_serial, rsa_key};
use super::error::TrialPkiError;
use super::{files, profile};

/// The stem of the file names of the key that signs tokens, and of its certificate.
const SIGNER_FILES: &str = "tsa";

/// The policy of the tokens, under the enterprise number that RFC 5612 reserves for examples.
const POLICY: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.4.1.32473.1");

/// A self-signed timestamp CA and the one signer that it has certified.
#[derive(Debug)]
pub struct TimestampAuthority {
    ca: Authority,
    signer: TimestampSigner,
}

impl TimestampAuthority {
    /// Creates two RSA-2048 keys. Their certificates are valid for ten years before and after `now`, so that a trial
    /// can stamp in the past.
    pub fn new(now: UnixMillis) -> Result<Self, TrialPkiError> {
        let (ca, key) = (Authority::self_signed(profile::timestamp_ca(now)?, rsa_key()?)?, rsa_key()?);
        let certificate = ca.issue(&profile::timestamp_signer(&random_serial(), now)?, &key)?;
        Ok(Self { ca, signer: TimestampSigner { key, certificate } })
    }

    /// Writes `ca.key`, `ca.crt`, `tsa.key` and `tsa.crt` into a directory, which is made when it is absent.
    pub fn save(&self, directory: &Path) -> Result<(), TrialPkiError> {
        files::save(&self.ca, directory)?;
        files::save_pair(&self.signer.key, &self.signer.certificate, directory, SIGNER_FILES)
    }

    /// Reads what [`Self::save`] wrote.
    pub fn load(directory: &Path) -> Result<Self, TrialPkiError> {
        let ca = files::load(false, profile::timestamp_ca(UnixMillis(0))?, directory)?;
        let (key, certificate) = files::load_pair(directory, SIGNER_FILES)?;
        Ok(Self { ca, signer: TimestampSigner { key, certificate: certificate.der().to_vec() } })
    }

    /// Returns the CA's certificate, which a verifier lists as a timestamp CA.
    #[must_use]
    pub fn certificate_der(&self) -> &[u8] {
        &self.ca.certificate
    }

    /// Returns the CA as an issuer of CRLs with dates and reasons.
    #[must_use]
    pub const fn authority(&self) -> &Authority {
        &self.ca
    }

    /// Stamps a document as [`TimestampSigner::stamp`] does.
    pub fn stamp(&self, xml: &str, at: UnixMillis) -> Result<String, TrialPkiError> {
        self.signer.stamp(xml, at)
    }

    /// Does what the national service does with a signed document: it adds an id, the drugs' converted codes, a timestamp,
    /// and the data with which the timestamp and the signer can be validated later.
    pub fn register(&self, xml: &str, at: UnixMillis, of_signer: &ValidationData) -> Result<String, TrialPkiError> {
        let (from, until) = profile::list_times(at);
        let own = ValidationData {
            certificates: vec![self.ca.certificate.clone()],
            crls: vec![self.ca.dated_crl(None, 0, &[], from, until)?],
        };
        let (name, namespace) = ("xa141:TimeStampValidationData", "http://uri.etsi.org/01903/v1.4.1#");
        let values = format!("<{name} xmlns:xa141=\"{namespace}\">{}</{name}>{}", own.elements(), of_signer.elements());
        self.signer.stamp_with(&sample::register(xml, &random_id())?, at, &values)
    }
}

/// The DER of CAs' certificates and CRLs.
#[derive(Debug, Default)]
pub struct ValidationData {
    pub certificates: Vec<Vec<u8>>,
    pub crls: Vec<Vec<u8>>,
}

impl ValidationData {
    fn elements(&self) -> String {
        let element = |name: &str, content: String| {
            if content.is_empty() { content } else { format!("<xa:{name}>{content}</xa:{name}>") }
        };
        let each = |name, all: &[Vec<u8>]| all.iter().map(|der| element(name, BASE64.encode(der))).collect();
        element("CertificateValues", each("EncapsulatedX509Certificate", &self.certificates))
            + &element("RevocationValues", element("CRLValues", each("EncapsulatedCRLValue", &self.crls)))
    }
}

/// Returns a random UUID, as the service's ids are.
fn random_id() -> DocumentId {
    let digits = hex::encode(rand::random::<[u8; 15]>());
    let id = format!("{}-{}-4{}-8{}-{}", &digits[..8], &digits[8..12], &digits[12..15], &digits[15..18], &digits[18..]);
    id.parse().expect("a UUID is an id")
}

/// An RSA key that signs tokens.
pub struct TimestampSigner {
    pub key: KeyPair,
    /// The DER of its certificate.
    pub certificate: Vec<u8>,
}

impl TimestampSigner {
    /// Adds a timestamp to the doctor's signature of a prescription, or to the pharmacist's of a dispensing record.
    /// The signature is not verified.
    pub fn stamp(&self, xml: &str, at: UnixMillis) -> Result<String, TrialPkiError> {
        self.stamp_with(xml, at, "")
    }

    /// `values` are the elements that follow the timestamp.
    fn stamp_with(&self, xml: &str, at: UnixMillis, values: &str) -> Result<String, TrialPkiError> {
        let document = XmlDocument::parse(xml.as_bytes())?;
        let signature = document.signature_at(SignaturePlace::of(document.kind()?))?.ok_or(TrialPkiError::NotSigned)?;
        let child = |parent, namespace, name| document.children_named(parent, Some(namespace), name).next();
        let value = child(signature, uri::XMLDSIG, "SignatureValue").ok_or(TrialPkiError::NotSigned)?;
        let properties = document
            .children_named(signature, Some(uri::XMLDSIG), "Object")
            .find_map(|object| child(object, uri::XADES, "QualifyingProperties"))
            .ok_or(TrialPkiError::NotSigned)?;
        if child(properties, uri::XADES, "UnsignedProperties").is_some() {
            return Err(TrialPkiError::AlreadyStamped);
        }
        let signed =
            child(properties, uri::XADES, "SignedProperties").and_then(|node| document.tree().node_range(node));
        let (before, after) = document.text().split_at(signed.ok_or(TrialPkiError::NotSigned)?.end);
        let token = self.token(&document.canonicalize(value, Canonicalization::Inclusive)?, at)?;
        Ok(format!(
            "{before}<xa:UnsignedProperties xmlns:xa=\"{}\"><xa:UnsignedSignatureProperties><xa:SignatureTimeStamp>\
             <xa:EncapsulatedTimeStamp>{}</xa:EncapsulatedTimeStamp>\
             </xa:SignatureTimeStamp>{values}</xa:UnsignedSignatureProperties></xa:UnsignedProperties>{after}",
            uri::XADES,
            BASE64.encode(token)
        ))
    }

    fn token(&self, stamped: &[u8], at: UnixMillis) -> Result<Vec<u8>, TrialPkiError> {
        let hash = |bytes: &[u8]| Any::new(Tag::OctetString, SHA_256.digest(bytes));
        let statement = vec![
            Any::encode_from(&1_u8)?,
            Any::encode_from(&POLICY)?,
            Any::encode_from(&vec![Any::encode_from(&SHA_256.identifier())?, hash(stamped)?])?,
            Any::encode_from(&UintRef::new(&rand::random::<[u8; 16]>())?)?,
            generalized_time(at)?,
        ]
        .to_der()?;
        let content = Content { kind: TST_INFO, bytes: &statement, hash: &SHA_256 };
        // SigningCertificateV2 holds a list of one ESSCertIDv2, which holds only the hash.
        let own = Any::encode_from(&vec![vec![vec![hash(&self.certificate)?]]])?;
        let attributes = content.attributes(Some((rfc5911::ID_AA_SIGNING_CERTIFICATE_V_2, own)))?;
        let signature =
            self.key.sign(&attributes.to_der()?).map_err(|source| TrialPkiError::Make { what: "timestamp", source })?;
        let algorithm =
            AlgorithmIdentifierOwned { oid: rfc5912::SHA_256_WITH_RSA_ENCRYPTION, parameters: Some(Any::null()) };
        Ok(content.assemble(x509_cert::Certificate::from_der(&self.certificate)?, attributes, algorithm, signature)?)
    }
}

/// Encodes a time with its milliseconds. DER allows no trailing zeros in the fraction.
fn generalized_time(at: UnixMillis) -> der::Result<Any> {
    let seconds = Any::encode_from(&GeneralizedTime::from_unix_duration(Duration::from_secs(at.as_secs()))?)?;
    let fraction = format!(".{:03}", at.0 % 1000);
    let ending = format!("{}Z", fraction.trim_end_matches(['0', '.']));
    Any::new(Tag::GeneralizedTime, String::from_utf8_lossy(seconds.value()).replace('Z', &ending).into_bytes())
}

impl std::fmt::Debug for TimestampSigner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TimestampSigner(key <redacted>)")
    }
}
