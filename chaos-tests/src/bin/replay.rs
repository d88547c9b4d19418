//! Another name for `chaos replay`.

fn main() -> anyhow::Result<std::process::ExitCode> {
    warifu_chaos::run_main(Some("replay"))
}
