//! Sets of CRLs: the order, then their pieces, one after the other.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use warifu_api::{ApiClient, ApiError, CrlPieceAnswer, OrderAnswer, ProblemCode, RefusedCrl};
use warifu_pki::Crl;
use warifu_protocol::canonical::sha256;
use warifu_protocol::wire::Applied;
use warifu_protocol::{CrlSet, OrderCommand, OrderId, Sha256};

use super::error::OrderError;
use super::faults::{CrlFault, RequestFault};
use super::file::OrderFile;
use super::send::send_order;

/// Submits an order that announces CRLs, then the CRLs, which are concatenated in `der`. A repeated call resumes where
/// the log is.
///
/// # Errors
/// [`OrderError::Unfit`] for other CRLs than the order names, before anything is sent; [`OrderError::CrlsRefused`] when
/// some are refused.
pub(crate) async fn submit_set(client: &ApiClient, order: &OrderFile, der: &[u8]) -> Result<OrderAnswer, OrderError> {
    let ders = CrlSet::objects(der).unwrap_or_default();
    let set = CrlSet::pack(ders.iter().copied());
    if !is_announced(&order.0.body.command, &set) {
        return Err(RequestFault::OtherCrls.into());
    }
    send_order(client, order).await?;
    let (mut piece, mut index, mut refused) = (0, None, Vec::new());
    while let Some(bytes) = set.pieces().get(piece as usize) {
        let answer = match upload(client, order.0.body.id, piece, bytes).await {
            // The set was submitted before, or the response to its last piece was lost.
            Err(ApiError::Problem(problem))
                if problem.is(ProblemCode::CrlChunkUnexpected) && are_active(client, &ders).await? =>
            {
                break;
            }
            answer => answer?,
        };
        index = answer.index.or(index);
        refused.extend(answer.refused);
        match answer.next {
            Some(next) => piece = next.max(piece + 1),
            None => break,
        }
    }
    let taken = ders.len().saturating_sub(refused.len());
    drop_superseded(&ders, &mut refused);
    if refused.is_empty() {
        return Ok(OrderAnswer { index, applied: Applied::CrlActive, stop: None });
    }
    Err(OrderError::CrlsRefused { taken, refused: refused.into_iter().map(|one| fault(&ders, one)).collect() })
}

/// Drops the refusals of CRLs that a newer CRL of the same set supersedes. A directory of CRLs often has both, and the
/// nodes process them in any order.
fn drop_superseded(ders: &[&[u8]], refused: &mut Vec<RefusedCrl>) {
    if refused.iter().all(|one| !one.problem.is(ProblemCode::CrlOlder)) {
        return;
    }
    let crls: BTreeMap<Sha256, Crl> =
        ders.iter().filter_map(|der| Crl::parse(der).ok()).map(|crl| (crl.hash(), crl)).collect();
    let failed: BTreeSet<Sha256> = refused.iter().map(|one| one.hash).collect();
    let mut newest = BTreeMap::new();
    for (_, crl) in crls.iter().filter(|(hash, _)| !failed.contains(hash)) {
        let number = newest.entry(crl.series()).or_insert_with(|| crl.number());
        *number = crl.number().max(*number);
    }
    refused.retain(|one| {
        let older = crls.get(&one.hash).filter(|_| one.problem.is(ProblemCode::CrlOlder));
        older.is_none_or(|older| newest.get(&older.series()).is_none_or(|number| *number <= older.number()))
    });
}

fn is_announced(command: &OrderCommand, set: &CrlSet) -> bool {
    matches!((command, set.announce(Vec::new())), (OrderCommand::UpdateCrls { pieces, .. }, OrderCommand::UpdateCrls { pieces: found, .. }) if *pieces == found)
}

/// Sends a piece until the cluster has it. Elections and a busy log are temporary.
async fn upload(client: &ApiClient, order: OrderId, piece: u32, bytes: &[u8]) -> Result<CrlPieceAnswer, ApiError> {
    let until = Instant::now() + PIECE_DEADLINE;
    loop {
        match client.upload_crl_piece(order, piece, bytes.to_vec()).await {
            Err(ApiError::Problem(problem)) if problem.retry_after_seconds.is_some() && Instant::now() < until => {}
            Err(ApiError::Unreachable { .. } | ApiError::Deadline { .. }) if Instant::now() < until => {}
            answer => return answer,
        }
        tokio::time::sleep(PIECE_PAUSE).await;
    }
}

async fn are_active(client: &ApiClient, ders: &[&[u8]]) -> Result<bool, ApiError> {
    let active: BTreeSet<Sha256> = client.crl_details().await?.into_iter().map(|crl| crl.hash).collect();
    Ok(ders.iter().all(|der| active.contains(&Sha256::new(sha256(der)))))
}

fn fault(ders: &[&[u8]], RefusedCrl { hash, problem, .. }: RefusedCrl) -> CrlFault {
    let crl = ders.iter().find(|der| Sha256::new(sha256(der)) == hash).map(|der| Crl::parse(der));
    CrlFault { hash, crl, problem }
}

/// Names a CRL by its number, its issuer and, if it is partitioned, its distribution points.
#[must_use]
pub fn crl_name(crl: &Crl) -> String {
    let points = crl.scope().points();
    let of = if points.is_empty() { String::new() } else { format!(" for {}", points.join(", ")) };
    format!("number {} of {}{of}", crl.number(), crl.issuer())
}

/// Longer than an election takes.
const PIECE_DEADLINE: Duration = Duration::from_secs(60);
const PIECE_PAUSE: Duration = Duration::from_millis(500);

#[cfg(test)]
mod tests {
    use warifu_api::Problem;
    use warifu_protocol::{AnchorKind, Refusal};
    use warifu_testkit::{Ca, NOW};

    use super::*;

    #[test]
    fn older_crl_is_excused_by_accepted_newer_one() {
        let jpki = Ca::new(AnchorKind::JpkiUserAuthentication, "Card CA");
        let of_jpki = |number| jpki.crl(number, NOW, &[]);
        let other = Ca::new(AnchorKind::HpkiSigning, "Signing CA").crl(1, NOW, &[]);
        let all = [of_jpki(1), of_jpki(2), of_jpki(3), other];
        let ders: Vec<&[u8]> = all.iter().map(Vec::as_slice).collect();
        let older = || Problem::from(&Refusal::CrlOlder);
        let bad = || Problem::from(&Refusal::CrlRefused { reason: "forged".to_owned() });
        for (refused, left) in [
            (vec![(0, older()), (1, older())], vec![]),
            (vec![(0, older()), (3, older())], vec![3]),
            (vec![(0, older()), (2, bad())], vec![2]),
            (vec![(0, older()), (1, older()), (2, bad())], vec![0, 1, 2]),
        ] {
            let hash = |place: usize| Sha256::new(sha256(ders[place]));
            let mut refused =
                refused.into_iter().map(|(place, problem)| RefusedCrl { hash: hash(place), problem }).collect();
            drop_superseded(&ders, &mut refused);
            let found: Vec<Sha256> = refused.into_iter().map(|one| one.hash).collect();
            assert_eq!(found, left.iter().copied().map(hash).collect::<Vec<_>>());
        }
    }
}
