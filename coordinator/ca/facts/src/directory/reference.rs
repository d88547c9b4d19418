//! Credentials as people type them.

use std::fmt;
use std::str::FromStr;

use warifu_api::ApiClient;
use warifu_client::connection::Connection;
use warifu_pki::folding::half_width;
use warifu_protocol::directory::{HolderRow, Lookup};
use warifu_protocol::{CredentialId, Name};

use super::error::DirectoryError;
use super::queries::{look_up, look_up_to_stop};

/// A credential, named by its own identifier or by its holder's.
///
/// 32 hexadecimal digits always name a credential, so that no coordinator is needed or trusted for them. The prefix
/// `holder:` marks a holder's identifier of that form.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CredentialRef {
    Credential(CredentialId),
    Holder(Name),
}

impl CredentialRef {
    /// Returns the credential's identifier. Only a holder's identifier needs the coordinator, whose answer is
    /// unsigned: it serves a listing, or a stop that names the holder.
    pub async fn id(&self, connection: &Connection) -> Result<CredentialId, DirectoryError> {
        match self {
            Self::Credential(credential) => Ok(*credential),
            Self::Holder(_) => self.id_from(&connection.client()?).await,
        }
    }

    /// Asks for the identifier with a client that the caller has already.
    pub async fn id_from(&self, client: &ApiClient) -> Result<CredentialId, DirectoryError> {
        let found = look_up_to_stop(client, &[self.lookup()]).await?.pop().flatten();
        Ok(found.ok_or_else(|| DirectoryError::Unknown { id: self.to_string() })?.credential)
    }

    /// Returns the credential. For a holder it is the current one, or else a destroyed one.
    pub async fn row(&self, client: &ApiClient) -> Result<HolderRow, DirectoryError> {
        let found = look_up(client, &[self.lookup()]).await?;
        found.into_iter().flatten().next().ok_or_else(|| DirectoryError::Unknown { id: self.to_string() })
    }

    /// Returns the key under which the cluster finds it.
    #[must_use]
    pub fn lookup(&self) -> Lookup {
        match self {
            Self::Credential(credential) => Lookup::Credential(*credential),
            Self::Holder(holder) => Lookup::Holder(holder.clone()),
        }
    }
}

impl FromStr for CredentialRef {
    type Err = DirectoryError;

    fn from_str(text: &str) -> Result<Self, DirectoryError> {
        let plain = narrow(text).to_ascii_lowercase();
        if let Ok(credential) = plain.parse() {
            return Ok(Self::Credential(credential));
        }
        let holder = plain.strip_prefix("holder:").unwrap_or(&plain).parse();
        holder.map(Self::Holder).map_err(|_| DirectoryError::Reference { text: text.escape_debug().to_string() })
    }
}

impl fmt::Display for CredentialRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Credential(credential) => write!(f, "{credential}"),
            Self::Holder(holder) => write!(f, "{holder}"),
        }
    }
}

fn narrow(text: &str) -> String {
    text.trim().chars().map(half_width).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hex_identifier_means_credential_otherwise_holder() {
        let (read, digits) = (|text: &str| text.parse::<CredentialRef>().ok(), "ab".repeat(16));
        let holder = |text: &str| Some(CredentialRef::Holder(text.parse().expect("a name")));
        assert_eq!(read(&digits.to_uppercase()), Some(CredentialRef::Credential(CredentialId::new([0xab; 16]))));
        assert_eq!(read(&format!("holder:{digits}")), holder(&digits));
        assert_eq!(read(" ＤＲ－１"), holder("dr-1"));
        assert_eq!([read(""), read("高橋"), read("a b")], [None, None, None]);
    }
}
