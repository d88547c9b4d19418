//! A node and a coordinator do all their work where the units of `deploy/systemd` put them: with the files, devices,
//! sockets and system calls that those leave them, and with the sample configuration.

mod unit;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, bail, ensure};
use rustix::net::netlink::{KOBJECT_UEVENT, SocketAddrNetlink};
use rustix::net::{AddressFamily, SendFlags, SocketFlags, SocketType, sendto, socket_with};
use unit::{Place, Unit};
use warifu_chaos::{must_run, new_holder, physician, start_with_clinic};
use warifu_client::keys::KeyKind;
use warifu_document::sample;
use warifu_node::daemon::admin::{self, AdminReply, AdminRequest, CustodyStatus, RotationOutcome};
use warifu_node::disk::config::{KekProviderName, KekSection, NodeConfig};
use warifu_protocol::{DocumentKind, KeyRules, NodeId, OrderCommand};
use warifu_testkit::until;
use warifu_trial::cluster::{LocalCluster, LocalClusterOptions};

const NODE_UNIT: &str = include_str!("../../../deploy/systemd/warifu-node.service");
const COORDINATOR_UNIT: &str = include_str!("../../../deploy/systemd/warifu-coordinator.service");
const NODE_SAMPLE: &str = include_str!("../../../deploy/config/node.toml");
/// What a node with a token needs of the unit beside what is in force there.
const WITH_SOFTHSM: [&str; 1] = ["SupplementaryGroups"];
const SOFTHSM: &str = "/usr/lib/softhsm/libsofthsm2.so";

/// Set in the process that has a network of its own.
const INSIDE: &str = "WARIFU_UNITS_INSIDE";

#[test]
#[ignore = "needs root, ip, setpriv, systemd-analyze and SoftHSM2"]
fn daemons_do_all_their_work_under_what_their_units_let_them() {
    if std::env::var_os(INSIDE).is_some() {
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        return runtime.block_on(scenario()).expect("everything works");
    }
    // The kernel's events are sent to a whole network: nobody else is in this one.
    let mut inside = Command::new("unshare");
    inside.args(["--net", "sh", "-c", "ip link set lo up && exec \"$0\" \"$@\""]).args(warifu_testkit::this_test());
    warifu_testkit::must_pass(inside.env(INSIDE, "1"));
}

/// Three sites of which two sign: the first is no more than company, the second has its KEK in files, the third in a
/// token.
async fn scenario() -> anyhow::Result<()> {
    let directory = warifu_testkit::cluster_directory()?;
    let program = Path::new(env!("CARGO_BIN_EXE_chaos"));
    let [company, in_files, in_token] = [1, 2, 3].map(|id| NodeId::new(id).expect("a node"));
    let confined = [in_files, in_token];
    let mut cluster = found(directory.path(), program)?;
    for node in confined {
        put_in_place(&mut cluster, node, program, node == in_token)?;
    }
    start_with_clinic(&mut cluster).await?;
    let doctor = physician(&cluster, "doctor", None).await?;
    let other = cluster.enrol(&[new_holder("other")?]).await?[0];
    let mut session = doctor.log_in(&cluster, &directory.path().join("session"), KeyKind::Ed25519, 10).await?;

    // From here on nothing is signed but by both of them.
    cluster.stop_node(company);
    let mut sign = async |id: &str| session.sign(sample::prescription(id), DocumentKind::Prescription).await;
    sign("11111111-1111-4111-8111-111111111111").await?;
    for node in confined {
        rotate(&cluster.admin_socket(node)).await.with_context(|| format!("node {node}"))?;
    }
    sign("22222222-2222-4222-8222-222222222222").await?;

    let mut before = BTreeMap::new();
    for node in confined {
        before.insert(node, kek(&cluster, node).await?.kek.destroyed.len());
    }
    cluster.order(OrderCommand::Destroy { credential: other }, None).await?;
    for node in confined {
        until("a destroyed key is out of reach", async || {
            let kek = kek(&cluster, node).await?.kek;
            Ok(kek.destroyed.len() > before[&node] && kek.retired.is_empty() && kek.unwritable.is_none())
        })
        .await?;
    }

    tell_new_generation()?;
    for node in confined {
        until("the kernel's word of a new generation is heard", async || {
            Ok(page(&cluster, node, "/metrics").await?.contains("warifu_node_vm_generations_total{sign=\"uevent\"} 1"))
        })
        .await?;
        until("the node is ready", async || Ok(page(&cluster, node, "/readyz").await?.ends_with("\r\n\r\nready\n")))
            .await?;
        let log = std::fs::read_to_string(cluster.node_directory(node).join("log"))?;
        let complaints = [
            "cannot listen for uevents",
            "cannot receive uevents",
            "could not be hardened",
            "memory could not be locked",
            "is not writable",
        ];
        let complaint = log.lines().find(|line| complaints.iter().any(|words| line.contains(words)));
        ensure!(complaint.is_none(), "node {node}: {complaint:?}");
    }
    sign("33333333-3333-4333-8333-333333333333").await?;

    for (node, place) in [(in_files, "/etc/warifu/node/keys/kek"), (in_token, "the token `warifu`")] {
        cluster.stop_node(node);
        let settings = cluster.node_directory(node).join("place").join("settings");
        let without: String = std::fs::read_to_string(&settings)?
            .lines()
            .filter(|line| !line.starts_with("ReadWritePaths="))
            .map(|line| format!("{line}\n"))
            .collect();
        std::fs::write(&settings, without)?;
        cluster.start_node(node)?;
        let says_so = |text: String| text.lines().any(|line| line.contains(place) && line.contains("is not writable"));
        until("what cannot be written to is named", async || {
            Ok(page(&cluster, node, "/readyz").await.is_ok_and(says_so))
        })
        .await?;
        let metrics = page(&cluster, node, "/metrics").await?;
        ensure!(metrics.contains("\nwarifu_node_kek_writable 0\n"), "node {node}: {metrics}");
    }
    cluster.stop();
    Ok(())
}

/// Founds the cluster, and has its coordinator started as its unit says.
fn found(directory: &Path, program: &Path) -> anyhow::Result<LocalCluster> {
    let options =
        LocalClusterOptions::new(directory.join("cluster"), program.to_owned(), 3, 2).allowing(KeyRules::ALLOW_ALL);
    let mut cluster = LocalCluster::found(&options)?;
    let home = cluster.coordinator_directory(0).context("a coordinator")?.to_owned();
    let mut config =
        std::fs::read_to_string(home.join("config.toml"))?.replace("\"../genesis.toml\"", "\"genesis.toml\"");
    for file in ["identity.pem", "identity.key", "https.pem", "https.key"] {
        config = config.replace(&format!("\"{file}\""), &format!("\"coordinator/{file}\""));
    }
    config.push_str("\n[node_addresses]\n");
    by_name(&cluster)?.iter().for_each(|(node, address)| config.push_str(&format!("{node} = \"{address}\"\n")));
    let place = Place {
        directory: directory.join("coordinator"),
        uid: 64_991,
        program,
        files: vec![("coordinator.toml", config), ("genesis.toml", std::fs::read_to_string(cluster.genesis_file())?)],
        directories: vec![(home, "/etc/warifu/coordinator".into())],
    };
    std::fs::create_dir(&place.directory)?;
    cluster.wrap_coordinator(0, Unit::read(COORDINATOR_UNIT, &[])?.launcher(&place)?);
    Ok(cluster)
}

/// Where nodes listen, by a name that has to be resolved.
fn by_name(cluster: &LocalCluster) -> anyhow::Result<BTreeMap<String, String>> {
    let port = |address: &str| address.parse::<SocketAddr>().map(|address| format!("localhost:{}", address.port()));
    cluster.genesis().body().nodes.iter().map(|node| Ok((node.id.to_string(), port(&node.address)?))).collect()
}

/// Gives a node the sample configuration, with its own addresses, and has it started as its unit says.
fn put_in_place(cluster: &mut LocalCluster, node: NodeId, program: &Path, in_token: bool) -> anyhow::Result<()> {
    let home = cluster.node_directory(node);
    let own = NodeConfig::load(&home.join("config.toml"))?;
    let mut config = NodeConfig::from_toml(NODE_SAMPLE)?;
    (config.node.id, config.listen, config.log) = (node, own.listen, own.log);
    config.peers = by_name(cluster)?.into_iter().filter(|(id, _)| *id != node.to_string()).collect();
    std::fs::create_dir(home.join("data"))?;
    let mut directories =
        vec![(home.join("keys"), config.node.keys.clone()), (home.join("data"), config.node.data.clone())];
    // The place has no /var/backups, and the unit lets the node write here too.
    std::fs::create_dir(home.join("volume"))?;
    directories.push((home.join("volume"), "/var/lib/warifu-archive".into()));
    config.node.journal = Some("/var/lib/warifu-archive/journal".into());
    config.node.allow_backups_on_data_disk = Some(true);
    let mut files = vec![("genesis.toml", std::fs::read_to_string(cluster.genesis_file())?)];
    if in_token {
        let tokens = home.join("tokens");
        make_token(&home, &tokens)?;
        directories.push((tokens, "/var/lib/softhsm/tokens".into()));
        files.push(("node/kek.pin", "4711".to_owned()));
        let (module, token, pin_file) =
            (Some(SOFTHSM.into()), Some("warifu".to_owned()), Some("/etc/warifu/node/kek.pin".into()));
        config.kek = KekSection { provider: KekProviderName::Pkcs11, module, token, pin_file, ..KekSection::default() };
    }
    files.push(("node.toml", toml::to_string(&config)?));
    let place = Place { directory: home.join("place"), uid: 64_990, program, files, directories };
    std::fs::create_dir(&place.directory)?;
    let launcher = Unit::read(NODE_UNIT, if in_token { &WITH_SOFTHSM } else { &[] })?.launcher(&place)?;
    must_run(Command::new("chmod").arg("-R").arg("go-rwx").arg(place.directory.join("etc/warifu")))?;
    cluster.move_node(node, config.listen.http, launcher);
    Ok(())
}

fn make_token(home: &Path, tokens: &PathBuf) -> anyhow::Result<()> {
    std::fs::create_dir(tokens)?;
    let settings = home.join("softhsm2.conf");
    std::fs::write(&settings, format!("directories.tokendir = {}\n", tokens.display()))?;
    let arguments = ["--init-token", "--free", "--label", "warifu", "--so-pin", "12345678", "--pin", "4711"];
    must_run(Command::new("softhsm2-util").args(arguments).env("SOFTHSM2_CONF", settings)).map(drop)
}

async fn custody(socket: &Path, request: AdminRequest) -> anyhow::Result<CustodyStatus> {
    match admin::ask(socket, &request).await? {
        AdminReply::Kek(status) => Ok(*status),
        other => bail!("{other:?}"),
    }
}

async fn kek(cluster: &LocalCluster, node: NodeId) -> anyhow::Result<CustodyStatus> {
    custody(&cluster.admin_socket(node), AdminRequest::Kek).await
}

async fn rotate(socket: &Path) -> anyhow::Result<()> {
    custody(socket, AdminRequest::RotateKek).await?;
    until("a rotation ends", async || Ok(!custody(socket, AdminRequest::Kek).await?.rotation_pending)).await?;
    match custody(socket, AdminRequest::Kek).await?.last {
        Some(RotationOutcome::Done { destroyed, .. }) if !destroyed.is_empty() => Ok(()),
        other => bail!("not rotated: {other:?}"),
    }
}

async fn page(cluster: &LocalCluster, node: NodeId, path: &str) -> anyhow::Result<String> {
    warifu_chaos::node_page(cluster, node, path).await.with_context(|| format!("node {node} does not serve {path}"))
}

/// Says what the kernel says on a machine that goes on from an image.
fn tell_new_generation() -> anyhow::Result<()> {
    let uevent =
        b"change@/devices/platform/QEMUVGID:00\0ACTION=change\0SUBSYSTEM=platform\0NEW_VMGENID=1\0SEQNUM=4711\0";
    let socket = socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC, Some(KOBJECT_UEVENT))?;
    sendto(&socket, uevent, SendFlags::empty(), &SocketAddrNetlink::new(0, 1))?;
    Ok(())
}
