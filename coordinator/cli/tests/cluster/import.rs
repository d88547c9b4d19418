//! An existing key is imported through the CLI, and signs a prescription under its original public key.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ed25519_dalek::SigningKey;
use ed25519_dalek::pkcs8::EncodePrivateKey as _;
use warifu_testkit::ensure_eq;
use warifu_trial::cluster::LocalCluster;

use crate::cluster::{READY, Running, running};
use crate::support::command::{Ended, must_contain, write_secret};

const SEED: [u8; 32] = *b"\x8a\x01irregular as a die would have\xff";

#[tokio::test(flavor = "multi_thread")]
async fn imported_key_signs_while_marked_as_imported() -> anyhow::Result<()> {
    let run = running().await?;
    let key = SigningKey::from_bytes(&SEED);
    what_is_no_seed_is_refused_before_anything_is_written(&run)?;
    write_secret(&run.path("seed.pem"), pem::encode(&pem::Pem::new("PRIVATE KEY", key.to_pkcs8_der()?.as_bytes())))?;
    let written = import(&run, 0, "dr-old --seed seed.pem --order-out import.json --packets-out import.packets")?;
    for file in ["import.json", "import.packets"] {
        must_not_hold_the_seed(file, &std::fs::read(run.path(file))?);
    }
    must_not_hold_the_seed("what was printed", written.out.as_bytes());
    written.out_has(&hex::encode(key.verifying_key()))?;
    written.out_has("EXISTED AS A COMPLETE PRIVATE KEY")?;

    // Nothing goes without both officers and the packets.
    let submit = "officer submit --json --order import.json --packets import.packets";
    run.ends(2, "officer submit --json --order import.json")?.says("--packets")?;
    run.ends(1, submit)?.says("approvals")?;
    run.approve("import.json", &[2, 3])?;
    // Again is no harm: whoever does not know how it ended submits the same files again.
    for _ in 0..2 {
        let answer = run.ends(0, submit)?.json()?;
        ensure!(answer["applied"]["CeremonyStarted"].is_string(), "{answer}");
    }

    let listed = run.desk().credential_of("dr-old")?;
    ensure_eq!(listed["origin"]["imported"]["officers"][0], "security-1");
    let credential = listed["credential"].as_str().context("an id")?.parse()?;
    run.cluster.certify(credential, &["Medical Doctor"]).await?;
    let view = run.cluster.client(LocalCluster::CLIENT_CA, READY)?.credential(credential).await?;
    let (certificate, own) = (view.certificate.context("certified")?, key.verifying_key().to_bytes());
    ensure!(certificate.as_slice().windows(own.len()).any(|window| window == own), "it certifies another key");
    run.sign_as(&run.with_card("dr-old", credential).await?, "signed").await?;

    let shown = run.ends(0, &format!("credential show {credential}"))?.out;
    must_contain(&shown, &["IMPORTED by order", "security-1, security-2"])?;
    run.ends(0, "credential list")?.out_has("imported")?;

    // The same key for somebody else, at once with both officers' keys.
    import(&run, 1, "dr-new --seed seed.pem --packets-out again.packets +2 +3")?.says(&credential.to_string())
}

fn what_is_no_seed_is_refused_before_anything_is_written(run: &Running) -> anyhow::Result<()> {
    write_secret(&run.path("zeros"), [0; 32])?;
    write_secret(&run.path("short"), &SEED[1..])?;
    write_secret(&run.path("vector"), "9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60\n")?;
    run.write("exposed", SEED)?;
    std::fs::set_permissions(run.path("exposed"), Permissions::from_mode(0o644))?;
    for (file, says) in [
        ("zeros", "weak"),
        ("short", "32 bytes"),
        ("vector", "test vector"),
        ("exposed", "other users can read"),
        ("absent", "cannot read"),
    ] {
        import(run, 1, &format!("dr-1 --seed {file} --order-out never.json --packets-out never.packets"))?
            .says(says)?;
        ensure!(!run.path("never.json").exists() && !run.path("never.packets").exists(), "{file} was written");
    }
    // A terminal is asked; anything else must say where the seed is.
    import(run, 1, "dr-1")?.says("--seed")
}

/// Runs `warifu credential import` with a holder and further options.
fn import(run: &Running, code: i32, line: &str) -> anyhow::Result<Ended> {
    run.ends(code, &format!("credential import --common-name Hanako --serial-number OLD-1 --holder {line}"))
}

#[track_caller]
fn must_not_hold_the_seed(what: &str, content: &[u8]) {
    let scalar = SigningKey::from_bytes(&SEED).to_scalar().to_bytes();
    for secret in [SEED, scalar] {
        for form in [secret.to_vec(), hex::encode(secret).into_bytes(), BASE64.encode(secret).into_bytes()] {
            assert!(!content.windows(form.len()).any(|window| window == form), "{what} holds the key");
        }
    }
}
