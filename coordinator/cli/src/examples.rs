//! The names and files that the examples in the vendors' guides use. The quickstart and the sandbox provide them.

use std::path::Path;

use warifu_agent::TOKENS_DIRECTORY;
use warifu_client::clock::now;
use warifu_client::files::{self, FileError, MODE_PUBLIC, MODE_SECRET};
use warifu_document::sample;

pub(crate) const DOCTOR: &str = "dr-1";
pub(crate) const PHARMACIST: &str = "ph-1";
pub(crate) const TOKEN_FILE: &str = "ehr.token";
pub(crate) const PRESCRIPTION_FILE: &str = "prescription.csv";
pub(crate) const DISPENSING_FILE: &str = "dispensing.csv";
pub(crate) const CLOUD_EHR_FILE: &str = "cloud_ehr.py";
/// A token has 64 digits.
const TOKEN_BYTES_MAX: usize = 1024;

/// Writes today's samples into `directory`, and the tokens of the agent or gateway that has started there.
pub(crate) fn write_inputs(directory: &Path) -> Result<(), FileError> {
    for file in files::files_in(&directory.join("state").join(TOKENS_DIRECTORY), &["token"])? {
        let token = files::read_secret(&file, "application token", TOKEN_BYTES_MAX)?;
        files::replace(&directory.join(file.file_name().unwrap_or_default()), &token, MODE_SECRET)?;
    }
    files::replace(&directory.join(PRESCRIPTION_FILE), sample::prescription_data_on(now()).as_bytes(), MODE_PUBLIC)?;
    files::replace(&directory.join(DISPENSING_FILE), sample::dispensing_data_on(now(), "").as_bytes(), MODE_PUBLIC)
}

/// Writes the example EHR into a gateway's directory.
pub(crate) fn write_cloud_ehr(directory: &Path) -> Result<(), FileError> {
    let example = include_bytes!("../../facility/agent/examples/cloud_ehr.py");
    files::write_new(&directory.join(CLOUD_EHR_FILE), example, MODE_PUBLIC)
}
