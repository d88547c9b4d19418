//! Making a legacy cluster strict. The order cannot be undone, so each step rests on the sites' signatures.

use warifu_client::error::ErrorKind;
use warifu_pages::{Explain as _, Text, messages, text};
use warifu_protocol::facts::ConversionStage;
use warifu_protocol::{AnchorEntry, Conversion, Name, OrderCommand, RosterChain};

use super::{Desk, OrderError, OrderFile};
use crate::Progress;
use crate::facts::Sites;

messages! {
    /// The reason why a conversion cannot go on, or is not done.
    pub enum ConversionFault {
        NeedsUpgrade =>
            "ログが更新されるまで、移行できません。全拠点のノードを更新して起動してください。",
            "the cluster cannot be made strict before its log is upgraded: every site must upgrade and start its node";
        NeedsBackup =>
            "完全なバックアップポイントがないため、移行できません。各拠点で、データ用ディスクとは別のストレージにバックアップを取ってください。",
            "the cluster cannot be made strict without a complete backup point: the sites must back up first, to other storage than their data disks (runbooks/restore.md)";
        Unanswered { reason: Text } =>
            "移行の状況を拠点の署名で確認できません。{reason}",
            "the sites do not sign how far the conversion is: {reason}";
        StrictAlready => "すでに厳格クラスターです。", "the cluster is strict already";
        OtherChain =>
            "この指示は、手元と異なる構成情報に基づいています。承認せず、最新の構成情報で起案し直してください。",
            "the conversion names another roster chain than this machine's: if this machine's is current, have the order written again";
        Misstated =>
            "この指示は、同意なしに交換されたストアを正しく示していません。承認せず、セキュリティ責任者に報告してください。",
            "the conversion misstates which stores were replaced without consent: do not approve it, and tell the security officers";
        Unfinished =>
            "厳格クラスターになりましたが、移行は未完了です。ジャーナルとバックアップポイントに入るよう、各拠点でバックアップを取ってください。",
            "the cluster is strict, but the conversion is NOT DONE until the sites confirm that it is journalled and in a complete backup point: every site must back up now";
    }
}

impl ConversionFault {
    pub(crate) const fn kind(&self) -> ErrorKind {
        if matches!(self, Self::Unanswered { .. } | Self::Unfinished) { ErrorKind::Unknown } else { ErrorKind::Refused }
    }
}

/// Returns the stage that t sites sign.
pub async fn stage(sites: &Sites) -> Result<ConversionStage, OrderError> {
    sites.conversion_stage().await.map_err(|error| ConversionFault::Unanswered { reason: error.text() }.into())
}

/// Returns the command that converts an applied chain, if the cluster's stage allows that.
pub fn command(
    applied: &RosterChain,
    stage: ConversionStage,
    administrators: Vec<Name>,
    applicant_cas: Vec<AnchorEntry>,
) -> Result<OrderCommand, OrderError> {
    check_possible(stage)?;
    let unconsented = applied.unconsented().to_vec();
    Ok(OrderCommand::MakeStrict(Conversion { chain: applied.hash(), unconsented, applicant_cas, administrators }))
}

const fn check_possible(stage: ConversionStage) -> Result<(), ConversionFault> {
    match stage {
        ConversionStage::NeedsUpgrade => Err(ConversionFault::NeedsUpgrade),
        ConversionStage::NeedsBackup => Err(ConversionFault::NeedsBackup),
        ConversionStage::Possible => Ok(()),
        ConversionStage::Applied | ConversionStage::Done => Err(ConversionFault::StrictAlready),
    }
}

/// Compares a conversion with the applied chain, or with the local one on a machine without a network.
pub(crate) async fn compare(desk: &Desk, conversion: &Conversion, progress: &dyn Progress) -> Result<(), OrderError> {
    let local = &desk.trust.roster;
    let applied = async { desk.sites()?.applied_roster().await };
    let chain = match applied.await {
        Ok(applied) => {
            check_possible(stage(desk.sites()?).await?)?;
            applied
        }
        Err(error) if !error.is_offline() => return Err(error.into()),
        Err(_) if local.orders().is_empty() && local.hash() != conversion.chain => {
            progress.warn(&text!(
                "未確認：この端末には構成情報がないため、指示の内容と照合していません。",
                "NOT CHECKED: this machine has no roster to compare the conversion with; each node compares its own",
            ));
            return Ok(());
        }
        Err(_) => local.clone(),
    };
    if conversion.chain != chain.hash() {
        return Err(ConversionFault::OtherChain.into());
    }
    if conversion.unconsented != chain.unconsented() {
        return Err(ConversionFault::Misstated.into());
    }
    Ok(())
}

/// Returns true if this applied order is a conversion that the sites do not confirm as done.
pub(crate) async fn is_unfinished(sites: &Sites, applied: &OrderFile) -> bool {
    applied.0.body.command.conversion().is_some()
        && !matches!(Box::pin(sites.conversion_stage()).await, Ok(ConversionStage::Done))
}
