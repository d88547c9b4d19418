//! What keeps a file from everybody but its owner: a mode on Unix, an access list on Windows.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::Path;

/// Makes a new file; with a mode that lets nobody else in, nobody else ever could read it.
pub(super) fn create_new(path: &Path, mode: u32) -> io::Result<File> {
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

/// The mode of a file that others can reach. On Windows it cannot be told from here, and what this program made is its
/// owner's alone.
pub fn exposed(file: &File) -> io::Result<Option<u32>> {
    #[cfg(unix)]
    {
        let mode = std::os::unix::fs::MetadataExt::mode(&file.metadata()?) & 0o7777;
        Ok((mode & 0o077 != 0).then_some(mode))
    }
    #[cfg(windows)]
    {
        file.metadata().map(|_| None)
    }
}

/// Makes a directory, with those above it; what is in it is the owner's alone.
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

/// Keeps others out of a directory that exists.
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

/// Makes the names in a directory durable, where the system lets programs do that.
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

    /// Lets the user who runs this program in, and nobody else. The system's own program does it, by its full path.
    fn icacls(path: &Path, rights: &str) -> io::Result<()> {
        let missing = |name: &str| io::Error::other(format!("the environment has no {name}"));
        let system = env::var_os("SystemRoot").ok_or_else(|| missing("SystemRoot"))?;
        let user = env::var("USERNAME").map_err(|_| missing("USERNAME"))?;
        let user = env::var("USERDOMAIN").map_or_else(|_| user.clone(), |domain| format!("{domain}\\{user}"));
        let mut command = Command::new(Path::new(&system).join("System32").join("icacls.exe"));
        command.arg(path).args(["/inheritance:r", "/grant:r", &format!("{user}:{rights}")]);
        command.arg("/remove:g").args(EVERYBODY).arg("/q");
        let status = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).status()?;
        if status.success() { Ok(()) } else { Err(io::Error::other("icacls cannot keep others from it")) }
    }
}
