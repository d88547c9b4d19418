//! The specification of each kind of order, in one place: the approvals that it needs, the object whose version it
//! names, the object that it stops, the version that introduced it, and its description for officers.
//!
//! A new order takes a variant of [`OrderCommand`], its arm in [`OrderCommand::spec`], and its rule in the registry
//! (`orders::carry_out`).

use crate::canonical::sha256;
use crate::versions::LOG_ENTRY_VERSION_FIRST;
use crate::wire::ObjectRef;
use crate::{
    AuthenticatorKind, Blob, BoundCardApproval, CertificateHash, CommandClass, CredentialId, Enrolment, OrderCommand,
    Sha256, StopKind, StopObject, order_descriptions,
};

/// The specification of an order.
pub struct OrderSpec<'a> {
    /// Name of its kind, as audit entries and metrics show it.
    pub kind: &'static str,
    /// The version of log entries since which there is such an order.
    pub since: u16,
    /// The row of the approval table.
    pub class: CommandClass,
    /// What it is about.
    pub object: OrderObject,
    /// What it stops and how. A stop may never lose to another change, so that it need not name its object's version.
    pub stops: Option<(StopObject, StopKind)>,
    /// The certificates that it carries.
    pub certificates: OrderCertificates<'a>,
    /// Says in words what it does, one fact a line. Only called when somebody reads it.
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
        let first = LOG_ENTRY_VERSION_FIRST;
        match self {
            Self::Enrol { enrolments } => OrderSpec::new("enrol", first, CommandClass::Enrol, OrderObject::Unversioned, move || {
                let mut lines = vec![format!("ENROL {} credential(s) and generate their keys", enrolments.len())];
                lines.extend(enrolments.iter().map(enrolment_line));
                lines
            }),
            Self::InstallCertificate { credential, certificate, intermediates } => {
                OrderSpec::new("certificate-installed", first, CommandClass::InstallCertificate, of(*credential), move || {
                    vec![
                        format!("INSTALL A CERTIFICATE for credential {credential}"),
                        format!("  SHA-256 of the certificate {}", Sha256::new(sha256(certificate.as_slice()))),
                    ]
                })
                .with_certificates(OrderCertificates::Holder { certificate, intermediates })
            }
            Self::BindAuthenticator { binding, certificate, intermediates, bound_card, .. } => {
                // Whether the credential is one that the row fits is checked when it is applied.
                let class = if bound_card.is_none() { CommandClass::BindFirst } else { CommandClass::BindFurther };
                OrderSpec::new("authenticator-bound", first, class, of(binding.credential), move || {
                    vec![
                        format!("BIND A CARD ({}) to credential {}", card_kind(binding.kind), binding.credential),
                        format!("  SHA-256 of the card's certificate {}", binding.card),
                        match bound_card {
                            Some(approval) => {
                                format!("  approved by the bound card {}", CertificateHash::new(sha256(approval.certificate.as_slice())))
                            }
                            None => "  as the credential's first card".to_owned(),
                        },
                        "  anyone who has this card and its PIN can sign as the holder".to_owned(),
                    ]
                })
                .with_certificates(OrderCertificates::Card {
                    kind: binding.kind,
                    certificate,
                    intermediates,
                    bound_card: bound_card.as_ref(),
                })
            }
            Self::BindWithNotice { binding, certificate, intermediates, .. } => {
                OrderSpec::new("authenticator-pending", first, CommandClass::BindWithNotice, of(binding.credential), move || {
                    vec![
                        format!("BIND A CARD ({}) to credential {} WITH NOTICE", card_kind(binding.kind), binding.credential),
                        format!("  SHA-256 of the card's certificate {}", binding.card),
                        "  no bound card has approved this: make sure that the holder asked for it".to_owned(),
                        "  it takes effect automatically after the policy's delay; until then one operator can cancel it".to_owned(),
                        "  anyone who has this card and its PIN can sign as the holder".to_owned(),
                    ]
                })
                .with_certificates(OrderCertificates::Card {
                    kind: binding.kind,
                    certificate,
                    intermediates,
                    bound_card: None,
                })
            }
            Self::UnbindAuthenticator { credential, card } => {
                OrderSpec::new("authenticator-unbound", first, CommandClass::Unbind, of(*credential), move || {
                    vec![format!("UNBIND the card {card} from credential {credential}; its sessions end")]
                })
            }
            Self::SuspendBinding { credential, card } => {
                OrderSpec::new("authenticator-suspended", first, CommandClass::Suspend, of(*credential), move || {
                    vec![format!("SUSPEND THE CARD {card} of credential {credential}; its sessions end, and the holder's other cards keep working")]
                })
                .that_stops(StopObject::Card { credential: *credential, card: *card }, StopKind::SuspendBinding)
            }
            Self::ResumeBinding { credential, card } => {
                OrderSpec::new("authenticator-resumed", first, CommandClass::Resume, of(*credential), move || {
                    vec![
                        format!("RESUME THE CARD {card} of credential {credential}"),
                        "  anyone who has this card and its PIN can sign as the holder again".to_owned(),
                    ]
                })
            }
            Self::EnrolFacility { facility } => {
                let object = OrderObject::New(ObjectRef::Facility(facility.clone()));
                OrderSpec::new("facility-enrolled", first, CommandClass::Facility, object, move || {
                    vec![format!("ENROL FACILITY {facility}")]
                })
            }
            Self::EnrolTerminal { terminal, facility, key } => {
                let object = OrderObject::New(ObjectRef::Terminal(*terminal));
                OrderSpec::new("terminal-enrolled", first, CommandClass::Facility, object, move || {
                    vec![format!("ENROL TERMINAL {terminal} at facility {facility}"), format!("  with the key {key}")]
                })
            }
            Self::EndFacility { facility } => {
                let object = OrderObject::Existing(ObjectRef::Facility(facility.clone()));
                OrderSpec::new("facility-ended", 3, CommandClass::Facility, object, move || {
                    vec![
                        format!("END FACILITY {facility}; its terminals cannot open sessions, and its open sessions cannot sign"),
                        "  if the facility is enrolled again, its terminals work again unless they were retired".to_owned(),
                    ]
                })
            }
            Self::RecordNames { names, with_keys } => {
                let class = if *with_keys { CommandClass::Import } else { CommandClass::Enrol };
                OrderSpec::new("names-recorded", 3, class, OrderObject::Unversioned, move || {
                    let mut lines = vec![format!("RECORD {} NAME(S) for searches and lists; certificates do not change", names.len())];
                    lines.extend(names.iter().map(|naming| format!("  {naming}")));
                    lines
                })
            }
            Self::AnnotateAll { notes } => {
                OrderSpec::new("credentials-annotated", 3, CommandClass::Enrol, OrderObject::Unversioned, move || {
                    let mut lines = vec![format!("ADD {} NOTE(S) to the histories of credentials; they cannot be removed", notes.len())];
                    lines.extend(notes.iter().map(|one| format!("  credential {}: {}", one.credential, one.note)));
                    lines
                })
            }
            Self::RetireTerminal { terminal } => {
                let object = OrderObject::Existing(ObjectRef::Terminal(*terminal));
                OrderSpec::new("terminal-retired", first, CommandClass::Facility, object, move || {
                    vec![format!("RETIRE TERMINAL {terminal}; no session can be opened at it")]
                })
            }
            Self::Suspend { credential } => {
                OrderSpec::new("credential-suspended", first, CommandClass::Suspend, of(*credential), move || {
                    vec![format!("SUSPEND credential {credential}; its sessions end")]
                })
                .that_stops(StopObject::Credential(*credential), StopKind::Suspend)
            }
            Self::Resume { credential } => OrderSpec::new("credential-resumed", first, CommandClass::Resume, of(*credential), move || {
                vec![format!("RESUME credential {credential}")]
            }),
            Self::Revoke { credential } => OrderSpec::new("credential-revoked", first, CommandClass::Revoke, of(*credential), move || {
                vec![format!("REVOKE credential {credential} permanently; its sessions end")]
            })
            .that_stops(StopObject::Credential(*credential), StopKind::Revoke),
            Self::Destroy { credential } => {
                OrderSpec::new("credential-destroyed", first, CommandClass::Destroy, of(*credential), move || {
                    vec![
                        format!("DESTROY THE KEY of credential {credential} on every node"),
                        "  the key cannot be recovered, even from a backup; its sessions and card bindings end, and the holder can be enrolled again"
                            .to_owned(),
                    ]
                })
                .that_stops(StopObject::Credential(*credential), StopKind::Destroy)
            }
            Self::CloseSession { session } => {
                OrderSpec::new("session-closed-by-order", first, CommandClass::CloseSession, OrderObject::Unversioned, move || {
                    vec![format!("CLOSE SESSION {session}")]
                })
                .that_stops(StopObject::Session(*session), StopKind::CloseSession)
            }
            // A series of lists is ordered by its own numbers.
            Self::UpdateCrl { hash, number, size, .. } => {
                OrderSpec::new("crl-announced", first, CommandClass::UpdateCrl, OrderObject::Unversioned, move || {
                    vec![format!("UPDATE A CRL: number {number}, {size} bytes, SHA-256 {hash}")]
                })
            }
            Self::UpdatePolicy { policy } => {
                let object = OrderObject::Existing(ObjectRef::Policy);
                OrderSpec::new("policy-updated", first, CommandClass::Policy, object, move || order_descriptions::policy(policy))
            }
            Self::UpdateAnchors { anchors } => {
                let object = OrderObject::Existing(ObjectRef::Anchors);
                OrderSpec::new("anchors-updated", first, CommandClass::Anchors, object, move || order_descriptions::anchors(anchors))
            }
            Self::UpdateRoster { nodes, coordinators, officers } => {
                let object = OrderObject::Existing(ObjectRef::Roster);
                OrderSpec::new("roster-updated", first, CommandClass::Roster, object, move || {
                    order_descriptions::roster(nodes, coordinators, officers)
                })
            }
            Self::ReplaceStore { node, store } => {
                let object = OrderObject::Existing(ObjectRef::Roster);
                OrderSpec::new("store-replaced", first, CommandClass::Repair, object, move || order_descriptions::replace_store(node, *store))
            }
            // A refresh changes nothing that another order could be about.
            Self::Refresh { credentials } => {
                OrderSpec::new("refresh-ordered", first, CommandClass::Refresh, OrderObject::Unversioned, move || {
                    let mut lines = vec![format!("REFRESH the shares of {} credential(s); keys and certificates do not change", credentials.len())];
                    lines.extend(credentials.iter().map(|credential| format!("  {credential}")));
                    lines
                })
            }
            Self::RefreshAll { held_by } => {
                OrderSpec::new("refresh-of-all-ordered", first, CommandClass::Refresh, OrderObject::Unversioned, move || {
                    vec![
                        match held_by {
                            Some(node) => format!("REFRESH THE SHARES of every key of which node {node} received shares"),
                            None => "REFRESH THE SHARES of every key".to_owned(),
                        },
                        "  keys and certificates do not change, and signing continues; the refresh runs in the background and may take hours".to_owned(),
                    ]
                })
            }
            Self::Import { import } => {
                let object = OrderObject::New(ObjectRef::Credential(import.enrolment.credential));
                OrderSpec::new("import-ordered", first, CommandClass::Import, object, move || order_descriptions::import(import))
            }
            Self::DealKeys { keys } => {
                OrderSpec::new("dealing-ordered", 2, CommandClass::Import, OrderObject::Unversioned, move || order_descriptions::deal_keys(keys))
            }
            Self::NewRsaKeys { enrolments, bits, dealer } => {
                OrderSpec::new("new-keys-ordered", 3, CommandClass::Import, OrderObject::Unversioned, move || {
                    let mut lines = vec![
                        format!("ENROL {} holder(s) with NEW RSA-{bits} KEYS, dealt by officer {dealer}", enrolments.len()),
                        format!("  after the last approval, the machine of officer {dealer} generates each complete key, splits it and forgets it"),
                        "  whoever controls that machine then could keep a key and sign as its holder".to_owned(),
                    ];
                    lines.extend(enrolments.iter().map(enrolment_line));
                    lines
                })
            }
            Self::GenerateRsaKeys { enrolments, bits } => {
                OrderSpec::new("enrol-at-sites", 4, CommandClass::Import, OrderObject::Unversioned, move || {
                    let mut lines = vec![
                        format!("ENROL {} holder(s) with RSA-{bits} KEYS THAT THE SITES GENERATE TOGETHER", enrolments.len()),
                        "  no machine ever has a complete key; every site must take part".to_owned(),
                    ];
                    lines.extend(enrolments.iter().map(enrolment_line));
                    lines
                })
            }
            // The approvals of its class are on the order that it names.
            Self::DealNewKeys { order, keys } => {
                OrderSpec::new("new-keys-dealt", 3, CommandClass::Import, OrderObject::Unversioned, move || {
                    [order_descriptions::deal_keys(keys), vec![format!("  as allowed by the order with SHA-256 {order}")]].concat()
                })
            }
            // Two operators vouch for who the holder is, as for a first card. The approval table is part of every
            // genesis and stored policy, whose encoding has no room for a row of its own.
            Self::Rename { credential, subject } => {
                OrderSpec::new("credential-renamed", 2, CommandClass::BindFirst, of(*credential), move || {
                    vec![
                        format!("RENAME the holder of credential {credential}"),
                        format!("  new subject: {subject}"),
                        "  the key does not change; the certificate with the old name stays in use until one with the new name is installed".to_owned(),
                        "  make sure that this is the same person: the key's holder will sign under the new name".to_owned(),
                    ]
                })
            }
            Self::SetMinorityThreshold { allowed } => {
                let object = OrderObject::Existing(ObjectRef::Roster);
                OrderSpec::new("minority-threshold-set", 2, CommandClass::Roster, object, move || {
                    let text = if *allowed {
                        "ALLOW A THRESHOLD that is not a majority of the nodes: two groups of nodes that cannot reach each other can both sign"
                    } else {
                        "REQUIRE A THRESHOLD that is a majority of the nodes"
                    };
                    vec![text.to_owned()]
                })
            }
            Self::UpdateCrls { lists, size, issuers, .. } => {
                OrderSpec::new("crl-set-announced", 2, CommandClass::UpdateCrl, OrderObject::Unversioned, move || {
                    let mut lines = vec![
                        format!("UPDATE {lists} CRL(s): {size} bytes"),
                        "  each CRL is accepted only if its CA signed it and it is newer than the active one".to_owned(),
                    ];
                    let hashes = issuers.iter().map(|issuer| CertificateHash::new(sha256(issuer.as_slice())));
                    lines.extend(hashes.map(|hash| format!("  CRLs of the CA with certificate {hash} are accepted if a pinned CA issued that certificate")));
                    lines
                })
            }
            Self::Retention(order) => OrderSpec::new(order.kind(), 3, order.class(), OrderObject::Unversioned, move || order.words()),
            // One operator, as for an enrolment, whose row it shares.
            Self::Annotate { credential, note } => {
                OrderSpec::new("credential-annotated", 2, CommandClass::Enrol, of(*credential), move || {
                    vec![
                        format!("ADD A NOTE to the history of credential {credential}"),
                        format!("  {note}"),
                        "  everyone who may read the credential sees the note with your name, and it cannot be removed".to_owned(),
                    ]
                })
            }
        }
    }

    /// Name of the order's kind, as audit entries and metrics show it.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        self.spec().kind
    }

    /// The version of log entries since which there is such an order.
    #[must_use]
    pub fn since(&self) -> u16 {
        self.spec().since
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

    /// The one credential that the order is for; `None` if it is for several, or for something else.
    #[must_use]
    pub fn credential(&self) -> Option<CredentialId> {
        match self.spec().object {
            OrderObject::Existing(ObjectRef::Credential(credential))
            | OrderObject::New(ObjectRef::Credential(credential)) => Some(credential),
            _ => None,
        }
    }
}

impl<'a> OrderSpec<'a> {
    fn new(
        kind: &'static str,
        since: u16,
        class: CommandClass,
        object: OrderObject,
        words: impl FnOnce() -> Vec<String> + 'a,
    ) -> Self {
        Self { kind, since, class, object, stops: None, certificates: OrderCertificates::None, words: Box::new(words) }
    }

    fn that_stops(self, object: StopObject, kind: StopKind) -> Self {
        Self { stops: Some((object, kind)), ..self }
    }

    fn with_certificates(self, certificates: OrderCertificates<'a>) -> Self {
        Self { certificates, ..self }
    }
}

fn enrolment_line(one: &Enrolment) -> String {
    format!("  {} for holder {}: {}", one.credential, one.holder, one.subject)
}

const fn of(credential: CredentialId) -> OrderObject {
    OrderObject::Existing(ObjectRef::Credential(credential))
}

const fn card_kind(kind: AuthenticatorKind) -> &'static str {
    match kind {
        AuthenticatorKind::MyNumberCard => "My Number Card",
        AuthenticatorKind::HpkiCard => "HPKI card",
    }
}
