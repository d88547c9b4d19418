//! Strict clusters.

mod askers;
mod audit;
mod founding;
mod orders;
