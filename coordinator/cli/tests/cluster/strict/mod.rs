//! Strict clusters.

mod agents;
mod askers;
mod audit;
mod founding;
mod orders;
