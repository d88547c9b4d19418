//! The first phase of `years --ledger`.

#[test]
#[ignore = "needs a release run"]
fn the_audit_proves_an_imported_keys_signature_and_disowns_one_from_outside() -> anyhow::Result<()> {
    let ended =
        std::process::Command::new(env!("CARGO_BIN_EXE_chaos")).args(["years", "--ledger", "brief"]).output()?;
    let [out, err] = [&ended.stdout, &ended.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    anyhow::ensure!(ended.status.success() && out.contains("ok   reconciled"), "{out}{err}");
    Ok(())
}
