//! The contents of a connection file. `deploy/config/connection.toml` is a commented sample.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;

use toml::Value;
use warifu_api::Proxy;
use warifu_client::files::{self, FileError};
use warifu_protocol::Sha256;

/// The only setting whose options have no variable.
pub(super) const OFFICER_KEY: &str = "officer_key";
/// Each setting, with the variable of the options that it fills.
pub(super) const SETTINGS: [(&str, Option<&str>, Kind); 11] = [
    ("genesis", Some("WARIFU_GENESIS"), Kind::Path),
    (OFFICER_KEY, None, Kind::Path),
    ("coordinators", Some("WARIFU_API"), Kind::Urls),
    ("ca", Some("WARIFU_CA"), Kind::Path),
    ("certificate", Some("WARIFU_CERT"), Kind::Path),
    ("key", Some("WARIFU_KEY"), Kind::Path),
    ("registrar", Some("WARIFU_REGISTRAR"), Kind::Urls),
    ("registrar_ca", Some("WARIFU_REGISTRAR_CA"), Kind::Path),
    ("proxy", Some("WARIFU_PROXY"), Kind::Proxy),
    ("roster_pin", Some("WARIFU_ROSTER_PIN"), Kind::Pin),
    ("roster", Some("WARIFU_ROSTER"), Kind::Path),
];
const WHAT: &str = "connection file";
/// A larger file is refused. A real one has under 2 KiB.
const FILE_BYTES_MAX: usize = 64 * 1024;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Path,
    Urls,
    Proxy,
    Pin,
}

/// Returns each setting of a file as the value of an option.
///
/// No error quotes a value, which may be a proxy's password, or part of a key that was passed by mistake.
pub(super) fn read(file: &Path) -> Result<BTreeMap<String, OsString>, FileError> {
    let refuse = |reason: &str| files::malformed(file, WHAT, reason);
    let text = files::read_text(file, WHAT, FILE_BYTES_MAX)?;
    let table: toml::Table = text.parse().map_err(|error| refuse(&syntax_problem(&text, &error)))?;
    if table.is_empty() {
        return Err(refuse("it has no settings"));
    }
    let mut values = BTreeMap::new();
    for (name, value) in table {
        let Some((.., kind)) = SETTINGS.into_iter().find(|(known, ..)| *known == name) else {
            let known = SETTINGS.map(|(known, ..)| known).join(", ");
            return Err(refuse(&format!("`{name}` is unknown; the settings are {known}")));
        };
        let value = kind.convert(&value, file).ok_or_else(|| refuse(&format!("`{name}` must be {}", kind.form())))?;
        values.insert(name, value);
    }
    Ok(values)
}

/// Sets a file's roster pin, and keeps its other lines.
pub(crate) fn write_pin(file: &Path, pin: Sha256) -> Result<(), FileError> {
    read(file)?;
    let is_pin = |line: &str| {
        line.split_once('=').is_some_and(|(name, _)| name.trim().trim_matches(['"', '\'']) == "roster_pin")
    };
    let text = files::read_text(file, WHAT, FILE_BYTES_MAX)?;
    let kept = Vec::from_iter(text.lines().filter(|line| !is_pin(line))).join("\n");
    files::update(file, format!("{kept}\nroster_pin = \"{pin}\"\n").as_bytes(), files::MODE_PUBLIC)
}

fn syntax_problem(text: &str, error: &toml::de::Error) -> String {
    let index = text.bytes().take(error.span().unwrap_or_default().start).filter(|byte| *byte == b'\n').count();
    let remedy = match text.lines().nth(index).unwrap_or_default() {
        line if line.contains('\\') => "; write a Windows path in single quotes",
        line if !line.is_ascii() => "; look for full-width spaces and curly quotes",
        _ => "",
    };
    format!("line {}: {}{remedy}", index + 1, error.message())
}

impl Kind {
    fn convert(self, value: &Value, file: &Path) -> Option<OsString> {
        let text = match value {
            Value::Array(urls) if self == Self::Urls => {
                urls.iter().map(Value::as_str).collect::<Option<Vec<_>>>()?.join(",")
            }
            value => value.as_str()?.to_owned(),
        };
        let is_valid = match self {
            // Between double quotes, the `\t` of a Windows path is a tab.
            Self::Path => !text.is_empty() && !text.contains(char::is_control),
            Self::Urls => text.split(',').all(|url| url.trim().to_ascii_lowercase().starts_with("https://")),
            Self::Proxy => text.parse::<Proxy>().is_ok(),
            Self::Pin => text.trim().to_ascii_lowercase().parse::<Sha256>().is_ok(),
        };
        is_valid.then(|| if self == Self::Path { file.with_file_name("").join(text).into() } else { text.into() })
    }

    const fn form(self) -> &'static str {
        match self {
            Self::Path => "a path in quotes; write a Windows path in single quotes",
            Self::Urls => "a URL such as \"https://host:8443\", or a list of them",
            Self::Proxy => "a URL such as \"http://proxy:3128\", or \"none\"",
            Self::Pin => "64 hexadecimal digits in quotes",
        }
    }
}
