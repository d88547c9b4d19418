//! Remedies for the errors of `warifu-desk`.

use warifu_api::{ApiError, Problem, ProblemCode};
use warifu_core::registry::CRL_ISSUER_UNKNOWN;
use warifu_desk::Remedy;
use warifu_desk::batch::BatchError;
use warifu_desk::credential::CredentialError;
use warifu_desk::crl::FetchError;
use warifu_desk::directory::DirectoryError;
use warifu_desk::facts::FactsError;
use warifu_desk::inbox::Caveat;
use warifu_desk::orders::conversion::ConversionFault;
use warifu_desk::orders::{AttachmentKind, OrderError};
use warifu_desk::rsa_keys::RsaKeyError;

use super::Hint;

const NO_COORDINATOR: &str = "if every coordinator is lost, follow runbooks/new-coordinator.md";
const NO_ANSWER: &str = "`warifu status` shows whether the coordinators get answers from the CA's OCSP responder; after a \
    recovery, see `warifu anchors accept-answers --help`";
const CRL_OLDER: &str = "compare the numbers with `warifu crl list`, which omits a CA that its root has listed; if this is \
    the CA's newest CRL, the CA must issue one with a higher number: see runbooks/crl-stale.md";
const PASS_ISSUER: &str = "if the CRL's CA is not pinned itself, pass its certificate to `crl update` or `crl fetch` with `--issuer`: see \
    runbooks/crl-stale.md";

impl Hint for CredentialError {
    fn hint(&self) -> Option<&'static str> {
        match self {
            Self::Card(error) => error.hint(),
            Self::Connection(error) => error.hint(),
            Self::Lines { remedy, .. } => remedy.as_ref()?.hint(),
            Self::Facts(error) => error.hint(),
            Self::Order(error) => error.hint(),
            Self::RsaKeys(error) => error.hint(),
            _ => None,
        }
    }
}

impl Hint for DirectoryError {
    fn hint(&self) -> Option<&'static str> {
        match self {
            Self::Connection(error) => error.hint(),
            Self::Api(ApiError::Unreachable { .. } | ApiError::Deadline { .. }) => Some(NO_COORDINATOR),
            Self::Unknown { .. } => Some("run `warifu credential find TEXT` to search by name or number"),
            _ => None,
        }
    }
}

impl Hint for FactsError {
    fn hint(&self) -> Option<&'static str> {
        match self {
            Self::Connection(error) => error.hint(),
            Self::Directory(error) => error.hint(),
            Self::Retired { .. } => {
                Some("only if the sites confirm that they gave that plan up, run `warifu roster forget`")
            }
            Self::Api(_) if self.is_offline() => Some(NO_COORDINATOR),
            Self::Remembered(_) => Some(super::FORGET_ROSTER),
            Self::NoGenesis | Self::Memory(_) => Some("pass the genesis with `--genesis`, or set WARIFU_GENESIS"),
            _ => None,
        }
    }
}

impl Hint for BatchError {
    fn hint(&self) -> Option<&'static str> {
        match self {
            Self::Connection(error) => error.hint(),
            Self::Directory(error) => error.hint(),
            Self::Facts(error) => error.hint(),
            Self::Order(error) => error.hint(),
            Self::Licence(warifu_desk::batch::LicenceNote::Changes { .. }) => {
                Some("if that is intended, pass `--change-licence`")
            }
            Self::Licence(warifu_desk::batch::LicenceNote::Unknown) => {
                Some("try again when the sites answer, or compare the licences yourself and pass `--change-licence`")
            }
            _ => None,
        }
    }
}

const CONVERSION_PROGRESS: &str = "after the backups, `warifu roster make-strict` says whether it is done";

impl Hint for Caveat {
    fn hint(&self) -> Option<&'static str> {
        Some(match self {
            Self::Suspended => {
                "a second officer completes the revocation with `warifu officer inbox approve --key KEY`"
            }
            Self::NotSuspended { .. } => {
                "if the credential can sign, run `warifu credential suspend` now, or have the revocation approved in the inbox"
            }
            Self::ConversionUnfinished => CONVERSION_PROGRESS,
            Self::LicenceTaken => "the security officers find it with `warifu work`",
            Self::CannotSign { .. } => "`warifu credential show` has her state; do not resume her again",
        })
    }
}

impl Hint for OrderError {
    fn hint(&self) -> Option<&'static str> {
        Some(match self {
            Self::Connection(error) => return error.hint(),
            Self::Facts(error) => return error.hint(),
            Self::RsaKeys(error) => return error.hint(),
            Self::Api(error) if error.is(ProblemCode::ApprovalsMissing) => {
                "to let the order wait in the cluster for the other officers, write it with `--approve-with KEY --inbox`"
            }
            Self::Api(error) if error.is(ProblemCode::ConsentsMissing) => {
                "to let the order wait in the cluster for the sites, write it with `--approve-with KEY --inbox`"
            }
            Self::OfficerUnknown { .. } | Self::OneTimeKeysRefused { .. } | Self::RosterUnknown { .. } => {
                "run `warifu roster export` for the current roster, and pass that file with `--roster`"
            }
            Self::Api(error) if error.is(ProblemCode::RevocationIncomplete) => {
                "run `warifu credential suspend`; for an order file, `warifu officer inbox post --order FILE --key KEY` suspends and posts it"
            }
            Self::Api(ApiError::Unreachable { .. } | ApiError::Deadline { .. }) => NO_COORDINATOR,
            Self::Api(error) if error.is(ProblemCode::OcspMissing) || error.is(ProblemCode::OcspRefused) => NO_ANSWER,
            _ if refuses_crl(self, lacks_issuer) => PASS_ISSUER,
            _ if refuses_crl(self, |problem| problem.is(ProblemCode::CrlOlder)) => CRL_OLDER,
            Self::StopUncounted { source } => return source.hint(),
            Self::KeyRuleForbids { .. } => {
                "`warifu policy keys` shows and changes the rules; a machine without a coordinator needs a current `--roster`"
            }
            Self::Unconverted(_) => {
                "`warifu status` lists the missing steps; a machine without a coordinator needs a current `--roster`"
            }
            Self::NotAtSites(_) => {
                "`credential enrol --deal` makes such keys on this machine, unless the key rule `dealers` forbids it"
            }
            Self::Conversion(ConversionFault::Unfinished) => CONVERSION_PROGRESS,
            Self::Conversion(ConversionFault::OtherChain | ConversionFault::Misstated) => {
                "a machine without a coordinator needs the current `--roster`"
            }
            Self::RosterOutdated { .. } => {
                "run `warifu roster export`, and write the order again with that file as `--roster`"
            }
            Self::AttachmentMissing(AttachmentKind::Crls) => "pass their files with `--crl`",
            Self::AttachmentMissing(AttachmentKind::Packets) => "pass their file with `--packets`",
            Self::AttachmentMissing(AttachmentKind::RsaKeys) | Self::KeysMissing { .. } => {
                "pass the key files with `--rsa-key`, and the genesis with `--genesis`"
            }
            Self::AttachmentUnexpected(AttachmentKind::Crls) => "omit `--crl`",
            Self::AttachmentUnexpected(AttachmentKind::Packets) => "omit `--packets`",
            Self::AttachmentUnexpected(AttachmentKind::RsaKeys) => "omit `--rsa-key`",
            Self::AttachmentShared(_) => "pass a single file to `--order`",
            _ => return None,
        })
    }
}

impl Hint for RsaKeyError {
    fn hint(&self) -> Option<&'static str> {
        match self {
            Self::Refused { faults } => faults.iter().find_map(|fault| fault.remedy)?.hint(),
            Self::OneHolder { .. } => Some("omit `--holder`, `--common-name` and `--serial-number`"),
            _ => None,
        }
    }
}

impl Hint for FetchError {
    fn hint(&self) -> Option<&'static str> {
        matches!(self, Self::Unreachable { is_untrusted: true, .. })
            .then_some("pass the CA of the server's certificate with `--source-ca`")
    }
}

impl Hint for Remedy {
    fn hint(&self) -> Option<&'static str> {
        Some(match self {
            Self::AcceptAsWritten => "if the values are correct, pass `--as-written` to accept them",
            Self::ProvidePassphrase => {
                "pass the passphrase with `--key-passphrase-file`, or a `passphrase` column with `--key-list`"
            }
            Self::SpecifyHolder => "pass the holder with `--holder`, or a holder list with `--key-list`",
            Self::ProvideCertificate => {
                "pass the certificate with `--certificate`; if there is none, pass `--common-name` and \
                 `--serial-number`, or a holder list with `--key-list`"
            }
            Self::ImportAsSeed => "pass an Ed25519 key with `--seed`, not `--rsa-key`",
            Self::UseCurrentRoster => {
                "pass an intermediate CA with `--certificate`; if the CA was pinned after the genesis, run `warifu roster \
                 export` and pass that file with `--roster`"
            }
            Self::OrderAgain => {
                "to import the other keys without it, write a new order with `warifu credential import --skip-bad`"
            }
        })
    }
}

/// Returns true if a single CRL, or any CRL of a set, was refused with such a problem.
fn refuses_crl(error: &OrderError, is_meant: fn(&Problem) -> bool) -> bool {
    match error {
        OrderError::Api(error) => error.problem().is_some_and(is_meant),
        OrderError::CrlsRefused { refused, .. } => refused.iter().any(|one| is_meant(&one.problem)),
        _ => false,
    }
}

fn lacks_issuer(problem: &Problem) -> bool {
    problem.is(ProblemCode::CrlRefused) && problem.detail.contains(CRL_ISSUER_UNKNOWN)
}
