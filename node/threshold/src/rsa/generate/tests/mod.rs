//! Attempts on short keys. Every site runs the product's code; a script changes its messages or state between rounds.

mod arithmetic;
mod faults;
mod fuzz;
mod lies;
mod network;
mod thefts;
