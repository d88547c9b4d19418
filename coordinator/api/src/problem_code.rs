//! The problem codes that programs return or act on. `errors.md` describes them.

macro_rules! codes {
    ($($(#[$doc:meta])* $group:ident { $($name:ident = $code:literal,)* })*) => {
        /// The code of a [`Problem`](crate::Problem). A server may send codes that this version does not know.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum ProblemCode {
            $($(#[doc = concat!("`", $code, "`")] $name,)*)*
        }

        impl ProblemCode {
            $($(#[$doc])* pub const $group: &[Self] = &[$(Self::$name,)*];)*

            /// Returns the code as it is sent.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self {
                    $($(Self::$name => $code,)*)*
                }
            }

            pub(crate) fn parse(text: &str) -> Option<Self> {
                match text {
                    $($($code => Some(Self::$name),)*)*
                    _ => None,
                }
            }
        }
    };
}

codes! {
    /// The codes of the coordinator itself.
    OF_COORDINATOR {
        ApiVersion = "api-version",
        BodyTooLarge = "body-too-large",
        BodyTooSlow = "body-too-slow",
        Busy = "busy",
        CardUnknown = "card-unknown",
        CeremonyUnknown = "ceremony-unknown",
        CredentialMoved = "credential-moved",
        DealingOver = "dealing-over",
        DealingUnknown = "dealing-unknown",
        DigestMismatch = "digest-mismatch",
        DocumentKind = "document-kind",
        DocumentRefused = "document-refused",
        DocumentSigned = "document-signed",
        DocumentTooLarge = "document-too-large",
        FacilityNotYours = "facility-not-yours",
        HolderUnknown = "holder-unknown",
        InboxUnavailable = "inbox-unavailable",
        Internal = "internal",
        KeyUnusable = "key-unusable",
        Malformed = "malformed",
        MediaType = "media-type",
        MethodNotAllowed = "method-not-allowed",
        NodesDisagree = "nodes-disagree",
        NotFound = "not-found",
        OutcomeUnknown = "outcome-unknown",
        PacketPending = "packet-pending",
        PrescriptionUnverified = "prescription-unverified",
        RateLimited = "rate-limited",
        SignersUnavailable = "signers-unavailable",
        StopUnknown = "stop-unknown",
        TooLarge = "too-large",
        Unauthenticated = "unauthenticated",
        WrongRole = "wrong-role",
    }
    /// The codes that only the registrar has.
    OF_REGISTRAR {
        ApplicationAmbiguous = "application-ambiguous",
        ApplicationClosed = "application-closed",
        ApplicationUnknown = "application-unknown",
        CheckNeeded = "check-needed",
        DecisionExpired = "decision-expired",
        DecisionUnauthorized = "decision-unauthorized",
        Unavailable = "unavailable",
    }
    /// The codes of those [refusals](warifu_protocol::Refusal) of the cluster that clients tell apart.
    OF_CLUSTER {
        ApprovalsMissing = "approvals-missing",
        BoundCardNeeded = "bound-card-needed",
        CardBoundAlready = "card-bound-already",
        CardRevoked = "card-revoked",
        CardUnbound = "card-unbound",
        ConsentsMissing = "consents-missing",
        CredentialInCeremony = "credential-in-ceremony",
        CredentialState = "credential-state",
        CredentialUnknown = "credential-unknown",
        CrlChunkUnexpected = "crl-chunk-unexpected",
        CrlMissing = "crl-missing",
        ClientExists = "client-exists",
        ClientKeyUsed = "client-key-used",
        ClientUnknown = "client-unknown",
        CrlOlder = "crl-older",
        CrlStale = "crl-stale",
        FacilityExists = "facility-exists",
        FacilityUnknown = "facility-unknown",
        HolderHasCredential = "holder-has-credential",
        LogVersionUnused = "log-version-unused",
        ObjectVersionMoved = "object-version-moved",
        OcspMissing = "ocsp-missing",
        OcspRefused = "ocsp-refused",
        OfficerRole = "officer-role",
        OfficerUnknown = "officer-unknown",
        OrderExpired = "order-expired",
        OrderReplayed = "order-replayed",
        RoleMissing = "role-missing",
        SeqOutOfRange = "seq-out-of-range",
        SessionClosed = "session-closed",
        SessionNotValid = "session-not-valid",
        SessionUnknown = "session-unknown",
        SigningTimeSkew = "signing-time-skew",
        StatementTimes = "statement-times",
        StatementUsed = "statement-used",
        TerminalExists = "terminal-exists",
        TerminalUnknown = "terminal-unknown",
        NextKeyExists = "next-key-exists",
        NextKeyUnknown = "next-key-unknown",
        NextKeyNotGenerated = "next-key-not-generated",
        NextKeyNotBackedUp = "next-key-not-backed-up",
        KeyLeaked = "key-leaked",
        LicenceTaken = "licence-taken",
        LicencesUnread = "licences-unread",
        KeyRuleForbids = "key-rule-forbids",
        RevocationIncomplete = "revocation-incomplete",
        OrderLost = "order-lost",
        CertificateRevoked = "certificate-revoked",
        CertificateNotValid = "certificate-not-valid",
        CrlRefused = "crl-refused",
    }
}
