//! Another name for `chaos audit-scale`.

fn main() -> anyhow::Result<std::process::ExitCode> {
    warifu_chaos::run_main(Some("audit-scale"))
}
