//! Another name for `chaos custody`.

fn main() -> anyhow::Result<std::process::ExitCode> {
    warifu_chaos::run_main(Some("custody"))
}
