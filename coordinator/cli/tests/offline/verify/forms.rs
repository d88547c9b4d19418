//! Signatures in the forms that other software writes: each is valid, and so says the JDK; with a byte changed it is
//! not.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use sha2::{Digest, Sha256, Sha384, Sha512};
use warifu_client::verify::{Verdict, VerifyOptions};
use warifu_document::{CanonicalForm, Canonicalization, XmlDocument, sample};
use warifu_prescription::uri;
use warifu_protocol::DocumentKind;

use super::support::{CA, PRESCRIPTION_ID, Signer, check, every_kind_of_key, must_accept, must_refuse, verify};
use super::tampering::replace_byte;
use crate::support::independent::jdk_must_judge;

const INCLUSIVE_11: &str = "http://www.w3.org/2006/12/xml-c14n11";
const ENVELOPED: &str = "http://www.w3.org/2000/09/xmldsig#enveloped-signature";
const RSA_SHA_1: &str = "http://www.w3.org/2000/09/xmldsig#rsa-sha1";

/// The choices in which implementations differ.
#[derive(Clone)]
pub(super) struct Form {
    /// Prefix of XML Signature, with its colon; empty for a default namespace.
    prefix: &'static str,
    signed_info: (&'static str, &'static str),
    /// Transforms of the first Reference: names and parameters.
    document: &'static [(&'static str, &'static str)],
    /// True if KeyInfo is covered.
    key_info: bool,
    /// Certificates in KeyInfo before the signer's.
    before: Vec<Vec<u8>>,
    /// Element that names the certificate.
    named: Option<&'static str>,
    digest: &'static str,
    signing_time: &'static str,
    /// Behind the signed properties.
    unsigned: &'static str,
    /// Between the parts of the signature.
    blank: &'static str,
}

const LIKE_THE_SERVICE: Form = Form {
    prefix: "xs:",
    signed_info: (uri::EXCLUSIVE_C14N, ""),
    document: &[],
    key_info: true,
    before: Vec::new(),
    named: Some("SigningCertificateV2"),
    digest: uri::SHA256,
    signing_time: "<xa:SigningTime>2026-04-01T09:00:00+09:00</xa:SigningTime>",
    unsigned: "",
    blank: "",
};

const LIST: &str =
    "<ec:InclusiveNamespaces xmlns:ec=\"http://www.w3.org/2001/10/xml-exc-c14n#\" PrefixList=\"xsi #default\"/>";
const SHA384: &str = "http://www.w3.org/2001/04/xmldsig-more#sha384";
const SHA512: &str = "http://www.w3.org/2001/04/xmlenc#sha512";

pub(super) fn forms() -> Vec<(&'static str, Form)> {
    let like = LIKE_THE_SERVICE;
    let with_comments = |method: &str, blank| {
        let method = format!("{}#WithComments", method.trim_end_matches('#')).leak();
        Form { signed_info: (method, ""), blank, ..LIKE_THE_SERVICE }
    };
    vec![
        ("as-the-service", like.clone()),
        ("exclusive-document", Form { document: &[(uri::EXCLUSIVE_C14N, "")], ..like.clone() }),
        ("inclusive-document", Form { document: &[(uri::INCLUSIVE_C14N, "")], ..like.clone() }),
        ("c14n11-document", Form { document: &[(INCLUSIVE_11, "")], ..like.clone() }),
        ("enveloped-document", Form { document: &[(ENVELOPED, "")], ..like.clone() }),
        (
            "enveloped-exclusive-document",
            Form { document: &[(ENVELOPED, ""), (uri::EXCLUSIVE_C14N, "")], ..like.clone() },
        ),
        ("listed-document", Form { document: &[(uri::EXCLUSIVE_C14N, LIST)], ..like.clone() }),
        ("inclusive", Form { signed_info: (uri::INCLUSIVE_C14N, ""), ..like.clone() }),
        ("c14n11", Form { signed_info: (INCLUSIVE_11, ""), ..like.clone() }),
        ("exclusive-with-comments", with_comments(uri::EXCLUSIVE_C14N, "<!-- kept -->")),
        ("inclusive-with-comments", with_comments(uri::INCLUSIVE_C14N, "<!-- kept -->")),
        ("c14n11-with-comments", with_comments(INCLUSIVE_11, "")),
        ("listed", Form { signed_info: (uri::EXCLUSIVE_C14N, LIST), ..like.clone() }),
        ("default-namespace", Form { prefix: "", ..like.clone() }),
        ("another-prefix", Form { prefix: "signature-2.0:", ..like.clone() }),
        ("indented", Form { blank: "\n\t", ..like.clone() }),
        ("key-info-unsigned", Form { key_info: false, ..like.clone() }),
        ("certificate-v1", Form { named: Some("SigningCertificate"), ..like.clone() }),
        ("key-info-alone", Form { named: None, ..like.clone() }),
        ("the-ca-first", Form { before: vec![CA.der.clone()], ..like.clone() }),
        ("the-ca-first-in-key-info-alone", Form { before: vec![CA.der.clone()], named: None, ..like.clone() }),
        ("sha-384", Form { digest: SHA384, ..like.clone() }),
        ("sha-512", Form { digest: SHA512, ..like.clone() }),
        ("no-zone", Form { signing_time: "<xa:SigningTime>2026-04-01T09:00:00</xa:SigningTime>", ..like.clone() }),
        ("no-time", Form { signing_time: "", ..like.clone() }),
        (
            "time-stamped",
            Form {
                unsigned: "<xa:UnsignedProperties><xa:UnsignedSignatureProperties><xa:SignatureTimeStamp Id=\"stamp\">\
                    <xa:EncapsulatedTimeStamp>MIIG</xa:EncapsulatedTimeStamp></xa:SignatureTimeStamp></xa:UnsignedSignatureProperties>\
                    </xa:UnsignedProperties>",
                ..like
            },
        ),
    ]
}

fn canonical_form((name, parameter): (&str, &str)) -> CanonicalForm {
    let method = match name {
        _ if name.starts_with(uri::EXCLUSIVE_C14N) => Canonicalization::Exclusive,
        _ if name.starts_with(INCLUSIVE_11) => Canonicalization::Inclusive11,
        _ => Canonicalization::Inclusive,
    };
    let prefixes = if parameter.is_empty() { Vec::new() } else { vec!["xsi".to_owned(), "#default".to_owned()] };
    CanonicalForm { method, comments: name.ends_with("WithComments"), prefixes }
}

fn digest(method: &str, bytes: &[u8]) -> String {
    match method {
        SHA384 => BASE64.encode(Sha384::digest(bytes)),
        SHA512 => BASE64.encode(Sha512::digest(bytes)),
        _ => BASE64.encode(Sha256::digest(bytes)),
    }
}

/// Signs the prescription in this form: parts are filled in from the inside out.
pub(super) fn sign(signer: &Signer, unsigned: &str, form: &Form) -> String {
    let Form { prefix: p, blank, unsigned: behind, signing_time, digest: method, .. } = form;
    let declare = if p.is_empty() { "xmlns".to_owned() } else { format!("xmlns:{}", p.trim_end_matches(':')) };
    let algorithm = |name: &str, (algorithm, parameter): (&str, &str)| {
        format!("<{p}{name} Algorithm=\"{algorithm}\">{parameter}</{p}{name}>")
    };
    let reference = |target: &str, kind: &str, transforms: &[(&str, &str)]| {
        let transforms: String = transforms.iter().map(|transform| algorithm("Transform", *transform)).collect();
        let transforms =
            if transforms.is_empty() { transforms } else { format!("<{p}Transforms>{transforms}</{p}Transforms>") };
        format!(
            "<{p}Reference{kind} URI=\"#{target}\">{blank}{transforms}{}<{p}DigestValue>@{target}@</{p}DigestValue></{p}Reference>{blank}",
            algorithm("DigestMethod", (method, ""))
        )
    };
    let exclusive = [(uri::EXCLUSIVE_C14N, "")];
    let named = form.named.map_or_else(String::new, |element| {
        let issuer = "<xa:IssuerSerial><ds:X509IssuerName>CN=Trial CA,O=Warifu Trial,C=JP</ds:X509IssuerName>\
            <ds:X509SerialNumber>1</ds:X509SerialNumber></xa:IssuerSerial>";
        format!(
            "<xa:{element}><xa:Cert><xa:CertDigest><ds:DigestMethod Algorithm=\"{method}\"/><ds:DigestValue>{}</ds:DigestValue>\
             </xa:CertDigest>{}</xa:Cert></xa:{element}>",
            digest(method, &signer.certificate),
            if element == "SigningCertificate" { issuer } else { "" }
        )
    });
    let certificates = form.before.iter().chain([&signer.certificate]);
    let certificates =
        certificates.map(|der| format!("<{p}X509Certificate>{}</{p}X509Certificate>", BASE64.encode(der)));
    let signature = format!(
        "<{p}Signature {declare}=\"{dsig}\" Id=\"PrescriptionSign\">{blank}<{p}SignedInfo>{blank}{canonicalization}{signature_method}{document}\
         {key_info}{properties}</{p}SignedInfo>{blank}<{p}SignatureValue>@value@</{p}SignatureValue>{blank}<{p}KeyInfo Id=\"key\">{blank}\
         <{p}X509Data>{certificates}</{p}X509Data></{p}KeyInfo>{blank}<{p}Object>\
         <xa:QualifyingProperties xmlns:xa=\"{xades}\" xmlns:ds=\"{dsig}\" Target=\"#PrescriptionSign\"><xa:SignedProperties Id=\"properties\">\
         <xa:SignedSignatureProperties>{signing_time}{named}</xa:SignedSignatureProperties></xa:SignedProperties>{behind}\
         </xa:QualifyingProperties></{p}Object></{p}Signature>",
        dsig = uri::XMLDSIG,
        xades = uri::XADES,
        canonicalization = algorithm("CanonicalizationMethod", form.signed_info),
        signature_method = algorithm("SignatureMethod", (&signer.method(), "")),
        document = reference("PrescriptionDocument", "", form.document),
        key_info = if form.key_info { reference("key", "", &exclusive) } else { String::new() },
        properties = reference("properties", &format!(" Type=\"{}\"", uri::SIGNED_PROPERTIES_TYPE), &exclusive),
        certificates = certificates.collect::<String>(),
    );
    let mut xml = unsigned.replace("</PrescriptionSign>", &format!("{signature}</PrescriptionSign>"));
    let transform = form.document.iter().find(|(name, _)| *name != ENVELOPED);
    let of_document = transform.map_or_else(|| Canonicalization::Inclusive.into(), |form| canonical_form(*form));
    for (id, form) in [
        ("PrescriptionDocument", of_document),
        ("key", canonical_form(exclusive[0])),
        ("properties", canonical_form(exclusive[0])),
    ] {
        let canonical = canonical(&xml, |document, node| document.id(node) == Some(id), &form);
        xml = xml.replace(&format!("@{id}@"), &digest(method, &canonical));
    }
    let signed_info = |document: &XmlDocument<'_>, node| document.is_named(node, Some(uri::XMLDSIG), "SignedInfo");
    let value = BASE64.encode(signer.raw_signature(&canonical(&xml, signed_info, &canonical_form(form.signed_info))));
    xml.replace("@value@", &value)
}

fn signed_in(doctor: &Signer, form: &Form) -> String {
    sign(doctor, &sample::prescription(PRESCRIPTION_ID), form)
}

pub(super) fn signed_without_time(doctor: &Signer) -> String {
    signed_in(doctor, &Form { signing_time: "", ..LIKE_THE_SERVICE })
}

pub(super) fn signed_with_key_info(doctor: &Signer, ca: &[u8]) -> String {
    signed_in(doctor, &Form { before: vec![ca.to_vec()], ..LIKE_THE_SERVICE })
}

fn canonical(
    xml: &str,
    is_wanted: impl Fn(&XmlDocument<'_>, uppsala::NodeId) -> bool,
    form: &CanonicalForm,
) -> Vec<u8> {
    let document = XmlDocument::parse(xml.as_bytes()).unwrap();
    let element = document.nodes().find(|&node| is_wanted(&document, node)).unwrap();
    document.canonicalize_as(element, form).unwrap()
}

#[test]
#[ignore = "needs the JDK"]
fn third_party_signature_forms_verify_as_in_jdk() {
    let doctor = CA.doctor();
    let mut files = Vec::new();
    for (name, form) in forms() {
        let xml = signed_in(&doctor, &form);
        let report =
            verify(xml.as_bytes(), &VerifyOptions { anchors: vec![CA.certificate()], ..VerifyOptions::default() });
        assert!(report.valid && report.verdict == Verdict::Valid, "{name}: {report}\n{xml}");
        let forged = replace_byte(&xml, xml.find("id=\"PrescriptionDocument\">").unwrap() + 40);
        assert_eq!(must_refuse(&forged, "digest differs").verdict, Verdict::Invalid, "{name}");
        // The JDK leaves comments out of SignedInfo whatever its method says.
        if !form.blank.contains("<!--") {
            files.extend([(format!("{name}.xml"), xml, "valid 1"), (format!("{name}-forged.xml"), forged, "invalid")]);
        }
    }
    jdk_must_judge(&files);
}

#[test]
fn every_kind_of_key_signs_in_other_forms_too() {
    for key in every_kind_of_key() {
        must_accept(&signed_in(&CA.signer(key, &["Dentist"]), &LIKE_THE_SERVICE));
    }
}

#[test]
fn what_is_unsure_about_a_valid_signature_is_said() {
    let doctor = CA.doctor();
    let rows = [
        ("<xa:SigningTime>2026-04-01T09:00:00</xa:SigningTime>", Some("2026-04-01T00:00:00Z"), "no time zone"),
        ("", None, "states no signing time"),
    ];
    for (signing_time, claimed, note) in rows {
        let report = check(&signed_in(&doctor, &Form { signing_time, ..LIKE_THE_SERVICE }));
        let signature = &report.signatures[0];
        assert_eq!(signature.claimed_signing_time.as_deref(), claimed);
        assert!(report.valid && report.to_string().contains(note), "{report}");
    }
}

/// Forms that Warifu cannot check are UNVERIFIED, and INVALID only if they are also forged.
#[test]
fn unsupported_form_is_reported_without_hiding_forgery() {
    let doctor = CA.doctor();
    let unsigned = sample::prescription(PRESCRIPTION_ID);
    let signed = signed_in(&doctor, &LIKE_THE_SERVICE);
    let method = doctor.method();
    let further = |text: &mut String| {
        let reference = "<xs:Reference URI=\"#Document\"><xs:DigestValue>AAAA</xs:DigestValue></xs:Reference>";
        *text = text.replace("</xs:SignedInfo>", &format!("{reference}</xs:SignedInfo>"));
    };
    let after_declaration = |text: &str| signed.replacen("?>", &format!("?>{text}"), 1);
    let transformed = |document| signed_in(&doctor, &Form { document, ..LIKE_THE_SERVICE });
    let no_xades =
        signed.replace("QualifyingProperties", "Properties").replace(uri::SIGNED_PROPERTIES_TYPE, "urn:other");
    let with_further = doctor.sign_altered(&unsigned, DocumentKind::Prescription, further);
    let rows = [
        ("SHA-1 in the method", signed.replace(&method, RSA_SHA_1), "hash function is broken"),
        ("RSA-PSS", signed.replace(&method, "http://www.w3.org/2007/05/xmldsig-more#sha256-rsa-MGF1"), "not accepted"),
        ("XPath", transformed(&[("http://www.w3.org/TR/1999/REC-xpath-19991116", "")]), "not accepted"),
        ("two canonicalizations", transformed(&[(uri::EXCLUSIVE_C14N, ""), (uri::INCLUSIVE_C14N, "")]), "2 transforms"),
        ("a further Reference", with_further, "an additional Reference points at `#Document`"),
        ("no XAdES", no_xades, "is not XAdES"),
        ("a processing instruction", after_declaration("<?xml-stylesheet href=\"a.xsl\"?>"), "processing instruction"),
        ("a DTD", after_declaration("<!DOCTYPE Document>"), "DTD"),
        ("a comment in what is signed", signed.replace("U0ox", "U0<!-- -->ox"), "comment inside"),
    ];
    for (what, xml, reason) in rows {
        let report = must_refuse(&xml, reason);
        assert_eq!(report.verdict, Verdict::Unverified, "{what}: {report}");
        assert!(report.to_string().starts_with("UNVERIFIED "), "{what}: {report}");
    }
    let forged = replace_byte(&signed, signed.find("id=\"PrescriptionDocument\">").unwrap() + 40);
    assert_eq!(must_refuse(&forged.replace(&method, RSA_SHA_1), "digest differs").verdict, Verdict::Invalid);
}

#[test]
fn a_certificate_must_be_signed_for_in_one_way_or_another() {
    let xml = signed_in(&CA.doctor(), &Form { named: None, key_info: false, ..LIKE_THE_SERVICE });
    assert_eq!(must_refuse(&xml, "does not identify the signer's certificate").verdict, Verdict::Invalid);
}

#[test]
fn a_signed_document_is_valid_in_whatever_encoding_it_is_saved() {
    let xml = signed_in(&CA.doctor(), &LIKE_THE_SERVICE);
    let utf16 = |bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
        std::iter::once(0xfeff).chain(xml.replace("UTF-8", "UTF-16").encode_utf16()).flat_map(bytes).collect()
    };
    let rows = [
        ("a byte-order mark", format!("\u{feff}{xml}").into_bytes()),
        ("UTF-16LE", utf16(u16::to_le_bytes)),
        ("UTF-16BE", utf16(u16::to_be_bytes)),
        ("Shift_JIS", xml.replace("UTF-8", "Shift_JIS").into_bytes()),
        ("CRLF", xml.replace("?><Document", "?>\r\n<Document").into_bytes()),
        ("a line at the end", format!("{xml}\r\n").into_bytes()),
    ];
    for (what, file) in rows {
        let report = verify(&file, &VerifyOptions::default());
        assert!(report.valid, "{what}: {report}");
    }
}
