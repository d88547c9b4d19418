//! The list of criteria. The ids and the wording are this project's own.

use serde::{Deserialize, Serialize};
use warifu_pages::Text;

use super::finding::{Finding, Findings, Outcome};
use super::{common, custody, signing};
use crate::facts::Facts;

/// A criterion with its judgement.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Criterion {
    pub id: String,
    pub part: Part,
    pub requirement: Text,
    /// The public document that suggested the requirement.
    pub modelled_on: String,
    pub status: Status,
    pub findings: Vec<Finding>,
    /// Commands and documents with which a reader can check the findings.
    pub check_with: Vec<String>,
}

/// The assessment that a criterion belongs to.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Part {
    Custody,
    RemoteSigning,
    Both,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Status {
    /// Every check passed.
    Met,
    /// A check failed, or its data could not be read.
    NotMet,
    /// No check failed, and a person must confirm the rest.
    ToAttest,
}

impl Criterion {
    /// Returns true if a finding has this outcome.
    #[must_use]
    pub fn has(&self, outcome: Outcome) -> bool {
        self.findings.iter().any(|finding| finding.outcome == outcome)
    }

    /// Lists the findings with this outcome.
    pub fn texts_of(&self, outcome: Outcome) -> impl Iterator<Item = &Text> {
        self.findings.iter().filter(move |finding| finding.outcome == outcome).map(|finding| &finding.text)
    }
}

struct Entry {
    id: &'static str,
    requirement: [&'static str; 2],
    modelled_on: &'static str,
    judge: fn(&Facts, &mut Findings),
    check_with: &'static [&'static str],
}

const MINISTRY: &str = "MHLW, 21st HPKI expert meeting (2023)";

const CUSTODY: [Entry; 9] = [
    Entry {
        id: "K1",
        requirement: ["鍵の生成場所と生成方法が分かる", "Where and how a key was made is known"],
        modelled_on: MINISTRY,
        judge: custody::origin,
        check_with: &["warifu credential show", "deploy/runbooks/dealing-machine.md"],
    },
    Entry {
        id: "K2",
        requirement: ["鍵は信頼できる認証局からのみ受け入れる", "Keys come from a trusted CA only"],
        modelled_on: "JT2A",
        judge: custody::imports,
        check_with: &["warifu audit search --kind dealing-ordered,import-ordered"],
    },
    Entry {
        id: "K3",
        requirement: ["鍵は保護して、決められた宛先にのみ送る", "Keys travel protected, to named places"],
        modelled_on: MINISTRY,
        judge: custody::transport,
        check_with: &["warifu roster show", "SECURITY.md"],
    },
    Entry {
        id: "K4",
        requirement: ["保管中の鍵を読み出せない", "Stored keys cannot be read"],
        modelled_on: "EN 419 241-1 SRG_KM",
        judge: custody::storage,
        check_with: &["warifu status", "node.toml [kek]"],
    },
    Entry {
        id: "K5",
        requirement: ["認証を受けた暗号モジュールで鍵を扱う", "Keys are in a certified module"],
        modelled_on: "ETSI TS 119 431-1 GEN-6.2.1-02A",
        judge: custody::module,
        check_with: &["SECURITY.md"],
    },
    Entry {
        id: "K6",
        requirement: ["鍵と証明書は一人につき一つである", "A holder has one key and one certificate"],
        modelled_on: MINISTRY,
        judge: custody::one_key,
        check_with: &["warifu credential list"],
    },
    Entry {
        id: "K7",
        requirement: ["複製は最小限とし、バックアップは二人で行う", "Copies are few, and two persons make a backup"],
        modelled_on: "EN 419 241-1 SRG_KM",
        judge: custody::copies,
        check_with: &["warifu audit search --kind backed-up --kind restored"],
    },
    Entry {
        id: "K8",
        requirement: ["永久停止した鍵は使用できない", "Revocation ends the use of a key"],
        modelled_on: "ETSI TS 119 431-1 SIG-6.3.1-08",
        judge: custody::revocation,
        check_with: &["warifu audit search --kind receipt", "warifu receipts verify", "warifu crl list"],
    },
    Entry {
        id: "K9",
        requirement: ["使用を終えた鍵はバックアップも含めて廃棄する", "Ended keys are destroyed, with their backups"],
        modelled_on: "ETSI TS 119 431-1 DEL-6.3.2-01",
        judge: custody::destruction,
        check_with: &[
            "warifu audit search --kind destruction-receipt,key-destruction-receipt",
            "warifu receipts verify",
        ],
    },
];

const REMOTE_SIGNING: [Entry; 5] = [
    Entry {
        id: "R1",
        requirement: ["登録されたカードは本人のものである", "The card is the holder's"],
        modelled_on: "ETSI TS 119 431-1 LNK-6.2.2-03A",
        judge: signing::cards,
        check_with: &[
            "warifu audit search --kind authenticator-bound,authenticator-handed-over",
            "warifu credential show",
        ],
    },
    Entry {
        id: "R2",
        requirement: ["二要素で認証し、ログイン時にカードが有効である", "A login takes two factors and a valid card"],
        modelled_on: "JPKI",
        judge: signing::logins,
        check_with: &["warifu audit prove", "warifu audit search --kind session-opened"],
    },
    Entry {
        id: "R3",
        requirement: ["署名の同意が本人・鍵・文書を結び付ける", "Consent binds the holder, the key and the document"],
        modelled_on: "EN 419 241-1 SRA_SAP",
        judge: signing::consent,
        check_with: &["warifu audit prove", "warifu audit verify"],
    },
    Entry {
        id: "R4",
        requirement: ["担当者は署名できず、要求は再利用できない", "No officer can sign, and no request is replayed"],
        modelled_on: "EN 419 241-1 SRA_SKM",
        judge: signing::sole_control,
        check_with: &["warifu audit search --kind signature-refused", "SECURITY.md"],
    },
    Entry {
        id: "R5",
        requirement: ["電子処方箋に限り、資格に応じて署名する", "Only e-prescriptions are signed, by role"],
        modelled_on: MINISTRY,
        judge: signing::purpose,
        check_with: &["warifu audit search --kind signature", "warifu verify"],
    },
];

const BOTH: [Entry; 5] = [
    Entry {
        id: "A1",
        requirement: ["職務を分離し、重要な操作は複数人で行う", "Roles are separate, with dual control"],
        modelled_on: "EN 419 241-1 SRG_M",
        judge: common::roles,
        check_with: &["warifu roster show", "warifu genesis show"],
    },
    Entry {
        id: "A2",
        requirement: ["監査ログは欠落がなく、証明でき、検索できる", "The audit log is whole, provable and searchable"],
        modelled_on: "EN 419 241-1 SRG_AA",
        judge: common::audit,
        check_with: &["warifu audit check", "warifu-node admin archive check", "warifu audit search"],
    },
    Entry {
        id: "A3",
        requirement: ["記録を証明書の有効期間の終了後 7 年間保存する", "Records outlive the certificate by 7 years"],
        modelled_on: "ETSI TS 119 431-1 OVR-6.4.6-01",
        judge: common::retention,
        check_with: &["warifu-node admin archive status", "warifu audit check"],
    },
    Entry {
        id: "A4",
        requirement: ["アルゴリズムを公開し、時刻を正確に保つ", "Algorithms are published, and clocks are right"],
        modelled_on: "ETSI TS 119 431-1 OVR-5.1-02",
        judge: common::algorithms,
        check_with: &["warifu status", "ARCHITECTURE.md"],
    },
    Entry {
        id: "A5",
        requirement: ["施設、要員、インシデント対応を管理する", "Premises, staff and incidents are managed"],
        modelled_on: "ETSI TS 119 431-1",
        judge: common::operations,
        check_with: &["warifu audit search --kind alarm", "deploy/runbooks"],
    },
];

/// Judges every criterion.
pub(crate) fn judge(facts: &Facts) -> Vec<Criterion> {
    let parts = [(Part::Custody, &CUSTODY[..]), (Part::RemoteSigning, &REMOTE_SIGNING), (Part::Both, &BOTH)];
    let entries = parts.into_iter().flat_map(|(part, entries)| entries.iter().map(move |entry| (part, entry)));
    let judged = entries.map(|(part, entry)| {
        let mut findings = Findings::default();
        (entry.judge)(facts, &mut findings);
        let mut criterion = Criterion {
            id: entry.id.to_owned(),
            part,
            requirement: Text::new(entry.requirement[0], entry.requirement[1]),
            modelled_on: entry.modelled_on.to_owned(),
            status: Status::Met,
            findings: findings.0,
            check_with: entry.check_with.iter().map(|place| (*place).to_owned()).collect(),
        };
        if criterion.has(Outcome::Failed) || criterion.has(Outcome::Unknown) {
            criterion.status = Status::NotMet;
        } else if criterion.has(Outcome::ToAttest) {
            criterion.status = Status::ToAttest;
        }
        criterion
    });
    judged.collect()
}
