//! Errors for refused documents.

use warifu_protocol::{DocumentKind, ParseDocumentIdError};

use crate::finding::Finding;

/// The reason why a document is refused. The sender must correct every one of these.
#[derive(Debug, thiserror::Error)]
pub enum DocumentError {
    /// The data around which the document is to be made.
    #[error(transparent)]
    Data(#[from] Finding),
    /// There is nothing in it.
    #[error("the document is empty")]
    Empty,
    /// It is larger than any document of the service.
    #[error("the document has more than the {max} bytes that are allowed")]
    TooLarge { max: usize },
    /// It is not UTF-8, or says that it is not.
    #[error("the document is not UTF-8: {detail}. Save it as UTF-8, with encoding=\"UTF-8\" in its declaration")]
    NotUtf8 {
        /// The position or the encoding found.
        detail: String,
    },
    /// It is of another version of XML, in which other characters are line breaks and namespaces can be taken back.
    #[error("the document is XML {version}, but only XML 1.0 is supported")]
    XmlVersion { version: String },
    /// It holds more tags, attributes or namespaces than any document of the service.
    #[error("the document has {count} {what}, but the limit is {max}")]
    TooMuchMarkup { what: &'static str, count: usize, max: usize },
    /// It has a document type declaration, and with it possibly entities.
    #[error("the document has a document type declaration (DTD); remove it")]
    DocumentType,
    /// It has a processing instruction.
    #[error("the document has the processing instruction `{target}`; remove it")]
    ProcessingInstruction { target: String },
    /// It is not well-formed XML with namespaces.
    #[error("the document is not well-formed XML")]
    Malformed {
        #[source]
        source: uppsala::XmlError,
    },
    /// Two elements have one id, so a Reference could mean either.
    #[error("the id `{id}` appears more than once")]
    DuplicateId { id: String },
    /// It is neither a prescription nor a dispensing, or it is both.
    #[error("the document is neither a prescription (/Document/Prescription) nor a dispensing (/Document/Dispensing)")]
    UnknownKind,
    /// An element of the service's documents stands in a namespace, and they have none.
    #[error(
        "the document is neither a prescription nor a dispensing of the service: its {path} is in the namespace \
         `{namespace}`, but must have no namespace; remove the xmlns attribute"
    )]
    Namespace { path: String, namespace: String },
    /// It is the other kind of document.
    #[error("the document is a {found}, not a {expected}")]
    WrongKind { expected: DocumentKind, found: DocumentKind },
    /// An element that must be there is not.
    #[error("the document has no {path}")]
    Missing { path: String },
    /// An element that must stand alone has a twin.
    #[error("the document has more than one {path}; remove the extra ones")]
    Ambiguous { path: String },
    /// The element to be signed does not carry the id that its Reference names.
    #[error("{path} must have id=\"{expected}\"")]
    WrongId { path: String, expected: &'static str },
    /// A comment inside what is signed: canonical XML drops it, so it could change the meaning without changing the
    /// digest.
    #[error("there is a comment inside {path}, which would not be signed; remove it")]
    CommentInSignedElement { path: String },
    /// The place of the signature is taken by one.
    #[error(
        "the document is already signed: {path} contains a signature. Use it as it is, or sign the unsigned original"
    )]
    AlreadySigned { path: String },
    /// The place of the signature holds something else.
    #[error("{path} receives the signature and must be empty, but contains {found}; remove the content")]
    PlaceTaken { path: String, found: String },
    /// The place of the signature, or a signature, stands where the format has none.
    #[error("{found} is not allowed at this position; {advice}")]
    Misplaced { found: String, advice: String },
    /// An element has the id that the signature is to have.
    #[error("{path} has the id `{id}`, which is reserved for the signature; remove the attribute")]
    IdTaken { path: String, id: &'static str },
    /// The document's identifier is empty, too long or holds unusual characters.
    #[error("the Value of {path} must be a valid document identifier")]
    BadDocumentId {
        path: String,
        /// The rule for identifiers.
        #[source]
        source: ParseDocumentIdError,
    },
    /// The content to embed is not one signature of this kind, or it damages the document.
    #[error("the signature does not fit the document: {detail}")]
    SignatureDoesNotFit { detail: String },
    /// Canonicalization failed.
    #[error("the document cannot be canonicalized: {detail}")]
    Canonicalization { detail: String },
}

impl DocumentError {
    /// Returns true if the document merely uses a form that is not supported here. Other software may read it and find
    /// its signatures valid.
    #[must_use]
    pub const fn is_form(&self) -> bool {
        matches!(
            self,
            Self::TooLarge { .. }
                | Self::NotUtf8 { .. }
                | Self::XmlVersion { .. }
                | Self::TooMuchMarkup { .. }
                | Self::DocumentType
                | Self::ProcessingInstruction { .. }
                | Self::Namespace { .. }
                | Self::CommentInSignedElement { .. }
                | Self::Canonicalization { .. }
        )
    }
}
