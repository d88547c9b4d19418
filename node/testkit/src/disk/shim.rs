//! The shared library that is preloaded.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};

const SOURCE: &str = include_str!("shim.c");
/// Names another compiler than `cc`.
const COMPILER: &str = "CC";

#[derive(Debug, Clone)]
pub struct Shim {
    pub(super) library: PathBuf,
}

impl Shim {
    /// Compiles the shim into `directory`, which must outlive every process that uses it.
    pub fn build(directory: &Path) -> anyhow::Result<Self> {
        Ok(Self { library: compile_library(&directory.join("disk.c"), SOURCE)? })
    }
}

/// Writes C code to the file `source`, and compiles it into a shared library beside it.
pub fn compile_library(source: &Path, code: &str) -> anyhow::Result<PathBuf> {
    let library = source.with_extension("so");
    std::fs::write(source, code).with_context(|| format!("cannot write {}", source.display()))?;
    let compiler = std::env::var_os(COMPILER).unwrap_or_else(|| "cc".into());
    let mut command = Command::new(&compiler);
    // Some distributions turn the checked wrappers of the C library on, which define the very functions that are
    // interposed.
    command.args(["-std=gnu11", "-Wall", "-Werror", "-U_FORTIFY_SOURCE", "-shared", "-fPIC", "-pthread", "-o"]);
    let output = command.arg(&library).arg(source).arg("-ldl").output();
    let output = output.with_context(|| format!("cannot run the C compiler {}", compiler.display()))?;
    ensure!(
        output.status.success(),
        "{} does not compile: {}",
        source.display(),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(library)
}
