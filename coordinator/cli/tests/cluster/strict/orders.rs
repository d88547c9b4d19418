//! The policy with which a strict cluster begins.

use anyhow::Context as _;
use serde_json::json;
use warifu_client::clock::now;
use warifu_protocol::KeyRules;
use warifu_testkit::{DAY, ensure_eq};
use warifu_trial::cluster::LocalCluster;

use crate::cluster::Running;
use crate::cluster::commands::until_all_applied;

const SUSPENDED: &str = "suspended, not revoked";

#[tokio::test(flavor = "multi_thread")]
async fn desk_works_under_the_policy_that_a_strict_cluster_begins_with() -> anyhow::Result<()> {
    let (directory, options) = Running::options(3, 2)?;
    let run = Running::start(LocalCluster::found(&options.allowing(KeyRules::default()))?, directory).await?;
    for holder in ["dr-1", "dr-2", "dr-3", "dr-4"] {
        run.certified(holder, "Medical Doctor").await?;
    }
    ensure_eq!(run.json("roster make-strict")?["stage"], "done");
    load_crls(&run)?;
    revoke_one(&run).await?;
    revoke_a_list_and_a_file(&run).await?;
    choose_keys(&run)?;
    change_the_rules(&run).await
}

async fn expect(run: &Running, holder: &str, state: &str, waiting: usize) -> anyhow::Result<()> {
    until_all_applied(&run.cluster).await?;
    run.ends(0, &format!("credential find {holder} --state {state} --json"))?.out_has(holder)?;
    ensure_eq!(run.json("officer inbox")?["orders"].as_array().map(Vec::len), Some(waiting));
    Ok(())
}

fn load_crls(run: &Running) -> anyhow::Result<()> {
    run.write("new.crl", run.cluster.jpki.crl(2, &[], now().minus(1000), now().plus(DAY))?)?;
    // The officer at place 4 may only load CRLs.
    for (officer, is_warned) in [(4, false), (0, true)] {
        let ended = run.ends(0, &format!("crl fetch new.crl --json +{officer}"))?;
        ensure_eq!(ended.err.contains("can do more than load CRLs"), is_warned);
    }
    run.write("next.crl", run.cluster.jpki.crl(3, &[], now().minus(1000), now().plus(DAY))?)?;
    run.ends(0, "crl update next.crl --inbox --json +4")?;
    run.ends(1, "credential suspend dr-1 --json +4")?.err_has("has the role administrator")?;
    run.ends(2, "credential revoke dr-1 --json +4")?.err_has("may only load CRLs")
}

async fn revoke_one(run: &Running) -> anyhow::Result<()> {
    let revoke = |officer: usize, code| run.ends(code, &format!("credential revoke dr-1 --no-wait --json +{officer}"));
    revoke(2, 1)?.err_has("NOT SUSPENDED")?;
    expect(run, "dr-1", "certified", 1).await?;
    for _ in 0..2 {
        revoke(0, 1)?.err_has(SUSPENDED)?;
        expect(run, "dr-1", "suspended", 1).await?;
    }
    for operator in [1, 0] {
        revoke(operator, 0)?;
        expect(run, "dr-1", "revoked", 0).await?;
    }
    Ok(())
}

async fn revoke_a_list_and_a_file(run: &Running) -> anyhow::Result<()> {
    run.write("left.csv", "holder,reason\r\ndr-1,\r\ndr-2,retired\r\ndr-3,\r\n")?;
    for _ in 0..2 {
        let ended = run.ends(1, "credential revoke --list left.csv --no-wait --json +0")?;
        ended.err_has(SUSPENDED)?;
        let report = ended.json()?;
        ensure_eq!([0, 1, 2].map(|line| &report["lines"][line]["status"]), ["already-done", "suspended", "suspended"]);
        expect(run, "dr-3", "suspended", 2).await?;
    }
    ensure_eq!(run.ends(0, "credential show dr-2")?.out.matches("revocation ordered: retired").count(), 1);
    run.desk().approves("operator-2", run.json("officer inbox")?["reference"].as_str().context("one batch")?)?;
    expect(run, "dr-3", "revoked", 0).await?;

    run.ends(0, "credential revoke dr-4 --order-out revoke.json")?.err_has("stops nothing yet")?;
    run.approve("revoke.json", &[0])?;
    run.ends(1, "officer submit --order revoke.json")?.err_has("warifu officer inbox post")?;
    run.ends(1, "officer inbox post --order revoke.json --no-wait --yes --json @0")?.err_has(SUSPENDED)?;
    expect(run, "dr-4", "suspended", 1).await
}

const NEW_HOLDER: &str = "--holder dr-9 --common-name Hanako --serial-number 9";

fn choose_keys(run: &Running) -> anyhow::Result<()> {
    let enrol = |code, options| run.ends(code, &format!("credential enrol {NEW_HOLDER} {options}"));
    for options in ["--json", "--json --suite rsa-2048"] {
        let order = run.read_json(enrol(0, options)?.json()?["file"].as_str().context("a file")?)?;
        ensure_eq!(order["body"]["order"]["generate-rsa-keys"]["bits"], 2048);
    }
    enrol(2, "--suite rsa-4096")?.err_has("choose 2048 or 3072 bits")?;
    enrol(1, "--suite ed25519 --dry-run")?.err_has("key rule `ed25519`")?;
    enrol(1, "--deal")?.err_has("key rule `dealers`")
}

async fn change_the_rules(run: &Running) -> anyhow::Result<()> {
    run.ends(2, "policy keys --allow imports --forbid imports")?;
    run.ends(2, "policy keys --rsa-bits 4096")?.err_has("2048 or 3072")?;
    run.json(
        "policy keys --forbid imports --allow ed25519 --rsa-bits 3072 --approvers operators --order-out rules.json",
    )?;
    run.submit_with_consents("rules.json", 0)?;
    until_all_applied(&run.cluster).await?;
    ensure_eq!(
        run.json("policy show")?["key_rules"],
        json!({"imports": false, "dealers": false, "ed25519": true, "rsa_bits": 3072, "approvers": "operators"})
    );
    toml::from_str::<toml::Table>(&run.ends(0, "policy show")?.out)?;
    run.ends(2, "roster name --site 99 Osaka --order-out names.json")?.err_has("a site's id is 1 to")?;
    run.json("roster name --officer operator-1 佐藤 ExampleCA --site 2 Osaka --order-out names.json")?;
    run.submit_with_consents("names.json", 0)?;
    until_all_applied(&run.cluster).await?;
    run.json("roster export --out named.json")?;
    let shown = run.ends(0, "roster show --roster named.json")?;
    ["佐藤 (operator-1)", "Osaka (2)"].into_iter().try_for_each(|label| shown.out_has(label))?;
    run.ends(1, "credential import --rsa-key unread.pem")?.err_has("key rule `imports`")?;
    run.json(&format!("credential enrol {NEW_HOLDER} --suite ed25519"))?;
    for (option, bits) in [("", 3072), ("--suite rsa-2048", 2048)] {
        let written = run.json(&format!("credential enrol {NEW_HOLDER} {option}"))?;
        let order = run.read_json(written["file"].as_str().context("a file")?)?;
        ensure_eq!(order["body"]["order"]["generate-rsa-keys"]["bits"], bits);
    }

    run.write("policy.toml", "")?;
    run.json("policy set policy.toml --order-out policy.json")?;
    let order = run.read_json("policy.json")?;
    ensure_eq!(order["body"]["order"]["update-policy"]["policy"]["approvals"]["revoke"]["count"], 2);
    Ok(())
}
