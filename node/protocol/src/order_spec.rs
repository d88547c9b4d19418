//! The specification of each kind of order, in one place: the approvals that it needs, the object whose version it
//! names, the object that it stops, the version that introduced it, and what a recovery does with it.
//! [`crate::description`] has its words.

use crate::clients::{CLIENTS_SINCE, ClientChange};
use crate::description::{Description, NoSources, OrderKind};
use crate::directory::Naming;
use crate::language::Language;
use crate::versions::LOG_ENTRY_VERSION_FIRST;
use crate::wire::ObjectRef;
use crate::{
    AuthenticatorKind, Blob, BoundCardApproval, CertificateHash, CommandClass, CredentialId, Enrolment, OrderCommand,
    StopKind, StopObject,
};

/// The specification of an order.
pub struct OrderSpec<'a> {
    pub kind: OrderKind,
    /// The version of log entries since which there is such an order.
    pub since: u16,
    /// The row of the approval table.
    pub class: CommandClass,
    /// What it is about.
    pub object: OrderObject,
    /// What a recovery does with it.
    pub recovery: RecoveryFate,
    /// What it stops and how. A stop may never lose to another change, so that it need not name its object's version.
    pub stops: Option<(StopObject, StopKind)>,
    /// The certificates that it carries.
    pub certificates: OrderCertificates<'a>,
    /// Returns the English lines of its [`Description`].
    pub words: Box<dyn FnOnce() -> Vec<String> + 'a>,
}

/// The object of an order, whose version it must name.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum OrderObject {
    /// Something that is there: the order names its version, and is refused once that has moved on.
    Existing(ObjectRef),
    /// Something that begins with the order, at version 0.
    New(ObjectRef),
    /// Several things, or one that has no version; the order names version 0.
    Unversioned,
}

/// What a recovery does with an order from after its backup point.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RecoveryFate {
    /// The order takes something away, so the recovery applies it again.
    Applied,
    /// The desk must repeat it.
    Lost,
    /// The roster chain has it.
    Chained,
    /// The recovery makes it needless.
    Superseded,
}

/// Certificates in an order, whose names and dates an officer is to read.
pub enum OrderCertificates<'a> {
    /// There are none.
    None,
    /// A holder's certificate for signing.
    Holder {
        certificate: &'a Blob,
        /// DER of CA certificates between it and an anchor.
        intermediates: &'a [Blob],
    },
    /// A card's certificate for logging in.
    Card {
        /// How the card is recognised.
        kind: AuthenticatorKind,
        certificate: &'a Blob,
        /// DER of CA certificates between it and an anchor.
        intermediates: &'a [Blob],
        /// The bound card that agrees, for a further one.
        bound_card: Option<&'a BoundCardApproval>,
    },
}

impl OrderCommand {
    /// Returns the specification of this order.
    #[must_use]
    pub fn spec(&self) -> OrderSpec<'_> {
        use OrderKind as Kind;
        use OrderObject::Unversioned;
        use RecoveryFate::{Applied, Chained, Lost, Superseded};

        let first = LOG_ENTRY_VERSION_FIRST;
        let spec = |kind, since, class, object, recovery| OrderSpec {
            kind,
            since,
            class,
            object,
            recovery,
            stops: None,
            certificates: OrderCertificates::None,
            words: Box::new(move || Description::of(self, &NoSources).lines(Language::English)),
        };
        match self {
            Self::Enrol { .. } => spec(Kind::Enrol, first, CommandClass::Enrol, Unversioned, Lost),
            Self::InstallCertificate { credential, certificate, intermediates } => {
                spec(Kind::CertificateInstalled, first, CommandClass::InstallCertificate, of(*credential), Lost)
                    .with_certificates(OrderCertificates::Holder { certificate, intermediates })
            }
            Self::BindAuthenticator { binding, certificate, intermediates, bound_card, .. } => {
                // Whether the credential is one that the row fits is checked when it is applied.
                let class = if bound_card.is_none() { CommandClass::BindFirst } else { CommandClass::BindFurther };
                spec(Kind::AuthenticatorBound, first, class, of(binding.credential), Lost).with_certificates(
                    OrderCertificates::Card {
                        kind: binding.kind,
                        certificate,
                        intermediates,
                        bound_card: bound_card.as_ref(),
                    },
                )
            }
            Self::BindWithNotice { binding, certificate, intermediates, .. } => {
                spec(Kind::AuthenticatorPending, first, CommandClass::BindWithNotice, of(binding.credential), Lost)
                    .with_certificates(OrderCertificates::Card {
                        kind: binding.kind,
                        certificate,
                        intermediates,
                        bound_card: None,
                    })
            }
            Self::BindByHandover { binding, certificate, intermediates, .. } => {
                let card = OrderCertificates::Card { kind: binding.kind, certificate, intermediates, bound_card: None };
                spec(Kind::AuthenticatorHandedOver, 5, CommandClass::BindFurther, of(binding.credential), Lost)
                    .with_certificates(card)
            }
            Self::UnbindAuthenticator { credential, .. } => {
                spec(Kind::AuthenticatorUnbound, first, CommandClass::Unbind, of(*credential), Applied)
            }
            Self::SuspendBinding { credential, card } => {
                spec(Kind::AuthenticatorSuspended, first, CommandClass::Suspend, of(*credential), Applied)
                    .that_stops(StopObject::Card { credential: *credential, card: *card }, StopKind::SuspendBinding)
            }
            Self::ResumeBinding { credential, .. } => {
                spec(Kind::AuthenticatorResumed, first, CommandClass::Resume, of(*credential), Lost)
            }
            Self::EnrolFacility { facility } => {
                let object = OrderObject::New(ObjectRef::Facility(facility.clone()));
                spec(Kind::FacilityEnrolled, first, CommandClass::Facility, object, Lost)
            }
            Self::EnrolTerminal { terminal, .. } => {
                let object = OrderObject::New(ObjectRef::Terminal(*terminal));
                spec(Kind::TerminalEnrolled, first, CommandClass::Facility, object, Lost)
            }
            Self::EndFacility { facility } => {
                let object = OrderObject::Existing(ObjectRef::Facility(facility.clone()));
                spec(Kind::FacilityEnded, 3, CommandClass::Facility, object, Applied)
            }
            Self::RecordNames { with_keys, .. } => {
                let class = if *with_keys { CommandClass::FirstKey } else { CommandClass::Enrol };
                spec(Kind::NamesRecorded, 3, class, Unversioned, Lost)
            }
            Self::AnnotateAll { .. } => spec(Kind::CredentialsAnnotated, 3, CommandClass::Enrol, Unversioned, Lost),
            Self::RetireTerminal { terminal } => {
                let object = OrderObject::Existing(ObjectRef::Terminal(*terminal));
                spec(Kind::TerminalRetired, first, CommandClass::Facility, object, Applied)
            }
            Self::ChangeClient(ClientChange { client, action }) => {
                let (kind, class) = action.kind_and_class();
                // Only restrictions raise a client's version, so that clinics can join one platform side by side.
                let (object, recovery) = if action.restricts() {
                    (Unversioned, Applied)
                } else {
                    (OrderObject::Existing(ObjectRef::Client(client.clone())), Lost)
                };
                spec(kind, CLIENTS_SINCE, class, object, recovery)
            }
            Self::Suspend { credential } => {
                spec(Kind::CredentialSuspended, first, CommandClass::Suspend, of(*credential), Applied)
                    .that_stops(StopObject::Credential(*credential), StopKind::Suspend)
            }
            Self::Resume { credential } => {
                spec(Kind::CredentialResumed, first, CommandClass::Resume, of(*credential), Lost)
            }
            Self::Revoke { credential } => {
                spec(Kind::CredentialRevoked, first, CommandClass::Revoke, of(*credential), Applied)
                    .that_stops(StopObject::Credential(*credential), StopKind::Revoke)
            }
            Self::Destroy { credential } => {
                spec(Kind::CredentialDestroyed, first, CommandClass::Destroy, of(*credential), Applied)
                    .that_stops(StopObject::Credential(*credential), StopKind::Destroy)
            }
            Self::StopWithReason { credential, stop, .. } => {
                let OrderSpec { kind, class, object, recovery, stops, .. } = stop.order(*credential, None).spec();
                OrderSpec { stops, ..spec(kind, crate::stop_reason::REASONS_SINCE, class, object, recovery) }
            }
            // It needs those who could end the key anyway. A recovery that loses it leaves the key marked.
            Self::WithdrawMark { credential, .. } => {
                spec(Kind::MarkWithdrawn, 6, CommandClass::Destroy, of(*credential), Lost)
            }
            Self::CloseSession { session } => {
                spec(Kind::SessionClosedByOrder, first, CommandClass::CloseSession, Unversioned, Superseded)
                    .that_stops(StopObject::Session(*session), StopKind::CloseSession)
            }
            // A series of lists is ordered by its own numbers.
            Self::UpdateCrl { .. } => spec(Kind::CrlAnnounced, first, CommandClass::UpdateCrl, Unversioned, Superseded),
            Self::UpdatePolicy { .. } => {
                let object = OrderObject::Existing(ObjectRef::Policy);
                spec(Kind::PolicyUpdated, first, CommandClass::Policy, object, Chained)
            }
            Self::UpdateAnchors { anchors } => {
                let since = if anchors.iter().any(|anchor| anchor.kind.is_for_applicants()) { 5 } else { first };
                let object = OrderObject::Existing(ObjectRef::Anchors);
                spec(Kind::AnchorsUpdated, since, CommandClass::Anchors, object, Chained)
            }
            Self::SetStatusSources { .. } => {
                let object = OrderObject::Existing(ObjectRef::Anchors);
                spec(Kind::StatusSourcesSet, 6, CommandClass::Anchors, object, Chained)
            }
            // It stands for loading the CRLs again.
            Self::AcceptAnswers { .. } => {
                spec(Kind::AnswersAccepted, 6, CommandClass::UpdateCrl, Unversioned, Superseded)
            }
            Self::UpdateRoster { officers, .. } => {
                let since = if crate::roster::has_assessor(officers) { 6 } else { first };
                let object = OrderObject::Existing(ObjectRef::Roster);
                spec(Kind::RosterUpdated, since, CommandClass::Roster, object, Chained)
            }
            // A new version of the roster would outdate the orders for keys, and restart their generation.
            Self::SetRosterNames { .. } => {
                spec(Kind::RosterNamesSet, 6, CommandClass::Roster, OrderObject::Existing(ObjectRef::Policy), Chained)
            }
            Self::ReplaceStore { .. } => {
                let object = OrderObject::Existing(ObjectRef::Roster);
                spec(Kind::StoreReplaced, first, CommandClass::Repair, object, Chained)
            }
            // A refresh changes nothing that another order could be about.
            Self::Refresh { .. } => spec(Kind::RefreshOrdered, first, CommandClass::Refresh, Unversioned, Superseded),
            Self::RefreshAll { .. } => {
                spec(Kind::RefreshOfAllOrdered, first, CommandClass::Refresh, Unversioned, Superseded)
            }
            Self::Import { import } => {
                let object = OrderObject::New(ObjectRef::Credential(import.enrolment.credential));
                spec(Kind::ImportOrdered, first, CommandClass::Import, object, Lost)
            }
            Self::DealKeys { .. } => spec(Kind::DealingOrdered, 2, CommandClass::Import, Unversioned, Lost),
            Self::NewRsaKeys { .. } => spec(Kind::NewKeysOrdered, 3, CommandClass::Import, Unversioned, Lost),
            Self::GenerateRsaKeys { .. } => spec(Kind::EnrolAtSites, 4, CommandClass::FirstKey, Unversioned, Lost),
            Self::GenerateNextKeys { .. } => spec(Kind::NextKeysOrdered, 5, CommandClass::NextKey, Unversioned, Lost),
            Self::CancelNextKey { credential, .. } => {
                spec(Kind::NextKeyCancelled, 5, CommandClass::Destroy, of(*credential), Applied)
            }
            Self::SwitchKey { credential, certificate, intermediates, .. } => {
                spec(Kind::KeySwitched, 5, CommandClass::InstallCertificate, of(*credential), Applied)
                    .with_certificates(OrderCertificates::Holder { certificate, intermediates })
            }
            // The approvals of its class are on the order that it names.
            Self::DealNewKeys { .. } => spec(Kind::NewKeysDealt, 3, CommandClass::Import, Unversioned, Lost),
            // Two operators vouch for who the holder is, as for a first card. The approval table is part of every
            // genesis and stored policy, whose encoding has no room for a row of its own.
            Self::Rename { credential, .. } => {
                spec(Kind::CredentialRenamed, 2, CommandClass::BindFirst, of(*credential), Lost)
            }
            Self::SetMinorityThreshold { .. } => {
                let object = OrderObject::Existing(ObjectRef::Roster);
                spec(Kind::MinorityThresholdSet, 2, CommandClass::Roster, object, Chained)
            }
            Self::MakeStrict(_) => {
                spec(Kind::MadeStrict, 5, CommandClass::Roster, OrderObject::Existing(ObjectRef::Roster), Chained)
            }
            Self::SetKeyRules { rules } => {
                let object = OrderObject::Existing(ObjectRef::Policy);
                spec(Kind::KeyRulesSet, rules.since(), CommandClass::Policy, object, Chained)
            }
            Self::UpdateCrls { .. } => spec(Kind::CrlSetAnnounced, 2, CommandClass::UpdateCrl, Unversioned, Superseded),
            Self::Retention(order) => spec(order.kind(), 3, order.class(), Unversioned, Applied),
            // One operator, as for an enrolment, whose row it shares.
            Self::Annotate { credential, .. } => {
                spec(Kind::CredentialAnnotated, 2, CommandClass::Enrol, of(*credential), Lost)
            }
        }
    }

    /// Name of the order's kind, as audit entries and metrics show it.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        self.spec().kind.name()
    }

    /// The version of log entries since which there is such an order.
    #[must_use]
    pub fn since(&self) -> u16 {
        self.spec().since
    }

    /// Returns true if release 0.5.0 cannot read this order. Evidence that quotes one needs a newer format, or that
    /// release would call it false.
    #[must_use]
    pub fn is_newer_than_0_5(&self) -> bool {
        self.since() > 5
    }

    /// The row of the approval table.
    #[must_use]
    pub fn class(&self) -> CommandClass {
        self.spec().class
    }

    /// Returns the object and kind of a stop order; `None` for all other orders.
    #[must_use]
    pub fn stops(&self) -> Option<(StopObject, StopKind)> {
        self.spec().stops
    }

    /// Whether it is a stop: those are exempt from object versions.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.stops().is_some()
    }

    /// The object whose version the order must name; `None` where that is 0 or does not matter.
    #[must_use]
    pub fn versioned_object(&self) -> Option<ObjectRef> {
        match self.spec() {
            OrderSpec { object: OrderObject::Existing(object), stops: None, .. } => Some(object),
            _ => None,
        }
    }

    /// The holders for whom the order asks for keys that do not exist yet; `None` for other orders.
    #[must_use]
    pub fn ordered_keys(&self) -> Option<&[Enrolment]> {
        match self {
            Self::Enrol { enrolments }
            | Self::NewRsaKeys { enrolments, .. }
            | Self::GenerateRsaKeys { enrolments, .. } => Some(enrolments),
            _ => None,
        }
    }

    /// The holders whom the order enrols, wherever their keys come from.
    #[must_use]
    pub fn enrolments(&self) -> Vec<&Enrolment> {
        match self {
            Self::DealKeys { keys } | Self::DealNewKeys { keys, .. } => keys.iter().map(|key| &key.enrolment).collect(),
            Self::Import { import } => vec![&import.enrolment],
            other => other.ordered_keys().unwrap_or_default().iter().collect(),
        }
    }

    /// The card that the order binds, unbinds, suspends or resumes.
    #[must_use]
    pub const fn card(&self) -> Option<CertificateHash> {
        match self {
            Self::BindAuthenticator { binding, .. }
            | Self::BindWithNotice { binding, .. }
            | Self::BindByHandover { binding, .. } => Some(binding.card),
            Self::UnbindAuthenticator { card, .. }
            | Self::SuspendBinding { card, .. }
            | Self::ResumeBinding { card, .. } => Some(*card),
            _ => None,
        }
    }

    /// The one credential that the order is for; `None` if it is for several, or for something else.
    #[must_use]
    pub fn credential(&self) -> Option<CredentialId> {
        match self.spec().object {
            OrderObject::Existing(ObjectRef::Credential(credential))
            | OrderObject::New(ObjectRef::Credential(credential)) => Some(credential),
            _ => None,
        }
    }

    /// Returns the credentials that the order is about.
    #[must_use]
    pub fn credentials(&self) -> Vec<CredentialId> {
        let named =
            |naming: &Naming| if let Naming::Holder { credential, .. } = naming { Some(*credential) } else { None };
        match (self, self.ordered_keys()) {
            (_, Some(enrolments)) => enrolments.iter().map(|enrolment| enrolment.credential).collect(),
            (Self::GenerateNextKeys { keys, .. }, _) => keys.iter().map(|one| one.credential).collect(),
            (Self::AnnotateAll { notes }, _) => notes.iter().map(|note| note.credential).collect(),
            (Self::RecordNames { names, .. }, _) => names.iter().filter_map(named).collect(),
            _ => self.credential().into_iter().collect(),
        }
    }

    /// Returns true if it gives a holder a key, a name, a certificate or a card.
    #[must_use]
    pub fn equips_holder(&self) -> bool {
        self.ordered_keys().is_some()
            || matches!(
                self,
                Self::Rename { .. }
                    | Self::InstallCertificate { .. }
                    | Self::BindAuthenticator { .. }
                    | Self::BindWithNotice { .. }
                    | Self::BindByHandover { .. }
                    | Self::GenerateNextKeys { .. }
                    | Self::SwitchKey { .. }
            )
    }

    /// Returns true if an application's row can stand for such an order.
    #[must_use]
    pub fn may_serve_application(&self) -> bool {
        self.equips_holder() || matches!(self, Self::RecordNames { .. })
    }
}

impl<'a> OrderSpec<'a> {
    fn that_stops(self, object: StopObject, kind: StopKind) -> Self {
        Self { stops: Some((object, kind)), ..self }
    }

    fn with_certificates(self, certificates: OrderCertificates<'a>) -> Self {
        Self { certificates, ..self }
    }
}

const fn of(credential: CredentialId) -> OrderObject {
    OrderObject::Existing(ObjectRef::Credential(credential))
}
