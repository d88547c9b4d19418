//! The reasons why an application cannot advance without a person.

use warifu_application::{Doubt, Refusal};
use warifu_client::error::chain;
use warifu_pki::{CertificateError, SigningCertificateError};
use warifu_protocol::{Name, SubjectFields};
use warifu_threshold::Suite;

/// The reason why an application is blocked.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Obstacle {
    #[error("the holder has got another credential meanwhile; refuse the application")]
    OtherCredential,
    #[error("another holder has got its credential identifier meanwhile; refuse the application")]
    OtherHolder,
    #[error("its credential was enrolled for another subject ({holder}, {subject}); refuse the application")]
    OtherSubject { holder: Name, subject: Box<SubjectFields> },
    #[error("its credential has been revoked or destroyed; refuse the application")]
    CredentialEnded,
    #[error("its credential was enrolled with another suite than {suite}; refuse the application")]
    OtherSuite { suite: Suite },
    #[error("its credential has the name {name}; rename it, or refuse the application")]
    OtherName { name: String },
    #[error("the registrar's certificate cannot be installed: {}; refuse the application", chain(.0))]
    Certificate(Box<IssuedFault>),
    #[error("the card's binding was cancelled during its notice period; refuse the application")]
    BindingCancelled,
    #[error(
        "this machine's anchors do not vouch for its signer ({}); refuse it, unless they lack a genuine CA",
        .0.english()
    )]
    SignerUntrusted(Refusal),
    #[error("{officer} has refused it, but the registrar shows it as open; repeat the refusal")]
    RefusalIgnored { officer: Name },
    #[error("a person must check it: {0}")]
    CheckNeeded(Doubts),
    #[error("no current officer has signed its acceptance; check it, and accept it by its identifier")]
    NotAccepted,
}

/// The doubts about one application.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}", .0.iter().map(|doubt| doubt.texts().1).collect::<Vec<_>>().join("; "))]
pub struct Doubts(pub Vec<Doubt>);

/// The reason why the certificate that the CA issued for an application is refused.
#[derive(Clone, Debug, thiserror::Error)]
pub enum IssuedFault {
    #[error(transparent)]
    Malformed(#[from] CertificateError),
    #[error(transparent)]
    Refused(#[from] SigningCertificateError),
    #[error("it is for another key")]
    OtherKey,
    #[error("it is for another licence")]
    OtherLicence,
    #[error("it begins before the application and ends before the installed one")]
    Superseded,
}
