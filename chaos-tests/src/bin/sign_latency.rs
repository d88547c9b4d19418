//! Another name for `chaos sign-latency`.

fn main() -> anyhow::Result<std::process::ExitCode> {
    warifu_chaos::run_main(Some("sign-latency"))
}
