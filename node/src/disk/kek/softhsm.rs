//! Diagnosis of SoftHSM's file access.
//!
//! SoftHSM keeps each token in a directory and writes to it at every login. Where it cannot, it says that there is no
//! token, or that something failed; so its files are looked at here.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};

/// The paths of SoftHSM's configuration without `SOFTHSM2_CONF`: in Debian's build, and upstream.
const CONFIGURATIONS: [&str; 2] = ["/etc/softhsm/softhsm2.conf", "/etc/softhsm2.conf"];

/// The first file or directory of SoftHSM that this process cannot use, and why; `None` too if this module is another.
pub(super) fn obstacle(module: &Path) -> Option<(PathBuf, io::Error)> {
    let is_softhsm = module.file_name().is_some_and(|name| name.to_string_lossy().contains("softhsm"));
    is_softhsm.then(|| obstacle_of(std::env::var_os("SOFTHSM2_CONF"))).flatten()
}

fn obstacle_of(configuration: Option<OsString>) -> Option<(PathBuf, io::Error)> {
    let there = || CONFIGURATIONS.iter().map(PathBuf::from).find(|path| !matches!(path.try_exists(), Ok(false)));
    let configuration = configuration.map(PathBuf::from).or_else(there)?;
    let text = match std::fs::read_to_string(&configuration) {
        Ok(text) => text,
        Err(error) => return Some((configuration, error)),
    };
    let setting = |line: &str| {
        line.split_once('=')
            .filter(|(name, _)| name.trim() == "directories.tokendir")
            .map(|(_, path)| path.trim().into())
    };
    let tokens: PathBuf = text.lines().find_map(setting)?;
    let entries = match std::fs::read_dir(&tokens) {
        Ok(entries) => entries,
        Err(error) => return Some((tokens, error)),
    };
    let refused = |path: PathBuf| access(&path, Access::WRITE_OK).err().map(|error| (path, error.into()));
    entries
        .flatten()
        .map(|entry| entry.path())
        .filter(|token| token.is_dir())
        .find_map(|token| refused(token.join("token.object")).or_else(|| refused(token)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_token_files_are_named() {
        let directory = tempfile::tempdir().expect("a directory");
        let (configuration, tokens) = (directory.path().join("softhsm2.conf"), directory.path().join("tokens"));
        let found = || obstacle_of(Some(configuration.clone().into())).map(|(path, error)| (path, error.kind()));
        assert_eq!(found(), Some((configuration.clone(), io::ErrorKind::NotFound)));
        std::fs::write(
            &configuration,
            format!("# tokens\nlog.level = ERROR\ndirectories.tokendir = {}\n", tokens.display()),
        )
        .expect("written");
        assert_eq!(found(), Some((tokens.clone(), io::ErrorKind::NotFound)));
        std::fs::create_dir_all(tokens.join("a")).expect("a token");
        assert_eq!(found(), Some((tokens.join("a/token.object"), io::ErrorKind::NotFound)));
        std::fs::write(tokens.join("a/token.object"), "").expect("written");
        assert_eq!(found(), None);
        assert!(obstacle(Path::new("/usr/lib/opensc-pkcs11.so")).is_none());
    }
}
