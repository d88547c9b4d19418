//! Owner-only access to files: a mode on Unix, an access control list on Windows.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::Path;

/// Creates a file. With an owner-only mode, its content is never readable by others.
pub fn create_new(path: &Path, mode: u32) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, mode);
    let file = options.open(path)?;
    // Nothing is in it yet.
    #[cfg(windows)]
    if is_secret(mode)
        && !windows::is_restricted(path.parent())
        && let Err(error) = windows::restrict(path)
    {
        drop(file);
        let _ = fs::remove_file(path);
        return Err(error);
    }
    Ok(file)
}

/// Gives a new, empty file its mode.
pub(super) fn set_mode(file: &File, path: &Path, mode: u32) -> io::Result<()> {
    #[cfg(unix)]
    {
        let _ = path;
        file.set_permissions(std::os::unix::fs::PermissionsExt::from_mode(mode))
    }
    #[cfg(windows)]
    {
        let _ = file;
        if is_secret(mode) && !windows::is_restricted(path.parent()) { windows::restrict(path) } else { Ok(()) }
    }
}

/// Gives a new file the group of the one that it will replace, and returns the mode for it. A group that cannot be
/// kept passes its rights to no other. Returns `None` if there is no such file, and on Windows.
pub(super) fn inherit(file: &File, replaced: &Path) -> Option<u32> {
    #[cfg(unix)]
    {
        use std::os::unix::fs::{MetadataExt as _, fchown};

        let old = fs::metadata(replaced).ok()?;
        let keeps_group = fchown(file, None, Some(old.gid())).is_ok();
        Some(old.mode() & if keeps_group { 0o666 } else { 0o606 })
    }
    #[cfg(windows)]
    {
        let _ = (file, replaced);
        None
    }
}

pub(super) fn give_to_owner_of(file: &File, model: &Path) -> io::Result<()> {
    let about = fs::metadata(model)?;
    #[cfg(unix)]
    {
        std::os::unix::fs::fchown(file, Some(std::os::unix::fs::MetadataExt::uid(&about)), None)
    }
    #[cfg(windows)]
    {
        let _ = (file, about);
        Ok(())
    }
}

/// Returns the file's mode if other users can access it. Windows is not checked; the secret files that this crate
/// creates there are owner-only.
pub fn exposed(file: &File) -> io::Result<Option<u32>> {
    #[cfg(unix)]
    {
        Ok(warifu_protocol::secret_file::exposed_mode(&file.metadata()?))
    }
    #[cfg(windows)]
    {
        file.metadata().map(|_| None)
    }
}

/// Creates a directory and its parents, accessible only to the owner.
pub(super) fn make_directory(path: &Path) -> io::Result<()> {
    let mut builder = fs::DirBuilder::new();
    builder.recursive(true);
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    #[cfg(windows)]
    if !path.exists() {
        builder.create(path)?;
        return windows::restrict_directory(path);
    }
    builder.create(path)
}

/// Restricts an existing directory to its owner.
pub(super) fn restrict_directory(path: &Path) -> io::Result<()> {
    #[cfg(unix)]
    {
        fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(0o700))
    }
    #[cfg(windows)]
    {
        windows::restrict_directory(path)
    }
}

/// Makes a directory's entries durable, where the system supports that.
pub fn sync_directory(directory: &Path) -> io::Result<()> {
    #[cfg(unix)]
    {
        File::open(directory)?.sync_all()
    }
    #[cfg(windows)]
    {
        let _ = directory;
        Ok(())
    }
}

#[cfg(windows)]
const fn is_secret(mode: u32) -> bool {
    mode & 0o077 == 0
}

#[cfg(windows)]
mod windows {
    use std::collections::BTreeSet;
    use std::env;
    use std::io;
    use std::path::{Path, PathBuf};
    use std::process::{Command, Stdio};

    use parking_lot::Mutex;

    /// Directories that this process has restricted, so that their files need no access list of their own.
    static RESTRICTED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

    /// Everyone, Authenticated Users and Users, by their identifiers: their names depend on the language. A directory
    /// that was copied or shared has entries of its own for them, which are not inherited ones.
    const EVERYBODY: [&str; 3] = ["*S-1-1-0", "*S-1-5-11", "*S-1-5-32-545"];

    pub(super) fn is_restricted(directory: Option<&Path>) -> bool {
        let restricted = RESTRICTED.lock();
        directory.is_some_and(|directory| directory.ancestors().any(|above| restricted.contains(above)))
    }

    pub(super) fn restrict(path: &Path) -> io::Result<()> {
        icacls(path, "F")
    }

    pub(super) fn restrict_directory(path: &Path) -> io::Result<()> {
        icacls(path, "(OI)(CI)F")?;
        RESTRICTED.lock().insert(path.to_owned());
        Ok(())
    }

    /// Grants access to the current user only, by running the system's `icacls` from its full path.
    fn icacls(path: &Path, rights: &str) -> io::Result<()> {
        let missing = |name: &str| io::Error::other(format!("the environment has no {name}"));
        let system = env::var_os("SystemRoot").ok_or_else(|| missing("SystemRoot"))?;
        let user = env::var("USERNAME").map_err(|_| missing("USERNAME"))?;
        let user = env::var("USERDOMAIN").map_or_else(|_| user.clone(), |domain| format!("{domain}\\{user}"));
        let mut command = Command::new(Path::new(&system).join("System32").join("icacls.exe"));
        command.arg(path).args(["/inheritance:r", "/grant:r", &format!("{user}:{rights}")]);
        command.arg("/remove:g").args(EVERYBODY).arg("/q");
        let status = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).status()?;
        if status.success() { Ok(()) } else { Err(io::Error::other("icacls failed to restrict access")) }
    }
}
