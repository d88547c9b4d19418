//! Tests with generated certificates, CRLs and CSRs, valid and invalid, and with the real sample.

#![expect(clippy::unwrap_used, reason = "tests")]

mod certificates;
mod crl_issuers;
mod lists;
mod ocsp;
mod paths;
mod real_sample;
mod signatures;
mod support;
