//! Another name for `chaos mutants`.

fn main() -> anyhow::Result<std::process::ExitCode> {
    warifu_chaos::run_main(Some("mutants"))
}
