//! Remedies for the errors of `warifu-client`.

use warifu_client::connection::{ConnectionError, Setting};

use super::Hint;

impl Hint for ConnectionError {
    fn hint(&self) -> Option<&'static str> {
        let Self::Missing(setting) = self else { return None };
        Some(match setting {
            Setting::Url => "pass `--api` or set WARIFU_API",
            Setting::Ca => "pass `--ca` or set WARIFU_CA",
            Setting::Certificate => "pass `--cert` or set WARIFU_CERT",
            Setting::Key => "pass `--key` or set WARIFU_KEY",
        })
    }
}
