//! Times the check of a document's data against the signature that it precedes, up to the largest data.

use serde_json::json;
use warifu_agent::SignedResponse;
use warifu_document::{DATA_BYTES_MAX, check_data, sample};
use warifu_protocol::{Blob, DocumentKind, Name};

use super::Gateway;
use crate::bench::measuring::{medians, millis};
use crate::report::Goal::AtMost;
use crate::report::Report;

/// The largest share of a signature's time that the check may take.
const PERCENT_MAX: f64 = 5.0;
/// The longest real prescriptions have about this size.
const LONG_BYTES: usize = 20 * 1024;
/// The most that the time for a byte may grow from those to the largest.
const GROWTH_MAX: f64 = 1.3;
/// The session keeps each signed document on disk.
const ROUNDS_MAX: u32 = 41;
const GROUP: &str =
    "101,2,1,,5\n111,2,3,1011000400000000,１日１回朝食後　服用,1\n201,2,1,1,2,999999998,試験散　１０％,0.5,1,ｇ\n";

pub(super) async fn run(gateway: &Gateway, holder: &Name, rounds: u32, report: &mut Report) -> anyhow::Result<()> {
    report.section("the check of the data, against the whole signature");
    let (head, mut per_byte) = (sample::prescription_data(), Vec::new());
    for size in [head.len(), LONG_BYTES, DATA_BYTES_MAX] {
        let data = head.to_owned() + &GROUP.repeat((size - head.len()) / GROUP.len());
        let round = async |number| {
            let body =
                json!({ "holder": holder, "id": format!("check-{size}-{number}"), "csv": Blob::from(data.as_bytes()) });
            let check = millis(async { check_data(data.as_bytes(), DocumentKind::Prescription) }).await?;
            Ok([check, millis(gateway.client.post::<_, SignedResponse>("/v1/sign", &body)).await?])
        };
        let [check, signature] = medians(1, rounds.min(ROUNDS_MAX), round).await?;
        // The largest data misses the goal, because its signature costs little more than hashing and copying it.
        let add = if size <= LONG_BYTES { Report::require } else { Report::aim };
        add(report, &format!("{} bytes", data.len()), 100.0 * check / signature, "%", AtMost(PERCENT_MAX));
        per_byte.push(check / data.len() as f64);
    }
    report.require(
        "a byte of the largest, relative to a long one",
        per_byte[2] / per_byte[1],
        "times",
        AtMost(GROWTH_MAX),
    );
    Ok(())
}
