//! The state of the agent's pages.

use std::sync::Arc;

use warifu_pages::forms::Forms;

use crate::agent::folder::FileIds;
use crate::agent::guard::Guard;
use crate::agent::pin_forms::PinForms;
use crate::shared::sessions::Agent;

/// The state of a terminal's pages.
pub(crate) struct App {
    pub(crate) agent: Arc<Agent>,
    pub(crate) guard: Arc<Guard>,
    /// Absent without folders.
    pub(crate) file_ids: Option<Arc<FileIds>>,
    pub(crate) logins: PinForms<()>,
    pub(crate) logouts: Forms<()>,
}
