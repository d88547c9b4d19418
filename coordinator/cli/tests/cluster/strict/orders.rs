//! The policy with which a strict cluster begins.

use anyhow::Context as _;
use serde_json::json;
use warifu_client::clock::now;
use warifu_protocol::KeyRules;
use warifu_testkit::{DAY, ensure_eq};
use warifu_trial::cluster::LocalCluster;

use crate::cluster::Running;
use crate::cluster::commands::{Desk, until_all_applied, words};

const SUSPENDED: &str = "suspended, not revoked";

#[tokio::test(flavor = "multi_thread")]
async fn desk_works_under_the_policy_that_a_strict_cluster_begins_with() -> anyhow::Result<()> {
    let (directory, options) = Running::options(3, 2)?;
    let run = Running::start(LocalCluster::found(&options.allowing(KeyRules::default()))?, directory).await?;
    for holder in ["dr-1", "dr-2", "dr-3", "dr-4"] {
        run.certified(holder, "Medical Doctor").await?;
    }
    let desk = Desk { run: &run };
    ensure_eq!(desk.json(&words("roster make-strict"))?["stage"], "done");
    load_crls(&desk)?;
    revoke_one(&desk).await?;
    revoke_a_list_and_a_file(&desk).await?;
    choose_keys(&desk)?;
    change_the_rules(&desk).await
}

async fn expect(desk: &Desk<'_>, holder: &str, state: &str, waiting: usize) -> anyhow::Result<()> {
    until_all_applied(&desk.run.cluster).await?;
    desk.ends(0, &["credential", "find", holder, "--state", state, "--json"])?.out_has(holder)?;
    ensure_eq!(desk.json(&words("officer inbox"))?["orders"].as_array().map(Vec::len), Some(waiting));
    Ok(())
}

fn load_crls(desk: &Desk<'_>) -> anyhow::Result<()> {
    std::fs::write(desk.path("new.crl"), desk.run.cluster.jpki.crl(2, &[], now().minus(1000), now().plus(DAY))?)?;
    for (officer, is_warned) in [("crl-loader", false), ("operator-1", true)] {
        let ended = desk.by(officer, 0, "crl fetch new.crl --yes --approve-with")?;
        ensure_eq!(ended.err.contains("can do more than load CRLs"), is_warned);
    }
    std::fs::write(desk.path("next.crl"), desk.run.cluster.jpki.crl(3, &[], now().minus(1000), now().plus(DAY))?)?;
    desk.by("crl-loader", 0, "crl update next.crl --inbox --yes --approve-with")?;
    desk.by("crl-loader", 1, "credential suspend dr-1 --yes --approve-with")?.err_has("has the role administrator")?;
    desk.by("crl-loader", 2, "credential revoke dr-1 --yes --approve-with")?.err_has("may only load CRLs")
}

async fn revoke_one(desk: &Desk<'_>) -> anyhow::Result<()> {
    let revoke = "credential revoke dr-1 --no-wait --yes --approve-with";
    desk.by("security-1", 1, revoke)?.err_has("NOT SUSPENDED")?;
    expect(desk, "dr-1", "certified", 1).await?;
    for _ in 0..2 {
        desk.by("operator-1", 1, revoke)?.err_has(SUSPENDED)?;
        expect(desk, "dr-1", "suspended", 1).await?;
    }
    for officer in ["operator-2", "operator-1"] {
        desk.by(officer, 0, revoke)?;
        expect(desk, "dr-1", "revoked", 0).await?;
    }
    Ok(())
}

async fn revoke_a_list_and_a_file(desk: &Desk<'_>) -> anyhow::Result<()> {
    std::fs::write(desk.path("left.csv"), "holder,reason\r\ndr-1,\r\ndr-2,retired\r\ndr-3,\r\n")?;
    for _ in 0..2 {
        let ended = desk.by("operator-1", 1, "credential revoke --list left.csv --no-wait --yes --approve-with")?;
        ended.err_has(SUSPENDED)?;
        let report = ended.json()?;
        ensure_eq!(
            json!([0, 1, 2].map(|line| &report["lines"][line]["status"])),
            json!(["already-done", "suspended", "suspended"])
        );
        expect(desk, "dr-3", "suspended", 2).await?;
    }
    ensure_eq!(desk.ends(0, &words("credential show dr-2"))?.out.matches("revocation ordered: retired").count(), 1);
    desk.approves("operator-2", desk.json(&words("officer inbox"))?["reference"].as_str().context("one batch")?)?;
    expect(desk, "dr-3", "revoked", 0).await?;

    desk.ends(0, &words("credential revoke dr-4 --order-out revoke.json"))?.err_has("stops nothing yet")?;
    desk.approve("revoke.json", &[0])?;
    desk.ends(1, &words("officer submit --order revoke.json"))?.err_has("warifu officer inbox post")?;
    desk.by("operator-1", 1, "officer inbox post --order revoke.json --no-wait --yes --key")?.err_has(SUSPENDED)?;
    expect(desk, "dr-4", "suspended", 1).await
}

const NEW_HOLDER: &str = "--holder dr-9 --common-name Hanako --serial-number 9";

fn choose_keys(desk: &Desk<'_>) -> anyhow::Result<()> {
    let enrol = |code, options| desk.ends(code, &words(&format!("credential enrol {NEW_HOLDER} {options}")));
    for options in ["--json", "--json --suite rsa-2048"] {
        let file = desk.path(enrol(0, options)?.json()?["file"].as_str().context("a file")?);
        let order: serde_json::Value = serde_json::from_slice(&std::fs::read(file)?)?;
        ensure_eq!(order["body"]["order"]["generate-rsa-keys"]["bits"], 2048);
    }
    enrol(2, "--suite rsa-4096")?.err_has("choose 2048 or 3072 bits")?;
    enrol(1, "--suite ed25519 --dry-run")?.err_has("key rule `ed25519`")?;
    enrol(1, "--deal")?.err_has("key rule `dealers`")
}

async fn change_the_rules(desk: &Desk<'_>) -> anyhow::Result<()> {
    desk.ends(2, &words("policy keys --allow imports --forbid imports"))?;
    desk.json(&words("policy keys --forbid imports --allow ed25519 --order-out rules.json"))?;
    desk.submit_with_consents("rules.json", 0)?;
    until_all_applied(&desk.run.cluster).await?;
    ensure_eq!(
        desk.json(&words("policy show"))?["key_rules"],
        json!({"imports": false, "dealers": false, "ed25519": true})
    );
    toml::from_str::<toml::Table>(&desk.ends(0, &words("policy show"))?.out)?;
    desk.ends(1, &words("credential import --rsa-key unread.pem"))?.err_has("key rule `imports`")?;
    desk.json(&words(&format!("credential enrol {NEW_HOLDER} --suite ed25519")))?;

    std::fs::write(desk.path("policy.toml"), "")?;
    desk.json(&words("policy set policy.toml --order-out policy.json"))?;
    let order: serde_json::Value = serde_json::from_slice(&std::fs::read(desk.path("policy.json"))?)?;
    ensure_eq!(order["body"]["order"]["update-policy"]["policy"]["approvals"]["revoke"]["count"], 2);
    Ok(())
}
