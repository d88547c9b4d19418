//! Random interleavings of one application's events, against the nodes' own registry.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod applicants;
mod ocsp;
mod renewals;

use std::collections::BTreeSet;
use std::ops::Range;

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use serde_json::json;
use warifu_application::{
    Decision, Dossier, Hold, Issued, LicenceAnswer, LicenceVerdict, OfficerVerdict, Reason, Refusal, SignedDecision,
    Stage, Task,
};
use warifu_core::directory::{HolderIndex, answer_all};
use warifu_core::registry::Registry as _;
use warifu_protocol::facts::{Answer, Question};
use warifu_protocol::{Blob, Command, CredentialId, Enrolment, ObjectVersion, OrderBody, OrderCommand, SubjectFields};
use warifu_testkit::{Card, DAY, World, name, trial_key_pair};

use super::{
    Checks, Event, Existing, Match, Need, Observed, Obstacle, Rules, advance, cards, carries_out, need, orders_for,
};
use crate::Fact;

const ID: CredentialId = CredentialId::new([7; 16]);
const SEEDS: u64 = 48;
const RELEASE_SEEDS: u64 = 240;
const STEPS: usize = 24;
const ISSUED_SERIAL: u64 = 22;

#[derive(Clone, Copy, PartialEq, Debug)]
enum Step {
    Accept,
    Refuse,
    /// An officer signs the next orders, or the CA issues. Nobody else sees that yet.
    Prepare,
    Post,
    /// An officer approves any one order of the inbox, without a look at the registrar.
    ApproveOne,
    ApproveAll,
    Decline,
    /// The registrar reads the cluster.
    Read,
    /// It stores what it has read, however old that is.
    Follow,
    Crash,
    /// The register fails, withdraws the licence, and is repaired, in turn.
    Register,
    RevokeCard,
    RevokeIssued,
    Suspend,
    /// The notice period passes.
    Wait,
}

const ROUND: &[Step] = &[Step::Prepare, Step::Post, Step::ApproveAll, Step::Read, Step::Follow];

struct Model {
    world: World,
    rules: Rules,
    rng: StdRng,
    card: Card,
    old: Card,
    dossier: Dossier,
    licence: LicenceVerdict,
    revoked: Vec<u64>,
    read: Option<(Stage, Observed)>,
    at_ca: Option<Issued>,
    signed: Vec<(OrderCommand, ObjectVersion)>,
    inbox: Vec<(OrderCommand, ObjectVersion)>,
}

impl Model {
    /// A new card is for a new holder, or for one with the name `earlier`, whose bound card may approve it.
    fn new(seed: u64, earlier: Option<(&str, bool)>) -> Self {
        let mut world = World::equipped();
        let [old, card] = [11, 12].map(|serial| Card::rsa(&world.card_ca, serial, |_| {}));
        let approver = earlier.is_some_and(|(_, approves)| approves).then_some(&old);
        let OrderCommand::BindAuthenticator { binding, card_signature, bound_card, .. } =
            world.binding(ID, &card, approver)
        else {
            panic!("no binding")
        };
        let (hash, at) = (card.hash(), world.now);
        let dossier = json!({
            "standing": { "id": hash, "stage": "review", "received_at": at, "credential": ID },
            "application": {
                "format": "", "name": "試験花子", "latin_name": "Hanako", "licence": "dentist", "registration_number": "1",
                "registration_date": "2010-04-20", "cluster": world.cluster(), "nonce": hash, "created_at": at,
                "binding": binding, "card_certificate": card.der, "intermediates": [], "card_signature": card_signature,
                "bound_card": bound_card,
            },
            "signer": {
                "kind": "jpki", "certificate": hash, "issuer": "", "crl": hash, "crl_number": "1",
                "identity": { "name": "試験花子", "has_substitutes": false, "birth_date": "1985-04-12", "roles": [] },
            },
            "licence": { "source": "register", "verdict": "match", "evidence": "" },
            "portal": "portal", "doubts": [], "holder": "dentist-1", "task": "new", "decisions": [],
        });
        let mut model = Self {
            rules: Rules::new(&world.store.cluster().unwrap(), "rsa-2048".parse().unwrap()),
            rng: StdRng::seed_from_u64(seed),
            dossier: serde_json::from_value(dossier).unwrap(),
            licence: LicenceVerdict::Match,
            revoked: Vec::new(),
            read: None,
            at_ca: None,
            signed: Vec::new(),
            inbox: Vec::new(),
            world,
            card,
            old,
        };
        if let Some((earlier, _)) = earlier {
            model.world.generate_as_if(enrolment(earlier), 0);
            let Issued { certificate, intermediates } = model.issue(21);
            model.world.must_order(OrderCommand::InstallCertificate { credential: ID, certificate, intermediates });
            model.world.must_order(model.old.binding(model.world.cluster(), ID, None));
        }
        model
    }

    fn issue(&self, serial: u64) -> Issued {
        let (subject, key) = (self.world.credential(ID).subject, trial_key_pair(1));
        let certificate = self.world.signing_ca.certify(serial, key.public_key_raw(), &subject, "Dentist", |_| {});
        Issued { certificate, intermediates: Vec::new() }
    }

    fn observe(&self) -> Observed {
        let mut index = HolderIndex::default();
        while !index.is_complete() {
            index.build(&self.world.store).unwrap();
        }
        let answers = answer_all(&self.world.store, &index, &Observed::questions(&self.dossier)).unwrap().unwrap();
        let further =
            answer_all(&self.world.store, &index, &[Question::Keys(ID), Question::Handovers(ID)]).unwrap().unwrap();
        let [Answer::Keys(keys), Answer::Handovers(handovers)] = &further[..] else { panic!("{further:?}") };
        Observed {
            keys: keys.as_deref().cloned().map(Fact),
            has_leaked: keys
                .as_ref()
                .and_then(|row| row.holder.key)
                .is_some_and(|key| warifu_core::registry::is_key_marked(&self.world.store, key).unwrap()),
            handovers: handovers.clone(),
            goes_by_ocsp: super::observed::goes_by_ocsp(&self.world.store.cluster().unwrap(), &self.dossier),
            has_open_order: self.inbox.iter().any(|(command, _)| carries_out(command, &self.dossier)),
            is_issued_revoked: self.revoked.contains(&ISSUED_SERIAL),
            ..Observed::of(&answers).unwrap()
        }
    }

    fn check(&mut self) {
        let Observed { row, cards, handovers, .. } = self.observe();
        let (is_used, is_revoked) = (row.is_some(), self.revoked.contains(&self.card.serial));
        let checks = Checks {
            signer: Ok(self.dossier.signer.clone()),
            card: if is_revoked { Err(Hold::Failed(Reason::CardRefused.into())) } else { Ok(()) },
            licence: LicenceAnswer { verdict: self.licence, ..self.dossier.licence.clone() },
            holder: Some((
                row.map(|row| Existing {
                    has_leaked: false,
                    row: row.into_inner(),
                    cards: cards.cards,
                    former_cards: Vec::new(),
                    handovers,
                    how: Match::Licence,
                }),
                is_used,
            )),
            revocation: None,
        };
        advance(&mut self.dossier, Event::Checked(checks.into()), self.world.now).unwrap();
    }

    fn decide(&mut self, verdict: OfficerVerdict) {
        self.check();
        let (before, at) = (self.dossier.clone(), self.world.now);
        let decision =
            Decision { cluster: self.world.cluster(), application: before.id(), officer: name("op-1"), at, verdict };
        let outcome =
            advance(&mut self.dossier, Event::Decided(SignedDecision { decision, signature: Blob(Vec::new()) }), at);
        assert!(outcome.is_ok() || self.dossier == before);
    }

    fn prepare(&mut self) {
        self.check();
        let need = need(&self.dossier, &self.observe(), &self.rules, self.world.now);
        let is_confirmed = match self.licence {
            LicenceVerdict::Unclear => self.dossier.doubts.contains(&warifu_application::Doubt::LicenceUnclear),
            verdict => verdict == LicenceVerdict::Match,
        };
        let may_go_on = is_confirmed && !self.revoked.contains(&self.card.serial);
        let is_over = matches!(&need, Need::Orders(changes) if changes.is_empty());
        assert!(
            may_go_on || is_over || matches!(need, Need::Blocked(_) | Need::Withdrawal(..)),
            "a step follows a failed check"
        );
        match &need {
            Need::Key => {
                self.signed.push((OrderCommand::Enrol { enrolments: vec![enrolment("Hanako")] }, ObjectVersion(0)))
            }
            Need::Certificate(_) => self.at_ca = Some(self.issue(ISSUED_SERIAL)),
            _ => self.signed.extend(orders_for(
                &self.dossier,
                &need,
                need.row().is_some_and(|row| cards(row).next().is_none()),
            )),
        }
    }

    /// Orders never expire here, and the nodes may refuse them.
    fn approve(&mut self, (command, object_version): (OrderCommand, ObjectVersion)) {
        if command.ordered_keys().is_none() {
            let body = OrderBody { object_version, ..self.world.order_body(command) };
            self.world.apply(Command::Order(self.world.officers.approve(body, &[1, 2, 3])));
        } else if self.observe().row.is_none() {
            self.world.generate_as_if(enrolment("Hanako"), 0);
        }
    }

    fn publish(&mut self, revoked: Option<u64>) {
        self.revoked.extend(revoked.filter(|serial| !self.revoked.contains(serial)));
        let (number, world) = (self.world.fresh(), &mut self.world);
        for crl in [&world.card_ca, &world.signing_ca].map(|ca| ca.crl(number, world.now, &self.revoked)) {
            world.must_load_list(&crl, number);
        }
    }

    fn take(&mut self, step: Step) {
        let (stage, now, words) = (self.dossier.status.stage, self.world.now, "seen".parse().unwrap());
        match step {
            Step::Accept => self.decide(OfficerVerdict::Accept { checked: Some(words) }),
            Step::Refuse => self.decide(OfficerVerdict::Refuse { reason: words }),
            Step::Prepare if Stage::DECIDED.contains(&stage) => self.prepare(),
            Step::Post => {
                self.inbox.append(&mut self.signed);
                if let Some(issued) = self.at_ca.take() {
                    advance(&mut self.dossier, Event::Certified(Ok(issued)), now).unwrap();
                }
            }
            Step::ApproveOne => {
                self.inbox.choose(&mut self.rng).cloned().into_iter().for_each(|order| self.approve(order))
            }
            Step::ApproveAll => std::mem::take(&mut self.inbox).into_iter().for_each(|order| self.approve(order)),
            Step::Decline => self.inbox.clear(),
            Step::Read => self.read = Some((stage, self.observe())),
            Step::Follow => {
                if let Some((_, observed)) = self.read.take().filter(|(then, _)| *then == stage) {
                    advance(&mut self.dossier, Event::Observed(&observed, &self.rules), now).unwrap();
                }
            }
            Step::Crash => (self.read, self.dossier) = (None, serde_json::from_value(json!(self.dossier)).unwrap()),
            Step::Register => {
                self.licence = match self.licence {
                    LicenceVerdict::Match => LicenceVerdict::Unclear,
                    LicenceVerdict::Unclear => LicenceVerdict::Withdrawn,
                    _ => LicenceVerdict::Match,
                };
            }
            Step::RevokeCard => self.publish(Some(self.card.serial)),
            Step::RevokeIssued if self.dossier.issued.is_some() => self.publish(Some(ISSUED_SERIAL)),
            Step::Suspend => self.approve((OrderCommand::Suspend { credential: ID }, ObjectVersion(0))),
            Step::Wait => {
                self.world.now = now.plus(4 * DAY);
                self.publish(None);
            }
            Step::Prepare | Step::RevokeIssued => {}
        }
    }

    fn can_log_in(&mut self) -> bool {
        let (before, statement) = (self.world.store.clone(), self.world.statement(ID));
        let verdict = self.world.apply(Command::SessionOpened(self.world.opening(statement, &self.card)));
        self.world.store = before;
        verdict.outcome.is_ok()
    }

    /// Returns true if a reader is told "ready to sign".
    fn is_shown_ready(&self) -> bool {
        let mut shown = self.dossier.clone();
        advance(&mut shown, Event::Observed(&self.observe(), &self.rules), self.world.now).unwrap();
        shown.status.text().en == "ready to sign"
    }
}

fn enrolment(latin_name: &str) -> Enrolment {
    Enrolment {
        credential: ID,
        holder: name("dentist-1"),
        subject: SubjectFields::new("JP", None, latin_name, "1").unwrap(),
    }
}

#[test]
fn status_stays_truthful_over_random_steps() {
    explore(0..SEEDS);
}

#[test]
#[ignore = "needs a release run"]
fn nobody_signs_after_a_finished_refusal_with_more_seeds() {
    explore(SEEDS..RELEASE_SEEDS);
}

fn explore(seeds: Range<u64>) {
    use Step::{
        Accept, ApproveAll, ApproveOne, Crash, Decline, Follow, Post, Prepare, Read, Refuse, Register, RevokeCard,
        RevokeIssued, Suspend, Wait,
    };

    let moves: [(&[Step], u8); 17] = [
        (ROUND, 14),
        (&[Accept], 3),
        (&[Refuse], 2),
        (&[Prepare, Refuse], 2),
        (&[Prepare], 6),
        (&[Post], 4),
        (&[ApproveOne], 4),
        (&[Decline], 2),
        (&[Read], 3),
        (&[Follow], 3),
        (&[Read, Follow], 6),
        (&[Crash], 3),
        (&[Register], 3),
        (&[RevokeCard], 1),
        (&[RevokeIssued], 2),
        (&[Suspend], 1),
        (&[Wait], 4),
    ];
    let (holders, mut reached) =
        ([None, Some(("Hanako", false)), Some(("Hanako", true)), Some(("Maiden", true))], BTreeSet::new());
    for (seed, earlier) in seeds.zip(holders.into_iter().cycle()) {
        let (mut model, mut steps, mut was_refused) = (Model::new(seed, earlier), vec![Accept], false);
        (0..STEPS).for_each(|_| steps.extend(moves.choose_weighted(&mut model.rng, |one| one.1).unwrap().0));
        steps.extend([Post, ApproveAll, Wait]);
        for (place, step) in steps.iter().enumerate() {
            model.take(*step);
            was_refused |= model.dossier.status.stage == Stage::Refused;
            let is_ready = model.is_shown_ready();
            if (was_refused || is_ready) && ![Prepare, Post, Read, Crash].contains(step) {
                let signs = model.can_log_in();
                assert!(
                    signs == is_ready && signs != was_refused,
                    "seed {seed}, signs: {signs}, {:?}",
                    &steps[..=place]
                );
                reached.insert((earlier, is_ready));
            }
        }
        [ROUND, &[RevokeIssued], ROUND, ROUND].concat().into_iter().for_each(|step| model.take(step));
        let left = &model.dossier.findings.leftovers;
        assert!(
            matches!(left[..], [] | [warifu_application::Leftover::Name { .. }]),
            "seed {seed} cannot finish: {left:?}"
        );
    }
    assert_eq!(reached.len(), 2 * holders.len(), "{reached:?}");
}

#[test]
fn completed_application_is_done_again_after_restore() {
    let mut model = Model::new(0, None);
    [&[Step::Accept], ROUND, ROUND].concat().into_iter().for_each(|step| model.take(step));
    let backup = model.dossier.clone();
    [ROUND, &[Step::RevokeCard, Step::Suspend]].concat().into_iter().for_each(|step| model.take(step));
    model.dossier = backup;
    ROUND.iter().for_each(|step| model.take(*step));
    assert!(model.dossier.status.stage == Stage::Done && model.dossier.problem.is_some() && !model.is_shown_ready());
}

#[test]
fn an_application_that_a_recovery_undid_is_not_called_done() {
    // A new key, an additional card, and a renewal.
    for earlier in [None, Some(("Hanako", true)), Some(("Maiden", true))] {
        let mut model = Model::new(0, earlier);
        let before = model.observe();
        [&[Step::Accept], ROUND, ROUND, ROUND, &[Step::Wait], ROUND]
            .concat()
            .into_iter()
            .for_each(|step| model.take(step));
        let done = model.observe();
        model.world.must_order(OrderCommand::UnbindAuthenticator { credential: ID, card: model.card.hash() });
        let unbound = model.observe();
        model.world.must_order(OrderCommand::Destroy { credential: ID });
        let destroyed = Observed { is_noted: false, ..model.observe() };
        let shown = |observed: &Observed, was_recovered| {
            let mut shown = model.dossier.clone();
            let observed = Observed { was_recovered, ..observed.clone() };
            advance(&mut shown, Event::Observed(&observed, &model.rules), model.world.now).unwrap();
            (shown.status.stage, shown.status.refusal)
        };
        // Only an additional card is told by its note.
        let point = Observed { is_noted: model.dossier.task != Task::FurtherCard, ..before };
        assert_eq!(shown(&point, true), (Stage::Refused, Some(Refusal::lost())), "{earlier:?}");
        for (observed, was_recovered) in [(&point, false), (&done, true), (&unbound, true), (&destroyed, true)] {
            assert_eq!(shown(observed, was_recovered), (Stage::Done, None), "{earlier:?}");
        }
    }
    assert!(Refusal::lost().japanese().contains("復旧"));
}

#[test]
fn a_key_that_a_recovery_lost_is_ordered_again_only_before_its_certificate() {
    let mut model = Model::new(0, None);
    let point = Observed { was_recovered: true, ..model.observe() };
    let next = |model: &Model| need(&model.dossier, &point, &model.rules, model.world.now);
    [&[Step::Accept], ROUND].concat().into_iter().for_each(|step| model.take(step));
    assert!(matches!(next(&model), Need::Key));
    ROUND.iter().for_each(|step| model.take(*step));
    assert!(matches!(next(&model), Need::Blocked(Obstacle::KeyLost)));
    model.dossier.issued = None;
    model.dossier.task = Task::FurtherCard;
    assert!(matches!(next(&model), Need::Blocked(Obstacle::KeyLost)));
}

#[test]
fn a_certificate_with_the_name_from_before_a_marriage_is_not_installed() {
    let mut model = Model::new(0, Some(("Hanako", true)));
    model.dossier.task = Task::Renewal { replaces: model.observe().row.unwrap().certificate };
    model.dossier.doubts = vec![warifu_application::Doubt::NewName];
    model.dossier.status.stage = Stage::Installation;
    let (subject, key) = (model.world.credential(ID).subject, trial_key_pair(1));
    for (name, is_installed) in [("試験花子", true), ("旧姓花子", false)] {
        let certificate =
            model.world.signing_ca.certify(ISSUED_SERIAL, key.public_key_raw(), &subject, "Dentist", |params| {
                params.custom_extensions.push(warifu_testkit::japanese_name(name));
            });
        model.dossier.issued = Some(Issued { certificate, intermediates: Vec::new() });
        let need = need(&model.dossier, &model.observe(), &model.rules, model.world.now);
        assert_eq!(matches!(need, Need::Orders(_)), is_installed, "{name}");
    }
}
