//! A trial CA, signers of every kind of key, and documents that they signed.

use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use der::Decode as _;
use rcgen::{CertificateParams, DnType, KeyPair, KeyUsagePurpose, PublicKeyData as _, SigningKey as _};
use warifu_client::verify::{Report, VerifyOptions, Waiver};
use warifu_document::{canonical_digest, embed, sample};
use warifu_pki::{Certificate, CertificateKey, assemble_csr, encode_hc_roles, render_csr};
use warifu_prescription::{SignatureFields, render, uri};
use warifu_protocol::{AnchorKind, DocumentKind, RequestHash, SubjectFields, UnixMillis};
use warifu_testkit::{hc_roles, policies, trial_key_pair};

pub(crate) const PRESCRIPTION_ID: &str = "0b7a3c52-6f0e-4a5e-9f0d-3a1f5b2c4d6e";
pub(crate) const DISPENSING_ID: &str = "5d1c9f04-2b7e-4c38-8a61-7e0f9d2b6c13";
/// 2026-04-01T00:00:00Z, inside the validity of every trial certificate.
pub(crate) const SIGNING_TIME: UnixMillis = UnixMillis(1_775_001_600_000);

/// HPKI's policies for signing certificates.
pub(crate) const PRODUCTION_POLICY: &str = "1.2.392.100495.1.5.1.1.3.1";
pub(crate) const TEST_POLICY: &str = "1.2.392.100495.1.5.1.1.0.1";

const RSA_SHA256: &str = "http://www.w3.org/2001/04/xmldsig-more#rsa-sha256";
const ECDSA: &str = "http://www.w3.org/2001/04/xmldsig-more#ecdsa-";

/// The CA of the tests that need only one.
pub(crate) static CA: LazyLock<Ca> = LazyLock::new(|| Ca::new("Trial CA"));

/// A CA that issues like the HPKI does.
pub(crate) struct Ca {
    pub(crate) issuer: warifu_testkit::Ca,
    pub(crate) der: Vec<u8>,
}

impl Ca {
    /// Certifies the name and key of another CA.
    pub(crate) fn link_with(&self, serial: u64, other: &Self, edit: impl FnOnce(&mut CertificateParams)) -> Vec<u8> {
        let mut params = other.issuer.params.clone();
        (params.serial_number, params.use_authority_key_identifier_extension) = (Some(serial.into()), true);
        set_policies(&mut params, &[PRODUCTION_POLICY]);
        edit(&mut params);
        self.issuer.issue(&params, &other.issuer.key).0
    }

    pub(crate) fn new(name: &str) -> Self {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384).unwrap();
        let issuer =
            warifu_testkit::Ca::of_key(AnchorKind::HpkiSigning, name, key, |params| name_and_date(params, name));
        Self { der: issuer.der.0.clone(), issuer }
    }

    pub(crate) fn certificate(&self) -> Certificate {
        Certificate::parse(&self.der).unwrap()
    }

    /// Certifies `key` for a holder with these licences.
    pub(crate) fn signer(&self, key: KeyPair, roles: &[&str]) -> Signer {
        self.signer_with(key, roles, &[KeyUsagePurpose::ContentCommitment])
    }

    pub(crate) fn signer_with(&self, key: KeyPair, roles: &[&str], usages: &[KeyUsagePurpose]) -> Signer {
        self.certify(key, roles, |params| params.key_usages = usages.to_vec())
    }

    /// Certifies an RSA key of a doctor with a name in Japanese.
    pub(crate) fn rsa_doctor(&self, serial: u64, name: &str) -> Signer {
        self.rsa_doctor_with(serial, name, |_| {})
    }

    pub(crate) fn rsa_doctor_with(&self, serial: u64, name: &str, edit: impl FnOnce(&mut CertificateParams)) -> Signer {
        self.certify(trial_key_pair(0), &["Medical Doctor"], |params| {
            (params.serial_number, params.key_usages) = (Some(serial.into()), vec![KeyUsagePurpose::ContentCommitment]);
            params.custom_extensions.push(warifu_testkit::japanese_name(name));
            edit(params);
        })
    }

    fn certify(&self, key: KeyPair, roles: &[&str], edit: impl FnOnce(&mut CertificateParams)) -> Signer {
        let mut params = CertificateParams::default();
        name_and_date(&mut params, "Taro Shiken");
        params.use_authority_key_identifier_extension = true;
        set_policies(&mut params, &[PRODUCTION_POLICY]);
        if !roles.is_empty() {
            params.custom_extensions.push(hc_roles(encode_hc_roles(roles).unwrap()));
        }
        edit(&mut params);
        let certificate = self.issuer.issue(&params, &key).0;
        Signer { key, certificate, signing_time: SIGNING_TIME }
    }

    pub(crate) fn doctor(&self) -> Signer {
        self.signer(ed25519(), &["Medical Doctor"])
    }

    pub(crate) fn pharmacist(&self) -> Signer {
        self.signer(ed25519(), &["Pharmacist"])
    }
}

fn name_and_date(params: &mut CertificateParams, name: &str) {
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::CountryName, "JP");
    params.distinguished_name.push(DnType::OrganizationName, "Warifu Trial");
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = rcgen::date_time_ymd(2026, 1, 1);
    // Some verdicts are given by the clock.
    params.not_after = rcgen::date_time_ymd(2999, 1, 1);
}

pub(crate) fn set_policies(params: &mut CertificateParams, all: &[&str]) {
    let new = policies(all, true);
    params.custom_extensions.retain(|old| old.oid_components().ne(new.oid_components()));
    params.custom_extensions.extend((!all.is_empty()).then_some(new));
}

pub(crate) fn ed25519() -> KeyPair {
    KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap()
}

pub(crate) fn every_kind_of_key() -> impl Iterator<Item = KeyPair> {
    let curves = [&rcgen::PKCS_ECDSA_P256_SHA256, &rcgen::PKCS_ECDSA_P384_SHA384, &rcgen::PKCS_ECDSA_P521_SHA512];
    curves.into_iter().map(|curve| KeyPair::generate_for(curve).unwrap()).chain([trial_key_pair(1), ed25519()])
}

/// Spoils the signature of a certificate or a CRL.
pub(crate) fn forged(mut der: Vec<u8>) -> Vec<u8> {
    *der.last_mut().unwrap() ^= 1;
    der
}

/// A holder with an unsplit key, as only a test may have.
pub(crate) struct Signer {
    key: KeyPair,
    pub(crate) certificate: Vec<u8>,
    pub(crate) signing_time: UnixMillis,
}

impl Signer {
    pub(crate) fn spki(&self) -> Vec<u8> {
        self.key.subject_public_key_info()
    }

    pub(crate) fn csr(&self) -> Vec<u8> {
        let subject = SubjectFields::new("JP", None, "Taro Shiken", "1").unwrap();
        let info = render_csr(&subject, &CertificateKey::parse_spki(&self.spki()).unwrap()).info;
        assemble_csr(&info, &self.key.sign(&info).unwrap()).unwrap()
    }

    /// Signs the document of this kind in the shape of the service.
    pub(crate) fn sign(&self, xml: &str, kind: DocumentKind) -> String {
        self.sign_altered(xml, kind, |_| ())
    }

    /// Signs it after `alter` has changed SignedInfo; the same change is made to the element.
    pub(crate) fn sign_replacing(&self, xml: &str, kind: DocumentKind, from: &str, to: &str) -> String {
        self.sign_altered(xml, kind, |text| {
            assert!(text.contains(from), "{from}");
            *text = text.replace(from, to);
        })
    }

    pub(crate) fn sign_altered(&self, xml: &str, kind: DocumentKind, alter: impl Fn(&mut String)) -> String {
        let fields = SignatureFields {
            kind,
            request: RequestHash::new([kind as u8; 32]),
            document: canonical_digest(xml.as_bytes(), kind).unwrap(),
            signing_time: self.signing_time,
            certificate: &self.certificate,
        };
        let rendered = render(&fields).unwrap();
        let mut signed_info =
            String::from_utf8(rendered.signed_info.clone()).unwrap().replace(uri::ED25519, &self.method());
        alter(&mut signed_info);
        let value = BASE64.encode(self.raw_signature(signed_info.as_bytes()));
        let placeholder = BASE64.encode([0; 64]);
        let mut element = rendered.signature_element(&[0; 64]).replace(uri::ED25519, &self.method());
        alter(&mut element);
        embed(xml.as_bytes(), kind, &element.replace(&placeholder, &value)).unwrap()
    }

    /// The signature in the form of XML Signature.
    pub(crate) fn raw_signature(&self, message: &[u8]) -> Vec<u8> {
        let signature = self.key.sign(message).unwrap();
        let number_len = match self.key_kind() {
            "P-256" => 32,
            "P-384" => 48,
            "P-521" => 66,
            _ => return signature,
        };
        let numbers: Vec<der::asn1::Uint> = Vec::from_der(&signature).unwrap();
        let mut raw = Vec::new();
        for number in numbers {
            raw.extend(std::iter::repeat_n(0, number_len - number.as_bytes().len()));
            raw.extend(number.as_bytes());
        }
        raw
    }

    fn key_kind(&self) -> &'static str {
        CertificateKey::parse_spki(&self.spki()).unwrap().kind()
    }

    pub(crate) fn method(&self) -> String {
        match self.key_kind() {
            "RSA" => RSA_SHA256.to_owned(),
            "P-256" => format!("{ECDSA}sha256"),
            "P-384" => format!("{ECDSA}sha384"),
            "P-521" => format!("{ECDSA}sha512"),
            _ => uri::ED25519.to_owned(),
        }
    }
}

/// A doctor's prescription, signed.
pub(crate) fn signed_prescription(doctor: &Signer) -> String {
    doctor.sign(&sample::prescription(PRESCRIPTION_ID), DocumentKind::Prescription)
}

/// A pharmacist's dispensing of it, signed.
pub(crate) fn signed_dispensing(doctor: &Signer, pharmacist: &Signer) -> String {
    let dispensing = sample::dispensing(&signed_prescription(doctor), DISPENSING_ID).unwrap();
    pharmacist.sign(&dispensing, DocumentKind::Dispensing)
}

/// Checks the signatures alone.
pub(crate) fn check(xml: &str) -> Report {
    verify(xml.as_bytes(), &VerifyOptions::default())
}

#[track_caller]
pub(crate) fn must_accept(xml: &str) -> Report {
    let report = check(xml);
    assert!(report.valid, "{report}\n{xml}");
    report
}

#[track_caller]
pub(crate) fn must_refuse(xml: &str, reason: &str) -> Report {
    let report = check(xml);
    assert!(!report.valid && problems(&report).contains(reason), "{reason}: {report}");
    report
}

/// Waives the checks for which the options lack a CA or a CRL.
pub(crate) fn verify(xml: &[u8], options: &VerifyOptions) -> Report {
    let chain = options.anchors.is_empty().then_some(Waiver::Chain);
    warifu_client::verify::verify(xml, options).waiving(chain.into_iter().chain([Waiver::Revocation]).collect())
}

/// Puts certificates and CRLs into the unsigned part of the signature, as archiving does.
pub(crate) fn carrying(xml: &str, certificates: &[&Vec<u8>], crls: &[&Vec<u8>]) -> String {
    let element = |name: &str, content: String| {
        if content.is_empty() { content } else { format!("<xa:{name}>{content}</xa:{name}>") }
    };
    let each = |name, all: &[&Vec<u8>]| String::from_iter(all.iter().map(|der| element(name, BASE64.encode(der))));
    let values = element("CertificateValues", each("EncapsulatedX509Certificate", certificates))
        + &element("RevocationValues", element("CRLValues", each("EncapsulatedCRLValue", crls)));
    let (properties, end) = ("</xa:UnsignedSignatureProperties>", "</xa:QualifyingProperties>");
    if xml.contains(properties) {
        return xml.replacen(properties, &(values + properties), 1);
    }
    xml.replacen(end, &(element("UnsignedProperties", element("UnsignedSignatureProperties", values)) + end), 1)
}

/// Everything that the report complains of.
pub(crate) fn problems(report: &Report) -> String {
    let signatures = report.signatures.iter().filter_map(|signature| signature.problem.as_deref());
    report.problem.as_deref().into_iter().chain(signatures).collect::<Vec<_>>().join("\n")
}
