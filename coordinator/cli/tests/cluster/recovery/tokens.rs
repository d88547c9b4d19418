//! A site whose KEK is in a token without AES-GCM, from its founding to a recovery.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, ensure};
use serde_json::json;
use warifu_node::disk::config::{KekProviderName, KekSection};
use warifu_testkit::{Emulation, USER_PIN, ensure_contains, ensure_eq, eventually, node, until};

use super::DOCTOR;
use super::sites::found_with_vaults;
use crate::cluster::{READY, Running};
use crate::support::command::write_secret;

#[test]
#[ignore = "needs swtpm"]
fn a_site_with_a_tpm_recovers_only_on_its_machine() {
    must_recover(Emulation::Tpm, KekProviderName::Tpm);
}

#[test]
#[ignore = "needs SoftHSM2"]
fn a_site_recovers_with_a_token_that_has_only_key_wrap() {
    must_recover(Emulation::KeyWrap, KekProviderName::Pkcs11);
}

fn must_recover(emulation: Emulation, provider: KekProviderName) {
    emulation.run(|module| {
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        runtime.block_on(scenario(module, provider)).expect("the scenario succeeds");
    });
}

async fn scenario(module: &Path, provider: KekProviderName) -> anyhow::Result<()> {
    let other_device = tempfile::tempdir_in("/dev/shm")?;
    let (mut cluster, directory) = found_with_vaults(other_device.path())?;
    let pin_file = directory.path().join("kek.pin");
    write_secret(&pin_file, USER_PIN)?;
    cluster.configure_node(node(1), |config| {
        let (module, token, pin_file) = (Some(module.into()), Some("warifu".into()), Some(pin_file.clone()));
        config.kek = KekSection { provider, module, token, pin_file, ..KekSection::default() };
        // Its backups and saved keys share a device, which `check` would refuse.
        config.node.allow_backups_on_data_disk = Some(true);
    })?;
    if provider == KekProviderName::Pkcs11 {
        // A founding with a token that cannot generate a KEK does not stand in the way of the next.
        let file = std::env::var_os("SOFTHSM2_CONF").context("the settings of SoftHSM2")?;
        let settings = fs::read_to_string(&file)?;
        fs::write(&file, settings.replace(",CKM_AES_KEY_WRAP_PAD", ""))?;
        let refused = cluster.start_node(node(1)).err().context("the founding fails")?;
        ensure_contains!(refused.to_string(), "neither AES-GCM");
        fs::write(&file, settings)?;
    }
    let mut run = Running::start(cluster, directory).await?;
    let doctor = run.holder("doctor", DOCTOR).await?;

    run.admin(1, "rotate-kek")?;
    until("generation 1 is destroyed", async || Ok(run.kek(1)?["destroyed"] == json!([1]))).await?;
    // swtpm has room for only one program's keys at a time.
    run.cluster.stop_node(node(1));
    run.at(1, 0, "check")?.says("KEK generation 2 in the token `warifu` works")?;
    write_secret(&pin_file, "000000")?;
    run.at(1, 1, "check")?.says("refused the PIN")?;
    write_secret(&pin_file, USER_PIN)?;
    run.cluster.start_node(node(1))?;
    run.cluster.wait_ready(READY).await?;

    crate::cluster::rsa_keys::deposit(&run, &run.path("deposit"), "dr-1")?;
    let import = "credential import --rsa-key deposit --json +2 +3";
    run.ends(0, import)?;
    run.complete_point(&[1, 2]).await?;
    let (state, advice) = match provider {
        KekProviderName::Tpm => ("same-machines", "LOST MACHINES IS NOT ASSURED"),
        _ => ("yes", "safe to destroy"),
    };
    eventually(async || {
        let light = run.json("status")?["recovery"].take();
        ensure_eq!((&light["state"], &light["needing_token"]), (&json!(state), &json!([1])));
        let imported = run.ends(0, import)?;
        ensure!(imported.says("not backed up yet").is_ok() == (state != "yes"), "{imported:?}");
        imported.says(advice).map(drop)
    })
    .await?;

    run.cluster.stop_node(node(1));
    run.lose(&[2, 3])?;
    fs::remove_dir_all(run.path("cluster/node-1/data"))?;
    run.agree_on_plan(&[1, 2], "plan")?;
    run.come_back(&[1, 2]).await?;
    run.sign_as(&doctor, "after").await
}
