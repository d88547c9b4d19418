//! Another name for `chaos disk-faults`.

fn main() -> anyhow::Result<std::process::ExitCode> {
    warifu_chaos::run_main(Some("disk-faults"))
}
