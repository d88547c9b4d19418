//! Another name for `chaos gateway-holders`.

fn main() -> anyhow::Result<std::process::ExitCode> {
    warifu_chaos::run_main(Some("gateway-holders"))
}
