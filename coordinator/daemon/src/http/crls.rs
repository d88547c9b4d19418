//! Handlers that upload CRL sets and list the scopes of active CRLs.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use warifu_api::{CrlDetailsAnswer, CrlDetailsQuery, CrlPieceAnswer, Problem, RefusedCrl};
use warifu_pki::pinned_cas;
use warifu_protocol::limits::{CRL_SET_PIECE_BYTES, CRLS_PER_REPLY_MAX};
use warifu_protocol::wire::{Applied, CrlDetails, CrlPlace, CrlsTaken, Read};
use warifu_protocol::{Command, OrderId, Refusal, Sha256, SpkiHash};

use super::app::App;
use super::body::{Received, UnreadBody};
use super::caller::{Authority, Caller, Reader};
use super::problem_response::{Reply, malformed};

/// Uploads a piece of the CRL set that an applied order announced. Each CRL becomes active as soon as the piece that
/// completes it is applied.
#[utoipa::path(post, path = "/v1/crls/{order}/pieces/{piece}", tag = "ca", params(("order" = OrderId, Path), ("piece" = u32, Path)),
    request_body(content = warifu_api::schema::Binary, content_type = "application/octet-stream"),
    responses((status = 200, body = CrlPieceAnswer)))]
pub(super) async fn upload_crl_piece(
    State(app): State<Arc<App>>,
    caller: Caller<Authority>,
    Path((order, piece)): Path<(OrderId, u32)>,
    body: UnreadBody,
) -> Reply<CrlPieceAnswer> {
    let Received { value: bytes, .. } = body.bytes(&app, &caller.client, "application/octet-stream").await?;
    if bytes.is_empty() || bytes.len() > CRL_SET_PIECE_BYTES {
        return Err(malformed(format!(
            "a piece of a CRL set must have 1 to {CRL_SET_PIECE_BYTES} bytes, not {}",
            bytes.len()
        ))
        .into());
    }
    let proposed = app.nodes.log(Command::CrlChunk { order, index: piece, bytes: bytes.as_ref().into() }).await?;
    let answer =
        |next, active| CrlPieceAnswer { index: Some(proposed.index), next, active, unchanged: 0, refused: Vec::new() };
    let taken_before = |next| CrlPieceAnswer { index: None, ..answer(next, 0) };
    let answer = match proposed.outcome {
        Ok(Applied::CrlsTaken(CrlsTaken { next, active, unchanged, refused })) => {
            let refused =
                refused.iter().map(|(hash, refusal)| RefusedCrl { hash: *hash, problem: refusal.into() }).collect();
            CrlPieceAnswer { unchanged, refused, ..answer(next, active) }
        }
        // The order announced one CRL, whose pieces are of the same size.
        Ok(Applied::CrlExpected { next, .. }) => answer(Some(next), 0),
        Ok(_) => answer(None, 1),
        Err(Refusal::CrlChunkUnexpected { next: Some(next), .. }) if next > piece => taken_before(Some(next)),
        // An earlier attempt applied the last piece, but its response was lost.
        Err(Refusal::CrlChunkUnexpected { next: None, .. }) if proposed.after_unknown => taken_before(None),
        Err(refusal) => return Err(Problem::from(&refusal).into()),
    };
    if answer.next.is_none() {
        app.nodes.crls_brought.notify_one();
    }
    Ok(Json(answer))
}

/// Returns a page of the active CRLs with their scopes.
#[utoipa::path(get, path = "/v1/crls/details", tag = "registry", params(("after" = Option<String>, Query, pattern = "^[0-9a-f]{128}$")),
    responses((status = 200, body = CrlDetailsAnswer)))]
pub(super) async fn crl_details(
    State(app): State<Arc<App>>,
    _: Caller<Reader>,
    Query(CrlDetailsQuery { after }): Query<CrlDetailsQuery>,
) -> Reply<CrlDetailsAnswer> {
    let after = after
        .map(|after| {
            read_place(&after).ok_or_else(|| malformed("`after` must be the `next` value of the previous page"))
        })
        .transpose()?;
    let crls: Vec<CrlDetails> = app.nodes.read(Read::CrlsAfter(after)).await?.unwrap_or_default();
    let next =
        crls.last().filter(|_| crls.len() >= CRLS_PER_REPLY_MAX).map(|CrlDetails { place, .. }| place_text(*place));
    let crls = app.nodes.with_needs(crls).await;
    Ok(Json(CrlDetailsAnswer { crls, pinned: pinned_cas(&app.nodes.cluster()), next }))
}

fn place_text((issuer, series): CrlPlace) -> String {
    format!("{issuer}{series}")
}

fn read_place(text: &str) -> Option<CrlPlace> {
    let (issuer, series) = text.split_at_checked(2 * SpkiHash::LEN)?;
    Some((issuer.parse().ok()?, series.parse::<Sha256>().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_among_the_crls_is_read_as_it_was_written() {
        let place = (SpkiHash::new([0xab; 32]), Sha256::new([7; 32]));
        let text = place_text(place);
        assert_eq!(read_place(&text), Some(place));
        for wrong in ["", "ab", &text[1..], &format!("{text}0"), &"é".repeat(64)] {
            assert_eq!(read_place(wrong), None, "{wrong}");
        }
    }
}
