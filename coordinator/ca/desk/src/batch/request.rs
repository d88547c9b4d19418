//! The first step of a batch: a request becomes lines and orders.

use std::collections::BTreeSet;

use warifu_application::CaRequest;
use warifu_client::terminal::TerminalCode;
use warifu_pages::text;
use warifu_protocol::{Blob, Name, Note};
use warifu_threshold::rsa::KeySize;

use super::draft::Draft;
use super::error::BatchError;
use super::input::{Input, LINES_MAX, List};
use super::line::Line;
use super::run::Batch;
use super::selection::Holders;
use super::stops::{self, Stop};
use super::{bindings, certificates, names, next_keys, places, platforms};
use crate::delivery::{IfUnlisted, join_waiting};
use crate::orders::{Attachment, OrderError};
use crate::progress::Activity;
use crate::{Desk, OrderPlan, Progress};

/// The changes that a batch is asked for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BatchRequest {
    /// Installs certificates. The files may also contain the certificates of intermediate CAs. Another licence than the
    /// installed one is invalid without `change_licence`.
    Certificates { files: Vec<Input>, intermediates: Vec<Blob>, change_licence: bool },
    /// Binds the cards of collected order files.
    Bindings { files: Vec<Input> },
    /// Suspends credentials. A word in a list's column `reason` takes precedence. The text is kept as a note, and may
    /// [name a reason](crate::renewal::named_reason).
    Suspend { holders: Holders, reason: Option<Note> },
    /// Revokes credentials, with reasons as for suspensions.
    Revoke { holders: Holders, reason: Option<Note> },
    /// Enrols terminals from the columns `terminal`, `public_key`, `facility` and optionally `name`.
    Terminals(List),
    /// Enrols the terminal that has asked for it and shows this code.
    TerminalByCode { facility: Name, code: TerminalCode, name: Option<Note> },
    /// Adds the facilities of the column `facility` to a platform, or else withdraws them.
    PlatformFacilities { client: Name, list: List, are_added: bool },
    /// Enrols facilities from the columns `facility` and optionally `name`.
    Facilities(List),
    /// Records holders' names from the columns `holder`, `kanji` and `kana`.
    Names(List),
    /// Orders a next key for each holder, by default of the size of her present one.
    NextKeys { holders: Holders, size: Option<KeySize> },
    /// Cancels next keys.
    CancelNextKeys(Holders),
    /// Ends a facility.
    EndFacility(Name),
}

impl BatchRequest {
    /// Installs the certificates that the registrar has got from the CA, if there are any. They are checked like the
    /// CA's files, so the registrar is not believed.
    #[must_use]
    pub fn issued(requests: &[CaRequest]) -> Option<Self> {
        let (mut files, mut intermediates) = (Vec::new(), BTreeSet::new());
        for (request, issued) in requests.iter().filter_map(|request| Some((request, request.to_install()?))) {
            files.push(Input { name: request.holder.to_string(), bytes: issued.certificate.as_slice().to_vec() });
            intermediates.extend(issued.intermediates.iter().cloned());
        }
        let intermediates = intermediates.into_iter().collect();
        (!files.is_empty()).then_some(Self::Certificates { files, intermediates, change_licence: false })
    }

    #[must_use]
    pub const fn is_stopping(&self) -> bool {
        matches!(self, Self::Suspend { .. } | Self::Revoke { .. })
    }
}

impl Desk {
    /// Checks every line against the cluster, and drafts the orders for those that need a change. The cluster does not
    /// change. Invalid lines get no order, so the caller decides whether the others go ahead.
    pub async fn plan_batch(&self, request: BatchRequest, progress: &dyn Progress) -> Result<Batch, BatchError> {
        let _activity =
            Activity::start(progress, &text!("登録内容と照合しています", "comparing the batch with the cluster"));
        let (sites, mut draft) = (self.sites()?, Draft::new(self));
        match request {
            BatchRequest::Certificates { files, .. } | BatchRequest::Bindings { files } if files.len() > LINES_MAX => {
                return Err(BatchError::TooLong { max: LINES_MAX });
            }
            BatchRequest::Certificates { files, intermediates, change_licence } => {
                certificates::plan(&mut draft, sites, &files, &intermediates, change_licence).await?;
            }
            BatchRequest::Bindings { files } => bindings::plan(&mut draft, sites, &files).await?,
            BatchRequest::Suspend { holders, reason } => {
                stops::plan(&mut draft, sites, Stop::Suspend, &holders, reason.as_ref()).await?;
            }
            BatchRequest::Revoke { holders, reason } => {
                stops::plan(&mut draft, sites, Stop::Revoke, &holders, reason.as_ref()).await?;
            }
            BatchRequest::Terminals(list) => places::plan_terminals(&mut draft, sites, &list).await?,
            BatchRequest::TerminalByCode { facility, code, name } => {
                platforms::plan_terminal(&mut draft, sites, facility, code, name).await?;
            }
            BatchRequest::PlatformFacilities { client, list, are_added } => {
                platforms::plan_facilities(&mut draft, sites, client, &list, are_added).await?;
            }
            BatchRequest::Facilities(list) => places::plan_facilities(&mut draft, sites, &list).await?,
            BatchRequest::Names(list) => names::plan(&mut draft, sites, list).await?,
            BatchRequest::NextKeys { holders, size } => {
                self.cluster.check_converted().map_err(OrderError::from)?;
                next_keys::plan(&mut draft, sites, &holders, size).await?;
            }
            BatchRequest::CancelNextKeys(holders) => next_keys::plan_cancellation(&mut draft, sites, &holders).await?,
            BatchRequest::EndFacility(facility) => places::plan_end(&mut draft, sites, facility).await?,
        }
        let (reading, repeats) = (draft.reading.take(), std::mem::take(&mut draft.repeats));
        let (mut lines, mut orders) = draft.finish();
        Line::replace_orders(&mut lines, &join_waiting(self, &mut orders, IfUnlisted::Fail).await?);
        Ok(Batch { lines, plan: OrderPlan::new(orders, Attachment::None), reading, repeats })
    }
}
