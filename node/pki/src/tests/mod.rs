//! Certificates, lists and requests made for the purpose, good and bad, and the real sample.

#![expect(clippy::unwrap_used, reason = "tests")]

mod certificates;
mod lists;
mod paths;
mod real_sample;
mod signatures;
mod support;
