//! `chaos`: the simulator, the fault tests and the benchmarks.

fn main() -> anyhow::Result<std::process::ExitCode> {
    warifu_chaos::run_main()
}
