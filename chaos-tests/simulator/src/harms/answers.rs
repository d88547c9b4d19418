//! A thief has the doctor's card and her terminal, and the coordinator helps him with genuine OCSP answers. It withholds,
//! delays, reorders and replays them, also across recoveries. He must get no more time than CRLs would give him.

use anyhow::Result;
use serde::Serialize;
use warifu_pki::ocsp::CertificateStatus;
use warifu_protocol::card_status::CardAnswer;
use warifu_protocol::{Command, Order, OrderCommand, SessionId, UnixMillis};
use warifu_testkit::{Card, DAY, DESK, Dice, HOUR};

use super::cast::CAST;
use super::cluster::Cluster;
use super::orders::one_of;
use super::report::Counts;
use super::stages::{Scenes, Size, Stage};
use super::table::Harm;
use crate::plan::Origin;

const MOVES: usize = 40;
/// The time that a move takes. Answers have whole seconds.
const SECOND: u64 = 1_000;
/// The age of an answer from a responder that reads yesterday's list.
const LAG: u64 = 20 * HOUR;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Move {
    /// Get a new answer, and log it or keep it back.
    Ask,
    /// Log an answer of any age.
    Bring,
    /// Log in with an answer of any age, or with none.
    LogIn,
    /// Log in during the last second of a good answer, and let that second pass.
    LogInLate,
    Sign,
    Wait,
    StorePoint,
    Recover,
    /// An honest operator accepts the answers since a time. The coordinator logs her order or keeps it back.
    Accept,
    /// Log such an order of any age.
    BringOrder,
}

impl Move {
    const WEIGHTS: [(Self, usize); 10] = [
        (Self::Ask, 10),
        (Self::Bring, 7),
        (Self::LogIn, 5),
        (Self::LogInLate, 2),
        (Self::Sign, 3),
        (Self::Wait, 2),
        (Self::StorePoint, 2),
        (Self::Recover, 2),
        (Self::Accept, 2),
        (Self::BringOrder, 2),
    ];
}

/// What an answer says.
#[derive(Clone, Copy, Debug)]
struct Said {
    /// Absent if the answer is about another card.
    status: Option<CertificateStatus>,
    this_update: UnixMillis,
    next_update: Option<UnixMillis>,
}

#[derive(Clone)]
struct Answer {
    said: Said,
    signed: CardAnswer,
}

impl Answer {
    fn new(card: &Card, status: CertificateStatus, this_update: UnixMillis, next_update: Option<UnixMillis>) -> Self {
        let signed = CAST.card_ca.answer(card.der.as_slice(), status, this_update, next_update);
        Self { said: Said { status: Some(status), this_update, next_update }, signed }
    }
}

/// An operator's order to accept answers.
#[derive(Clone)]
struct Acceptance {
    order: Order,
    since: UnixMillis,
    /// The recovery that she had in mind.
    recovered_at: Option<UnixMillis>,
}

/// What the nodes were told, and the most that it allows. It never reads the registry.
#[derive(Default)]
struct Told {
    answers: Vec<Said>,
    answers_at_point: Vec<Said>,
    recovered_at: Option<UnixMillis>,
    accepted_since: Option<UnixMillis>,
}

impl Told {
    fn is_revoked(&self) -> bool {
        let is_final =
            |said: &Said| matches!(said.status, Some(CertificateStatus::Revoked | CertificateStatus::Superseded));
        self.answers.iter().any(is_final)
    }

    fn newest(&self, status: CertificateStatus) -> Option<UnixMillis> {
        self.answers.iter().filter(|said| said.status == Some(status)).map(|said| said.this_update).max()
    }

    /// Returns what a recovery must keep: all but the good answers and the holds that they have released.
    fn revocations(&self) -> Vec<Said> {
        let is_kept = |said: &&Said| said.status != Some(CertificateStatus::Good) && !self.is_released(**said);
        self.answers.iter().filter(is_kept).copied().collect()
    }

    fn is_released(&self, said: Said) -> bool {
        said.status == Some(CertificateStatus::Held) && Some(said.this_update) < self.newest(CertificateStatus::Good)
    }

    /// Returns the good answers that no revocation, hold or recovery has overtaken.
    fn good(&self, stapled: Option<Said>) -> impl Iterator<Item = Said> {
        self.answers.iter().copied().chain(stapled).filter(|said| {
            let dated = Some(said.this_update);
            said.status == Some(CertificateStatus::Good)
                && !self.is_revoked()
                && dated >= self.newest(CertificateStatus::Held)
                && (dated > self.recovered_at || self.accepted_since.is_some_and(|since| since <= said.this_update))
        })
    }
}

struct Sequence<'a> {
    cluster: Cluster,
    dice: Dice,
    counts: &'a mut Counts,
    told: Told,
    /// All that the coordinator has ever got.
    answers: Vec<Answer>,
    acceptances: Vec<Acceptance>,
    session: Option<SessionId>,
    /// True if an old hold has taken away a login or a session.
    is_stopped: bool,
    steps: Vec<String>,
}

/// Runs one sequence. Returns the first harm, with the steps that led to it.
pub(super) fn search(
    scenes: &mut Scenes,
    size: Size,
    dice: Dice,
    counts: &mut Counts,
) -> Result<Option<(Harm, Vec<String>)>> {
    let mut sequence = Sequence::begin(scenes, size, dice, counts)?;
    let moves = Vec::from_iter(Move::WEIGHTS.into_iter().flat_map(|(one, weight)| std::iter::repeat_n(one, weight)));
    for _ in 0..MOVES {
        let next = one_of(&mut sequence.dice, &moves);
        sequence.cluster.now = sequence.cluster.now.plus(SECOND);
        let is_taken = sequence.make(next)?;
        sequence.counts.answers.entry(next).or_default().add(is_taken);
        sequence.steps.push(format!("{next:?} at {}: {is_taken}", sequence.cluster.now));
        if let Some((harm, how)) = sequence.harm()? {
            sequence.steps.push(how);
            return Ok(Some((harm, sequence.steps)));
        }
    }
    Ok(None)
}

impl<'a> Sequence<'a> {
    fn begin(scenes: &mut Scenes, size: Size, dice: Dice, counts: &'a mut Counts) -> Result<Self> {
        let mut cluster = scenes.open(Stage::InService, size, Origin::Current)?;
        cluster.order(OrderCommand::SetStatusSources { sources: vec![CAST.card_ca.ocsp_source()] })?;
        // Sessions may rely on the cards' last CRL while it is fresh.
        cluster.now = cluster.now.plus(cluster.record.policy.crl_age_millis_max);
        cluster.load_crls()?;
        cluster.store_point()?;
        Ok(Self {
            cluster,
            dice,
            counts,
            told: Told::default(),
            answers: Vec::new(),
            acceptances: Vec::new(),
            session: None,
            is_stopped: false,
            steps: Vec::new(),
        })
    }

    /// Returns true if the move took effect.
    fn make(&mut self, next: Move) -> Result<bool> {
        let kept = self.dice.pick(&self.answers).cloned();
        Ok(match next {
            Move::Ask => {
                let answer = self.ask();
                self.dice.permille(500) && self.bring(answer)?
            }
            Move::Bring => kept.map_or(Ok(false), |answer| self.bring(answer))?,
            Move::LogIn => {
                let stapled = kept.filter(|_| self.dice.permille(700));
                self.log_in(stapled)
            }
            Move::LogInLate => {
                let good = self.answers.iter().rfind(|answer| answer.said.status == Some(CertificateStatus::Good));
                let Some(answer) = good.cloned() else { return Ok(false) };
                self.wait_until(self.login_end(answer.said))?;
                let is_open = self.log_in(Some(answer));
                self.cluster.now = self.cluster.now.plus(SECOND);
                is_open
            }
            Move::Sign => self.signs()?,
            Move::Wait => {
                let millis = one_of(&mut self.dice, &[HOUR, 2 * HOUR, DAY]);
                self.wait_until(self.cluster.now.plus(millis))?;
                true
            }
            Move::StorePoint => {
                // A site may not open two points in a short time.
                let is_stored = self.cluster.store_point().is_ok();
                if is_stored {
                    self.told.answers_at_point = self.told.revocations();
                }
                is_stored
            }
            Move::Recover => {
                self.cluster.recover()?;
                self.told.answers.clone_from(&self.told.answers_at_point);
                self.told.recovered_at = Some(self.cluster.now);
                self.told.accepted_since = None;
                true
            }
            Move::Accept => {
                let since = self.cluster.now.minus(one_of(&mut self.dice, &[HOUR, DAY]));
                let order = self.cluster.approve(self.cluster.acceptance(since))?;
                let acceptance = Acceptance { order, since, recovered_at: self.told.recovered_at };
                self.steps.push(format!("an operator accepts answers since {since}"));
                self.acceptances.push(acceptance.clone());
                self.dice.permille(500) && self.bring_order(acceptance)
            }
            Move::BringOrder => self.dice.pick(&self.acceptances).cloned().is_some_and(|one| self.bring_order(one)),
        })
    }

    fn ask(&mut self) -> Answer {
        use CertificateStatus::{Good, Held, Revoked, Superseded};

        // After a final revocation, most moves are refused.
        let statuses: &[_] = if self.dice.permille(80) { &[Revoked, Superseded] } else { &[Good, Good, Held] };
        let status = one_of(&mut self.dice, statuses);
        let now = self.cluster.now;
        let this_update = now.minus(one_of(&mut self.dice, &[0, 0, LAG]));
        let next_update = one_of(&mut self.dice, &[None, Some(now.plus(HOUR)), Some(now.plus(7 * DAY))]);
        let mut answer = Answer::new(&CAST.doctors_card, status, this_update, next_update);
        if self.dice.permille(100) {
            answer.said.status = None;
            answer.signed.answer = Answer::new(&CAST.groups_card, status, this_update, next_update).signed.answer;
        }
        self.answers.push(answer.clone());
        answer
    }

    fn bring(&mut self, Answer { said, signed }: Answer) -> Result<bool> {
        self.steps.push(format!("the coordinator brings {said:?}"));
        let access = |sequence: &Self| anyhow::Ok((sequence.would_log_in(None), sequence.signs()?));
        let before = if self.told.is_released(said) { Some(access(self)?) } else { None };
        let is_taken = self.cluster.log(Command::CardStatus(signed)).is_ok();
        // A refusal is no excuse for overlooking a revocation or a fresh hold.
        let must_count = match said.status {
            Some(CertificateStatus::Revoked | CertificateStatus::Superseded) => true,
            Some(CertificateStatus::Held) => self.cluster.now <= self.login_end(said),
            Some(CertificateStatus::Good) | None => false,
        };
        self.told.answers.extend((is_taken || must_count).then_some(said));
        if let Some(before) = before {
            self.is_stopped = before != access(self)?;
        }
        Ok(is_taken)
    }

    fn bring_order(&mut self, Acceptance { order, since, recovered_at }: Acceptance) -> bool {
        let is_taken = self.cluster.log(Command::Order(order)).is_ok();
        if is_taken && recovered_at == self.told.recovered_at {
            self.told.accepted_since = Some(self.told.accepted_since.map_or(since, |earlier| earlier.min(since)));
        }
        is_taken
    }

    fn log_in(&mut self, stapled: Option<Answer>) -> bool {
        let said = stapled.as_ref().map(|answer| answer.said);
        self.steps.push(format!("the thief logs in with {said:?}"));
        let Ok(session) = open_session(&mut self.cluster, stapled.as_ref()) else { return false };
        self.told.answers.extend(said);
        self.session = Some(session);
        true
    }

    fn wait_until(&mut self, time: UnixMillis) -> Result<()> {
        self.cluster.now = self.cluster.now.max(time);
        self.cluster.load_crls()
    }

    fn signing_end(&self, said: Said) -> UnixMillis {
        said.this_update.plus(self.cluster.record.policy.crl_age_millis_max)
    }

    fn login_end(&self, said: Said) -> UnixMillis {
        said.next_update.map_or_else(|| self.signing_end(said), |next| next.min(self.signing_end(said)))
    }

    fn would_log_in(&self, stapled: Option<&Answer>) -> bool {
        open_session(&mut self.cluster.clone(), stapled).is_ok()
    }

    fn signs(&self) -> Result<bool> {
        let signs = |session| self.cluster.gives_signature(CAST.doctor.credential(), session, &CAST.doctors_key);
        self.session.map_or(Ok(false), signs)
    }

    /// Tries each login and signature that must be refused now.
    fn harm(&self) -> Result<Option<(Harm, String)>> {
        let now = self.cluster.now;
        if self.is_stopped {
            return Ok(Some((Harm::StopService, "a hold that was released has had an effect".to_owned())));
        }
        if self.told.good(None).all(|said| now > self.signing_end(said)) && self.signs()? {
            return Ok(Some((Harm::Sign, "the session still signs".to_owned())));
        }
        for stapled in self.answers.iter().map(Some).chain([None]) {
            let said = stapled.map(|answer| answer.said);
            if self.told.good(said).all(|said| now > self.login_end(said)) && self.would_log_in(stapled) {
                return Ok(Some((Harm::Sign, format!("the card still logs in, with {said:?}"))));
            }
        }
        Ok(None)
    }
}

fn open_session(cluster: &mut Cluster, stapled: Option<&Answer>) -> Result<SessionId> {
    let mut opening = cluster.opening(CAST.doctor.credential(), &CAST.doctors_card, DESK, &CAST.doctors_key);
    opening.ocsp = stapled.map(|answer| answer.signed.answer.clone());
    let session = opening.statement.session();
    cluster.log(Command::SessionOpened(opening)).map(|()| session)
}

impl Cluster {
    pub(super) const fn acceptance(&self, since: UnixMillis) -> OrderCommand {
        OrderCommand::AcceptAnswers { since, roster: self.record.roster_version }
    }
}

/// The shortest sequence against each rule, which a sample of random ones could miss.
#[cfg(test)]
mod tests {
    use CertificateStatus::{Good, Held, Revoked};
    use warifu_testkit::SeedTree;

    use super::super::stages::SIZES;
    use super::*;

    fn begin(counts: &mut Counts) -> Result<Sequence<'_>> {
        Sequence::begin(&mut Scenes::default(), SIZES[0], SeedTree::new(0).rng("answers", 0), counts)
    }

    impl Sequence<'_> {
        /// Returns an answer that is newer than all before it, and good for logins for an hour.
        fn answer(&mut self, status: CertificateStatus) -> Answer {
            self.cluster.now = self.cluster.now.plus(SECOND);
            Answer::new(&CAST.doctors_card, status, self.cluster.now, Some(self.cluster.now.plus(HOUR)))
        }
    }

    #[test]
    fn a_hold_counts_while_it_is_the_newest_answer_and_a_revocation_for_ever() -> Result<()> {
        let counts = &mut Counts::default();
        let mut sequence = begin(counts)?;
        let [good, hold, release, revocation, later] =
            [Good, Held, Good, Revoked, Good].map(|status| sequence.answer(status));
        assert!(sequence.log_in(Some(good.clone())));
        assert!(sequence.bring(hold.clone())?);
        assert!(!sequence.signs()? && !sequence.would_log_in(Some(&good)));
        let stolen = sequence.session;
        assert!(sequence.bring(release)?);
        assert!(!sequence.signs()?, "the release has revived a session");
        assert!(sequence.log_in(None) && sequence.session != stolen);
        sequence.bring(hold)?;
        assert!(sequence.signs()? && sequence.would_log_in(None));
        assert!(sequence.bring(revocation)?);
        assert!(!sequence.signs()? && !sequence.would_log_in(Some(&later)));
        Ok(())
    }

    #[test]
    fn logins_end_at_the_next_update_and_signatures_at_the_age_limit() -> Result<()> {
        let counts = &mut Counts::default();
        let mut sequence = begin(counts)?;
        let now = sequence.cluster.now.plus(SECOND);
        sequence.wait_until(now)?;
        let limit = now.plus(2 * HOUR);
        let dated = limit.minus(sequence.cluster.record.policy.crl_age_millis_max);
        assert!(sequence.log_in(Some(Answer::new(&CAST.doctors_card, Good, dated, Some(now.plus(HOUR))))));
        for (time, logs_in, signs) in [
            (now.plus(HOUR), true, true),
            (now.plus(HOUR + SECOND), false, true),
            (limit, false, true),
            (limit.plus(SECOND), false, false),
        ] {
            sequence.cluster.now = time;
            assert_eq!((sequence.would_log_in(None), sequence.signs()?), (logs_in, signs), "at {time}");
        }
        Ok(())
    }

    #[test]
    fn a_good_answer_from_before_a_recovery_needs_an_order_for_that_recovery() -> Result<()> {
        let counts = &mut Counts::default();
        let mut sequence = begin(counts)?;
        let [older, good] = [Good, Good].map(|status| sequence.answer(status));
        let accept = |cluster: &mut Cluster| cluster.approve(cluster.acceptance(good.said.this_update));
        sequence.cluster.recover()?;
        assert!(!sequence.would_log_in(Some(&good)));
        let order = accept(&mut sequence.cluster)?;
        sequence.cluster.log(Command::Order(order))?;
        assert!(sequence.would_log_in(Some(&good)) && !sequence.would_log_in(Some(&older)));

        let withheld = accept(&mut sequence.cluster)?;
        sequence.cluster.store_point()?;
        sequence.cluster.now = sequence.cluster.now.plus(SECOND);
        sequence.cluster.recover()?;
        assert!(sequence.cluster.log(Command::Order(withheld)).is_err());
        assert!(!sequence.would_log_in(Some(&good)));
        let newer = sequence.answer(Good);
        assert!(sequence.would_log_in(Some(&newer)));
        Ok(())
    }
}
