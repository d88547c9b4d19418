//! The ZIP file.

use std::collections::BTreeMap;
use std::io::{self, Cursor, Write as _};

use warifu_client::clock::now;
use warifu_client::files::MODE_SECRET;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use super::redaction;

/// One file of the bundle.
pub(super) struct Part {
    pub(super) name: String,
    /// The file's text, or the reason why it could not be had.
    pub(super) content: Result<String, String>,
}

/// Returns the reason for each part that could not be had.
pub(super) fn missing(parts: &[Part]) -> BTreeMap<&str, String> {
    parts.iter().filter_map(|part| Some((part.name.as_str(), redaction::text(part.content.as_ref().err()?)))).collect()
}

pub(super) fn pack(parts: &[Part]) -> io::Result<Vec<u8>> {
    let summary = serde_json::json!({
        "written": now().to_string(),
        "version": env!("CARGO_PKG_VERSION"),
        "missing": missing(parts),
    });
    let summary = format!("{summary:#}\n");
    let present = parts.iter().filter_map(|part| Some((part.name.as_str(), part.content.as_ref().ok()?)));
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, text) in std::iter::once(("summary.json", &summary)).chain(present) {
        archive.start_file(name, SimpleFileOptions::default().unix_permissions(MODE_SECRET))?;
        archive.write_all(text.as_bytes())?;
    }
    Ok(archive.finish()?.into_inner())
}
