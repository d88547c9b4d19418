//! A CA to pin, as a set-up file or a command line names it.

use std::path::PathBuf;
use std::str::FromStr;

use warifu_client::files;
use warifu_pki::TrustAnchor;
use warifu_protocol::{AnchorEntry, AnchorKind, Blob};

use super::error::FoundingError;

/// `KIND:POLICY[+POLICY...]:FILE`, a CA to pin.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AnchorArgument {
    kind: AnchorKind,
    policies: Vec<String>,
    file: PathBuf,
}

impl AnchorArgument {
    /// Names the CA in `file`, with the certificate policies to accept under it.
    ///
    /// # Errors
    /// A description of the problem, if there is no policy or one is not an OID.
    pub fn new(kind: AnchorKind, policies: Vec<String>, file: PathBuf) -> Result<Self, String> {
        match policies.iter().find(|policy| const_oid::ObjectIdentifier::new(policy).is_err()) {
            Some(wrong) => Err(format!("`{wrong}` is not a policy OID such as 1.2.392.100495.1.5.1.1.3.1")),
            None if policies.is_empty() => Err("no policy is named".to_owned()),
            None => Ok(Self { kind, policies, file }),
        }
    }

    /// Reads the certificate and checks that it can be an anchor.
    ///
    /// # Errors
    /// [`FoundingError::File`] or [`FoundingError::Anchor`].
    pub fn read(&self) -> Result<AnchorEntry, FoundingError> {
        let certificate = Blob::from(files::read_authority(&self.file)?.der());
        let entry = AnchorEntry { kind: self.kind, certificate, policies: self.policies.clone() };
        TrustAnchor::from_entry(&entry).map_err(|source| FoundingError::Anchor { path: self.file.clone(), source })?;
        Ok(entry)
    }
}

impl FromStr for AnchorArgument {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let form =
            || "expected KIND:POLICY[+POLICY]:FILE, such as hpki-signing:1.2.392.100495.1.5.1.1.3.1:ca.pem".to_owned();
        let mut parts = text.splitn(3, ':');
        let (Some(kind), Some(policies), Some(file)) = (parts.next(), parts.next(), parts.next()) else {
            return Err(form());
        };
        let kind = match kind {
            "hpki-signing" => AnchorKind::HpkiSigning,
            "hpki-authentication" => AnchorKind::HpkiAuthentication,
            "jpki-user-authentication" => AnchorKind::JpkiUserAuthentication,
            "applicant-jpki" => AnchorKind::ApplicantJpki,
            "applicant-hpki" => AnchorKind::ApplicantHpki,
            other => {
                return Err(format!(
                    "`{other}` is not one of hpki-signing, hpki-authentication, jpki-user-authentication, \
                     applicant-jpki and applicant-hpki"
                ));
            }
        };
        let anchor = Self::new(kind, policies.split('+').map(str::to_owned).collect(), PathBuf::from(file))?;
        if file.is_empty() { Err(form()) } else { Ok(anchor) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn anchor_argument_allows_colons_in_file_name() {
        let anchor: AnchorArgument = "jpki-user-authentication:1.2.3+1.2.4:C:/ca.pem".parse().expect("well-formed");
        assert_eq!(anchor.kind, AnchorKind::JpkiUserAuthentication);
        assert_eq!(anchor.policies, ["1.2.3", "1.2.4"]);
        assert_eq!(anchor.file, PathBuf::from("C:/ca.pem"));
        for wrong in [
            "",
            "ca.pem",
            "hpki-signing:ca.pem",
            "hpki-signing::ca.pem",
            "web:1.2.3:ca.pem",
            "hpki-signing:1.2.3:",
            "hpki-signing:x:f",
        ] {
            assert!(wrong.parse::<AnchorArgument>().is_err(), "{wrong}");
        }
    }
}
