//! Signatures by somebody who has a whole imported key.

use std::fs;

use anyhow::Context as _;
use rcgen::{KeyPair, SigningKey as _};
use warifu_document::{Embedding, canonical_digest};
use warifu_prescription::{SignatureFields, render_with};
use warifu_protocol::{DocumentKind, RequestHash, UnixMillis};

use super::book::Book;
use crate::fixture::new_prescription;

impl Book {
    /// Writes prescriptions that look like the cluster's to a new directory, as `0.xml` and so on.
    pub(super) fn sign_outside(&self, name: &str, at: UnixMillis, directory: &str, count: usize) -> anyhow::Result<()> {
        let pem = pem::parse(fs::read(self.path(&format!("whole-{name}/{name}.pem")))?)?;
        let (key, certificate) = (KeyPair::try_from(pem.contents())?, self.certificate(name)?);
        let (kind, signing_time) = (DocumentKind::Prescription, UnixMillis(at.0.next_multiple_of(1000)));
        fs::create_dir_all(self.path(directory))?;
        for number in 0..count {
            let (xml, request) = (new_prescription(), RequestHash::new(rand::random()));
            let document = canonical_digest(xml.as_bytes(), kind)?;
            let fields = SignatureFields { kind, request, document, signing_time, certificate: certificate.der() };
            let rendered = render_with(&fields, certificate.key().suite().context("no suite")?)?;
            let element = rendered.signature_element(&key.sign(&rendered.signed_info)?);
            fs::write(self.path(&format!("{directory}/{number}.xml")), Embedding::new(xml, kind)?.signed(&element))?;
        }
        Ok(())
    }
}
