//! Verifiers that share no code with ours: the JDK's, and a Rust library with its own parser and canonicalizer.

#![cfg_attr(feature = "xml-sec", expect(clippy::unwrap_used, reason = "a test fails by panicking"))]

use std::fmt::Display;
use std::process::Command;

use crate::support::command::Ends as _;

/// Checks the JDK's verdict on each named document: `valid SIGNATURES` or `invalid`.
pub(crate) fn jdk_must_judge(documents: &[(impl Display, String, &str)]) {
    let directory = tempfile::tempdir().expect("a directory");
    let mut java = Command::new("java");
    // The run is too short for the optimizing compiler to pay.
    java.current_dir(&directory).args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]);
    java.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/jdk/VerifyXmlSignature.java"));
    for (name, xml, _) in documents {
        std::fs::write(directory.path().join(name.to_string()), xml).expect("a file");
        java.arg(name.to_string());
    }
    let expected = String::from_iter(documents.iter().map(|(name, _, verdict)| format!("{name} {verdict}\n")));
    assert_eq!(java.ends(0).expect("java runs").out.replace("\r\n", "\n"), expected);
}

/// Returns whether all these signatures, each given by its id and its Ed25519 or RSA key (SubjectPublicKeyInfo), verify
/// and cover the element with the id `target`.
#[cfg(feature = "xml-sec")]
pub(crate) fn xml_sec_accepts(xml: &str, signers: &[(&str, Vec<u8>)], target: &str) -> bool {
    use xml_sec::api::Operation;
    use xml_sec::policy::{PolicyCompileContext, PolicyCompiler, PolicyProfile};
    use xml_sec::provider::RustCryptoProvider;
    use xml_sec::xmldsig::{CallerTrustedSignatureKey, SignatureAlgorithm, VerificationKey, VerificationRequest};
    use xml_sec::{IdAttributeRegistration, XmlSecurity};

    let provider = RustCryptoProvider;
    let context = PolicyCompileContext { external_resources: false, target_evidence: true };
    let policies = PolicyCompiler::new(PolicyProfile::Xades, &provider, None).unwrap().compile(&context).unwrap();
    let security = XmlSecurity::new(&policies, &provider).unwrap();
    let document = security.parse_document(xml.to_owned(), Operation::Verify).unwrap();
    let ids = [IdAttributeRegistration::global("id"), IdAttributeRegistration::global("Id")];
    let node = |id: &str| document.with_view(|view| view.node_for_id(id, &ids)).unwrap();
    let keys: Vec<_> = signers
        .iter()
        .map(|(_, spki)| VerificationKey {
            algorithm: if spki.len() < 64 { SignatureAlgorithm::Ed25519 } else { SignatureAlgorithm::RsaSha256 },
            public_key_bytes: spki.clone(),
            certificate_der: None,
            name: None,
        })
        .collect();
    let trusted: Vec<_> = signers
        .iter()
        .zip(&keys)
        .map(|((id, _), key)| CallerTrustedSignatureKey { signature: node(id), key })
        .collect();
    let request =
        VerificationRequest { expected_targets: &[node(target)], trusted_keys: &trusted, ..Default::default() };
    let evidence = security.verifier().unwrap().id_attributes(&ids).verify(&document, &request).unwrap();
    evidence.accepted(&document).unwrap()
}
