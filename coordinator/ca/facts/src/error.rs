//! The reasons why there are no facts.

use std::path::PathBuf;

use warifu_api::{ApiError, FactsFailure};
use warifu_client::cluster::{ClusterFileError, RosterError};
use warifu_client::connection::ConnectionError;
use warifu_client::error::{ErrorKind, chain};
use warifu_core::origin::OriginError;
use warifu_pages::Explain;
use warifu_protocol::facts::{AnswerFault, TallyError};
use warifu_protocol::{CredentialId, Name, NodeId, PinError, Reference, Refusal, Sha256};

use crate::directory::DirectoryError;

/// The sites' signatures are missing.
#[derive(Debug, thiserror::Error)]
pub enum FactsError {
    /// Every coordinator was tried.
    #[error("the sites' signatures are missing: {}{}", .reasons.join("; "), remembered(.memory.as_ref()))]
    Unsigned {
        /// One for each coordinator, with its URL and the remedy.
        reasons: Vec<String>,
        /// The file that remembers the cluster, if the answers contradict it.
        memory: Option<PathBuf>,
        kind: ErrorKind,
    },
    /// Every coordinator was tried, and one serves machines that a recovery has retired.
    #[error("{}", .reasons.join("; "))]
    Retired { reasons: Vec<String> },
    /// A change was sent, and may or may not have been made.
    #[error(
        "the coordinator at {url} reports that {what}, but the sites do not confirm it: repeat the step, if possible \
         with another coordinator, and report this one to the security officers if it happens again"
    )]
    Unconfirmed {
        url: String,
        what: String,
        #[source]
        source: Option<Box<Self>>,
    },
    #[error(
        "the coordinator at {url} does not return the certificate that the sites have for credential {credential}: try \
         again, and report it to the security officers if it happens again"
    )]
    OtherCertificate { url: String, credential: CredentialId },
    #[error(
        "the key of holder {holder} is shown as generated, but its proof of origin is false: {fault}. Do not have it \
         certified; report it to the security officers"
    )]
    OriginFalse { holder: Name, fault: OriginError },
    #[error(
        "the key of holder {holder} is shown as generated, but no coordinator returns its proof of origin: try again, and \
         have the sites follow the runbook key-generation if this persists"
    )]
    OriginMissing { holder: Name },
    #[error(
        "the key of holder {holder} was to be generated at the sites, but has no verified proof of origin: unless officers \
         dealt it on purpose, report it to the security officers"
    )]
    NotGenerated { holder: Name },
    #[error("holder {holder} has no generated next key: order one, or wait until the sites have generated it")]
    NoNextKey { holder: Name },
    #[error("order {order} was lost in the recovery, whatever the coordinator reports; write a new one")]
    OrderLost { order: Reference },
    #[error("the sites' signatures cannot be verified: no genesis is given, and this machine remembers none")]
    NoGenesis,
    #[error("the genesis that this machine remembers for the coordinator cannot be read: give the genesis again")]
    Memory(#[from] ClusterFileError),
    /// The remembered chain is damaged, or the roster file contradicts it.
    #[error("this machine cannot tell the sites' roster (runbook change-roster)")]
    Remembered(#[source] Box<ClusterFileError>),
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    /// No coordinator was reached, or each refused the request.
    #[error(transparent)]
    Api(#[from] ApiError),
}

impl Explain for FactsError {
    fn japanese(&self) -> String {
        match self {
            Self::Directory(error) => error.japanese(),
            Self::Api(error) => error.japanese(),
            Self::Unsigned { kind: ErrorKind::Refused, .. } => {
                "応答に拠点の正しい署名がありません。セキュリティ責任者に報告してください。".to_owned()
            }
            Self::Unsigned { .. } => {
                "応答する拠点が足りません。運用担当者に連絡し、復旧後にやり直してください。".to_owned()
            }
            Self::Retired { .. } => {
                "接続先は、復旧によって廃止された古いクラスターです。復旧後のコーディネーターに接続し、\
                 古いマシンを停止するよう運用担当者に連絡してください。"
                    .to_owned()
            }
            Self::Unconfirmed { url, .. } => format!(
                "コーディネーター（{url}）の報告を、拠点の署名で確認できません。もう一度実行し、再発したらセキュリティ責任者に報告してください。"
            ),
            Self::OriginFalse { holder, .. } => format!(
                "加入者 {holder} の鍵の生成証明が正しくありません。証明書を発行せず、セキュリティ責任者に報告してください。"
            ),
            Self::OriginMissing { holder } => format!(
                "加入者 {holder} の鍵の生成証明を取得できません。もう一度実行し、続く場合は運用担当者に連絡してください。"
            ),
            Self::OtherCertificate { url, .. } => format!(
                "コーディネーター（{url}）が、拠点と異なる証明書を返しました。\
                 再発したらセキュリティ責任者に報告してください。"
            ),
            Self::NotGenerated { holder } => format!(
                "加入者 {holder} の鍵には、拠点で生成された証明がありません。担当者が意図して配布した鍵でなければ、\
                 セキュリティ責任者に報告してください。"
            ),
            Self::NoNextKey { holder } => {
                format!("加入者 {holder} には、生成済みの次の鍵がありません。生成を指示するか、完了を待ってください。")
            }
            Self::OrderLost { order } => {
                format!("指示 {order} は、クラスターの復旧で失われました。新しい指示を作成してください。")
            }
            Self::NoGenesis | Self::Memory(_) => "ジェネシスを読めません。指定して起動し直してください。".to_owned(),
            Self::Remembered(_) => "このマシンが記憶している構成情報が、壊れているか、構成情報ファイルと矛盾します。\
                 セキュリティ責任者に連絡してください。"
                .to_owned(),
            Self::Connection(error) => error.japanese(),
        }
    }
}

impl FactsError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Unsigned { kind, .. } => *kind,
            Self::Unconfirmed { .. } | Self::OtherCertificate { .. } | Self::OriginMissing { .. } => ErrorKind::Unknown,
            Self::Retired { .. } => ErrorKind::Refused,
            Self::NoGenesis => ErrorKind::Usage,
            Self::Memory(_)
            | Self::Remembered(_)
            | Self::OrderLost { .. }
            | Self::NoNextKey { .. }
            | Self::NotGenerated { .. }
            | Self::OriginFalse { .. } => ErrorKind::Refused,
            Self::Directory(error) => error.kind(),
            Self::Connection(error) => error.kind(),
            Self::Api(error) => ErrorKind::of_api(error),
        }
    }

    /// Returns true if no coordinator is configured or responds.
    #[must_use]
    pub const fn is_offline(&self) -> bool {
        matches!(self, Self::Connection(_) | Self::Api(ApiError::Unreachable { .. } | ApiError::Deadline { .. }))
    }

    /// Returns true if a roster or a signature is false, and not merely missing.
    #[must_use]
    pub const fn is_refusal(&self) -> bool {
        matches!(
            self,
            Self::Remembered(_)
                | Self::Retired { .. }
                | Self::Unsigned { kind: ErrorKind::Refused | ErrorKind::Usage, .. }
        )
    }

    /// Combines the failures of all coordinators, of which there is at least one.
    pub(crate) fn of(mut failures: Vec<(String, Failure)>, memory: Option<PathBuf>) -> Self {
        let reasons = failures.iter().map(|(url, failure)| failure.describe(url)).collect();
        if failures.iter().any(|(_, failure)| matches!(failure, Failure::Retired { .. })) {
            return Self::Retired { reasons };
        }
        let is_false = failures.iter().all(|(_, failure)| failure.is_false());
        let memory = memory.filter(|_| failures.iter().any(|(_, failure)| failure.is_false()));
        let is_plain = failures.iter().all(|(_, failure)| failure.is_plain());
        let kind = match failures.swap_remove(0).1 {
            Failure::Api(error) if is_plain => return error.into(),
            // The usual cause is another cluster's genesis.
            Failure::Roster(RosterError::Chain(error)) if !matches!(error.refusal, Refusal::ConsentsMissing { .. }) => {
                ErrorKind::Usage
            }
            _ if is_false => ErrorKind::Refused,
            _ => ErrorKind::Unknown,
        };
        Self::Unsigned { reasons, memory, kind }
    }
}

/// The failure of one coordinator. Its text continues "the coordinator at URL".
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error("fails")]
    Api(#[from] ApiError),
    #[error("serves a roster that is refused")]
    Roster(#[from] RosterError),
    #[error("serves a shorter roster than this machine knows, with {served} of its {known} orders")]
    Shorter { served: usize, known: usize },
    #[error("serves a roster that diverges from the one that this machine knows")]
    Diverges,
    #[error("serves a RETIRED cluster, which lacks the recovery plan {plan} and gets no CRL: {}{}", stopped_nodes(.stopped), listed(.nodes))]
    Retired { plan: Sha256, stopped: Vec<NodeId>, nodes: Vec<FactsFailure> },
    #[error("relays no fact: {error}{}", listed(.nodes))]
    Tally { error: TallyError, nodes: Vec<FactsFailure> },
    #[error("returns a CSR that does not have the holder's key and subject")]
    ForeignCsr,
}

impl Failure {
    pub(crate) fn describe(&self, url: &str) -> String {
        format!("the coordinator at {url} {}{}", chain(self), self.remedy())
    }

    /// Returns true if the nodes may only need a moment to apply the log.
    pub(crate) fn may_pass(&self) -> bool {
        matches!(self, Self::Shorter { .. }) || (matches!(self, Self::Tally { .. }) && !self.is_false())
    }

    /// Returns true if nodes that are down or behind do not explain the failure.
    pub(crate) fn is_false(&self) -> bool {
        match self {
            Self::Tally { error: TallyError::TooFew { faults, .. }, .. } => {
                faults.iter().any(|fault| !matches!(fault, AnswerFault::OtherChain(_)))
            }
            Self::Roster(_) | Self::Shorter { .. } | Self::Diverges | Self::Retired { .. } | Self::ForeignCsr => true,
            Self::Api(_) | Self::Tally { .. } => false,
        }
    }

    /// Returns true for a failure that any request could have, and whose own text says what to do.
    fn is_plain(&self) -> bool {
        match self {
            Self::Api(ApiError::Unexpected { .. }) => false,
            Self::Api(error) => error.problem().is_none() || !error.is_transient(),
            _ => false,
        }
    }

    fn remedy(&self) -> &'static str {
        match self {
            Self::Api(_) => "",
            Self::Roster(RosterError::Pin(PinError::Unconsented { .. })) => {
                " (if the sites confirm that replacement, set the roster pin that t of them print alike; if not, report it \
                 to the security officers)"
            }
            Self::Retired { .. } => {
                " (the sites must switch the old machines off, and this coordinator needs the new roster; until then use \
                 another one, and see the runbook recover)"
            }
            Self::ForeignCsr => " (report it to the security officers, and use another one)",
            Self::Shorter { .. } | Self::Diverges => {
                " (it may relay to retired stores: use another one, and have the security officers follow the runbook \
                 change-roster)"
            }
            _ if self.is_false() => {
                " (check this machine's genesis, roster and roster pin; if they are right, report the coordinator to \
                 the security officers, and use another one)"
            }
            _ => " (try again when enough nodes are ready, with a current roster)",
        }
    }
}

fn stopped_nodes(nodes: &[NodeId]) -> String {
    if nodes.is_empty() {
        return "none of its nodes is known to have stopped".to_owned();
    }
    let numbers: Vec<String> = nodes.iter().map(NodeId::to_string).collect();
    format!("it reports that node(s) {} have stopped for good", numbers.join(", "))
}

fn listed(nodes: &[FactsFailure]) -> String {
    let line = |FactsFailure { node, reason }: &FactsFailure| {
        if reason.starts_with(&format!("node {node} ")) {
            format!("; {reason}")
        } else {
            format!("; node {node}: {reason}")
        }
    };
    nodes.iter().map(line).collect()
}

fn remembered(memory: Option<&PathBuf>) -> String {
    memory.map(|path| format!("; this machine remembers the cluster in `{}`", path.display())).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_failed_node_is_named_once() {
        let failures = [(1, "node 1 cannot be reached"), (2, "node 21 is its leader")].map(|(node, reason)| {
            FactsFailure { node: NodeId::new(node).expect("in range"), reason: reason.to_owned() }
        });
        assert_eq!(listed(&failures), "; node 1 cannot be reached; node 2: node 21 is its leader");
    }
}
