//! What a site checks before it signs, and the shares that it gives.

mod handover;
mod refusals;
mod signing;
mod steps;
