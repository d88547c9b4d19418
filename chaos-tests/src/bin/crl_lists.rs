//! Another name for `chaos crl-lists`.

fn main() -> anyhow::Result<std::process::ExitCode> {
    warifu_chaos::run_main(Some("crl-lists"))
}
