//! The proof that a cluster did not make a signature: its file and its checks.

use serde::{Deserialize, Serialize};
use warifu_pages::{Text, text};
use warifu_protocol::audit_query::{KnownKey, Testimony};
use warifu_protocol::{ClusterId, ClusterRecord, Consent, Genesis, NodeSigned, Order, Origin};
use warifu_report::{Check, ReportVerdict, Verification};

use super::document::SignedDocument;
use super::file::parse;
use super::flaw::{Flaw, in_japanese, list, require, time};
use super::logs::name_of;
use super::testimonies::{Weighed, check_testimony, store_in_japanese};
use super::verify::{check, conclude, follow, of_cluster, of_document};

pub(super) const FORMAT: &str = "warifu-absence-v1";
/// The format for a strict cluster.
pub(super) const STRICT_FORMAT: &str = "warifu-absence-v2";
/// The format with an order that release 0.5.0 cannot read. Under an earlier name, that release would call the file false.
pub(super) const THIRD_FORMAT: &str = "warifu-absence-v3";

/// The sites' signed statements that their logs are whole for a signature's time, and do not have it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Absence {
    /// `warifu-absence-v3` with an order of version 6, else `warifu-absence-v2` for a strict cluster, else `warifu-absence-v1`.
    pub format: String,
    pub cluster: ClusterId,
    pub cluster_orders: Vec<Order>,
    /// The sites' consents to the replacements among those orders.
    pub consents: Vec<NodeSigned<Consent>>,
    /// At most one of each site, by its number.
    pub testimonies: Vec<NodeSigned<Testimony>>,
}

impl Absence {
    /// Returns `None` for a file of another format.
    pub fn parse(bytes: &[u8]) -> Option<Result<Self, String>> {
        let known = [FORMAT, STRICT_FORMAT, THIRD_FORMAT];
        parse::<serde::de::IgnoredAny>(bytes, &known).is_ok().then(|| parse(bytes, &known))
    }

    pub(super) fn format_for(cluster: &ClusterRecord, orders: &[Order]) -> &'static str {
        if orders.iter().any(|order| order.body.command.is_newer_than_0_5()) {
            THIRD_FORMAT
        } else if cluster.is_strict() {
            STRICT_FORMAT
        } else {
            FORMAT
        }
    }

    fn run(
        mut self,
        document: &[u8],
        genesis: &Genesis,
        current: Option<&ClusterRecord>,
        checks: &mut Vec<Check>,
    ) -> Result<(), (&'static str, Flaw)> {
        let revisions =
            follow(self.cluster, &self.cluster_orders, &self.consents, genesis).map_err(|flaw| ("cluster", flaw))?;
        let cluster = revisions.latest();
        let needed = Self::format_for(cluster, &self.cluster_orders);
        let misnamed = format!("the file claims the format {}, but its content is of {needed}", self.format);
        require(self.format == needed, &misnamed).map_err(|flaw| ("file", flaw))?;
        checks.push(of_cluster(cluster));
        let is_meant =
            |one: &SignedDocument| self.testimonies.iter().any(|signed| signed.body.sought == [one.sought()]);
        let document = SignedDocument::find(document, is_meant).map_err(|reason| ("document", Flaw::False(reason)))?;
        checks.push(of_document(&document));
        require(self.testimonies.is_sorted_by(|one, next| one.node < next.node), "a site testifies twice")
            .and_then(|()| {
                self.testimonies.iter().try_for_each(|one| check_testimony(&revisions, one, &[document.sought()]))
            })
            .map_err(|flaw| ("sites", flaw))?;
        let all = self.testimonies.len();
        if let Some(current) = current.filter(|current| !revisions.records.contains(current)) {
            let identity = |roster: &ClusterRecord, node| roster.node(node).map(|entry| entry.identity);
            self.testimonies.retain(|one| identity(current, one.node) == identity(cluster, one.node));
        }
        let retired = all - self.testimonies.len();
        checks.push(check(
            "roster",
            Ok(match current {
                Some(_) if retired == 0 => text!(
                    "証言に使われた鍵は、指定された構成情報で無効になっていません。",
                    "the given roster has retired no key that testifies"
                ),
                Some(_) => text!(
                    "指定された構成情報で鍵がすでに無効な拠点（{retired} か所）の証言は、数えていません。アーカイブを戻して、証明を作り直してください。",
                    "the given roster has retired the keys of {retired} site(s), which no longer count; restore their archives and prove it again"
                ),
                None => text!(
                    "現在の構成情報は指定されていません。証言に使われた鍵が、その後無効になった可能性があります。",
                    "no current roster was given, so a site's key may have been retired"
                ),
            }),
        ));
        checks.extend(Check::consent_warnings(&revisions.chain));
        let weighed = Weighed::of(&revisions, &self.testimonies, 0, document.signed_at);
        if !weighed.is_absent() {
            return Err(("sites", Flaw::Missing(weighed.doubt())));
        }
        let margin = revisions.largest_skew_millis();
        let (from, to) = (time(document.signed_at.minus(margin)), time(document.signed_at.plus(margin)));
        let (whole_ja, whole) =
            (Vec::from_iter(weighed.whole.iter().copied().map(store_in_japanese)).join("、"), list(&weighed.whole));
        checks.extend([
            check("origin", Ok(origin(&name_of(&document.certificate), weighed.key.as_ref()))),
            check("sites", Ok(text!(
                "{whole_ja}が、{from} から {to} までのログに欠落がなく、この署名の記録もないことを、署名付きで証言しています。",
                "the logs of {whole} are whole from {from} to {to} and do not have the signature, as their sites have signed"
            ))),
            check("erasure", Ok(match self.testimonies.iter().flat_map(|one| &one.body.logs).any(|log| log.erased > 0) {
                true => text!("消去された記録は、この期間より前のものだけです。", "orders have erased entries of these logs, but only of earlier months"),
                false => text!("これらのログから消去された記録はありません。", "no entry of these logs was erased"),
            })),
            Check { verdict: ReportVerdict::Absent, ..check("absence", Ok(basis(cluster, &weighed.missing))) },
        ]);
        Ok(())
    }
}

/// Verifies evidence or a proof of absence. In the latter, the keys that the `current` roster has retired do not count.
#[must_use]
pub fn verify_either(file: &[u8], document: &[u8], genesis: &Genesis, current: Option<&ClusterRecord>) -> Verification {
    let Some(absence) = Absence::parse(file) else { return super::verify::verify(file, document, genesis) };
    conclude(|checks| absence.map_err(|reason| ("file", Flaw::False(reason)))?.run(document, genesis, current, checks))
}

pub(super) fn origin(who: &str, key: Option<&Option<KnownKey>>) -> Text {
    let Some(key) = key else {
        return text!(
            "鍵の由来は、拠点の回答が一致しないため不明です。",
            "unknown, because the sites disagree about the key"
        );
    };
    let Some(KnownKey { holder, origin, since, .. }) = key else {
        return text!(
            "証明書（名義 {who}）の鍵は、このクラスターに登録されていません。",
            "the key in the certificate of {who} is not one of this cluster's"
        );
    };
    let at = since.map_or_else(|| "?".to_owned(), time);
    let (Text { ja, en }, officers) = match origin {
        Origin::Generated => {
            return text!(
                "加入者 {holder} の鍵は、{at} の指示で拠点が共同で生成しました。",
                "the sites generated the key of holder {holder}, as ordered on {at}"
            );
        }
        Origin::Imported { officers, .. } => (text!("インポート", "imported"), list(officers)),
        Origin::Dealt { officers, .. } => (text!("配布", "dealt"), list(officers)),
    };
    let officers_ja = in_japanese(&officers);
    text!(
        "加入者 {holder} の鍵は、{at} に {officers_ja} の承認で{ja}されました。それ以前は、完全な形で存在していました。",
        "the key of holder {holder} was {en} on {at} by {officers}, and existed whole before that"
    )
}

fn basis(cluster: &ClusterRecord, missing: &[Text]) -> Text {
    let liars = usize::from(cluster.threshold.0) - missing.len();
    let (ja, en): (String, String) = missing
        .iter()
        .map(|Text { ja, en }| (format!("{ja}は確認できていません。"), format!("{en} is missing; ")))
        .unzip();
    text!(
        "{ja}この結論が誤りとなるのは、署名の当時か証言の際に、{liars} 拠点が偽った場合だけです。誰がいつ署名したかは、この証明では分かりません。",
        "{en}this is wrong only if {liars} sites lied, then or now; it does not show who signed, or when"
    )
}
