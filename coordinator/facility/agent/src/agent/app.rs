//! The state of the agent's pages.

use std::sync::Arc;

use warifu_pages::forms::Forms;

use crate::agent::guard::Guard;
use crate::shared::sessions::Agent;

/// The state of a terminal's pages.
pub(crate) struct App {
    pub(crate) agent: Arc<Agent>,
    pub(crate) guard: Arc<Guard>,
    pub(crate) forms: Forms,
}
