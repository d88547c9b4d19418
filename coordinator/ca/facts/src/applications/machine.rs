//! The state machine of an application.
//!
//! ```text
//! review ─accepted→ key → certificate → installation → notice → done
//!   │                └──────────┴──refused───┴───────────┘
//!   └─refused, or a check fails→ refused ←─nothing left─ withdrawal
//! ```
//!
//! The stages between the acceptance and the end follow from what is observed, so a crash loses no step, and officers may
//! take one by other commands. An application that was done is refused once a recovery has undone it.

use warifu_application::{
    ApplicationSigner, Dossier, Doubt, EarlierRevocation, Hindrance, Hold, Issued, Leftover, LicenceAnswer,
    LicenceVerdict, OfficerVerdict, Outlook, Reason, Refusal, RenewedKey, SignedDecision, Stage, Task,
    UnusedCertificate,
};
use warifu_pages::{Explain, text};
use warifu_pki::Certificate;
use warifu_protocol::UnixMillis;

use super::handover::old_card;
use super::holder::{Existing, has_card, place};
use super::needs::{Changes, Need, Pause, Rules, hindrance, is_undone, need, renewed_key};
use super::next_key::{has_lost_certified_key, is_near_end};
use super::observed::Observed;
use super::revoked::note_revocation;
use crate::directory::HolderRow;

/// Something that happens to an application.
#[derive(Debug)]
pub enum Event<'a> {
    /// Its checks were repeated.
    Checked(Box<Checks>),
    /// An officer decided. The signature is verified already, and an acceptance follows fresh checks.
    Decided(SignedDecision),
    /// The CA issued its certificate, or did not for this reason.
    Certified(Result<Issued, String>),
    /// The sites have failed for a long time to sign the CSR of this credential's next key.
    NextCsrFailed(&'a HolderRow),
    /// It has given way to a later application of its holder.
    Superseded,
    /// Its applicant has corrected it by a later one.
    Replaced,
    /// Its applicant has taken it back.
    Withdrawn,
    /// The cluster was read in its present stage.
    Observed(&'a Observed, &'a Rules),
}

/// The results of the checks that can change.
#[derive(Debug)]
pub struct Checks {
    pub signer: Result<ApplicationSigner, Hold>,
    pub card: Result<(), Hold>,
    pub licence: LicenceAnswer,
    /// Before the acceptance: the holder who has the applicant's number, and whether the named credential exists.
    pub holder: Option<(Option<Existing>, bool)>,
    /// It is looked up with the holder.
    pub revocation: Option<EarlierRevocation>,
}

/// The reason why a decision or a withdrawal is not recorded.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Rejection {
    Closed(Stage),
    /// Only officers can undo what an acceptance has begun.
    Accepted,
    CheckNeeded,
    Failed(Refusal),
    Unchecked(String),
}

/// Applies an event. Only a decision or a withdrawal can be rejected, and it then changes nothing.
pub fn advance(dossier: &mut Dossier, event: Event<'_>, now: UnixMillis) -> Result<(), Rejection> {
    let stage = dossier.status.stage;
    if let Event::Observed(observed, _) = &event {
        let has_expired = |der: &[u8]| Certificate::parse(der).is_ok_and(|parsed| parsed.not_after() < now);
        dossier.findings.unused.take_if(|one| observed.is_unused_revoked || has_expired(one.certificate.as_slice()));
    }
    match event {
        Event::Decided(signed) => decide(dossier, signed)?,
        Event::Checked(checks) if stage == Stage::Review => check_before_acceptance(dossier, *checks, now),
        Event::Checked(checks) if Stage::RUNNING.contains(&stage) => {
            dossier.findings.hold = hold_after_acceptance(dossier, *checks)
        }
        Event::Superseded if stage == Stage::Review => {
            dossier.status.stage = Stage::Refused;
            dossier.status.refusal =
                Some(Reason::CardRefused.because("it was unbound, and the holder has applied with another"));
        }
        Event::Replaced | Event::Withdrawn if stage == Stage::Review => {
            let reason = if matches!(event, Event::Replaced) { Reason::Replaced } else { Reason::WithdrawnByApplicant };
            (dossier.status.stage, dossier.status.refusal) = (Stage::Refused, Some(reason.into()));
            dossier.findings.hold = None;
            dossier.set_problem(None);
        }
        Event::Withdrawn if stage != Stage::Refused => return Err(Rejection::Accepted),
        Event::Replaced | Event::Withdrawn => {}
        Event::Certified(Ok(issued)) => {
            if stage == Stage::Refused {
                // The CA was at work while the refusal was finished.
                let serial = warifu_pki::names_and_serial(issued.certificate.as_slice()).1;
                withdraw(dossier, vec![Leftover::Certificate { serial }]);
            }
            (dossier.issued, dossier.findings.ca_problem) = (Some(issued), None);
        }
        Event::Certified(Err(reason)) => dossier.findings.ca_problem = Some(reason),
        Event::NextCsrFailed(row) if is_near_end(row, now) => dossier.findings.key = Some(RenewedKey::PresentNearEnd),
        // It is not opened again: its card may have been bound by a later application, and been stolen since.
        Event::Observed(observed, _) if stage == Stage::Done && is_undone(dossier, observed) => {
            dossier.status.stage = Stage::Refused;
            dossier.status.refusal = Some(Refusal::lost());
            dossier.status.hindrance = None;
        }
        Event::Observed(observed, _) if stage == Stage::Done => {
            dossier.status.hindrance = hindrance(&dossier.application, observed, now)
        }
        Event::Observed(observed, rules) if Stage::DECIDED.contains(&stage) => follow(dossier, observed, rules, now),
        Event::Checked(_) | Event::Observed(..) | Event::NextCsrFailed(_) | Event::Superseded => {}
    }
    if dossier.status.stage >= Stage::Done {
        dossier.status.outlook = None;
    }
    Ok(())
}

/// A licence that has vanished from the register is only a doubt, because the file may be incomplete.
fn check_before_acceptance(dossier: &mut Dossier, checks: Checks, now: UnixMillis) {
    let Checks { signer, card, licence, holder, revocation } = checks;
    let is_withdrawn = licence.verdict == LicenceVerdict::Withdrawn;
    let signer = signer.map(|signer| dossier.signer = signer);
    dossier.licence = licence;
    dossier.doubts = dossier.evident_doubts();
    let placed = match holder {
        Some((existing, is_id_used)) => place(dossier, existing, is_id_used, now).map_err(Hold::Failed),
        None => Err(Hold::Unchecked("the holder was not looked up".to_owned())),
    };
    note_revocation(dossier, revocation);
    dossier.findings.hold = match gravest(is_withdrawn, [signer.err(), card.err(), placed.err()]) {
        Some(Hold::Failed(refusal)) => {
            (dossier.status.stage, dossier.status.refusal) = (Stage::Refused, Some(refusal));
            None
        }
        hold => hold,
    };
    dossier.set_problem(dossier.findings.hold.as_ref().map(Hold::text));
}

fn hold_after_acceptance(dossier: &Dossier, Checks { signer, card, licence, .. }: Checks) -> Option<Hold> {
    // Only a clear answer ends a withdrawal of the licence.
    let is_withdrawn = licence.verdict == LicenceVerdict::Withdrawn
        || (licence.verdict != LicenceVerdict::Match && dossier.failed_check() == Some(Reason::LicenceWithdrawn));
    let is_denied = matches!(licence.verdict, LicenceVerdict::Unknown | LicenceVerdict::AnotherPerson)
        && licence.verdict != dossier.licence.verdict;
    let mut present = Dossier { licence, ..dossier.clone() };
    let mut signer = signer.map(|signer| present.signer = signer).err();
    // A change of address revokes it too, so an officer may let the application go on.
    let is_revoked = signer.take_if(|hold| *hold == Hold::Failed(Reason::CertificateRevoked.into())).is_some();
    let mut doubts = present.evident_doubts();
    doubts.extend(is_revoked.then_some(Doubt::SignerRevoked));
    doubts.extend(is_denied.then_some(Doubt::LicenceDenied));
    doubts.retain(|doubt| !dossier.doubts.contains(doubt));
    gravest(is_withdrawn, [signer, card.err(), (!doubts.is_empty()).then_some(Hold::Doubts(doubts))])
}

/// Returns the first check that failed, or else the first hold.
fn gravest(is_withdrawn: bool, holds: [Option<Hold>; 3]) -> Option<Hold> {
    let withdrawn = is_withdrawn.then(|| Hold::Failed(Reason::LicenceWithdrawn.into()));
    withdrawn.into_iter().chain(holds.into_iter().flatten()).min_by_key(|hold| !matches!(hold, Hold::Failed(_)))
}

/// A repetition changes nothing, and an application can be refused until it is done.
fn decide(dossier: &mut Dossier, signed: SignedDecision) -> Result<(), Rejection> {
    let (stage, decision) = (dossier.status.stage, &signed.decision);
    let is_repeated = dossier.new_doubts().is_empty()
        && dossier
            .decisions
            .iter()
            .any(|old| (&old.decision.officer, &old.decision.verdict) == (&decision.officer, &decision.verdict));
    match (&decision.verdict, stage) {
        (OfficerVerdict::Accept { .. }, Stage::Refused | Stage::Withdrawal)
        | (OfficerVerdict::Refuse { .. }, Stage::Done) => {
            return Err(Rejection::Closed(stage));
        }
        (OfficerVerdict::Accept { .. }, Stage::Done) | (OfficerVerdict::Refuse { .. }, Stage::Refused) => return Ok(()),
        (OfficerVerdict::Accept { checked }, _) => accept(dossier, checked.is_some())?,
        (OfficerVerdict::Refuse { .. }, _) => {}
    }
    let refuses = matches!(decision.verdict, OfficerVerdict::Refuse { .. });
    dossier.decisions.extend((!is_repeated).then_some(signed));
    if refuses && stage != Stage::Withdrawal {
        withdraw(dossier, if stage == Stage::Review { Vec::new() } else { vec![Leftover::Unknown] });
    }
    Ok(())
}

fn accept(dossier: &mut Dossier, is_checked: bool) -> Result<(), Rejection> {
    let (is_first, new) = (dossier.status.stage == Stage::Review, dossier.new_doubts().to_vec());
    match dossier.findings.hold.clone() {
        Some(Hold::Failed(refusal)) => return Err(Rejection::Failed(refusal)),
        Some(Hold::Unchecked(reason)) => return Err(Rejection::Unchecked(reason)),
        _ if !is_checked && !if is_first { &dossier.doubts } else { &new }.is_empty() => {
            return Err(Rejection::CheckNeeded);
        }
        Some(Hold::Doubts(_)) | None => {}
    }
    dossier.add_doubts(new);
    dossier.findings.hold = None;
    dossier.set_problem(None);
    if is_first {
        dossier.status.stage = match dossier.task {
            Task::New => Stage::Key,
            Task::Renewal { .. } => Stage::Certificate,
            Task::FurtherCard => Stage::Installation,
        };
    }
    Ok(())
}

fn follow(dossier: &mut Dossier, observed: &Observed, rules: &Rules, now: UnixMillis) {
    dossier.status.hindrance = None;
    // A withdrawal keeps the certificate, because it ends only when the CA has revoked that.
    if dossier.status.stage != Stage::Withdrawal && has_lost_certified_key(dossier, observed) {
        let unused =
            |Issued { certificate, intermediates }| UnusedCertificate { certificate, intermediates, since: now };
        dossier.findings.unused = dossier.issued.take().map(unused);
        dossier.findings.key = Some(RenewedKey::PresentAfterCancellation);
    }
    if dossier.issued.is_none() {
        dossier.findings.key = renewed_key(dossier, observed, rules, now);
    }
    dossier.findings.had_card |= matches!(dossier.task, Task::Renewal { .. })
        && observed.row.iter().any(|row| has_card(row, dossier.application.binding.card));
    let need = need(dossier, observed, rules, now);
    let awaits_old_card = |approval| old_card(approval, &observed.handovers, now) == Ok(None);
    dossier.status.outlook = match need {
        Need::Orders(Changes { bind: true, .. }) if dossier.application.handover.iter().any(awaits_old_card) => {
            Some(Outlook::AfterOldCard)
        }
        Need::Pause(_, Pause::OldCard) => Some(Outlook::AfterOldCard),
        _ if hindrance(&dossier.application, observed, now).is_none() => Some(Outlook::Now),
        _ => observed.notice_ends.map(Outlook::From),
    };
    let (stage, problem) = match need {
        Need::Withdrawal(left, _) => return withdraw(dossier, left),
        Need::Blocked(obstacle) => (dossier.status.stage, Some(obstacle.text())),
        Need::Pause(_, Pause::OldCard) => (Stage::Installation, None),
        Need::Key | Need::Generation | Need::NextKey(..) | Need::Pause(..) => (Stage::Key, None),
        Need::Rename(..) => (
            Stage::Certificate,
            Some(text!(
                "先に、オペレーターが氏名の変更を承認してください。",
                "operators must first approve the new name"
            )),
        ),
        Need::Certificate(_) | Need::NextCertificate(..) => {
            let problem =
                |reason: &String| text!("認証局の証明書が届いていません。発行の状況を確認してください。", "{reason}");
            (Stage::Certificate, dossier.findings.ca_problem.as_ref().map(problem))
        }
        Need::Orders(changes) if !changes.is_empty() => (Stage::Installation, None),
        Need::Orders(changes) if changes.row.pending_cards.contains(&dossier.application.binding.card) => {
            (Stage::Notice, dossier.findings.hold.as_ref().map(Hold::text))
        }
        Need::Orders(_) => {
            dossier.findings.earlier_recovery = observed.recovery;
            dossier.status.hindrance = hindrance(&dossier.application, observed, now);
            let has_failed = dossier.findings.hold.take().is_some_and(|hold| !matches!(hold, Hold::Unchecked(_)));
            let warning = text!(
                "実行済みですが、最後の再確認を通過しませんでした。資格とカードを確認し、必要なら加入者を一時停止してください。",
                "it was carried out, but did not pass its last checks; check the licence and the card, and suspend the holder if needed"
            );
            match &dossier.status.hindrance {
                Some(passing @ (Hindrance::CrlStale | Hindrance::Unknown)) => {
                    (Stage::Installation, Some(passing.text()))
                }
                _ => (Stage::Done, has_failed.then_some(warning)),
            }
        }
    };
    dossier.status.stage = stage;
    dossier.set_problem(problem);
}

fn withdraw(dossier: &mut Dossier, left: Vec<Leftover>) {
    let refusal = dossier.officers_refusal();
    (dossier.status.stage, dossier.status.refusal) =
        if left.is_empty() { (Stage::Refused, refusal) } else { (Stage::Withdrawal, None) };
    dossier.set_problem((!left.is_empty()).then(|| Leftover::all_texts(&left)));
    (dossier.findings.leftovers, dossier.status.hindrance) = (left, None);
}
