//! Another name for `chaos simulate`.

fn main() -> anyhow::Result<std::process::ExitCode> {
    warifu_chaos::run_main(Some("simulate"))
}
