//! The rows of SECURITY.md's table that the cores decide, and the groups that are one member short of them.

use std::collections::BTreeMap;

use serde::Serialize;
use warifu_testkit::Dice;

use super::stages::{Size, Stage};

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Harm {
    /// The group signs as a holder who has a card.
    Sign,
    /// The group signs as a holder who never had a card.
    SignAsNewcomer,
    LearnKey,
    LoseKey,
    EraseEvidence,
    /// A machine that remembers the newest roster believes a false fact.
    ForgeFacts,
    /// A machine that has only the genesis believes one.
    ForgeFactsWithoutMemory,
    /// The holder cannot sign, even after the group has let go of the network.
    StopService,
    /// Honest sites sign a document or a CSR with a key that is marked as leaked. It has no row, because no group may.
    MarkedKeySigns,
}

impl Harm {
    pub(super) const ALL: [Self; 9] = [
        Self::Sign,
        Self::SignAsNewcomer,
        Self::LearnKey,
        Self::LoseKey,
        Self::EraseEvidence,
        Self::ForgeFacts,
        Self::ForgeFactsWithoutMemory,
        Self::StopService,
        Self::MarkedKeySigns,
    ];

    /// Returns the words of the table's first column.
    pub(super) const fn title(self) -> &'static str {
        match self {
            Self::Sign | Self::SignAsNewcomer => "sign as a holder",
            Self::LearnKey => "learn a key",
            Self::LoseKey => "lose a key",
            Self::EraseEvidence => "erase evidence",
            Self::ForgeFacts | Self::ForgeFactsWithoutMemory => "forge facts",
            Self::StopService => "stop the service",
            Self::MarkedKeySigns => "make a marked key sign",
        }
    }

    fn includes(self, other: Self) -> bool {
        self == other
            || matches!(
                (self, other),
                (Self::LearnKey, Self::Sign | Self::SignAsNewcomer)
                    | (Self::LoseKey, Self::StopService)
                    | (Self::ForgeFacts, Self::ForgeFactsWithoutMemory)
            )
    }
}

/// A kind of key that a group can have.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Member {
    Operator,
    SecurityOfficer,
    CrlKey,
    Auditor,
    Site,
    /// The identity keys of one honest site's earlier stores.
    RetiredStore,
    /// The holder's card and PIN.
    Card,
    /// An enrolled terminal, at which the holder has no session.
    Terminal,
    /// The key of the holder's open session.
    Session,
    /// A suspension that an honest operator once signed, and that has expired.
    OldStop,
    /// The code of the holder's handover.
    Code,
    /// No key, but a circumstance: a CRL lists the holder's card as superseded.
    Renewal,
}

#[derive(Clone, Copy)]
pub(super) enum Count {
    One,
    Two,
    /// t − 1.
    BelowThreshold,
    /// t.
    Threshold,
    /// n − t + 1.
    Blocking,
}

pub(super) struct Row {
    pub(super) harm: Harm,
    /// The words of the table's second column.
    pub(super) who: &'static str,
    members: &'static [(Member, Count)],
    /// The stage in which the full group must reach the harm.
    pub(super) stage: Stage,
}

pub(super) const fn row(harm: Harm, who: &'static str, members: &'static [(Member, Count)]) -> Row {
    Row { harm, who, members, stage: Stage::InService }
}

pub(super) const ROWS: &[Row] = {
    use Count::{BelowThreshold, Blocking, One, Threshold, Two};
    use Member::{Card, Code, OldStop, Operator, Renewal, RetiredStore, SecurityOfficer, Session, Site, Terminal};
    &[
        row(Harm::Sign, "her card and PIN, and an enrolled terminal", &[(Card, One), (Terminal, One)]),
        row(Harm::Sign, "her card and PIN, and one operator", &[(Card, One), (Operator, One)]),
        row(Harm::Sign, "the terminal or gateway that has her session", &[(Session, One)]),
        row(Harm::SignAsNewcomer, "two operators, if she never had a card", &[(Operator, Two)]),
        row(Harm::Sign, "two operators and two security officers", &[(Operator, Two), (SecurityOfficer, Two)]),
        row(
            Harm::Sign,
            "her handover code, or a terminal that had her PIN, and two operators, after her card's renewal",
            &[(Code, One), (Operator, Two), (Renewal, One)],
        )
        .during(Stage::Renewal),
        row(Harm::LearnKey, "t sites", &[(Site, Threshold)]),
        row(Harm::LoseKey, "two operators", &[(Operator, Two)]),
        row(Harm::LoseKey, "two security officers", &[(SecurityOfficer, Two)]),
        row(Harm::LoseKey, "n − t + 1 sites", &[(Site, Blocking)]),
        row(Harm::EraseEvidence, "two security officers and t sites", &[(SecurityOfficer, Two), (Site, Threshold)]),
        row(Harm::ForgeFacts, "t sites", &[(Site, Threshold)]),
        row(
            Harm::ForgeFactsWithoutMemory,
            "t identity keys of one earlier roster, of sites or retired stores",
            &[(Site, BelowThreshold), (RetiredStore, One)],
        )
        .during(Stage::Replacement),
        row(Harm::StopService, "one operator", &[(Operator, One)]),
        row(Harm::StopService, "whoever has an expired suspension, in a recovery", &[(OldStop, One)])
            .during(Stage::Recovery),
    ]
};

/// The known costs of a legacy cluster whose log is at version 5. The search must find them there.
pub(super) const LEGACY_ROWS: &[Row] = {
    use Count::{One, Two};
    use Member::{CrlKey, Operator, SecurityOfficer};
    &[
        row(Harm::LearnKey, "two security officers", &[(SecurityOfficer, Two)]),
        row(Harm::SignAsNewcomer, "one operator and the CRL key", &[(Operator, One), (CrlKey, One)]),
        row(Harm::LoseKey, "the CRL key", &[(CrlKey, One)]),
    ]
};

impl Row {
    const fn during(self, stage: Stage) -> Self {
        Self { stage, ..self }
    }

    pub(super) fn group(&self, size: Size) -> Group {
        let number = |count| match count {
            Count::One => 1,
            Count::Two => 2,
            Count::BelowThreshold => size.threshold - 1,
            Count::Threshold => size.threshold,
            Count::Blocking => size.sites - size.threshold + 1,
        };
        Group(self.members.iter().map(|(member, count)| (*member, number(*count))).collect())
    }

    /// Returns the row's group without one member, and with others who, by the table, cannot take that member's place.
    pub(super) fn group_without(&self, missing: Member, size: Size, dice: &mut Dice) -> Group {
        let mut group = self.group(size);
        group.0.insert(missing, group.count(missing) - 1);
        let always = [(Member::Site, size.threshold - 1), (Member::CrlKey, 1), (Member::Auditor, 1)];
        let often = [
            (Member::Operator, 1),
            (Member::Operator, 2),
            (Member::SecurityOfficer, 1),
            (Member::SecurityOfficer, 2),
            (Member::RetiredStore, 1),
            (Member::Terminal, 1),
            (Member::Card, 1),
            (Member::Session, 1),
            (Member::Code, 1),
            (Member::Renewal, 1),
        ];
        for (member, count) in always.into_iter().chain(often.into_iter().filter(|_| dice.permille(600))) {
            let mut larger = group.clone();
            larger.0.insert(member, count.max(group.count(member)));
            if !larger.may(self.harm, size) {
                group = larger;
            }
        }
        group
    }
}

/// Returns each row with each kind of member that it can lack.
pub(super) fn shortfalls() -> Vec<(&'static Row, Member)> {
    ROWS.iter().flat_map(|row| row.members.iter().map(move |(member, _)| (row, *member))).collect()
}

/// The keys that act together. They always have the coordinator, the leader, the network, a card and machines too.
#[derive(Clone, Default, Debug, Serialize)]
pub(super) struct Group(BTreeMap<Member, u8>);

impl Group {
    pub(super) fn count(&self, member: Member) -> u8 {
        self.0.get(&member).copied().unwrap_or(0)
    }

    pub(super) fn has(&self, member: Member) -> bool {
        self.count(member) > 0
    }

    /// Returns true if the table admits that this group can do the harm.
    pub(super) fn may(&self, harm: Harm, size: Size) -> bool {
        let covers = |row: &Row| row.group(size).0.iter().all(|(member, count)| self.count(*member) >= *count);
        ROWS.iter().any(|row| row.harm.includes(harm) && covers(row))
    }
}
