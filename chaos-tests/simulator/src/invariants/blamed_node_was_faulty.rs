//! No honest node is blamed: no coordinator blames it for an invalid share, and no accusation in the log or
//! contradiction in a repair expels it from a ceremony. The exception is a node that does not prove its RSA partial
//! signature in time, which is excluded although it may be honest and merely late.

use warifu_core::registry::{CeremonyKind, CeremonyRecord, KeyReads as _, Registry as _, RepairRecord};
use warifu_protocol::{CeremonyId, Command, CredentialId, NodeId};

use super::{Fact, Ground, Invariant, Unshown};

#[derive(Debug, Default)]
pub(super) struct Promise;

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::Blamed { coordinator, site } if !ground.suspects.contains(site) => {
                Err(format!("{coordinator} blamed node {site}, which is honest"))
            }
            Fact::Committed { index, refused: None, command: Unshown(Some(command)), .. } => {
                let honest = expelled(command, ground).into_iter().find(|site| !ground.suspects.contains(site));
                honest.map_or(Ok(()), |site| {
                    Err(format!("entry {index} ({}) expels node {site}, which is honest", command.kind()))
                })
            }
            _ => Ok(()),
        }
    }
}

/// Whom a command that the log took has cost its part in a ceremony, as the state after it says.
fn expelled(command: &Command, ground: &Ground<'_>) -> Vec<NodeId> {
    match command {
        Command::CeremonyAccused(signed) => {
            let (accuser, body) = (signed.node, &signed.body);
            let Some(record) = ground.truth.ceremony(body.ceremony).ok().flatten() else { return Vec::new() };
            let is_out = |site: &NodeId| !record.participants.contains(site) && can_take_part(&record, *site, ground);
            [accuser, body.culprit].into_iter().filter(is_out).collect()
        }
        // The log takes an accusation in a repair only if the accused lied.
        Command::RepairAccused(signed) => vec![signed.body.part.node],
        Command::RepairCommitted(signed) => expelled_from(signed.body.ceremony, ground),
        _ => Vec::new(),
    }
}

/// Whoever has lost a share has nothing to refresh, and is left out for that as soon as a refresh begins again.
fn can_take_part(record: &CeremonyRecord, site: NodeId, ground: &Ground<'_>) -> bool {
    let stores = ground.truth.store_numbers().unwrap_or_default();
    let holds = |id: &CredentialId| {
        ground.truth.key_record(*id).ok().flatten().is_some_and(|key| stores.holds(&key.share_nodes, site))
    };
    record.kind == CeremonyKind::Generate || record.credentials.iter().all(holds)
}

fn expelled_from(repair: CeremonyId, ground: &Ground<'_>) -> Vec<NodeId> {
    let Some(record) = ground.truth.repair(repair).ok().flatten() else { return Vec::new() };
    let status = record.candidates.iter().zip(&record.demerits);
    status.filter(|(_, demerits)| **demerits == RepairRecord::EXPELLED).map(|(site, _)| *site).collect()
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;
    use warifu_core::registry::{Holding, MemoryStore, encode, key, table};
    use warifu_protocol::{
        Blob, BootId, CeremonyAccusation, Epoch, NodeSigned, RepairAccusation, RepairCommitments, RepairPart,
        RepairPartKind, UnixMillis,
    };

    const CEREMONY: CeremonyId = CeremonyId::new([1; 16]);

    fn said<T>(by: u8, body: T) -> NodeSigned<T> {
        NodeSigned { node: node(by), body, signature: Blob::default() }
    }

    #[test]
    fn an_honest_site_that_is_blamed_is_a_breach() {
        let blamed = |site| Fact::Blamed { coordinator: coordinator(), site: node(site) };
        assert_eq!(check_all::<Promise>(&[blamed(SUSPECT)]), Ok(()));
        assert!(check_all::<Promise>(&[blamed(1)]).is_err());
    }

    #[test]
    fn excluding_honest_site_by_accusation_is_breach() {
        let judge = |kind, holders: &[u8], accuser, culprit, participants: &[u8], is_refused: bool| {
            let (ceremony, culprit) = (CEREMONY, node(culprit));
            let body = CeremonyAccusation { ceremony, attempt: 1, culprit, credential: CREDENTIAL, round2: None };
            let accusation = Command::CeremonyAccused(said(accuser, body));
            let holding = |site: &u8| Holding { node: node(*site), store_number: 0 };
            let mut truth = with_credential(|record| record.share_nodes = holders.iter().map(holding).collect());
            truth.0.insert(key(table::CLUSTER, &[]), encode(&cluster_of(&[1, 2, 3, 4, SUSPECT])));
            let mut record = CeremonyRecord::opened(kind, vec![CREDENTIAL], Vec::new(), UnixMillis(0));
            (record.attempt, record.participants) = (2, participants.iter().map(|site| node(*site)).collect());
            truth.0.insert(key(table::CEREMONY, &[CEREMONY.as_ref()]), encode(&record));
            let fact = if is_refused { refused(7, &accusation) } else { logged(7, &accusation) };
            Promise.check(&fact, &ground(&truth))
        };
        let check = |accuser, culprit, participants: &[u8], is_refused| {
            judge(CeremonyKind::Generate, &[], accuser, culprit, participants, is_refused)
        };
        assert_eq!(check(SUSPECT, 1, &[1, 2, 3, 4], false), Ok(()), "the liar is left out");
        assert_eq!(check(1, SUSPECT, &[1, 2, 3, 4], false), Ok(()), "the liar is left out");
        assert_eq!(check(SUSPECT, 1, &[1, 2, 3, 4, SUSPECT], false), Ok(()), "all begin again");
        assert!(check(SUSPECT, 1, &[2, 3, 4, SUSPECT], false).is_err());
        assert!(check(1, SUSPECT, &[2, 3, 4, SUSPECT], false).is_err());
        assert_eq!(check(SUSPECT, 1, &[2, 3, 4, SUSPECT], true), Ok(()), "it was not in the ceremony before either");
        let refresh = |holders: &[u8]| judge(CeremonyKind::Refresh, holders, 1, SUSPECT, &[2, 3, 4], false);
        assert!(refresh(&[1, 2, 3, 4]).is_err());
        assert_eq!(refresh(&[2, 3, 4]), Ok(()), "it has lost its share");
    }

    #[test]
    fn an_honest_helper_that_is_expelled_from_a_repair_is_a_breach() {
        let accused = |by, whom| {
            let kind = RepairPartKind::Delta;
            let body = RepairPart { ceremony: CEREMONY, attempt: 1, to: node(by), kind, hashes: Vec::new() };
            Command::RepairAccused(said(by, RepairAccusation { part: said(whom, body), place: 0, scalar: [0; 32] }))
        };
        assert_eq!(check_all::<Promise>(&[logged(1, &accused(1, SUSPECT)), refused(2, &accused(SUSPECT, 1))]), Ok(()));
        assert!(check_all::<Promise>(&[logged(1, &accused(SUSPECT, 1))]).is_err());
        let committed = |demerits: [u32; 2]| {
            let record = RepairRecord {
                boot: BootId::new([1; 16]),
                receiver: node(3),
                store_number: 1,
                credentials: vec![(CREDENTIAL, Epoch(1))],
                candidates: vec![node(1), node(SUSPECT)],
                demerits: demerits.to_vec(),
                attempt: 2,
                helpers: Vec::new(),
                committed: Vec::new(),
                deadline: UnixMillis(0),
            };
            let mut truth = MemoryStore::default();
            truth.0.insert(key(table::REPAIR, &[CEREMONY.as_ref()]), encode(&record));
            let commitments = RepairCommitments { ceremony: CEREMONY, attempt: 1, commitments: Vec::new() };
            Promise.check(&logged(1, &Command::RepairCommitted(said(1, commitments))), &ground(&truth))
        };
        assert_eq!(committed([3, RepairRecord::EXPELLED]), Ok(()));
        assert!(committed([RepairRecord::EXPELLED, 0]).is_err());
    }
}
