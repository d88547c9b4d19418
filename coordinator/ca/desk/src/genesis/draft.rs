//! Drafting a genesis.

use std::path::PathBuf;
use std::str::FromStr;

use warifu_client::files;
use warifu_pki::TrustAnchor;
use warifu_protocol::genesis::FORMAT_LEGACY;
use warifu_protocol::{
    AnchorEntry, AnchorKind, Blob, CoordinatorEntry, GenesisBody, GenesisDocument, KeyRules, Name, NodeEntry,
    OfficerEntry, Policy, Threshold, UnixMillis,
};

use super::error::FoundingError;

/// The parameters that the founders choose.
#[derive(Clone, Debug)]
pub struct Draft {
    /// The cluster's display name.
    pub name: Name,
    pub created: UnixMillis,
    pub threshold: Threshold,
    pub liars: u8,
    /// Allows t to be less than a majority.
    pub minority_threshold: bool,
    pub policy: Policy,
    pub nodes: Vec<NodeEntry>,
    pub coordinators: Vec<CoordinatorEntry>,
    pub officers: Vec<OfficerEntry>,
    /// The pinned CAs.
    pub anchors: Vec<AnchorEntry>,
    /// The rules on keys of a strict cluster, or `None` for a legacy cluster.
    pub key_rules: Option<KeyRules>,
}

impl Draft {
    /// Creates the unsigned genesis, with the nodes in the order of their identifiers.
    ///
    /// # Errors
    /// [`FoundingError::Draft`] names the first rule that is broken.
    pub fn into_document(mut self) -> Result<GenesisDocument, FoundingError> {
        self.nodes.sort_by_key(|node| node.id);
        let mut genesis = GenesisBody {
            format: FORMAT_LEGACY,
            key_rules: None,
            name: self.name,
            created: self.created,
            threshold: self.threshold,
            liars: self.liars,
            minority_threshold: self.minority_threshold,
            policy: self.policy,
            nodes: self.nodes,
            coordinators: self.coordinators,
            officers: self.officers,
            anchors: self.anchors,
        };
        if let Some(key_rules) = self.key_rules {
            genesis.make_strict(key_rules);
        }
        genesis.check().map_err(|source| FoundingError::Draft { source })?;
        Ok(GenesisDocument { genesis, signatures: Vec::new() })
    }
}

/// Returns the default for f, the number of Byzantine nodes to tolerate: 1 with five nodes or more, otherwise 0.
#[must_use]
pub const fn liars_default(nodes: usize) -> u8 {
    if nodes >= 5 { 1 } else { 0 }
}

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
    fn an_anchor_names_its_kind_its_policies_and_a_file_that_may_have_colons() {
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
