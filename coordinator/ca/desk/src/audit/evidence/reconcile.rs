//! Signed documents against the sites' logs.

use serde::Serialize;
use warifu_pages::{Text, text};
use warifu_protocol::audit_query::SOUGHT_MAX;
use warifu_protocol::{DocumentKind, Name, UnixMillis};
use warifu_report::japan_time;

use super::absence::origin;
use super::document::{SignedDocument, Unfit};
use super::logs::name_of;
use super::testimonies::Weighed;
use crate::audit::{AuditError, Auditor};
use crate::directory::Tabular;
use crate::progress::{Activity, Progress, Silent};

/// The result for one signature, from the gravest to the only clean one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum SignatureStatus {
    /// It has a key of this cluster, but no log has it.
    Absent,
    Unknown,
    /// It is dated before the cluster got the key. Whoever has the key can choose that date.
    BeforeImport,
    InexactDate,
    ForeignKey,
    /// The file or the signature is not valid.
    Unreadable,
    /// More than f sites have logged it.
    Logged,
}

impl SignatureStatus {
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Absent => "absent",
            Self::Unknown => "unknown",
            Self::BeforeImport => "before-import",
            Self::InexactDate => "inexact-date",
            Self::ForeignKey => "foreign-key",
            Self::Unreadable => "unreadable",
            Self::Logged => "logged",
        }
    }
}

/// One signature, or one file that has none.
#[derive(Clone, Debug, Serialize)]
pub struct Reconciled {
    pub result: SignatureStatus,
    pub file: String,
    pub signature: Option<DocumentKind>,
    pub signed_at: Option<UnixMillis>,
    pub holder: Option<Name>,
    pub detail: String,
}

impl Tabular for Reconciled {
    const HEADER: &'static [&'static str] = &["result", "file", "signature", "signed_jst", "holder", "detail"];

    fn cells(&self) -> Vec<String> {
        let optional = [
            self.signature.map(|kind| kind.to_string()),
            self.signed_at.map(japan_time),
            self.holder.as_ref().map(Name::to_string),
        ];
        let [signature, signed_at, holder] = optional.map(Option::unwrap_or_default);
        vec![self.result.word().to_owned(), self.file.clone(), signature, signed_at, holder, self.detail.clone()]
    }
}

/// Judges every signature in the files, which are given by name and content. Returns the gravest first.
pub async fn reconcile(
    auditor: &Auditor,
    files: impl Iterator<Item = (String, Result<Vec<u8>, String>)>,
    progress: &dyn Progress,
) -> Result<Vec<Reconciled>, AuditError> {
    let (mut rows, mut valid, step) =
        (Vec::new(), Vec::new(), Activity::start(progress, &text!("文書を検証しています", "verifying the documents")));
    for (count, (file, content)) in files.enumerate() {
        step.update(&Text::new("文書を検証しています", format!("verifying document {}", count + 1)));
        let row = |result, signature, detail| Reconciled {
            result,
            file: file.clone(),
            signature,
            signed_at: None,
            holder: None,
            detail,
        };
        let signatures = content.and_then(|bytes| SignedDocument::read_all(&bytes));
        for (kind, signature) in
            signatures.map_err(|reason| rows.push(row(SignatureStatus::Unreadable, None, reason))).unwrap_or_default()
        {
            match signature {
                Ok(one) => {
                    valid.push((one.sought(), row(SignatureStatus::Unknown, Some(kind), name_of(&one.certificate))))
                }
                Err(Unfit::Invalid(reason)) => rows.push(row(SignatureStatus::Unreadable, Some(kind), reason)),
                Err(undated) => rows.push(row(SignatureStatus::InexactDate, Some(kind), undated.to_string())),
            }
        }
    }
    // Signatures of one time share the entries that a site must read.
    valid.sort_by_key(|(sought, _)| sought.signed_at);
    for (done, part) in valid.chunks(SOUGHT_MAX).enumerate() {
        step.update(&Text::new(
            "署名をログと照合しています",
            format!("{} of {} signatures compared with the logs", done * SOUGHT_MAX, valid.len()),
        ));
        let testimonies = auditor.testimonies(&Vec::from_iter(part.iter().map(|(sought, _)| *sought)), &Silent).await?;
        for (place, (sought, row)) in part.iter().enumerate() {
            let weighed = Weighed::of(&auditor.revisions, &testimonies, place, sought.signed_at);
            let (key, earliest) =
                (weighed.key.clone().flatten(), sought.signed_at.plus(auditor.revisions.largest_skew_millis()));
            let result = match &weighed.key {
                _ if weighed.logged.len() > auditor.cluster().liars.into() => SignatureStatus::Logged,
                // A recovery may have lost the key together with its signatures.
                _ if !weighed.is_absent() => SignatureStatus::Unknown,
                Some(None) => SignatureStatus::ForeignKey,
                Some(Some(key)) if key.since > Some(earliest) => SignatureStatus::BeforeImport,
                _ => SignatureStatus::Absent,
            };
            let detail = match result {
                SignatureStatus::Logged => String::new(),
                SignatureStatus::Unknown => weighed.doubt(),
                _ => origin(&row.detail, weighed.key.as_ref()).en,
            };
            rows.push(Reconciled {
                result,
                signed_at: Some(sought.signed_at),
                holder: key.map(|key| key.holder),
                detail,
                ..row.clone()
            });
        }
    }
    rows.sort_by(|one, other| (one.result, &one.file).cmp(&(other.result, &other.file)));
    Ok(rows)
}
