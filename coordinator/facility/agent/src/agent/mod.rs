//! What only the agent on a holder's machine has. Each module uses only those before it.
//!
//! 1. Pages: `guard` (access control), `pin_forms`, `pin_prompt`, `app`, `pages`, `apply`,
//!    `relay` (the card's side of a gateway), `handover`, `home`.
//! 2. Entry points: `http` (the routers), `folder`, `adapter` (the national adapter's calls), `serve` (starts everything),
//!    `client` (calls a running agent).

pub(crate) mod adapter;
pub(crate) mod app;
pub(crate) mod apply;
pub(crate) mod checkup;
pub(crate) mod client;
pub(crate) mod folder;
mod folder_page;
pub(crate) mod guard;
pub(crate) mod handover;
pub(crate) mod home;
pub(crate) mod http;
pub(crate) mod pages;
pub(crate) mod pin_forms;
pub(crate) mod pin_prompt;
pub(crate) mod relay;
pub(crate) mod serve;
