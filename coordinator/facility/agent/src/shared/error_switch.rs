//! The errors that a vendor switches on in the sandbox. No configuration file can turn this on.

use std::path::Path;

use warifu_client::files;
use warifu_protocol::Name;

use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::sessions::Agent;

/// The code in this file is the answer to one request, which deletes the file.
const ONCE_FILE: &str = "next-error";
/// The code in this file is the answer for as long as the file exists.
const LASTING_FILE: &str = "error";
const FILE_BYTES_MAX: usize = 1024;

impl Agent {
    /// Fails with the error that is switched on.
    pub(crate) fn check_error_switch(&self, holder: &Name) -> Result<(), ErrorBody> {
        let Some(directory) = &self.config.error_switches else { return Ok(()) };
        // A shell creates the file before it writes the code.
        let read =
            |file: &Path| files::read_text(file, "error's code", FILE_BYTES_MAX).ok().filter(|text| !text.is_empty());
        let once = directory.join(ONCE_FILE);
        // Of two requests at a time, only one can delete the file.
        let text = read(&once).filter(|_| files::remove(&once).is_ok()).or_else(|| read(&directory.join(LASTING_FILE)));
        let Some(text) = text else { return Ok(()) };
        let found = Code::ALL.map(ErrorBody::new).into_iter().find(|error| error.code == text.trim());
        let detail = format!("the sandbox's file `{LASTING_FILE}` or `{ONCE_FILE}`");
        Err(match found {
            Some(error) if error.is(Code::LoginNeeded) => self.login_needed(holder),
            Some(error) => ErrorBody { detail: Some(format!("{detail} asks for this error").into()), ..error },
            None => ErrorBody::with_detail(Code::Malformed, format!("{detail} has no code of the guide's table")),
        })
    }
}
