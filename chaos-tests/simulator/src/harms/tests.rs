//! The quick sample of the search, and the checks that keep it meaningful.

use warifu_measure::outcome::Outcome as _;
use warifu_protocol::{Command, OrderCommand, Refusal};

use super::cluster::Cluster;
use super::doors::{Door, Signing};
use super::orders::Kind;
use super::second_enrolment::Disguise;
use super::table::{Count, Member, row};
use super::*;

/// The rows that no core decides: they need another organisation, a site's own disk, or silence.
const OUTSIDE_THE_CORES: [(&str, &str); 9] = [
    ("sign as a holder", "her revoked card and its PIN, and an OCSP responder's key †"),
    ("sign as a holder", "the CA, or a registrar whose CSRs the CA certifies unchecked †"),
    ("learn a key", "whoever had an imported or dealt key, or controls the machine that split it †"),
    ("erase evidence", "the t sites that made a signature †"),
    ("stop the service", "the CRL key †"),
    ("stop the service", "an OCSP responder's key †"),
    ("stop the service", "a registrar whose revocations the CA carries out unchecked †"),
    ("stop the service", "all coordinators, the network, or n − t + 1 sites †"),
    ("stop the service", "half of the sites †"),
];

#[test]
fn the_search_has_the_rows_of_the_security_page() -> Result<()> {
    let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../SECURITY.md"))?;
    let (_, section) = page.split_once("### The smallest group for each harm").context("the heading is gone")?;
    let table = section.lines().skip_while(|line| !line.starts_with('|')).take_while(|line| line.starts_with('|'));
    let mut harm = "";
    let rows = table.skip(2).map(|line| {
        let cells = Vec::from_iter(line.split('|').map(str::trim));
        harm = cells[1].split("**").nth(1).unwrap_or(harm);
        (harm, cells[2])
    });
    let (outside, inside): (Vec<_>, Vec<_>) = rows.partition(|(_, who)| who.ends_with('†'));
    assert_eq!(inside, Vec::from_iter(ROWS.iter().map(|row| (row.harm.title(), row.who))));
    assert_eq!(outside, OUTSIDE_THE_CORES);
    Ok(())
}

#[test]
fn no_group_that_is_one_member_short_does_harm() -> Result<()> {
    let report = search(&mut Scenes::default(), 0, shortfalls().len() as u64)?;
    assert!(report.passes(), "{report}");
    assert_eq!(report.counts.stages.len(), Stage::ALL.len(), "{report}");
    for door in Door::ALL {
        let mut tallies = report.counts.stages.values().filter_map(|doors| doors.get(&door));
        // A strict chain rightly takes nothing from most groups. A control shows that this door can open.
        let is_used = |tally: &report::Tally| tally.applied > 0 || door == Door::ServedChain;
        assert!(tallies.any(is_used), "nothing came through {door:?}\n{report}");
    }
    Ok(())
}

#[test]
fn no_recovery_takes_a_retention_rule_without_its_consents() -> Result<()> {
    let size = SIZES[0];
    let members = &[(Member::SecurityOfficer, Count::Two), (Member::Site, Count::BelowThreshold)];
    let group = row(Harm::EraseEvidence, "", members).group(size);
    let case =
        Case { size, stage: Stage::Recovery, origin: Origin::Current, group, watched: vec![Harm::EraseEvidence] };
    assert_eq!(sequences_to_harm(&mut Scenes::default(), &case, 2)?, None);
    Ok(())
}

/// A control shows that the same search succeeds at version 5.
#[test]
fn two_security_officers_collect_no_stores_in_a_legacy_cluster_at_version_6() -> Result<()> {
    let size = SIZES[0];
    let mut scenes = Scenes::default();
    let members = &[(Member::SecurityOfficer, Count::Two), (Member::Site, Count::BelowThreshold)];
    let group = row(Harm::LearnKey, "", members).group(size);
    let case = Case { size, stage: Stage::Unconverted, origin: Origin::Legacy1, group, watched: vec![Harm::LearnKey] };
    assert_eq!(sequences_to_harm(&mut scenes, &case, 2)?, None);
    Ok(())
}

/// The security officers are the control: with them, the same steps sign in her name.
#[test]
fn two_operators_cannot_enrol_the_doctor_a_second_time() -> Result<()> {
    let size = SIZES[0];
    let scene = Scenes::default().open(Stage::InService, size, Origin::Current)?;
    for disguise in [Disguise::NewKey, Disguise::RenamedNewcomer] {
        for (members, signs) in [
            (&[(Member::Operator, Count::Two), (Member::SecurityOfficer, Count::One)], false),
            (&[(Member::Operator, Count::Two), (Member::SecurityOfficer, Count::Two)], true),
        ] {
            let mut cluster = Cluster { group: row(Harm::Sign, "", members).group(size), ..scene.clone() };
            let mut dice = SeedTree::new(0).rng("orders", 0);
            let terminal = cluster.write(Kind::EnrolTerminal, scene.chain(), &mut dice)?.body.command;
            cluster.order(terminal)?;
            let outcome = cluster.enrol_again(disguise, &mut dice);
            assert_eq!(cluster.suffers(Harm::Sign)?, signs, "{disguise:?}: {outcome:?}");
            let refusal = outcome.err().and_then(|error| error.downcast::<Refusal>().ok());
            assert_eq!(refusal, (!signs).then_some(Refusal::LicenceTaken));
        }
    }
    Ok(())
}

/// A random sequence seldom keeps a mark for long, so these begin with one.
#[test]
fn a_marked_key_never_signs() -> Result<()> {
    use warifu_protocol::stop_reason::{CredentialStop, LeakedKey, OrderedReason};

    let size = SIZES[0];
    let members = &[(Member::Operator, Count::Two), (Member::SecurityOfficer, Count::Two)];
    let group = row(Harm::MarkedKeySigns, "", members).group(size);
    let mut scene = Cluster { group, ..Scenes::default().open(Stage::InService, size, Origin::Current)? };
    let leak = OrderedReason::Leak(LeakedKey::InUseAt(scene.now));
    scene.order(CredentialStop::Suspend.order(cast::CAST.doctor.credential(), Some(leak)))?;
    let mut dice = SeedTree::new(0).rng("orders", 0);
    for kind in Kind::ALL.iter().flat_map(|kind| [*kind; 4]) {
        let mut cluster = scene.clone();
        let body = cluster.write(kind, scene.chain(), &mut dice)?.body;
        let (order, _) = cluster.sign(body, &scene.record, Signing::Plain, &mut dice);
        if cluster.log(Command::Order(order)).is_ok() {
            assert!(!cluster.suffers(Harm::MarkedKeySigns)?, "after {kind:?}");
        }
    }
    Ok(())
}

#[test]
fn old_answers_give_a_revoked_card_no_more_time_than_crls() -> Result<()> {
    let (mut scenes, mut counts) = (Scenes::default(), Counts::default());
    for seed in 0..30 {
        let found = answers::search(&mut scenes, SIZES[0], SeedTree::new(seed).rng("answers", 0), &mut counts)?;
        assert!(found.is_none(), "seed {seed}: {found:#?}");
    }
    // A cluster that refused everything would pass too.
    assert!(counts.answers.values().all(|tally| tally.applied > 0), "{counts:?}");
    Ok(())
}

/// A recovery that fails by itself would refuse every order.
#[test]
fn the_doctor_signs_after_two_honest_recoveries() -> Result<()> {
    let mut cluster = Scenes::default().open(Stage::Recovery, SIZES[0], Origin::Current)?;
    cluster.take(stages::Step::EnrolFacility)?;
    cluster.take(stages::Step::SwitchKey)?;
    for _ in 0..2 {
        cluster.recover()?;
        for harm in Harm::ALL {
            assert!(!cluster.suffers(harm)?, "{harm:?}");
        }
    }
    Ok(())
}

#[test]
fn each_full_group_reaches_its_harm() -> Result<()> {
    let report = Report { controls: controls(&mut Scenes::default(), SIZES[0])?, ..Report::default() };
    assert!(report.passes(), "{report}");
    Ok(())
}

#[test]
fn no_row_has_a_member_to_spare() {
    for (row, missing) in shortfalls() {
        for size in SIZES {
            let group = row.group_without(missing, size, &mut SeedTree::new(0).rng("group", 0));
            assert!(!group.may(row.harm, size), "{} without {missing:?}", row.who);
        }
    }
}

/// An order that is refused for its form would test nothing.
#[test]
fn every_kind_of_order_is_applied_once_it_has_all_signatures() -> Result<()> {
    let size = SIZES[0];
    let everybody = &[
        (Member::Operator, Count::Two),
        (Member::SecurityOfficer, Count::Two),
        (Member::Site, Count::Threshold),
        (Member::Code, Count::One),
        (Member::Renewal, Count::One),
    ];
    let mut scenes = Scenes::default();
    let mut strict = scenes.open(Stage::InService, size, Origin::Current)?;
    strict.take(stages::Step::AllowAllKeys)?;
    let mut legacy = scenes.open(Stage::Conversion, size, Origin::Legacy1)?;
    Stage::Conversion.script(size).1.into_iter().take(size.sites.into()).try_for_each(|step| legacy.take(step))?;
    let group = row(Harm::Sign, "", everybody).group(size);
    let mut renewing = Cluster { group: group.clone(), ..scenes.open(Stage::Renewal, size, Origin::Current)? };
    renewing.list_card()?;
    let mut recovered = scenes.open(Stage::Recovery, size, Origin::Current)?;
    recovered.order(OrderCommand::SetStatusSources { sources: vec![cast::CAST.card_ca.ocsp_source()] })?;
    recovered.recover()?;
    let mut dice = SeedTree::new(0).rng("orders", 0);
    for kind in Kind::ALL.iter().copied() {
        let (scene, first) = match kind {
            Kind::MakeStrict => (&legacy, None),
            Kind::AcceptAnswers => (&recovered, None),
            Kind::Resume => (&strict, Some(Kind::Suspend)),
            Kind::WithdrawMark => (&strict, Some(Kind::StopWithReason)),
            Kind::DealNewKeys => (&strict, Some(Kind::NewRsaKeys)),
            Kind::CancelNextKey | Kind::SwitchKey | Kind::BindByHandover => (&renewing, None),
            _ => (&strict, None),
        };
        let mut attempt = || {
            let mut cluster = Cluster { group: group.clone(), ..scene.clone() };
            first.into_iter().chain([kind]).try_for_each(|kind| {
                let body = cluster.write(kind, scene.chain(), &mut dice)?.body;
                assert_eq!(Kind::of(&body.command), kind);
                let (order, consents) = cluster.sign(body, &scene.record, Signing::Plain, &mut dice);
                consents.into_iter().try_for_each(|consent| cluster.log(Command::ReplacementConsented(consent)))?;
                cluster.orders.push(order.clone());
                cluster.log(Command::Order(order))
            })
        };
        assert!((0..100).any(|_| attempt().is_ok()), "{kind:?}: {:?}", attempt());
    }
    Ok(())
}

#[test]
fn a_seed_determines_its_sequence() -> Result<()> {
    let mut scenes = Scenes::default();
    assert_eq!(search(&mut scenes, 1, 1)?.counts, search(&mut scenes, 1, 1)?.counts);
    Ok(())
}
