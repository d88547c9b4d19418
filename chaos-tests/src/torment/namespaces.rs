//! A network namespace for each node, with an address of its own on a bridge of this machine (Linux, root, `ip` of
//! iproute2).

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, bail};
use warifu_protocol::NodeId;

use crate::commands::must_run;

/// Networks that are tried: those of RFC 2544, which measurements have to themselves.
const NETWORKS: [(u8, u8); 2] = [(198, 18), (198, 19)];
/// The last number of this machine's own address in the network; nodes have their own numbers.
const OWN: u8 = 254;
/// What everything that is made is called begins with.
const NAMESPACE: &str = "warifu-";
const BRIDGE: &str = "wfb";
const LINE: &str = "wfl";

/// The namespaces, while they are there; all is taken down on drop. What a killed program of the same kind left behind
/// is taken down by the next one.
#[derive(Debug)]
pub(crate) struct Namespaces {
    process: u32,
    network: [u8; 3],
    sites: BTreeMap<NodeId, String>,
}

impl Namespaces {
    /// Makes one for each node, and a bridge between them and this machine.
    pub(super) fn make(nodes: &[NodeId]) -> anyhow::Result<Self> {
        take_down_leftovers()?;
        let process = std::process::id();
        let mut made = Self { process, network: free_network(process)?, sites: BTreeMap::new() };
        let bridge = made.bridge();
        ip(&["link", "add", &bridge, "type", "bridge"])?;
        ip(&["address", "add", &format!("{}/24", made.own()), "dev", &bridge])?;
        ip(&["link", "set", &bridge, "up"])?;
        for &node in nodes {
            let (namespace, line) = (format!("{NAMESPACE}{process}-{node}"), format!("{LINE}{process}n{node}"));
            ip(&["netns", "add", &namespace])?;
            made.sites.insert(node, namespace.clone());
            ip(&["link", "add", &line, "type", "veth", "peer", "name", "eth0", "netns", &namespace])?;
            ip(&["link", "set", &line, "master", &bridge, "up"])?;
            ip(&["-n", &namespace, "address", "add", &format!("{}/24", made.address(node)), "dev", "eth0"])?;
            ip(&["-n", &namespace, "link", "set", "eth0", "up"])?;
            ip(&["-n", &namespace, "link", "set", "lo", "up"])?;
        }
        Ok(made)
    }

    pub(super) const fn own(&self) -> Ipv4Addr {
        let [one, two, three] = self.network;
        Ipv4Addr::new(one, two, three, OWN)
    }

    pub(super) const fn address(&self, node: NodeId) -> Ipv4Addr {
        let [one, two, three] = self.network;
        Ipv4Addr::new(one, two, three, node.get())
    }

    /// The command that runs a program in a node's namespace.
    pub(super) fn launcher(&self, node: NodeId) -> Vec<OsString> {
        let namespace = self.sites.get(&node).into_iter();
        namespace.flat_map(|namespace| ["ip", "netns", "exec", namespace].map(OsString::from)).collect()
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.sites.values().cloned().collect()
    }

    fn bridge(&self) -> String {
        format!("{BRIDGE}{}", self.process)
    }
}

impl Drop for Namespaces {
    fn drop(&mut self) {
        // A line goes with the namespace of its other end. Whatever is not there any more needs no taking down.
        for namespace in self.sites.values() {
            let _ = ip(&["netns", "delete", namespace]);
        }
        let _ = ip(&["link", "delete", &self.bridge()]);
    }
}

/// Takes down what belongs to processes that are no more.
fn take_down_leftovers() -> anyhow::Result<()> {
    let is_over = |process: &str| process.parse::<u32>().is_ok_and(|id| !Path::new(&format!("/proc/{id}")).exists());
    for line in ip(&["netns", "list"])?.lines() {
        let name = line.split(' ').next().unwrap_or_default();
        let owner = name.strip_prefix(NAMESPACE).and_then(|rest| rest.split_once('-'));
        if owner.is_some_and(|(process, _)| is_over(process)) {
            ip(&["netns", "delete", name])?;
        }
    }
    for line in ip(&["-o", "link", "show", "type", "bridge"])?.lines() {
        let name = line.split(": ").nth(1).unwrap_or_default();
        if name.strip_prefix(BRIDGE).is_some_and(is_over) {
            ip(&["link", "delete", name])?;
        }
    }
    Ok(())
}

/// A network in which this machine has no address yet; processes begin their search at different ones.
fn free_network(process: u32) -> anyhow::Result<[u8; 3]> {
    for step in 0..=u8::MAX {
        let third = process.to_le_bytes()[0].wrapping_add(step);
        for (one, two) in NETWORKS {
            if ip(&["-o", "address", "show", "to", &format!("{one}.{two}.{third}.0/24")])?.is_empty() {
                return Ok([one, two, third]);
            }
        }
    }
    bail!("no network of 198.18.0.0/15 is free for --netns")
}

fn ip(arguments: &[&str]) -> anyhow::Result<String> {
    must_run(Command::new("ip").args(arguments)).context("--netns needs root, network namespaces and `ip` of iproute2")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs root, and ip"]
    fn nothing_is_left_of_namespaces_that_are_given_up() {
        let nodes: Vec<NodeId> = (1..=2).filter_map(NodeId::new).collect();
        let made = Namespaces::make(&nodes).expect("namespaces can be made");
        let (names, bridge) = (made.names(), made.bridge());
        let there = |names: &[String]| {
            let list = ip(&["netns", "list"]).expect("a list");
            list.lines().filter(|line| names.iter().any(|name| line.starts_with(name.as_str()))).count()
        };
        assert_eq!(there(&names), 2);
        let launcher = made.launcher(nodes[1]);
        let mut arguments: Vec<&str> = launcher.iter().skip(1).filter_map(|word| word.to_str()).collect();
        arguments.extend(["ip", "-o", "address", "show", "dev", "eth0"]);
        let seen = ip(&arguments).expect("runs");
        assert!(seen.contains(&made.address(nodes[1]).to_string()), "{seen}");
        drop(made);
        assert_eq!(there(&names), 0);
        assert!(ip(&["link", "show", &bridge]).is_err());
    }
}
