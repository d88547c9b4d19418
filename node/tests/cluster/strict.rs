//! A strict cluster waits for no late site, and a legacy one takes no key until it is converted.

use std::process::Command;

use anyhow::{Context as _, ensure};
use warifu_node::commands::replacement::Replacement;
use warifu_node::daemon::admin::AdminRequest;
use warifu_protocol::strict::Unconverted;
use warifu_protocol::transport::Role;
use warifu_protocol::wire::EntryVerdict;
use warifu_protocol::{Blob, Conversion, Order, OrderCommand, Policy, chain_hash, verify_roster_chain};
use warifu_testkit::{ensure_contains, ensure_eq, trial_key, until};

use crate::cluster::calls::CALL;
use crate::cluster::keys::{give_key, to_deal};
use crate::cluster::replacements::{posting, roster_file, takeover, until_pinned};
use crate::cluster::roster::export;
use crate::cluster::signing::doctor;
use crate::cluster::support::{TestCluster, fails, node_id};

#[tokio::test(flavor = "multi_thread")]
async fn takeover_is_refused_while_one_site_is_late() -> anyhow::Result<()> {
    let mut cluster = TestCluster::found(3, 2, Policy::default())?;
    let [first, second, late] = [1, 2, 3].map(node_id);
    cluster.serve_pages(first)?;
    cluster.start_node(first, true);
    cluster.start_node(second, true);
    until_pinned(&cluster, 2, &[]).await?;

    cluster.facts(first, Vec::new()).await?;
    ensure_contains!(cluster.page(first, "/metrics").await?.1, "warifu_node_strict 1");
    fails(cluster.apply_order(node_id(1), takeover(&cluster, 3)).await, "0 of 2 site")?;

    let mut misled = cluster.config(late).clone();
    misled.node.roster = Some(roster_file(&cluster, "forged.json", &[takeover(&cluster, 2)])?);
    fails(warifu_node::daemon::start_files::check(&misled, &Default::default()), "0 of 2 site")?;
    cluster.start_node(late, true);
    cluster.until_confirmed(&[late]).await
}

/// Makes a legacy cluster strict, and returns the order.
async fn convert(cluster: &TestCluster) -> anyhow::Result<Order> {
    let conversion = OrderCommand::MakeStrict(Conversion {
        chain: chain_hash(cluster.genesis.cluster(), &[]),
        unconsented: Vec::new(),
        applicant_cas: Vec::new(),
        administrators: Vec::new(),
    });
    let conversion = cluster.change(1, 1, conversion, &[1, 2]).await?;
    cluster.apply_order(node_id(1), conversion.clone()).await?;
    Ok(conversion)
}

#[tokio::test(flavor = "multi_thread")]
async fn legacy_cluster_refuses_key_orders_until_converted() -> anyhow::Result<()> {
    let mut cluster = TestCluster::found_legacy(3, 2)?;
    cluster.keep_leader();
    cluster.start_all().await?;
    cluster.write(node_id(1), 9).await?;
    let leader = cluster.status(node_id(1)).await?.leader.context("a leader")?;
    let import = cluster.order(2, to_deal(doctor()?, &trial_key(2)), 2);
    let generation = cluster.order(3, OrderCommand::Enrol { enrolments: vec![doctor()?] }, 1);
    let submit = AdminRequest::Submit { order: Box::new(generation) };
    ensure_contains!(format!("{:?}", cluster.ask(leader, submit).await?), "make-strict");

    let others = Vec::from_iter([1, 2, 3].map(node_id).into_iter().filter(|node| *node != leader));
    let commands = [warifu_protocol::Command::Order(import.clone()), posting(&cluster, &import)];
    // A node of the release before forwards them to the leader unchecked.
    let forwarder = cluster.client_of(others[0])?;
    for command in &commands {
        const PROPOSE: u8 = 4;
        let request = postcard::to_vec(&(PROPOSE, Blob(postcard::to_vec(command)?)))?;
        let reply = forwarder.call(leader, Role::Raft, &request, CALL).await?;
        ensure_contains!(String::from_utf8_lossy(&reply), "make-strict");
    }
    // A node refuses them by itself too, because its leader may be of that release.
    cluster.stop_nodes(&[leader, others[0]]).await?;
    for command in commands {
        let verdict = cluster.propose(others[1], command).await?;
        ensure_eq!(verdict, EntryVerdict { index: 0, outcome: Err(Unconverted.into()) });
    }

    for node in [leader, others[0]] {
        cluster.start_node(node, false);
    }
    cluster.until_founded().await?;
    let conversion = convert(&cluster).await?;
    until_pinned(&cluster, 3, &[conversion]).await?;
    give_key(&cluster, 2, doctor()?).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_converted_clusters_new_store_takes_its_pin_from_the_journal() -> anyhow::Result<()> {
    let mut cluster = TestCluster::found_legacy(3, 2)?;
    let lost = node_id(3);
    let directory = cluster.directory.path().to_owned();
    let journal = directory.join("journal");
    std::fs::create_dir(&journal)?;
    cluster.config_mut(lost).node.journal = Some(journal.clone());
    cluster.start_all().await?;
    let conversion = convert(&cluster).await?;
    let pin = until_pinned(&cluster, 3, &[conversion]).await?.to_string();
    until("the conversion is journalled", async || {
        let mut files = std::fs::read_dir(&journal)?.flatten();
        Ok(files.any(|file| std::fs::read_to_string(file.path()).is_ok_and(|text| text.contains("make-strict"))))
    })
    .await?;
    cluster.stop_node(lost).await?;

    let address = cluster.config(lost).listen.quic.to_string();
    let init = |journal: &str| {
        let line = "init --replace data --dir keys --genesis node-3/genesis.toml --id 3 --address";
        let mut command = Command::new(env!("CARGO_BIN_EXE_warifu-node"));
        command.current_dir(&directory).args(line.split(' ')).args([&address, "--journal", journal]).output()
    };
    ensure_contains!(String::from_utf8(init("unmounted")?.stderr)?, "pass --roster-pin");
    ensure!(!directory.join("keys").exists());
    let output = init("journal")?;
    ensure_contains!(String::from_utf8(output.stderr)?, &pin);
    let Replacement { store, node } = toml::from_str(&String::from_utf8(output.stdout)?)?;
    let admission = OrderCommand::ReplaceStore { node, store };

    // The officers' file admits the store, and leaves the conversion out.
    let forged = roster_file(&cluster, "forged.json", &[cluster.order_at(2, 1, admission.clone(), 2)])?;
    let settings = &mut cluster.config_mut(lost).node;
    settings.keys = directory.join("keys");
    settings.data = directory.join("data");
    settings.roster = Some(forged);
    settings.journal = None;
    cluster.start_fails(lost, &pin).await?;
    // A store that was given no pin looks into the journal itself.
    std::fs::remove_file(directory.join("data/roster-pin.txt"))?;
    cluster.config_mut(lost).node.journal = Some(journal);
    cluster.start_fails(lost, &pin).await?;

    cluster.apply_order(node_id(1), cluster.change(3, 2, admission, &[2, 1]).await?).await?;
    let file = directory.join("roster.json");
    let orders = export(&cluster, 1, &file).await?;
    cluster.know(&verify_roster_chain(&cluster.genesis, &orders)?.nodes);
    cluster.config_mut(lost).node.roster = Some(file);
    cluster.start_node(lost, false);
    until_pinned(&cluster, 3, &orders).await.map(drop)
}
