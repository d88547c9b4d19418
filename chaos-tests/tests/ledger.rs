//! The first phase of `years --ledger`.

#[test]
#[ignore = "needs a release run"]
fn audit_tells_imported_key_signature_from_outside_one() -> anyhow::Result<()> {
    let ended = crate::chaos("years --ledger brief", &[]);
    let [out, err] = [&ended.stdout, &ended.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    anyhow::ensure!(ended.status.success() && out.contains("ok   reconciled"), "{out}{err}");
    Ok(())
}
