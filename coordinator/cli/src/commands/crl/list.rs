//! `warifu crl list`: the active CRLs, summarized to fit on one screen.

use std::collections::BTreeMap;

use serde::Serialize;
use warifu_api::{ActiveCrl, CrlDetailsAnswer};
use warifu_client::clock::now;
use warifu_pki::CrlIssuers;
use warifu_protocol::UnixMillis;

use crate::args::ConnectionArgs;
use crate::console::{Console, table};
use crate::error::CommandError;

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct ListArgs {
    /// List every CRL with its distribution points
    #[arg(long)]
    all: bool,
    /// List only stale CRLs (past their nextUpdate)
    #[arg(long, conflicts_with = "all")]
    stale: bool,
    #[command(flatten)]
    connection: ConnectionArgs,
}

#[derive(Serialize)]
struct Shown<'a> {
    crls: Vec<&'a ActiveCrl>,
}

pub(super) async fn list(args: &ListArgs, console: Console) -> Result<(), CommandError> {
    let client = args.connection.client()?;
    if console.is_json() && !args.all && !args.stale {
        console.data(&client.crls().await?, String::new);
        return Ok(());
    }
    let (answer, now) = (client.crls_and_cas().await?, now());
    if args.all || args.stale {
        let (issuers, stale) = judge(&answer, now);
        let shown = Shown { crls: if args.all { answer.crls.iter().collect() } else { stale } };
        console.data(&shown, || each(&issuers, &shown.crls));
    } else {
        console.data(&(), || by_ca(&answer, now));
    }
    Ok(())
}

/// Returns the CAs, and their CRLs that are stale and count.
fn judge(answer: &CrlDetailsAnswer, now: UnixMillis) -> (CrlIssuers, Vec<&ActiveCrl>) {
    let issuers = CrlIssuers::new(&answer.pinned, answer.crls.iter().map(|crl| crl.known(None)), now);
    let stale = issuers.stale(now).map(|position| &answer.crls[position]).collect();
    (issuers, stale)
}

/// A row for each CRL of CAs that have few, and one for each CA that has many.
fn by_ca(answer: &CrlDetailsAnswer, now: UnixMillis) -> String {
    let (issuers, all_stale) = judge(answer, now);
    let mut by_issuer = BTreeMap::<&str, Vec<&ActiveCrl>>::new();
    for crl in &answer.crls {
        by_issuer.entry(issuers.name(crl.issuer_key)).or_default().push(crl);
    }
    let (mut rows, mut notes) = (Vec::new(), Vec::new());
    for (issuer, crls) in by_issuer {
        if crls.len() <= FEW_MAX {
            rows.extend(crls.into_iter().map(|crl| row(&issuers, crl)));
            continue;
        }
        let range = |of: fn(&ActiveCrl) -> UnixMillis| {
            let (first, last) = (crls.iter().map(|crl| of(crl)).min(), crls.iter().map(|crl| of(crl)).max());
            format!("{} to {}", first.unwrap_or_default(), last.unwrap_or_default())
        };
        let revoked: u64 = crls.iter().map(|crl| crl.revoked).sum();
        rows.push([
            issuer.to_owned(),
            format!("{} CRLs", crls.len()),
            range(|crl| crl.this_update),
            range(|crl| crl.next_update),
            revoked.to_string(),
        ]);
        let stale = all_stale.iter().filter(|crl| crl.issuer_key == crls[0].issuer_key);
        let stale = Vec::from_iter(stale.map(|crl| crl.points.join(", ")));
        if !stale.is_empty() {
            let named = stale.iter().take(FEW_MAX).cloned().collect::<Vec<_>>().join("; ");
            notes.push(format!("{} CRL(s) of {issuer} are stale (`--stale` shows all): {named}", stale.len()));
        }
    }
    let shown = table(["issuer", "number", "this update", "next update", "revoked"], rows);
    [vec![shown], notes].concat().join("\n")
}

fn each(issuers: &CrlIssuers, crls: &[&ActiveCrl]) -> String {
    let rows = crls.iter().map(|crl| {
        let [issuer, number, this_update, next_update, revoked] = row(issuers, crl);
        [issuer, crl.points.join(", "), number, this_update, next_update, revoked]
    });
    table(["issuer", "distribution point", "number", "this update", "next update", "revoked"], rows)
}

fn row(issuers: &CrlIssuers, crl: &ActiveCrl) -> [String; 5] {
    [
        issuers.name(crl.issuer_key).to_owned(),
        crl.number.clone(),
        crl.this_update.to_string(),
        crl.next_update.to_string(),
        crl.revoked.to_string(),
    ]
}

/// The most CRLs of one CA that get a row each.
const FEW_MAX: usize = 8;

#[cfg(test)]
mod tests {
    use warifu_protocol::crl_status::PinnedCa;
    use warifu_protocol::limits::CRL_ABANDONED_MILLIS;
    use warifu_protocol::{Sha256, SpkiHash};

    use super::*;

    fn crl(issuer: &str, number: u64, next_update: u64) -> ActiveCrl {
        ActiveCrl {
            issuer: issuer.to_owned(),
            issuer_key: SpkiHash::new([issuer.len() as u8; 32]),
            points: vec![format!("http://ca.example/{number}")],
            number: number.to_string(),
            hash: Sha256::new([1; 32]),
            this_update: UnixMillis(1_000),
            next_update: UnixMillis(next_update),
            revoked: 5,
            needed: false,
        }
    }

    fn cards(key: u8) -> PinnedCa {
        PinnedCa {
            key: SpkiHash::new([key; 32]),
            subject: "CN=Cards".to_owned(),
            not_before: UnixMillis(0),
            not_after: UnixMillis(9 * CRL_ABANDONED_MILLIS),
            signing: false,
            ocsp: false,
        }
    }

    #[test]
    fn ca_with_many_crls_has_one_row_naming_stale_ones() {
        let mut crls: Vec<ActiveCrl> = (0..1_740).map(|number| crl("CN=Cards", number, 9_000)).collect();
        crls.push(crl("CN=Doctors", 77, 9_000));
        crls.push(crl("CN=Cards", 4_711, 2_000));
        let mut answer = CrlDetailsAnswer { crls, pinned: vec![cards(8)], next: None };
        let text = by_ca(&answer, UnixMillis(5_000));
        assert!(text.lines().count() < 10, "{text}");
        for part in ["1741 CRLs", "8705", "77", "1 CRL(s) of CN=Cards are stale", "http://ca.example/4711"] {
            assert!(text.contains(part), "{part}: {text}");
        }

        // The CA has a second key, whose CRL alone is still renewed.
        let (later, next) = (UnixMillis(9_000 + 2 * CRL_ABANDONED_MILLIS), cards(0xab));
        let dates = format!("valid from {} to {}", next.not_before, next.not_after);
        answer.crls.push(ActiveCrl { issuer_key: next.key, ..crl("CN=Cards", 1, later.0) });
        answer.pinned.push(next);
        let text = by_ca(&answer, later);
        let stale = format!("1741 CRL(s) of CN=Cards (key 08080808, {dates}) are stale");
        for part in [stale, format!("CN=Cards (key abababab, {dates})")] {
            assert!(text.contains(&part), "{part}: {text}");
        }
    }

    #[test]
    fn stale_crls_are_those_that_somebody_needs() {
        let now = UnixMillis(2 * CRL_ABANDONED_MILLIS);
        let needed = ActiveCrl { needed: true, ..crl("CN=Cards", 2, 9_000) };
        let crls = vec![crl("CN=Cards", 1, 9_000), needed.clone(), crl("CN=Cards", 3, now.0)];
        let mut answer = CrlDetailsAnswer { crls, pinned: vec![cards(8)], next: None };
        assert_eq!(judge(&answer, now).1, [&needed]);
        answer.pinned[0].ocsp = true;
        assert_eq!(judge(&answer, now).1, Vec::<&ActiveCrl>::new());
    }
}
