//! Measures a cluster of real processes with many RSA holders, who log in and sign at random through many facilities.
//!
//! Importing so many keys takes hours, so the holders are copies of a few imported ones: see `population`.

mod arithmetic;
mod clinics;
mod desk;
mod names;
mod population;
mod report;
mod run;
mod sites;
mod work_list;

pub use report::Report;
pub use run::{Options, run};

const PROGRESS: crate::command::Progress = crate::command::Progress("nation");
