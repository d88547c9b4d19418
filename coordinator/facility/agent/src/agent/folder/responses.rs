//! A folder's `res` directory. A result belongs to the latest request of its name, and every `*.xml` is a signed
//! document.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;
use warifu_client::files::{self, retry_while_held};

use super::error::{FolderError, cannot};
use super::requests::extension;
use crate::shared::error_body::ErrorBody;
use crate::shared::messages::SignedResponse;

/// The directory of the results.
pub(super) struct Responses(PathBuf);

impl Responses {
    pub(super) const fn new(directory: PathBuf) -> Self {
        Self(directory)
    }

    pub(super) fn make_directory(&self) -> Result<(), FolderError> {
        make_shared_directory(&self.0)
    }

    /// Clears the results of earlier requests of this name. Their documents may not have been collected yet, so they
    /// get the suffix `.old`.
    pub(super) fn clear(&self, request: &Path) -> Result<(), FolderError> {
        let set_aside = |ending| {
            retry_while_held(|| fs::rename(self.path(request, ending), self.path(request, &format!("{ending}.old"))))
        };
        let remove = |ending| retry_while_held(|| fs::remove_file(self.path(request, ending)));
        let outcomes =
            [SIGNED, REFUSED_CSV, REFUSED_XML].map(set_aside).into_iter().chain([ERROR, WARNINGS].map(remove));
        // Neither a file that is absent nor one whose name would be too long is in the way.
        let is_absent =
            |error: &io::Error| matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::InvalidFilename);
        let failure = outcomes.filter_map(Result::err).find(|error| !is_absent(error));
        match failure {
            None if self.path(request, SIGNED).exists() => remove(SIGNED),
            None => Ok(()),
            Some(error) => Err(error),
        }
        .map_err(cannot("clear an earlier result from", &self.0))
    }

    /// Publishes a result atomically, if `is_wanted` still returns true once it is on disk. Returns true if it did.
    pub(super) fn publish(
        &self,
        request: &Path,
        outcome: &Result<SignedResponse, ErrorBody>,
        is_wanted: impl Fn() -> bool,
    ) -> Result<bool, FolderError> {
        let failed = cannot("write a result to", &self.0);
        let (ending, file) = match outcome {
            Ok(response) => (SIGNED, self.write(response.xml.as_slice())),
            Err(body) => (ERROR, self.write(&files::json_bytes(body))),
        };
        let file = file.map_err(&failed)?;
        let warned = outcome.as_ref().ok().filter(|response| !response.warnings.is_empty());
        let warnings = warned.map(|SignedResponse { warnings, waived, .. }| {
            self.write(&files::json_bytes(&serde_json::json!({ "warnings": warnings, "waived": waived })))
        });
        let warnings = warnings.transpose().map_err(&failed)?;
        if !is_wanted() {
            return Ok(false);
        }
        // Also here, since `NAME.csv` and `NAME.xml` may both have been waiting.
        self.clear(request)?;
        // They come first, so that software which finds the result finds them too.
        if let Some(warnings) = warnings {
            files::persist(warnings, &self.path(request, WARNINGS)).map_err(&failed)?;
        }
        files::persist(file, &self.path(request, ending)).map_err(&failed)?;
        files::owner_only::sync_directory(&self.0).map_err(failed)?;
        Ok(true)
    }

    /// Writes a file beside `res`, for those who may read the results.
    pub(super) fn publish_beside(&self, name: &str, content: &[u8]) -> Result<(), FolderError> {
        let (path, failed) = (self.0.with_file_name(name), cannot("write the link to its page beside", &self.0));
        self.write(content).and_then(|file| files::persist(file, &path)).map_err(failed)
    }

    /// Returns the path to which a refused request is moved.
    pub(super) fn refused(&self, request: &Path) -> PathBuf {
        self.path(request, if extension(request).as_deref() == Some("csv") { REFUSED_CSV } else { REFUSED_XML })
    }

    /// Returns the request's name byte for byte, whatever its encoding, with another extension.
    fn path(&self, request: &Path, ending: &str) -> PathBuf {
        let mut name = request.file_stem().unwrap_or_default().to_owned();
        name.push(ending);
        self.0.join(name)
    }

    /// Writes a temporary file that only its owner and group can read. The software may run under another account.
    fn write(&self, content: &[u8]) -> io::Result<NamedTempFile> {
        let mut file = tempfile::Builder::new().make_in(&self.0, |path| files::owner_only::create_new(path, 0o660))?;
        share_with_group_alone(file.path(), 0o060);
        file.write_all(content)?;
        file.as_file().sync_all()?;
        Ok(file)
    }
}

/// Creates a directory if it is missing, for its owner and group.
pub(super) fn make_shared_directory(directory: &Path) -> Result<(), FolderError> {
    if !directory.is_dir() {
        fs::create_dir_all(directory).map_err(cannot("create", directory))?;
        share_with_group_alone(directory, 0o070);
    }
    Ok(())
}

/// Closes a new entry to other users, because documents and their names are about patients. A set-group-ID directory is
/// shared by its group, so the entry gets those of the group's `rights` that the directory has, whatever the umask. File
/// systems without modes refuse, and decide by themselves.
#[cfg(unix)]
fn share_with_group_alone(path: &Path, rights: u32) {
    use std::os::unix::fs::PermissionsExt as _;

    const SET_GROUP_ID: u32 = 0o2000;
    const OTHERS: u32 = 0o007;
    let mode = |path: &Path| fs::metadata(path).ok().map(|about| about.permissions().mode());
    if let Some(own) = mode(path) {
        let shared = path.parent().and_then(mode).filter(|parent| parent & SET_GROUP_ID != 0).unwrap_or(0) & rights;
        let _ = fs::set_permissions(path, fs::Permissions::from_mode(own & !OTHERS | shared));
    }
}

/// A new entry inherits its directory's access list.
#[cfg(not(unix))]
const fn share_with_group_alone(_: &Path, _: u32) {}

const SIGNED: &str = ".xml";
const ERROR: &str = ".err.json";
const WARNINGS: &str = ".warnings.json";
const REFUSED_CSV: &str = ".refused.csv";
const REFUSED_XML: &str = ".xml.refused";

#[cfg(test)]
mod tests {
    use warifu_protocol::{Blob, UnixMillis};

    use super::*;
    use crate::Code;

    fn signed(xml: &str) -> Result<SignedResponse, ErrorBody> {
        let (id, xml) = ("a".parse().expect("an id"), Blob::from(xml.as_bytes()));
        Ok(SignedResponse {
            id,
            xml,
            signing_time: UnixMillis(0),
            remaining: 1,
            signer: None,
            request_id: None,
            renew: false,
            warnings: Vec::new(),
            waived: warifu_client::verify::Waivers::default(),
        })
    }

    fn names(directory: &Path) -> Vec<String> {
        let entries = fs::read_dir(directory).expect("lists").flatten();
        let mut names: Vec<_> = entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
        names.sort();
        names
    }

    #[test]
    fn an_answer_is_that_of_the_last_request_of_its_name() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let (responses, names) = (Responses::new(directory.path().to_owned()), || names(directory.path()));
        let publish = |name: &str, outcome| responses.publish(Path::new(name), &outcome, || true).expect("writes");
        let warnings = vec![warifu_client::verify::Concern::NotCompared.into()];
        publish("a.csv", signed("first").map(|response| SignedResponse { warnings, ..response }));
        assert_eq!(names(), ["a.warnings.json", "a.xml"]);
        publish("a.xml", Err(ErrorBody::new(Code::IdInUse)));
        fs::write(responses.refused(Path::new("a.xml")), "unsigned").expect("writes");
        assert_eq!(names(), ["a.err.json", "a.xml.old", "a.xml.refused"]);
        publish("a.CSV", signed("third"));
        assert_eq!(names(), ["a.xml", "a.xml.old", "a.xml.refused.old"]);
        responses.clear(Path::new("a.csv")).expect("clears");
        assert!(!responses.publish(Path::new("a.csv"), &signed("overtaken"), || false).expect("writes"));
        assert_eq!(names(), ["a.xml.old", "a.xml.refused.old"]);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn responses_keep_name_bytes_with_group_permissions() {
        use std::os::unix::ffi::OsStrExt as _;
        use std::os::unix::fs::PermissionsExt as _;

        let directory = tempfile::tempdir().expect("a temporary directory");
        fs::set_permissions(directory.path(), fs::Permissions::from_mode(0o2770)).expect("shares it");
        let responses = Responses::new(directory.path().join("res"));
        responses.make_directory().expect("creates");
        let longest = [b'x'; 251];
        for stem in [&b"\x8d\xb2\x93\xa1"[..], b"\x89\xc1\x93\xa1", &longest, &longest] {
            let name = |ending: &[u8]| PathBuf::from(std::ffi::OsStr::from_bytes(&[stem, ending].concat()));
            responses.publish(&name(b".csv"), &signed("signed"), || true).expect("writes");
            let about = fs::metadata(responses.0.join(name(b".xml"))).expect("is there");
            assert_eq!(about.permissions().mode() & 0o067, 0o060);
        }
        assert_eq!(names(&responses.0).len(), 3);
        assert_eq!(fs::metadata(&responses.0).expect("is there").permissions().mode() & 0o077, 0o070);
    }
}
