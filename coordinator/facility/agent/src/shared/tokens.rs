//! Applications' tokens and origins.

use std::path::{Path, PathBuf};

use http::HeaderMap;
use http::header::AUTHORIZATION;
use warifu_client::files::{self, FileError, MODE_SECRET};
use warifu_protocol::Name;
use warifu_protocol::canonical::sha256;

/// Returns true if the URL belongs to this origin.
pub(crate) fn is_at(url: &str, origin: &str) -> bool {
    url.strip_prefix(origin).is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '?']))
}

/// Returns the SHA-256 of a request's bearer token.
pub(crate) fn token_digest(headers: &HeaderMap) -> Option<[u8; 32]> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| sha256(token.trim().as_bytes()))
}

pub(crate) fn token_path(directory: &Path, application: &Name) -> PathBuf {
    directory.join(format!("{application}.token"))
}

/// Reads an application's token in `directory`, and generates it if it is missing.
pub(crate) fn issue_token(directory: &Path, application: &Name) -> Result<String, FileError> {
    let path = token_path(directory, application);
    if !path.exists() {
        files::write_new(&path, hex::encode(rand::random::<[u8; 32]>()).as_bytes(), MODE_SECRET)?;
    }
    read_token(&path)
}

/// Reads an application's token.
pub(crate) fn read_token(path: &Path) -> Result<String, FileError> {
    let token = files::read_secret_text(path, "application token", TOKEN_BYTES_MAX)?;
    match token.trim() {
        "" => Err(files::malformed(
            path,
            "application token",
            "it is empty; write a token into it, or delete it if it was generated",
        )),
        text => Ok(text.to_owned()),
    }
}

/// Directory of the tokens, in the state directory.
pub const TOKENS_DIRECTORY: &str = "tokens";

const TOKEN_BYTES_MAX: usize = 1024;
