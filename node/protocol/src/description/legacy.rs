//! What every program says about a legacy cluster.

use crate::UnconsentedReplacement;
use crate::language::{Text, text};

/// Returns the line that names a legacy cluster, its cost and the way out.
#[must_use]
pub fn legacy_notice(consent_rule_holds: bool) -> Text {
    let Text { ja, en } = if consent_rule_holds {
        text!(
            "構成情報のピンがないマシンは、セキュリティ責任者 2 名が偽造した構成情報を信じます",
            "a machine without a roster pin believes a roster that two security officers have forged",
        )
    } else {
        text!("セキュリティ責任者 2 名だけで、すべての鍵を入手できます", "two security officers can collect every key")
    };
    text!(
        "従来型クラスター：{ja}。厳格クラスターへ移行してください（runbooks/upgrade.md）。",
        "legacy cluster: {en}; make it strict (runbooks/upgrade.md)",
    )
}

impl UnconsentedReplacement {
    #[must_use]
    pub fn describe(&self) -> Text {
        let Self { order, node, address, consents, .. } = self;
        text!(
            "ノード {node} のストア（{address:?}）は、必要な同意なしに交換されました（指示 {order}、同意 {consents} 拠点）。",
            "order {order} replaced the store of node {node}, at {address:?}, WITHOUT ENOUGH CONSENT: {consents} site(s) \
             consented",
        )
    }
}
