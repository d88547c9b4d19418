//! Another name for `chaos torment`.

fn main() -> anyhow::Result<std::process::ExitCode> {
    warifu_chaos::run_main(Some("torment"))
}
