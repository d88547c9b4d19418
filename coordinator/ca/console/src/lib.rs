//! The CA's desk in a browser, which `warifu console` serves on loopback on an officer's own machine.
//!
//! The pages are rendered here and use no scripts. They call `warifu-desk`, as the command line does. Whatever needs the
//! officer's key becomes an *offer*: the console holds what is to be signed, shows it, and signs that same value once
//! the passphrase has opened the key. The work then runs as a *job*, whose page shows its progress.
//!
//! Read the modules in this order. Each one uses only those before it.
//!
//! 1. Foundations: `config`, `failure`, `fields` (queries and forms), `access` (who may call).
//! 2. Rendering: `words`, `widgets`, `japanese` (orders in Japanese), `page` (the layout), `posted_form`.
//! 3. State: `jobs`, `offers`, `app`, and `orders`, which turns a plan into an offer.
//! 4. `pages`, one module for each page, and `serve`, which starts everything.

mod access;
mod app;
mod config;
mod failure;
mod fields;
mod japanese;
mod jobs;
mod offers;
mod orders;
mod page;
mod pages;
mod posted_form;
mod serve;
#[cfg(test)]
mod tests;
mod widgets;
mod words;

pub use config::{ConsoleConfig, ConsoleError};
pub use serve::{Serving, start};
