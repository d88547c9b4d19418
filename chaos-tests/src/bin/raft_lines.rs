//! Another name for `chaos raft-lines`.

fn main() -> anyhow::Result<std::process::ExitCode> {
    warifu_chaos::run_main(Some("raft-lines"))
}
