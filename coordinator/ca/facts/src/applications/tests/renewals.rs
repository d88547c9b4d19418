//! Next keys and handovers by application.

use warifu_application::{Issued, Outlook, Reason, RenewedKey, Stage, Task};
use warifu_protocol::handover::HandoverApproval;
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::{OrderCommand, UnixMillis};
use warifu_testkit::{DAY, TestSigner, trial_key_pair};

use super::{ID, ISSUED_SERIAL, Model, ROUND, Step};
use crate::applications::{Event, Need, Observed, Obstacle, Pause, advance, need, new_handle};

impl Model {
    /// An accepted renewal with a new card, under settings that ask for next keys.
    pub(super) fn renewing() -> Self {
        let mut model = Self::new(0, Some(("Hanako", true)));
        model.rules = model.rules.with_next_keys(true);
        model.take(Step::Accept);
        model.dossier.task = Task::Renewal { replaces: model.observe().row.unwrap().certificate };
        model.round();
        model
    }

    /// An application with a code. The old card has made a handover for code 1.
    pub(super) fn with_code(number: u8) -> Self {
        let mut model = Self::new(0, Some(("Hanako", false)));
        model.world.must(model.world.handover(ID, &model.old, Some(&TestSigner::ed25519(1))));
        let code = TestSigner::ed25519(number);
        let signature = code.sign(&model.dossier.application.binding.message());
        model.dossier.application.handover = Some(HandoverApproval { key: code.public(), signature });
        model
    }

    fn list_old_card(&mut self) {
        let number = self.world.fresh();
        let crl = self.world.card_ca.crl_of_renewed(number, self.world.now, &[self.old.serial]);
        self.world.must_load_list(&crl, number);
    }

    pub(super) fn round(&mut self) {
        ROUND.iter().for_each(|step| self.take(*step));
    }

    pub(super) fn next(&self) -> Need {
        self.next_if(|_| {})
    }

    fn next_if(&self, edit: fn(&mut Observed)) -> Need {
        let mut observed = self.observe();
        edit(&mut observed);
        need(&self.dossier, &observed, &self.rules, self.world.now)
    }

    fn generate_next(&mut self) -> KeyHandle {
        let handle = new_handle(&self.dossier);
        self.world.next_key_as_if(ID, handle, 1);
        handle
    }

    fn before_end(&self, days: u64) -> UnixMillis {
        self.observe().row.unwrap().certificate_ends.unwrap().minus(days * DAY)
    }

    fn key_at(&mut self, at: UnixMillis) -> RenewedKey {
        let observed = self.observe();
        advance(&mut self.dossier, Event::Observed(&observed, &self.rules), at).unwrap();
        self.dossier.findings.key.clone().unwrap()
    }
}

#[test]
fn renewal_binds_card_before_key_switch() {
    let mut model = Model::renewing();
    assert!(model.can_log_in());
    assert_eq!((model.dossier.status.stage, model.dossier.status.outlook), (Stage::Key, Some(Outlook::Now)));
    assert!(matches!(model.next(), Need::NextKey(_, size) if size.bits() == 2048));
    assert!(matches!(model.next_if(|seen| seen.keys = None), Need::Blocked(Obstacle::NoNextKeys)));
    let enlarge = |seen: &mut Observed| seen.row.as_mut().unwrap().0.suite = Some("rsa-4096".to_owned());
    assert!(matches!(model.next_if(enlarge), Need::NextKey(_, size) if size.bits() == 3072));

    let handle = model.generate_next();
    assert!(matches!(model.next_if(enlarge), Need::Blocked(Obstacle::SmallNextKey)));
    let unsaved = model.next_if(|seen| seen.keys.as_mut().unwrap().0.is_next_backed_up = Some(false));
    assert!(matches!(unsaved, Need::Pause(_, Pause::Backup)));
    assert!(matches!(model.next(), Need::NextCertificate(..)));
    let subject = model.world.credential(ID).subject;
    let foreign =
        model.world.signing_ca.certify(ISSUED_SERIAL, trial_key_pair(0).public_key_raw(), &subject, "Dentist", |_| {});
    model.dossier.issued = Some(Issued { certificate: foreign, intermediates: Vec::new() });
    assert!(matches!(model.next(), Need::Blocked(Obstacle::Certificate { .. })));

    let OrderCommand::SwitchKey { certificate, intermediates, .. } = model.world.switch_command(ID) else {
        panic!("no switch")
    };
    model.dossier.issued = Some(Issued { certificate, intermediates });
    model.round();
    assert!(model.is_shown_ready() && model.can_log_in());
    assert_eq!(model.observe().keys.unwrap().keys.in_use, handle);
}

#[test]
fn present_key_is_recertified_near_expiry() {
    let mut model = Model::renewing();
    assert_eq!(model.key_at(model.before_end(15)), RenewedKey::Next);
    assert_eq!(model.key_at(model.before_end(13)), RenewedKey::PresentNearEnd);
    model.generate_next();
    model.round();
    model.round();
    assert!(model.is_shown_ready());
    assert_eq!(model.observe().keys.unwrap().keys.in_use, ID);
    assert!(model.dossier.remarks()[0].en.contains("PRESENT key"));
}

#[test]
fn a_ready_next_key_is_used_near_the_end_unless_it_cannot_sign() {
    let mut model = Model::renewing();
    model.generate_next();
    let row = model.observe().row.unwrap();
    for (days, expected) in [(15, RenewedKey::Next), (13, RenewedKey::PresentNearEnd)] {
        let at = model.before_end(days);
        assert_eq!(model.key_at(at), RenewedKey::Next);
        advance(&mut model.dossier, Event::NextCsrFailed(&row), at).unwrap();
        assert_eq!(model.key_at(at), expected);
    }
}

#[test]
fn a_card_that_is_unbound_while_the_key_waits_is_not_bound_again() {
    let mut model = Model::renewing();
    model.world.must_order(OrderCommand::UnbindAuthenticator { credential: ID, card: model.card.hash() });
    assert!(matches!(model.next(), Need::Blocked(Obstacle::CardUnbound)));
}

#[test]
fn a_cancelled_next_key_is_not_ordered_again() {
    let mut model = Model::renewing();
    let key = model.generate_next();
    model.world.must_order(OrderCommand::CancelNextKey { credential: ID, key });
    assert_eq!(model.key_at(model.world.now), RenewedKey::PresentAfterCancellation);
    assert!(matches!(model.next(), Need::Certificate(_)));
}

#[test]
fn nothing_leads_a_renewal_back_to_a_leaked_key() {
    use warifu_protocol::stop_reason::{CredentialStop, LeakedKey, OrderedReason};

    for next_keys in [true, false] {
        let mut model = Model::renewing();
        model.rules = model.rules.with_next_keys(next_keys);
        let leak = OrderedReason::Leak(LeakedKey::InUseAt(model.world.now));
        model.world.must_order(CredentialStop::Suspend.order(ID, Some(leak)));
        assert!(matches!(model.next(), Need::NextKey(..)), "{next_keys}: {:?}", model.next());
        assert_eq!(model.key_at(model.before_end(1)), RenewedKey::Next, "near the certificate's end");

        let key = model.generate_next();
        let OrderCommand::SwitchKey { certificate, intermediates, .. } = model.world.switch_command(ID) else {
            panic!("no switch")
        };
        model.world.must_order(OrderCommand::CancelNextKey { credential: ID, key });
        assert!(matches!(model.next(), Need::NextKey(..)), "after a cancellation");
        model.dossier.issued = Some(Issued { certificate, intermediates });
        assert!(matches!(model.next(), Need::NextKey(..)), "with the certificate of the cancelled key");
        model.dossier.issued = Some(model.issue(ISSUED_SERIAL));
        assert!(matches!(model.next(), Need::Blocked(Obstacle::KeyLeaked)), "with a certificate from before the leak");
    }
}

#[test]
fn a_next_key_that_ends_after_its_certificate_gives_way_to_the_present_key() {
    for was_recovered in [false, true] {
        let mut model = Model::renewing();
        let point = model.world.store.clone();
        let key = model.generate_next();
        let OrderCommand::SwitchKey { certificate, intermediates, .. } = model.world.switch_command(ID) else {
            panic!("no switch")
        };
        model.dossier.issued = Some(Issued { certificate, intermediates });
        assert!(matches!(model.next_if(|seen| seen.was_recovered = true), Need::Orders(_)));
        if was_recovered {
            model.world.store = point;
        } else {
            model.world.must_order(OrderCommand::CancelNextKey { credential: ID, key });
        }
        let observed = Observed { was_recovered, ..model.observe() };
        assert!(matches!(need(&model.dossier, &observed, &model.rules, model.world.now), Need::Certificate(_)));
        advance(&mut model.dossier, Event::Observed(&observed, &model.rules), model.world.now).unwrap();
        assert_eq!(model.dossier.findings.key, Some(RenewedKey::PresentAfterCancellation));
        model.round();
        model.round();
        assert!(model.is_shown_ready() && model.can_log_in());
        for (is_unused_revoked, days, is_owed) in [(false, 0, true), (true, 0, false), (false, 9_999, false)] {
            let mut done = model.dossier.clone();
            let observed = Observed { is_unused_revoked, ..model.observe() };
            advance(&mut done, Event::Observed(&observed, &model.rules), model.world.now.plus(days * DAY)).unwrap();
            assert_eq!(done.findings.unused.is_some(), is_owed);
        }
    }
}

#[test]
fn handover_works_once_after_crl() {
    let mut model = Model::with_code(1);
    let again = model.dossier.clone();
    model.take(Step::Accept);
    model.round();
    assert!(matches!(model.next(), Need::Pause(_, Pause::OldCard)) && !model.can_log_in());
    assert_eq!(model.dossier.status.outlook, Some(Outlook::AfterOldCard));
    model.list_old_card();
    model.round();
    assert!(model.is_shown_ready() && model.can_log_in());
    assert_eq!(model.observe().row.unwrap().cards, [model.card.hash()]);
    model.dossier = again;
    model.check();
    assert_eq!(model.dossier.failed_check(), Some(Reason::HandoverUsed));
}

#[test]
fn handover_with_wrong_code_or_lost_card_is_refused() {
    let mut wrong = Model::with_code(2);
    wrong.check();
    assert_eq!(wrong.dossier.failed_check(), Some(Reason::HandoverUnknown));

    let mut model = Model::with_code(1);
    let unaccepted = model.dossier.clone();
    model.take(Step::Accept);
    model.world.must_order(OrderCommand::SuspendBinding { credential: ID, card: model.old.hash() });
    model.list_old_card();
    assert!(matches!(model.next(), Need::Blocked(Obstacle::HandoverEnded)));
    model.dossier = unaccepted;
    model.check();
    assert_eq!(model.dossier.failed_check(), Some(Reason::HandoverVoid));
}

#[test]
fn a_refusal_stops_a_handover_that_was_signed_already() {
    let mut model = Model::with_code(1);
    model.list_old_card();
    [Step::Accept, Step::Prepare, Step::Refuse].into_iter().for_each(|step| model.take(step));
    let late = std::mem::take(&mut model.signed);
    model.round();
    late.into_iter().for_each(|order| model.approve(order));
    assert!(model.dossier.status.stage == Stage::Refused && !model.can_log_in());
}

#[test]
fn a_recovery_cannot_undo_what_was_done_after_it() {
    let mut model = Model::new(0, Some(("Hanako", true)));
    let before = model.observe();
    [Step::Accept, Step::Prepare, Step::Post, Step::ApproveAll].into_iter().for_each(|step| model.take(step));
    for (seen, recovery, stage) in
        [(model.observe(), 1, Stage::Done), (before.clone(), 1, Stage::Done), (before, 2, Stage::Refused)]
    {
        let observed = Observed { was_recovered: true, recovery: Some(UnixMillis(recovery)), ..seen };
        advance(&mut model.dossier, Event::Observed(&observed, &model.rules), model.world.now).unwrap();
        assert_eq!(model.dossier.status.stage, stage);
    }
}
