//! Uses of the officer's key that wait for her passphrase.
//!
//! An offer owns both what its page shows and the work that signs it, and neither changes after it is made. The form
//! names only the offer. So no later response of a coordinator, and no field of a form, can alter what is signed.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use maud::Markup;
use parking_lot::Mutex;
use warifu_client::keys::OfficerKey;
use warifu_pages::forms::secret;
use warifu_pages::{Text, text};

use crate::failure::Failure;
use crate::jobs::{Done, Job};
use crate::page::{Page, Tab, View};

/// Something that the officer is asked to sign.
pub(crate) struct ApprovalOffer {
    pub(crate) id: String,
    pub(crate) tab: Tab,
    pub(crate) title: Text,
    /// The parts of the page, in sequence.
    pub(crate) views: Vec<View>,
    /// What follows the form, such as the alternative to approving.
    pub(crate) after: Option<View>,
    pub(crate) button: Text,
    pub(crate) is_dangerous: bool,
    made: Instant,
    /// It is locked while a passphrase is tried.
    pub(crate) stage: tokio::sync::Mutex<Stage>,
}

/// The progress of an offer.
#[derive(Default)]
pub(crate) struct Stage {
    /// Passphrases that were tried. A form repeats the number, so that a double click or a reload does not use up
    /// another of a token's PIN tries.
    pub(crate) attempts: u32,
    /// The reason why the last one did not open the key.
    pub(crate) failure: Option<Failure>,
    /// `None` once it has started, and for a page that only shows something.
    pub(crate) work: Option<Work>,
    /// The page of the job that it became.
    pub(crate) job: Option<String>,
}

/// The work of an offer. It gets the opened key, and drops it as soon as it has signed.
pub(crate) type Work = Box<dyn FnOnce(OfficerKey, Job) -> LocalBoxFuture<'static, Result<Done, Failure>> + Send>;

impl ApprovalOffer {
    pub(crate) fn new(tab: Tab, title: Text) -> Self {
        Self {
            id: secret(),
            tab,
            title,
            views: Vec::new(),
            after: None,
            button: text!("承認する", "Approve"),
            is_dangerous: false,
            made: Instant::now(),
            stage: tokio::sync::Mutex::default(),
        }
    }

    pub(crate) fn details(mut self, view: impl Fn(&Page) -> Markup + Send + Sync + 'static) -> Self {
        self.views.push(Box::new(view));
        self
    }

    pub(crate) fn after(self, view: impl Fn(&Page) -> Markup + Send + Sync + 'static) -> Self {
        Self { after: Some(Box::new(view)), ..self }
    }

    pub(crate) fn button(self, button: Text) -> Self {
        Self { button, ..self }
    }

    pub(crate) fn run<F: Future<Output = Result<Done, Failure>> + 'static>(
        mut self,
        work: impl FnOnce(OfficerKey, Job) -> F + Send + 'static,
    ) -> Self {
        self.stage.get_mut().work = Some(Box::new(|key, job| work(key, job).boxed_local()));
        self
    }

    pub(crate) fn path(&self) -> String {
        format!("/review/{}", self.id)
    }
}

/// The latest offers.
#[derive(Default)]
pub(crate) struct Offers(Mutex<VecDeque<Arc<ApprovalOffer>>>);

impl Offers {
    pub(crate) fn add(&self, offer: ApprovalOffer) -> Arc<ApprovalOffer> {
        let (offer, mut offers) = (Arc::new(offer), self.0.lock());
        if offers.len() == OFFERS_MAX {
            offers.pop_front();
        }
        offers.push_back(Arc::clone(&offer));
        offer
    }

    pub(crate) fn find(&self, id: &str) -> Result<Arc<ApprovalOffer>, Failure> {
        let mut offers = self.0.lock();
        offers.retain(|offer| offer.made.elapsed() < OFFER_LIFE);
        offers.iter().find(|offer| offer.id == id).cloned().ok_or_else(Failure::gone)
    }
}

/// More than the tabs that one person has open. A further offer replaces the oldest.
const OFFERS_MAX: usize = 64;
/// Time to read a long batch, and shorter than the shortest life of an order.
const OFFER_LIFE: Duration = Duration::from_secs(55 * 60);
