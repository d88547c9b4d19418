//! There is an input of each kind of whatever has kinds. Entries and orders must be taken by a registry, so they are
//! made in `life`. Other messages come from the protocol's frozen samples, whose own test asks for every kind.

use serde::de::DeserializeOwned;
use serde_json::Value;
use warifu_node::daemon::admin::{AdminReply, AdminRequest};
use warifu_protocol::transport::RpcRefusal;
use warifu_protocol::wire::{SignCall, SignWork};
use warifu_protocol::{Command, LogEntry, OrderCommand, StopCommand};
use warifu_testkit::assert_each_variant;

use super::seeds::seeds;

fn messages<T: DeserializeOwned>(seeds: &[Vec<u8>]) -> impl Iterator<Item = T> {
    seeds.iter().map(|bytes| postcard::from_bytes(bytes).expect("a seed"))
}

#[test]
fn corpus_has_seed_of_every_kind() {
    let seeds = seeds();
    let json = |target: &str| seeds[target].iter().map(|bytes| serde_json::from_slice::<Value>(bytes).expect("a seed"));
    let items = |call| if let SignCall::SignBatch { items, .. } = call { items } else { Vec::new() };
    assert_each_variant::<Command>(messages::<LogEntry>(&seeds["log_entry"]), "/command");
    assert_each_variant::<OrderCommand>(json("order"), "/body/order");
    assert_each_variant::<StopCommand>(messages::<StopCommand>(&seeds["stop_command"]), "");
    assert_each_variant::<SignCall>(messages::<SignCall>(&seeds["sign_call"]), "");
    assert_each_variant::<SignWork>(messages(&seeds["sign_call"]).flat_map(items), "/work");
    assert_each_variant::<RpcRefusal>(messages::<RpcRefusal>(&seeds["rpc_refusal"]), "");
    assert_each_variant::<AdminRequest>(json("admin_request"), "");
    assert_each_variant::<AdminReply>(json("admin_reply"), "");
}
