//! The rules of a genesis: each broken alone, and named by the error.

use warifu_protocol::{
    AnchorKind, Blob, Genesis, GenesisBody, GenesisDocument, GenesisError, GenesisSignature, NodeEntry, NodeId,
    OfficerRole, PolicyError, PublicKey, Threshold,
};
use warifu_testkit::{Officers, TestSigner, name, node_entry_of};

fn node(number: u8) -> NodeEntry {
    node_entry_of(warifu_testkit::node(number.min(NodeId::MAX)), 0xa0 + number)
}

/// Five sites of which three sign and one may lie.
fn body() -> GenesisBody {
    Officers::default().genesis_body()
}

/// Signed by all officers.
fn signed(body: GenesisBody) -> GenesisDocument {
    Officers::default().sign_genesis(body)
}

type Change<T> = fn(&mut T);

#[test]
fn a_genesis_that_breaks_one_rule_is_refused_by_that_rule() {
    let threshold = |threshold, nodes| GenesisError::Threshold { threshold, nodes };
    let minority = |threshold, nodes| GenesisError::MinorityThreshold { threshold, nodes };
    let missing = |what| GenesisError::Missing { what };
    let duplicate = |what: String| GenesisError::Duplicate { what };
    let table: [(&str, Change<GenesisBody>, GenesisError); 27] = [
        ("format 0", |body| body.format = 0, GenesisError::UnknownFormat { format: 0 }),
        ("format 1", |body| body.format = 1, GenesisError::PartlyStrict),
        ("format 4", |body| body.format = 4, GenesisError::UnknownFormat { format: 4 }),
        ("t = 0", |body| body.threshold = Threshold(0), threshold(0, 5)),
        ("t = 1", |body| (body.threshold, body.liars) = (Threshold(1), 0), threshold(1, 5)),
        ("t = n", |body| body.threshold = Threshold(5), threshold(5, 5)),
        ("t = 255", |body| body.threshold = Threshold(255), threshold(255, 5)),
        (
            "n = 16",
            |body| (body.nodes, body.threshold) = ((1..=16).map(node).collect(), Threshold(9)),
            threshold(9, 16),
        ),
        ("n = 0", |body| body.nodes.clear(), threshold(3, 0)),
        ("t = 2 of 5", |body| body.threshold = Threshold(2), minority(2, 5)),
        (
            "t = n / 2",
            |body| (body.threshold, body.nodes) = (Threshold(3), (1..=6).map(node).collect()),
            minority(3, 6),
        ),
        ("f = t", |body| body.liars = 3, GenesisError::Liars { liars: 3, threshold: 3 }),
        ("f > t", |body| body.liars = 4, GenesisError::Liars { liars: 4, threshold: 3 }),
        ("no coordinator", |body| body.coordinators.clear(), missing("coordinator")),
        ("no anchor", |body| body.anchors.clear(), missing("HPKI signing CA")),
        ("no HPKI anchor", |body| drop(body.anchors.remove(0)), missing("HPKI signing CA")),
        ("no JPKI anchor", |body| drop(body.anchors.remove(1)), missing("JPKI user-authentication CA")),
        (
            "another kind of HPKI anchor",
            |body| body.anchors[0].kind = AnchorKind::HpkiAuthentication,
            missing("HPKI signing CA"),
        ),
        ("an anchor without policy", |body| body.anchors[1].policies.clear(), missing("accepted policy of an anchor")),
        ("one node twice", |body| body.nodes[4].id = body.nodes[0].id, duplicate("node 1".to_owned())),
        (
            "one TLS key twice",
            |body| body.coordinators[0].tls_spki = body.nodes[0].tls_spki,
            duplicate(format!("spki {}", node(1).tls_spki)),
        ),
        (
            "one identity twice",
            |body| body.coordinators[0].identity = node(2).identity,
            duplicate(format!("key {}", node(2).identity)),
        ),
        (
            "one officer twice",
            |body| body.officers[1].id = name("operator-1"),
            duplicate("officer operator-1".to_owned()),
        ),
        (
            "one officer's key twice",
            |body| body.officers[3].key = body.officers[2].key,
            duplicate(format!("key {}", body().officers[2].key)),
        ),
        (
            "a node's identity of another algorithm",
            |body| body.nodes[1].identity = PublicKey::EcdsaP256([4; 65]),
            GenesisError::IdentityKey { who: "node 2".to_owned() },
        ),
        (
            "a coordinator's identity of another algorithm",
            |body| body.coordinators[0].identity = PublicKey::EcdsaP384([4; 97]),
            GenesisError::IdentityKey { who: "coordinator coordinator-1".to_owned() },
        ),
        (
            "f = t = 2 of 3",
            |body| (body.threshold, body.liars, body.nodes) = (Threshold(2), 2, (1..=3).map(node).collect()),
            GenesisError::Liars { liars: 2, threshold: 2 },
        ),
    ];
    assert_eq!(body().check(), Ok(()));
    for (case, change, error) in table {
        let mut changed = body();
        change(&mut changed);
        assert_eq!(changed.check(), Err(error.clone()), "{case}");
        assert_eq!(Genesis::new(signed(changed)), Err(error), "{case}: whoever signs it");
    }
    let mut unbounded = body();
    unbounded.policy.session_signatures_max = 0;
    assert!(matches!(unbounded.check(), Err(GenesisError::Policy(PolicyError::OutOfRange { .. }))));
    let mut alone = body();
    alone.officers.retain(|officer| officer.role == OfficerRole::Operator);
    assert!(matches!(alone.check(), Err(GenesisError::Policy(PolicyError::ApprovalsUnreachable { .. }))));
}

#[test]
fn a_genesis_at_the_bounds_of_its_rules_is_accepted() {
    let table: [(&str, Change<GenesisBody>); 5] = [
        ("t = n - 1", |body| body.threshold = Threshold(4)),
        ("f = t - 1", |body| body.liars = 2),
        ("f = 0", |body| body.liars = 0),
        ("n = 15", |body| (body.nodes, body.threshold) = ((1..=15).map(node).collect(), Threshold(8))),
        ("a minority that is wanted", |body| (body.threshold, body.minority_threshold) = (Threshold(2), true)),
    ];
    for (case, change) in table {
        let mut changed = body();
        change(&mut changed);
        let genesis = Genesis::new(signed(changed.clone()));
        assert_eq!(genesis.map(|genesis| genesis.cluster()), Ok(changed.cluster()), "{case}");
    }
}

#[test]
fn genesis_needs_valid_signatures_of_exactly_its_officers() {
    let bad = |officer| GenesisError::BadSignature { officer: name(officer) };
    let unsigned = |officer| GenesisError::Unsigned { officer: name(officer) };
    let table: [(&str, Change<GenesisDocument>, GenesisError); 9] = [
        ("no signature", |document| document.signatures.clear(), unsigned("operator-1")),
        ("one missing", |document| drop(document.signatures.remove(2)), unsigned("security-1")),
        (
            "one in the place of another",
            |document| document.signatures[2] = document.signatures[0].clone(),
            unsigned("security-1"),
        ),
        (
            "a stranger's beside them",
            |document| {
                let signature = TestSigner::ed25519(7).sign(&document.genesis.message());
                document.signatures.push(GenesisSignature { officer: name("mallory"), signature });
            },
            bad("mallory"),
        ),
        ("a stranger's name", |document| document.signatures[1].officer = name("mallory"), bad("mallory")),
        ("another officer's name", |document| document.signatures[1].officer = name("security-2"), bad("security-2")),
        ("a changed signature", |document| document.signatures[3].signature.0[0] ^= 1, bad("security-2")),
        ("an empty signature", |document| document.signatures[0].signature = Blob(Vec::new()), bad("operator-1")),
        ("another body than was signed", |document| document.genesis.liars = 0, bad("operator-1")),
    ];
    assert!(Genesis::new(signed(body())).is_ok());
    for (case, change, error) in table {
        let mut document = signed(body());
        change(&mut document);
        assert_eq!(Genesis::new(document.clone()), Err(error.clone()), "{case}");
        assert_eq!(Genesis::from_toml(&document.to_toml()), Err(error), "{case}: read from a file");
    }
}

#[test]
fn a_genesis_file_that_is_too_large_or_no_genesis_is_refused() {
    let text = signed(body()).to_toml();
    let padded = |bytes: usize| format!("{text}#{}", "x".repeat(bytes - text.len() - 1));
    let most = 1024 * 1024;
    assert!(Genesis::from_toml(&padded(most)).is_ok());
    assert_eq!(Genesis::from_toml(&padded(most + 1)), Err(GenesisError::TooLarge { size: most + 1 }));
    for wrong in
        [String::new(), "[genesis".to_owned(), format!("surprise = 1\n{text}"), text.replace("threshold", "treshold")]
    {
        assert!(matches!(Genesis::from_toml(&wrong), Err(GenesisError::Malformed { .. })), "{wrong:.40}");
    }
}
