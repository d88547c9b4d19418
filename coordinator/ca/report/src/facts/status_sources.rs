//! The keys of the pinned CAs, and where the status of their certificates comes from.

use serde::Serialize;
use warifu_pages::{Text, text};
use warifu_pki::{Certificate, pinned_certificates};
use warifu_protocol::card_status::{Source, StatusSource};
use warifu_protocol::{AnchorEntry, AnchorKind, Blob, ClusterRecord, SpkiHash};

/// The digits of a hash that tell keys or certificates of one name apart.
const FINGERPRINT_DIGITS: usize = 12;

/// One key of a pinned CA. It may be pinned for several purposes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct CaKey {
    pub key: SpkiHash,
    pub subject: String,
    pub kinds: Vec<AnchorKind>,
    /// `None` if it goes by its own CRLs.
    pub source: Option<Source>,
}

impl CaKey {
    /// Lists each pinned key once. An unreadable certificate has no key, and is left out.
    #[must_use]
    pub fn all_of(anchors: &[AnchorEntry], sources: &[StatusSource]) -> Vec<Self> {
        let mut all = Vec::<Self>::new();
        for (kind, certificate) in pinned_certificates(anchors) {
            let (key, subject) = (certificate.spki_hash(), certificate.subject().to_string());
            if let Some(known) = all.iter_mut().find(|known| known.key == key) {
                known.kinds.push(kind);
            } else {
                let source = sources.iter().find(|one| one.ca == key).map(|one| one.source.clone());
                all.push(Self { key, subject, kinds: vec![kind], source });
            }
        }
        all
    }

    #[must_use]
    pub fn of_cluster(cluster: &ClusterRecord) -> Vec<Self> {
        Self::all_of(&cluster.anchors, &cluster.status_sources)
    }

    /// Names the CA so that its generations differ.
    pub(crate) fn name(&self) -> Text {
        let (subject, key) = (&self.subject, fingerprint(self.key));
        text!("{subject}（鍵 {key}）", "{subject} (key {key})")
    }

    /// Describes the source of status.
    #[must_use]
    pub fn source_text(&self) -> Text {
        match &self.source {
            None => text!("自らの CRL", "its own CRLs"),
            Some(Source::Crls { signer }) => {
                let signer = fingerprint(signer);
                text!("鍵 {signer} が署名した CRL", "CRLs that key {signer} signs")
            }
            Some(Source::Ocsp { responders }) if responders.is_empty() => Text::alike("OCSP".to_owned()),
            Some(Source::Ocsp { responders }) => {
                let names = Vec::from_iter(responders.iter().map(responder_name)).join("; ");
                text!("OCSP（登録したレスポンダー: {names}）", "OCSP with pinned responders: {names}")
            }
        }
    }
}

/// Describes each pinned key whose source differs. A key that was not pinned before counts as having had its own CRLs.
pub(super) fn source_changes(old: &ClusterRecord, new: &ClusterRecord) -> Vec<Text> {
    let before = CaKey::of_cluster(old);
    let changes = CaKey::of_cluster(new).into_iter().filter_map(|now| {
        let source = before.iter().find(|one| one.key == now.key).and_then(|one| one.source.clone());
        let then = CaKey { source, ..now.clone() };
        let (name, from, to) = (now.name(), then.source_text(), now.source_text());
        (then != now).then(|| {
            Text::new(
                format!("{}の失効情報: {} → {}", name.ja, from.ja, to.ja),
                format!("Source of status of {}: {} → {}", name.en, from.en, to.en),
            )
        })
    });
    changes.collect()
}

fn responder_name(der: &Blob) -> String {
    match Certificate::parse(der.as_slice()) {
        Ok(responder) => format!("{} [{}]", responder.subject(), fingerprint(responder.spki_hash())),
        Err(error) => format!("({error})"),
    }
}

fn fingerprint(hash: impl ToString) -> String {
    format!("{:.FINGERPRINT_DIGITS$}", hash.to_string())
}
