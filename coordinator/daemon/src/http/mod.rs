//! The HTTP interface: routes, handlers and access control.

mod app;
mod audit;
mod body;
mod call_window;
mod caller;
mod checks;
mod clients;
mod crls;
mod dealings;
mod directory;
mod facts;
mod generation;
mod handovers;
mod holders;
mod imports;
mod inbox;
mod orders;
mod pages;
mod problem_response;
mod reads;
mod roster;
mod router;
mod sessions;
mod sign;
mod status;
mod stops;
mod terminal_requests;
mod trace;

pub(crate) use app::App;
pub(crate) use clients::Clients;
pub(crate) use pages::pages;
pub(crate) use router::router;
