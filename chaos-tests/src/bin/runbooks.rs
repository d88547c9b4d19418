//! Another name for `chaos runbooks`.

fn main() -> anyhow::Result<std::process::ExitCode> {
    warifu_chaos::run_main(Some("runbooks"))
}
