//! Members that lack shares get them from others.

use warifu_threshold::rsa::{RepairError, RepairShare, Shares, SharesError, SignError};

use crate::cluster::{Cluster, key, members, set};

#[test]
fn member_signs_after_repair_of_all_its_shares() {
    let mut cluster = Cluster::import(key(0), members(3, 5), 1);
    let repaired = cluster.repaired(4);
    assert_eq!(*repaired.encode(), *cluster.shares[&4].encode());
    cluster.shares.insert(4, Shares::read_back(&repaired.encode(), &cluster.state).unwrap().0);
    cluster.sign(set(&[3, 4, 5]), b"m").unwrap();
}

#[test]
fn wrong_share_is_replaced_from_another_helper() {
    let cluster = Cluster::import(key(0), members(2, 4), 1);
    let mut repaired = Shares::empty(&cluster.state, 1).unwrap();
    let (wanted, other) = (set(&[1, 2, 3]), set(&[1, 2, 4]));
    let sent = cluster.shares[&2].for_repair(&cluster.state, set(&[1]), 1, other).unwrap();
    assert_eq!(repaired.repair(&cluster.state, wanted, &sent), Err(RepairError::WrongShare(wanted)));
    let short = RepairShare::decode(&[1; 211]).unwrap();
    assert_eq!(repaired.repair(&cluster.state, wanted, &short), Err(RepairError::WrongShare(wanted)));
    assert_eq!(
        repaired.repair(&cluster.state, set(&[2, 3, 4]), &sent),
        Err(RepairError::NotHeld { site: 1, set: set(&[2, 3, 4]) })
    );
    assert_eq!(repaired.check(&cluster.state).unwrap().len(), 3);
    repaired.repair(&cluster.state, other, &sent).unwrap();
    assert_eq!(repaired.check(&cluster.state).unwrap(), [wanted, set(&[1, 3, 4])]);
}

#[test]
fn a_site_with_a_damaged_share_keeps_the_others() {
    let cluster = Cluster::import(key(0), members(2, 3), 1);
    let mut stored = cluster.shares[&3].encode();
    *stored.last_mut().unwrap() ^= 1;
    let lacking = vec![set(&[2, 3])];
    assert_eq!(Shares::read_back(&stored, &cluster.state).err(), Some(SharesError::Lacking(lacking.clone())));
    let mut read = Shares::decode(&stored).unwrap();
    assert_eq!(read.check(&cluster.state).unwrap(), lacking);
    // It signs still with those that use the damaged share themselves.
    assert_eq!(read.part(&cluster.state, set(&[1, 3]), b"m"), Err(SignError::Lacking(lacking[0])));
    read.part(&cluster.state, set(&[2, 3]), b"m").unwrap();
    let sent = cluster.shares[&2].for_repair(&cluster.state, set(&[3]), 3, lacking[0]).unwrap();
    read.repair(&cluster.state, lacking[0], &sent).unwrap();
    assert_eq!(*read.encode(), *cluster.shares[&3].encode());
}
