//! Another name for `chaos generation`.

fn main() -> anyhow::Result<std::process::ExitCode> {
    warifu_chaos::run_main(Some("generation"))
}
