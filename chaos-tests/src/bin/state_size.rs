//! Another name for `chaos state-size`.

fn main() -> anyhow::Result<std::process::ExitCode> {
    warifu_chaos::run_main(Some("state-size"))
}
