//! The parts of the signature, as canonical bytes and as the element that is put into the document.

use std::fmt::{self, Display, Write as _};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{CertificateHash, DocumentKind};
use warifu_threshold::Suite;

use crate::fields::{RenderError, SignatureFields};
use crate::ids::PartIds;
use crate::uri;

/// Room that is set aside for a part, and for what `KeyInfo` has beside its certificate. A longer one still fits.
const PART_BYTES: usize = 1536;
const KEY_INFO_BYTES: usize = 256;

/// One signature before its value is known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RenderedSignature {
    /// `KeyInfo` in Exclusive Canonical XML.
    pub key_info: Vec<u8>,
    /// `SignedProperties` in Exclusive Canonical XML.
    pub signed_properties: Vec<u8>,
    /// `SignedInfo` in Exclusive Canonical XML: the message that is signed.
    pub signed_info: Vec<u8>,
    /// `Id`s of the parts.
    pub ids: PartIds,
    texts: Texts,
}

/// Renders the signature that `fields` describe. Equal fields give equal bytes on every site.
///
/// # Errors
///
/// [`RenderError`] when the certificate or the signing time is out of bounds.
pub fn render(fields: &SignatureFields<'_>) -> Result<RenderedSignature, RenderError> {
    render_with(fields, Suite::Ed25519)
}

/// The same for a key of another suite.
///
/// # Errors
///
/// As [`render`].
pub fn render_with(fields: &SignatureFields<'_>, suite: Suite) -> Result<RenderedSignature, RenderError> {
    render_hashed(fields, suite, CertificateHash::new(sha256(fields.certificate)))
}

/// The same for a caller that already has the hash of the certificate in `fields`.
///
/// # Errors
///
/// As [`render`].
pub fn render_hashed(
    fields: &SignatureFields<'_>,
    suite: Suite,
    certificate: CertificateHash,
) -> Result<RenderedSignature, RenderError> {
    let signing_time = fields.checked_signing_time()?;
    let ids = PartIds::derive(fields.kind, fields.request);
    let mut texts = Texts {
        suite,
        kind: fields.kind,
        signing_time,
        certificate: BASE64.encode(fields.certificate),
        certificate_digest: BASE64.encode(certificate.as_bytes()),
        document_digest: BASE64.encode(fields.document.as_bytes()),
        key_info_digest: String::new(),
        signed_properties_digest: String::new(),
    };
    let key_info =
        written(texts.certificate.len() + KEY_INFO_BYTES, texts.key_info(&ids, Form::Canonical)).into_bytes();
    let signed_properties = written(PART_BYTES / 2, texts.signed_properties(&ids, Form::Canonical)).into_bytes();
    texts.key_info_digest = sha256_base64(&key_info);
    texts.signed_properties_digest = sha256_base64(&signed_properties);
    let signed_info = written(PART_BYTES, texts.signed_info(&ids, Form::Canonical)).into_bytes();
    Ok(RenderedSignature { key_info, signed_properties, signed_info, ids, texts })
}

impl RenderedSignature {
    /// Writes the whole `Signature` element with its value, ready to be put inside `PrescriptionSign` or
    /// `DispensingSign`.
    ///
    /// Its `KeyInfo`, `SignedProperties` and `SignedInfo` canonicalize (exclusively) to the bytes of this value's
    /// fields wherever it is put. `signature` is over [`signed_info`](Self::signed_info); it is not checked.
    #[must_use]
    pub fn signature_element(&self, signature: &[u8]) -> String {
        let (xs, xa) = (uri::XMLDSIG, uri::XADES);
        let kind = self.texts.kind;
        let ids = &self.ids;
        let element = format_args!(
            "<xs:Signature xmlns:xs=\"{xs}\" Id=\"{signature_id}\">{signed_info}\
             <xs:SignatureValue Id=\"{value_id}\">{value}</xs:SignatureValue>{key_info}\
             <xs:Object xmlns:xa=\"{xa}\"><xa:QualifyingProperties Id=\"{properties_id}\" Target=\"#{signature_id}\">\
             {signed_properties}</xa:QualifyingProperties></xs:Object></xs:Signature>",
            signature_id = kind.signature_id(),
            signed_info = self.texts.signed_info(ids, Form::Embedded),
            value_id = ids.signature_value,
            value = BASE64.encode(signature),
            key_info = self.texts.key_info(ids, Form::Embedded),
            properties_id = ids.qualifying_properties,
            signed_properties = self.texts.signed_properties(ids, Form::Embedded),
        );
        written(self.key_info.len() + 2 * PART_BYTES, element)
    }
}

/// The form in which a part is written. The two differ in namespace declarations and empty elements only.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    /// As Exclusive Canonical XML gives the part when it is taken out of the document.
    Canonical,
    /// As it stands inside `Signature`, which declares both prefixes.
    Embedded,
}

impl Form {
    /// The declaration of `prefix` where canonical form needs one.
    fn declare(self, prefix: &str, namespace: &str) -> impl Display {
        fmt::from_fn(move |f| match self {
            Self::Canonical => write!(f, " xmlns:{prefix}=\"{namespace}\""),
            Self::Embedded => Ok(()),
        })
    }

    /// An element without content that has one `Algorithm`.
    fn algorithm(self, name: &str, declaration: impl Display, algorithm: &str) -> impl Display {
        fmt::from_fn(move |f| match self {
            Self::Canonical => write!(f, "<xs:{name}{declaration} Algorithm=\"{algorithm}\"></xs:{name}>"),
            Self::Embedded => write!(f, "<xs:{name} Algorithm=\"{algorithm}\"/>"),
        })
    }
}

/// Texts of the signature. All of them are base64, a date or derived ids, so that none needs escaping.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Texts {
    suite: Suite,
    kind: DocumentKind,
    signing_time: String,
    certificate: String,
    certificate_digest: String,
    document_digest: String,
    key_info_digest: String,
    signed_properties_digest: String,
}

impl Texts {
    fn key_info(&self, ids: &PartIds, form: Form) -> impl Display {
        fmt::from_fn(move |f| {
            write!(
                f,
                "<xs:KeyInfo{xs} Id=\"{id}\"><xs:X509Data><xs:X509Certificate>{certificate}</xs:X509Certificate>\
                 </xs:X509Data></xs:KeyInfo>",
                xs = form.declare("xs", uri::XMLDSIG),
                id = ids.key_info,
                certificate = self.certificate,
            )
        })
    }

    fn signed_properties(&self, ids: &PartIds, form: Form) -> impl Display {
        // Exclusive canonicalization declares a prefix where it is first used, which for `xs` is each of the two
        // leaves.
        let xs = form.declare("xs", uri::XMLDSIG);
        fmt::from_fn(move |f| {
            write!(
                f,
                "<xa:SignedProperties{xa} Id=\"{id}\"><xa:SignedSignatureProperties>\
                 <xa:SigningTime>{time}</xa:SigningTime><xa:SigningCertificateV2><xa:Cert>\
                 <xa:CertDigest>{method}<xs:DigestValue{xs}>{digest}</xs:DigestValue></xa:CertDigest>\
                 </xa:Cert></xa:SigningCertificateV2></xa:SignedSignatureProperties></xa:SignedProperties>",
                xa = form.declare("xa", uri::XADES),
                id = ids.signed_properties,
                time = self.signing_time,
                method = form.algorithm("DigestMethod", &xs, uri::SHA256),
                digest = self.certificate_digest,
            )
        })
    }

    fn signed_info(&self, ids: &PartIds, form: Form) -> impl Display {
        let method = match self.suite {
            Suite::Ed25519 => uri::ED25519,
            Suite::Rsa(_) => uri::RSA_SHA256,
        };
        fmt::from_fn(move |f| {
            write!(
                f,
                "<xs:SignedInfo{xs} Id=\"{id}\">{canonicalization}{method}",
                xs = form.declare("xs", uri::XMLDSIG),
                id = ids.signed_info,
                canonicalization = form.algorithm("CanonicalizationMethod", "", uri::EXCLUSIVE_C14N),
                method = form.algorithm("SignatureMethod", "", method),
            )?;
            let mut reference = |id: &str, kind: &dyn Display, target: &str, transforms: &dyn Display, digest: &str| {
                write!(
                    f,
                    "<xs:Reference Id=\"{id}\"{kind} URI=\"#{target}\">{transforms}{method}\
                     <xs:DigestValue>{digest}</xs:DigestValue></xs:Reference>",
                    method = form.algorithm("DigestMethod", "", uri::SHA256),
                )
            };
            let transforms =
                format_args!("<xs:Transforms>{}</xs:Transforms>", form.algorithm("Transform", "", uri::EXCLUSIVE_C14N));
            reference(&ids.document_reference, &"", self.kind.signed_element_id(), &"", &self.document_digest)?;
            reference(&ids.key_info_reference, &"", &ids.key_info, &transforms, &self.key_info_digest)?;
            reference(
                &ids.signed_properties_reference,
                &format_args!(" Type=\"{}\"", uri::SIGNED_PROPERTIES_TYPE),
                &ids.signed_properties,
                &transforms,
                &self.signed_properties_digest,
            )?;
            f.write_str("</xs:SignedInfo>")
        })
    }
}

fn written(room: usize, part: impl Display) -> String {
    let mut text = String::with_capacity(room);
    write!(text, "{part}").expect("a string takes all that is written");
    text
}

fn sha256_base64(bytes: &[u8]) -> String {
    BASE64.encode(sha256(bytes))
}
