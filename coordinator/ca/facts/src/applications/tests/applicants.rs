//! An applicant's names, and her lost card.

use warifu_application::{Doubt, Refusal, Stage, Task};
use warifu_protocol::OrderCommand;
use warifu_protocol::directory::Naming;

use super::{ID, Model, Step};
use crate::applications::{Need, Obstacle, gives_way, placement, verified_name};

impl Model {
    /// Accepts the application and carries it out. Returns the holder's kanji and kana.
    fn recorded_names(&mut self) -> [Option<String>; 2] {
        self.take(Step::Accept);
        (0..3).for_each(|_| self.round());
        assert!(self.is_shown_ready());
        let row = self.observe().row.unwrap().into_inner();
        [row.kanji, row.kana]
    }
}

#[test]
fn verified_spelling_overrides_typed_one() {
    let mut model = Model::new(0, None);
    for (typed, certified, registered, expected) in [
        ("高橋 花子", "高橋花子", Some("高橋花子"), "高橋 花子"),
        ("高橋 花子", "高橋花子", Some("別人三郎"), "高橋 花子"),
        ("高橋 花子", "別人三郎", None, "高橋 花子"),
        ("高橋 花了", "高橋花子", Some("高橋花子"), "高橋花子"),
        ("高橋 花子", "髙橋花子", None, "髙橋花子"),
        ("高橋 花子", "髙橋花子", Some("髙橋 花子"), "髙橋 花子"),
    ] {
        model.dossier.application.name = typed.parse().unwrap();
        model.dossier.signer.identity.name = Some(certified.to_owned());
        model.dossier.licence.name = registered.map(str::to_owned);
        assert_eq!(verified_name(&model.dossier).as_str(), expected);
    }
    assert_eq!(model.recorded_names(), [Some("髙橋 花子".to_owned()), None]);
    let mut row = model.observe().row.unwrap().into_inner();
    for (recorded, is_new) in [("髙橋花子", false), ("高橋花子", false), ("山田花子", true)] {
        row.kanji = Some(recorded.to_owned());
        assert_eq!(placement(&model.dossier, &row, true, model.world.now).1.contains(&Doubt::NewName), is_new);
    }
}

#[test]
fn a_new_surname_without_a_reading_drops_the_old_reading() {
    let mut model = Model::new(0, Some(("Maiden", true)));
    let old =
        Naming::Holder { credential: ID, kanji: "山田花子".parse().ok(), kana: "やまだはなこ".parse().ok() };
    model.world.must_order(OrderCommand::RecordNames { names: vec![old], with_keys: false });
    assert_eq!(model.recorded_names(), [Some("試験花子".to_owned()), None]);
}

#[test]
fn an_application_with_a_suspended_card_is_refused_or_stopped() {
    let mut model = Model::renewing();
    model.world.must_order(OrderCommand::SuspendBinding { credential: ID, card: model.card.hash() });
    assert!(matches!(model.next(), Need::Blocked(Obstacle::CardSuspended)));
    model.dossier.status.stage = Stage::Review;
    model.check();
    assert_eq!(model.dossier.status.stage, Stage::Refused);
    assert_eq!(model.dossier.status.refusal, Some(Refusal::card_suspended()));
    assert!(model.dossier.is_card_invalid() && Refusal::card_suspended().japanese().contains("紛失"));
}

#[test]
fn accepted_application_yields_only_after_card_loss() {
    let losses: [fn(&mut Model); 3] = [
        |model| {
            model.world.must_order(OrderCommand::SuspendBinding { credential: ID, card: model.card.hash() });
        },
        |model| {
            model.world.must_order(OrderCommand::UnbindAuthenticator { credential: ID, card: model.card.hash() });
        },
        |model| model.take(Step::RevokeCard),
    ];
    for lose in losses {
        let mut model = Model::renewing();
        let mut new = model.dossier.clone();
        new.application.binding.card = [9; 32].into();
        assert!(!gives_way(&model.dossier, &new));
        lose(&mut model);
        model.round();
        assert!(gives_way(&model.dossier, &new));
        assert!(!gives_way(&model.dossier, &model.dossier), "the same card");
        let mut finders = new.clone();
        finders.doubts = vec![Doubt::FormerCard];
        assert!(!gives_way(&model.dossier, &finders));
        model.take(Step::Refuse);
        assert!(gives_way(&model.dossier, &new));
        model.dossier.task = Task::New;
        assert!(!gives_way(&model.dossier, &new));
    }
}
