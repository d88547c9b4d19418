//! The next step of an application, according to the sites.

use warifu_application::{
    Application, Dossier, Doubt, Hindrance, Hold, Issued, Leftover, Outlook, RenewedKey, Stage, Task,
};
use warifu_client::error::chain;
use warifu_core::origin::default_size;
use warifu_pages::{Text, text};
use warifu_pki::{Certificate, TrustAnchor, check_signing_certificate, names_and_serial};
use warifu_protocol::key_directory::KeysRow;
use warifu_protocol::limits::AUTHENTICATORS_MAX;
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{AuthenticatorKind, Blob, CertificateHash, ClusterRecord, Sha256, SubjectFields, UnixMillis};
use warifu_threshold::Suite;
use warifu_threshold::rsa::KeySize;

use super::holder::{approver, cards, has_card, has_latin_name, has_number};
use super::name::is_named;
use super::observed::Observed;
use super::obstacle::{IssuedFault, Obstacle};
use super::withdrawal::leftovers;
use super::{handover, next_key};
use crate::directory::HolderRow;
use crate::{Fact, key_id};

/// The step that an application needs next.
#[derive(Clone, Debug)]
pub enum Need {
    /// An order for its key.
    Key,
    /// The end of the key's generation or dealing.
    Generation,
    /// An order that gives this credential that subject.
    Rename(Fact<HolderRow>, SubjectFields),
    /// A certificate from the CA for this credential, which has the applicant's name and number.
    Certificate(Fact<HolderRow>),
    /// An order for this credential's next key, of that size.
    NextKey(Fact<HolderRow>, KeySize),
    /// As [`Self::Certificate`], for the next key.
    NextCertificate(Fact<HolderRow>, Box<Fact<KeysRow>>),
    /// Something that comes without an officer.
    Pause(Fact<HolderRow>, Pause),
    /// These orders, which may be none.
    Orders(Changes),
    /// The withdrawal of what it began, which may be nothing, from this credential.
    Withdrawal(Vec<Leftover>, Option<Fact<HolderRow>>),
    /// A person, for this reason.
    Blocked(Obstacle),
}

/// What an application for an existing credential waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Pause {
    Generation,
    /// A complete backup point with the next key. The CA is asked only then, so that its certificate can be installed.
    Backup,
    /// The end of the card that made the handover.
    OldCard,
}

impl Pause {
    #[must_use]
    pub fn text(self) -> Text {
        match self {
            Self::Generation => text!(
                "ノードが鍵を生成しています。",
                "the nodes are generating the key; the status shows their progress"
            ),
            Self::Backup => {
                text!("次の鍵がバックアップされるのを待っています。", "the next key waits for a complete backup point")
            }
            Self::OldCard => Outlook::AfterOldCard.text(),
        }
    }
}

impl Need {
    /// Returns the credential that the step changes.
    #[must_use]
    pub const fn row(&self) -> Option<&Fact<HolderRow>> {
        match self {
            Self::Rename(row, _)
            | Self::NextKey(row, _)
            | Self::NextCertificate(row, _)
            | Self::Pause(row, _)
            | Self::Certificate(row)
            | Self::Orders(Changes { row, .. }) => Some(row),
            Self::Withdrawal(_, row) => row.as_ref(),
            Self::Key | Self::Generation | Self::Blocked(_) => None,
        }
    }
}

/// The changes that a credential still lacks.
#[derive(Clone, Debug)]
pub struct Changes {
    /// The note that names the application in the credential's history, and the holder's name in Japanese.
    pub annotate: bool,
    pub install: bool,
    /// The next key, if the certificate is for it.
    pub switch: Option<KeyHandle>,
    /// A revoked or expired card that must make room for the new one.
    pub unbind: Option<CertificateHash>,
    pub bind: bool,
    /// The card whose handover approves the new one.
    pub old_card: Option<CertificateHash>,
    pub row: Fact<HolderRow>,
}

impl Changes {
    pub(super) const fn is_empty(&self) -> bool {
        !(self.annotate || self.install || self.bind)
    }
}

/// The cluster's anchors, and the suite of new keys.
#[derive(Debug)]
pub struct Rules {
    pub anchors: Vec<TrustAnchor>,
    suite: Suite,
    next_keys: bool,
    default_size: KeySize,
}

impl Rules {
    #[must_use]
    pub fn new(cluster: &ClusterRecord, suite: Suite) -> Self {
        Self {
            anchors: TrustAnchor::usable(&cluster.anchors),
            suite,
            next_keys: false,
            default_size: default_size(cluster),
        }
    }

    /// Sets whether renewals get next keys.
    #[must_use]
    pub fn with_next_keys(self, next_keys: bool) -> Self {
        Self { next_keys, ..self }
    }

    /// Returns the size of the next key that the application asks for. A holder's key does not shrink to the usual size.
    /// A leaked key is replaced whatever the settings say.
    fn next_size(&self, dossier: &Dossier, row: &HolderRow, has_leaked: bool) -> Option<KeySize> {
        let usual = match self.suite {
            Suite::Rsa(KeySize::Rsa4096) => KeySize::Rsa3072,
            Suite::Rsa(usual) => usual,
            Suite::Ed25519 => has_leaked.then_some(self.default_size)?,
        };
        let is_large = matches!(row.suite.as_deref(), Some("rsa-3072" | "rsa-4096"));
        let size = if is_large { KeySize::Rsa3072 } else { usual };
        ((self.next_keys || has_leaked) && next_key::is_renewing(dossier, row)).then_some(size)
    }
}

/// Returns the next step. No step but a withdrawal follows while the latest checks hold the application.
#[must_use]
pub fn need(dossier: &Dossier, observed: &Observed, rules: &Rules, now: UnixMillis) -> Need {
    if dossier.status.stage == Stage::Withdrawal {
        return Need::Withdrawal(leftovers(dossier, observed, now), observed.row.clone());
    }
    let need = match &observed.row {
        Some(row) => step(dossier, row, observed, rules, now).unwrap_or_else(Need::Blocked),
        None if observed.is_enrolled => Need::Blocked(Obstacle::OtherCredential),
        // A new key would fit neither the issued certificate nor what the officer accepted.
        None if observed.was_recovered && (dossier.issued.is_some() || dossier.task != Task::New) => {
            Need::Blocked(Obstacle::KeyLost)
        }
        None => Need::Key,
    };
    let is_carried_out = matches!(&need, Need::Orders(changes) if changes.is_empty());
    let is_pending = observed.row.iter().any(|row| row.pending_cards.contains(&dossier.application.binding.card));
    match &dossier.findings.hold {
        None => need,
        // After a restore of the store, it may have been done for years.
        Some(hold) if is_carried_out && (!is_pending || matches!(hold, Hold::Unchecked(_))) => need,
        Some(hold) => Need::Blocked(Obstacle::Held { reason: hold.text() }),
    }
}

/// The dossier's task and stage are the registrar's word. They can hold a step back, but never waive a check. A doubt
/// waives one, but only with an officer's signed statement.
fn step(
    dossier: &Dossier,
    row: &Fact<HolderRow>,
    observed: &Observed,
    rules: &Rules,
    now: UnixMillis,
) -> Result<Need, Obstacle> {
    let application = &dossier.application;
    let is_own = row.holder == application.holder();
    let is_new = dossier.task == Task::New || (is_own && row.certificate.is_none());
    if is_new && !is_own {
        return Err(Obstacle::OtherHolder);
    }
    let is_numbered = has_number(row, application.licence, &application.registration_number)
        || (is_own && dossier.doubts.contains(&Doubt::NumberDiffers));
    let other_subject = || Obstacle::OtherSubject { holder: row.holder.clone(), subject: row.subject.to_string() };
    if !is_numbered || (is_new && application.subject().as_ref() != Ok(&row.subject)) {
        return Err(other_subject());
    }
    if row.state == CredentialState::Generating {
        return Ok(if is_new { Need::Generation } else { Need::Pause(row.clone(), Pause::Generation) });
    }
    if has_ended(row) {
        return Err(Obstacle::CredentialEnded);
    }
    if observed.is_void {
        return Err(Obstacle::BindingVoid);
    }
    let install = lacks_certificate(dossier, row);
    if install && row.suspended_cards.contains(&application.binding.card) {
        return Err(Obstacle::CardSuspended);
    }
    let bind = !has_card(row, application.binding.card);
    if is_new && (install || bind) && row.suite.as_ref().and_then(|name| name.parse().ok()) != Some(rules.suite) {
        return Err(Obstacle::OtherSuite { suite: rules.suite.to_string() });
    }
    let approval = application.handover.as_ref().filter(|_| bind);
    let old_card = match approval.map(|approval| handover::old_card(approval, &observed.handovers, now)) {
        None => None,
        // The order makes a coordinator ask about the old card at once, and nodes hold it until the answer allows it.
        Some(Ok(None)) if observed.goes_by_ocsp => {
            approval.and_then(|approval| observed.handovers.with_key(&approval.key)).map(|handover| handover.card)
        }
        Some(Ok(None)) => return Ok(Need::Pause(row.clone(), Pause::OldCard)),
        Some(found) => found.map_err(|_| Obstacle::HandoverEnded)?,
    };
    let unbind = if bind { room_for_card(dossier, row, observed, now)? } else { None };
    if install && !has_latin_name(row, application) {
        let (old, name) = (&row.subject, application.latin_name.as_str());
        let new = SubjectFields::new(old.country(), old.organization().map(str::to_owned), name, old.serial_number());
        let new = new.ok().filter(|_| dossier.doubts.contains(&Doubt::NewName));
        return Ok(Need::Rename(
            row.clone(),
            new.ok_or_else(|| Obstacle::OtherName { name: old.common_name().to_owned() })?,
        ));
    }
    // Nodes bind an HPKI card only to its own subject.
    if bind
        && application.binding.kind == AuthenticatorKind::HpkiCard
        && application.subject().as_ref() != Ok(&row.subject)
    {
        return Err(other_subject());
    }
    let changes =
        Changes { annotate: !observed.is_noted, install, switch: None, unbind, bind, old_card, row: row.clone() };
    if !install {
        return Ok(Need::Orders(changes));
    }
    let Some(issued) = &dossier.issued else {
        let need = before_certificate(dossier, row, observed, rules, now);
        // A next key may take weeks, in which her card can sign under the present certificate.
        let is_slow = !matches!(need, Ok(Need::Certificate(_)));
        let binds_first = bind && (is_slow || old_card.is_some()) && row.state == CredentialState::Active;
        return if binds_first { Ok(Need::Orders(Changes { install: false, ..changes })) } else { need };
    };
    if next_key::has_lost_certified_key(dossier, observed) {
        if observed.has_leaked {
            return before_certificate(dossier, row, observed, rules, now);
        }
        return Ok(Need::Certificate(row.clone()));
    }
    let next = observed.keys.as_deref().and_then(|keys| next_key::certified(dossier, keys));
    if next.is_none() && observed.has_leaked {
        return Err(Obstacle::KeyLeaked);
    }
    let key = next.and_then(|next| next.generated).map(|generated| generated.key).or(row.key);
    check_issued(issued, dossier, row, key, &rules.anchors, now)
        .map_err(|fault| Obstacle::Certificate { reason: warifu_pages::Detail(chain(&fault)) })?;
    Ok(Need::Orders(Changes { switch: next.map(|next| next.handle), ..changes }))
}

/// Returns the key that the CA is to certify, if the application has that choice now.
pub(super) fn renewed_key(
    dossier: &Dossier,
    observed: &Observed,
    rules: &Rules,
    now: UnixMillis,
) -> Option<RenewedKey> {
    let row = observed.row.as_deref()?;
    rules.next_size(dossier, row, observed.has_leaked)?;
    // No delay and no cancellation leads back to a leaked key.
    let choose = || next_key::choose(dossier, row, observed.keys.as_deref(), now);
    Some(if observed.has_leaked { RenewedKey::Next } else { choose() })
}

fn before_certificate(
    dossier: &Dossier,
    row: &Fact<HolderRow>,
    observed: &Observed,
    rules: &Rules,
    now: UnixMillis,
) -> Result<Need, Obstacle> {
    let (Some(size), Some(RenewedKey::Next)) =
        (rules.next_size(dossier, row, observed.has_leaked), renewed_key(dossier, observed, rules, now))
    else {
        return Ok(Need::Certificate(row.clone()));
    };
    let keys = observed.keys.as_ref().ok_or(Obstacle::NoNextKeys)?;
    Ok(match keys.keys.next {
        None => Need::NextKey(row.clone(), size),
        Some(next) if next.bits < size.bits() as u16 => return Err(Obstacle::SmallNextKey),
        Some(next) if next.generated.is_none() => Need::Pause(row.clone(), Pause::Generation),
        Some(_) if keys.is_next_backed_up == Some(false) => Need::Pause(row.clone(), Pause::Backup),
        Some(_) => Need::NextCertificate(row.clone(), Box::new(keys.clone())),
    })
}

fn lacks_certificate(dossier: &Dossier, row: &HolderRow) -> bool {
    row.certificate.is_none() || dossier.task == Task::Renewal { replaces: row.certificate }
}

/// Returns true if a recovery has lost the key, the certificate or the card of an application that was done.
pub(super) fn is_undone(dossier: &Dossier, observed: &Observed) -> bool {
    // A card that officers have unbound leaves the application's note behind.
    let lacks_card = |row: &HolderRow| !observed.is_noted && !has_card(row, dossier.application.binding.card);
    let is_incomplete = |row: &HolderRow| !has_ended(row) && (lacks_certificate(dossier, row) || lacks_card(row));
    // Nodes that are behind may not show an application that was done after the recovery.
    let is_later = observed.recovery.is_some() && observed.recovery == dossier.findings.earlier_recovery;
    observed.was_recovered && !is_later && observed.row.as_deref().is_none_or(is_incomplete)
}

/// Checks that the nodes would bind one more card. Returns the card that must be unbound first.
fn room_for_card(
    dossier: &Dossier,
    row: &HolderRow,
    observed: &Observed,
    now: UnixMillis,
) -> Result<Option<CertificateHash>, Obstacle> {
    let ended = || observed.cards.cards.iter().filter(|status| status.has_ended(now)).map(|status| status.card);
    if dossier.status.stage == Stage::Notice {
        Err(Obstacle::BindingCancelled)
    } else if dossier.findings.had_card {
        Err(Obstacle::CardUnbound)
    } else if row.suspended_by_order && dossier.status.stage != Stage::Review {
        Err(Obstacle::Suspended)
    } else if approver(&dossier.application)
        .is_some_and(|card| !row.cards.contains(&card) || ended().any(|one| one == card))
    {
        Err(Obstacle::ApproverEnded)
    } else if cards(row).count() < AUTHENTICATORS_MAX || dossier.application.handover.is_some() {
        Ok(None)
    } else {
        ended().next().map(Some).ok_or(Obstacle::TooManyCards)
    }
}

/// Applies the checks of a node, and those that only the application allows.
fn check_issued(
    issued: &Issued,
    dossier: &Dossier,
    row: &HolderRow,
    expected: Option<Sha256>,
    anchors: &[TrustAnchor],
    now: UnixMillis,
) -> Result<(), IssuedFault> {
    let Dossier { application, doubts, .. } = dossier;
    let parse = |der: &Blob| Certificate::parse(der.as_slice());
    let certificate = parse(&issued.certificate)?;
    let intermediates = issued.intermediates.iter().map(parse).collect::<Result<Vec<_>, _>>()?;
    let key = certificate.key();
    let checked = check_signing_certificate(&certificate, key, &row.subject, &intermediates, anchors, now);
    let roles = checked?.roles;
    let is_superseded = certificate.not_before() < application.created_at
        && row.certificate_ends.is_some_and(|end| certificate.not_after() < end);
    let has_other_name = names_and_serial(certificate.der()).0.first().is_some_and(|name| !is_named(dossier, name));
    let faults = [
        (key_id(key) != expected, IssuedFault::OtherKey),
        (!roles.iter().any(|role| role == application.licence.role()), IssuedFault::OtherLicence),
        (has_other_name && doubts.contains(&Doubt::NewName), IssuedFault::OtherName),
        (is_superseded, IssuedFault::Superseded),
    ];
    faults.into_iter().find(|(is_found, _)| *is_found).map_or(Ok(()), |(_, fault)| Err(fault))
}

/// Returns the reason why a login with the application's card would fail.
pub(super) fn hindrance(application: &Application, observed: &Observed, now: UnixMillis) -> Option<Hindrance> {
    let card = application.binding.card;
    let Some(row) = observed.row.as_ref().filter(|row| !has_ended(row)) else {
        return Some(Hindrance::CredentialEnded);
    };
    let status = observed.cards.cards.iter().find(|status| status.card == card);
    let is_valid = Certificate::parse(application.card_certificate.as_slice()).is_ok_and(|own| own.not_after() >= now);
    let fresh_until = status.and_then(|status| status.crl_fresh_until);
    // By OCSP, a login brings its own answer, so the age of the stored one says nothing.
    let needs_crl = !observed.goes_by_ocsp;
    let found = [
        (Hindrance::CertificateEnded, row.certificate_ends < Some(now)),
        (Hindrance::CredentialSuspended, row.state == CredentialState::Suspended),
        (Hindrance::CardStopped, !row.cards.contains(&card)),
        (Hindrance::CardEnded, !is_valid || status.is_some_and(|status| status.is_revoked)),
        (Hindrance::Unknown, status.is_none() || (needs_crl && fresh_until.is_none())),
        (Hindrance::CrlStale, needs_crl && fresh_until < Some(now)),
    ];
    found.into_iter().find_map(|(hindrance, is_found)| is_found.then_some(hindrance))
}

pub(super) const fn has_ended(row: &HolderRow) -> bool {
    matches!(row.state, CredentialState::Revoked | CredentialState::Destroyed)
}
