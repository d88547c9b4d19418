//! Each person's checklist, in Markdown. The test of deploy/README.md compares these commands with the manual's.

use std::collections::BTreeSet;
use std::fmt::{Display, Write as _};

use warifu_desk::genesis::OfficerClient;
use warifu_protocol::{Name, NodeId, OfficerRole};

use crate::connections::CONNECTION_FILE;
use crate::file::{Machine, Setup};
use crate::person::{Duty, Person};

const INSTALL: &str = "sudo apt install ./warifu.deb";
const NEW_TLS_KEY: &str = "-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes";
const SEND: &str = "to the organiser, over a channel that nobody can tamper with";

/// An instruction, and the commands that carry it out.
type Step = (String, Vec<String>);

fn step(instruction: impl Into<String>, commands: impl IntoIterator<Item = impl Into<String>>) -> Step {
    (instruction.into(), commands.into_iter().map(Into::into).collect())
}

/// Returns a step that has no commands.
fn by_hand(instruction: impl Into<String>) -> Step {
    (instruction.into(), Vec::new())
}

/// Returns the checklist of somebody who generates a key.
pub(crate) fn of_person(setup: &Setup, person: &Person<'_>) -> String {
    let (name, entry) = (&person.name, person.entry_name());
    let (title, steps) = match person.duty {
        Duty::Site(id, machine) => (format!("the administrator of site {id}"), site(setup, id, machine, &entry)),
        Duty::Coordinator(machine) => {
            (format!("the administrator of {name}"), coordinator(setup, name, machine, &entry))
        }
        Duty::Officer(role) => (format!("{role} {name}"), officer(setup, name, role, &entry)),
        Duty::Client(_) => (format!("the administrator of the client {name}"), client(setup, name, &entry)),
    };
    let machine = person.machine().map_or("your own machine", |machine| machine.address.host());
    let install = step(format!("Install the organiser's package on {machine}."), [INSTALL]);
    render(setup, &title, [install].into_iter().chain(steps))
}

/// Returns the checklist of the person who runs the set-up.
pub(crate) fn of_organiser(setup: &Setup) -> String {
    let entries = list(setup.entry_names());
    let officers = list(setup.officers.keys());
    let steps = [
        "Send each person the directory with their name, and the package `warifu.deb`.".to_owned(),
        format!("Put the files that come back into `entries`: {entries}."),
        "Repeat your `warifu setup` command. It writes `genesis.toml` and prints the cluster id.".to_owned(),
        format!("Pass `genesis.toml` from officer to officer ({officers}), and put the signed file in its place."),
        "Repeat your `warifu setup` command. It verifies the signatures and completes the directories.".to_owned(),
        "Send each person their directory again, and give `prometheus` to whoever monitors the cluster.".to_owned(),
        "Back up this directory and the set-up file. A new machine needs the genesis and its configuration.".to_owned(),
        "Once the cluster runs, have one doctor enrolled and one prescription registered before the others. No key of \
         Warifu's has been tried at the national service."
            .to_owned(),
    ];
    render(setup, "the organiser", steps.map(by_hand))
}

/// Returns the commands that start a trial cluster and sign with it.
pub(crate) fn of_trial(setup: &Setup) -> String {
    let sites = || setup.sites.keys().map(|id| format!("site-{id}"));
    let nodes = sites().map(|site| format!("warifu-node --config {site}/node.toml 2> {site}/log &"));
    let coordinators = setup.coordinators.keys();
    let coordinators =
        coordinators.map(|name| format!("warifu-coordinator --config {name}/coordinator.toml 2> {name}/log &"));
    let backups = sites().map(|site| {
        format!(
            "warifu-node backup --config {site}/node.toml --to {site}/trial-backup --keys-to {site}/trial-backup-keys"
        )
    });
    let foundings = sites().map(|site| format!("warifu-node found --config {site}/node.toml"));
    let steps = [
        step("Found each node's store, once.", foundings),
        step("Start the daemons, in a shell that has no other background jobs.", nodes.chain(coordinators)),
        step("Enrol a trial doctor, and sign a prescription.", ["warifu setup sign-sample ."]),
        step("Back up each site, to try a recovery. Repeat this after an import or a destruction.", backups),
        step("Stop the daemons when you are done.", ["kill $(jobs -p)"]),
    ];
    render(setup, "a trial", steps)
}

fn site(setup: &Setup, id: NodeId, Machine { address, metrics, .. }: &Machine, entry: &str) -> Vec<Step> {
    // A shell reads the brackets of an IPv6 address as a pattern.
    let word = if address.host().contains(':') { format!("'{address}'") } else { address.to_string() };
    let node = "sudo -u warifu-node warifu-node";
    let others = setup.sites.iter().filter(|(other, _)| **other != id).map(|(_, other)| other);
    let peers: BTreeSet<&str> = others.chain(setup.coordinators.values()).map(|peer| peer.address.host()).collect();
    vec![
        by_hand(
            "Check that the machine has a synchronised clock and a local disk that honours fsync. Disable swap, memory \
             snapshots, and live migration that saves memory images.",
        ),
        by_hand(
            "Mount a volume for the node's keys at `/etc/warifu/node`, so that a thief of the data disk does not get the \
             key to its shares. Mount three volumes that outlive this machine at `/var/backups/warifu`, \
             `/var/backups/warifu-keys` and `/var/backups/warifu-journal`. List all four in `/etc/fstab`, and give each \
             directory to the user `warifu-node`, with mode 700. `/usr/share/doc/warifu/deploy/runbooks/restore.md` describes the backups.",
        ),
        step(
            format!("Generate the node's keys, once. They stay on this machine. Send `{entry}` {SEND}."),
            [format!("{node} init --dir /etc/warifu/node/keys --id {id} --address {word} > {entry}")],
        ),
        by_hand(format!(
            "In the firewall, open TCP port {} to Prometheus only, and UDP port {} to the other sites and the \
             coordinators only: {}.",
            metrics.listen().port(),
            address.listen().port(),
            list(peers)
        )),
        step(
            "Wait until the organiser sends this directory again, with the signed genesis. Install both files, and \
             found the node's store.",
            [
                "sudo install -m 644 node.toml genesis.toml /etc/warifu".to_owned(),
                format!("{node} found --config /etc/warifu/node.toml"),
            ],
        ),
        step(
            "Compare the printed cluster id with an officer's by telephone. If they differ, stop and tell the security \
             officers. If they are equal, start the node.",
            ["sudo systemctl enable --now warifu-node"],
        ),
        by_hand(
            "Keep a copy of `node.toml` and `genesis.toml` away from this machine. Never start the node from a copy or \
             an image of its disk.",
        ),
    ]
}

fn coordinator(setup: &Setup, name: &Name, Machine { address, metrics, .. }: &Machine, entry: &str) -> Vec<Step> {
    let (user, keys) = ("sudo -u warifu-coordinator", "/etc/warifu/coordinator");
    let host = format!("{}:{}", if address.ip().is_some() { "IP" } else { "DNS" }, address.host());
    let responders = if setup.card_responders().is_empty() {
        ""
    } else {
        " Allow outgoing TCP to each OCSP responder in `coordinator.toml`, and add a client certificate there if the \
         responder needs one."
    };
    vec![
        step(
            format!("Generate the coordinator's identity, once. Send `{entry}` {SEND}."),
            [format!("{user} warifu genesis new-coordinator --id {name} --dir {keys} > {entry}")],
        ),
        step(
            format!(
                "Generate the HTTPS key, once: a repetition replaces it. Have your own CA issue `https.crt` for \
                 `https.csr`, and send that CA's certificate as `https-ca.pem` {SEND}."
            ),
            [format!(
                "{user} openssl req -new {NEW_TLS_KEY} -keyout {keys}/https.key -subj /CN={name} -addext \
                 subjectAltName={host} > https.csr"
            )],
        ),
        by_hand(format!(
            "In the firewall, open TCP port {} to the clients, and TCP port {} to Prometheus only. Allow outgoing \
             UDP to the sites: {}.{responders}",
            address.listen().port(),
            metrics.listen().port(),
            list(setup.sites.values().map(|site| &site.address))
        )),
        step(
            "Wait until the organiser sends this directory again, with the signed genesis and the clients' keys. \
             Install the files, and start the coordinator.",
            [
                "sudo install -m 644 coordinator.toml genesis.toml https.crt /etc/warifu",
                "sudo systemctl enable --now warifu-coordinator",
            ],
        ),
        by_hand(format!(
            "Back up `/etc/warifu` away from this machine, now and after each change. Guard the copy: whoever has \
             the keys in `{keys}` can act as this coordinator. Without it, a lost disk needs \
             `/usr/share/doc/warifu/deploy/runbooks/new-coordinator.md`."
        )),
    ]
}

fn officer(setup: &Setup, name: &Name, role: OfficerRole, entry: &str) -> Vec<Step> {
    let role = role.to_string().replace(' ', "-");
    let certificate = OfficerClient(name).certificate_name();
    let mut steps = vec![
        step(
            format!(
                "Generate your key, once; add `--pkcs11-module` to keep it on a token. Keep `{name}.key` and its \
                 passphrase to yourself. Send `{entry}` and `{certificate}` {SEND}."
            ),
            [format!("warifu officer new-key --id {name} --role {role} --out {name}.key --with-client > {entry}")],
        ),
        step(
            "When `genesis.toml` reaches you, review and sign it, and pass it on. Note the cluster id: the sites' \
             administrators will ask for it.",
            [format!("warifu genesis sign --genesis genesis.toml --officer-key {name}.key")],
        ),
    ];
    if !setup.is_legacy {
        steps.push(by_hand(format!(
            "When the organiser sends this directory again, put its files beside your keys. The console and every \
             command then need only `--connection {CONNECTION_FILE}`. Before you approve anything, point at the \
             cluster id on the console's overview, and compare all of it with the one that you noted."
        )));
    }
    steps
}

fn client(setup: &Setup, name: &Name, entry: &str) -> Vec<Step> {
    let ca = if setup.is_legacy { ", with `https-ca.pem` from a coordinator's administrator" } else { "" };
    vec![
        step(
            format!(
                "Generate the client's key, once: a repetition replaces it. Keep `{name}.key` on this machine. Send \
                 `{entry}` {SEND}."
            ),
            [format!("openssl req -x509 {NEW_TLS_KEY} -keyout {name}.key -out {entry} -subj /CN={name} -days 3650")],
        ),
        step(
            format!(
                "When the organiser sends this directory again, put its files beside your key{ca}. Once the cluster \
                 runs, check that every node is `ready`. The command exits with code 3 until the CRLs are loaded."
            ),
            [format!("warifu status --connection {CONNECTION_FILE}")],
        ),
    ]
}

fn list(names: impl IntoIterator<Item = impl Display>) -> String {
    names.into_iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
}

fn render(setup: &Setup, title: &str, steps: impl IntoIterator<Item = Step>) -> String {
    let mut text = format!("# Cluster {}: checklist for {title}\n\nWork in this directory.\n", setup.name);
    for (number, (instruction, commands)) in (1..).zip(steps) {
        // Writing to a string cannot fail.
        let _ = writeln!(text, "\n{number}. {instruction}");
        if !commands.is_empty() {
            let _ = writeln!(text, "\n   ```\n   {}\n   ```", commands.join("\n   "));
        }
    }
    text
}
