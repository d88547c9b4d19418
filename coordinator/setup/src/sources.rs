//! Where the status of each pinned CA's certificates comes from, and which daemons ask its responder.

use std::path::PathBuf;

use warifu_client::error::chain;
use warifu_client::files;
use warifu_https::ocsp::{Responder, ResponderSettings};
use warifu_pki::{Certificate, TrustAnchor, check_status_sources};
use warifu_protocol::card_status::{Source, StatusSource};
use warifu_protocol::{AnchorEntry, AnchorKind, Blob, Name, SpkiHash};

use crate::error::SetupError;
use crate::file::{Ca, Setup};
use crate::responder::ResponderEntry;

impl Setup {
    /// Has a trial's CAs of this kind go by OCSP. The file cannot say so, because the trial replaces its CAs.
    pub fn answer_by_ocsp(&mut self, kind: AnchorKind) {
        let keys = self.anchors.iter().filter(|anchor| anchor.kind == kind).map(key_of);
        self.sources.extend(keys.map(|ca| StatusSource { ca, source: Source::Ocsp { responders: Vec::new() } }));
        self.sources.sort_by_key(|source| source.ca);
    }

    /// Returns the responders that the coordinators ask. A key that is pinned as several kinds has one for all of them.
    pub(crate) fn card_responders(&self) -> Vec<ResponderEntry> {
        let of_cards = [AnchorKind::JpkiUserAuthentication, AnchorKind::HpkiAuthentication];
        let has_cards = |ca| self.anchors.iter().any(|anchor| of_cards.contains(&anchor.kind) && key_of(anchor) == ca);
        self.responders.iter().filter(|responder| has_cards(responder.ca)).cloned().collect()
    }

    /// Checks the CAs and sources that an invitation brought, and finds their responders in the file.
    pub(crate) fn adopt_sources(&mut self) -> Result<(), SetupError> {
        let refuse = |problem| self.refuse("cas", problem, "ask the organiser for the file again");
        if self.cas.len() != self.anchors.len() {
            return Err(refuse("the invitation has other CAs than its set-up file".to_owned()));
        }
        for anchor in &self.anchors {
            TrustAnchor::from_entry(anchor).map_err(|error| refuse(chain(&error)))?;
        }
        check_status_sources(&self.anchors, &self.sources).map_err(|error| refuse(chain(&error)))?;
        for (ca, anchor) in self.cas.values().zip(&self.anchors) {
            let responder = ca.ocsp.clone().map(|url| ResponderEntry { ca: key_of(anchor), url });
            let responder = responder.filter(|responder| !self.responders.contains(responder));
            self.responders.extend(responder);
        }
        Ok(())
    }

    /// Returns true if a responder answers for this CA.
    pub(crate) fn has_responder(&self, anchor: &AnchorEntry) -> bool {
        self.responders.iter().any(|responder| responder.ca == key_of(anchor))
    }

    /// Returns the part of a registrar's settings with the responders, if it needs one. It asks about cards too.
    pub(crate) fn registrar_responders(&self) -> Option<String> {
        let takes_applications = self.anchors.iter().any(|anchor| anchor.kind.is_for_applicants());
        let tables = String::from_iter(self.responders.iter().map(ToString::to_string));
        (takes_applications && !tables.is_empty())
            .then(|| format!("# Add these responders to registrar.toml.\n{tables}"))
    }

    /// Reads the sources that the file names for its CAs, which must have been read.
    pub(crate) fn read_sources(&mut self) -> Result<(), SetupError> {
        for ((name, ca), anchor) in self.cas.iter().zip(&self.anchors) {
            let Some((field, source)) = self.source_of(name, ca)? else { continue };
            let (field, source) = (format!("cas.{name}.{field}"), StatusSource { ca: key_of(anchor), source });
            let responder = ca.ocsp.clone().map(|url| ResponderEntry { ca: source.ca, url });
            if let Some(earlier) = self.sources.iter().find(|earlier| earlier.ca == source.ca) {
                if *earlier == source && responder.is_none_or(|responder| self.responders.contains(&responder)) {
                    continue;
                }
                let problem = "another CA in the file has the same key, and a different source of status";
                return Err(self.refuse(field, problem, "give both the same settings"));
            }
            self.responders.extend(responder);
            self.sources.push(source);
            self.sources.sort_by_key(|source| source.ca);
            // Checking after each addition finds the line that breaks a rule.
            check_status_sources(&self.anchors, &self.sources).map_err(|error| {
                self.refuse(field, chain(&error), "correct it, or remove it to use the CA's own CRLs")
            })?;
        }
        Ok(())
    }

    /// Returns a CA's source with the field that names it, or `None` if the CA goes by its own CRLs.
    fn source_of(&self, name: &Name, ca: &Ca) -> Result<Option<(&'static str, Source)>, SetupError> {
        let refuse = |field: &str, problem: &str, remedy| self.refuse(format!("cas.{name}.{field}"), problem, remedy);
        match (&ca.ocsp, &ca.crl_signer) {
            (Some(_), Some(_)) => Err(refuse("crl_signer", "this CA has `ocsp` too", "remove one of the two")),
            (None, _) if !ca.ocsp_responders.is_empty() => {
                Err(refuse("ocsp_responders", "this CA has no `ocsp`", "add the responder's address as `ocsp`"))
            }
            (Some(url), None) => {
                let settings =
                    ResponderSettings { url: url.clone(), ca: None, certificate: None, key: None, server_ca: None };
                Responder::new(&settings).map_err(|_| {
                    refuse("ocsp", "it is not a web address", "give the responder's address, with http:// or https://")
                })?;
                let read = |file: &PathBuf| {
                    let certificate =
                        files::read_certificates(&self.file.with_file_name("").join(file)).map_err(|error| {
                            refuse(
                                "ocsp_responders",
                                &chain(&error),
                                "name each certificate relative to the set-up file",
                            )
                        })?;
                    match &certificate[..] {
                        [only] => Ok(Blob::from(only.der())),
                        // Pinning a whole chain would let each CA in it sign answers.
                        all => {
                            let problem = format!("`{}` has {} certificates", file.display(), all.len());
                            Err(refuse("ocsp_responders", &problem, "keep only the responder's own in the file"))
                        }
                    }
                };
                let responders: Vec<_> = ca.ocsp_responders.iter().map(read).collect::<Result<_, _>>()?;
                Ok(Some((if responders.is_empty() { "ocsp" } else { "ocsp_responders" }, Source::Ocsp { responders })))
            }
            (None, Some(signer)) => {
                let (_, anchor) =
                    self.cas.keys().zip(&self.anchors).find(|(other, _)| *other == signer).ok_or_else(|| {
                        refuse("crl_signer", &format!("the file has no `cas.{signer}`"), "name another CA of this file")
                    })?;
                Ok(Some(("crl_signer", Source::Crls { signer: key_of(anchor) })))
            }
            (None, None) => Ok(None),
        }
    }
}

fn key_of(anchor: &AnchorEntry) -> SpkiHash {
    Certificate::parse(anchor.certificate.as_slice()).expect("a CA was parsed before it became an anchor").spki_hash()
}
