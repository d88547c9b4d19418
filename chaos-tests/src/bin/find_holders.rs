//! Another name for `chaos find-holders`.

fn main() -> anyhow::Result<std::process::ExitCode> {
    warifu_chaos::run_main(Some("find-holders"))
}
