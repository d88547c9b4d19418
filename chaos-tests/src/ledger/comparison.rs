//! The ledger and the audit, side by side.

use std::collections::BTreeMap;

use anyhow::ensure;
use serde::Serialize;
use serde_json::{Value, json};

use super::book::Book;
use crate::report::Report;

pub(super) const REPORT: &str = "report --from yesterday --to now --out out";

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn sum(array: &Value) -> usize {
    items(array).filter_map(Value::as_u64).sum::<u64>() as usize
}

impl Report {
    pub(super) fn equal(&mut self, subject: &str, ledger: impl Serialize, audit: impl Serialize) {
        let (ledger, audit) = (json!(ledger), json!(audit));
        self.check(format!("{subject}: ledger {ledger}, audit {audit}"), ledger == audit);
    }

    pub(super) fn within(&mut self, subject: &str, least: usize, most: usize, audit: usize) {
        self.check(format!("{subject}: ledger {least} to {most}, audit {audit}"), (least..=most).contains(&audit));
    }

    /// Compares the report, the searches and the evidence. `not_met` are the criteria that this history fails.
    pub(super) async fn compare(&mut self, book: &Book, not_met: &str) -> anyhow::Result<()> {
        let ((code, signed), ledger) = (book.audit(REPORT).await?, &book.ledger);
        ensure!(signed["report"].is_object(), "no report: {signed}");
        std::fs::rename(book.path("out"), book.path(&format!("report-{}.html", warifu_client::clock::now().0)))?;
        let (facts, mut keys) = (&signed["report"]["facts"], [BTreeMap::<_, u64>::new(), BTreeMap::new()]);
        for (origin, state) in ledger.keys.values() {
            *keys[0].entry(format!("{origin} {state}")).or_default() += 1;
        }
        for group in items(&facts["keys"]["groups"]) {
            let name = ["origin", "state"].map(|field| group[field].as_str().unwrap_or_default()).join(" ");
            *keys[1].entry(name).or_default() += group["keys"].as_u64().unwrap_or_default();
        }
        let (activity, count) = (&facts["activity"], |table: &str, kind: &str| {
            items(&facts[table]).filter(|one| one["kind"] == kind).count()
        });
        self.equal("keys", &keys[0], &keys[1]);
        self.equal("keys refreshed", ledger.refreshed.len(), &facts["keys"]["refreshed"]);
        self.equal("refreshes ordered", ledger.refresh_orders, &activity["refreshes"]["ordered"]);
        self.equal("bindings", ledger.bindings, items(&facts["bindings"]).count());
        self.equal("logins", ledger.logins.len(), sum(&activity["logins"]));
        self.equal("revocations by order", ledger.revocations, count("endings", "revocation"));
        self.equal("destructions", ledger.destructions, count("endings", "destruction"));
        let listings = items(&facts["supplement"]["listings"]).map(|one| &one["later_documents"]);
        self.equal("documents after each revocation by CRL", &ledger.listings, Vec::from_iter(listings));
        self.equal("backup files", ledger.backups.len(), count("incidents", "backed-up"));
        self.equal("changes of the cluster", ledger.changes, items(&facts["changes"]).count());
        self.equal("defects in the sample", 0, items(&facts["sample"]["defects"]).count());
        let in_state = |wanted| ledger.keys.values().filter(|(_, state)| *state == wanted).count();
        self.equal(
            "revoked keys that await destruction",
            in_state("revoked"),
            &facts["keys"]["destruction_unscheduled"],
        );
        self.equal("keys that a CRL has suspended", in_state("suspended"), &facts["supplement"]["listed_keys"]);
        self.equal("cards", ledger.bindings - ledger.destructions, &facts["keys"]["cards"]);
        let faults =
            ["without_dual_control", "repeated_holders", "repeated_keys", "unreadable_certificates", "expired"];
        self.equal("faulty keys", [0; 5], faults.map(|name| &facts["keys"][name]));
        self.equal("active and stale CRLs", [2, 0], ["active", "stale"].map(|name| &facts["crls"][name]));
        self.equal("starts", ledger.starts, &activity["starts"]);
        self.equal("restores", ledger.restores, count("incidents", "restored"));
        self.equal("all incidents", ledger.backups.len() + ledger.restores, items(&facts["incidents"]).count());
        // A second signer set raises the estimate, and a log that was not read lowers it.
        let documents = ledger.documents.len();
        self.within(
            "signatures, estimated",
            if code == 0 { documents } else { documents / 3 },
            2 * documents,
            sum(&activity["signatures"]),
        );
        let failed = items(&signed["report"]["criteria"]).filter(|one| one["status"] == "not-met");
        self.equal("criteria not met", not_met, Vec::from_iter(failed.filter_map(|one| one["id"].as_str())).join(" "));
        self.compare_searches(book).await
    }

    async fn compare_searches(&mut self, book: &Book) -> anyhow::Result<()> {
        let (ledger, rows) = (&book.ledger, book.search("--from yesterday").await?);
        let of_kind = |kind: &'static str| rows.iter().filter(move |row| row["kind"] == kind);
        for (kind, count) in [
            ("session-opened", ledger.logins.len()),
            ("signature", ledger.documents.len()),
            ("authenticator-bound", ledger.bindings),
            ("credential-revoked", ledger.revocations),
            ("credential-destroyed", ledger.destructions),
        ] {
            self.equal(kind, count, of_kind(kind).count());
        }
        let right = of_kind("signature").zip(&ledger.documents).filter(|(row, key)| row["credential"] == json!(key));
        self.equal("signatures with their key, in order", ledger.documents.len(), right.count());
        if let Some((key, time)) = ledger.logins.last() {
            let since = book
                .search(&format!("--kind session-opened --from {}", warifu_protocol::UnixMillis(*time.start())))
                .await?;
            self.equal(
                "logins since the last began",
                [key],
                Vec::from_iter(
                    since.iter().filter(|row| row["at"].as_u64() >= Some(*time.start())).map(|row| &row["credential"]),
                ),
            );
        }
        let right = of_kind("session-opened")
            .zip(&ledger.logins)
            .filter(|(row, (_, time))| row["at"].as_u64().is_some_and(|at| time.contains(&at)));
        self.equal("logins at their time", ledger.logins.len(), right.count());
        let mut proved = 0;
        for number in (0..ledger.documents.len()).step_by(2) {
            match book.audit(&format!("prove documents/{number}.xml --out out")).await? {
                (0, _) => proved += 1,
                (_, said) => self.remark(format!("document {number}: {said}")),
            }
        }
        self.equal("one document of each login proved", ledger.logins.len(), proved);
        let counts = book.audit("reconcile documents").await?.1["counts"].take();
        let genuine = json!([counts["logged"], counts["unknown"]]);
        self.equal("documents that are not disowned", ledger.documents.len(), sum(&genuine));
        Ok(())
    }
}
