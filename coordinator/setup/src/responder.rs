//! The setting with which a daemon finds a CA's OCSP responder.

use std::fmt;

use warifu_protocol::SpkiHash;

/// The responder of one CA, which `Display` writes as an `[[ocsp]]` table.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ResponderEntry {
    pub ca: SpkiHash,
    pub url: String,
}

impl fmt::Display for ResponderEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "\n[[ocsp]]\nca = \"{}\"\nurl = {}", self.ca, toml::Value::from(self.url.as_str()))
    }
}
