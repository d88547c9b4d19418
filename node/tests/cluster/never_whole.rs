//! Full nodes generate an RSA key, and none of their files contains it.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use num_bigint::BigUint;
use warifu_archive::Archive;
use warifu_node::daemon::admin::{AdminReply, AdminRequest, ArchiveRequest};
use warifu_node::disk::kek::FileKek;
use warifu_node::disk::local::LocalStore;
use warifu_node::disk::store::open_unchanged;
use warifu_protocol::wire::{CredentialView, Read, View};
use warifu_protocol::{ClusterRecord, NodeId, OrderBody, OrderCommand, OrderId};
use warifu_testkit::{must_pass_with, until};
use warifu_threshold::rsa::KeyState;

use crate::cluster::signing::{CREDENTIAL, csr, doctor, until_credential};
use crate::cluster::support::{TestCluster, node_id};
use crate::support::thief::Thief;

/// Set in the process that runs the test alone, because a process has only one operational log.
const ALONE: &str = "WARIFU_TEST_ALONE";
/// The time after which the nodes themselves give an attempt up.
const GENERATION_DEADLINE: Duration = Duration::from_secs(60 * 60);
/// The bytes of a node's record before its shares, and those before each share of two holders.
const HEADER_BYTES: usize = 43;
const HOLDERS_BYTES: usize = 5;
/// The end of a key's state at 2 of 3: the public part of d, then three marks.
const DELTA_BYTES: usize = 256;
const MARKS_BYTES: usize = 3 * 32;
/// The length of the pieces of an encoding that are looked for: too long for chance, and shorter than half a line.
const PIECE_BYTES: usize = 22;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs some minutes"]
async fn generated_private_key_appears_in_no_file() -> anyhow::Result<()> {
    if std::env::var_os(ALONE).is_none() {
        // Without a test directory, the cluster leaves the log to this test.
        must_pass_with([(ALONE, "1".into()), (warifu_testkit::TEST_DIRECTORY, "".into())]);
        return Ok(());
    }
    let (mut cluster, nodes) = (TestCluster::start(3, 2).await?, [1, 2, 3].map(node_id));
    let (directory, id) = (cluster.directory.path().to_owned(), cluster.genesis.cluster());
    let log = Mutex::new(File::create(directory.join("log"))?);
    tracing_subscriber::fmt().with_env_filter("info,warifu=trace").with_ansi(false).with_writer(log).init();
    let view = tokio::time::timeout(GENERATION_DEADLINE, generate(&cluster)).await??;
    for node in nodes {
        let archive = Archive::new(&cluster.config(node).archive_directory(), None);
        until("the proof is archived", async || Ok(archive.origin_proof(CREDENTIAL).is_some())).await?;
    }
    csr(&cluster, &view, &nodes[1..]).await?;
    for node in nodes {
        cluster.back_up_shares(node, &directory.join(format!("backup-{node}"))).await?;
        let reply = cluster.ask(node, AdminRequest::Archive(ArchiveRequest::Close)).await?;
        ensure!(matches!(reply, AdminReply::Archive(_)), "{reply:?}");
    }
    let mut records = Vec::new();
    for node in nodes {
        cluster.stop_node(node).await?;
        records.push(tokio::task::block_in_place(|| opened_record(&cluster, node, &view))?);
    }
    // The search then also sees what the stores have sealed.
    fs::write(directory.join("opened"), records.concat())?;
    assert_ne!(fs::metadata(directory.join("log"))?.len(), 0);

    let public = KeyState::decode(view.public_key_package.context("a key")?.as_slice())?;
    let secrets = recover(&public, &records);
    let wanted = Vec::from_iter(secrets.iter().flat_map(|(name, number)| pieces(name, number)));
    let search = || Thief::of(id, nodes[0], BTreeSet::new(), &[&directory]).finds(&wanted);
    assert_eq!(search(), BTreeSet::new());

    let [(_, p), (_, q), (_, sum), (_, d)] = &secrets;
    let pem = pem::encode(&pem::Pem::new("KEY", [&[2, 0x81, 0x81, 0][..], &q.to_bytes_be()].concat()));
    for (file, planted) in [
        ("node-1/data/raft/raft.redb", p.to_bytes_be()),
        ("node-2/data/local.redb", d.to_bytes_le()),
        ("backup-3", pem.into_bytes()),
        ("log", format!("{sum} {d:X} {:?}", p.to_bytes_be()).into_bytes()),
    ] {
        let path = directory.join(file);
        fs::write(&path, [fs::read(&path)?, planted].concat())?;
    }
    let planted = ["p as bytes", "d as bytes", "q as base64", "p + q as decimal", "d as hex", "p as a list"];
    assert_eq!(search(), BTreeSet::from(planted));
    Ok(())
}

async fn generate(cluster: &TestCluster) -> anyhow::Result<CredentialView> {
    let command = OrderCommand::GenerateRsaKeys { enrolments: vec![doctor()?], bits: 2048 };
    let id = OrderId::of_dealing(ClusterRecord::founded(&cluster.genesis).roster_version, [1; 8]);
    let order = cluster.officers.approve(OrderBody { id, ..cluster.order(1, command, 0).body }, &[]);
    // The log takes this order only once it has the start of every node.
    cluster.write(node_id(1), 2).await?;
    cluster.apply_order(node_id(1), order).await?;
    // The search takes a random time, so only a void attempt fails it.
    loop {
        if let Ok(Some(View::Generation(status))) = cluster.read(node_id(1), Read::Generation).await {
            ensure!(status.void.is_none(), "{status:?}");
            if status.generated == 1 {
                return until_credential(cluster, node_id(1), "generated", |view| view.public_key_package.is_some())
                    .await;
            }
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// Returns the shares of a stopped node, opened with its key-encryption key.
fn opened_record(cluster: &TestCluster, node: NodeId, view: &CredentialView) -> anyhow::Result<Vec<u8>> {
    let config = cluster.config(node);
    let (database, kek) = (open_unchanged(&config.local_store())?, Arc::new(FileKek::open(&config.kek_directory())?));
    let store = LocalStore::open_on(database, kek, node, cluster.genesis.cluster())?;
    let shares = store.share_record(CREDENTIAL, view.epoch)?.and_then(|record| record.open().ok()?.rsa());
    Ok(shares.context("RSA shares")?.encode().to_vec())
}

/// Adds the shares up to d, and factors the modulus with it.
fn recover(public: &KeyState, records: &[Vec<u8>]) -> [(&'static str, BigUint); 4] {
    let entries = records.iter().flat_map(|record| record[HEADER_BYTES..].chunks((record.len() - HEADER_BYTES) / 2));
    let shares = BTreeSet::from_iter(entries.map(|entry| BigUint::from_bytes_be(&entry[HOLDERS_BYTES..])));
    let (state, modulus) = (public.encode(), BigUint::from_bytes_be(&public.key().modulus()));
    let delta = BigUint::from_bytes_be(&state[state.len() - MARKS_BYTES - DELTA_BYTES..][..DELTA_BYTES]);
    let d = delta + shares.iter().sum::<BigUint>();
    // e d − 1 is a small multiple of phi, which is just below the modulus.
    let multiple = &d * 65_537_u32 - 1_u32;
    let phi = &multiple / (&multiple / &modulus + 1_u32);
    let sum = &modulus + 1_u32 - phi;
    let difference = (&sum * &sum - &modulus * 4_u32).sqrt();
    let (p, q) = ((&sum + &difference) / 2_u32, (&sum - &difference) / 2_u32);
    assert_eq!((&p * &q, p.bits(), q.bits()), (modulus, 1024, 1024));
    [("p", p), ("q", q), ("p + q", sum), ("d", d)]
}

/// Returns two adjacent pieces of each usual encoding, so that a line break spoils at most one. They are from the low
/// end, because the upper half of d is public.
fn pieces(name: &str, number: &BigUint) -> Vec<(String, Vec<u8>)> {
    let little = number.to_bytes_le()[..64].to_vec();
    let big = Vec::from_iter(little.iter().rev().copied());
    let mut encodings = vec![
        ("decimal", number.to_string().into_bytes()),
        ("limbs", format!("{:?}", &number.to_u64_digits()[..8]).into_bytes()),
    ];
    for bytes in [big, little] {
        let texts = [
            ("hex", hex::encode(&bytes)),
            ("hex", hex::encode_upper(&bytes)),
            ("hex", Vec::from_iter(bytes.iter().map(|byte| format!("{byte:02x}"))).join(":")),
            ("a list", format!("{bytes:?}")),
            ("a list", format!("{bytes:?}").replace(' ', "")),
        ];
        let base64 =
            (0..3).flat_map(|shift| [STANDARD, URL_SAFE].map(|alphabet| ("base64", alphabet.encode(&bytes[shift..]))));
        encodings.extend(texts.into_iter().chain(base64).map(|(form, text)| (form, text.into_bytes())));
        encodings.push(("bytes", bytes));
    }
    // The last characters depend on what follows.
    let pieces = encodings.iter().flat_map(|(form, bytes)| {
        bytes[..bytes.len() - 4]
            .rchunks(PIECE_BYTES)
            .take(2)
            .map(move |piece| (format!("{name} as {form}"), piece.to_vec()))
    });
    pieces.collect()
}
