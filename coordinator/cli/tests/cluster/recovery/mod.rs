//! Backup points, and the recovery of a cluster from them.

mod backups;
mod clock;
mod clock_jumps;
mod conversion;
mod daily;
mod future;
mod journal_check;
mod light;
mod new_coordinator;
mod plans;
mod routine;
pub(super) mod sites;
mod stalled_disks;
mod switch;
mod tokens;

use std::fs;
use std::os::unix::fs::MetadataExt as _;

use anyhow::ensure;
use serde_json::json;
use warifu_protocol::OrderCommand;
use warifu_protocol::health::KeyAlgorithm;
use warifu_testkit::{ensure_contains, ensure_eq, ensure_lacks, eventually, node, until};

use self::sites::with_journals;
use super::DOCTOR;
use super::agent::hospital::Hospital;
use super::agent::{Agent, configure, signed};

#[tokio::test(flavor = "multi_thread")]
async fn two_of_three_sites_recover_only_unrevoked_keys() -> anyhow::Result<()> {
    let mut run = with_journals(3, 2).await?;
    let (doctor, revoked) = (run.holder("doctor", DOCTOR).await?, run.certified("revoked", DOCTOR).await?);
    run.sign_as(&doctor, "before").await?;
    run.complete_point(&[1, 2, 3]).await?;
    run.certified("late", DOCTOR).await?;
    run.json("facility enrol 1310000077 --order-out lost.json")?;
    run.approve("lost.json", &[0])?;
    run.json("officer submit --order lost.json")?;
    run.sign_as(&doctor, "unrecorded").await?;
    run.cluster.order(OrderCommand::Revoke { credential: revoked }, None).await?;
    run.journalled(&[1, 2], "credential-revoked").await?;
    run.journalled(&[1, 2], "crls").await?;

    let drills = run.collect(&[1, 2], "drill", "offer --drill")?;
    run.ends(0, &format!("recover plan --drill {drills} --out drill"))?.says("all 2 key(s) at 2 sites; 1 later")?;
    run.at(1, 0, "recover record-drill --plan drill")?;
    run.at(3, 1, "recover record-drill --plan drill")?.says("does not show")?;
    run.audit(0, "report --from yesterday --to now --out report.html --json")?;
    ensure_contains!(run.read("report.html")?, "1 of 3 sites have recorded");
    run.recover_at(1, 1, "offer")?.says("stop the node")?;

    // Site 1 survives, and site 3 has kept its key files.
    run.lose(&[2])?;
    run.recover_at(1, 0, "offer")?.says("archived the last")?;
    ensure_eq!(run.at(1, 0, "recover archive")?.json()?["new_entries"], 0);
    daily::an_offer_names_each_way_that_is_left(&run)?;
    fs::remove_dir_all(run.path("cluster/node-3/data"))?;
    for path in [run.files("vault-3/backup", ".shares")?, run.files("vault-3/backup", "daily-")?].concat() {
        fs::File::options().write(true).open(path)?.set_len(200)?;
    }
    run.recover_at(3, 0, "offer")?.says("no usable point")?;
    let offers = run.collect(&[1, 2, 3], "offer", "offer")?;
    run.ends(1, "recover plan offer-1.json offer-3.json --out few")?.says("site 3 has no usable point")?;

    run.json(&format!("recover plan {offers} --out unapproved"))?;
    run.recover_at(1, 1, "consent --yes --plan unapproved")?.says("approvals")?;
    let first = run.approved_plan("first", "offer-1.json offer-2.json")?;
    ensure_eq!([&first["lost"][0], &first["lost"][1]], ["dealing-ordered: late", "certificate-installed: late"]);
    run.finish(&[1, 2], "first")?;
    run.at(1, 1, "--exit-with-stdin")?.says("has retired")?;
    run.at(1, 1, "backup --to vault-1/backup --keys-to vault-1/keys")?.says("has retired")?;
    run.approved_plan("competing", &offers)?;
    run.recover_at(1, 1, "consent --yes --plan competing")?.says("--replaces")?;
    run.approved_plan("second", &format!("{offers} --replaces {}", first["plan"].as_str().unwrap_or_default()))?;
    run.recover_at(1, 0, "consent --yes --plan second")?;
    run.recover_at(1, 1, "apply --plan final.json")?.says("applies no other")?;
    for plan in ["second", "final.json"] {
        ensure!(fs::metadata(run.path(plan))?.mode() & 0o077 == 0, "others can read {plan}");
    }
    // The desk remembers the first plan, which it has finished.
    run.ends(0, "roster forget --yes")?.says("is forgotten")?;
    run.finish(&[1, 2, 3], "second")?;

    // The command is interrupted after it has set the old store aside.
    let obstacle = run.path("cluster/node-1/keys/identity.key.tmp");
    fs::create_dir(&obstacle)?;
    run.recover_at(1, 1, "apply --plan final.json")?;
    fs::remove_dir(obstacle)?;
    run.recover_at(1, 0, "apply --plan final.json")?;
    ensure_lacks!(run.recover_at(1, 0, "offer --drill")?.err, "GAP");
    run.come_back(&[1, 2, 3]).await?;
    ensure!(run.path("cluster/node-1/data/before-recovery-1/local.redb").exists());

    run.sign_as(&doctor, "after").await?;
    let pinned = format!("credential show revoked --roster-pin {}", run.cluster.genesis().cluster());
    ensure_eq!(run.json(&pinned)?["credential"]["state"], "revoked");
    run.proves("before").await?;
    run.proves("after").await?;
    let report = run.audit(3, "report --from yesterday --to now --out recovered.json --json")?;
    ensure_eq!(report.out.matches("Sites whose consent was verified: 1, 2, 3.").count(), 3);
    ensure_contains!(run.read("recovered.json")?.replace(' ', ""), r#""kind":"revocation""#);
    run.audit(3, "search --holder revoked --json")?.says("carried over by a recovery")?;
    run.ends(1, "officer submit --order lost.json")?.says("lost in the recovery")?;
    // The new store's journal continues the old point's.
    ensure_lacks!(run.recover_at(1, 0, "offer --drill")?.err, "GAP");
    run.audit(3, "search --holder doctor --json")?.says("and the recovery at")?;
    run.audit(3, "prove unrecorded --out nothing --json")?;
    run.complete_point(&[1, 2, 3]).await?;

    // The next recovery goes without site 3.
    run.lose(&[2, 3])?;
    daily::a_borrowed_registry_is_no_pin(&run)?;
    fs::rename(run.path("final.json"), run.path("earlier.json"))?;
    run.agree_on_plan(&[1, 2], "third")?;
    run.recover_at(1, 1, "apply --plan earlier.json")?.says("an earlier recovery")?;
    run.come_back(&[1, 2]).await?;
    run.ends(1, "officer submit --order lost.json")?.says("lost in the recovery")?;
    run.bring_back(3, &[1, 2]).await?;
    run.cluster.stop_node(node(1));
    eventually(async || run.json("credential csr doctor").map(drop)).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn recovery_from_disk_losses_during_refresh() -> anyhow::Result<()> {
    const ALL: &[u8] = &[1, 2, 3, 4, 5];
    let mut run = with_journals(5, 3).await?;
    let mut holders = vec![run.holder("dr-1", DOCTOR).await?];
    for (name, how) in [("dealt", " --deal"), ("joint", " --wait")] {
        // An imported key makes way, so that its card serves the new one.
        let mut holder = run.holder(name, DOCTOR).await?;
        run.cluster.order(OrderCommand::Destroy { credential: holder.credential }, None).await?;
        let subject = format!("--holder {name} --common-name {name} --serial-number {name}");
        let mut enrolled = run.json(&format!("credential enrol {subject} --suite rsa-2048{how} +2 +3"))?;
        holder.credential = serde_json::from_value(enrolled["credentials"][0]["credential"].take())?;
        run.cluster.certify(holder.credential, &[DOCTOR]).await?;
        holders.push(run.bound(holder).await?);
    }
    let (destroyed, unbound) = (run.certified("destroyed", DOCTOR).await?, run.holder("unbound", DOCTOR).await?);
    let revoked = run.certified("revoked", DOCTOR).await?;
    run.algorithm = KeyAlgorithm::Ed25519;
    holders.push(run.holder("frost", DOCTOR).await?);
    run.sign_as(&holders[2], "before").await?;
    let config = configure(&run, "agent", &[(&holders[0], true)])?;
    let agent = Agent::start(&config, None)?;
    agent.log_in("dr-1")?;
    signed(&agent.sign("dr-1", "before")?)?;
    let hospital = Hospital::of(&run)?;
    let _served = (hospital.start_gateway()?, hospital.start_machine()?);
    hospital.log_in("dealt", &holders[1])?;
    signed(&hospital.sign("ehr", "dealt", "before")?)?;

    run.cluster.order(OrderCommand::RefreshAll { held_by: None }, None).await?;
    run.complete_point(ALL).await?;
    let (hiding, hidden) = (run.files("vault-1/journal", ".journal")?.remove(0), run.journal(1)?);
    let card = serde_json::from_value(run.shown("unbound")?["authenticators"][0]["card"].take())?;
    run.cluster.order(OrderCommand::UnbindAuthenticator { credential: unbound.credential, card }, None).await?;
    run.cluster.order(OrderCommand::Revoke { credential: revoked }, None).await?;
    run.cluster.stop_node(node(5));
    run.cluster.wait_ready(super::READY).await?;
    run.cluster.order(OrderCommand::Destroy { credential: destroyed }, None).await?;
    run.cluster.start_node(node(5))?;
    run.cluster.wait_ready(super::READY).await?;
    let key = run.desk().by("new", 0, "officer new-key --id new --role operator --out")?.json()?["key"].take();
    let replace =
        format!("roster replace-officer operator-2 --id new --public-key {}", key.as_str().unwrap_or_default());
    run.change("officer", &replace)?;
    run.journalled(ALL, "update-roster").await?;
    until("a rotation waits", async || Ok(run.kek(2)?["retired"] != json!([]))).await?;
    run.cluster.order(OrderCommand::RefreshAll { held_by: None }, None).await?;

    for (round, lost, named) in [(1, &[1, 2, 3][..], &[1, 2, 3][..]), (2, ALL, &[1, 2, 3][..])] {
        run.lose(lost)?;
        fs::write(&hiding, &hidden)?;
        run.agree_on_plan(named, &format!("plan-{round}"))?;
        run.come_back(named).await?;
        for (place, holder) in holders.iter().enumerate() {
            run.sign_as(holder, &format!("after-{round}-{place}")).await?;
        }
        ensure_eq!(agent.sign("dr-1", &format!("old-session-{round}"))?.1["retry"], "login");
        agent.log_in("dr-1")?;
        signed(&agent.sign("dr-1", &format!("after-{round}"))?)?;
        ensure_eq!(hospital.sign("ehr", "dealt", &format!("old-session-{round}"))?.1["retry"], "login");
        hospital.log_in("dealt", &holders[1])?;
        signed(&hospital.sign("ehr", "dealt", &format!("after-{round}"))?)?;
        for (holder, state) in [("destroyed", "destroyed"), ("revoked", "revoked"), ("unbound", "certified")] {
            ensure!(run.shown(holder)?["state"] == state, "{holder}");
        }
        run.desk().by("operator-2", 1, "facility enrol 1310000009 --yes --approve-with")?;
        run.proves("before").await?;
        run.proves(&format!("after-{round}-2")).await?;
        run.json("credential csr joint")?;
        if round == 1 {
            run.cluster.start_node(node(4))?;
            run.until_unconfirmed(4, "replaced").await?;
        }
    }

    // Site 5 returns after the last complete point, and all disks are lost during a refresh and a rotation.
    run.bring_back(4, &[1, 2, 3]).await?;
    run.complete_point(&[1, 2, 3, 4]).await?;
    run.bring_back(5, &[1, 2, 3]).await?;
    run.back_up(5)?;
    run.cluster.order(OrderCommand::Destroy { credential: revoked }, None).await?;
    until("a rotation waits", async || Ok(run.kek(2)?["retired"] != json!([]))).await?;
    run.cluster.order(OrderCommand::RefreshAll { held_by: None }, None).await?;
    run.lose(ALL)?;
    let point = run.agree_on_plan(ALL, "plan-3")?["point"]["index"].take();
    run.recover_at(5, 1, "apply --plan final.json")?.says("--registry")?;
    let registry = run.files("vault-1/backup", &format!("-{point}.registry"))?.remove(0);
    run.recover_at(5, 0, &format!("apply --plan final.json --registry {}", registry.display()))?;
    run.come_back(ALL).await?;
    for (place, holder) in holders.iter().enumerate() {
        run.sign_as(holder, &format!("after-3-{place}")).await?;
    }
    run.proves("before").await?;
    let removed = run.cluster.officers.keys[1].officer().key;
    run.change("return", &format!("roster replace-officer new --id operator-2 --public-key {removed}"))?;
    run.cluster.certify(holders[2].credential, &[DOCTOR]).await?;
    until("site 5 is repaired", async || Ok(run.admin(5, "work")?["work"]["shares_missing"] == 0)).await?;
    [1, 2].into_iter().for_each(|site| run.cluster.stop_node(node(site)));
    eventually(async || run.json("credential csr dealt").map(drop)).await
}
