//! The orders that carry an application out, or withdraw it.

use warifu_application::{Application, Dossier, Doubt, Issued, Leftover};
use warifu_protocol::directory::Naming;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CertificateHash, ObjectVersion, OrderCommand};

use super::name::{is_named, verified_name};
use super::needs::{Changes, Need, has_ended};
use super::next_key::is_handle_of;
use crate::directory::HolderRow;

const UNVERSIONED: ObjectVersion = ObjectVersion(0);

/// Returns the orders that meet a need on an existing credential. Each is written for the version that the one before
/// will leave, so that an officer approves them at once. A card that is not the first needs a bound card, a
/// handover, or notice.
#[must_use]
pub fn orders_for(dossier: &Dossier, need: &Need, is_first_card: bool) -> Vec<(OrderCommand, ObjectVersion)> {
    let credential = dossier.application.binding.credential;
    match need {
        Need::Rename(row, subject) => {
            vec![(OrderCommand::Rename { credential, subject: subject.clone() }, row.version)]
        }
        Need::Orders(Changes { annotate, install, switch, unbind, bind, old_card, row }) => {
            let mut orders = Vec::new();
            if *annotate {
                orders.extend(has_new_names(dossier, row).then(|| (names(dossier), UNVERSIONED)));
                orders.push((OrderCommand::Annotate { credential, note: dossier.note() }, row.version));
            }
            let installation = |Issued { certificate, intermediates }| match *switch {
                Some(key) => OrderCommand::SwitchKey { credential, key, certificate, intermediates },
                None => OrderCommand::InstallCertificate { credential, certificate, intermediates },
            };
            let versioned = [
                dossier.issued.clone().filter(|_| *install).map(installation),
                unbind.map(|card| OrderCommand::UnbindAuthenticator { credential, card }),
                bind.then(|| binding(&dossier.application, is_first_card, *old_card)),
            ];
            orders.extend(versioned.into_iter().flatten().zip((row.version.0..).map(ObjectVersion)));
            orders
        }
        Need::Withdrawal(left, Some(row)) => withdrawal(&dossier.application, left, row),
        _ => Vec::new(),
    }
}

/// A recorded name later links an applicant to the holder. So an applicant who is not linked yet does not leave hers.
fn has_new_names(dossier: &Dossier, row: &HolderRow) -> bool {
    let Dossier { application, doubts, findings, .. } = dossier;
    match &row.kanji {
        None => {
            !doubts.contains(&Doubt::HolderUncertain)
                || findings.existing.as_ref().is_some_and(|other| other.credential != row.credential)
        }
        Some(name) => {
            doubts.contains(&Doubt::NewName)
                || (is_named(dossier, name) && application.kana.is_some() && row.kana.is_none())
        }
    }
}

fn names(dossier: &Dossier) -> OrderCommand {
    let Application { kana, binding, .. } = &dossier.application;
    let names = vec![Naming::Holder {
        credential: binding.credential,
        kanji: Some(verified_name(dossier)),
        kana: kana.clone(),
    }];
    OrderCommand::RecordNames { names, with_keys: false }
}

fn binding(application: &Application, is_first: bool, old_card: Option<CertificateHash>) -> OrderCommand {
    let Application {
        binding, card_certificate: certificate, intermediates, card_signature, bound_card, handover, ..
    } = application.clone();
    if let Some((handover, old_card)) = handover.zip(old_card) {
        OrderCommand::BindByHandover { binding, certificate, intermediates, card_signature, old_card, handover }
    } else if is_first || bound_card.is_some() {
        OrderCommand::BindAuthenticator { binding, certificate, intermediates, card_signature, bound_card }
    } else {
        OrderCommand::BindWithNotice { binding, certificate, intermediates, card_signature }
    }
}

fn withdrawal(
    Application { binding, .. }: &Application,
    left: &[Leftover],
    row: &HolderRow,
) -> Vec<(OrderCommand, ObjectVersion)> {
    let (credential, card, has_key) = (binding.credential, binding.card, left.contains(&Leftover::Key));
    let orders = [
        (
            left.contains(&Leftover::Binding),
            OrderCommand::AnnotateAll { notes: vec![binding.void_note()] },
            UNVERSIONED,
        ),
        (left.contains(&Leftover::Card) && !has_key, OrderCommand::SuspendBinding { credential, card }, UNVERSIONED),
        (left.contains(&Leftover::SuspendedCard), OrderCommand::UnbindAuthenticator { credential, card }, row.version),
        // Operators can revoke the key while its destruction waits for two security officers.
        (
            has_key && !has_ended(row) && row.state != CredentialState::Generating,
            OrderCommand::Revoke { credential },
            UNVERSIONED,
        ),
        (has_key, OrderCommand::Destroy { credential }, UNVERSIONED),
    ];
    orders.into_iter().filter_map(|(is_needed, command, version)| is_needed.then_some((command, version))).collect()
}

/// Returns true if an order carries the application out.
#[must_use]
pub fn carries_out(command: &OrderCommand, dossier: &Dossier) -> bool {
    let application = &dossier.application;
    command.credentials().contains(&application.binding.credential)
        && match command {
            OrderCommand::Annotate { note, .. } => dossier.possible_notes().contains(note),
            OrderCommand::RecordNames { .. } => *command == names(dossier),
            OrderCommand::Rename { subject, .. } => {
                subject.common_name() == application.latin_name && dossier.doubts.contains(&Doubt::NewName)
            }
            OrderCommand::GenerateNextKeys { keys, .. } => keys.iter().any(|one| is_handle_of(one.key, dossier)),
            OrderCommand::InstallCertificate { certificate, .. } | OrderCommand::SwitchKey { certificate, .. } => {
                dossier.issued.as_ref().is_some_and(|issued| issued.certificate == *certificate)
            }
            OrderCommand::BindAuthenticator { binding, .. }
            | OrderCommand::BindWithNotice { binding, .. }
            | OrderCommand::BindByHandover { binding, .. } => *binding == application.binding,
            _ => command.ordered_keys().is_some(),
        }
}
