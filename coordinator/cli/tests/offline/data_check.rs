//! `warifu terminal check`, and the warnings about a prescription's dates.

use std::fs;

use warifu_client::verify::Warning;
use warifu_document::{check_data, prescription_of_data, sample};
use warifu_protocol::{DocumentKind, UnixMillis};
use warifu_testkit::{DAY, HOUR, ensure_eq, ensure_lacks, public_sample};

use crate::support::command::{Ends as _, must_contain, warifu};

#[test]
fn the_command_gives_each_file_its_verdict_and_quotes_no_data() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let data = sample::prescription_data_on(warifu_client::clock::now());
    for (name, content) in [
        ("good.csv", data.clone()),
        ("odd.xml", prescription_of_data(data.replace(",3,1,", ",三,1,").as_bytes())),
        ("cut.csv", data[..data.len() - 8].to_owned()),
    ] {
        fs::write(directory.path().join(name), content)?;
    }
    let check = |code, line: &str| warifu(directory.path(), &format!("terminal check {line}")).ends(code);
    must_contain(&check(0, "good.csv odd.xml")?.out, &["accepted good.csv\naccepted odd.xml", "warning data-unusual"])?;
    let all = check(1, "cut.csv good.csv --json")?.json()?;
    ensure_eq!([&all[0]["accepted"], &all[1]["accepted"]], [false, true]);
    must_contain(&all[0]["error"].to_string(), &["csv-bad-line", "第8項目（分量）", "field 8 (quantity)"])?;
    ensure_lacks!(all.to_string(), "試験");
    check(1, "good.csv --kind dispensing")?.out_has("csv-wrong-record")?;
    must_contain(&check(1, "absent.csv good.csv")?.out, &["cannot read `absent.csv`", "accepted good.csv"])?;
    Ok(())
}

#[test]
#[ignore = "needs WARIFU_SAMPLES"]
fn the_public_samples_raise_no_doubt() -> anyhow::Result<()> {
    for (name, kind) in [
        ("prescription-004-signed-rsa.xml", DocumentKind::Prescription),
        ("prescription-as-an-ehr-makes-it.xml", DocumentKind::Prescription),
        ("dispensing-005-signed-rsa.xml", DocumentKind::Dispensing),
    ] {
        ensure_eq!(warifu_document::check_data_inside(&public_sample(name), kind)?.doubts, [], "{name}");
    }
    Ok(())
}

#[test]
fn the_doctor_is_warned_of_the_dates_that_a_pharmacy_would_be() {
    // 2026-04-01T00:00:00+09:00, the sample's day of issue.
    let issued = UnixMillis(1_774_969_200_000);
    for (last_day, at, expected) in [
        ("", issued, ""),
        ("", issued.plus(4 * DAY - 1), ""),
        ("", issued.plus(4 * DAY), "issue-date-differs"),
        ("", issued.minus(HOUR), "issue-date-differs"),
        ("52,20260401\n", issued.plus(DAY - 1), ""),
        ("52,20250408\n", issued, "period-ended"),
    ] {
        let data = sample::prescription_data().replace("\n101,", &format!("\n{last_day}101,"));
        let warnings =
            Warning::of_data(&check_data(data.as_bytes(), DocumentKind::Prescription).expect("good data"), at);
        assert_eq!(String::from_iter(warnings.into_iter().map(|warning| warning.code)), expected, "{last_day} {at}");
    }
}
